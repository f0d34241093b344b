import Journal
import Primitives
import Sessions
import ShardState

/// Background work: no client waits for it, and it is too much for one turn. Each turn does a slice.
extension Replicas {
    /// Asks for another turn if there is such work.
    mutating func postBackgroundTurn(using services: inout LoopServices) {
        let hasWork: Bool?
        if background.isTurnRequested || runState.isStopping {
            hasWork = nil
        } else if background.checksAllShards {
            startLoad(using: &services)
            hasWork = hasBackgroundWork
        } else {
            hasWork =
                canContinueSnapshot
                || background.changedShards.contains { hasBackgroundWork(of: $0) }
        }
        background.endTurn(hasWork: hasWork, using: &services)
    }

    private var hasBackgroundWork: Bool {
        canContinueSnapshot || snapshots.loader.decodableGroup != nil
            || roster.due.contains { hasBackgroundWork(of: $0) }
            || defragmentingShard != nil
    }

    private var defragmentingShard: ShardIndex? {
        roster.due.first { shards[$0].machine?.isDefragmenting == true }
    }

    func hasBackgroundWork(of index: ShardIndex) -> Bool {
        guard let machine = shards[index].machine else { return false }
        return machine.hasGarbage || machine.hasIndexWork || shards[index].check.digest != nil
    }

    /// Does a slice of each kind of work.
    package mutating func continueInBackground(using services: inout LoopServices) {
        background.beginRequestedTurn()
        if runState.hasFailed { return }
        continueSnapshot(using: &services)
        continueStateCheck(using: &services)
        if let index = roster.due.first(where: { shards[$0].machine?.hasGarbage == true }) {
            shards[index].ownedMachine.freeSome(limit: freedAtOnceCount)
        } else if let index = defragmentingShard {
            shards[index].ownedMachine.defragment(limit: freedAtOnceCount)
        }
        if let index = roster.due.first(where: { shards[$0].machine?.hasIndexWork == true }) {
            shards[index].ownedMachine.continueIndexes()
        }
        continueLoad(using: &services)
    }

    /// The shards whose searches may be waiting for an index to be built.
    package var shardsBuildingIndexes: [GroupID] {
        roster.due.filter { shards[$0].isLeader && shards[$0].machine?.isBuildingIndex == true }.map
        { shards[$0].group }
    }

    // MARK: Loading

    /// Begins to load a snapshot, once the cluster's hash secret is known and the state that it replaces is freed.
    private mutating func startLoad(using services: inout LoopServices) {
        let next = snapshots.loader.next { group in
            services.cluster.metadata.shards[group.family] != nil
                && shardIndexes[group].flatMap { shards[$0].machine?.hasGarbage } == false
        }
        guard let next else { return }
        snapshots.loader.start(
            next, hashSecret: services.cluster.metadata.hashSecret, compactLimits: compactLimits,
            into: &snapshotEffects)
        handleSnapshotEffects(using: &services)
    }

    private mutating func continueLoad(using services: inout LoopServices) {
        guard let group = snapshots.loader.decodableGroup, let index = shardIndexes[group] else {
            return
        }
        defer { handleSnapshotEffects(using: &services) }
        do throws(DecodingFailure) {
            guard let reader = try snapshots.loader.decodeChunk(into: &snapshotEffects) else {
                return
            }
            shards[index].ownedMachine.install(reader)
            shards[index].ownedMachine.setSnapshotTime(shards[index].appliedStamp)
            indexSlots(by: services.cluster)
        } catch {
            failLoad(
                of: .snapshot(group, shards[index].appliedIndex), "no readable \(error.what)",
                using: &services)
        }
    }

    @inline(never)
    mutating func loadLogs(using services: inout LoopServices) {
        for index in logLoader.shards where !runState.isStopping {
            logLoader.narrow(index, to: shards[index].raft.unloadedIndexes)
            if let read = logLoader.readAhead(
                of: index,
                applied: shards[index].offload?.waiting?.cursor.previous
                    ?? shards[index].appliedIndex,
                committed: shards[index].raft.commitIndex)
            {
                request(read, .payloads, using: &services)
            }
        }
    }

    mutating func payloadsRead(_ bytes: [UInt8]?, now: Moment, using services: inout LoopServices) {
        let read = logLoader.finishRead()
        let (index, first) = (read.shard, read.payloads.first)
        guard let payloads = bytes.flatMap(read.payloads.payloads) else {
            // Otherwise the segment may have been released during the read.
            if shards[index].raft.unloadedIndexes.contains(first) {
                failLoad(of: read.payloads.file, "it has changed since the start", using: &services)
            }
            return
        }
        let entries = shards[index].raft.unloadedEntries(from: first, payloads: payloads)
        if let follower = read.follower {
            services.statistics.entriesReadBack += entries.count
            shards[index].raft.send(stored: entries, to: follower, now: now, into: &raftEffects)
        } else {
            shards[index].heldByteCount += shards[index].raft.load(entries)
        }
        handleRaftEffects(of: index, now: now, using: &services)
    }

    /// The next start verifies the file again, and quarantines the replica only if the corruption persists.
    private mutating func failLoad(
        of file: WALFile, _ reason: String, using services: inout LoopServices
    ) {
        runState.fail()
        services.outbox.add(.stop(.diskFailure("\(file) can't be loaded: \(reason)")))
    }

    /// The size of the snapshot and the log that are not part of the state yet.
    func unloadedByteCount(of index: ShardIndex) -> Int {
        let snapshot = snapshots.loader.progress(of: shards[index].group)
        return (snapshot?.byteCount ?? 0) + logLoader.unloadedByteCount(of: index)
    }

    /// Keeps leadership away from a replica whose clients would wait for it to load or apply.
    mutating func noteBacklog(of index: ShardIndex, now: Moment, using services: inout LoopServices)
    {
        let limit = services.settings.limits.entryCacheByteCount
        let isLoading =
            (logLoader.isActive || !shards[index].isReady)
            && unloadedByteCount(of: index) > limit / 4
        shards[index].raft.isLoading = isLoading
        shards[index].raft.hasBacklog =
            isLoading || shards[index].machine?.isLoading == true
            || shards[index].appliedIndex < shards[index].raft.commitIndex
                && shards[index].heldByteCount > limit
        if services.cluster.metadata.featureVersion >= FeatureVersion.appliedIndexes {
            // A snapshot's index counts as applied before the snapshot is loaded.
            let applied = shards[index].isReady ? shards[index].appliedIndex : LogIndex(1)
            shards[index].raft.noteApplied(applied, now: now)
            shards[index].raft.handOverBacklog(now: now, into: &raftEffects)
        }
        guard isLoading else { return }
        if !shards[index].isLeader {
            if shards[index].raft.leader != nil { shards[index].hasFollowedWhileLoading = true }
        } else if shards[index].hasFollowedWhileLoading,
            let successor = shards[index].raft.successor(now: now)
        {
            // It had the longest log, so no other replica could win.
            shards[index].hasFollowedWhileLoading = false
            _ = shards[index].raft.transferLeadership(
                to: successor.replica, now: now, into: &raftEffects)
        }
    }
}

/// Keys and fields that one turn frees.
private let freedAtOnceCount = 1000
