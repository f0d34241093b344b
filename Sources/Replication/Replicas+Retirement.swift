import Consensus
import Journal
import NodeProtocol
import Primitives
import Sessions
import ShardState

extension Quarantine {
    /// For a replica that the WAL may have held, and has no record of.
    package static let lost = Quarantine(what: "what the journal held of it is lost")
}

extension Replicas {
    /// Takes note of a replica that was given up before the node started.
    mutating func recover(
        retired group: GroupID, _ replica: ReplicaID, _ quarantine: Quarantine,
        using services: inout LoopServices
    ) {
        let isMoved = quarantine == .movedAway
        // Without its ID, no later replica is known to be new. The node must ask for one if the shard returns.
        let reason = !isMoved ? quarantine : replica == .unknown ? Quarantine.lost : nil
        retired.add(replica, of: group, quarantine: reason?.description)
        guard !isMoved else { return }
        services.outbox.log(
            .error, "replica \(replica) of group \(group) is quarantined: \(quarantine)")
    }

    /// Stops using a replica that can't be trusted any more; it is rebuilt from its peers.
    package mutating func quarantine(
        _ group: GroupID, reason: String, now: Moment, using services: inout LoopServices
    ) {
        guard let index = shardIndexes[group] else { return }
        services.outbox.log(
            .error, "replica \(shards[index].replica) of group \(group) is quarantined: \(reason)")
        retire(index, as: Quarantine(what: reason), now: now, using: &services)
    }

    /// Stops using a replica at once. Its clients are sent elsewhere; the fate of what it has proposed is
    /// unknown.
    mutating func retire(
        _ index: ShardIndex, as quarantine: Quarantine, now: Moment,
        using services: inout LoopServices
    ) {
        let group = shards[index].group
        if shards[index].isLeader { noteLostSlots(of: index, now: now, using: &services) }
        snapshots.remove(group, into: &snapshotEffects)
        handleSnapshotEffects(using: &services)
        abandonOffload(of: index, using: &services)
        dropPartlyApplied(of: index, using: &services)
        diskQueue.removeBlockedClients(of: index)
        shards[index].hasRecordsToFlush = false
        shards[index].lifecycle.retire()
        roster.activate(index)
        sharedHeartbeats.remove(index)
        shards[index].raft = RaftGroup(
            group: group, replica: shards[index].replica,
            recovered: RaftGroup.Recovered(
                hardState: HardState(), snapshot: nil,
                initialConfiguration: Configuration(voters: []), entries: [], clock: nil,
                isAmnesiac: false),
            settings: services.settings.raft, seed: services.generator.next(), bootID: bootID,
            now: now)
        shards[index].heldByteCount = 0
        shards[index].payloads = ByteArena()
        shards[index].check = StateCheck()
        shards[index].differsAfter = nil
        loseChildren(of: index, now: now, using: &services)
        forgetBlockedClients(of: index, in: shards[index].ownedMachine, using: &services)
        shards[index].local.audience.close(before: nil)
        shards[index].local.resetMessages(at: .zero)
        shards[index].ownedMachine.retire()
        shardIndexes[group] = nil
        indexSlots(by: services.cluster)
        leadershipChanged(of: index, term: .zero, leader: nil, now: now, using: &services)
        retired.add(
            shards[index].replica, of: group,
            quarantine: quarantine == .movedAway ? nil : quarantine.description)
        wal.append(.quarantined(group, quarantine))
        if quarantine == .movedAway {
            services.outbox.post(.replicaDropped(group, shards[index].replica), to: .controlPlane)
        }
    }

    /// Hosts the replica that the metadata wants here, unless it, or a later one, was here before. Without `mayBeLost` it is
    /// known that a corrupt WAL can't have had it.
    mutating func hostWanted(
        _ group: GroupID, replica: ReplicaID, configuration: Configuration, mayBeLost: Bool = true,
        now: Moment,
        using services: inout LoopServices
    ) {
        if let index = shardIndexes[group] {
            guard shards[index].replica < replica else { return }
            retire(index, as: .movedAway, now: now, using: &services)
        }
        if !retired.contains(group), mayBeLost, wal.mayHaveLostGroups {
            noteLost(group, configuration: configuration, using: &services)
        }
        if retired.contains(group) {
            guard retired.replace(in: group, by: replica, fault: services.settings.fault) else {
                return
            }
            wal.append(.groupRemoved(group))
        }
        host(new: group, replica: replica, configuration: configuration, now: now, using: &services)
    }

    /// Takes note that the WAL may have held a replica of the group.
    mutating func noteLost(
        _ group: GroupID, configuration: Configuration, using services: inout LoopServices
    ) {
        wal.append(.groupCreated(group, .unknown, configuration))
        wal.append(.quarantined(group, .lost))
        recover(retired: group, .unknown, .lost, using: &services)
    }

    /// Ends the distrust of new replicas that corruption has caused, once the followed metadata names all that the WAL can have lost.
    /// Otherwise a split that this node misses would leave the child a voter short.
    mutating func settleLostGroups(using services: inout LoopServices) {
        let state = services.cluster.metadata
        guard wal.mayHaveLostGroups, !splits.awaitsChildren,
            retired.coversLostGroups(nextReplica: state.nextReplica)
        else { return }
        let absent = ([.metadata] + state.shards.keys + state.splits.values.map(\.child)).filter {
            services.cluster.loop(of: $0) == services.settings.loopIndex && shardIndexes[$0] == nil
                && !retired.contains($0)
        }
        guard !absent.contains(.metadata) else { return }
        // After a restart, older metadata may name a replica whose record of departure was lost.
        let newest = ReplicaID(state.nextReplica - 1)
        for group in absent where !retired.contains(group) {
            wal.append(.groupCreated(group, newest, Configuration(voters: [])))
            wal.append(.quarantined(group, .movedAway))
            recover(retired: group, newest, .movedAway, using: &services)
        }
        wal.append(.lostGroupsSettled)
        retired.noteLostGroupsSettled()
    }

    /// The metadata is no longer a replay of earlier states.
    package mutating func noteMetadataCaughtUp(using services: inout LoopServices) {
        retired.noteMetadataCaughtUp()
        settleLostGroups(using: &services)
    }

    /// The metadata leader says which replica is this node's.
    package mutating func learnReplica(
        _ group: GroupID, _ replica: ReplicaID, _ configuration: Configuration, from leader: NodeID,
        now: Moment, using services: inout LoopServices
    ) {
        let next = services.cluster.metadata.nextReplica
        guard retired.learn(replica, of: group, from: leader, nextReplica: next) else { return }
        hostWanted(
            group, replica: replica, configuration: configuration, now: now, using: &services)
    }

    /// Drops a replica that is no member of its shard any more, unless a leader talks to it: one that goes by an older
    /// directory may be about to give it a vote.
    package mutating func drop(
        _ group: GroupID, _ replica: ReplicaID, now: Moment, using services: inout LoopServices
    ) {
        guard let index = shardIndexes[group], shards[index].replica == replica,
            !shards[index].isLeader, !isNeededByChild(index, using: services),
            shards[index].raft.hasMissedLeader(for: closeSilenceMilliseconds, now: now)
        else { return }
        services.outbox.log(.info, "replica \(replica) of shard \(group) has moved to another node")
        retire(index, as: .movedAway, now: now, using: &services)
    }
}
