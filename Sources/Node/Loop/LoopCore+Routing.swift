import NodeProtocol
import Replication
import Commands
import Forwarding
import Keyspace
import Primitives
import RESP
import Sessions
import ShardState
import Topology

/// Where a request is done: here, on another loop of this node, or on another node.
extension LoopCore {
    // MARK: Hot path

    /// Does what one request asks for, or finds who does.
    ///
    /// - Parameters:
    ///   - request: The request; not kept beyond the call.
    ///   - requester: Who asked.
    ///   - hint: The slot of the first argument, where it is known.
    ///   - row: That of the first word in the ``DispatchTable``, or -1. Gets the command's, if there is one.
    ///   - now: The time.
    /// - Returns: What became of the request.
    @inline(never)
    mutating func route(
        _ request: borrowing Request, for requester: Requester, slot hint: SlotID?, row: inout Int,
        now: Moment
    ) -> Disposition {
        guard row >= 0 else { return routeOther(request, for: requester, row: &row, now: now) }
        var found = row
        guard services.executor.table.rows[found].acceptsCount(request.count) else {
            return services.refuse(requester, services.wrongArgumentCount(of: found))
        }
        if !services.executor.table.rows[found].subcommands.isEmpty, request.count > 1 {
            guard let subcommand = services.executor.table.subcommand(request[1], of: found) else {
                return services.refuse(
                    requester,
                    UnknownCommand.subcommandError(
                        for: request, container: services.executor.table.commands[found].name))
            }
            found = subcommand
            guard services.executor.table.rows[found].acceptsCount(request.count) else {
                return services.refuse(requester, services.wrongArgumentCount(of: found))
            }
        }
        let index = requester.session
        let command = services.executor.table.rows[found]
        let verdict = RequestAdmission(index, &services).verdict(
            featureVersion: command.featureVersion,
            needsAuthentication: command.needsAuthentication,
            runsWhileLoading: command.runsWhileLoading)
        switch verdict {
        case .unauthenticated:
            return services.refuse(requester, services.authenticationError(for: found))
        case .notServing:
            return services.refuse(
                requester, services.cluster.standing == .yields ? .otherCluster : .askingSeeds)
        case .awaitsFeatureVersion:
            return waitForFeatureVersion(
                command.featureVersion, of: found, for: requester, now: now)
        case .needsScreening, .inTransaction, .admitted: break
        }
        if requester.sequence == nil, !services.connections[index].carriesSubrequests {
            services.statistics.commands += 1
        }
        services.connections[index].noteCommand(found)
        row = found
        if services.connections.mayReadStale {
            if !command.isPlainRead { followerReads.endStaleReads() }
            if !StaleReads.isHarmless(command.kind) {
                services.connections.possibleWriteCount &+= 1
            }
        }
        let database = services.connections[index].database
        let shardSlot = services.connections[index].shardSlot
        let isSpread = services.cluster.hasSpreadKeys && queuingDatabase(of: index) == .whole(0)
        let kind = command.kind(
            onOneShard: !database.isSharded && !isSpread
                || shardSlot != nil)
        if command.isBlocking, services.connections[index].isOrdinary,
            services.executor.table.mayWait(request, found)
        {
            return routeBlocking(request, kind, for: requester, slot: hint, row: &row, now: now)
        }
        if verdict == .needsScreening || services.connections.hasDisabledCommands {
            return screen(request, kind, for: requester, slot: hint, row: &row, now: now)
        }
        return dispatch(request, kind, for: requester, slot: hint, row: &row, now: now)
    }

    /// Goes on with a request that may be done.
    @inline(always)
    mutating func dispatch(
        _ request: borrowing Request, _ kind: DispatchTable.Kind, for requester: Requester,
        slot hint: SlotID?, row: inout Int, now: Moment
    ) -> Disposition {
        let (index, found) = (requester.session, row)
        let database = services.connections[index].database
        var shardSlot = services.connections[index].shardSlot
        if request.count > 1, PartitionKey.isOne(request[1]) {
            if services.connections[index].hasSocket {
                return services.refuse(requester, .keyOfPartition)
            }
            if !database.isSharded, shardSlot == nil { shardSlot = SlotID(key: request[1]) }
        }
        if services.executor.table.rows[found].shardedUse == .streamSet,
            let disposition = screenStreamSet(request, row: found, for: requester, now: now)
        {
            return disposition
        }
        if services.connections[index].transaction.isOpen,
            let disposition = queue(
                request, row: &row, kind, slot: hint, for: requester, now: now)
        {
            return disposition
        }
        if case .session(let command) = kind {
            // Such a reply is built as text: one byte of it takes as long as many copied ones, and even the
            // shortest reply takes some time.
            let workBefore = services.workInTurn
            defer {
                services.executor.workInTurn += 16 * (services.workInTurn - workBefore + 64)
            }
            let disposition = run(command, request, row: found, for: requester, now: now)
            // A command that the node itself answers counts as executed, even if the answer is an error.
            if case .refused = disposition { return .executed }
            return disposition
        }
        if request.count > 4, services.executor.table.rows[found].mayGrow,
            let disposition = copyToOtherDatabase(request, row: found, from: index, now: now)
        {
            return disposition
        }
        // The client's node chooses the slot, and the shard checks it.
        let verdict: SlotVerdict
        if services.cluster.spreads(database) && shardSlot == nil {
            if request.count > 3, !services.executor.table.rows[found].isSimple,
                let disposition = sortAcrossShards(request, row: found, for: requester, now: now)
            {
                return disposition
            }
            verdict = spreadSlot(of: request, found)
        } else {
            verdict = services.executor.table.rows[found].slot(
                of: request, in: database, else: shardSlot, hint: hint)
        }
        switch verdict {
        case .one(let slot) where services.executor.table.rows[found].isScriptOrFlush:
            let location = KeyLocation(slot: slot, database: database)
            guard services.executor.table.rows[found].mayRunScript else {
                return sendFlush(request, found, at: location, for: requester, now: now)
            }
            return sendScript(request, found, at: location, for: requester, now: now)
        case .one(let slot) where services.executor.table.rows[found].indexUse != nil:
            return sendToIndex(
                request, found, at: KeyLocation(slot: slot, database: database), for: requester,
                now: now)
        case .one(let slot):
            return send(
                request, found, isWrite: kind.isWrite,
                at: KeyLocation(slot: slot, database: database), for: requester, now: now)
        case .crossSlot where !database.isSharded && services.executor.table.rows[found].isBlocking:
            return services.refuse(
                requester,
                services.executor.refusal(
                    ofBlocking: request, found, by: services.cluster.spreadRules))
        case .crossSlot
        where services.connections[index].isStandaloneClient && shardSlot == nil:
            return runAcrossSlots(request, row: found, from: index, now: now)
        case .crossSlot: return services.refuse(requester, .crossSlot)
        case .none:
            guard let message = services.executor.table.heard[found].message else {
                return services.refuse(requester, services.wrongArgumentCount(of: found))
            }
            return publish(request, found, message, for: requester, now: now)
        }
    }

    /// Sends an `FT.*` command to its database's shard.
    @inline(never)
    private mutating func sendToIndex(
        _ request: borrowing Request, _ row: Int, at location: KeyLocation,
        for requester: Requester, now: Moment
    ) -> Disposition {
        guard !location.database.isSharded || services.executor.table.rows[row].indexUse == .names
        else {
            return services.refuse(requester, .indexInShardedKeyspace)
        }
        let isWrite = services.executor.table.rows[row].kind.isWrite
        var frame = RequestFrame()
        guard
            let bytes = IndexRequests.adapted(request, row, of: requester.session, services),
            services.executor.parseKept(bytes.span, into: &frame) == row
        else { return send(request, row, isWrite: isWrite, at: location, for: requester, now: now) }
        return send(
            Request(bytes: bytes.span, frame: frame), row, isWrite: isWrite, at: location,
            for: requester, now: now)
    }

    /// The home shard serves a command across slots, unless it is scattered or would block.
    @inline(never)
    func spreadSlot(of request: borrowing Request, _ row: Int) -> SlotVerdict {
        let command = services.executor.table.rows[row]
        let verdict = command.slot(of: request, by: services.cluster.spreadRules, else: nil)
        guard verdict == .crossSlot, command.splitting == nil,
            !command.isBlocking || !services.executor.table.mayWait(request, row)
        else { return verdict }
        return .one(SpreadRules.homeSlot)
    }

    /// Does a request that is no command's: another loop or node may send a transaction, a script with permissions, or what it
    /// needs of a sharded stream or of a shard's scripts.
    @inline(never)
    private mutating func routeOther(
        _ request: borrowing Request, for requester: Requester, row: inout Int, now: Moment
    ) -> Disposition {
        let isOfNode = !services.connections[requester.session].hasSocket
        if isOfNode, let found = services.executor.table.transactionRow(request[0]) {
            return routeTransaction(request, found, for: requester, now: now)
        }
        if isOfNode, let found = services.executor.table.scriptRow(request[0]) {
            row = found
            let kind = services.executor.table.rows[found].kind
            return dispatch(request, kind, for: requester, slot: nil, row: &row, now: now)
        }
        if isOfNode, let found = services.executor.table.partitionRow(request[0]),
            case .one(let slot) = routingSlot(
                ofNodeRequest: request, found, from: requester.session)
        {
            row = found
            let isOfLoan = services.executor.table.rows[found].loanStep != nil
            guard !isOfLoan || services.cluster.hasHadRules else {
                return waitForLeader(.metadata, for: requester, now: now)
            }
            var location = KeyLocation(
                slot: slot, database: isOfLoan ? SpreadRules.database : .sharded)
            let database = services.connections[requester.session].database
            if !isOfLoan, !database.isSharded,
                let chosen = services.connections[requester.session].shardSlot
            {
                location = KeyLocation(slot: chosen, database: database)
            }
            return send(
                request, found, isWrite: services.executor.table.rows[found].kind.isWrite,
                at: location, for: requester, now: now)
        }
        if UnknownCommand.isWebRequest(request[0]) {
            return closeBrowser(requester.session, now: now)
        }
        PromotedReplicaClients.noteUnknownCommand(request, requester.session, &services)
        return services.refuse(requester, UnknownCommand.error(for: request))
    }

    /// Has a request done by the shard of its keys.
    @inline(never)
    mutating func send(
        _ request: borrowing Request, _ row: Int, isWrite: Bool, at location: KeyLocation,
        for requester: Requester, now: Moment
    ) -> Disposition {
        let disposition =
            services.connections[requester.session].forwardsToPeers
            ? forward(request, row, isWrite: isWrite, at: location, for: requester, now: now)
            : perform(request, row, isWrite: isWrite, at: location, for: requester, now: now)
        // A client that waits asks for nothing else meanwhile.
        if services.executor.table.rows[row].isBlocking, case .accepted = disposition,
            services.executor.table.mayWait(request, row)
        {
            return .acceptedThenWait
        }
        return disposition
    }

    /// Does a request on a shard of this loop, or says where it can be done.
    private mutating func perform(
        _ request: borrowing Request, _ row: Int, isWrite: Bool, at location: KeyLocation,
        for requester: Requester, now: Moment
    ) -> Disposition {
        guard let shard = replicas.shard(of: location.slot) else {
            return sendElsewhere(
                request, row, isWrite: isWrite, at: location, for: requester, now: now)
        }
        let view = replicas.view(of: shard, now: now)
        guard view.isLeader else {
            return readOrRedirect(
                request, row, isWrite: isWrite, at: location, of: replicas.shards[shard].group,
                for: requester, now: now)
        }
        if view.isHalted {
            let error = replicas.haltError(of: shard, using: services)
            return services.refuse(requester, error)
        }
        if replicas.shards[shard].offload != nil {
            return holdBack(request, from: shard, for: requester, now: now)
        }
        if let use = services.executor.table.rows[row].indexUse,
            replicas.shards[shard].ownedMachine.isBuildingIndex(
                for: request, use, in: location.database)
        {
            return .wait(.busy(replicas.shards[shard].group))
        }
        if services.executor.keySampler.isActive, location.database == KeySampler.database {
            sampleElementKeys(of: request, row: row, on: shard)
        }
        if isWrite, !incoming.rollCall.isEmpty,
            awaitsRollCall(request, row, in: location.database, on: shard, for: requester)
        {
            return .wait(.rollCall(replicas.shards[shard].group))
        }
        var terms = WriteTerms()
        if services.cluster.hasHadRules,
            let disposition = enterGate(
                request, row, at: location, on: shard, for: requester, terms: &terms, now: now)
        {
            return disposition
        }
        if replicas.shards[shard].ownedMachine.mayHaveShardedStreams,
            let disposition = divertToPartitions(
                request, row, at: location, on: shard, for: requester, now: now)
        {
            if case .wait = disposition { return disposition }
            // It has no place in this shard's log.
            if services.cluster.hasHadRules {
                leaveGate(.executed, of: requester.session, on: shard)
            }
            return disposition
        }
        if !services.connections[requester.session].isStandaloneClient, location.database.isSharded,
            isToBeSharded(request, row)
        {
            return askPartitions(
                request, row, of: nil, keyIndex: 1, at: location, for: requester, now: now)
        }
        if let wait = requester.formerWait {
            switch replicas.fate(ofWait: wait, on: shard) {
            case .dropped: break
            case .mayBeServed: return services.refuse(requester, .unknownFate)
            case .notKnownYet:
                return waitForLeader(replicas.shards[shard].group, for: requester, now: now)
            }
        }
        if view.holdsWrites, !view.lacksRoom, services.executor.table.heard[row].message != nil,
            replicas.shards[shard].local.audience.awaitsListeners(in: view.term)
        {
            return .wait(.backlog(replicas.shards[shard].group))
        }
        // In the middle of an entry, WATCH would take the changes that the entry has made so far for later ones.
        if !isWrite, replicas.isPartlyApplied(shard), !view.isPaused, !view.lacksRoom,
            row == services.executor.table.row(of: .watch)
        {
            let disposition = replicas.readAfterEntry(
                request.bytes, at: location, on: shard, for: requester,
                isCurrent: replicas.isCurrent(shard, for: requester.session, now: now, services),
                using: &services)
            if services.cluster.hasHadRules {
                leaveGate(disposition, of: requester.session, on: shard)
            }
            return disposition
        }
        let disposition =
            isWrite
            ? replicas.write(
                request, row, at: location, on: shard, terms: terms, for: requester, now: now,
                using: &services)
            : replicas.read(
                request, row, at: location, on: shard, for: requester, now: now, using: &services)
        if services.cluster.hasHadRules { leaveGate(disposition, of: requester.session, on: shard) }
        if isWrite, services.executor.table.rows[row].isBlocking, case .accepted? = disposition,
            services.executor.table.mayWait(request, row)
        {
            services.connections[requester.session].blocking.noteWrite(
                replicas.shards[shard].lastOperation, to: shard)
            if services.executor.table.rows[row].alwaysBlocks {
                enroll(pop: request, row, in: location.database, on: shard, of: requester.session)
            }
        }
        return disposition
            ?? waitForLeader(replicas.shards[shard].group, for: requester, now: now)
    }

    /// Passes a standalone client's request on to the leader of its shard, which may be on this loop.
    mutating func forward(
        _ request: borrowing Request, _ row: Int, isWrite: Bool, at location: KeyLocation,
        for requester: Requester, now: Moment
    ) -> Disposition {
        // For reads too: a request must fit into a frame, wherever its leader is or will be.
        if let error = services.sizeError(request, row: row) {
            return services.refuse(requester, error)
        }
        if services.cluster.hasHadRules, location.database == SpreadRules.database,
            requester.sequence == nil,
            !beginRequest(row, byRulesAt: location.slot, of: requester.session)
        {
            // It keeps its shard awake meanwhile, as it does on the fast paths.
            if let shard = replicas.shard(of: location.slot) {
                _ = replicas.view(of: shard, now: now)
            }
            return .wait(.replies)
        }
        // Only the leader tracks keys for client-side caching.
        if !isWrite, !subscribers.listens(requester.session),
            followerReads.serve(request, row, at: location, for: requester, &replicas, &services)
        {
            return .executed
        }
        guard let group = services.cluster.metadata.shard(of: location.slot) else {
            return waitForLeader(.metadata, for: requester, now: now)
        }
        if let disposition = sendToPartitions(
            request, row, isWrite: isWrite, at: location, of: group, for: requester, now: now)
        {
            return disposition
        }
        guard let target = target(of: group, location.slot, now: now) else {
            return services.connections[requester.session].isStandaloneClient
                ? waitForLeader(group, for: requester, now: now)
                : redirect(
                    slot: location.slot, group: group, isRead: !isWrite, for: requester, now: now)
        }
        if case .node = target, !services.connections[requester.session].isStandaloneClient,
            isWrite
                || !ReplicaReads.accepts(
                    group, from: requester.session, now: now.boot, subscribers,
                    services)
        {
            return redirect(
                slot: location.slot, group: group, isRead: !isWrite, for: requester, now: now)
        }
        // A leader elsewhere may not have heard yet that this node's memory is full. Only the leader knows whether a
        // transaction with `ONCE` was done before, or whether a move, a `STREAM.SET` or a delivery of events needs memory here.
        if request.bytes.count >= replicas.memory.obtainable, isWrite, requester.sequence == nil,
            !mayUseReserve(request, row, of: requester.session, now: now.boot),
            services.cluster.isReplicatedHere(group),
            !services.executor.beginsWithOnce(row, request),
            services.executor.table.rows[row].loanStep == nil,
            services.executor.table.rows[row].shardedUse != .streamSet,
            !services.executor.table.deliversEvents(row),
            let error = services.executor.memoryError(row, request)
        {
            services.statistics.memoryRefusals += 1
            return services.refuse(requester, replicas.memoryRefusal(error))
        }
        guard forwarding.beginRequest(of: requester, to: group, at: target, using: services) else {
            return .wait(.replies)
        }
        guard case .here = target else {
            if isWrite, forwarding.mustAwaitReads(of: requester, to: group, services) {
                return .wait(.replies)
            }
            forwarding.send(
                request, isWrite: isWrite, at: location, to: group, for: requester, now: now,
                using: &services)
            if services.executor.table.rows[row].alwaysBlocks {
                forwarding.noteTakenJobs(
                    1, from: group, by: requester.session, now: now.boot, using: &services)
            }
            return .accepted
        }
        let ticket = ReplyTicket(
            session: services.connections.reference(to: requester.session),
            sequence: requester.sequence
                ?? services.connections[requester.session].replies.next,
            version: services.connections[requester.session].version)
        let disposition = perform(
            request, row, isWrite: isWrite, at: location, for: requester, now: now)
        if case .accepted = disposition {
            forwarding.noteRequestHere(
                request, ticket, isWrite: isWrite, at: location, of: group, using: services)
        }
        return disposition
    }

    /// Whether a leader might admit a write to this node's queue reserve.
    @inline(never)
    func mayUseReserve(
        _ request: borrowing Request, _ row: Int, of session: SessionIndex, now: Instant
    ) -> Bool {
        let (room, credit) = (
            replicas.memory.reserveRoom, services.connections[session].requeueCredit
        )
        return request.bytes.count < room.inWhole
            && (room.isOpen || credit.isAvailable(now: now) || services.executor.movesJobs(row))
    }

    /// Whether a new request in database 0 may start without overtaking one to another shard.
    @inline(never)
    mutating func beginRequest(_ row: Int, byRulesAt slot: SlotID, of index: SessionIndex) -> Bool {
        followerReads.noteRequest(to: replicas.shard(of: slot))
        var route = SpreadRoute(slot)
        if route == .owner, services.executor.table.rows[row].isBlocking {
            route = .blockingAtOwner
        } else if route == .owner, mayReachOtherShards(row, from: index) {
            route = .script(at: services.cluster.metadata.shard(of: slot) ?? .metadata)
        }
        return services.connections[index].beginRequest(on: route)
    }

    /// Whether a request may use undeclared keys or publish. `EXEC` keeps its session's transaction until the request is sent.
    @inline(always)
    private func mayReachOtherShards(_ row: Int, from index: SessionIndex) -> Bool {
        guard services.executor.table.isTransaction(row) else {
            return services.executor.table.rows[row].script != nil
        }
        return services.connections[index].transaction.hasScript
            && services.settings.fault != .readScriptOvertaken
            || row == services.executor.table.row(of: .growing)
    }

    /// Where the shard of `slot` is led; `nil` while no leader is known that can be reached.
    mutating func target(of group: GroupID, _ slot: SlotID, now: Moment) -> ForwardTarget? {
        replicas.target(of: group, hostedAs: replicas.shard(of: slot), now: now, services)
    }

    mutating func target(of group: GroupID, now: Moment) -> ForwardTarget? {
        replicas.target(of: group, hostedAs: replicas.shardIndexes[group], now: now, services)
    }

    // MARK: Elsewhere

    /// Has another loop of this node do what a client of the cluster listener asks of a shard that this loop doesn't
    /// host, or sends the client to another node. `isForLeader`: whether only the shard's leader can do it.
    mutating func sendElsewhere(
        _ request: borrowing Request, _ row: Int, isWrite: Bool, at location: KeyLocation,
        isForLeader: Bool = true, for requester: Requester, now: Moment
    ) -> Disposition {
        guard let group = services.cluster.metadata.shard(of: location.slot) else {
            return waitForLeader(.metadata, for: requester, now: now)
        }
        let loop = services.cluster.loop(of: group)
        let target: ForwardTarget? =
            isForLeader
            ? target(of: group, location.slot, now: now)
            : services.cluster.isReplicatedHere(group) && loop != services.settings.loopIndex
                ? .loop(loop) : nil
        guard services.connections[requester.session].usesForwarding, case .loop? = target,
            let target
        else {
            return readOrRedirect(
                request, row, isWrite: isWrite, at: location, of: group, for: requester, now: now)
        }
        if isForLeader,
            let disposition = sendToPartitions(
                request, row, isWrite: isWrite, at: location, of: group, for: requester, now: now)
        {
            return disposition
        }
        guard forwarding.beginRequest(of: requester, to: group, at: target, using: services) else {
            return .wait(.replies)
        }
        forwarding.send(
            request, isWrite: isWrite, at: location, to: group, as: isForLeader ? nil : .replica,
            for: requester, now: now, using: &services)
        return .accepted
    }

    /// Makes the request wait for a leader, or refuses it when it has waited long enough.
    @inline(never)
    mutating func waitForLeader(
        _ group: GroupID, for requester: Requester, now: Moment
    ) -> Disposition {
        if let shard = replicas.shardIndexes[group], replicas.shards[shard].offload != nil,
            replicas.shards[shard].isLeader
        {
            return .wait(.busy(group))
        }
        let waited = services.connections.waitedMilliseconds(
            requester.session, for: .leader(group), now: now)
        // The metadata is waited for only while there are no shards.
        let isKnown = group != .metadata && services.cluster.hasHadLeader(group)
        guard
            waited
                >= (isKnown
                    ? services.leaderPatience(of: requester.session)
                    : services.settings.parkMilliseconds),
            !services.stalls.isRecovering(now: now.boot)
        else { return .wait(.leader(group)) }
        // A large shard may take longer to split.
        if waited < services.settings.unknownMilliseconds, let shard = replicas.shardIndexes[group],
            replicas.isSplitting(shard), replicas.shards[shard].isLeader
        {
            return .wait(.leader(group))
        }
        if refuseForwarded(requester) { return .accepted }
        // For a request that is sent again, ``Forwarding`` decides how long it may wait.
        if requester.sequence != nil, services.connections[requester.session].usesForwarding {
            return .wait(.leader(group))
        }
        services.statistics.refusals += 1
        return services.refuse(requester, isKnown ? .clusterDown : replicas.startError)
    }

    /// Refuses a request that came over a flow: its client's node sends it again.
    ///
    /// - Returns: `false` for another request.
    mutating func refuseForwarded(_ requester: Requester) -> Bool {
        guard case .flow = services.connections[requester.session].origin,
            let sequence = requester.sequence
        else { return false }
        incoming.refuse(
            requester.session, from: ForwardNumber(sequence: sequence), using: &services)
        return true
    }

    // MARK: Sending again

    /// Sends requests again that a shard certainly did not do, once the fate of all earlier requests to that
    /// shard is known, and a leader.
    mutating func resendRefused(now: Moment) {
        let references = forwarding.takeResending()
        if !references.isEmpty { resendRefused(of: references, now: now) }
    }

    @inline(never)
    private mutating func resendRefused(of references: [SessionReference], now: Moment) {
        // A new leader runs them itself, and the client budget sees their replies only at the end of the turn.
        let workLimit = services.workInTurn &+ services.settings.turnWorkByteCount
        for reference in references {
            guard let index = services.connections.session(reference) else { continue }
            // The session takes no new request until these are sent, so an earlier attempt's ticket covers them all.
            let earlier = Swift.exchange(&services.connections[index].resendTicket, with: .unissued)
            services.connections[index].readTicket = min(earlier, replicas.readTicket)
            defer { services.connections[index].readTicket = .unissued }
            for flow in 0..<forwarding.flowCount(of: index) {
                let requests = forwarding.requestsToResend(
                    of: index, flow, now: now, using: &services)
                for record in requests {
                    guard record.isWrite || services.workInTurn < workLimit else {
                        forwarding.noteWaitForOwn(of: index, record.group, now: now)
                        break
                    }
                    guard resend(record, of: index, now: now),
                        !forwarding.hasDetour(of: index, flow)
                    else { break }
                }
            }
            forwarding.endResending(of: index, using: &services)
            if Swift.exchange(&forwarding.hasRerouted, with: false) {
                services.outbox.post(.continueApplying, to: .loop(services.settings.loopIndex))
            }
        }
    }

    /// - Returns: Whether it is sent.
    private mutating func resend(
        _ record: UnansweredRequests.Record, of index: SessionIndex, now: Moment
    ) -> Bool {
        if services.connections[index].blocking.isCancelledRequest(record.sequence) {
            forwarding.withdraw(record, of: index, using: &services)
            return false
        }
        let bytes = forwarding.request(record, of: index, now: now, services)
        var frame = RequestFrame()
        guard let row = services.executor.parseKept(bytes.span, into: &frame) else {
            preconditionFailure("a request that was kept can't be read")
        }
        // The connection may have said HELLO since.
        let version = services.connections[index].version
        services.connections[index].version = record.version
        defer { services.connections[index].version = version }
        let disposition = resend(
            Request(bytes: bytes.span, frame: frame), row, record,
            for: Requester(index, sequence: record.sequence, formerWait: record.formerWait),
            now: now)
        takeReplicaEvents(now: now)
        guard case .wait(let reason) = disposition else { return true }
        // The client's own earlier requests, a worker and the leader's backlog may take as long as they like.
        let group = record.group
        if reason == .confirmation {
            services.connections[index].resendTicket = services.connections[index].readTicket
        }
        if [.turn, .replyMemory, .busy(group), .backlog(group), .window(group), .rollCall(group)]
            .contains(reason)
        {
            forwarding.noteWaitForOwn(of: index, record.group, now: now)
        }
        return false
    }

    private mutating func resend(
        _ request: borrowing Request, _ row: Int, _ record: UnansweredRequests.Record,
        for requester: Requester, now: Moment
    ) -> Disposition {
        if services.connections[requester.session].client?.isExporting == true {
            // `forward` can't execute `BACKUP.…` on this loop, so the exporter repeats the request.
            return services.refuse(requester, CommandError("ERR the shard's leader has changed"))
        }
        if services.cluster.spreads(record.location.database),
            record.location.slot == SpreadRules.homeSlot
        {
            if let disposition = resendToAllShards(request, row, record, for: requester, now: now) {
                return disposition
            }
            if let disposition = sortAcrossShards(
                request, row: row, resending: record, for: requester, now: now)
            {
                return disposition
            }
            subscribers.noteResentHome(record.sequence, of: requester.session, services)
        }
        if services.cluster.routesByRules(record.location.database),
            record.location.slot == SpreadRules.homeSlot,
            let disposition = deliverScripts(
                ofResent: request, row, to: record.location.slot, for: requester, now: now)
        {
            return disposition
        }
        if services.connections[requester.session].forwardsToPeers {
            return forward(
                request, row, isWrite: record.isWrite, at: record.location, for: requester, now: now
            )
        }
        if case .session(let command) = services.executor.table.rows[row].kind {
            return run(command, request, row: row, for: requester, now: now)
        }
        return perform(
            request, row, isWrite: record.isWrite, at: record.location, for: requester, now: now)
    }
}
