import Commands
import Consensus
import DequeModule
import Journal
import Primitives
import Sessions
import ShardState

/// What a loop does while its disk is full or hangs: it hands its leaderships over to nodes whose disks work,
/// takes no entries that it can't store, and goes on serving reads.
extension Replicas {
    /// What keeps this loop's replicas from taking in entries.
    package var hindrance: Hindrance {
        if diskWatch.stalledSince != nil { return .stalled }
        return journal.lacksRoom ? .noRoom : .none
    }

    // MARK: Watching

    /// The disk had no room for something that the journal needs, or the process no file descriptor.
    mutating func diskIsFull(
        code: Int32, operation: String, now: Moment, using services: inout LoopServices
    ) {
        let refusal = DiskError(code: code, operation: operation)
        diskWatch.refusal = refusal
        watchRoom(now: now, using: &services)
        updateHindrance(now: now, using: &services)
        if journal.needsReserve, !refusal.isOutOfDescriptors {
            giveReserve(byteCount: journal.makeshiftByteCount, using: &services)
        }
    }

    /// The disk has no room for the oldest request, which is tried again until there is; with code 0 it has.
    package mutating func noteRefusalOfWrite(
        code: Int32, now: Moment, using services: inout LoopServices
    ) {
        guard code != 0, let request = requestsUnderWay.first else {
            return journal.isWriteRefused = false
        }
        if !journal.isWriteRefused {
            journal.isWriteRefused = true
            diskIsFull(code: code, operation: request.summary, now: now, using: &services)
        }
        giveReserve(byteCount: request.byteCount, using: &services)
    }

    /// A batch has been written: there may be little room left.
    mutating func noteRoomLeft(now: Moment, using services: inout LoopServices) {
        guard diskWatch.refusal != nil, diskWatch.fullSince == nil else { return }
        watchRoom(now: now, using: &services)
        updateHindrance(now: now, using: &services)
    }

    /// Notes whether the log has room. The rest of the present segment may be enough until an older one is
    /// free: the disk counts as full only when it is not.
    private mutating func watchRoom(now: Moment, using services: inout LoopServices) {
        if !journal.isFull { diskWatch.refusal = nil }
        if let since = diskWatch.fullSince, !journal.lacksRoom {
            diskWatch.fullSince = nil
            let time = now.boot.milliseconds(since: since)
            services.outbox.log(.info, "the WAL is writable again after \(time) ms")
        } else if let refusal = diskWatch.refusal, diskWatch.fullSince == nil, journal.lacksRoom {
            diskWatch.fullSince = now.boot
            if !refusal.isOutOfDescriptors { services.statistics.fullDisks += 1 }
            let what =
                refusal.isOutOfDescriptors
                ? "the WAL is waiting for a file descriptor" : "the disk is full"
            services.outbox.log(
                .warning,
                "\(what): \(refusal); leadership moves to nodes with free space, and writes are refused if there "
                    + "are none")
        }
    }

    /// Lets time pass.
    mutating func watchDisk(now: Moment, using services: inout LoopServices) {
        // A process that was stopped for a while has not heard yet what the disk completed meanwhile.
        let isLate =
            now.boot.milliseconds(since: diskWatch.lastTick) > services.settings.raft
            .electionMilliseconds
            / 2
        diskWatch.lastTick = now.boot
        if isLate || requestsUnderWay.isEmpty || journal.isWriteRefused {
            diskWatch.lastProgress = now.boot
        }
        let quiet = now.boot.milliseconds(since: diskWatch.lastProgress)
        var limit = stallLimit(services)
        if quiet >= limit {
            // A busy disk, which others may use too, has such a moment now and then. There is nothing to gain from another
            // leader then.
            let usual = diskWatch.usualMilliseconds(now: now.boot)
            limit += min(busyDiskFactor * usual, services.settings.raft.electionMilliseconds)
        }
        if quiet >= limit, diskWatch.stalledSince == nil {
            diskWatch.stalledSince = diskWatch.lastProgress
            if !diskWatch.isOutOfDescriptors { services.statistics.hungDisks += 1 }
            let who =
                diskWatch.isOutOfDescriptors
                ? "the WAL is waiting for a file descriptor" : "the disk is stalled"
            let what = requestsUnderWay.first.map(\.summary) ?? ""
            services.outbox.log(
                .warning,
                "\(who): \(what) has taken \(quiet) ms so far; transferring leadership")
        } else if quiet < limit, let since = diskWatch.stalledSince {
            diskWatch.stalledSince = nil
            let time = now.boot.milliseconds(since: since)
            services.outbox.log(.info, "the disk recovered after \(time) ms")
        }
        watchRoom(now: now, using: &services)
        updateHindrance(now: now, using: &services)
    }

    /// How long the oldest request may take: an election timeout, and the time in which a slow disk writes
    /// its bytes.
    private func stallLimit(_ services: borrowing LoopServices) -> Int {
        services.settings.raft.electionMilliseconds
            + (requestsUnderWay.first?.byteCount ?? 0) / slowDiskBytesPerMillisecond
    }

    /// Tells the Raft groups what is wrong with the disk, and hands their leaderships over to nodes whose
    /// disks work.
    private mutating func updateHindrance(now: Moment, using services: inout LoopServices) {
        let hindrance = hindrance
        for index in roster.due where !shards[index].isRetired {
            let hindrance =
                hindrance == .none && shards[index].isHalted ? Hindrance.halted : hindrance
            guard shards[index].raft.hindrance != hindrance else { continue }
            shards[index].raft.hindrance = hindrance
            shards[index].hasNews = true
            shards[index].viewTurn = 0
            diskWatch.nextHandoverAt = now.boot
        }
        guard now.boot >= diskWatch.nextHandoverAt, journal.isOpen,
            roster.due.contains(where: { shards[$0].raft.hindrance != .none })
        else { return }
        diskWatch.nextHandoverAt = now.boot.advanced(milliseconds: handoverMilliseconds)
        for index in shards.indices
        where shards[index].raft.hindrance != .none && !shards[index].raft.isTransferring {
            guard let successor = shards[index].raft.successor(now: now) else { continue }
            services.statistics.handovers += 1
            _ = shards[index].raft.transferLeadership(
                to: successor.replica, now: now, into: &raftEffects)
            handleRaftEffects(of: index, now: now, using: &services)
        }
    }

    // MARK: Refusing

    /// Why a node that has just started doesn't serve a request.
    package var startError: CommandError {
        guard !journal.isOpen, let refusal = diskWatch.refusal else { return .loading }
        return CommandError(
            "LOADING the node has just started, and can't begin its log: \(refusal.reason)")
    }

    /// Whether to ignore a message, as if it were lost on the way: its entries would take the room that is
    /// kept for votes. The leader sends it again.
    func hasNoRoom(
        for message: RaftMessage, _ index: ShardIndex, using services: borrowing LoopServices
    ) -> Bool {
        guard case .append(let append) = message.body,
            !journal.hasRoomForEntries || isFilledUp(index, using: services)
        else { return false }
        // Until the log reaches a script's grant, its shard can't take the snapshot that frees disk space.
        return shards[index].loan?.waiting == nil
            && append.entries.contains { $0.kind == .command }
    }

    /// The error for a write when no majority has room for it.
    var noRoomError: String {
        let reason = diskWatch.refusal?.reason ?? "No space left on device, on too many nodes"
        return "MISCONF Errors writing to the journal: \(reason). Writes are refused until there "
            + "is room; reads go on."
    }

    /// Refuses the requests that were accepted before the disk was full and can't become an entry: they were
    /// not done.
    mutating func refuseStuckBatches(using services: inout LoopServices) {
        guard journal.awaitsRoom || journal.isWriteRefused else { return }
        for index in shards.indices { refuseLongRequest(of: index, using: &services) }
        // Not while older batches are open: their operations would count as decided too.
        for index in shards.indices
        where !shards[index].open.isEmpty && shards[index].oldestProposed == nil
            && !shards[index].raft.isTransferring
        {
            // Without its end, a cancelled wait would take an element once there is disk space again.
            let endsOfWaits = shards[index].openCommands(of: .endWait)
            let batch = shards[index].takeOpen()
            services.countMirror.forget(shards[index].group)
            for bytes in endsOfWaits {
                appendCommand(bytes.span, at: .none, kind: .endWait, to: index, using: &services)
            }
            for operation in batch.operations {
                if operation.gather != 0 {
                    add(.shardFailed(gather: operation.gather, noRoomError, mayBeDone: false))
                } else {
                    services.statistics.diskRefusals += 1
                    services.fail(operation.ticket, noRoomError)
                }
            }
            shards[index].resolve(through: batch.lastOperation)
        }
    }
}

extension DiskRequest {
    /// The request in words, for the log.
    fileprivate var summary: String {
        switch self {
        case .createSegment(let number, _): "to begin \(JournalFile.segment(number))"
        case .recycleSegment(let number, _): "to rename \(JournalFile.segment(number))"
        case .write(let number, let offset, let bytes, let sync):
            "to write \(bytes.count) bytes to \(JournalFile.segment(number)) at \(offset)"
                + (sync ? " and sync it" : "")
        case .sync(let number): "to sync \(JournalFile.segment(number))"
        case .trim(let number, _): "to give back the end of \(JournalFile.segment(number))"
        case .writeHead: "to write \(JournalFile.head)"
        case .remove(let file): "to remove \(file)"
        }
    }

    fileprivate var byteCount: Int {
        switch self {
        case .write(_, _, let bytes, _): bytes.count
        // The folder may need another block for the new name.
        case .recycleSegment: 4096
        case .createSegment, .sync, .trim, .writeHead, .remove: 0
        }
    }
}

/// A disk that writes more slowly than this counts as hung: 32 MiB a second.
private let slowDiskBytesPerMillisecond = 32 << 10
/// By how many times what a sync usually takes a hung disk is recognized later.
private let busyDiskFactor = 16
/// How long until a leadership that no other node has taken is offered again.
private let handoverMilliseconds = 500

/// What a loop knows of the state of its disk.
package struct DiskWatch: Sendable {
    /// When the disk last completed something, or had nothing to do.
    var lastProgress: Instant
    var lastTick: Instant
    /// What the journal needed and the disk had no room for, or the process no file descriptor.
    package var refusal: DiskError?
    /// Whether the process has no file descriptor left. A request that takes long may then wait for one.
    package var isOutOfDescriptors = false
    /// Since when there has been no room for entries, or the disk has done nothing.
    var fullSince: Instant?
    var stalledSince: Instant?
    /// When leaderships that could not be handed over are looked at again.
    var nextHandoverAt = Instant.zero
    /// Whether there was no room for the last snapshot.
    package var isSnapshotRefused = false
    var snapshotRetryAt = Instant.zero

    /// When the disk made something durable lately, and how many milliseconds that took.
    private var lately: Deque<(at: Instant, milliseconds: Int)> = []

    package init(now: Instant) {
        lastProgress = now
        lastTick = now
    }

    package mutating func note(milliseconds: Int, now: Instant) {
        if lately.count == 64 { lately.removeFirst() }
        lately.append((now, milliseconds))
    }

    /// Three of four of the last 64 took no longer; 0 where they are not of the last ten seconds: a few say little.
    func usualMilliseconds(now: Instant) -> Int {
        guard lately.count == 64, let first = lately.first,
            now.milliseconds(since: first.at) <= 10_000
        else { return 0 }
        return lately.map(\.milliseconds).upperQuartile
    }
}

/// A disk operation that failed.
package struct DiskError: Equatable, Sendable, CustomStringConvertible {
    /// The system's error number.
    var code: Int32
    /// What was tried, and on which file.
    var operation: String

    /// Whether the process or the machine had no file descriptor left. Nothing is wrong with the disk then.
    package var isOutOfDescriptors: Bool { code == 23 || code == 24 }

    /// What the system says of the number.
    var reason: String {
        switch code {
        case 5: "Input/output error"
        case 23: "Too many open files in system"
        case 24: "Too many open files"
        case 28: "No space left on device"
        case 30: "Read-only file system"
        case 122: "Disk quota exceeded"
        default: "error \(code)"
        }
    }

    package var description: String { "\(operation): \(reason) (error \(code))" }
}
