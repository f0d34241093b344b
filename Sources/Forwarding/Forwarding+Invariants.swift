import Primitives
import Sessions
import ShardState

extension Forwarding {
    /// The first invariant that does not hold. The simulator asks between turns.
    package func brokenInvariant(_ services: borrowing LoopServices) -> String? {
        for session in clients.indices {
            guard services.connections[session].isOpen,
                services.connections[session].usesForwarding,
                !services.connections[session].hasNoPendingReplies
            else { continue }
            if let invariant = brokenInvariant(of: session, services) { return invariant }
            for flow in clients[session].flows.indices {
                if let invariant = brokenInvariant(of: flow, of: session, services) {
                    return invariant
                }
            }
        }
        return nil
    }

    private func brokenInvariant(of session: SessionIndex, _ services: borrowing LoopServices)
        -> String?
    {
        if services.connections[session].hasRefusedRequests,
            !resending.contains(where: { services.connections.session($0) == session })
        {
            return "a client with refused requests is listed for resending"
        }
        var end = services.connections[session].replies.next
        for index in clients[session].requests.indices.reversed() {
            let record = clients[session].requests[index]
            guard record.sequence < end else { return "requests are kept in their replies' order" }
            end = record.sequence
            guard isUnanswered(index, of: session, services) else { continue }
            if record.isRefused, !services.connections[session].hasRefusedRequests {
                return "a refused request holds back its client's new ones"
            }
            guard case .sent(let number, _) = record.state else { continue }
            guard
                let flow = clients[session].flows.first(where: { $0.group == record.group }),
                (number.attempt, number.number) < (flow.attempt, flow.next)
            else { return "a sent request has a number from its shard's channel" }
        }
        return nil
    }

    private func brokenInvariant(
        of flow: Int, of session: SessionIndex, _ services: borrowing LoopServices
    ) -> String? {
        let state = clients[session].flows[flow]
        if clients[session].flow(to: state.group) != flow {
            return "a client has one channel for each shard"
        }
        guard let settlement = state.settlement else { return nil }
        if !state.isOver || state.pin == nil { return "only an ended, pinned attempt is settled" }
        guard !settlement.isDecided, firstOpen(in: flow, of: session, services) != nil else {
            return nil
        }
        let waiting = settling[state.group] ?? []
        return waiting.contains { services.connections.session($0) == session }
            ? nil : "a client that waits for a verdict is listed as settling"
    }
}
