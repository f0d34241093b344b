import CatchUp
import Consensus
import Journal
import Keyspace
import NodeProtocol
import Primitives
import Sessions
import ShardState
import Topology

extension Replicas {
    // MARK: Hosting

    /// Hosts a replica that the WAL holds.
    package mutating func host(
        _ recovered: RecoveredGroup, disk: some WALDisk, now: Moment,
        using services: inout LoopServices
    ) throws(LoopStartFailure) {
        if let quarantine = recovered.quarantine {
            return recover(
                retired: recovered.group, recovered.replica, quarantine, using: &services)
        }
        let machine = StateMachine(
            kind: recovered.group == .metadata ? .metadata : .shard,
            fault: services.settings.fault)
        var stored: StoredSnapshot?
        let parent = recovered.snapshot.flatMap { self.parent(of: recovered.group, bornAt: $0) }
        if let snapshot = recovered.snapshot, let parent {
            // Its file may be missing, and the parent makes the same state again.
            shards[parent].raft.recall(committedThrough: snapshot.index)
            scheduler.notePossibleWork(of: parent)
        } else if let snapshot = recovered.snapshot {
            let file = WALFile.snapshot(recovered.group, snapshot.index)
            var metadataBytes: [UInt8] = []
            do {
                stored = try SnapshotFile.verify(
                    snapshot, of: recovered.group, on: disk,
                    chunkByteCount: services.settings.snapshotChunkByteCount)
                if machine.kind == .metadata { metadataBytes = try disk.read(file) }
            } catch let refusal as LoopStartFailure {
                throw refusal
            } catch {
                let corruption = error as? DecodingFailure
                let quarantine = Quarantine(
                    file: file, offset: corruption?.offset ?? 0,
                    what: corruption.map { "no readable \($0.what)" } ?? "\(error)")
                wal.append(.quarantined(recovered.group, quarantine))
                return recover(
                    retired: recovered.group, recovered.replica, quarantine, using: &services)
            }
            if machine.kind == .metadata {
                let reader = SnapshotFileReader(
                    kind: .metadata, index: snapshot.index, hashSecret: 0)
                // A file that is undamaged, and still can't be read, is kept as it is: the node doesn't start.
                do throws(DecodingFailure) {
                    try reader.read(metadataBytes[...])
                } catch {
                    throw .unreadableSnapshot(recovered.group, "\(file.name): \(error)")
                }
                machine.install(reader)
            } else if let stored {
                machine.awaitSnapshot()
                snapshots.loader.add(stored, of: recovered.group)
            }
        }
        let hasAmnesia = services.settings.fault != .periodicWithoutAmnesia
        let raft = RaftGroup(
            group: recovered.group, replica: recovered.replica,
            recovered: RaftGroup.Recovered(
                hardState: recovered.hardState, snapshot: recovered.snapshot,
                initialConfiguration: recovered.initialConfiguration, entries: recovered.entries,
                unloadedCount: recovered.deferred.indexes.upperBound
                    - recovered.deferred.indexes.lowerBound, clock: recovered.clock,
                isAmnesiac: wal.isAmnesiac(recovered.group) && hasAmnesia,
                mayLackPeriodicEntries: recovered.mayLackPeriodicEntries
                    && services.settings.fault != .periodicEntriesWithoutAmnesia,
                isUnconfirmed: services.probation.isActive),
            settings: services.settings.raft, seed: services.generator.next(), bootID: bootID,
            now: now)
        let stamp =
            services.settings.fault == .snapshotWithoutClock ? 0 : recovered.snapshot?.stamp ?? 0
        add(
            Shard(
                group: recovered.group, replica: recovered.replica, raft: raft, machine: machine,
                appliedIndex: recovered.snapshot?.index ?? .zero,
                appliedTerm: recovered.snapshot?.term ?? .zero, appliedStamp: stamp,
                appliedConfiguration: recovered.snapshot?.configuration
                    ?? recovered.initialConfiguration), now: now)
        let last = shards.lastIndex
        shards[last].countHeldBytes()
        logLoader.add(recovered.deferred, of: last)
        shards[last].storedSnapshot = stored
        shards[last].recoveredIndex = raft.lastIndex
        if recovered.group != .metadata, raft.lastIndex > .zero {
            formerSlots.noteRestart(now: now.boot)
        }
        let applied = shards[last].appliedIndex
        shards[last].slotsSince = applied
        shards[last].findSplit(after: applied)
        if let parent { splits.link(last, toParent: parent) }
        if recovered.group == .metadata {
            reportFormerPeers(machine.metadata, recovered.entries, using: &services)
        }
    }

    /// Tells the control plane the addresses of all nodes in the metadata, and of those that recovered entries
    /// may add to it; and the loops, if these entries change users or the node has a password.
    private mutating func reportFormerPeers(
        _ state: ClusterMetadata, _ entries: [LogEntry], using services: inout LoopServices
    ) {
        var addresses = SortedMap<NodeID, Address>()
        let users = state.users
        var state = state
        func note(_ state: ClusterMetadata) {
            for (node, record) in state.nodes { addresses[node] = record.addresses.peer }
        }
        note(state)
        for entry in entries where entry.kind == .command {
            _ = state.apply(entry.payload.array)
            note(state)
        }
        services.outbox.post(.formerPeers(addresses.values), to: .controlPlane)
        services.outbox.post(.formerMetadata(state), to: .controlPlane)
        // The cluster may have replaced `security.password` while this node was down.
        let mayBeOutdated =
            state.users != users || state.isCreated && services.settings.password != nil
        for loop in 0..<services.settings.loopCount where mayBeOutdated {
            services.outbox.post(.formerMetadata(state), to: .loop(loop))
        }
    }

    private mutating func add(_ shard: consuming Shard, now: Moment) {
        shardIndexes[shard.group] = shards.endIndex
        shard.local.attach(shard.ownedMachine)
        shard.raft.setWallError(clockWatch.wallError ?? 0)
        if shard.appliedIndex > .zero {
            shard.forgetHistory()
            shard.periodicTail.noteSnapshot()
        }
        shards.append(shard)
        shards[shards.lastIndex].stateCheckAt = now.boot
        roster.add(shards.lastIndex)
    }

    /// Hosts a replica that did not exist here before.
    package mutating func host(
        new group: GroupID, replica: ReplicaID, configuration: Configuration, now: Moment,
        using services: inout LoopServices
    ) {
        precondition(shardIndexes[group] == nil, "group \(group) is hosted twice")
        wal.append(.groupCreated(group, replica, configuration))
        let raft = RaftGroup(
            group: group, replica: replica,
            recovered: RaftGroup.Recovered(
                hardState: HardState(), snapshot: nil, initialConfiguration: configuration,
                entries: [], clock: nil, isAmnesiac: false,
                isUnconfirmed: services.probation.isActive),
            settings: services.settings.raft, seed: services.generator.next(), bootID: bootID,
            now: now)
        add(
            Shard(
                group: group, replica: replica, raft: raft,
                machine: StateMachine(
                    kind: group == .metadata ? .metadata : .shard, fault: services.settings.fault),
                appliedConfiguration: configuration), now: now)
    }

    package mutating func hostMetadata(
        replica: ReplicaID, configuration: Configuration, now: Moment,
        using services: inout LoopServices
    ) {
        guard shardIndexes[.metadata] == nil, !retired.contains(.metadata) else { return }
        hostWanted(
            .metadata, replica: replica, configuration: configuration, now: now, using: &services)
    }

    // MARK: Following the metadata

    /// Sends the present state of the metadata to the control plane and to all loops; no older one, while a
    /// replica that was copied again goes through its log.
    func publishMetadata(_ state: ClusterMetadata, using services: inout LoopServices) {
        guard state.replaces(services.cluster.metadata, on: services.settings.nodeID) else {
            return
        }
        services.outbox.post(.metadata(state), to: .controlPlane)
        for loop in 0..<services.settings.loopCount {
            services.outbox.post(.metadata(state), to: .loop(loop))
        }
    }

    /// The same for the state that the WAL held when the node started.
    ///
    /// - Returns: `false` when this loop doesn't host the metadata.
    package func publishRecoveredMetadata(using services: inout LoopServices) -> Bool {
        guard let index = shardIndexes[.metadata] else { return false }
        publishMetadata(shards[index].ownedMachine.metadata, using: &services)
        return true
    }

    /// Hosts the replicas that the metadata wants here.
    package mutating func followMetadata(now: Moment, using services: inout LoopServices) {
        let (state, node) = (services.cluster.metadata, services.settings.nodeID)
        splits.forgetAwaitedChildren()
        roster.sweepSoon()
        for (group, record) in state.shards {
            guard let replica = record.replica(on: node) else { continue }
            let isFirst = group.isChild && record.initialMembers.contains { $0.replica == replica }
            host(
                group, replica, record.initialConfiguration,
                comingFrom: isFirst
                    ? state.slots(of: group).first.map { SlotID($0.lowerBound) } : nil,
                now: now, using: &services)
        }
        for split in state.splits.values {
            guard let replica = split.replica(on: node) else { continue }
            host(
                split.child, replica, Configuration(voters: []), comingFrom: split.firstSlot,
                now: now, using: &services)
            // After a start no event tells that the child is there.
            if let index = shardIndexes[split.child] {
                services.cluster.learnLeader(nil, of: split.child, term: shards[index].raft.term)
            }
        }
        settleLostGroups(using: &services)
        for index in shards.indices
        where !shards[index].isReady && !shards[index].isRetired && !awaitsParent(index) {
            shards[index].ownedMachine.makeReady(
                as: shards[index].group, in: state, compactLimits, fault: services.settings.fault)
        }
        indexSlots(by: services.cluster)
        for group in state.shards.keys where goesByHints(of: group, services.cluster) {
            services.cluster.useHint(of: group)
        }
    }

    /// Hosts a replica if it is this loop's, unless a split at `slot` is still to make it.
    private mutating func host(
        _ group: GroupID, _ replica: ReplicaID, _ configuration: Configuration,
        comingFrom slot: SlotID?, now: Moment, using services: inout LoopServices
    ) {
        guard services.cluster.loop(of: group) == services.settings.loopIndex else { return }
        if let slot, !retired.contains(group), isStillWithParent(group, firstSlot: slot) {
            splits.noteAwaitedChild()
        } else {
            hostWanted(
                group, replica: replica, configuration: configuration, now: now, using: &services)
        }
    }

    /// Takes over the parameters for new hashes.
    package mutating func adopt(_ limits: CompactLimits) {
        compactLimits = limits
        for shard in shards.indices where shards[shard].machine?.compactLimits != limits {
            shards[shard].machine?.compactLimits = limits
        }
    }

    // MARK: Requests of the control plane

    package mutating func propose(
        _ command: MetadataCommand, now: Moment, using services: inout LoopServices
    ) {
        guard let index = shardIndexes[.metadata] else { return }
        _ = shards[index].raft.propose(SharedBytes(command.encode()), now: now, into: &raftEffects)
        handleRaftEffects(of: index, now: now, using: &services)
    }

    package mutating func transfer(
        _ group: GroupID, to node: NodeID, now: Moment, using services: inout LoopServices
    ) {
        guard let index = shardIndexes[group], shards[index].isLeader,
            let member = shards[index].raft.configuration.voters.first(where: { $0.node == node }),
            !shards[index].raft.progress.contains(where: {
                $0.member == member && $0.impairment == .halted
            })
        else { return }
        _ = shards[index].raft.transferLeadership(
            to: member.replica, now: now, into: &raftEffects)
        handleRaftEffects(of: index, now: now, using: &services)
    }

    package mutating func goOn(
        without lost: [NodeID], unusable: [QuarantinedReplica], outdated: [GroupID],
        promoted: [GroupID], now: Moment
    ) {
        for index in shards.indices
        where !shards[index].isRetired && !outdated.contains(shards[index].group) {
            let replicas = unusable.filter { $0.group == shards[index].group }.map(\.replica)
            let isPromoted = promoted.contains(shards[index].group)
            shards[index].raft.goOn(
                without: lost, unusable: replicas, isPromoted: isPromoted, now: now)
        }
    }

    package mutating func changeMetadataMembers(
        voters: [Member], learners: [Member], now: Moment, using services: inout LoopServices
    ) {
        guard let index = shardIndexes[.metadata] else { return }
        _ = shards[index].raft.proposeConfiguration(
            voters: voters, learners: learners, now: now, into: &raftEffects)
        handleRaftEffects(of: index, now: now, using: &services)
    }

    // MARK: Batches

    /// Turns the shard's open batch into an entry.
    mutating func closeBatch(of index: ShardIndex, now: Moment, using services: inout LoopServices)
    {
        if shards[index].longRequest != nil { addPart(to: index, now: now, using: &services) }
        guard shards[index].open.commandCount > 0 || !shards[index].open.operations.isEmpty,
            !shards[index].raft.isTransferring
        else { return }
        if shards[index].payload.isEmpty { beginPayload(of: index, using: &services) }
        if services.cluster.hasHadPeriodicDatabases {
            let isPeriodic = PeriodicEntries.allowsOpenBatch(of: shards[index], now: now, services)
            EntryPayload.mark(&shards[index].payload, isPeriodic: isPeriodic)
        }
        let payload = shards[index].endPayload()
        let entryIndex = shards[index].raft.propose(payload, now: now, into: &raftEffects)
        if entryIndex == nil, shards[index].isLeader { return }
        let batch = shards[index].takeOpen()
        if let spare = spareOperations.popLast() { shards[index].open.operations = spare }
        guard let entryIndex else {
            return failProposal(batch, of: index, now: now, using: &services)
        }
        shards[index].proposedByteCount += batch.byteCount
        shards[index].proposed.append(
            ProposedBatch(
                proposal: Proposal(
                    index: entryIndex, term: shards[index].raft.term, proposedAt: now.boot),
                batch: consume batch))
        handleRaftEffects(of: index, now: now, using: &services)
    }

    /// Keeps the memory of a batch's operations, which are decided, for another batch.
    mutating func keepForReuse(_ operations: inout [PendingOperation]) {
        guard spareOperations.count < shards.count, operations.capacity <= spareOperationCount
        else { return }
        var spare: [PendingOperation] = []
        swap(&spare, &operations)
        spare.removeAll(keepingCapacity: true)
        spareOperations.append(spare)
    }

    /// Proposes the removal of keys whose deadline has passed, where there are any.
    mutating func proposeExpiry(now: Moment, using services: inout LoopServices) {
        guard timers.takeExpiry(now: now.boot) else { return }
        for index in roster.due where shards[index].isLeader && shards[index].isReady {
            guard !shards[index].isExpiring, appendExpiry(to: index, now: now, using: &services)
            else { continue }
            shards[index].open.isExpiring = true
            for _ in 1..<shards[index].expiryPacer.stepsPerTick {
                _ = appendExpiry(to: index, now: now, using: &services)
            }
        }
    }

    /// Adds the steps that the ``ExpiryPacer`` grants to a batch that is about to be closed.
    @inline(never)
    mutating func paceExpiry(of index: ShardIndex, now: Moment, using services: inout LoopServices)
    {
        guard shards[index].isLeader, shards[index].isReady, !shards[index].raft.isTransferring,
            !isSplitting(index), !shards[index].open.isPaced
        else { return }
        shards[index].open.isPaced = true
        let writeCount = shards[index].open.commandCount
        for _ in 0..<shards[index].expiryPacer.takeSteps(forWrites: writeCount) {
            guard appendExpiry(to: index, now: now, using: &services) else { return }
        }
    }

    /// Adds an expiry step to the open batch if something is due, and returns whether it did.
    private mutating func appendExpiry(
        to index: ShardIndex, now: Moment, using services: inout LoopServices
    ) -> Bool {
        guard shards[index].kind == .shard, !shards[index].raft.lacksRoom(now: now),
            shards[index].raft.hasCommittedOwnTerm,
            !shards[index].isHalted, !shards[index].holdsWrites, !writeGate.isPaused,
            let deadline = shards[index].machine?.earliestDeadlineBound,
            deadline <= shards[index].stamp(now: now)
        else { return false }
        let full = fullDatabases(of: index, now: now).encode()
        appendCommand(full.span, at: .none, kind: .expire, to: index, using: &services)
        return true
    }

    /// Raises the feature version of shards to the cluster's, which every node knows. An entry does it, so all replicas begin with
    /// it at the same place of their logs.
    mutating func raiseFeatureVersions(now: Moment, using services: inout LoopServices) {
        let featureVersion = min(
            services.cluster.metadata.featureVersion, services.settings.featureVersion)
        for index in roster.due
        where shards[index].featureVersion < featureVersion && shards[index].isLeader {
            guard shards[index].kind == .shard, shards[index].isReady,
                shards[index].raft.hasCommittedOwnTerm, !shards[index].raft.lacksRoom(now: now),
                !shards[index].isHalted, !shards[index].isExpiring
            else { continue }
            // What the entry does besides is right at any time.
            appendCommand(Span<UInt8>(), at: .none, kind: .expire, to: index, using: &services)
            EntryPayload.raise(to: featureVersion, &shards[index].payload)
            shards[index].open.isExpiring = true
        }
    }

    /// Logs the metadata's spread rules in the shards that have older ones.
    mutating func logSpreadRules(now: Moment, using services: inout LoopServices) {
        let rules = services.cluster.spreadRules
        guard rules.version > 0 else { return }
        for index in roster.due where shards[index].isLeader && shards[index].kind == .shard {
            guard let machine = shards[index].machine, machine.spreadRules.version < rules.version,
                machine.isReady, machine.featureVersion >= FeatureVersion.spreadRules,
                !shards[index].hasLongSpreadRequest,
                shards[index].raft.hasCommittedOwnTerm, !shards[index].raft.lacksRoom(now: now),
                !shards[index].isHalted, !shards[index].isExpiring
            else { continue }
            let text = Array(rules.text.utf8)
            appendCommand(text.span, at: .none, kind: .spreadRules, to: index, using: &services)
            // Like an expiry step, only one is in flight.
            shards[index].open.isExpiring = true
        }
    }

    /// Logs the metadata's periodic databases in the shards that have other ones.
    mutating func logDurability(now: Moment, using services: inout LoopServices) {
        guard services.cluster.hasHadPeriodicDatabases else { return }
        for index in roster.due {
            guard
                let change = PeriodicEntries.change(of: shards[index], now: now, services.cluster),
                !shards[index].isExpiring
            else { continue }
            var bytes: [UInt8] = []
            change.encode(into: &bytes)
            appendCommand(bytes.span, at: .none, kind: .durability, to: index, using: &services)
            // Like an expiry step, only one is in flight.
            shards[index].open.isExpiring = true
        }
    }

    // MARK: Effects of Raft

    /// Carries out what the group at `index` has asked for since the last call.
    mutating func handleRaftEffects(
        of index: ShardIndex, now: Moment, using services: inout LoopServices
    ) {
        scheduler.notePossibleWork(of: index)
        guard !raftEffects.isEmpty else {
            // A transfer to a follower that can't be sent anything yet starts without an effect.
            if shards[index].raft.isTransferring { shards[index].viewTurn = 0 }
            return
        }
        shards[index].viewTurn = 0
        var batch: [RaftEffect] = []
        swap(&batch, &raftEffects)
        // Taken out one by one, they are not copied.
        batch.reverseByMoving()
        while let effect = batch.popLast() { handle(effect, of: index, now: now, using: &services) }
        if shards[index].mustCountHeldBytes {
            shards[index].mustCountHeldBytes = false
            shards[index].countHeldBytes()
        }
        if raftEffects.isEmpty { swap(&batch, &raftEffects) }
    }

    private mutating func handle(
        _ effect: RaftEffect, of index: ShardIndex, now: Moment, using services: inout LoopServices
    ) {
        let group = shards[index].group
        switch effect {
        case .persistHardState(let state): record(.hardState(group, state), index)
        case .persistEntries(let entries):
            for entry in entries {
                shards[index].heldByteCount += entry.byteCount
                if entry.isPeriodic, group != .metadata {
                    wal.append(periodic: entry, of: group)
                    shards[index].hasRecordsToFlush = true
                    continue
                }
                record(.entry(group, entry), index)
                if group != .metadata {
                    if EntryPayload.split(by: entry) != nil {
                        // A split can't be undone, so no power cut may undo it.
                        wal.syncOpenBatch()
                        shards[index].lifecycle.splitAppended(at: entry.index)
                    } else if services.cluster.hasHadRules,
                        services.settings.durability == .periodic,
                        EntryPayload.mayHaveKeyLoan(entry)
                    {
                        wal.syncOpenBatch()
                    }
                } else if entry.kind == .command,
                    (try? MetadataCommand(decoding: entry.payload.array))?.changesReplicas == true
                {
                    wal.syncOpenBatch()
                }
            }
        case .persistTruncation(let after):
            waits.shardChanged()
            services.statistics.truncations += 1
            shards[index].mustCountHeldBytes = true
            shards[index].lifecycle.logTruncated(after: after)
            record(.truncation(group, after: after), index)
        case .persistSnapshot(let metadata):
            shards[index].mustCountHeldBytes = true
            record(.snapshot(group, metadata), index)
        case .persistCaughtUp: record(.caughtUp(group), index)
        case .send(let message):
            services.outbox.send(message)
        case .committed: break
        case .becameLeader(let term):
            services.statistics.elections += 1
            services.outbox.log(.debug, "leads group \(group) in term \(term)")
        case .leaderChanged(let term, let leader):
            leadershipChanged(of: index, term: term, leader: leader, now: now, using: &services)
        case .readsConfirmed(let round):
            shards[index].confirmation.confirm(through: round, &services.connections)
            shards[index].viewTurn = 0
            serveRoundReads(of: index, through: round, now: now, using: &services)
        case .readsDropped: dropRoundReads(of: index, now: now, using: &services)
        case .needsSnapshot(let member):
            startTransfer(of: index, to: member, now: now, using: &services)
        case .needsEntries(let member, let first) where first >= shards[index].raft.firstIndex:
            logLoader.narrow(index, to: shards[index].raft.unloadedIndexes)
            if !runState.isStopping,
                let read = logLoader.read(index, from: first, for: member.replica)
            {
                request(read, .payloads, using: &services)
            }
        case .needsEntries(let member, let first):
            let last = max(first, shards[index].raft.firstIndex.previous)
            logReader.add(
                LogReader.Need(group: group, follower: member.replica, indexes: first...last))
            beginLogReads(using: &services)
        case .contradicted(let sender, let text):
            services.outbox.post(.contradiction(sender.node, text), to: .controlPlane)
        case .overruled(let sender, let first, let text):
            if services.settings.durability == .sync {
                // The leader repeats its message.
                guard let mayBeLost = shards[index].hasOnlyPeriodicEntries(from: first) else {
                    return
                }
                // Unless a power failure can explain it, one of the two runs on an old copy of its data.
                guard mayBeLost else {
                    return services.outbox.post(
                        .contradiction(sender.node, text), to: .controlPlane)
                }
            }
            quarantine(
                group, reason: "\(text): a majority lost it in a power cut", now: now,
                using: &services)
        case .configurationChanged:
            shards[index].hasNews = true
            waits.shardChanged()
        case .fellAsleep(let peers):
            let state = shards[index].raft.mark()
            sharedHeartbeats.add(index, of: group, in: state, peers: peers, now: now.boot)
        case .woke:
            activate(index)
            sharedHeartbeats.remove(index)
        }
    }

    private mutating func record(_ record: WALRecord, _ index: ShardIndex) {
        wal.append(record)
        shards[index].hasRecordsToFlush = true
    }

    mutating func leadershipChanged(
        of index: ShardIndex, term: Term, leader: Member?, now: Moment,
        using services: inout LoopServices
    ) {
        shards[index].hasNews = true
        waits.shardChanged()
        let group = shards[index].group
        if !shards[index].isLeader,
            services.cluster.leaders[group]?.leader == services.settings.nodeID
        {
            noteLostSlots(of: index, now: now, using: &services)
        }
        if !services.cluster.learnLeader(leader?.node, of: group, term: term), leader == nil,
            !goesByHints(of: group, services.cluster)
                || services.cluster.leaders[group]?.leader == services.settings.nodeID
        {
            services.cluster.forgetLeader(of: group, term: term)
        }
        if goesByHints(of: group, services.cluster) { services.cluster.useHint(of: group) }
        guard !shards[index].isLeader else { return }
        if !shards[index].open.isEmpty {
            services.statistics.leadershipsLost += 1
            let batch = shards[index].takeOpen()
            failProposal(batch, of: index, now: now, using: &services)
        }
        failLongRequest(of: index, now: now, using: &services)
        if services.settings.fault == .notDoneForCommitted {
            while shards[index].oldestProposed != nil {
                let batch = shards[index].popProposed()
                failProposal(batch, of: index, now: now, using: &services)
            }
        }
        dropRoundReads(of: index, now: now, using: &services)
        answerFailedProposals(of: index, now: now, using: &services)
    }
}

/// Memory for more operations is not kept.
private let spareOperationCount = 4096

extension StateMachine {
    /// A bootstrapped shard's log begins with the slots of its whole family. A child's replica has none but those of a snapshot.
    func makeReady(
        as group: GroupID, in state: ClusterMetadata, _ limits: CompactLimits, fault: NodeFault?
    ) {
        guard let record = state.shards[group.family] else { return }
        let first =
            fault == .childFromDirectory ? state.slots(of: group) : state.bootstrapSlots(of: group)
        let slots = ServedSlots(
            ranges: first.map {
                ServedSlots.Range(
                    first: SlotID($0.lowerBound), last: SlotID($0.upperBound),
                    epoch: record.createdEpoch)
            })
        compactLimits = limits
        makeReady(hashSecret: state.hashSecret, slots: slots)
    }
}
