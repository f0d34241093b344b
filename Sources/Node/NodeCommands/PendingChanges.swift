import Commands
import Primitives
import Sessions
import ShardState

/// Changes of parameters, users and TLS that the control plane or the shell has yet to complete.
///
/// A client is answered once this event loop has applied its change, so its next request sees it.
struct PendingChanges {
    /// A client that waits for its change.
    private struct Change {
        var ticket: ReplyTicket
        /// The metadata's epoch from which on it has the change; `nil` until the control plane has answered.
        var epoch: UInt64?
        /// The reply; `nil`: `OK`.
        var count: Int?
        /// What the peers get once this process has accepted it.
        var policy: TLSPolicy?
        /// Whether the reply also waits for the ``DurabilityBarrier``.
        var changesDurability = false
    }

    enum TLSFollowUp {
        case finishQuery(UInt64)
        case askPeers(TLSPolicy, ReplyTicket)
    }

    private var lastTicket: UInt64 = 0
    private var changes = SortedMap<UInt64, Change>()
    /// The queries of peers whose ``TLSPolicy`` the shell is applying, by ticket.
    private var policyQueries = SortedMap<UInt64, UInt64>()
    var durability = DurabilityBarrier()

    func isAwaited(by index: SessionIndex) -> Bool {
        changes.values.contains { $0.ticket.session.index == index }
    }

    /// Reserves the client's reply, and returns the change's ticket.
    mutating func begin(
        for index: SessionIndex, policy: TLSPolicy? = nil, changesDurability: Bool = false,
        _ services: inout LoopServices
    ) -> UInt64 {
        assert(services.connections[index].hasNoPendingReplies, "a change overtakes a request")
        lastTicket += 1
        changes[lastTicket] = Change(
            ticket: services.connections.reserveReply(for: Requester(index)), policy: policy,
            changesDurability: changesDurability)
        return lastTicket
    }

    mutating func changeTLS(
        to policy: TLSPolicy, forQuery number: UInt64, _ services: inout LoopServices
    ) {
        lastTicket += 1
        policyQueries[lastTicket] = number
        services.outbox.add(.changeTLS(ticket: lastTicket, policy.values))
    }

    mutating func tlsChanged(
        ticket: UInt64, _ name: String, failure reason: String?, _ services: inout LoopServices
    ) -> TLSFollowUp? {
        if let number = policyQueries[ticket] {
            policyQueries[ticket] = nil
            if let reason { services.outbox.log(.warning, "CONFIG SET \(name) failed: \(reason)") }
            return .finishQuery(number)
        } else if let reason {
            let error = CommandError.config(name, "Unable to update TLS configuration: \(reason)")
            refuse(ticket: ticket, error.text, &services)
        } else if let change = changes[ticket], let policy = change.policy {
            changes[ticket] = nil
            return .askPeers(policy, change.ticket)
        } else {
            commit(ticket: ticket, epoch: 0, count: nil, &services)
        }
        return nil
    }

    mutating func commit(ticket: UInt64, epoch: UInt64, count: Int?, _ services: inout LoopServices)
    {
        changes[ticket]?.epoch = epoch
        changes[ticket]?.count = count
        answerApplied(&services)
    }

    mutating func refuse(ticket: UInt64, _ text: String, _ services: inout LoopServices) {
        guard let change = changes[ticket] else { return }
        changes[ticket] = nil
        services.fail(change.ticket, text)
    }

    /// Answers the clients whose changes have reached this loop.
    mutating func answerApplied(_ services: inout LoopServices) {
        for (ticket, change) in changes {
            guard let epoch = change.epoch, services.cluster.metadata.epoch >= epoch else {
                continue
            }
            changes[ticket] = nil
            if change.changesDurability {
                durability.begin(
                    ticket, for: change.ticket, now: services.executor.present.boot,
                    services.cluster)
                continue
            }
            let reply = services.connections.beginReply(change.ticket)
            if let count = change.count {
                services.connections.writer.integer(count)
            } else {
                services.connections.writer.ok()
            }
            services.endReply(reply)
        }
    }
}
