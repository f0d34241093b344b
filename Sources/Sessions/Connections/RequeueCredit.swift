import Primitives

/// A connection's right to put jobs back into a full queue. Refusing a job that a worker has already taken would lose it.
///
/// The shard's leader keeps it, so it ends with a failover.
package struct RequeueCredit: Sendable {
    /// Connections of a pool don't push in the order in which they have popped.
    private static var countLimit: Int16 { 16 }
    private static var schedulerMilliseconds: Int { 1000 }

    /// A short queue can't be told from a worker's own records, which must not use up the pushes to a long one.
    private var counts: (long: Int16, short: Int16) = (0, 0)
    private var schedulesUntil = Instant.zero

    package init() {}

    /// A pop earns one push of each kind.
    package mutating func notePop() {
        counts = (min(counts.long + 1, Self.countLimit), min(counts.short + 1, Self.countLimit))
    }

    /// A scheduler pushes as many jobs as were due, at once.
    package mutating func noteScheduledJobs(now: Instant) {
        schedulesUntil = now.advanced(milliseconds: Self.schedulerMilliseconds)
    }

    package func allowsPush(toLongQueue isLong: Bool, now: Instant) -> Bool {
        (isLong ? counts.long : counts.short) > 0 || now < schedulesUntil
    }

    package mutating func notePush(toLongQueue isLong: Bool, now: Instant) {
        assert(allowsPush(toLongQueue: isLong, now: now), "a push without credit")
        guard now >= schedulesUntil else { return }
        if isLong { counts.long -= 1 } else { counts.short -= 1 }
    }
}
