import Primitives

/// How far one replica has got with relaying its ``MessageOutbox``.
///
/// Invariant: batches are handed out in order and without a gap, which ``RelayMarks`` relies on.
package struct OutboxProgress {
    private var handedNumber: UInt64 = 0
    private var relayedNumber: UInt64 = 0
    private var removedNumber: UInt64 = 0
    private var proposedAt = Instant.zero
    /// The last message of each forwarding attempt that has some in the outbox.
    private var attempts = SortedMap<UInt64, UInt64>()
    /// When the relay last completed a batch, or got one while it was idle.
    private var progressAt = Instant.zero

    package init() {}

    package mutating func note(_ number: UInt64, of attempt: UInt64) { attempts[attempt] = number }

    /// Whether a recovered reply would let the client's next message overtake its earlier ones.
    package func delaysVerdict(on attempt: UInt64) -> Bool {
        attempts[attempt] ?? 0 > relayedNumber
    }

    /// Whether waiting will make room in the outbox.
    package func isDraining(now: Instant) -> Bool { now.milliseconds(since: progressAt) < 2000 }

    /// The batches that this event loop's relay does not have yet.
    package mutating func takeBatches(of outbox: MessageOutbox, now: Instant) -> [MessageOutbox
        .Batch]
    {
        let batches = outbox.batches(after: handedNumber)
        if handedNumber <= relayedNumber { progressAt = now }
        handedNumber = batches.last?.lastNumber ?? handedNumber
        return batches
    }

    /// The owners have logged all messages up to `number`.
    package mutating func noteRelayed(through number: UInt64, now: Instant) {
        (relayedNumber, progressAt) = (max(relayedNumber, number), now)
    }

    /// The log has removed all messages up to `number`.
    package mutating func noteRemoved(through number: UInt64) {
        (relayedNumber, removedNumber) = (max(relayedNumber, number), max(removedNumber, number))
        attempts.removeAll { _, last in last <= number }
    }

    /// Up to where the leader should log a removal now. It repeats until one is applied, because a proposal can be lost.
    package mutating func takeRemoval(now: Instant) -> UInt64? {
        guard relayedNumber > removedNumber, now.milliseconds(since: proposedAt) >= 50 else {
            return nil
        }
        proposedAt = now
        return relayedNumber
    }
}
