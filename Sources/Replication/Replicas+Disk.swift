import CatchUp
import Journal
import Primitives
import Sessions
import ShardState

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
            if shards[index].isSnapshotRecordOpen {
                shards[index].isSnapshotRecordOpen = false
                shards[index].snapshotOverlap = journal.logByteCount(of: shards[index].group)
            }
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
    package mutating func diskCompleted(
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
        if case .remove(.snapshot) = requestsUnderWay.removeFirst() {
            snapshots.reserve.restore(now: now.boot)
        }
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
    package mutating func segmentMade(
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
    /// much, and only those that hold more than their share.
    mutating func trimCache(using services: inout LoopServices) {
        guard !roster.due.isEmpty else { return }
        let limit = services.settings.limits.entryCacheByteCount
        let total = shards.indices.reduce(0) { $0 + shards[$1].heldByteCount }
        let share = limit / max(1, shardIndexes.count)
        for index in roster.due(orAll: total > limit) where shards[index].heldByteCount > 0 {
            if shards[index].raft.configuration.hasOneMember {
                dropEntries(of: index, downTo: 0)
            } else if total > limit, shards[index].heldByteCount > share {
                dropEntries(of: index, downTo: share / 2)
            }
        }
        for group in catchUpWindow.groups {
            let index = shardIndexes[group]
            let isBehind = index.map { shards[$0].appliedIndex < shards[$0].raft.commitIndex }
            let applied = isBehind == true ? index.map { shards[$0].appliedIndex } : nil
            catchUpWindow.release(through: applied, of: group)
        }
    }

    /// Drops a shard's oldest applied entries, until it holds no more than `byteCount`.
    private mutating func dropEntries(of index: ShardIndex, downTo byteCount: Int) {
        shards[index].heldByteCount -= shards[index].raft.evictEntries(
            through: shards[index].appliedIndex, byteCount: shards[index].heldByteCount - byteCount)
    }

    /// Tells the Raft groups what the journal has released, and the journal what their followers still need.
    mutating func retainLogs(now: Moment, absentNodes: [NodeID]) {
        guard now.boot.milliseconds(since: lastRetentionAt) >= RetentionPlan.intervalMilliseconds,
            !isStopping
        else { return }
        lastRetentionAt = now.boot
        var plan = RetentionPlan(now: now.boot)
        // A dormant shard's followers have its whole log.
        for index in roster.due where !shards[index].isRetired {
            let first =
                journal.firstStoredIndex(of: shards[index].group) ?? shards[index].raft.firstIndex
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
        journal.retain(plan.retention(in: journal), into: &diskRequests)
    }

    mutating func beginLogReads(using services: inout LoopServices) {
        while !isStopping, let range = logReader.nextRead(in: journal) {
            request(.readLog(range), .logPage, using: &services)
        }
    }

    mutating func logPageRead(_ bytes: [UInt8]?, now: Moment, using services: inout LoopServices) {
        defer { beginLogReads(using: &services) }
        let (need, outcome) = logReader.finishRead(bytes, in: journal)
        guard let index = shardIndexes[need.group] else { return }
        switch outcome {
        case .entries(let entries):
            services.statistics.entriesReadBack += entries.count
            shards[index].raft.send(
                stored: entries, to: need.follower, now: now, into: &raftEffects)
            handleRaftEffects(of: index, now: now, using: &services)
        case .outdated: services.statistics.outdatedLogReads += 1
        case .damaged(let page):
            services.statistics.damagedLogReads += 1
            shards[index].raft.storedEntriesLost(through: page.last)
            services.outbox.log(
                .error,
                "corruption or read error in \(JournalFile.segment(page.range.segment)) after offset "
                    + "\(page.range.bytes.lowerBound); a follower of group \(need.group) gets a snapshot instead"
            )
        }
    }
}
