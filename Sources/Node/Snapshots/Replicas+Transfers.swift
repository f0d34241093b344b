import Consensus
import Journal
import Primitives

/// Snapshots on their way from a leader to a follower: the file as it is on the leader's disk, in chunks. The
/// follower writes each chunk to its own disk and also reads it into a new state, so that neither side ever
/// handles the whole file at once.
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
        if let position = transfers.outgoing.firstIndex(where: {
            $0.group == group && $0.member == member
        }) {
            return resend(position, now: now, using: &services)
        }
        guard let stored = shards[index].storedSnapshot,
            stored.metadata.index.next
                >= (isFresh
                    ? shards[index].raft.firstAvailableIndex : shards[index].raft.firstIndex)
        else {
            let waiting = SnapshotTransfers.Waiting(group: group, member: member)
            if !transfers.waiting.contains(waiting) { transfers.waiting.append(waiting) }
            return
        }
        transfers.outgoing.append(
            SnapshotTransfers.Outgoing(
                group: group, member: member, snapshot: stored, now: now.boot))
        if stored.byteCount >= 1 << 20 {
            services.outbox.log(
                .info,
                "sending a snapshot of shard \(group) (\(stored.byteCount >> 20) MB) to node \(services.cluster.directory.label(member.node))"
            )
        }
        sendChunk(of: transfers.outgoing.count - 1, using: &services)
    }

    /// Whether the member's node has no other replica of the group by now: snapshots are addressed to nodes.
    private func isCurrent(_ member: Member, of group: GroupID, using services: inout LoopServices)
        -> Bool
    {
        let wanted =
            group == .directory
            ? services.cluster.directory.nodes[member.node]?.directoryReplica
            : services.cluster.directory.shards[group]?.replica(on: member.node)
        return wanted == nil || wanted == member.replica
    }

    /// Serves the followers that wait for a snapshot of the shard, which has been taken.
    mutating func startWaitingTransfers(
        of index: ShardIndex, now: Moment, using services: inout LoopServices
    ) {
        let group = shards[index].group
        let waiting = transfers.waiting.filter { $0.group == group }
        transfers.waiting.removeAll { $0.group == group }
        guard shards[index].isLeader else { return }
        for follower in waiting {
            startTransfer(of: index, to: follower.member, isFresh: true, now: now, using: &services)
        }
    }

    /// Sends what was not acknowledged once more, if nothing has been for a while: a chunk or its
    /// acknowledgement is lost.
    private mutating func resend(_ position: Int, now: Moment, using services: inout LoopServices) {
        let quiet = now.boot.milliseconds(since: transfers.outgoing[position].lastProgress)
        guard quiet >= SnapshotTransfers.resendMilliseconds else { return }
        transfers.outgoing[position].sentByteCount =
            transfers.outgoing[position].acknowledgedByteCount
        sendChunk(of: position, using: &services)
    }

    /// Lets time pass: what may be sent grows with it.
    mutating func continueTransfers(now: Moment, using services: inout LoopServices) {
        transfers.allowance.grow(
            byteCountPerSecond: services.settings.limits.snapshotTransferByteCount, now: now.boot)
        transfers.moveAllowance.grow(byteCountPerSecond: transfers.moveByteCount, now: now.boot)
        for dropped in transfers.dropStale(now: now.boot) { abandon(dropped, using: &services) }
        for position in transfers.outgoing.indices { sendChunk(of: position, using: &services) }
        dropStaleCopies(now: now, using: &services)
    }

    /// Asks the disk for the next chunk, if it may be sent.
    private mutating func sendChunk(of position: Int, using services: inout LoopServices) {
        let transfer = transfers.outgoing[position]
        let window = SnapshotTransfers.windowCount * services.settings.snapshotChunkByteCount
        guard !transfer.isReading, transfer.sentByteCount < transfer.snapshot.byteCount,
            transfer.sentByteCount - transfer.acknowledgedByteCount < window,
            transfers.allowance.byteCount > 0
        else { return }
        let isPaced = canWait(transfer, using: services)
        guard !isPaced || transfers.moveAllowance.byteCount > 0 else { return }
        let count = chunkByteCount(
            of: transfer.snapshot, at: transfer.sentByteCount, using: &services)
        transfers.allowance.byteCount -= count
        if isPaced { transfers.moveAllowance.byteCount -= count }
        transfers.outgoing[position].isReading = true
        request(
            .read(
                transfer.group, transfer.snapshot.metadata.index, offset: transfer.sentByteCount,
                byteCount: count),
            .sentChunk(
                transfer.group, transfer.snapshot.metadata.index, transfer.member,
                offset: transfer.sentByteCount), using: &services)
    }

    /// Whether a snapshot is for a copy that only moves: the shard has all its voters, and few entries that the
    /// copy will need afterwards.
    private func canWait(
        _ transfer: SnapshotTransfers.Outgoing, using services: borrowing LoopServices
    ) -> Bool {
        guard let index = shardIndexes[transfer.group], transfer.group != .directory,
            !shards[index].raft.configuration.hasVote(transfer.member.replica),
            journal.logByteCount(of: transfer.group) <= services.settings.limits.entryCacheByteCount
        else { return false }
        let now = services.executor.present.boot
        return shards[index].raft.progress.allSatisfy {
            $0.isLearner || now.milliseconds(since: $0.lastHeard) <= closeSilenceMilliseconds
        }
    }

    private func chunkByteCount(
        of snapshot: StoredSnapshot, at offset: Int, using services: inout LoopServices
    ) -> Int {
        min(services.settings.snapshotChunkByteCount, snapshot.byteCount - offset)
    }

    /// A chunk has been read and can be sent; `bytes` is `nil` when a later file has replaced this one.
    mutating func chunkRead(
        of group: GroupID, _ index: LogIndex, to member: Member, offset: Int, _ bytes: [UInt8]?,
        now: Moment, using services: inout LoopServices
    ) {
        guard
            let position = transfers.outgoing.firstIndex(where: {
                $0.group == group && $0.member == member && $0.snapshot.metadata.index == index
            })
        else { return }
        guard let bytes else {
            transfers.outgoing.remove(at: position)
            return
        }
        transfers.outgoing[position].isReading = false
        let transfer = transfers.outgoing[position]
        guard transfer.sentByteCount == offset else {
            return sendChunk(of: position, using: &services)
        }
        do throws(DecodingFailure) {
            try transfers.outgoing[position].check.take(
                bytes, at: offset,
                byteCount: chunkByteCount(of: transfer.snapshot, at: offset, using: &services))
        } catch {
            return renewSnapshot(of: group, index, because: error, now: now, using: &services)
        }
        transfers.outgoing[position].sentByteCount += bytes.count
        let frame = SnapshotFrame.chunk(
            group: group, metadata: transfer.snapshot.metadata, offset: offset,
            totalByteCount: transfer.snapshot.byteCount, checksum: transfer.snapshot.checksum,
            bytes: bytes)
        services.outbox.send(
            PeerFrame(type: .snapshotChunk, body: frame.encode()), to: member.node, over: .bulk)
        sendChunk(of: position, using: &services)
    }

    /// The file of a shard's snapshot is damaged. The state is still in memory: another snapshot is taken,
    /// also for the followers that were being sent this one.
    mutating func renewSnapshot(
        of group: GroupID, _ snapshotIndex: LogIndex, because damage: DecodingFailure, now: Moment,
        using services: inout LoopServices
    ) {
        let members = transfers.outgoing.filter {
            $0.group == group && $0.snapshot.metadata.index == snapshotIndex
        }.map(\.member)
        transfers.outgoing.removeAll {
            $0.group == group && $0.snapshot.metadata.index == snapshotIndex
        }
        guard let index = shardIndexes[group] else { return }
        if shards[index].storedSnapshot?.metadata.index == snapshotIndex {
            services.statistics.damagedSnapshots += 1
            shards[index].storedSnapshot = nil
            shards[index].mustRenewSnapshot = true
            let file = JournalFile.snapshot(group, snapshotIndex)
            services.outbox.log(
                .error,
                "corruption in \(file) at offset \(damage.offset): no readable \(damage.what); taking a new snapshot"
            )
        }
        for member in members { startTransfer(of: index, to: member, now: now, using: &services) }
    }

    private mutating func acknowledged(
        _ group: GroupID, _ index: LogIndex, by node: NodeID, nextOffset: Int, now: Moment,
        using services: inout LoopServices
    ) {
        guard
            let position = transfers.outgoing.firstIndex(where: {
                $0.group == group && $0.member.node == node
                    && $0.snapshot.metadata.index == index
            })
        else { return }
        if nextOffset == 0, transfers.outgoing[position].acknowledgedByteCount > 0 {
            transfers.outgoing[position].acknowledgedByteCount = 0
            transfers.outgoing[position].sentByteCount = 0
        }
        if nextOffset < transfers.outgoing[position].acknowledgedByteCount { return }
        if nextOffset > transfers.outgoing[position].acknowledgedByteCount {
            transfers.outgoing[position].lastProgress = now.boot
        }
        transfers.outgoing[position].acknowledgedByteCount = nextOffset
        transfers.outgoing[position].sentByteCount = max(
            transfers.outgoing[position].sentByteCount, nextOffset)
        if nextOffset < transfers.outgoing[position].snapshot.byteCount {
            return sendChunk(of: position, using: &services)
        }
        let done = transfers.outgoing.remove(at: position)
        guard let shard = shardIndexes[group] else { return }
        shards[shard].raft.snapshotSent(
            to: done.member.replica, index: index, succeeded: true, now: now, into: &raftEffects)
        handleRaftEffects(of: shard, now: now, using: &services)
    }

    // MARK: Frames of both sides

    mutating func receive(
        _ frame: SnapshotFrame, from node: NodeID, now: Moment, using services: inout LoopServices
    ) {
        switch frame {
        case .chunk(let group, let metadata, let offset, let total, let checksum, let bytes):
            receiveChunk(
                of: group,
                StoredSnapshot(metadata: metadata, byteCount: total, checksum: checksum),
                offset: offset, bytes: bytes, from: node, now: now, using: &services)
        case .acknowledgement(let group, let index, let nextOffset):
            acknowledged(group, index, by: node, nextOffset: nextOffset, now: now, using: &services)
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
        guard kind == .directory || services.cluster.directory.isFormed else { return }
        guard snapshot.metadata.index > shards[shard].raft.commitIndex else {
            // The leader has missed that the snapshot arrived, or is not needed: it gets another
            // acknowledgement.
            _ = shards[shard].raft.restore(snapshot.metadata, now: now, into: &raftEffects)
            handleRaftEffects(of: shard, now: now, using: &services)
            return acknowledge(
                group, snapshot.metadata.index, through: snapshot.byteCount, to: node,
                using: &services)
        }
        if transfers.incoming.contains(where: { $0.group == group && $0.isWhole }) { return }
        if isNeededByChild(shard, using: services) { return }
        if offset == 0, transfers.incomingIndex(of: snapshot, group) == nil {
            guard !isBeingRemoved(group, snapshot.metadata.index),
                now.boot >= diskWatch.snapshotRetryAt
            else { return }
            if let old = transfers.removeIncoming(of: group) { abandon(old, using: &services) }
            journal.expectSnapshot(group, snapshot.metadata.index)
            request(
                .begin(group, snapshot.metadata.index), .begin(group, snapshot.metadata.index),
                using: &services)
            transfers.incoming.append(
                SnapshotTransfers.Incoming(
                    group: group, snapshot: snapshot,
                    reader: SnapshotFileReader(
                        kind: kind, index: snapshot.metadata.index,
                        hashSecret: services.cluster.directory.hashSecret,
                        compactLimits: compactLimits),
                    node: node, lastProgress: now.boot))
        }
        guard let position = transfers.incomingIndex(of: snapshot, group) else {
            // The chunks before this one were lost in a restart.
            return acknowledge(
                group, snapshot.metadata.index, through: 0, to: node, using: &services)
        }
        transfers.incoming[position].node = node
        guard transfers.incoming[position].receivedByteCount == offset else {
            return acknowledge(
                group, snapshot.metadata.index,
                through: transfers.incoming[position].writtenByteCount, to: node, using: &services)
        }
        take(bytes, into: position, now: now, using: &services)
    }

    /// Takes in the next bytes of a snapshot.
    private mutating func take(
        _ bytes: [UInt8], into position: Int, now: Moment, using services: inout LoopServices
    ) {
        transfers.incoming[position].receivedByteCount += bytes.count
        transfers.incoming[position].lastProgress = now.boot
        let incoming = transfers.incoming[position]
        let (group, index) = (incoming.group, incoming.snapshot.metadata.index)
        let isWhole = incoming.receivedByteCount >= incoming.snapshot.byteCount
        do throws(DecodingFailure) {
            try incoming.reader.read(bytes[...])
            guard !isWhole || incoming.fits else {
                throw DecodingFailure(what: "end of a snapshot", offset: 0)
            }
        } catch {
            services.statistics.badFrames += 1
            if let bad = transfers.removeIncoming(of: group) { abandon(bad, using: &services) }
            return
        }
        request(
            .append(group, index, bytes: bytes),
            .receivedChunk(group, index, byteCount: incoming.receivedByteCount), using: &services)
        guard isWhole else { return }
        transfers.incoming[position].isWhole = true
        request(.finish(group, index), .receivedFile(group, index), using: &services)
    }

    /// A chunk is on this node's disk: the leader may send more.
    mutating func chunkWritten(
        of group: GroupID, _ index: LogIndex, byteCount: Int, using services: inout LoopServices
    ) {
        guard let position = transfers.incomingIndex(of: group, index) else { return }
        transfers.incoming[position].writtenByteCount = byteCount
        let incoming = transfers.incoming[position]
        // The end of the file is acknowledged only when the file is durable.
        if byteCount < incoming.snapshot.byteCount {
            acknowledge(group, index, through: byteCount, to: incoming.node, using: &services)
        }
    }

    /// Gives up a snapshot of which parts have come.
    mutating func abandon(
        _ incoming: SnapshotTransfers.Incoming, using services: inout LoopServices
    ) {
        let index = incoming.snapshot.metadata.index
        journal.abandonSnapshot(incoming.group, index)
        request(.discard(incoming.group, index), .none, using: &services)
        if let shard = shardIndexes[incoming.group] {
            shards[shard].abandon(incoming.reader)
        }
    }

    /// The disk had no room for a snapshot of which parts have come: it will come again.
    mutating func refuseIncoming(
        of group: GroupID, _ index: LogIndex, using services: inout LoopServices
    ) {
        guard transfers.incomingIndex(of: group, index) != nil,
            let refused = transfers.removeIncoming(of: group)
        else { return }
        abandon(refused, using: &services)
    }

    private mutating func acknowledge(
        _ group: GroupID, _ index: LogIndex, through nextOffset: Int, to node: NodeID,
        using services: inout LoopServices
    ) {
        let frame = SnapshotFrame.acknowledgement(
            group: group, index: index, nextOffset: nextOffset)
        services.outbox.send(
            PeerFrame(type: .snapshotChunk, body: frame.encode()), to: node, over: .bulk)
    }

    /// The file of a received snapshot is durable: it takes the place of the shard's state.
    mutating func received(
        _ group: GroupID, _ snapshotIndex: LogIndex, now: Moment, using services: inout LoopServices
    ) {
        guard transfers.incomingIndex(of: group, snapshotIndex) != nil,
            let index = shardIndexes[group],
            let received = transfers.removeIncoming(of: group)
        else { return }
        let local = shards[index].local

        let metadata = received.snapshot.metadata
        acknowledge(
            group, snapshotIndex, through: received.snapshot.byteCount, to: received.node,
            using: &services)
        store(received.snapshot, of: index)
        guard shards[index].raft.restore(metadata, now: now, into: &raftEffects) else {
            handleRaftEffects(of: index, now: now, using: &services)
            // The state doesn't need it any more. But its index is committed here: so it is recorded,
            // replaces an older snapshot, and is removed with the next one.
            journal.append(.snapshot(group, metadata))
            return shards[index].abandon(received.reader)
        }
        services.statistics.snapshotsInstalled += 1
        abandonSnapshot(of: index, using: &services)
        abandonStateCheck(of: index)
        abandonLoan(of: index, using: &services)
        let machine = shards[index].ownedMachine
        dropPartlyApplied(of: index, using: &services)
        forgetWaiters(of: index, in: machine, using: &services)
        local.audience.close(before: nil)
        machine.install(received.reader)
        local.memory.replacedByteCount = machine.garbageByteCount
        machine.setSnapshotTime(metadata.stamp)
        shards[index].noteApplied(through: metadata)
        indexSlots(by: services.cluster)
        while let oldest = shards[index].oldestProposed, oldest.index <= metadata.index {
            let batch = shards[index].popProposed()
            giveUp(on: batch, of: index, using: &services)
        }
        handleRaftEffects(of: index, now: now, using: &services)
        findSplit(after: metadata.index, of: index)
        if machine.kind == .directory { publishDirectory(machine.directory, using: &services) }
    }
}
