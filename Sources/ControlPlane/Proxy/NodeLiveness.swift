import Primitives

/// A proxy's failure detector, in place of gossip.
///
/// It counts unanswered polls rather than time, so a proxy that was itself suspended suspects no node.
struct NodeLiveness: Sendable {
    /// Three seconds: no peer query waits longer, so none is abandoned early.
    static let missedPollLimit = 12

    private struct Link {
        var missedPollCount = 0
        /// `nil` before the first answer.
        var isCurrent: Bool?

        var isSilent: Bool { missedPollCount > NodeLiveness.missedPollLimit }
    }

    private var links = SortedMap<NodeID, Link>()

    var connected: [NodeID] { links.keys }

    mutating func linkChanged(_ node: NodeID, isUp: Bool) { links[node] = isUp ? Link() : nil }

    mutating func notePoll() {
        for index in links.keys.indices { links[valueAt: index].missedPollCount += 1 }
    }

    /// `isCurrent` says whether the node's metadata replica keeps up with a leader.
    mutating func noteAnswer(from node: NodeID, isCurrent: Bool) {
        if links[node] != nil { links[node] = Link(isCurrent: isCurrent) }
    }

    /// The members that are disconnected or silent.
    func absent(of members: [NodeID]) -> [NodeID] { members.filter { links[$0]?.isSilent ?? true } }

    /// The members that answer the proxy, but are cut off from a quorum that others have.
    func isolated(of members: [NodeID]) -> [NodeID] {
        let answering = members.filter { links[$0]?.isSilent == false }
        guard answering.contains(where: { links[$0]?.isCurrent == true }) else { return [] }
        return answering.filter { links[$0]?.isCurrent == false }
    }
}
