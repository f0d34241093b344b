import NodeProtocol
import Primitives

/// The period after a start in which an event loop's replicas may have forgotten something.
///
/// They start unconfirmed, and so do new ones, which the loop may have hosted before. They may also have forgotten a term, and would then
/// give a deposed leader a quorum. So they ignore each peer until such a leader must have stepped down.
/// See docs/internals/membership.md, Stale data directories.
package struct Probation: Sendable {
    /// A leader's quorum check takes up to two election timeouts.
    private static let embargoTimeoutCount = 3

    private let embargoMilliseconds: Int
    /// Whether a peer's word suffices to end it.
    private var acceptsVoucher: Bool
    /// The first and the latest of each peer's consecutive messages.
    private var contacts = SortedMap<NodeID, (since: Instant, at: Instant)>()
    package private(set) var isActive: Bool

    init(_ doubt: StartDoubt?, electionMilliseconds: Int) {
        embargoMilliseconds = Self.embargoTimeoutCount * electionMilliseconds
        acceptsVoucher = doubt == .restart
        isActive = doubt != nil
    }

    /// The WAL may lack its last write, which no peer can know.
    package mutating func requireCatchUp() { acceptsVoucher = false }

    /// Whether ``end()`` may follow a peer's word.
    package var mayEndByVoucher: Bool { isActive && acceptsVoucher }

    package mutating func end() {
        assert(isActive, "the probation ends twice")
        isActive = false
        contacts.removeAll()
    }

    /// Whether an unconfirmed replica may take a Raft message from `node`. After a silence the embargo begins again, because a
    /// paused leader checks no quorum.
    package mutating func admits(from node: NodeID, now: Instant) -> Bool {
        var since = now
        if let last = contacts[node], now.milliseconds(since: last.at) < embargoMilliseconds {
            since = last.since
        }
        contacts[node] = (since, now)
        return now.milliseconds(since: since) >= embargoMilliseconds
    }
}
