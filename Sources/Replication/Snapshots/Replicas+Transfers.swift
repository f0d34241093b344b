import CatchUp
import Journal
import Primitives
import Sessions
import ShardState

/// What the ``SnapshotSender`` and the ``SnapshotReceiver`` need of Raft and of the states.
extension Replicas {
    // MARK: To a follower

    /// Begins to send a follower, whose log is too far behind, the last snapshot; or has one taken
    /// first, if it is older than the entry cache and not `isFresh`: loading is cheaper than replaying.
    mutating func startTransfer(
        of index: ShardIndex, to member: Member, isFresh: Bool = false, now: Moment,
        using services: inout LoopServices
    ) {
        let group = shards[index].group
        guard shards[index].isReady, shards[index].appliedIndex > .zero,
            isCurrent(member, of: group, using: &services)
        else { return }
        defer { handleSnapshotEffects(using: &services) }
        let target = SnapshotSender.Target(group: group, member: member)
        if snapshots.sender.resume(target, now: now.boot, into: &snapshotEffects) { return }
        // A shard that waits for a grant can't take a snapshot, and may need this follower to commit the grant.
        let takesAny = isFresh || shards[index].offload?.waiting != nil
        guard let stored = shards[index].storedSnapshot,
            stored.metadata.index.next
                >= (takesAny
                    ? shards[index].raft.firstAvailableIndex : shards[index].raft.firstIndex)
        else {
            return snapshots.sender.awaitSnapshot(for: target)
        }
        if stored.byteCount >= 1 << 20 {
            services.outbox.log(
                .info,
                "sending a snapshot of shard \(group) (\(stored.byteCount >> 20) MB) to node \(services.cluster.metadata.label(member.node))"
            )
        }
        let isPaced = canWait(target, using: services)
        snapshots.sender.start(
            stored, to: target, isPaced: isPaced, now: now.boot, into: &snapshotEffects)
    }

    /// Whether the member's node has no other replica of the group by now: snapshots are addressed to nodes.
    private func isCurrent(_ member: Member, of group: GroupID, using services: inout LoopServices)
        -> Bool
    {
        let wanted =
            group == .metadata
            ? services.cluster.metadata.nodes[member.node]?.metadataReplica
            : services.cluster.metadata.shards[group]?.replica(on: member.node)
        return wanted == nil || wanted == member.replica
    }

    mutating func continueTransfers(now: Moment, using services: inout LoopServices) {
        // Two senders would each make the follower drop the other's file, for ever.
        for target in snapshots.sender.targets
        where otherLeader(of: target.group, by: services.cluster) != nil {
            snapshots.sender.remove(target.group, into: &snapshotEffects)
        }
        let paced = snapshots.sender.targets.filter { canWait($0, using: services) }
        snapshots.receiver.dropStale(now: now.boot, into: &snapshotEffects)
        snapshots.sender.tick(
            byteCountPerSecond: services.settings.limits.snapshotTransferByteCount, paced: paced,
            roundTrips: services.cluster.proximity.roundTrips,
            now: now.boot, into: &snapshotEffects)
        handleSnapshotEffects(using: &services)
        dropStaleCopies(now: now, using: &services)
    }

    /// Whether a snapshot is for a copy that only moves: the shard has all its voters, and few entries that the
    /// copy will need afterwards.
    private func canWait(
        _ transfer: SnapshotSender.Target, using services: borrowing LoopServices
    ) -> Bool {
        guard let index = shardIndexes[transfer.group], transfer.group != .metadata,
            !shards[index].raft.configuration.hasVote(transfer.member.replica),
            wal.logByteCount(of: transfer.group) <= services.settings.limits.entryCacheByteCount
        else { return false }
        let now = services.executor.present.boot
        return shards[index].raft.progress.allSatisfy {
            $0.isLearner || now.milliseconds(since: $0.lastHeard) <= closeSilenceMilliseconds
        }
    }

    /// The file of a shard's snapshot is corrupt. The state is still in memory: another snapshot is taken,
    /// also for the followers that were being sent this one.
    mutating func renewSnapshot(
        of group: GroupID, _ snapshotIndex: LogIndex, because corruption: DecodingFailure,
        now: Moment,
        using services: inout LoopServices
    ) {
        let members = snapshots.sender.cancel(group, snapshotIndex)
        guard let index = shardIndexes[group] else { return }
        if shards[index].storedSnapshot?.metadata.index == snapshotIndex {
            services.statistics.corruptSnapshots += 1
            shards[index].storedSnapshot = nil
            shards[index].mustRenewSnapshot = true
            let file = WALFile.snapshot(group, snapshotIndex)
            services.outbox.log(
                .error,
                "corruption in \(file) at offset \(corruption.offset): no readable \(corruption.what); taking a new snapshot"
            )
        }
        for member in members { startTransfer(of: index, to: member, now: now, using: &services) }
    }

    // MARK: Frames of both sides

    package mutating func receive(
        _ frame: SnapshotFrame, from node: NodeID, now: Moment, using services: inout LoopServices
    ) {
        defer { handleSnapshotEffects(using: &services) }
        switch frame {
        case .chunk(let group, let metadata, let offset, let total, let checksum, let bytes):
            receiveChunk(
                of: group,
                StoredSnapshot(metadata: metadata, byteCount: total, checksum: checksum),
                offset: offset, bytes: bytes, from: node, now: now, using: &services)
        case .acknowledgement(let group, let index, let nextOffset):
            guard
                let member = snapshots.sender.acknowledged(
                    group, index, by: node, nextOffset: nextOffset, now: now.boot,
                    into: &snapshotEffects),
                let shard = shardIndexes[group]
            else { return }
            shards[shard].raft.snapshotSent(
                to: member.replica, index: index, succeeded: true, now: now, into: &raftEffects)
            handleRaftEffects(of: shard, now: now, using: &services)
        }
    }

    // MARK: From a leader

    private mutating func receiveChunk(
        of group: GroupID, _ snapshot: StoredSnapshot, offset: Int, bytes: [UInt8],
        from node: NodeID, now: Moment, using services: inout LoopServices
    ) {
        guard let shard = shardIndexes[group], snapshot.byteCount >= 0 else { return }
        let kind = shards[shard].kind
        // A shard's state can't be read before the cluster's hash secret is known; the snapshot will be sent
        // again.
        guard kind == .metadata || services.cluster.metadata.isFormed else { return }
        guard snapshot.metadata.index > shards[shard].raft.commitIndex else {
            // The leader has missed that the snapshot arrived, or is not needed: it gets another
            // acknowledgement.
            _ = shards[shard].raft.restore(snapshot.metadata, now: now, into: &raftEffects)
            handleRaftEffects(of: shard, now: now, using: &services)
            return snapshotEffects.append(
                .send(
                    .acknowledgement(
                        group: group, index: snapshot.metadata.index, nextOffset: snapshot.byteCount
                    ), to: node))
        }
        if snapshots.receiver.isSyncing(group) || isNeededByChild(shard, using: services) { return }
        if offset == 0, !snapshots.receiver.isReceiving(snapshot, of: group) {
            guard !diskQueue.isRemoving(snapshot: snapshot.metadata.index, of: group),
                diskWatch.allowsSnapshot(now: now.boot)
            else { return }
            let decoding = decoding(of: snapshot, for: shard, using: services)
            snapshots.receiver.begin(
                snapshot, of: group, from: node, decoding: decoding, now: now.boot,
                into: &snapshotEffects)
        }
        snapshots.receiver.take(
            bytes, at: offset, of: snapshot, group, from: node, now: now.boot,
            into: &snapshotEffects)
    }

    /// A replica with little or no state builds the new one during the transfer. `nil` if two states would take too much memory.
    private func decoding(
        of snapshot: StoredSnapshot, for index: ShardIndex, using services: borrowing LoopServices
    ) -> SnapshotReceiver.Decoding? {
        let (kind, state) = (shards[index].kind, shards[index].summary)
        let old = state.memoryByteCount + state.garbageByteCount + unloadedByteCount(of: index)
        guard
            kind == .metadata || shards[index].raft.lastIndex == .zero
                || old + snapshots.receiver.duplicatedByteCount <= services.settings.limits
                    .entryCacheByteCount / 4
        else { return nil }
        let reader = SnapshotFileReader(
            kind: kind, index: snapshot.metadata.index,
            hashSecret: services.cluster.metadata.hashSecret, compactLimits: compactLimits)
        return SnapshotReceiver.Decoding(reader: reader, oldByteCount: old)
    }

    /// The file of a received snapshot is durable: it takes the place of the shard's state.
    package mutating func received(
        _ group: GroupID, _ snapshotIndex: LogIndex, now: Moment, using services: inout LoopServices
    ) {
        guard let index = shardIndexes[group],
            let received = snapshots.receiver.finish(group, snapshotIndex, into: &snapshotEffects)
        else { return }
        handleSnapshotEffects(using: &services)
        let local = shards[index].local
        let metadata = received.snapshot.metadata
        guard shards[index].raft.restore(metadata, now: now, into: &raftEffects) else {
            handleRaftEffects(of: index, now: now, using: &services)
            // The log has overtaken it. To record it would release files that the state may still be loaded from.
            if let reader = received.reader { shards[index].abandon(reader) }
            return wal.removeSnapshot(group, snapshotIndex)
        }
        store(received.snapshot, of: index)
        services.statistics.snapshotsInstalled += 1
        snapshots.writers.update(group) { $0.stateReplaced(of: group, into: &snapshotEffects) }
        snapshots.loader.cancel(group, into: &snapshotEffects)
        handleSnapshotEffects(using: &services)
        abandonStateCheck(of: index)
        abandonOffload(of: index, using: &services)
        let machine = shards[index].ownedMachine
        dropPartlyApplied(of: index, using: &services)
        forgetBlockedClients(of: index, in: machine, using: &services)
        local.audience.close(before: nil)
        if let reader = received.reader {
            machine.install(reader)
        } else {
            machine.awaitSnapshot()
            snapshots.loader.add(received.snapshot, of: group)
        }
        machine.excuseAllGarbage()
        machine.setSnapshotTime(metadata.stamp)
        shards[index].noteApplied(through: metadata)
        indexSlots(by: services.cluster)
        while let oldest = shards[index].oldestProposed, oldest.index <= metadata.index {
            let batch = shards[index].popProposed()
            giveUp(on: batch, of: index, using: &services)
        }
        handleRaftEffects(of: index, now: now, using: &services)
        shards[index].findSplit(after: metadata.index)
        if machine.kind == .metadata { publishMetadata(machine.metadata, using: &services) }
    }
}
