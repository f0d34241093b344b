import Commands
import Keyspace
import NodeProtocol
import Primitives
import Sessions
import ShardState
import Telemetry

/// What the replicas report: to the control plane, and for `INFO` and the metrics.
extension Replicas {
    /// Reports the groups that changed, and once a second all of them, to the control plane; more often after the start, when
    /// the control plane waits for them to catch up.
    package mutating func reportStatus(now: Moment, using services: inout LoopServices) {
        let isFull = timers.takeStatus(now: now.boot)
        var reports: [GroupStatus] = []
        if let replicas = retired.takeReport(isFull: isFull, by: services.cluster) {
            services.outbox.post(.quarantines(replicas), to: .controlPlane)
        }
        if isFull {
            services.outbox.post(
                .condition(
                    diskMilliseconds: diskWatch.usualMilliseconds(now: now.boot),
                    memory: memoryUse(now: now.boot, services.statistics)), to: .controlPlane)
        }
        for index in roster.due(orAll: isFull)
        where (isFull || shards[index].hasNews) && !shards[index].isRetired {
            let kept =
                exchange(&shards[index].hasNews, with: false)
                ? nil : roster[figuresOf: index]?.status
            let status = kept ?? status(of: index, now: now)
            if kept == nil { roster[figuresOf: index]?.status = status }
            reports.append(status)
        }
        guard !reports.isEmpty else { return }
        services.outbox.post(.groupStatus(reports), to: .controlPlane)
        for loop in 0..<services.settings.loopCount where loop != services.settings.loopIndex {
            services.outbox.post(.groupStatus(reports), to: .loop(loop))
        }
    }

    /// Where the log takes long to begin: tells the control plane how far the replicas are, and what is wrong with the disk.
    /// Otherwise the node would count as ready, by what other nodes say of its shards.
    package mutating func reportClosedLog(now: Moment, using services: inout LoopServices) {
        guard timers.takeClosedLogStatus(now: now.boot) else { return }
        let reports = shards.indices.filter { !shards[$0].isRetired }.map {
            status(of: $0, now: now)
        }
        if !reports.isEmpty { services.outbox.post(.groupStatus(reports), to: .controlPlane) }
    }

    private func status(of index: ShardIndex, now: Moment) -> GroupStatus {
        let state = shards[index].summary
        var status = GroupStatus(
            group: shards[index].group, replica: shards[index].replica,
            term: shards[index].raft.term,
            leader: shards[index].raft.leader, isLeader: shards[index].isLeader,
            commitIndex: shards[index].raft.commitIndex, appliedIndex: shards[index].appliedIndex,
            lastIndex: shards[index].raft.lastIndex, keyCount: state.keyCount,
            featureVersion: state.featureVersion,
            configuration: shards[index].raft.configuration,
            isSettled: !shards[index].raft.isChangingConfiguration,
            impairment: shards[index].raft.impairment,
            followers: shards[index].isLeader
                ? shards[index].raft.progress.map {
                    FollowerStatus(
                        member: $0.member, matchIndex: $0.match,
                        lastHeardMilliseconds: now.boot.milliseconds(since: $0.lastHeard),
                        impairment: $0.impairment, hasApplyBacklog: $0.hasApplyBacklog,
                        hasCurrentTerm: $0.hasCurrentTerm)
                } : [])
        status.byteCount = state.memoryByteCount
        if shards[index].isLeader, !isSplitting(index), let machine = shards[index].machine {
            status.halves = splits.halves(
                of: index, machine, byteCount: status.byteCount, seed: views.turn)
        }
        status.lastTerm = shards[index].raft.lastTerm
        status.requestCount = state.requestCount
        status.isBusy = shards[index].offload != nil && !shards[index].raft.hasApplyBacklog
        status.copiedPercent = copiedPercent(of: status)
        status.snapshotProgress = snapshotProgress(of: index)
        return status
    }

    private func snapshotProgress(of index: ShardIndex) -> CatchUpProgress? {
        let group = shards[index].group
        if let received = snapshots.receiver.progress(of: group) {
            return CatchUpProgress(
                .receivingSnapshot, done: received.doneByteCount, total: received.byteCount)
        }
        return snapshots.loader.progress(of: group).map {
            CatchUpProgress(.loadingSnapshots, done: $0.doneByteCount, total: $0.byteCount)
        }
    }

    /// A learner gets a snapshot, or else the whole log.
    private func copiedPercent(of status: GroupStatus) -> Int {
        guard let learner = status.configuration.learners.first else { return 0 }
        if let sent = snapshots.sender.progress(of: status.group, to: learner) {
            return 100 * sent.doneByteCount / max(1, sent.byteCount)
        }
        let match = status.followers.first { $0.member == learner }?.matchIndex ?? .zero
        return Int(100 * Double(match.rawValue) / Double(max(1, status.lastIndex.rawValue)))
    }

    /// Adds what `INFO` and the metrics tell of the replicas and their disk.
    package func add(to report: inout LoopReport) {
        for shard in shards.indices where !shards[shard].isRetired {
            let state = shards[shard].detailedSummary
            report.hostedGroupCount += 1
            // Borrowed values are in the keyspace, but count for their owners.
            report.keyspaceByteCount += min(state.keyspaceByteCount, state.memoryByteCount)
            report.memoryByteCount += state.memoryByteCount
            let scripts = state.scripts
            report.replicaKeyCount += state.keyCount
            report.scriptByteCount += scripts.byteCount
            report.entryByteCount += shards[shard].heldByteCount
            report.noteScripts(
                scripts.count, scripts.libraries.functionCount, scripts.libraries.count)
            if !shards[shard].isReady { report.isLoading = true }
            if shards[shard].isHalted { report.haltedGroupCount += 1 }
            if shards[shard].raft.isAsleep { report.idleGroupCount += 1 }
            report.queues.proposalByteCount += shards[shard].inFlightByteCount
            if shards[shard].isLeader { addLed(shard, state, to: &report) }
        }
        for shard in shards.indices {
            let state = shards[shard].summary
            for (database, byteCount) in state.databaseByteCounts.enumerated() {
                report.databaseByteCounts[database] += byteCount
            }
            report.queuedEventByteCount += state.queuedEventByteCount
            report.garbageCount += state.garbageCount
            report.garbageByteCount += state.garbageByteCount
            report.memoryByteCount += state.garbageByteCount
        }
        report.memoryLimit = memory.limit
        report.obtainableByteCount = min(memory.obtainable, memory.limit)
        report.queueReserveByteCount = queueReserveByteCount
        report.backlog = reportedBacklog
        report.queues.diskRequestCount = diskQueue.inFlightCount
        report.commitLatency = commitLatency
        report.diskLatency = diskQueue.syncLatency
        report.segmentCount = wal.fileCount
        report.impairment = impairment
        report.reservedByteCount = snapshots.reserve.byteCount ?? 0
        report.wantedReserveByteCount = snapshots.reserve.wantedByteCount
        report.takingSnapshotCount = snapshots.writers.groups.count
        (report.saves, report.compactions) = (saves.status, saves.status)
        report.isSnapshotRefused = diskWatch.isSnapshotRefused
        report.outgoingSnapshotCount = snapshots.sender.targets.count
    }

    /// This event loop's longest queue, for the status, `INFO` and the metrics.
    package var reportedBacklog: Backlog? {
        guard let (database, queue) = longestQueue else { return nil }
        // A database that evicts is normally at its quota.
        let quota = memory.rules[database].policy == .none ? backlogQuota : nil
        // Only the shard with the stream's own key knows its name.
        let key = PartitionKey.isOne(queue.key.span) ? Backlog.partitionName : queue.key
        return Backlog(
            database: database, key: key, length: queue.count,
            reserveByteCount: queueReserveByteCount,
            quota: quota.map { Backlog.Quota(usedByteCount: $0.used, limitByteCount: $0.limit) })
    }

    /// The key counts of all loaded replicas, whether they lead or not.
    package var keyspaceCounts: KeyspaceCounts {
        var counts = KeyspaceCounts()
        for shard in shards.indices
        where shards[shard].kind == .shard && !shards[shard].isRetired && shards[shard].isReady {
            let state = shards[shard].detailedSummary
            let replica = KeyspaceCounts.Replica(
                appliedIndex: shards[shard].appliedIndex, isLeader: shards[shard].isLeader,
                databases: [state.sharded] + state.numberedDatabases)
            counts.add(replica, of: shards[shard].group)
        }
        return counts
    }

    private func addLed(_ shard: ShardIndex, _ state: StateSummary, to report: inout LoopReport) {
        report.changeCount += state.changeCount - shards[shard].local.savedChangeCount
        let last = shards[shard].raft.lastIndex
        for follower in shards[shard].raft.progress {
            report.lags.append(
                ReplicationLag(
                    shard: shards[shard].group, node: follower.member.node,
                    entryCount: UInt64(max(0, last - follower.match))))
        }
        guard shards[shard].kind == .shard else { return }
        report.ledGroupCount += 1
        report.sharded.add(state.sharded)
        for (number, counts) in state.numberedDatabases.enumerated() {
            report.numberedDatabases[number].add(counts)
        }
    }
}
