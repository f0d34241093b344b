import Journal
import Primitives
import Consensus

/// A Raft group that has records in a batch of the journal, and is told when that is durable.
struct UnsettledPersistence: Sendable {
    var batch: UInt64
    var shard: ShardIndex
    /// What the group's ``RaftGroup/persistSequence`` was when the batch was closed.
    var sequence: UInt64
}

extension Replicas {
    /// Closes the journal's open batch, if it holds anything.
    mutating func flushJournal(now: Moment, using services: inout LoopServices) {
        guard journal.hasOpenRecords, let batch = journal.flush(now: now, into: &diskRequests)
        else { return }
        noteRoomLeft(now: now, using: &services)
        for index in shards.indices {
            if shards[index].snapshotState == .recorded { shards[index].snapshotState = .none }
            guard shards[index].hasRecordsToFlush else { continue }
            shards[index].hasRecordsToFlush = false
            unsettled.append(
                UnsettledPersistence(
                    batch: batch, shard: index, sequence: shards[index].raft.persistSequence))
        }
    }

    mutating func emitDiskRequests(using services: inout LoopServices) {
        guard !diskRequests.isEmpty else { return }
        diskRequests.reverse()
        while let request = diskRequests.popLast() {
            requestsUnderWay.append(request)
            diskRequestsBegan.append(services.executor.present.boot)
            services.outbox.add(.disk(request))
        }
    }

    /// The oldest open disk request is complete.
    mutating func diskCompleted(
        _ outcome: DiskOutcome, now: Moment, using services: inout LoopServices
    ) {
        if hasFailed { return }
        diskWatch.lastProgress = now.boot
        noteDiskLatency(now: now, using: &services)
        switch outcome {
        case .failed(let code, let operation):
            return failDisk(code: code, operation: operation, using: &services)
        case .full(let code, let operation):
            requestsUnderWay.removeFirst()
            journal.headRefused(now: now)
            return diskIsFull(code: code, operation: operation, now: now, using: &services)
        case .done: break
        }
        requestsUnderWay.removeFirst()
        journal.completed(into: &diskRequests)
        while let first = unsettled.first, first.batch <= journal.durableBatch {
            unsettled.removeFirst()
            shards[first.shard].raft.persisted(
                through: first.sequence, now: now, into: &raftEffects)
            handleRaftEffects(of: first.shard, now: now, using: &services)
        }
        emitDiskRequests(using: &services)
    }

    /// Notes how long the oldest request took, if it was to make something durable.
    private mutating func noteDiskLatency(now: Moment, using services: inout LoopServices) {
        guard let began = diskRequestsBegan.popFirst(), let request = requestsUnderWay.first
        else { return }
        switch request {
        case .write(_, _, _, sync: true), .sync:
            let duration = now.boot.nanoseconds(since: began)
            diskLatency.add(nanoseconds: duration)
            diskWatch.note(milliseconds: Int(duration / 1_000_000), now: now.boot)
            services.executor.note(.diskSync, nanoseconds: duration)
        case .write, .createSegment, .recycleSegment, .trim, .writeHead, .remove: break
        }
    }

    /// The segment that ``DiskRequest/createSegment(_:byteCount:)`` asked for is there, or could not be
    /// made.
    mutating func segmentMade(
        _ outcome: DiskOutcome, now: Moment, using services: inout LoopServices
    ) {
        if hasFailed { return }
        switch outcome {
        case .done: journal.segmentMade()
        case .full(let code, let operation):
            let isDiskFull = !DiskError(code: code, operation: operation).isOutOfDescriptors
            journal.segmentRefused(now: now, isDiskFull: isDiskFull)
            diskIsFull(code: code, operation: operation, now: now, using: &services)
        case .failed(let code, let operation):
            failDisk(code: code, operation: operation, using: &services)
        }
    }

    mutating func failDisk(code: Int32, operation: String, using services: inout LoopServices) {
        hasFailed = true
        services.outbox.add(
            .stop(
                .diskFailure(
                    "\(DiskError(code: code, operation: operation)); the on-disk state is unknown"
                )))
    }

    /// Drops applied entries from memory. A shard without followers drops all of them: so the next entries
    /// use memory that is in the processor's cache. The other shards drop some once all together hold too
    /// much, and only those that hold more than their share. Entries behind a snapshot that is being sent are
    /// kept longer, or the follower would need another snapshot as soon as it has this one.
    mutating func trimCache(using services: inout LoopServices) {
        let total = shards.indices.reduce(0) { $0 + shards[$1].heldByteCount }
        let share = services.settings.limits.entryCacheByteCount / max(1, shardIndexes.count)
        for index in shards.indices where shards[index].heldByteCount > 0 {
            if shards[index].raft.configuration.hasOneMember {
                dropEntries(of: index, through: shards[index].appliedIndex, downTo: 0)
            } else if total > services.settings.limits.entryCacheByteCount,
                shards[index].heldByteCount > share
            {
                let end =
                    total > services.settings.limits.entryCacheByteCount * transferCacheFactor
                    ? shards[index].appliedIndex : lastEntryToDrop(of: index)
                dropEntries(of: index, through: end, downTo: share / 2)
            }
        }
    }

    /// Drops a shard's oldest entries up to `end`, until it holds no more than `byteCount`.
    private mutating func dropEntries(
        of index: ShardIndex, through end: LogIndex, downTo byteCount: Int
    ) {
        shards[index].heldByteCount -= shards[index].raft.forgetEntries(
            through: end, byteCount: shards[index].heldByteCount - byteCount)
    }

    /// The last applied entry that may be dropped. Later ones are needed by followers that are being sent a
    /// snapshot, or have just got one.
    private func lastEntryToDrop(of index: ShardIndex) -> LogIndex {
        let group = shards[index].group
        var last = shards[index].appliedIndex
        for transfer in transfers.outgoing where transfer.group == group {
            last = min(last, transfer.snapshot.metadata.index)
        }
        let isWaitedFor = transfers.waiting.contains { $0.group == group }
        if isWaitedFor, let taking, taking.group == group {
            last = min(last, taking.metadata.index)
        }
        for follower in shards[index].raft.progress
        where transfers.isCatchingUp(follower.member, in: group, at: follower.match) {
            last = min(last, follower.match)
        }
        return last
    }
}

/// While a snapshot is being sent, entries may take this many times their usual memory.
private let transferCacheFactor = 4
