import NodeProtocol
import Primitives
import ShardState

/// Writes the state of one replica at a time to a snapshot file, a slice per turn.
package struct SnapshotWriter {
    private enum Phase {
        case writing
        /// The file is given up. The scan must still end, or the next one would treat what it has passed as written.
        case draining
        /// The file has all its blocks, and is not durable yet.
        case syncing
    }

    private struct Job {
        let group: GroupID
        let metadata: SnapshotMetadata
        var phase = Phase.writing
    }

    private static let pendingBlockLimit = 8

    private let sliceByteCount: Int
    private let chunkByteCount: Int
    /// A longer block is not copied into a chunk.
    private let copiedByteCount: Int
    private let fault: NodeFault?
    private var job: Job?
    private var file = SnapshotFileWriter()
    private var pendingBlockCount = 0

    package init(_ settings: borrowing LoopSettings) {
        (sliceByteCount, chunkByteCount) = (
            settings.snapshotSliceByteCount, settings.snapshotChunkByteCount
        )
        (copiedByteCount, fault) = (settings.partByteCount, settings.fault)
    }

    /// The log size at which a shard is due. Two snapshots, this much log and the `overlap` that is logged while one is written fit
    /// into 2.5 times its memory. The floor keeps snapshots from writing more than three bytes per logged byte.
    package static func logLimit(
        snapshotByteCount snapshot: Int, memoryByteCount memory: Int, overlap: Int
    )
        -> Int
    {
        max(snapshot / 3, min(snapshot, (24 * memory - 22 * snapshot) / 10 - overlap))
    }

    /// Whose snapshot is in progress.
    package var group: GroupID? { @inline(__always) get { job?.group } }
    package var writtenByteCount: Int { job == nil || job?.phase == .draining ? 0 : file.byteCount }

    package var canContinue: Bool {
        job?.phase == .draining
            || job?.phase == .writing && pendingBlockCount < Self.pendingBlockLimit
    }

    var isDraining: Bool { job?.phase == .draining }

    /// Whether a chunk of changed keys has accumulated, or a split may be waiting for the scan's end.
    /// Inlining it crashes the optimizer of Swift 6.3.1.
    @inline(never)
    func isUrgent(_ machine: StateMachine) -> Bool {
        canContinue && (isDraining || machine.snapshotOutputByteCount >= chunkByteCount)
    }

    package mutating func begin(
        _ metadata: SnapshotMetadata, of group: GroupID, _ machine: StateMachine,
        into effects: inout [SnapshotEffect]
    ) {
        precondition(job == nil, "two snapshots are written at once")
        (job, file, pendingBlockCount) = (
            Job(group: group, metadata: metadata), SnapshotFileWriter(), 0
        )
        effects.append(.begin(group, metadata.index))
        var bytes = file.header(
            index: metadata.index, featureVersion: machine.requiredFeatureVersion)
        bytes += file.block(
            machine.beginSnapshot(
                missesChangedKeys: fault == .snapshotMissesChangedKey,
                missesParts: fault == .snapshotMissesParts))
        append(bytes, into: &effects)
    }

    package mutating func writeSlice(of machine: StateMachine, into effects: inout [SnapshotEffect])
    {
        let isComplete = machine.continueSnapshot(byteBudget: sliceByteCount)
        if machine.hasWalkOverflowed { drain(into: &effects) }
        guard isComplete || machine.snapshotOutputByteCount >= chunkByteCount, let job else {
            return
        }
        let blocks = machine.takeSnapshotBlocks()
        guard job.phase == .writing else {
            if isComplete { self.job = nil }
            return
        }
        var bytes: [UInt8] = []
        for block in blocks {
            guard block.count > copiedByteCount else {
                bytes += file.block(block)
                continue
            }
            file.appendHeader(of: block, to: &bytes)
            append(bytes, into: &effects)
            append(block, into: &effects)
            bytes = []
        }
        if isComplete { bytes += file.end() }
        append(bytes, into: &effects)
        guard isComplete else { return }
        self.job?.phase = .syncing
        effects.append(
            .file(.finish(job.group, job.metadata.index), .ownFile(job.group, job.metadata.index)))
    }

    package mutating func blockWritten(_ group: GroupID, _ index: LogIndex) {
        if isWriting(group, index) { pendingBlockCount -= 1 }
    }

    /// The file is durable. `nil` if it was given up.
    package mutating func finish(_ group: GroupID, _ index: LogIndex) -> StoredSnapshot? {
        guard isWriting(group, index), let done = job.take() else { return nil }
        return StoredSnapshot(
            metadata: done.metadata, byteCount: file.byteCount, checksum: file.checksum)
    }

    /// Gives up the file, so that the scan ends sooner.
    package mutating func drain(into effects: inout [SnapshotEffect]) {
        guard let job, job.phase == .writing else { return }
        self.job?.phase = .draining
        effects += SnapshotEffect.discard(job.group, job.metadata.index)
    }

    /// The scan ends with the state that it was of. A complete file is still finished.
    package mutating func stateReplaced(of group: GroupID, into effects: inout [SnapshotEffect]) {
        guard job?.group == group, job?.phase != .syncing else { return }
        drain(into: &effects)
        job = nil
    }

    package mutating func remove(_ group: GroupID, into effects: inout [SnapshotEffect]) {
        stateReplaced(of: group, into: &effects)
        if job?.group == group, let job = job.take() {
            effects.append(.abandon(group, job.metadata.index))
        }
    }

    package mutating func refused(
        _ group: GroupID, _ index: LogIndex, into effects: inout [SnapshotEffect]
    ) {
        guard isWriting(group, index), job?.phase != .draining else { return }
        effects.append(.abandon(group, index))
        if job?.phase == .syncing { job = nil } else { job?.phase = .draining }
    }

    func isWriting(_ group: GroupID, _ index: LogIndex) -> Bool {
        job?.group == group && job?.metadata.index == index
    }

    private mutating func append(_ bytes: [UInt8], into effects: inout [SnapshotEffect]) {
        guard let job, !bytes.isEmpty else { return }
        pendingBlockCount += 1
        effects.append(
            .file(
                .append(job.group, job.metadata.index, bytes: bytes),
                .ownBlock(job.group, job.metadata.index)))
    }
}
