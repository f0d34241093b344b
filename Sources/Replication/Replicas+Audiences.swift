import Commands
import Keyspace
import NodeProtocol
import Primitives
import Sessions
import ShardState

/// The ``Audience`` of each shard that is led here, and the messages that its entries publish.
extension Replicas {
    // MARK: Terms and time

    /// The first entry of a term is applied.
    mutating func beginTerm(
        of entry: LogEntry, on shard: ShardIndex, now: Moment, using services: inout LoopServices
    ) {
        let local = shards[shard].local
        if let term = local.audience.term, local.recentChannels.hasSent {
            add(.announces(Announcement(lastOf: (shards[shard].group, term))))
        }
        local.audience.close(before: entry.term)
        local.audience.fault = services.settings.fault
        local.recentChannels.beginTerm(stamp: entry.stamp, now: now.boot)
        guard shards[shard].kind == .shard, shards[shard].isLeader,
            shards[shard].raft.term == entry.term
        else { return }
        local.audience.eventClasses = eventClasses
        if hasSplit(shard, by: services.cluster),
            let last = shards[shard].slots.ranges.last?.last.rawValue,
            last + 1 < SlotID.count, local.audience.lastSplit?.slot != SlotID(last + 1)
        {
            local.audience.lastSplit = (SlotID(last + 1), .zero)
        }
        local.audience.open(entry.term, now: now.boot)
        for order in takeRelayOrders(of: shard, now: now.boot)
        where services.settings.fault != .outboxNotResumed {
            add(.relays(order))
        }
    }

    package mutating func adopt(_ classes: EventClasses) {
        guard classes != eventClasses else { return }
        eventClasses = classes
        for shard in shards.indices {
            shards[shard].local.audience.eventClasses = classes
            if !shards[shard].payload.isEmpty { logEventClasses(to: shard) }
        }
    }

    /// Names the keyspace events of the open batch's next commands, because replicas learn of `CONFIG SET` at different times.
    @inline(never)
    mutating func logEventClasses(to shard: ShardIndex) {
        guard shards[shard].kind == .shard, shards[shard].level >= ApplyLevel.loggedMessages else {
            return
        }
        let logged = eventClasses.subtracting(.miss)
        var bytes: [UInt8] = []
        bytes.append(littleEndian: logged.areOn ? logged.rawValue : 0)
        EntryPayload.append(bytes.span, at: .none, kind: .eventClasses, to: &shards[shard].payload)
        shards[shard].open.commandCount += 1
    }

    mutating func tickAudiences(now: Moment, using services: inout LoopServices) {
        for shard in shards.indices {
            let local = shards[shard].local
            if local.audience.term != nil {
                local.audience.tick(isLeader: shards[shard].isLeader, now: now.boot)
            }
            if !local.recentChannels.isEmpty {
                doubtRecentChannels(of: shard, now: now, services)
            }
        }
    }

    /// Whether loops listen to a shard that is led elsewhere now, and haven't been told its last term to the end.
    package var hasAudienceOfPastTerm: Bool {
        shards.indices.contains { !shards[$0].isLeader && shards[$0].local.audience.isThere }
    }

    /// What was sent to a node may be lost.
    package mutating func forgetListeners(on node: NodeID) {
        for shard in shards.indices { shards[shard].local.audience.forget(node) }
    }

    // MARK: Feeds

    /// Takes a chunk of a loop's feed.
    ///
    /// - Returns: `false` when the shard isn't here.
    package mutating func receive(_ chunk: FeedChunk, from address: Audience.Address, now: Moment)
        -> Bool
    {
        guard let shard = shardIndexes[chunk.group] else { return false }
        let local = shards[shard].local
        let (machine, stamp) = (shards[shard].machine, shards[shard].appliedStamp)
        let hadShardedStreams = shards[shard].loan?.summary.hasShardedStreams ?? false
        hasAudience = true
        local.audience.receive(
            chunk, from: address, isLeader: shards[shard].isLeader,
            hasLease: local.audience.term == shards[shard].raft.term && shards[shard].isLeader
                && shards[shard].raft.hasLease(now: now), now: now.boot
        ) { key in
            // The entries of a sharded stream are in other shards.
            guard let machine else { return !hadShardedStreams }
            return machine.keyspace.shardedStreamCount == 0
                || machine.keyspace.locate(key, now: stamp).type != .sharding
        }
        return true
    }

    /// Hands out what the audiences are to be sent.
    package mutating func takeNews(now: Moment, using services: inout LoopServices) -> [(
        address: Audience.Address, chunk: FeedChunk
    )] {
        var news: [(address: Audience.Address, chunk: FeedChunk)] = []
        hasAudience = false
        for shard in shards.indices where shards[shard].local.audience.isThere {
            hasAudience = true
            if shards[shard].local.audience.holdsChanges {
                confirmChanges(of: shard, now: now, using: &services)
            }
            news += shards[shard].local.audience.takeNews()
        }
        return news
    }

    private mutating func confirmChanges(
        of shard: ShardIndex, now: Moment, using services: inout LoopServices
    ) {
        let local = shards[shard].local
        guard shards[shard].isLeader, local.audience.term == shards[shard].raft.term else { return }
        var next: UInt64?
        if local.audience.needsRound {
            switch confirmLeadership(of: shard, now: now, using: &services) {
            case .now: next = 0
            case .afterRound(let round): next = round
            case .notReady, .notLeader: return
            }
        }
        local.audience.releaseChanges(confirmedRound: shards[shard].confirmedRound, next: next)
    }

    // MARK: Writes

    /// Brings the shard's ``SubscriberCounts`` up to date for the next write, unless its outbox must drain first.
    ///
    /// - Returns: `false` while the write must wait.
    @inline(never)
    mutating func prepareToPublish(
        to shard: ShardIndex, now: Moment, using services: inout LoopServices
    ) -> Bool {
        guard shards[shard].view.level >= ApplyLevel.channelHub else { return true }
        if shards[shard].ownedMachine.outbox.byteCount > outboxBacklogByteCount,
            shards[shard].local.outboxProgress.isDraining(now: now.boot)
        {
            return false
        }
        let (bytes, isComplete) = services.countMirror.takeUpdate(
            for: shards[shard].group, term: shards[shard].view.term, now: now.boot)
        if !bytes.isEmpty {
            appendCommand(
                bytes.span, at: .none, kind: .subscriberCounts, to: shard, using: &services)
        }
        return isComplete
    }

    /// Ends the reply to a write of an entry while the shard is heard, and tells of what it has done.
    @inline(never)
    mutating func endHeardWrite(
        _ reply: consuming OpenReply, for ticket: ReplyTicket?, tag: RequestTag, stamp: Int64,
        on shard: ShardIndex,
        using services: inout LoopServices
    ) {
        let local = shards[shard].local
        let machine = shards[shard].ownedMachine
        if local.audience.hasChangedKeys {
            local.audience.tellChangedKeys(by: ticket.flatMap { writer(of: $0, services) })
        }
        guard !machine.loggedMessages.isEmpty else { return services.endReply(reply) }
        guard machine.level < ApplyLevel.loggedMessages else {
            return publishMessages(
                ending: reply, for: ticket, tag: tag, stamp: stamp, on: shard, using: &services)
        }
        if tag.isSet {
            local.receipts.add(
                channelsOf: machine.loggedMessages, for: tag, at: shards[shard].appliedIndex.next)
        }
        var announcement = Announcement(messages: machine.loggedMessages, ticket: ticket)
        machine.loggedMessages = []
        guard ticket != nil || local.audience.term != nil else {
            local.recentChannels.add(
                announcement.messages, term: shards[shard].appliedTerm, stamp: stamp)
            return services.endReply(reply)
        }
        local.recentChannels.hasSent = true
        announcement.group = shards[shard].group
        // What the client publishes next must come after these.
        announcement.reply = services.connections.writer.takeReply()
        services.connections.cancelReply(reply)
        add(.announces(announcement))
    }

    /// Publishes a request's messages on this shard's channels, and moves the others to the outbox. The reply waits for their relay,
    /// so that the client's next message overtakes none.
    private mutating func publishMessages(
        ending reply: consuming OpenReply, for ticket: ReplyTicket?, tag: RequestTag, stamp: Int64,
        on shard: ShardIndex, using services: inout LoopServices
    ) {
        let (local, machine) = (shards[shard].local, shards[shard].ownedMachine)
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
        var orders = takeRelayOrders(of: shard, now: services.executor.present.boot)
        orders[orders.count - 1].ticket = ticket
        orders[orders.count - 1].reply = services.connections.writer.takeReply()
        services.connections.cancelReply(reply)
        for order in orders { add(.relays(order)) }
    }

    private func takeRelayOrders(of shard: ShardIndex, now: Instant) -> [RelayOrder] {
        let (local, group) = (shards[shard].local, shards[shard].group)
        return local.outboxProgress.takeBatches(of: shards[shard].ownedMachine.outbox, now: now)
            .map { RelayOrder(source: group, batch: $0) }
    }

    /// Logs the removal of relayed messages.
    mutating func trimOutboxes(now: Moment, using services: inout LoopServices) {
        for shard in shards.indices where shards[shard].isLeader {
            guard shards[shard].machine?.outbox.byteCount != 0, !shards[shard].isHalted,
                !isSplitting(shard), !shards[shard].raft.lacksRoom(now: now),
                let number = shards[shard].local.outboxProgress.takeRemoval(now: now.boot)
            else { continue }
            var bytes: [UInt8] = []
            bytes.append(littleEndian: number)
            appendCommand(bytes.span, at: .none, kind: .relayed, to: shard, using: &services)
        }
    }

    private func writer(
        of ticket: ReplyTicket, _ services: borrowing LoopServices
    ) -> (address: ForwardOrigin.Key, id: ConnectionID)? {
        guard let session = services.connections.session(ticket.session) else { return nil }
        if case .channel(let address) = services.connections[session].origin {
            return (address.origin, address.key.connection)
        }
        let own = ForwardOrigin.Key(
            node: services.settings.nodeID, loop: services.settings.loopIndex)
        return (own, services.connections.id(of: session))
    }

    /// See ``RecentChannels``.
    private mutating func doubtRecentChannels(
        of shard: ShardIndex, now: Moment, _ services: borrowing LoopServices
    ) {
        let local = shards[shard].local
        guard shards[shard].isLeader, local.audience.term == shards[shard].raft.term else {
            return local.recentChannels.sweep(
                hasLeader: services.cluster.leaders[shards[shard].group]?.leader != nil,
                now: now.boot)
        }
        guard let (channels, terms) = local.recentChannels.takeDoubtful(now: now.boot) else {
            return
        }
        add(.announces(Announcement(doubted: channels)))
        // So that no later leader doubts them again.
        for term in terms { add(.announces(Announcement(lastOf: (shards[shard].group, term)))) }
    }
}

/// While a larger outbox drains, requests that may publish wait.
private let outboxBacklogByteCount = 16 << 20
