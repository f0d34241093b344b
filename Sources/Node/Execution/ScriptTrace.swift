import Primitives

/// The commands that scripts have called, kept for `MONITOR` until the end of the event-loop iteration.
struct ScriptTrace {
    struct Call {
        let request: [UInt8]
        let database: DatabaseID
    }

    private static let byteLimit = 4 << 20

    var isOn = false
    private var calls: [Call] = []
    private var byteCount = 0
    private var omittedCount = 0

    @inline(never)
    mutating func add(_ request: Span<UInt8>, in database: DatabaseID) {
        guard byteCount + request.count <= Self.byteLimit else { return omittedCount += 1 }
        byteCount += request.count
        calls.append(Call(request: [UInt8](copying: request), database: database))
    }

    /// Adds what a worker thread has recorded.
    mutating func add(_ other: ScriptTrace) {
        guard isOn else { return }
        calls += other.calls
        omittedCount += other.omittedCount
    }

    mutating func take() -> (calls: [Call], omittedCount: Int) {
        byteCount = 0
        return (exchange(&calls, with: []), exchange(&omittedCount, with: 0))
    }
}
