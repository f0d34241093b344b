import CatchUp
import Commands
import Journal
import Primitives
import Sessions
import ShardState

/// The snapshots that clients copy for a backup: the file as it lies on the node's disk, a part for each request.
struct SnapshotCopies: Sendable {
    /// A snapshot that a client waits for.
    struct Wanted: Sendable {
        var group: GroupID
        /// An entry that it must hold.
        var least: LogIndex
        var lastAskedAt: Instant
    }

    /// A snapshot that a client reads. The file stays open, and readable when a later one has replaced it.
    struct Copy: Sendable {
        var group: GroupID
        var snapshot: StoredSnapshot
        var check: SnapshotCheck
        var lastAskedAt: Instant
    }

    /// One for each group at most.
    var wanted: [Wanted] = []
    var copies: [Copy] = []
    var pins = SnapshotPins()
    /// How many parts are being read from the disk, for clients that may have gone.
    var readCount = 0

    /// Whether a client waits for a snapshot that can be taken now that `applied` is applied.
    func wantSnapshot(of group: GroupID, at applied: LogIndex) -> Bool {
        wanted.contains { $0.group == group && $0.least <= applied }
    }

    /// Where several clients wait, the one comes first that needs the least; the others ask again.
    mutating func want(_ group: GroupID, _ least: LogIndex, now: Instant) {
        guard let position = wanted.firstIndex(where: { $0.group == group }) else {
            return wanted.append(Wanted(group: group, least: least, lastAskedAt: now))
        }
        guard least <= wanted[position].least else { return }
        wanted[position] = Wanted(group: group, least: least, lastAskedAt: now)
    }

    func index(of group: GroupID, _ index: LogIndex) -> Int? {
        copies.firstIndex { $0.group == group && $0.snapshot.metadata.index == index }
    }
}

extension Replicas {
    /// The last entry that a client may have seen the effects of: a snapshot for a backup must hold it. Of an entry that
    /// takes several turns, some writes may be acknowledged already.
    package func lastSeenIndex(of shard: ShardIndex) -> LogIndex {
        isPartlyApplied(shard) ? shards[shard].appliedIndex.next : shards[shard].appliedIndex
    }

    /// Answers a part of a snapshot of the shard, or null while that is to be taken.
    ///
    /// This node need not lead the shard. At file offset 0, `index` is an entry that the snapshot must hold; else the snapshot's own.
    package mutating func readSnapshot(
        of shard: ShardIndex, _ index: LogIndex, offset: Int, for requester: Requester, now: Moment,
        using services: inout LoopServices
    ) -> Disposition {
        let group = shards[shard].group
        let pin = copies.pins.renew(group, index, now: now.boot)
        if let pin, pin.stored == nil { return answerLater(requester, using: &services) }
        if offset == 0, copies.index(of: group, index) == nil {
            // The client would take the snapshot for one of all the slots that the shard had at `index`.
            if pin == nil, index < shards[shard].slotsSince, hasSplit(shard, by: services.cluster) {
                return services.refuse(requester, CommandError(snapshotGone))
            }
            guard let stored = pin?.stored ?? shards[shard].storedSnapshot,
                stored.metadata.index >= index
            else {
                return wantSnapshot(
                    of: group, index, for: requester, now: now, using: &services)
            }
            copies.wanted.removeAll { $0.group == group && $0.least <= stored.metadata.index }
            if copies.index(of: group, stored.metadata.index) == nil {
                copies.copies.append(
                    SnapshotCopies.Copy(
                        group: group, snapshot: stored, check: SnapshotCheck(stored),
                        lastAskedAt: now.boot))
            }
            return read(stored.metadata.index, 0, of: group, for: requester, now, &services)
        }
        return read(index, offset, of: group, for: requester, now, &services)
    }

    private mutating func wantSnapshot(
        of group: GroupID, _ least: LogIndex, for requester: Requester, now: Moment,
        using services: inout LoopServices
    ) -> Disposition {
        // Wanted all the same: only another snapshot shows whether there is room again.
        copies.want(group, least, now: now.boot)
        if diskWatch.isSnapshotRefused {
            return services.refuse(
                requester, CommandError("ERR the node's disk has no room for a snapshot"))
        }
        return answerLater(requester, using: &services)
    }

    /// Has the client ask again.
    private func answerLater(
        _ requester: Requester, using services: inout LoopServices
    ) -> Disposition {
        let reply = services.connections.beginReply(to: requester)
        services.connections.writer.null()
        services.endReply(reply)
        return .executed
    }

    /// Asks the disk for a part of a snapshot that is being copied.
    private mutating func read(
        _ index: LogIndex, _ offset: Int, of group: GroupID, for requester: Requester,
        _ now: Moment, _ services: inout LoopServices
    ) -> Disposition {
        guard let position = copies.index(of: group, index),
            offset < copies.copies[position].snapshot.byteCount
        else { return services.refuse(requester, CommandError(snapshotGone)) }
        copies.copies[position].lastAskedAt = now.boot
        guard copies.readCount < readLimit else { return answerLater(requester, using: &services) }
        copies.readCount += 1
        let rest = copies.copies[position].snapshot.byteCount - offset
        // A file is closed when there is less than was asked for.
        let byteCount = min(services.settings.snapshotChunkByteCount, rest + 1)
        let ticket = services.connections.reserveReply(for: requester)
        request(
            .read(group, index, offset: offset, byteCount: byteCount),
            .copiedPart(group, index, offset: offset, ticket), using: &services)
        return .accepted
    }

    /// A part has been read and can be answered; `bytes` is `nil` when the file is gone.
    mutating func partRead(
        of group: GroupID, _ index: LogIndex, offset: Int, _ bytes: [UInt8]?,
        for ticket: ReplyTicket, now: Moment, using services: inout LoopServices
    ) {
        copies.readCount -= 1
        guard let position = copies.index(of: group, index) else {
            return services.fail(ticket, snapshotGone)
        }
        guard let bytes else {
            dropPins(unreadable: .snapshot(group, index), now: now)
            copies.copies.remove(at: position)
            return services.fail(ticket, snapshotGone)
        }
        let total = copies.copies[position].snapshot.byteCount
        do throws(DecodingFailure) {
            try copies.copies[position].check.take(
                bytes, at: offset,
                byteCount: min(services.settings.snapshotChunkByteCount, total - offset))
        } catch {
            copies.copies.remove(at: position)
            dropPins(unreadable: .snapshot(group, index), now: now)
            renewSnapshot(of: group, index, because: error, now: now, using: &services)
            return services.fail(ticket, snapshotGone)
        }
        if offset + bytes.count == total {
            copies.pins.release(group, index)
            diskQueue.enqueue { wal.hold(copies.pins.files, into: &$0) }
        }
        let reply = services.connections.beginReply(ticket)
        services.connections.writer.array(3)
        services.connections.writer.integer(Int(clamping: index.rawValue))
        services.connections.writer.integer(total)
        services.connections.writer.bulk(bytes)
        services.endReply(reply)
    }

    /// Forgets the copies of clients that have stopped asking.
    mutating func dropStaleCopies(now: Moment, using services: inout LoopServices) {
        func isStale(_ lastAskedAt: Instant) -> Bool {
            now.boot.milliseconds(since: lastAskedAt) > staleMilliseconds
        }
        dropPins(now: now)
        copies.wanted.removeAll { isStale($0.lastAskedAt) }
        if copies.copies.contains(where: { isStale($0.lastAskedAt) }) {
            dropCopies(using: &services) { isStale($0.lastAskedAt) }
        }
    }

    /// Drops the pins that have expired or lost their file, and with `needsSpace` those that keep a superseded one.
    mutating func dropPins(needsSpace: Bool = false, unreadable: WALFile? = nil, now: Moment) {
        guard !copies.pins.isEmpty else { return }
        var pins = copies.pins
        pins.remove(now: now.boot) { pin in
            guard let shard = shardIndexes[pin.group], unreadable != .snapshot(pin.group, pin.index)
            else { return true }
            guard pin.stored != nil else {
                return !snapshots.writers.willFinish(pin.group, pin.index)
            }
            return needsSpace && shards[shard].storedSnapshot?.metadata.index != pin.index
        }
        copies.pins = pins
        diskQueue.enqueue { wal.hold(pins.files, into: &$0) }
    }

    /// Forgets copies and closes their files: one that a later snapshot has replaced takes room on the disk until then.
    mutating func dropCopies(
        using services: inout LoopServices,
        where isDropped: (SnapshotCopies.Copy) -> Bool = { _ in true }
    ) {
        for copy in copies.copies where isDropped(copy) {
            request(
                .read(
                    copy.group, copy.snapshot.metadata.index, offset: copy.snapshot.byteCount,
                    byteCount: 1),
                .none, using: &services)
        }
        copies.copies.removeAll(where: isDropped)
    }
}

private let staleMilliseconds = 30_000
/// Parts that may be read at a time, for all clients: each takes memory until it is sent.
private let readLimit = 8
private let snapshotGone =
    "NOSNAPSHOT it is not here, or not any more: ask for the shard with BACKUP.SHARD again"
