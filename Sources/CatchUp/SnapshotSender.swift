import Primitives
import ShardState

/// Sends snapshot files to followers, in chunks and within the bandwidth limits.
package struct SnapshotSender {
    package struct Target: Equatable {
        package let group: GroupID
        package let member: Member

        package init(group: GroupID, member: Member) {
            self.group = group
            self.member = member
        }
    }

    private struct Transfer {
        let target: Target
        let snapshot: StoredSnapshot
        /// Whether the rate limit of moves applies too.
        var isPaced: Bool
        var lastProgress: Instant
        /// Of the bytes as they are read.
        var check: SnapshotCheck
        var sentByteCount = 0
        var acknowledgedByteCount = 0
        var isReading = false
        /// What the bandwidth allows in two round trips to the follower.
        var pipelinedByteCount = 0

        func isOf(_ group: GroupID, _ index: LogIndex) -> Bool {
            target.group == group && snapshot.metadata.index == index
        }
    }

    /// What a limit of bytes a second lets through.
    private struct Allowance: Sendable {
        /// Bytes that may be sent now; a chunk may take it below 0.
        var byteCount = 0
        private var lastGrowth: Instant?

        /// How much may be sent at once after a pause: what the limit allows in this time.
        private static let burstMilliseconds = 100

        /// Adds what the time since the last call allows.
        mutating func grow(byteCountPerSecond: Int, now: Instant) {
            let milliseconds =
                lastGrowth.map { now.milliseconds(since: $0) } ?? Self.burstMilliseconds
            lastGrowth = now
            let burst = max(1, byteCountPerSecond * Self.burstMilliseconds / 1000)
            let growth = byteCountPerSecond * min(milliseconds, Self.burstMilliseconds * 10) / 1000
            byteCount = min(burst, byteCount + growth)
        }
    }

    /// Both sides drop a transfer after so long without progress.
    static let staleMilliseconds = 10_000
    private static let resendMilliseconds = 1000
    /// So many chunks may be unacknowledged, besides those that a long round trip keeps in flight.
    private static let windowCount = 4
    private static let pipelinedByteLimit = 32 << 20

    /// `cluster.move-rate`, or what `CONFIG SET` has set in its place.
    package var moveByteCount = GrowthSettings().moveByteCount
    private let chunkByteCount: Int
    private var transfers: [Transfer] = []
    /// Followers for which a snapshot must be taken first.
    private var waiting: [Target] = []
    private var allowance = Allowance()
    private var moveAllowance = Allowance()

    package init(chunkByteCount: Int) { self.chunkByteCount = chunkByteCount }

    package var targets: [Target] { transfers.map(\.target) }
    package func isSending(_ group: GroupID) -> Bool {
        transfers.contains { $0.target.group == group }
    }
    package func awaitsSnapshot(of group: GroupID) -> Bool {
        waiting.contains { $0.group == group }
    }

    package func progress(of group: GroupID, to member: Member) -> SnapshotProgress? {
        transfers.first { $0.target == Target(group: group, member: member) }
            .map { SnapshotProgress($0.acknowledgedByteCount, of: $0.snapshot) }
    }

    package mutating func awaitSnapshot(for target: Target) {
        if !waiting.contains(target) { waiting.append(target) }
    }

    package mutating func takeWaiting(of group: GroupID) -> [Member] {
        defer { waiting.removeAll { $0.group == group } }
        return waiting.filter { $0.group == group }.map(\.member)
    }

    package mutating func start(
        _ snapshot: StoredSnapshot, to target: Target, isPaced: Bool, now: Instant,
        into effects: inout [SnapshotEffect]
    ) {
        transfers.append(
            Transfer(
                target: target, snapshot: snapshot, isPaced: isPaced, lastProgress: now,
                check: SnapshotCheck(snapshot)))
        readChunk(of: transfers.count - 1, into: &effects)
    }

    /// Sends again what has long been unacknowledged.
    ///
    /// - Returns: Whether there is such a transfer.
    package mutating func resume(
        _ target: Target, now: Instant, into effects: inout [SnapshotEffect]
    )
        -> Bool
    {
        guard let position = transfers.firstIndex(where: { $0.target == target }) else {
            return false
        }
        if now.milliseconds(since: transfers[position].lastProgress) >= Self.resendMilliseconds {
            transfers[position].sentByteCount = transfers[position].acknowledgedByteCount
            readChunk(of: position, into: &effects)
        }
        return true
    }

    package mutating func tick(
        byteCountPerSecond: Int, paced: [Target], roundTrips: SortedMap<NodeID, Int> = SortedMap(),
        now: Instant, into effects: inout [SnapshotEffect]
    ) {
        allowance.grow(byteCountPerSecond: byteCountPerSecond, now: now)
        moveAllowance.grow(byteCountPerSecond: moveByteCount, now: now)
        guard !transfers.isEmpty else { return }
        drop(into: &effects) { now.milliseconds(since: $0.lastProgress) > Self.staleMilliseconds }
        for position in transfers.indices {
            let target = transfers[position].target
            transfers[position].isPaced = paced.contains(target)
            transfers[position].pipelinedByteCount = min(
                Self.pipelinedByteLimit,
                byteCountPerSecond / 500 * (roundTrips[target.member.node] ?? 0))
            readChunk(of: position, into: &effects)
        }
    }

    /// Sends a chunk; `bytes` is `nil` when a later file has replaced this one.
    ///
    /// - Throws: ``DecodingFailure`` when the file is corrupt.
    package mutating func chunkRead(
        _ bytes: [UInt8]?, at offset: Int, of index: LogIndex, for target: Target,
        into effects: inout [SnapshotEffect]
    ) throws(DecodingFailure) {
        guard
            let position = transfers.firstIndex(where: {
                $0.target == target && $0.isOf(target.group, index)
            })
        else { return }
        guard let bytes else {
            transfers.remove(at: position)
            return
        }
        transfers[position].isReading = false
        if transfers[position].sentByteCount == offset {
            let snapshot = transfers[position].snapshot
            try transfers[position].check.take(
                bytes, at: offset, byteCount: min(chunkByteCount, snapshot.byteCount - offset))
            transfers[position].sentByteCount += bytes.count
            let frame = SnapshotFrame.chunk(
                group: target.group, metadata: snapshot.metadata, offset: offset,
                totalByteCount: snapshot.byteCount, checksum: snapshot.checksum, bytes: bytes)
            effects.append(.send(frame, to: target.member.node))
        }
        readChunk(of: position, into: &effects)
    }

    /// - Returns: The follower, once it has the whole file.
    package mutating func acknowledged(
        _ group: GroupID, _ index: LogIndex, by node: NodeID, nextOffset: Int, now: Instant,
        into effects: inout [SnapshotEffect]
    ) -> Member? {
        guard
            let position = transfers.firstIndex(where: {
                $0.isOf(group, index) && $0.target.member.node == node
            })
        else { return nil }
        let known = transfers[position].acknowledgedByteCount
        if nextOffset < known {
            guard nextOffset == 0 else { return nil }
            transfers[position].sentByteCount = 0
        }
        if nextOffset > known { transfers[position].lastProgress = now }
        transfers[position].acknowledgedByteCount = nextOffset
        transfers[position].sentByteCount = max(transfers[position].sentByteCount, nextOffset)
        guard nextOffset < transfers[position].snapshot.byteCount else {
            return transfers.remove(at: position).target.member
        }
        readChunk(of: position, into: &effects)
        return nil
    }

    /// Ends the transfers of one file, and returns whom they were for.
    package mutating func cancel(_ group: GroupID, _ index: LogIndex) -> [Member] {
        defer { transfers.removeAll { $0.isOf(group, index) } }
        return transfers.filter { $0.isOf(group, index) }.map(\.target.member)
    }

    package mutating func remove(_ group: GroupID, into effects: inout [SnapshotEffect]) {
        drop(into: &effects) { $0.target.group == group }
        waiting.removeAll { $0.group == group }
    }

    /// Also closes the files, by a read at their end: one that a later snapshot has replaced takes disk space until then.
    private mutating func drop(
        into effects: inout [SnapshotEffect], where isDropped: (Transfer) -> Bool
    ) {
        while let position = transfers.firstIndex(where: isDropped) {
            let dropped = transfers.remove(at: position)
            let (group, index) = (dropped.target.group, dropped.snapshot.metadata.index)
            guard !transfers.contains(where: { $0.isOf(group, index) }) else { continue }
            effects.append(
                .file(.read(group, index, offset: dropped.snapshot.byteCount, byteCount: 1), .none))
        }
    }

    private mutating func readChunk(of position: Int, into effects: inout [SnapshotEffect]) {
        let transfer = transfers[position]
        let (group, index, offset) = (
            transfer.target.group, transfer.snapshot.metadata.index, transfer.sentByteCount
        )
        guard !transfer.isReading, offset < transfer.snapshot.byteCount,
            offset - transfer.acknowledgedByteCount < Self.windowCount * chunkByteCount
                + transfer.pipelinedByteCount,
            allowance.byteCount > 0, !transfer.isPaced || moveAllowance.byteCount > 0
        else { return }
        let count = min(chunkByteCount, transfer.snapshot.byteCount - offset)
        allowance.byteCount -= count
        if transfer.isPaced { moveAllowance.byteCount -= count }
        transfers[position].isReading = true
        effects.append(
            .file(
                .read(group, index, offset: offset, byteCount: count),
                .sentChunk(group, index, transfer.target.member, offset: offset)))
    }
}
