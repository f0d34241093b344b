import Primitives

/// When requests have used a shard, and so how long it stays awake.
///
/// Staying awake saves the next read a round trip. That is wasted on a lone request, such as a monitor's, if the one before was long ago.
struct ShardUse: Sendable {
    /// Uses this close to the waking belong to the same request, and the shard stays awake as long after it.
    private static let loneMilliseconds = 200

    private var lastAt = Instant.zero
    /// The last use that found the shard asleep, and the time since the use before.
    private var waking = (at: Instant.zero, pauseMilliseconds: 0)

    @inline(__always)
    mutating func note(now: Instant, isAsleep: Bool) {
        if isAsleep, now.milliseconds(since: waking.at) >= Self.loneMilliseconds {
            waking = (now, now.milliseconds(since: lastAt))
        }
        lastAt = now
    }

    func unusedMilliseconds(now: Instant) -> Int { now.milliseconds(since: lastAt) }

    /// How long the shard must be unused before it sleeps, if a shard in regular use waits `usual`.
    func patience(usual: Int) -> Int {
        let isLone =
            waking.pauseMilliseconds >= usual
            && lastAt.milliseconds(since: waking.at) < Self.loneMilliseconds
        return isLone ? min(usual, Self.loneMilliseconds) : usual
    }
}
