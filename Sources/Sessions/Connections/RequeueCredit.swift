import Commands
import Primitives
import RESP
import ShardState

/// A connection's right to put jobs back into a full queue. Refusing a job that a worker has already taken would lose it.
///
/// The leader that hands out a job grants it. The client's node collects it, and passes it on to the other shards that the client writes to.
package struct RequeueCredit: Sendable {
    /// Connections of a pool don't push in the order in which they have popped.
    private static var spareCount: Int32 { 15 }
    private static var recentMilliseconds: Int { 10_000 }

    /// A short queue can't be told from a worker's own records, which must not use up the pushes to a long one.
    private var counts: (long: Int32, short: Int32) = (0, 0)
    /// All jobs so far. It wraps around.
    package private(set) var takenCount: UInt32 = 0
    private var recentUntil = Instant.zero

    package init() {}

    /// Each job earns one push of each kind.
    package mutating func noteTaken(_ jobCount: Int, now: Instant) {
        let count = Int32(min(jobCount, 1 << 29))
        func raised(_ old: Int32) -> Int32 { max(old, min(old, Self.spareCount) + count) }
        counts = (raised(counts.long), raised(counts.short))
        takenCount &+= UInt32(count)
        recentUntil = now.advanced(milliseconds: Self.recentMilliseconds)
    }

    /// What to pass on to a shard that knows of the first `knownCount` jobs.
    package func unknownCount(after knownCount: UInt32) -> Int {
        min(Int(takenCount &- knownCount), Int(max(counts.long, counts.short)))
    }

    /// Whether the connection has just taken a job or put one back.
    package func isRecent(now: Instant) -> Bool { now < recentUntil }

    /// Whether a write may have a claim by it.
    package func isAvailable(now: Instant) -> Bool {
        isRecent(now: now) || counts.long > 0 || counts.short > 0
    }

    package func allows(_ credit: ReserveClaim.Credit) -> Bool {
        (credit == .longQueue ? counts.long : counts.short) > 0
    }

    package mutating func spend(_ credit: ReserveClaim.Credit, now: Instant) {
        assert(allows(credit), "a push without credit")
        if credit == .longQueue { counts.long -= 1 } else { counts.short -= 1 }
        recentUntil = now.advanced(milliseconds: Self.recentMilliseconds)
    }

    package func claims(for demand: ReserveDemand, now: Instant) -> [ReserveClaim] {
        demand.claims(hasTakenJob: isRecent(now: now), hasCredit: allows)
    }
}

extension LoopServices {
    /// How many jobs are in the reply that has just been written.
    @inline(never)
    package func takenJobCount(by row: Int, _ request: borrowing Request, _ effects: ScriptEffects)
        -> Int
    {
        executor.takenJobCount(
            by: row, request,
            reply: connections.writer.buffer.span.extracting(connections.writer.replyStart...),
            scripts: effects)
    }

    /// Credits a connection with jobs that a shard of this event loop has given it, and tells the client's node.
    @inline(never)
    package mutating func creditTakenJobs(_ count: Int, to session: SessionIndex, now: Instant) {
        guard count > 0 else { return }
        connections[session].requeueCredit.noteTaken(count, now: now)
        if case .flow(let address) = connections[session].origin,
            cluster.knows(FeatureVersion.namelessReserve, address.origin.node)
        {
            outbox.sendCredit(count, to: address)
        }
    }
}
