import CatchUp
import Journal
import Primitives
import Sessions
import ShardState

extension Replicas {
    /// Closes the WAL's open batch, if it holds anything.
    mutating func flushWAL(now: Moment, using services: inout LoopServices) {
        guard wal.hasOpenRecords,
            let batch = wal.canFlush
                ? diskQueue.enqueue({ wal.flush(now: now, into: &$0) })
                : flushOverlapping(now: now, using: &services)
        else { return }
        noteRoomLeft(now: now, using: &services)
        for index in shards.indices {
            if shards[index].isSnapshotRecordOpen {
                shards[index].isSnapshotRecordOpen = false
                shards[index].snapshotOverlap = wal.logByteCount(of: shards[index].group)
            }
            guard shards[index].hasRecordsToFlush else { continue }
            shards[index].hasRecordsToFlush = false
            let blocked = DiskQueue.BlockedClient(
                batch: batch, shard: index, sequence: shards[index].raft.persistSequence)
            if wal.syncsInBackground,
                case let awaited = wal.awaitedBatch(of: shards[index].group), awaited < batch
            {
                let isEager = services.settings.fault == .periodicEntryOvertakesSync
                diskQueue.add(periodic: blocked, afterSyncOf: isEager ? 0 : awaited)
            } else {
                diskQueue.add(blocked)
            }
        }
    }

    @inline(never)
    private mutating func flushOverlapping(now: Moment, using services: inout LoopServices)
        -> UInt64?
    {
        guard let (batch, copy) = wal.flushOverlapping(now: now) else { return nil }
        services.statistics.overlappingWrites += 1
        services.outbox.add(.syncSegment(copy))
        return batch
    }

    /// The oldest open disk request is complete.
    package mutating func diskCompleted(
        _ outcome: DiskOutcome, now: Moment, using services: inout LoopServices
    ) {
        if runState.hasFailed { return }
        let duration = diskQueue.measureSync(now: now.boot)
        // A write to the page cache proves nothing about a disk whose fsync is under way.
        if duration != nil || wal.syncingSegment == nil {
            diskWatch.noteCompletion(syncNanoseconds: duration, now: now.boot)
        }
        if let duration {
            services.executor.note(.diskSync, nanoseconds: duration)
            wal.noteSyncDuration(nanoseconds: duration)
        }
        switch outcome {
        case .failed(let code, let operation):
            return failDisk(code: code, operation: operation, using: &services)
        case .full(let code, let operation):
            diskQueue.completeOldest()
            wal.headRefused(now: now)
            return diskIsFull(code: code, operation: operation, now: now, using: &services)
        case .done: break
        }
        if case .remove(.snapshot) = diskQueue.completeOldest() {
            snapshots.reserve.restore(now: now.boot)
        }
        diskQueue.enqueue { wal.completed(into: &$0) }
        releaseDurable(now: now, using: &services)
    }

    /// The fsync of a ``LoopEffect/syncSegment(_:)`` has ended.
    package mutating func segmentSynced(
        _ outcome: DiskOutcome, now: Moment, using services: inout LoopServices
    ) {
        if runState.hasFailed { return }
        if case .failed(let code, let operation) = outcome {
            return failDisk(code: code, operation: operation, using: &services)
        }
        let duration = diskQueue.enqueue {
            wal.endSegmentSync(isWritten: outcome == .done, now: now.boot, into: &$0)
        }
        if outcome == .done {
            diskQueue.noteSync(nanoseconds: duration)
            diskWatch.noteCompletion(syncNanoseconds: duration, now: now.boot)
            services.executor.note(.diskSync, nanoseconds: duration)
        }
        releaseDurable(now: now, using: &services)
    }

    /// Tells the Raft groups which of their records count now.
    @inline(__always)
    private mutating func releaseDurable(now: Moment, using services: inout LoopServices) {
        while let first = diskQueue.popBlockedClient(durableBatch: wal.durableBatch) {
            notePersisted(first, now: now, using: &services)
        }
        if wal.syncsInBackground { continueBackgroundSync(now: now, using: &services) }
        diskQueue.submit(using: &services)
    }

    /// Starts the fsync that is due, and releases the periodic entries that need none.
    @inline(never)
    mutating func continueBackgroundSync(now: Moment, using services: inout LoopServices) {
        if let sync = wal.beginBackgroundSync(now: now.boot) {
            services.outbox.add(.syncSegment(sync))
        }
        while let first = diskQueue.popPeriodicClient(
            writtenBatch: wal.writtenBatch, syncedBatch: wal.syncedBatch)
        {
            notePersisted(first, now: now, using: &services)
        }
    }

    @inline(__always)
    private mutating func notePersisted(
        _ blocked: DiskQueue.BlockedClient, now: Moment, using services: inout LoopServices
    ) {
        shards[blocked.shard].raft.persisted(
            through: blocked.sequence, now: now, into: &raftEffects)
        handleRaftEffects(of: blocked.shard, now: now, using: &services)
    }

    /// The segment that ``DiskRequest/createSegment(_:byteCount:)`` asked for is there, or could not be
    /// made.
    package mutating func segmentMade(
        _ outcome: DiskOutcome, now: Moment, using services: inout LoopServices
    ) {
        if runState.hasFailed { return }
        switch outcome {
        case .done: wal.segmentMade()
        case .full(let code, let operation):
            let isDiskFull = !DiskError(code: code, operation: operation).isOutOfDescriptors
            wal.segmentRefused(now: now, isDiskFull: isDiskFull)
            diskIsFull(code: code, operation: operation, now: now, using: &services)
        case .failed(let code, let operation):
            failDisk(code: code, operation: operation, using: &services)
        }
    }

    mutating func failDisk(code: Int32, operation: String, using services: inout LoopServices) {
        runState.fail()
        services.outbox.add(
            .stop(
                .diskFailure(
                    "\(DiskError(code: code, operation: operation)); the on-disk state is unknown"
                )))
    }

    /// Drops applied entries from memory. A shard without followers drops all of them: so the next entries
    /// use memory that is in the processor's cache. The other shards drop some once all together hold too
    /// much, and only those that hold more than their share.
    mutating func trimCache(using services: inout LoopServices) {
        let usualLimit = services.settings.limits.entryCacheByteCount
        let limit = services.connections.budget.allowance(forCacheOf: usualLimit)
        guard !roster.due.isEmpty || limit < usualLimit else { return }
        let total = shards.indices.reduce(0) { $0 + shards[$1].heldByteCount }
        let share = limit / max(1, shardIndexes.count)
        for index in roster.due(orAll: total > limit) where shards[index].heldByteCount > 0 {
            if shards[index].raft.configuration.hasOneMember {
                dropEntries(of: index, downTo: 0)
            } else if total > limit, shards[index].heldByteCount > share {
                dropEntries(of: index, downTo: share / 2)
            }
        }
        releaseCatchUpWindow()
    }

    /// Drops a shard's oldest applied entries, until it holds no more than `byteCount`.
    private mutating func dropEntries(of index: ShardIndex, downTo byteCount: Int) {
        shards[index].heldByteCount -= shards[index].raft.evictEntries(
            through: shards[index].appliedIndex, byteCount: shards[index].heldByteCount - byteCount)
    }

    /// Tells the Raft groups what the WAL has released, and the WAL what their followers still need.
    mutating func retainLogs(now: Moment, absentNodes: [NodeID]) {
        guard !runState.isStopping, timers.takeRetention(now: now.boot) else { return }
        var plan = RetentionPlan(now: now.boot)
        // A dormant shard's followers have its whole log.
        for index in roster.due where !shards[index].isRetired {
            let first =
                wal.firstStoredIndex(of: shards[index].group) ?? shards[index].raft.firstIndex
            shards[index].raft.storedEntriesLost(through: first.previous)
            if shards[index].isLeader {
                plan.add(
                    shards[index].raft, snapshot: shards[index].storedSnapshot,
                    sender: snapshots.sender)
            } else if absentNodes.contains(where: { node in
                shards[index].raft.configuration.voters.contains { $0.node == node }
            }) {
                plan.addStandby(shards[index].group, snapshot: shards[index].storedSnapshot)
            }
        }
        diskQueue.enqueue { wal.retain(plan.retention(in: wal), into: &$0) }
    }

    mutating func beginLogReads(using services: inout LoopServices) {
        while !runState.isStopping, let range = logReader.nextRead(in: wal) {
            request(.readLog(range), .logPage, using: &services)
        }
    }

    mutating func logPageRead(_ bytes: [UInt8]?, now: Moment, using services: inout LoopServices) {
        defer { beginLogReads(using: &services) }
        let (need, outcome) = logReader.finishRead(bytes, in: wal)
        guard let index = shardIndexes[need.group] else { return }
        switch outcome {
        case .entries(let entries):
            services.statistics.entriesReadBack += entries.count
            shards[index].raft.send(
                stored: entries, to: need.follower, now: now, into: &raftEffects)
            handleRaftEffects(of: index, now: now, using: &services)
        case .outdated: services.statistics.outdatedLogReads += 1
        case .corrupt(let page):
            services.statistics.corruptLogReads += 1
            shards[index].raft.storedEntriesLost(through: page.last)
            services.outbox.log(
                .error,
                "corruption or read error in \(WALFile.segment(page.range.segment)) after offset "
                    + "\(page.range.bytes.lowerBound); a follower of group \(need.group) gets a snapshot instead"
            )
        }
    }
}
