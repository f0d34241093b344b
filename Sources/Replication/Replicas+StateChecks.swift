import NodeProtocol
import Primitives
import Sessions
import ShardState

/// Comparing the states of a group's replicas (docs/decisions/0011): now and then an entry asks for it. Each
/// replica hashes its state after that entry, a slice in each turn, and sends the hash to the others. A node
/// whose replica differs from a majority gives it up.
extension Replicas {
    // MARK: Asking

    /// Asks for a comparison where the last one is long ago; of one shard at a time.
    mutating func proposeStateChecks(now: Moment, using services: inout LoopServices) {
        guard services.settings.stateCheckMilliseconds > 0, !runState.isStopping,
            !roster.due.contains(where: { shards[$0].check.digest != nil }),
            let index = roster.due.first(where: {
                isStateCheckDue($0, now: now, services)
            })
        else { return }
        shards[index].stateCheckAt = now.boot
        appendCommand(Span<UInt8>(), at: .none, kind: .checkState, to: index, using: &services)
    }

    func isStateCheckDue(_ index: ShardIndex, now: Moment, _ services: borrowing LoopServices)
        -> Bool
    {
        guard shards[index].isLeader, services.settings.stateCheckMilliseconds > 0,
            now.boot.milliseconds(since: shards[index].stateCheckAt)
                >= services.settings.stateCheckMilliseconds, let machine = shards[index].machine
        else { return false }
        return machine.kind == .shard && machine.isReady && !machine.isSnapshotUnderWay
            && !copies.pins.isPrepared(shards[index].group, now: now.boot)
            && shards[index].raft.hasCommittedOwnTerm && !shards[index].raft.lacksRoom(now: now)
            && !shards[index].isHalted && !shards[index].raft.isTransferring
            && shards[index].raft.configuration.members.count > 1
    }

    // MARK: Hashing

    /// Begins to hash the state of a shard as it is now, at the entry that asks for it. A replica whose
    /// snapshot is being taken, or that still applies the log that it had at the start, doesn't take part.
    mutating func beginStateCheck(of index: ShardIndex, at entryIndex: LogIndex, now: Moment) {
        shards[index].stateCheckAt = now.boot
        guard entryIndex > shards[index].recoveredIndex,
            !shards[index].ownedMachine.isSnapshotUnderWay
        else { return }
        shards[index].check.begin(at: entryIndex, shards[index].appliedConfiguration)
        shards[index].check.digest = StateDigest(
            seed: shards[index].ownedMachine.stateHashBesideKeys)
        shards[index].ownedMachine.beginWalk()
    }

    /// Hashes the metadata's state at once, since it is small. Each of its entries asks for a comparison.
    mutating func checkMetadataState(
        of index: ShardIndex, at entryIndex: LogIndex, using services: inout LoopServices
    ) {
        guard entryIndex > shards[index].recoveredIndex else { return }
        shards[index].check.begin(at: entryIndex, shards[index].appliedConfiguration)
        finishStateCheck(
            of: index, shards[index].ownedMachine.metadata.stateHash(), using: &services)
    }

    /// Hashes some more.
    mutating func continueStateCheck(using services: inout LoopServices) {
        guard
            let index = shards.indices.first(where: {
                shards[$0].check.digest != nil && shards[$0].offload == nil
            }),
            var digest = shards[index].check.digest
        else { return }
        shards[index].check.digest = nil
        let machine = shards[index].ownedMachine
        let isComplete = machine.continueSnapshot(
            byteBudget: services.settings.snapshotSliceByteCount)
        do throws(DecodingFailure) {
            for block in machine.takeSnapshotBlocks() where !machine.hasWalkOverflowed {
                try digest.take(block)
            }
        } catch {
            preconditionFailure("a walk wrote what can't be read: \(error)")
        }
        guard isComplete else {
            shards[index].check.digest = digest
            return
        }
        if machine.hasWalkOverflowed { return }
        finishStateCheck(of: index, digest.value, using: &services)
        actOnVerdict(index, using: &services)
    }

    /// Ends the hashing of a state that is replaced.
    mutating func abandonStateCheck(of index: ShardIndex) { shards[index].check.digest = nil }

    private mutating func finishStateCheck(
        of index: ShardIndex, _ hash: UInt64, using services: inout LoopServices
    ) {
        shards[index].check.finish(hash)
        let members = shards[index].raft.configuration.members
        shards[index].check.forgetReports(exceptOf: members)
        for member in members
        where member.replica != shards[index].replica && shards[index].check.isReported(to: member)
        {
            sendStateReport(of: index, to: member.node, wantsAnswer: true, using: &services)
        }
    }

    private mutating func sendStateReport(
        of index: ShardIndex, to node: NodeID, wantsAnswer: Bool, using services: inout LoopServices
    ) {
        guard let hash = shards[index].check.hash else { return }
        let report = StateReport(
            group: shards[index].group,
            from: Member(replica: shards[index].replica, node: services.settings.nodeID),
            index: shards[index].check.index, hash: hash, wantsAnswer: wantsAnswer)
        services.outbox.send(
            PeerFrame(type: .stateReport, body: report.encode()), to: node, over: .consensus)
    }

    // MARK: Judging

    /// Another replica has said what its state is.
    package mutating func receive(
        _ report: StateReport, now: Moment, using services: inout LoopServices
    ) {
        guard let index = shardIndexes[report.group],
            shards[index].raft.configuration.members.contains(report.from)
        else { return }
        shards[index].check.take(report)
        guard report.index == shards[index].check.index else { return }
        if report.wantsAnswer {
            sendStateReport(of: index, to: report.from.node, wantsAnswer: false, using: &services)
        }
        actOnVerdict(index, using: &services)
    }

    /// Acts on the result of the comparison, once there is one.
    private mutating func actOnVerdict(_ index: ShardIndex, using services: inout LoopServices) {
        let group = shards[index].group
        let entryIndex = shards[index].check.index
        switch shards[index].check.verdict(of: shards[index].replica) {
        case .open: break
        case .majority(let dissenters):
            if !shards[index].check.isConfirmed {
                shards[index].check.isConfirmed = true
                services.statistics.stateChecks += 1
            }
            guard dissenters.count > shards[index].check.namedCount else { return }
            services.statistics.stateDifferences +=
                dissenters.count - shards[index].check.namedCount
            shards[index].check.namedCount = dissenters.count
            let names = dissenters.map {
                "replica \($0.replica) on node \(services.cluster.metadata.label($0.node))"
            }
            services.outbox.log(
                .error,
                "after entry \(entryIndex) of group \(group), \(names.joined(separator: " and ")) diverged from "
                    + "the majority, which includes this node")
        case .minority:
            services.statistics.stateDifferences += 1
            shards[index].differsAfter = entryIndex
        case .undecided:
            let count = shards[index].check.configuration.members.count
            guard shards[index].check.namedCount < count else { return }
            shards[index].check.namedCount = count
            services.statistics.stateDifferences += 1
            services.outbox.log(
                .error,
                "after entry \(entryIndex) of group \(group) the replicas diverged, and no majority agrees on "
                    + "the state")
        }
    }

    /// Gives up the replicas that are known to differ from a majority.
    mutating func quarantineDiffering(now: Moment, using services: inout LoopServices) {
        for index in roster.due where !shards[index].isRetired {
            guard let entryIndex = shards[index].differsAfter,
                services.settings.fault != .differingReplicaStays
            else { continue }
            quarantine(
                shards[index].group,
                reason: "after entry \(entryIndex) \(QuarantinedReplica.divergence)",
                now: now, using: &services)
        }
    }
}
