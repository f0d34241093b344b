import Keyspace
import NodeProtocol
import Primitives
import Sessions
import ShardState

/// Publishes the messages and tracking invalidations that the writes of entry `index` cause.
struct MessagePublisher {
    let group: GroupID
    let index: LogIndex
    let previousTerm: Term
    let machine: StateMachine
    let local: LocalShardState

    /// Ends the reply to a write of an entry while the shard is heard, and tells of what it has done.
    @inline(never)
    func endWrite(
        _ reply: consuming OpenReply, for ticket: ReplyTicket?, tag: RequestTag, stamp: Int64,
        _ host: inout some Host, _ services: inout some Services
    ) {
        if local.audience.hasChangedKeys {
            var author: (address: ForwardOrigin.Key, id: ConnectionID)?
            if let ticket { services.onLoop { author = writer(of: ticket, $0) } }
            local.audience.tellChangedKeys(by: author, on: machine)
        }
        guard !machine.loggedMessages.isEmpty else { return services.endReply(reply) }
        guard machine.featureVersion < FeatureVersion.loggedMessages else {
            return publishMessages(
                ending: reply, for: ticket, tag: tag, stamp: stamp, &host, &services)
        }
        if tag.isSet { local.receipts.add(channelsOf: machine.loggedMessages, for: tag, at: index) }
        var announcement = Announcement(messages: machine.loggedMessages, ticket: ticket)
        machine.loggedMessages = []
        guard ticket != nil || local.audience.term != nil else {
            local.recentChannels.add(announcement.messages, term: previousTerm, stamp: stamp)
            return services.endReply(reply)
        }
        local.recentChannels.hasSent = true
        announcement.group = group
        // What the client publishes next must come after these.
        announcement.reply = services.writer.takeReply()
        services.cancelReply(reply)
        host.add(.announces(announcement))
    }

    /// Publishes a request's messages on this shard's channels, and moves the others to the outbox. The reply waits for their relay,
    /// so that the client's next message overtakes none.
    private func publishMessages(
        ending reply: consuming OpenReply, for ticket: ReplyTicket?, tag: RequestTag, stamp: Int64,
        _ host: inout some Host, _ services: inout some Services
    ) {
        var own = exchange(&machine.loggedMessages, with: [])
        var foreign: [LoggedMessage] = []
        if own.last?.outboxByteCount != 0 {
            swap(&own, &foreign)
            own = foreign.filter { machine.slots.serves($0.slot) }
            if !own.isEmpty { foreign.removeAll { machine.slots.serves($0.slot) } }
        }
        local.publish(consume own, work: &services.executor.workInTurn)
        // Spends the apply budget, so that the entry's next command waits for the remaining slices.
        if local.hasUnpublished {
            services.executor.workInTurn += services.settings.applyBatchCommandCount << 8
        }
        guard !foreign.isEmpty else { return services.endReply(reply) }
        let number = machine.outbox.append(
            foreign, term: local.audience.backlog.position.term, stamp: stamp)
        if tag.isSet { local.outboxProgress.note(number, of: tag.attempt) }
        guard ticket != nil || local.audience.term != nil else { return services.endReply(reply) }
        var orders = takeRelayOrders(now: services.executor.present.boot)
        orders[orders.count - 1].ticket = ticket
        orders[orders.count - 1].reply = services.writer.takeReply()
        services.cancelReply(reply)
        for order in orders { host.add(.relays(order)) }
    }

    /// Takes the outbox batches that this replica has yet to relay.
    func takeRelayOrders(now: Instant) -> [RelayOrder] {
        local.outboxProgress.takeBatches(of: machine.outbox, now: now)
            .map { RelayOrder(source: group, batch: $0) }
    }

    private func writer(of ticket: ReplyTicket, _ services: borrowing LoopServices) -> (
        address: ForwardOrigin.Key, id: ConnectionID
    )? {
        guard let session = services.connections.session(ticket.session) else { return nil }
        if case .flow(let address) = services.connections[session].origin {
            return (address.origin, address.key.connection)
        }
        let own = ForwardOrigin.Key(
            node: services.settings.nodeID, loop: services.settings.loopIndex)
        return (own, services.connections.id(of: session))
    }
}
