import Commands
import Consensus
import Journal
import Primitives
import Sessions
import ShardState

/// What a loop does while its disk is full or hangs: it hands its leaderships over to nodes whose disks work,
/// takes no entries that it can't store, and goes on serving reads.
extension Replicas {
    /// What keeps this loop's replicas from taking in entries.
    package var impairment: ReplicaImpairment {
        if diskWatch.isStalled { return .stalled }
        return wal.lacksRoom ? .noRoom : .none
    }

    // MARK: Watching

    /// The disk had no room for something that the WAL needs, or the process no file descriptor.
    mutating func diskIsFull(
        code: Int32, operation: String, now: Moment, using services: inout LoopServices
    ) {
        let refusal = DiskError(code: code, operation: operation)
        diskWatch.note(refusal)
        updateImpairment(now: now, using: &services)
        if wal.needsReserve, !refusal.isOutOfDescriptors {
            giveReserve(byteCount: wal.makeshiftByteCount, using: &services)
        }
    }

    /// The disk has no room for the oldest request, which is tried again until there is; with code 0 it has.
    package mutating func noteRefusalOfWrite(
        code: Int32, now: Moment, using services: inout LoopServices
    ) {
        guard code != 0, let request = diskQueue.oldest else {
            return wal.isWriteRefused = false
        }
        if !wal.isWriteRefused {
            wal.isWriteRefused = true
            diskIsFull(code: code, operation: request.summary, now: now, using: &services)
        }
        giveReserve(byteCount: request.byteCount, using: &services)
    }

    /// A batch has been written: there may be little room left.
    mutating func noteRoomLeft(now: Moment, using services: inout LoopServices) {
        if diskWatch.isNearlyFull { updateImpairment(now: now, using: &services) }
    }

    /// Lets time pass.
    mutating func watchDisk(now: Moment, using services: inout LoopServices) {
        diskWatch.checkStall(
            of: diskQueue.oldest ?? wal.syncingSegment.map { .sync(segment: $0) },
            isWriteRefused: wal.isWriteRefused, now: now.boot,
            using: &services)
        updateImpairment(now: now, using: &services)
    }

    /// Tells the Raft groups what is wrong with the disk, and hands their leaderships over to nodes whose
    /// disks work.
    private mutating func updateImpairment(now: Moment, using services: inout LoopServices) {
        diskWatch.checkSpace(
            isFull: wal.isFull, lacksRoom: wal.lacksRoom, now: now.boot, using: &services)
        let impairment = impairment
        for index in roster.due where !shards[index].isRetired {
            let impairment =
                impairment == .none && shards[index].isHalted
                ? ReplicaImpairment.halted : impairment
            guard shards[index].raft.impairment != impairment else { continue }
            shards[index].raft.impairment = impairment
            shards[index].hasNews = true
            shards[index].viewTurn = 0
            diskWatch.requestHandover(now: now.boot)
        }
        guard diskWatch.isHandoverDue(now: now.boot), wal.isOpen,
            roster.due.contains(where: { shards[$0].raft.impairment != .none })
        else { return }
        diskWatch.noteHandover(now: now.boot)
        for index in shards.indices
        where shards[index].raft.impairment != .none && !shards[index].raft.isTransferring {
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
        guard !wal.isOpen, let refusal = diskWatch.refusal else { return .loading }
        return CommandError(
            "LOADING the node has just started, and can't begin its log: \(refusal.reason)")
    }

    /// Whether to ignore a message, as if it were lost on the way: its entries would take the room that is
    /// kept for votes. The leader sends it again.
    func hasNoRoom(
        for message: RaftMessage, _ index: ShardIndex, using services: borrowing LoopServices
    ) -> Bool {
        guard case .append(let append) = message.body,
            !wal.hasRoomForEntries || isFilledUp(index, using: services)
        else { return false }
        // Until the log reaches a script's grant, its shard can't take the snapshot that frees disk space.
        return shards[index].offload?.waiting == nil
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
        guard wal.awaitsRoom || wal.isWriteRefused else { return }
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
