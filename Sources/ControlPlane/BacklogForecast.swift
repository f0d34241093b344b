import Primitives
import Telemetry

/// Predicts when a growing queue will exhaust its node's memory or its database's quota, from the last minute's rate.
struct BacklogForecast: Sendable {
    private static let horizonSeconds = 15 * 60
    private static let windowMilliseconds = 60_000
    /// A shorter burst is no trend.
    private static let leastSpanMilliseconds = 10_000

    /// The free memory below one limit.
    private struct Headroom: Sendable {
        let limit: Int
        let free: Int
    }

    private struct Sample: Sendable {
        let at: Instant
        /// Of the longest queue, which need not be the same one in all samples.
        let length: Int
        let database: DatabaseID
        let node: Headroom?
        let quota: Headroom?
    }

    /// The oldest first.
    private var samples: [Sample] = []

    /// Adds a measurement. Without a backlog, the earlier ones are discarded.
    mutating func record(_ backlog: Backlog?, memory: MemoryUse?, now: Instant) {
        guard let backlog else { return samples.removeAll() }
        samples.removeAll { now.milliseconds(since: $0.at) > Self.windowMilliseconds }
        var node: Headroom?
        if let memory, memory.limitByteCount > 0 {
            // A queue can also take the memory of evictable keys.
            let free = max(memory.obtainableByteCount, memory.limitByteCount - memory.usedByteCount)
            node = Headroom(limit: memory.limitByteCount, free: free)
        }
        samples.append(
            Sample(
                at: now, length: backlog.length, database: backlog.database, node: node,
                quota: backlog.quota.map {
                    Headroom(limit: $0.limitByteCount, free: $0.freeByteCount)
                }))
    }

    /// `nil` unless the queue is growing and a limit will be reached within 15 minutes.
    var secondsUntilFull: Int? {
        guard let last = samples.last else { return nil }
        let ofDatabase = samples.filter { $0.database == last.database }
        return [Self.seconds(samples) { $0.node }, Self.seconds(ofDatabase) { $0.quota }]
            .compactMap { $0 }.min()
    }

    private static func seconds(_ samples: [Sample], _ headroom: (Sample) -> Headroom?) -> Int? {
        // A change of the limit is no consumption.
        guard let last = samples.last, let present = headroom(last),
            let first = samples.first(where: { headroom($0)?.limit == present.limit }),
            let past = headroom(first), last.length > first.length, present.free < past.free
        else { return nil }
        let span = last.at.milliseconds(since: first.at)
        let seconds = Double(present.free) / Double(past.free - present.free) * Double(span) / 1000
        guard span >= leastSpanMilliseconds, seconds <= Double(horizonSeconds) else { return nil }
        return Int(seconds.rounded(.up))
    }
}
