import Consensus
import NodeProtocol
import Primitives
import Sessions
import ShardState

/// Connects the Raft groups to ``SharedHeartbeats`` and the ``TickRoster``.
extension Replicas {
    /// Whether slow ticks suffice: no shard is active, no blocked request has a timer, and no snapshot is due.
    package var isIdle: Bool {
        roster.isAllDormant && blocked.isIdle && !sharedHeartbeats.areFrequent
            && snapshots.writers.isEmpty && !isSnapshotWanted
    }

    /// Whether something waits for snapshots of shards that may be dormant.
    var isSnapshotWanted: Bool {
        saves.status.isRunning || !copies.wanted.isEmpty || !wal.groupsToSnapshot.isEmpty
    }

    /// Ticks a group, and lets it sleep if it is idle.
    mutating func tickGroup(_ index: ShardIndex, now: Moment, using services: inout LoopServices) {
        shards[index].raft.idleLoop =
            isIdle(index, now: now, services) ? UInt8(exactly: services.settings.loopIndex) : nil
        shards[index].raft.tick(now: now, into: &raftEffects)
        handleRaftEffects(of: index, now: now, using: &services)
        guard shards[index].raft.isAsleep else { return }
        if hasPeriodicWork(index, now: now) || isStateCheckDue(index, now: now, services) {
            roster.activate(index)
        } else {
            roster.makeDormant(index)
        }
    }

    private func isIdle(_ index: ShardIndex, now: Moment, _ services: borrowing LoopServices)
        -> Bool
    {
        guard let least = services.settings.idleMilliseconds, !runState.isStopping,
            services.cluster.metadata.featureVersion >= FeatureVersion.idleShards,
            shards[index].isReady,
            shards[index].offload == nil, shards[index].appliedIndex == shards[index].raft.lastIndex
        else { return false }
        guard shards[index].isLeader else { return true }
        let unused = min(
            shards[index].use.unusedMilliseconds(now: now.boot),
            Int(shards[index].stamp(now: now) - shards[index].appliedStamp))
        guard unused >= shards[index].use.patience(usual: least), !shards[index].hasToPropose else {
            return false
        }
        let configuration = shards[index].raft.configuration
        // The first read after a sleep takes a round trip, so distant replicas wait longer: 1 s per millisecond by default.
        let commitTime = services.cluster.proximity.commitTime(among: configuration.voters)
        guard unused >= shards[index].use.patience(usual: least * commitTime / 2) else {
            return false
        }
        guard let record = services.cluster.metadata.shards[shards[index].group] else {
            return true
        }
        return configuration == Configuration(voters: record.target)
    }

    private func hasPeriodicWork(_ index: ShardIndex, now: Moment) -> Bool {
        let (local, machine) = (shards[index].local, shards[index].ownedMachine)
        if shards[index].isLeader, let deadline = machine.earliestDeadlineBound,
            deadline <= shards[index].stamp(now: now) + Int64(2 * roster.sweepMilliseconds)
        {
            return true
        }
        return hasBackgroundWork(of: index) || machine.isDefragmenting
            || !local.pacing.isIdle || local.audience.isThere || machine.outbox.byteCount != 0
    }

    /// Prepares a sleeping shard for requests.
    @inline(never)
    mutating func activate(_ index: ShardIndex) {
        let wasDormant = roster.isDormant(index)
        roster.activate(index)
        if wasDormant, scriptHeadroom.measured != nil {
            let members = shards[index].raft.configuration.members
            shards[index].local.scriptMemoryLimit = scriptHeadroom.limit(
                beside: members.map(\.node))
        }
        for report in sharedHeartbeats.memoryReports(for: index) {
            shards[index].raft.note(memoryLeft: report.memoryLeft, of: report.node)
        }
    }

    mutating func receive(
        _ heartbeat: SharedHeartbeat, from node: NodeID, now: Moment,
        using services: inout LoopServices
    ) {
        if let kibibytes = heartbeat.scriptHeadroom {
            scriptHeadroom.note(Int(kibibytes) << 10, of: node)
        }
        if heartbeat.kind == .silence {
            services.outbox.datagrams.noteUnheard(by: node, now: now.boot)
        }
        if let alarm = sharedHeartbeats.receive(heartbeat, from: node, now: now.boot) {
            raise(alarm, now: now, using: &services)
        }
    }

    /// Wakes the shards that are shared with a peer, and has the peer do the same.
    mutating func raise(
        _ alarm: SharedHeartbeats.Alarm, now: Moment, using services: inout LoopServices
    ) {
        if alarm.reply == .silence {
            if services.settings.fault == .sleepsThroughSilence { return }
            services.statistics.missedHeartbeats += 1
        }
        if let kind = alarm.reply { send(kind, to: alarm.peer, using: &services) }
        for index in sharedHeartbeats.sleepers(sharedWith: alarm.peer) {
            shards[index].raft.wake(heardAt: alarm.heardAt, now: now, into: &raftEffects)
            handleRaftEffects(of: index, now: now, using: &services)
        }
    }

    @inline(never)
    mutating func sendSharedHeartbeats(using services: inout LoopServices) {
        for (peer, digest) in sharedHeartbeats.takeDue(now: services.executor.present.boot) {
            send(.alive, digest: digest, to: peer, using: &services)
        }
    }

    private func send(
        _ kind: SharedHeartbeat.Kind, digest: UInt32 = 0, to peer: PeerLoop,
        using services: inout LoopServices
    ) {
        var heartbeat = SharedHeartbeat(
            kind, fromLoop: UInt8(clamping: services.settings.loopIndex), toLoop: peer.loop)
        heartbeat.digest = digest
        heartbeat.electionMilliseconds = UInt16(
            clamping: services.settings.raft.electionMilliseconds)
        heartbeat.memoryLeft =
            services.settings.fault == .followerMemoryIgnored ? .max : memory.left
        heartbeat.scriptHeadroom = scriptHeadroom.measured.map { UInt32(clamping: $0 >> 10) }
        services.outbox.send(heartbeat.frame, to: peer.node, over: .consensus)
    }
}
