/// When one connection's batches are due in a fixed-rate load. Connections take turns at even intervals.
///
/// Due times never depend on replies. Latency is measured from them, so a stall counts against every
/// request that it delays (no coordinated omission).
struct SendSchedule {
    private let start: UInt64
    private let nanosecondsPerBatch: Double
    private let connectionCount: Int
    /// The position of this connection's next batch among those of all connections.
    private var position: Int

    /// `nil` if the plan has no fixed rate. Times are in nanoseconds.
    init?(_ plan: BenchPlan, connection: Int, start: UInt64) {
        guard let rate = plan.requestsPerSecond else { return nil }
        self.start = start
        nanosecondsPerBatch = 1e9 * Double(plan.pipeline) / Double(rate)
        connectionCount = plan.clientCount
        position = connection
    }

    var nextDue: UInt64 { start + UInt64(Double(position) * nanosecondsPerBatch) }

    mutating func advance() { position += connectionCount }
}
