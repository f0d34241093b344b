import NodeProtocol
import Primitives
import Sessions
import ShardState

/// The ``MemoryNotice``s between the replicas of a shard.
extension Replicas {
    // MARK: Sending

    /// Tells followers of writes that wait for room, and leaders when this node can't make much.
    mutating func sendNotices(now: Moment, using services: inout LoopServices) {
        guard now.boot.milliseconds(since: memory.noticedAt) >= noticeMilliseconds else { return }
        memory.noticedAt = now.boot
        let isScarce = memory.obtainable <= max(memory.node.wanted, memory.limit / 16)
        for index in shards.indices where shards[index].kind == .shard {
            let wanted = shards[index].local.memory.wanted.byteCount(now: now.boot)
            if !shards[index].isLeader {
                if isScarce {
                    tellLeader(of: index, .obtainable(memory.obtainable), using: &services)
                }
            } else if wanted > 0 {
                tellFollowers(
                    of: index, .want(wanted), over: .consensus, now: now, using: &services)
            }
        }
    }

    /// Tells lagging followers how large their shards have become; see ``MissingData``.
    mutating func sendSizes(now: Moment, using services: inout LoopServices) {
        guard now.boot.milliseconds(since: memory.lagCheckedAt) >= MissingData.reportMilliseconds
        else { return }
        memory.lagCheckedAt = now.boot
        for index in roster.due where shards[index].kind == .shard && shards[index].isLeader {
            guard let machine = shards[index].machine,
                machine.featureVersion >= FeatureVersion.shardSizes
            else { continue }
            let applied = shards[index].appliedIndex
            let earlier = exchange(&shards[index].local.memory.lagCheckIndex, with: applied)
            for node in shards[index].raft.limitedFollowerNodes(lacking: earlier, now: now) {
                send(
                    .size(machine.memoryByteCount, index: applied), of: index, to: node,
                    over: .consensus, using: &services)
            }
        }
    }

    /// Works out what the replicas of each shard can give a script, and tells the others this node's part now and then.
    mutating func shareScriptHeadroom(now: Moment, using services: inout LoopServices) {
        guard
            let own = scriptHeadroom.measure(
                used: memory.node.used, dataLimit: memory.limit, services.settings, now: now.boot)
        else { return }
        services.executor.scriptTerms.memoryLimit = own
        services.executor.scriptTerms.allowance =
            services.settings.scriptAllowance
            ?? scriptHeadroom.allowance(
                obtainable: memory.obtainable,
                shardCount: shardIndexes.count * services.settings.loopCount)
        // What running scripts store isn't counted before they end. Without grants, each halves the limit.
        let runningCount = roster.due.count { shards[$0].offload?.kind == .loggedScript }
        for index in roster.due
        where shards[index].kind == .shard {
            let others = shards[index].raft.configuration.members.map(\.node).filter {
                $0 != services.settings.nodeID
            }
            let hasGrants = shards[index].featureVersion >= FeatureVersion.scriptAdmission
            shards[index].local.scriptMemoryLimit =
                scriptHeadroom.limit(beside: others) >> (hasGrants ? 0 : runningCount)
            // The shared heartbeat speaks for a sleeping shard.
            guard scriptHeadroom.isNoticeDue, !shards[index].raft.isAsleep else { continue }
            for node in others where shards[index].featureVersion >= FeatureVersion.longCommands {
                send(.scriptHeadroom(own), of: index, to: node, over: .consensus, using: &services)
            }
        }
    }

    /// Tells followers which keys were read, so that the next leader evicts the right ones. A walk passes all keys twice in a half-life.
    mutating func sendUses(now: Moment, using services: inout LoopServices) {
        guard memory.rules.evicts else { return }
        for index in roster.due {
            let local = shards[index].local
            guard let machine = shards[index].machine else { continue }
            let readCount = machine.readCount - local.memory.pace.creditedReadCount
            local.memory.pace.creditedReadCount = machine.readCount
            guard readCount > 0, shards[index].isLeader,
                shards[index].raft.configuration.members.count > 1
            else { continue }
            let databases = local.memory.databases.keys.filter { isCache($0, of: index) }
            let keyCount = databases.reduce(1) { $0 + machine.keyCount(of: $1) }
            for database in databases {
                let share = Double(machine.keyCount(of: database)) / Double(keyCount)
                sendUses(
                    of: database, in: index, readCount: Double(readCount) * share, now: now,
                    using: &services)
            }
        }
    }

    private mutating func sendUses(
        of database: DatabaseID, in index: ShardIndex, readCount: Double, now: Moment,
        using services: inout LoopServices
    ) {
        let local = shards[index].local
        let machine = shards[index].ownedMachine
        guard var state = local.memory.databases[database],
            let turnaround = local.memory.pace.turnaroundMilliseconds
        else { return }
        defer { local.memory.databases[database] = state }
        state.usesCredit += 2 * readCount / Double(RequestPace.turnaroundCount(of: state.policy))
        let keyCount = min(Int(state.usesCredit), usesAtOnce.upperBound)
        guard keyCount >= min(usesAtOnce.lowerBound, machine.keyCount(of: database)) else { return }
        state.usesCredit = 0
        let present = max(shards[index].stamp(now: now), state.usesRounds.last)
        var (records, endsRound) = ([UInt8](), false)
        machine.withKeyspace(of: database) { keyspace in
            endsRound = keyspace.writeUses(
                from: &state.usesHand, keyCount: keyCount, during: state.usesRounds.last...present,
                into: &records)
        }
        if endsRound { state.usesRounds = (present, state.usesRounds.present) }
        tellFollowers(
            of: index,
            .uses(database, turnaround: turnaround, endsRound: endsRound, records: records),
            over: .bulk, now: now, using: &services)
    }

    func tellLeader(
        of index: ShardIndex, _ content: MemoryNotice.Content, using services: inout LoopServices
    ) {
        guard let leader = otherLeader(of: shards[index].group, by: services.cluster) else {
            return
        }
        send(content, of: index, to: leader, over: .consensus, using: &services)
    }

    func tellFollowers(
        of index: ShardIndex, _ content: MemoryNotice.Content, over link: LinkKind, now: Moment,
        using services: inout LoopServices
    ) {
        // Nothing may pile up in the link to a node that has stopped.
        for follower in shards[index].raft.progress
        where now.boot.milliseconds(since: follower.lastHeard)
            < services.settings.raft.electionMilliseconds
        {
            send(content, of: index, to: follower.member.node, over: link, using: &services)
        }
    }

    package func send(
        _ content: MemoryNotice.Content, of index: ShardIndex, to node: NodeID, over link: LinkKind,
        using services: inout LoopServices
    ) {
        guard shards[index].featureVersion >= FeatureVersion.eviction else { return }
        let body = MemoryNotice(content, of: shards[index].group).encode()
        services.outbox.send(PeerFrame(type: .memory, body: body), to: node, over: link)
    }

    // MARK: Receiving

    package mutating func receive(
        _ notice: MemoryNotice, from node: NodeID, now: Moment, using services: inout LoopServices
    ) throws(DecodingFailure) {
        guard let index = shardIndexes[notice.group], shards[index].kind == .shard else { return }
        // A new replica may not know its leader as a member yet, and must still answer it.
        if case .reserve(let entry) = notice.content {
            return scriptAdmission.reserve(
                entry, of: shards[index], for: node, now: now.boot, using: &services)
        }
        if case .offer(let offer) = notice.content {
            return scriptAdmission.note(offer, of: node, for: notice.group)
        }
        guard shards[index].raft.configuration.members.contains(where: { $0.node == node }) else {
            return
        }
        let local = shards[index].local
        switch notice.content {
        case .ask(let database, let byteCount, let applied):
            // Before that, this replica may not have seen all evictions.
            guard shards[index].isLeader, applied >= shards[index].raft.readFloor else { return }
            local.memory.add(
                ShardMemory.Ask(database: database, byteCount: byteCount, index: applied))
            memory.hasNews = true
        case .obtainable(let byteCount):
            if let told = local.memory.obtainable, told.byteCount < byteCount,
                now.boot.milliseconds(since: told.at) < 2 * noticeMilliseconds
            {
                return
            }
            local.memory.obtainable = (byteCount, now.boot)
        case .want(let byteCount):
            guard !shards[index].isLeader else { return }
            guard byteCount == 0 else {
                return local.memory.wanted.note(byteCount, now: now.boot)
            }
            local.memory.wanted = WantedRoom()
        case .uses(let database, let turnaround, let endsRound, let records):
            guard !shards[index].isLeader else { return }
            local.memory.pace.adopt(turnaroundMilliseconds: turnaround)
            try shards[index].machine?.readUses(
                records, of: database, now: shards[index].stamp(now: now))
            if endsRound { local.memory.toldRoundCount += 1 }
        case .reads(let database, let count, let hashes):
            guard shards[index].isLeader, let machine = shards[index].machine, machine.isReady
            else { return }
            machine.readCount &+= count
            if database != .whole(0) || machine.isHome { machine.lastSlot = database.slot }
            let (time, seed) = (
                shards[index].stamp(now: now), UInt64(truncatingIfNeeded: machine.readCount)
            )
            machine.withKeyspace(of: database) {
                $0.noteUses(ofHashes: hashes.span, time: time, seed: seed)
            }
        case .size(let byteCount, let applied):
            local.memory.missing.note(leaderByteCount: byteCount, after: applied, now: now.boot)
        case .consent(let consent): evictor.receive(consent, from: node, now: now.boot)
        case .scriptHeadroom(let byteCount): scriptHeadroom.note(byteCount, of: node)
        case .queueReserve(let room): memory.peerReserves.note(room, of: node, now: now.boot)
        case .reserve, .offer: break
        }
    }
}

extension StateMachine {
    fileprivate func readUses(
        _ records: [UInt8], of database: DatabaseID, now: Int64
    ) throws(DecodingFailure) {
        var reader = ByteReader(records)
        guard let number = database.number else { return try keyspace.readUses(&reader, now: now) }
        try numberedDatabases[number].keyspace.readUses(&reader, now: now)
    }
}

/// How many keys the walk for the followers looks at for one notice.
private let usesAtOnce = 256...8192
