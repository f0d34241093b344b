import DequeModule
import Forwarding
import Primitives
import Replication
import Sessions

/// Keeps read batches for this event loop's leaders until their leadership is confirmed.
///
/// Invariant: batches are served in the order of their arrival, because a pipeline may continue in the next one.
struct HeldBatches {
    private var held = Deque<(batch: IncomingBatch, since: Instant)>()

    var isEmpty: Bool { held.isEmpty }

    mutating func add(_ batch: IncomingBatch, now: Instant) { held.append((batch, now)) }

    /// Serves the batches whose rounds are answered or overdue, and requests the rounds of the others.
    @inline(never)
    mutating func serve(
        _ accesses: inout KeyAccesses, now: Moment, _ incoming: borrowing IncomingFlows,
        _ replicas: inout Replicas, _ services: inout LoopServices
    ) {
        while let (batch, since) = held.first, !services.isTurnSpent,
            batch.confirm(now: now, &replicas)
                || now.boot.milliseconds(since: since) >= Self.patienceMilliseconds
        {
            held.removeFirst()
            guard incoming.isCurrent(batch.sender) else { continue }
            batch.serve(on: nil, &accesses, now: now, &replicas, &services)
        }
        _ = held.last?.batch.confirm(now: now, &replicas)
    }

    /// A shard without a quorum must not keep the others' reads until their sender gives up.
    private static var patienceMilliseconds: Int { 100 }
}
