import Primitives
import ShardState

/// The forwarding node's side of a settlement: whom it has asked, and when to ask again.
package struct Settlement: Sendable {
    package let startedAt: Instant
    /// Whether replies of the former leader can no longer be expected.
    package var isLinkLost: Bool
    /// Whether a verdict has come. Requests that it left open wait for the former leader.
    package private(set) var isDecided = false
    private var asked: (target: ForwardTarget, term: Term, at: Instant)?
    private var pauseMilliseconds = 100
    /// The replies that were sent ahead of the verdict.
    private var replies = SortedMap<UInt32, [UInt8]>()
    /// Replicas may format a reply differently, so all its parts must come from one node.
    private var partial: (node: NodeID, number: UInt32, bytes: [UInt8])?

    package init(isLinkLost: Bool, now: Instant) {
        (self.isLinkLost, startedAt) = (isLinkLost, now)
    }

    /// Whether to send the query now: at once to a new leader, else with a backoff.
    package mutating func shouldAsk(_ target: ForwardTarget, in term: Term, now: Instant) -> Bool {
        if let asked, asked.target == target, asked.term == term {
            guard now.milliseconds(since: asked.at) >= pauseMilliseconds else { return false }
            pauseMilliseconds = min(2 * pauseMilliseconds, 1000)
        }
        asked = (target, term, now)
        return true
    }

    package mutating func receive(_ part: ReceiptPart, from node: NodeID, now: Instant) {
        guard !isDecided else { return }
        asked?.at = now
        if part.offset == 0 { partial = (node, part.number, []) }
        guard partial?.node == node, partial?.number == part.number,
            partial?.bytes.count == part.offset
        else { return }
        partial?.bytes += part.bytes
        if partial?.bytes.count == part.replyByteCount {
            replies[part.number] = partial.take()?.bytes
        }
    }

    /// Returns the verdict with the replies that were sent ahead of it, or `nil` if one was lost and it must be asked for again.
    package mutating func decide(by verdict: Verdict) -> Verdict? {
        guard !isDecided else { return nil }
        var whole = verdict
        for (number, receipt) in verdict.receipts where receipt == .sentAhead {
            guard let bytes = replies[number] else { return nil }
            whole.receipts[number] = .reply(bytes)
        }
        end()
        return whole
    }

    package mutating func end() { (isDecided, replies, partial) = (true, SortedMap(), nil) }
}
