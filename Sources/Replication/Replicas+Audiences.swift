import Commands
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
        for order in applier(for: shard, now: now).publisher.takeRelayOrders(now: now.boot)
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
        guard shards[shard].kind == .shard,
            shards[shard].featureVersion >= FeatureVersion.loggedMessages
        else {
            return
        }
        let logged = eventClasses.subtracting(.miss)
        var bytes: [UInt8] = []
        bytes.append(littleEndian: logged.areOn ? logged.rawValue : 0)
        EntryPayload.append(bytes.span, at: .none, kind: .eventClasses, to: &shards[shard].payload)
        shards[shard].open.commandCount += 1
    }

    mutating func tickAudiences(now: Moment, using services: inout LoopServices) {
        for shard in roster.due(orAll: hasAudience) {
            let local = shards[shard].local
            if local.audience.needsTick {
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
        let hadShardedStreams = shards[shard].offload?.summary.hasShardedStreams ?? false
        hasAudience = true
        // A new leader may now await this listener.
        if local.audience.term != shards[shard].raft.term { shards[shard].viewTurn = 0 }
        local.audience.receive(
            chunk, from: address, isLeader: shards[shard].isLeader,
            hasLease: local.audience.term == shards[shard].raft.term && shards[shard].isLeader
                && shards[shard].raft.hasLease(now: now),
            mayClockStop: shards[shard].raft.settings.leaseMilliseconds == 0
                && shards[shard].featureVersion >= FeatureVersion.promptAnnouncements,
            now: now.boot,
            rulesVersion: machine?.spreadRules.version ?? .max, machine: machine
        ) { key in
            // The entries of a sharded stream are in other shards.
            guard let machine else { return !hadShardedStreams }
            return !machine.hasShardedStreams
                || DatabaseID.all.allSatisfy {
                    machine.sharding(of: key, in: $0, now: stamp) == nil
                }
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
        guard shards[shard].view.featureVersion >= FeatureVersion.channelHub else { return true }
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

    /// Logs the removal of relayed messages.
    mutating func trimOutboxes(now: Moment, using services: inout LoopServices) {
        for shard in roster.due where shards[shard].isLeader {
            guard shards[shard].machine?.outbox.byteCount != 0, !shards[shard].isHalted,
                !isSplitting(shard), !shards[shard].raft.lacksRoom(now: now),
                let number = shards[shard].local.outboxProgress.takeRemoval(now: now.boot)
            else { continue }
            var bytes: [UInt8] = []
            bytes.append(littleEndian: number)
            appendCommand(bytes.span, at: .none, kind: .relayed, to: shard, using: &services)
        }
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
