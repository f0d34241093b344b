import NodeProtocol
import Primitives
import Sessions

/// The roll calls that this event loop has yet to answer (docs/internals/requests.md).
///
/// Invariant: the sockets are polled between a call and its answer. A client that closed its connection before the call was sent is
/// therefore cancelled ahead of the answer.
package struct RollCallAnswers {
    private typealias Call = (round: UInt64, group: GroupID, leader: NodeID)

    /// Oldest first: those that may be answered, those that wait for a poll, and those of this turn.
    private var calls: [Call] = []
    private var polledCount = 0
    private var postedCount = 0

    package var isEmpty: Bool { calls.isEmpty }

    mutating func add(_ round: UInt64, of group: GroupID, for leader: NodeID) {
        calls.append((round, group, leader))
    }

    /// A message that this event loop had posted to itself has arrived, which takes a poll.
    package mutating func notePoll() { polledCount = postedCount }

    package mutating func endTurn(using services: inout LoopServices) {
        assert(polledCount <= postedCount && postedCount <= calls.count)
        let own = services.settings.loopIndex
        for call in calls.prefix(polledCount) {
            let loop = services.cluster.loop(of: call.group)
            let isOwnNode = call.leader == services.settings.nodeID
            if isOwnNode, loop == own { continue }
            services.outbox.sendPresent(
                call.round, of: call.group, to: isOwnNode ? .loop(loop) : .node(call.leader))
        }
        if postedCount < calls.count { services.outbox.post(.continueApplying, to: .loop(own)) }
        calls.removeFirst(polledCount)
        (polledCount, postedCount) = (0, calls.count)
    }
}
