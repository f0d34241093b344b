import Journal
import Primitives
import Consensus

/// A snapshot of a replica that this loop is taking.
struct SnapshotTaking: Sendable {
    var group: GroupID
    var metadata: SnapshotMetadata
    var writer = SnapshotFileWriter()
    /// Blocks on their way to the disk.
    var pendingBlockCount = 0
    /// Whether the file has all its blocks and is only to become durable.
    var isWritten = false
    /// Whether it is given up, as when the disk had no room for it: the walk goes on to its end, and nothing is written.
    var isRefused = false
}

/// A snapshot file that the journal has a record of.
struct StoredSnapshot: Sendable {
    var metadata: SnapshotMetadata
    var byteCount: Int
    /// See ``SnapshotFileReader/checksum``.
    var checksum: UInt32
}

/// What a request for a snapshot file was for.
enum SnapshotPurpose: Sendable {
    case none
    /// To reserve disk space.
    case reserve
    /// To begin a file.
    case begin(GroupID, LogIndex)
    /// A block of the snapshot that is being taken.
    case ownBlock(GroupID, LogIndex)
    case ownFile(GroupID, LogIndex)
    /// A chunk from a leader; with it, `byteCount` bytes are on disk.
    case receivedChunk(GroupID, LogIndex, byteCount: Int)
    case receivedFile(GroupID, LogIndex)
    /// A chunk for a follower.
    case sentChunk(GroupID, LogIndex, Member, offset: Int)
    /// A part for a client that copies the snapshot.
    case copiedPart(GroupID, LogIndex, offset: Int, ReplyTicket)
    /// The oldest read of the ``LogReader``.
    case logPage
}

extension SnapshotPurpose {
    /// The file that the request adds to; `nil` when it adds to none.
    var writtenFile: (group: GroupID, index: LogIndex)? {
        switch self {
        case .begin(let group, let index), .ownBlock(let group, let index),
            .ownFile(let group, let index), .receivedChunk(let group, let index, _),
            .receivedFile(let group, let index):
            (group, index)
        case .none, .reserve, .sentChunk, .copiedPart, .logPage: nil
        }
    }
}

extension Replicas {
    // MARK: Beginning

    /// Begins a snapshot of a shard whose log has grown too long, or keeps old segments in use, or
    /// that a follower waits for, or whose last one is damaged. There is one at a time.
    mutating func snapshotLongLogs(now: Moment, using services: inout LoopServices) {
        guard taking == nil, !isStopping, now.boot >= diskWatch.snapshotRetryAt else { return }
        let pinning = journal.groupsToSnapshot
        var longest: (index: ShardIndex, byteCount: Int)?
        for index in shards.indices where !shards[index].isRetired {
            let group = shards[index].group
            let isWanted =
                shards[index].mustRenewSnapshot
                || transfers.waiting.contains { $0.group == group }
                || copies.wantSnapshot(of: group, at: shards[index].appliedIndex)
            // A newer snapshot would replace the file that is being sent.
            let isBeingSent = transfers.outgoing.contains { $0.group == group }
            let limit =
                max(
                    services.settings.limits.snapshotLogByteCount,
                    shards[index].storedSnapshot?.byteCount ?? 0) * (isBeingSent ? 4 : 1)
            let byteCount =
                journal.logByteCount(of: group) + shards[index].local.replayWork / workOfLogByte
            guard isWanted || pinning.contains(group) || byteCount > limit, maySnapshot(index),
                !isNeededByChild(index, using: services),
                !isReceivingLongRequest(index, now: now.boot)
            else { continue }
            let weight = isWanted ? Int.max : byteCount
            if weight > longest?.byteCount ?? -1 { longest = (index, weight) }
        }
        if let longest { beginSnapshot(of: longest.index, using: &services) }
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
        return shards[index].snapshotState == .none && shards[index].isReady
            && shards[index].check.digest == nil && !isPartlyApplied(index)

            && applied > shards[index].storedSnapshot?.metadata.index ?? .zero
            && !transfers.incoming.contains { $0.group == group }
            && !isBeingRemoved(group, applied)
            && !(shards[index].isLeader && isSplitting(index))
    }

    private mutating func beginSnapshot(of index: ShardIndex, using services: inout LoopServices) {
        let group = shards[index].group
        let metadata = SnapshotMetadata(
            index: shards[index].appliedIndex, term: shards[index].appliedTerm,
            configuration: shards[index].appliedConfiguration,
            stamp: services.settings.fault == .snapshotWithoutClock ? 0 : shards[index].appliedStamp
        )
        journal.expectSnapshot(group, metadata.index)
        request(.begin(group, metadata.index), .begin(group, metadata.index), using: &services)
        shards[index].snapshotState = .beingWritten
        taking = SnapshotTaking(group: group, metadata: metadata)
        let level = shards[index].ownedMachine.applyLevel
        let fault = services.settings.fault
        let first = shards[index].ownedMachine.beginSnapshot(
            missesChangedKeys: fault == .snapshotMissesChangedKey,
            missesParts: fault == .snapshotMissesParts)
        guard var bytes = taking?.writer.header(index: metadata.index, level: level) else { return }
        bytes += taking?.writer.block(first) ?? []
        append(bytes, using: &services)
    }

    // MARK: Writing

    /// Whether ``continueSnapshot(using:)`` has something to do.
    var canContinueSnapshot: Bool {
        guard let taking else { return false }
        if let index = shardIndexes[taking.group], shards[index].loan != nil { return false }
        return !taking.isWritten && !isStopping
            && (taking.pendingBlockCount < pendingBlockLimit || taking.isRefused)
    }

    /// Writes the next slice of the snapshot that is being taken.
    mutating func continueSnapshot(using services: inout LoopServices) {
        guard canContinueSnapshot, let group = taking?.group, let index = shardIndexes[group],
            let snapshotIndex = taking?.metadata.index
        else { return }
        let machine = shards[index].ownedMachine
        let isComplete = machine.continueSnapshot(
            byteBudget: services.settings.snapshotSliceByteCount)
        if machine.hasWalkOverflowed { hurrySnapshot(using: &services) }
        let output = machine.snapshotOutputByteCount
        guard isComplete || output >= services.settings.snapshotChunkByteCount else { return }
        var bytes: [UInt8] = []
        for block in machine.takeSnapshotBlocks() {
            guard block.count > services.settings.partByteCount, taking?.isRefused == false else {
                bytes += taking?.writer.block(block) ?? []
                continue
            }
            taking?.writer.appendHeader(of: block, to: &bytes)
            append(bytes, using: &services)
            append(block, using: &services)
            bytes = []
        }
        if isComplete { bytes += taking?.writer.end() ?? [] }
        if taking?.isRefused == true {
            if isComplete { dropTaking(of: index) }
            return
        }
        if !bytes.isEmpty { append(bytes, using: &services) }
        guard isComplete else { return }
        taking?.isWritten = true
        request(.finish(group, snapshotIndex), .ownFile(group, snapshotIndex), using: &services)
    }

    private mutating func append(_ bytes: [UInt8], using services: inout LoopServices) {
        guard let group = taking?.group, let index = taking?.metadata.index else { return }
        taking?.pendingBlockCount += 1
        request(.append(group, index, bytes: bytes), .ownBlock(group, index), using: &services)
    }

    /// Gives up the snapshot of a shard whose state is replaced.
    mutating func abandonSnapshot(of index: ShardIndex, using services: inout LoopServices) {
        let group = shards[index].group
        guard let taking, taking.group == group, !taking.isWritten else { return }
        dropTaking(of: index)
        if taking.isRefused { return }
        journal.abandonSnapshot(group, taking.metadata.index)
        request(.discard(group, taking.metadata.index), .none, using: &services)
    }

    /// Gives up the snapshot that is being taken. Its walk must still end, which goes faster without the disk.
    mutating func hurrySnapshot(using services: inout LoopServices) {
        guard let taking, !taking.isWritten, !taking.isRefused else { return }
        self.taking?.isRefused = true
        journal.abandonSnapshot(taking.group, taking.metadata.index)
        request(.discard(taking.group, taking.metadata.index), .none, using: &services)
    }

    private mutating func dropTaking(of index: ShardIndex) {
        taking = nil
        shards[index].snapshotState = .none
    }

    /// The disk had no room for a snapshot: another one is begun later, when there may be.
    private mutating func snapshotRefused(
        _ group: GroupID, _ snapshotIndex: LogIndex, now: Moment, using services: inout LoopServices
    ) {
        diskWatch.snapshotRetryAt = now.boot.advanced(milliseconds: snapshotRetryMilliseconds)
        forgetReserveSize()
        dropCopies(using: &services)
        // Later requests for the same file were not done either.
        for position in snapshotPurposes.indices
        where snapshotPurposes[position].writtenFile?.group == group
            && snapshotPurposes[position].writtenFile?.index == snapshotIndex
        {
            snapshotPurposes[position] = .none
        }
        if let taking, taking.group == group, taking.metadata.index == snapshotIndex,
            !taking.isRefused,
            let index = shardIndexes[group]
        {
            journal.abandonSnapshot(group, snapshotIndex)
            self.taking?.isRefused = true
            // The walk must be finished, or the next one would treat what this one has passed as written.
            if taking.isWritten { dropTaking(of: index) }
        }
        refuseIncoming(of: group, snapshotIndex, using: &services)
    }

    /// The snapshot's file is durable.
    private mutating func snapshotTaken(
        _ group: GroupID, _ snapshotIndex: LogIndex, now: Moment, using services: inout LoopServices
    ) {
        guard let done = taking, done.group == group, done.metadata.index == snapshotIndex,
            let index = shardIndexes[group]
        else { return }
        taking = nil
        forgetReserveSize()
        diskWatch.isSnapshotRefused = false
        services.statistics.snapshotsTaken += 1
        shards[index].local.savedChangeCount = shards[index].local.changeCountAtSnapshot
        shards[index].snapshotState = .recorded
        journal.append(.snapshot(group, done.metadata))
        store(
            StoredSnapshot(
                metadata: done.metadata, byteCount: done.writer.byteCount,
                checksum: done.writer.checksum), of: index)
        startWaitingTransfers(of: index, now: now, using: &services)
    }

    /// Takes note of a file that is durable, unless there is one of a later state.
    mutating func store(_ snapshot: StoredSnapshot, of index: ShardIndex) {
        guard snapshot.metadata.index > shards[index].storedSnapshot?.metadata.index ?? .zero
        else { return }
        shards[index].storedSnapshot = snapshot
        // One from before a split has the child's keys too.
        shards[index].mustRenewSnapshot = snapshot.metadata.index < shards[index].slotsSince
        shards[index].parent = nil
    }

    // MARK: Files

    mutating func request(
        _ request: SnapshotRequest, _ purpose: SnapshotPurpose, using services: inout LoopServices
    ) {
        snapshotPurposes.append(purpose)
        services.outbox.add(.snapshot(request))
    }

    /// Whether the journal has asked for the removal of a snapshot's file, which is not done.
    func isBeingRemoved(_ group: GroupID, _ index: LogIndex) -> Bool {
        requestsUnderWay.contains { request in
            request == .remove(.snapshot(group, index))
                || request == .remove(.partialSnapshot(group, index))
        }
    }

    /// The oldest open request for a snapshot file is complete.
    mutating func snapshotCompleted(
        _ outcome: SnapshotOutcome, now: Moment, using services: inout LoopServices
    ) {
        if hasFailed { return }
        let purpose = snapshotPurposes.removeFirst()
        switch outcome {
        case .failed(let code, let operation):
            return failDisk(code: code, operation: operation, using: &services)
        case .full(let code, let operation):
            if !diskWatch.isSnapshotRefused {
                diskWatch.isSnapshotRefused = true
                let refusal = DiskError(code: code, operation: operation)
                services.outbox.log(.warning, "no disk space for a snapshot: \(refusal)")
            }
            journal.giveBackSpares(into: &diskRequests)
            if let file = purpose.writtenFile {
                snapshotRefused(file.group, file.index, now: now, using: &services)
            }
            return
        case .done, .bytes, .reserved: break
        }
        switch purpose {
        case .none, .begin: break
        case .logPage:
            guard case .bytes(let bytes) = outcome else { return }
            logPageRead(bytes, now: now, using: &services)
        case .reserve:
            if case .reserved(let byteCount) = outcome { reserveKept(byteCount, now: now) }
        case .ownBlock(let group, let index):
            if taking?.group == group, taking?.metadata.index == index {
                taking?.pendingBlockCount -= 1
            }
        case .ownFile(let group, let index): snapshotTaken(group, index, now: now, using: &services)
        case .receivedChunk(let group, let index, let byteCount):
            chunkWritten(of: group, index, byteCount: byteCount, using: &services)
        case .receivedFile(let group, let index): received(group, index, now: now, using: &services)
        case .sentChunk(let group, let index, let member, let offset):
            guard case .bytes(let bytes) = outcome else { return }
            chunkRead(
                of: group, index, to: member, offset: offset, bytes, now: now, using: &services)
        case .copiedPart(let group, let index, let offset, let ticket):
            guard case .bytes(let bytes) = outcome else { return }
            partRead(
                of: group, index, offset: offset, bytes, for: ticket, now: now, using: &services)
        }
    }
}

/// How long until another snapshot is begun, or taken in, when the disk had no room for one.
private let snapshotRetryMilliseconds = 1000
/// Blocks of a snapshot that may be on their way to the disk at a time.
private let pendingBlockLimit = 8

/// So much ``CommandReport/work`` takes about as long to replay as one byte of a log.
private let workOfLogByte = 16
