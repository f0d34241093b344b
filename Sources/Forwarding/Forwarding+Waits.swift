import Commands
import Primitives
import Sessions
import ShardState

/// Forwarded requests that block.
extension Forwarding {
    /// A shard of this loop makes a client's request wait.
    package mutating func noteWaitingHere(
        _ ticket: ReplyTicket, request: [UInt8], as number: UInt64?, now: Moment
    ) {
        let session = ticket.session.index
        guard let record = clients[session].requests.index(of: ticket.sequence) else { return }
        clients[session].requests.noteWaiting(request.span, as: number, at: record, now: now.boot)
    }

    /// Asks the leader that has a client's waiting request to end the wait.
    ///
    /// - Returns: Whether there is one elsewhere.
    package mutating func unblock(
        _ session: SessionIndex, _ ending: WaitEnding, using services: inout LoopServices
    ) -> Bool {
        for record in clients[session].requests.indices
        where clients[session].requests[record].waits && isUnanswered(record, of: session, services)
        {
            let group = clients[session].requests[record].group
            guard let flow = clients[session].flow(to: group),
                case .sent = clients[session].requests[record].state
            else { continue }
            services.outbox.forward(
                .unblock(
                    FlowKey(connection: services.connections.id(of: session), group: group),
                    ending),
                Span<UInt8>(), to: clients[session].flows[flow].target)
            return true
        }
        return false
    }

    /// Cancels a client's blocking request at the loop or node that has it. A reply or a refusal follows.
    package func cancelWait(of session: SessionIndex, using services: inout LoopServices) {
        guard let record = clients[session].requests.indices.last,
            isUnanswered(record, of: session, services),
            case .sent = clients[session].requests[record].state,
            let flow = clients[session].flow(to: clients[session].requests[record].group)
        else { return }
        cancelWait(in: flow, of: session, using: &services)
    }

    func cancelWait(
        in flow: Int, of session: SessionIndex, using services: inout LoopServices
    ) {
        let target = clients[session].flows[flow].target
        if case .here = target { return }
        let key = FlowKey(
            connection: services.connections.id(of: session),
            group: clients[session].flows[flow].group)
        services.outbox.forward(.unblock(key, .gone), Span<UInt8>(), to: target)
    }

    /// Concludes a cancelled blocking request instead of sending it again.
    package func withdraw(
        _ record: UnansweredRequests.Record, of session: SessionIndex,
        using services: inout LoopServices
    ) {
        let ticket = ReplyTicket(
            session: services.connections.reference(to: session), sequence: record.sequence,
            version: record.version)
        // A leader that was lost may have served it.
        guard record.formerWait == nil else {
            return services.fail(ticket, CommandError.unknownFate.text)
        }
        services.withdraw(ticket)
    }
}
