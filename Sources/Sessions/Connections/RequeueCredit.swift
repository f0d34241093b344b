import Primitives

/// A connection's right to put jobs back into a full queue. Refusing a job that a worker has already taken would lose it.
///
/// The shard's leader keeps it, so it ends with a failover.
package struct RequeueCredit: Sendable {
    /// Connections of a pool don't push in the order in which they have popped.
    private static var countLimit: Int32 { 16 }
    private static var schedulerMilliseconds: Int { 1000 }

    private var count: Int32 = 0
    private var schedulesUntil = Instant.zero

    package init() {}

    /// A pop earns one push.
    package mutating func notePop() { count = min(count + 1, Self.countLimit) }

    /// A scheduler pushes as many jobs as were due, at once.
    package mutating func noteScheduledJobs(now: Instant) {
        schedulesUntil = now.advanced(milliseconds: Self.schedulerMilliseconds)
    }

    package func allowsPush(now: Instant) -> Bool { count > 0 || now < schedulesUntil }

    package mutating func notePush(now: Instant) {
        assert(allowsPush(now: now), "a push without credit")
        if now >= schedulesUntil { count -= 1 }
    }
}
