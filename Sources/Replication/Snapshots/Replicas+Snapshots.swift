import CatchUp
import Journal
import NodeProtocol
import Primitives
import Sessions
import ShardState

/// When replicas take snapshots, and what the ``SnapshotManager`` needs of the WAL and the disk.
extension Replicas {
    // MARK: Beginning

    /// Begins a snapshot of a shard whose log has grown too long, or keeps old segments in use, or
    /// that a follower waits for, or whose last one is corrupt. There is one at a time.
    mutating func snapshotLongLogs(now: Moment, using services: inout LoopServices) {
        guard snapshots.writers.isEmpty, !runState.isStopping,
            diskWatch.allowsSnapshot(now: now.boot)
        else { return }
        let pinning = wal.groupsToSnapshot
        var longest: (index: ShardIndex, byteCount: Int)?
        for index in roster.due(orAll: isSnapshotWanted) where !shards[index].isRetired {
            let group = shards[index].group
            let isWanted =
                shards[index].mustRenewSnapshot
                || snapshots.sender.awaitsSnapshot(of: group)
                || copies.wantSnapshot(of: group, at: shards[index].appliedIndex)
                || saves.wantsSnapshot(
                    of: index, stored: shards[index].storedSnapshot?.metadata.index ?? .zero)
            let byteCount =
                wal.logByteCount(of: group) + shards[index].local.replayWork / workOfLogByte
            guard
                isWanted || pinning.contains(group)
                    || isLogTooLong(byteCount, of: index, using: services), maySnapshot(index),
                !isNeededByChild(index, using: services),
                !isReceivingLongRequest(index, now: now.boot),
                !copies.pins.isPrepared(group, now: now.boot) || shards[index].view.lacksRoom
            else { continue }
            let weight = isWanted ? Int.max : byteCount
            if weight > longest?.byteCount ?? -1 { longest = (index, weight) }
        }
        if let longest { beginSnapshot(of: longest.index, using: &services) }
    }

    /// Postpones other scans of the shard, and returns whether those in progress have ended.
    package mutating func prepareToPin(
        _ index: ShardIndex, now: Moment, using services: borrowing LoopServices
    ) -> Bool {
        copies.pins.prepare(shards[index].group, now: now.boot)
        return !snapshots.writers.groups.contains(shards[index].group)
            && shards[index].check.digest == nil && !isNeededByChild(index, using: services)
    }

    /// Begins a snapshot of the applied state beside those of other shards, and keeps its file until it has been read.
    ///
    /// - Returns: `false` if it can't begin now.
    package mutating func pinSnapshot(
        of index: ShardIndex, for owner: Int64, now: Moment, using services: inout LoopServices
    ) -> Bool {
        let (group, seen) = (shards[index].group, lastSeenIndex(of: index))
        var stored = shards[index].storedSnapshot
        if stored?.metadata.index != seen { stored = nil }
        if stored == nil, !snapshots.writers.willFinish(group, seen) {
            guard prepareToPin(index, now: now, using: services), maySnapshot(index),
                !runState.isStopping,
                !isReceivingLongRequest(index, now: now.boot)
            else { return false }
            beginSnapshot(of: index, using: &services)
        }
        copies.pins.add(group, seen, stored: stored, owner: owner, now: now.boot)
        diskQueue.enqueue { wal.hold(copies.pins.files, into: &$0) }
        return true
    }

    private func isLogTooLong(
        _ byteCount: Int, of index: ShardIndex, using services: borrowing LoopServices
    ) -> Bool {
        let least = services.settings.limits.snapshotLogByteCount
        guard byteCount > least else { return false }
        let stored = shards[index].storedSnapshot?.byteCount ?? 0
        // A newer snapshot would replace the file that is being sent.
        if snapshots.sender.isSending(shards[index].group) {
            return byteCount / 4 > max(least, stored)
        }
        // One in the middle of a replay would compact little.
        return shards[index].raft.unloadedIndexes.isEmpty
            && byteCount
                > SnapshotWriter.logLimit(
                    snapshotByteCount: stored,
                    memoryByteCount: shards[index].summary.memoryByteCount,
                    overlap: shards[index].snapshotOverlap ?? stored / 3)
    }

    /// A snapshot copies the parts of a long request in one turn, so it waits for the request's end. But not when the parts stop
    /// coming: their commit may depend on the snapshot, for disk space or for a follower.
    private func isReceivingLongRequest(_ index: ShardIndex, now: Instant) -> Bool {
        let (local, byteCount) = (
            shards[index].local, shards[index].ownedMachine.requestInParts.byteCount
        )
        if byteCount != local.seenParts.byteCount { local.seenParts = (byteCount, now) }
        return byteCount > 4 << 20 && now.milliseconds(since: local.seenParts.since) < 2000
    }

    private func maySnapshot(_ index: ShardIndex) -> Bool {
        let (group, applied) = (shards[index].group, shards[index].appliedIndex)
        // A file that is on its way to be removed must be gone before another one gets its name.
        return !shards[index].isSnapshotRecordOpen && shards[index].isReady
            && shards[index].check.digest == nil && !isPartlyApplied(index)

            && applied > shards[index].storedSnapshot?.metadata.index ?? .zero
            && snapshots.receiver.progress(of: group) == nil
            && !diskQueue.isRemoving(snapshot: applied, of: group)
            && !(shards[index].isLeader && isSplitting(index) && !splitMayNeedSnapshot(index))
    }

    /// Whether a follower waits for a snapshot while the split entry is uncommitted. The quorum may depend on that follower.
    private func splitMayNeedSnapshot(_ index: ShardIndex) -> Bool {
        guard let entry = shards[index].lifecycle.splitIndex else { return false }
        return shards[index].raft.commitIndex < entry
            && snapshots.sender.awaitsSnapshot(of: shards[index].group)
    }

    private mutating func beginSnapshot(of index: ShardIndex, using services: inout LoopServices) {
        let group = shards[index].group
        let metadata = SnapshotMetadata(
            index: shards[index].appliedIndex, term: shards[index].appliedTerm,
            configuration: shards[index].appliedConfiguration,
            stamp: services.settings.fault == .snapshotWithoutClock ? 0 : shards[index].appliedStamp
        )
        snapshots.writers.begin(
            metadata, of: group, shards[index].ownedMachine, into: &snapshotEffects)
        handleSnapshotEffects(using: &services)
    }

    // MARK: Writing

    /// Whether ``continueSnapshot(using:)`` has something to do.
    var canContinueSnapshot: Bool { !snapshots.writers.isEmpty && groupToScan != nil }

    private var groupToScan: GroupID? {
        guard !runState.isStopping else { return nil }
        return snapshots.writers.next { shardIndexes[$0].flatMap { scannableMachine(of: $0) } }
    }

    mutating func continueSnapshot(using services: inout LoopServices) {
        guard let group = groupToScan, let index = shardIndexes[group],
            let machine = scannableMachine(of: index)
        else { return }
        snapshots.writers.update(group) { $0.writeSlice(of: machine, into: &snapshotEffects) }
        handleSnapshotEffects(using: &services)
    }

    /// The state, unless a worker has it. A script may wait long for its grant, and other shards need the writer meanwhile.
    private func scannableMachine(of index: ShardIndex) -> StateMachine? {
        shards[index].machine ?? shards[index].offload?.waiting?.job.machine
    }

    /// The snapshot's file is durable.
    private mutating func snapshotTaken(
        _ group: GroupID, _ snapshotIndex: LogIndex, now: Moment, using services: inout LoopServices
    ) {
        guard let index = shardIndexes[group] else { return }
        var done: StoredSnapshot?
        snapshots.writers.update(group) { done = $0.finish(group, snapshotIndex) }
        guard let done else { return }
        copies.pins.noteStored(done, of: group)
        snapshots.reserve.forgetSize()
        diskWatch.noteSnapshotStored()
        services.statistics.snapshotsTaken += 1
        shards[index].local.savedChangeCount = shards[index].local.changeCountAtSnapshot
        shards[index].isSnapshotRecordOpen = true
        wal.append(.snapshot(group, done.metadata))
        store(done, of: index)
        for member in snapshots.sender.takeWaiting(of: group) where shards[index].isLeader {
            startTransfer(of: index, to: member, isFresh: true, now: now, using: &services)
        }
    }

    /// Takes note of a file that is durable, unless there is one of a later state.
    mutating func store(_ snapshot: StoredSnapshot, of index: ShardIndex) {
        guard snapshot.metadata.index > shards[index].storedSnapshot?.metadata.index ?? .zero
        else { return }
        shards[index].storedSnapshot = snapshot
        // One from before a split has the child's keys too.
        shards[index].mustRenewSnapshot = snapshot.metadata.index < shards[index].slotsSince
        splits.unlink(index)
    }

    // MARK: Files

    /// Keeps as much room as the next snapshot of every replica may take. Each replaces its predecessor before the next one begins.
    mutating func keepSnapshotReserve(now: Moment, using services: inout LoopServices) {
        let isWriting = !snapshots.writers.isEmpty || !snapshots.receiver.groups.isEmpty
        guard wal.isOpen, !runState.isStopping,
            snapshots.reserve.isDue(isWriting: isWriting, now: now.boot)
        else { return }
        var (largest, growth, written) = (0, 0, snapshots.writers.writtenByteCount)
        for index in shards.indices where !shards[index].isRetired {
            let stored = shards[index].storedSnapshot?.byteCount ?? 0
            largest = max(largest, stored)
            written += min(
                stored, snapshots.receiver.progress(of: shards[index].group)?.doneByteCount ?? 0)
            guard shards[index].isReady else { continue }
            let kept = roster[figuresOf: index]?.keyspaceByteCount
            let byteCount =
                kept ?? shards[index].machine?.keyspaceByteCount
                ?? shards[index].summary.keyspaceByteCount
            if kept == nil { roster[figuresOf: index]?.keyspaceByteCount = byteCount }
            growth += max(0, byteCount + framingByteCount - stored)
        }
        snapshots.reserve.keep(
            largest + growth + wal.settings.reserveByteCount,
            written: isWriting ? written : nil, now: now.boot, into: &snapshotEffects)
        handleSnapshotEffects(using: &services)
    }

    mutating func giveReserve(byteCount: Int, using services: inout LoopServices) {
        snapshots.reserve.give(byteCount: byteCount, into: &snapshotEffects)
        handleSnapshotEffects(using: &services)
    }

    mutating func handleSnapshotEffects(using services: inout LoopServices) {
        guard !snapshotEffects.isEmpty else { return }
        for effect in exchange(&snapshotEffects, with: []) {
            switch effect {
            case .file(let operation, let purpose): request(operation, purpose, using: &services)
            case .begin(let group, let index):
                wal.expectSnapshot(group, index)
                request(.begin(group, index), .begin(group, index), using: &services)
            case .abandon(let group, let index): wal.abandonSnapshot(group, index)
            case .send(let frame, let node):
                services.outbox.send(
                    PeerFrame(type: .snapshotChunk, body: frame.encode()), to: node, over: .bulk)
            case .free(let reader, let group):
                if let index = shardIndexes[group] { shards[index].abandon(reader) }
            }
        }
    }

    package mutating func request(
        _ request: SnapshotRequest, _ purpose: SnapshotPurpose, using services: inout LoopServices
    ) {
        snapshots.beginRequest(purpose)
        services.outbox.add(.snapshot(request))
    }

    /// The oldest open request for a snapshot file is complete.
    package mutating func snapshotCompleted(
        _ outcome: SnapshotOutcome, now: Moment, using services: inout LoopServices
    ) {
        if runState.hasFailed { return }
        defer { handleSnapshotEffects(using: &services) }
        let purpose = snapshots.finishRequest()
        var bytes: [UInt8]?
        switch outcome {
        case .failed(let code, let operation):
            return failDisk(code: code, operation: operation, using: &services)
        case .full(let code, let operation):
            diskWatch.noteSnapshotRefused(
                DiskError(code: code, operation: operation), using: &services)
            diskQueue.enqueue { wal.giveBackSpares(into: &$0) }
            if let file = purpose.writtenFile {
                diskWatch.postponeSnapshots(now: now.boot)
                saves.noteFullDisk()
                dropCopies(using: &services)
                dropPins(needsSpace: true, now: now)
                snapshots.refused(file.group, file.index, into: &snapshotEffects)
            }
            return
        case .reserved(let byteCount):
            if snapshots.reserve.changed(to: byteCount, now: now.boot) {
                diskQueue.enqueue { wal.giveBackSpares(into: &$0) }
                dropPins(needsSpace: true, now: now)
            }
        case .bytes(let read): bytes = read
        case .done: break
        }
        switch purpose {
        case .none, .begin, .reserve: break
        case .logPage: logPageRead(bytes, now: now, using: &services)
        case .payloads: payloadsRead(bytes, now: now, using: &services)
        case .loadedChunk(let number, let byteCount):
            snapshots.loader.chunkRead(bytes, expecting: byteCount, of: number)
            background.checkAllShards()
        case .ownBlock(let group, let index):
            snapshots.writers.update(group) { $0.blockWritten(group, index) }
        case .ownFile(let group, let index): snapshotTaken(group, index, now: now, using: &services)
        case .receivedChunk(let group, let index, let byteCount):
            snapshots.receiver.chunkWritten(
                of: group, index, byteCount: byteCount, into: &snapshotEffects)
        case .receivedFile(let group, let index): received(group, index, now: now, using: &services)
        case .sentChunk(let group, let index, let member, let offset):
            do throws(DecodingFailure) {
                try snapshots.sender.chunkRead(
                    bytes, at: offset, of: index, for: .init(group: group, member: member),
                    into: &snapshotEffects)
            } catch {
                renewSnapshot(of: group, index, because: error, now: now, using: &services)
            }
        case .copiedPart(let group, let index, let offset, let ticket):
            partRead(
                of: group, index, offset: offset, bytes, for: ticket, now: now, using: &services)
        }
    }
}

/// The size of a snapshot without its keys and values; for the metadata, of the whole snapshot.
private let framingByteCount = 16 << 10

/// So much ``CommandReport/work`` takes about as long to replay as one byte of a log.
private let workOfLogByte = 16
