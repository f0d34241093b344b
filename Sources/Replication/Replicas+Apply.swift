import Commands
import Primitives
import Sessions
import ShardState

/// Schedules committed entries for the ``EntryApplier``, and acts on what it reports.
extension Replicas: ApplyHost {
    /// Applies what is committed, as far as one turn may go, and serves the reads that waited for it.
    ///
    /// Shards with little to apply share the turn evenly. One that is not finished within its share waits in
    /// the backlog from then on, where shards are applied one after the other. When the turn ends before all
    /// had their share, the next one begins where it ended.
    package mutating func applyCommitted(now: Moment, using services: inout LoopServices) {
        resumeWakeups(now: now, using: &services)
        if case let pause = UInt64(services.settings.applyPauseMilliseconds) * 1_000_000, pause > 0,
            (now.boot.nanoseconds / pause &+ services.settings.nodeID.rawValue) % 4 == 0
        {
            return scheduler.endPass(hasRunnableWork: hasReadsToServe)
        }
        var budget = services.settings.applyBatchCommandCount
        var waitingCount = scheduler.backlog.isEmpty ? 0 : 1
        var hasRoundReads = false
        for index in scheduler.takeCandidates() {
            let isBehind = shards[index].appliedIndex < shards[index].raft.commitIndex
            guard isBehind || !shards[index].roundReads.isEmpty else { continue }
            scheduler.notePossibleWork(of: index)
            if !shards[index].roundReads.isEmpty { hasRoundReads = true }
            if isBehind, mayApplyNext(of: index), !shards[index].isInBacklog { waitingCount &+= 1 }
        }
        let (first, candidates) = (scheduler.beginPass().rawValue, scheduler.candidates)
        guard waitingCount > 0 || hasRoundReads else {
            return scheduler.endPass(hasRunnableWork: hasReadsToServe)
        }
        let (count, end) = (candidates.count, candidates.upperBound.rawValue)
        for position in first..<first + count {
            let index = ShardIndex(position < end ? position : position - count)
            guard mayApply(index), !shards[index].isInBacklog else { continue }
            if budget > 0 {
                budget -= apply(
                    index, budget: max(1, budget / max(1, waitingCount)), now: now, using: &services
                )
                if mayApply(index) { scheduler.addToBacklog(index, &shards[index]) }
            } else {
                scheduler.skip(index)
            }
            waitingCount -= 1
        }
        applyBacklog(budget: budget, now: now, using: &services)
        var hasRunnableWork = hasReadsToServe
        for index in scheduler.takeCandidates() where !shards[index].isRetired {
            if shards[index].appliedIndex < shards[index].raft.commitIndex {
                scheduler.notePossibleWork(of: index)
                if mayApplyNext(of: index) { hasRunnableWork = true }
            }
            if !shards[index].roundReads.isEmpty {
                scheduler.notePossibleWork(of: index)
                serveConfirmedReads(of: index, now: now, using: &services)
            }
        }
        scheduler.endPass(hasRunnableWork: hasRunnableWork)
    }

    private var hasReadsToServe: Bool {
        @inline(__always) get { blocked.hasRunnableWakeup { shards[$0].offload == nil } }
    }

    private mutating func applyBacklog(budget: Int, now: Moment, using services: inout LoopServices)
    {
        var budget = budget
        while budget > 0 {
            guard let chosen = scheduler.backlog.current ?? chooseFromBacklog(using: &services)
            else {
                return
            }
            let cost = apply(chosen, budget: budget, now: now, using: &services)
            budget -= cost
            if mayApply(chosen) {
                scheduler.charge(cost, turnBudget: services.settings.applyBatchCommandCount)
            } else {
                scheduler.removeFromBacklog(chosen, &shards[chosen])
            }
        }
    }

    private mutating func chooseFromBacklog(using services: inout LoopServices) -> ShardIndex? {
        let ranks = scheduler.backlog.shards.map { index in
            BacklogQueue.Rank(
                isAskedFor: isAskedFor(index, using: &services),
                entryCount: shards[index].raft.commitIndex - shards[index].appliedIndex)
        }
        return scheduler.chooseFromBacklog(by: ranks)
    }

    /// Whether clients wait for what the shard has yet to apply.
    private func isAskedFor(_ index: ShardIndex, using services: inout LoopServices) -> Bool {
        if !shards[index].roundReads.isEmpty || shards[index].oldestProposed != nil { return true }
        if scheduler.partialBatchByteCount(of: index) != nil { return true }
        return services.connections.isAwaited(shards[index].group)
    }

    @inline(__always)
    private func mayApply(_ index: ShardIndex) -> Bool {
        shards[index].appliedIndex < shards[index].raft.commitIndex && mayApplyNext(of: index)
    }

    private func mayApplyNext(of index: ShardIndex) -> Bool {
        !shards[index].isRetired && shards[index].machine?.isReady == true && !runState.hasFailed
            && (!shards[index].isResting || isPartlyApplied(index))
            && shards[index].appliedIndex.next != shards[index].haltIndex
            && shards[index].appliedIndex != shards[index].applyLimit
            && shards[index].appliedIndex.next != shards[index].raft.unloadedIndexes.lowerBound
            && (shards[index].appliedIndex.next != shards[index].lifecycle.splitIndex
                || maySplit(index))
    }

    /// Applies entries of one shard until they have cost `budget`.
    ///
    /// - Returns: What they cost: 1 for each, and what their commands cost.
    private mutating func apply(
        _ index: ShardIndex, budget: Int, now: Moment, using services: inout LoopServices
    ) -> Int {
        var cost = 0
        while cost < budget, mayApply(index) {
            let next = shards[index].appliedIndex.next
            guard let entry = shards[index].entry(at: next) else {
                preconditionFailure(
                    "group \(shards[index].group) has committed entry \(next) and lost it")
            }
            if let unknown = EntryApplier.unknownPart(
                of: entry, for: shards[index].ownedMachine,
                knowing: services.settings.featureVersion),
                services.settings.fault != .laterEntriesSkipped
            {
                halt(index, before: entry, unknown, using: &services)
                break
            }
            cost += 1 + apply(entry, to: index, budget: budget - cost, now: now, using: &services)
        }
        return cost
    }

    /// Applies one entry, or as much of it as `budget` allows: the next turn goes on with it.
    ///
    /// - Returns: What its commands have cost.
    private mutating func apply(
        _ entry: LogEntry, to index: ShardIndex, budget: Int, now: Moment,
        using services: inout LoopServices
    ) -> Int {
        applyMark.begin(shards[index].group, shards[index].replica, entry.index)
        defer { applyMark.end() }
        let applier = applier(for: index, now: now)
        var applying =
            if scheduler.isPartlyApplied(index) {
                scheduler.takePartial(of: index)
            } else {
                begin(entry, of: index, by: applier, now: now, using: &services)
            }
        var cost = 0
        switch entry.kind {
        case _
        where services.settings.fault == .laterEntriesSkipped
            && EntryApplier.unknownPart(
                of: entry, for: shards[index].ownedMachine,
                knowing: services.settings.featureVersion)
                != nil:
            applying.number = applying.commandCount
        case .command where entry.index == shards[index].lifecycle.splitIndex:
            guard applySplit(entry, to: index, budget: budget, now: now, using: &services) else {
                scheduler.suspend(applying)
                return budget
            }
        case .command, .noop, .configuration:
            // The entry may have waited long for its commit: what a read tells of remaining time counts from now.
            let present = applying.batch == nil ? 0 : shards[index].stamp(now: now)
            let isDone: Bool
            let workBefore = services.executor.workInTurn
            (cost, isDone) = applier.run(
                &applying, budget: budget, present: present, &self, &services)
            shards[index].noteWork(services.executor.workInTurn &- workBefore)
            if applying.context.report.isSuspended {
                scheduler.suspend(applying)
                beginOffload(index, now: now, using: &services)
                return cost
            }
            if let unknown = applying.unknown {
                if var batch = applying.batch.take() {
                    batch.operations.removeFirst(applying.operation)
                    giveUp(on: batch, of: index, using: &services)
                }
                halt(index, before: entry, unknown, using: &services)
            }
            guard isDone else {
                scheduler.suspend(applying)
                return cost
            }
        }
        if entry.kind == .noop {
            beginTerm(of: entry, on: index, now: now, using: &services)
            shards[index].local.memory.beginTerm(
                stamp: entry.stamp,
                isLeader: shards[index].isLeader && shards[index].raft.term == entry.term)
        } else if entry.kind == .configuration {
            var reader = ByteReader(entry.payload.array)
            if let configuration = try? Configuration(reading: &reader) {
                shards[index].appliedConfiguration = configuration
            }
            // The control plane waits until a configuration is committed.
            shards[index].hasNews = true
        }
        applier.end()
        shards[index].appliedIndex = entry.index
        shards[index].appliedTerm = entry.term
        if services.settings.tracksHistory {
            noteApplied(entry, of: shards[index].group)
        }
        if var batch = applying.batch.take() {
            shards[index].resolve(through: batch.lastOperation)
            shards[index].resolvedIndex = entry.index
            if batch.hasEstimate {
                memory.reservations.noteApplied()
                if memory.reservations.isCountDue { memory.hasNews = true }
            }
            keepForReuse(&batch.operations)
        }
        if entry.kind == .command, shards[index].kind == .metadata {
            publishMetadata(shards[index].ownedMachine.metadata, using: &services)
            checkMetadataState(of: index, at: entry.index, using: &services)
        }
        if shards[index].machine?.relaysCaptures == true, shards[index].isLeader {
            add(.capturesChanged(shards[index].group))
        }
        services.statistics.entriesApplied += 1
        background.noteChange(of: index)
        services.statistics.commandsApplied += applying.commandCount
        return cost
    }

    private mutating func begin(
        _ entry: LogEntry, of index: ShardIndex, by applier: EntryApplier, now: Moment,
        using services: inout LoopServices
    ) -> PartlyAppliedEntry {
        settleLostBatches(of: index, before: entry, now: now, using: &services)
        var batch: Batch?
        if let oldest = shards[index].oldestProposed, oldest.isEntry(entry) {
            let duration = now.boot.nanoseconds(since: oldest.proposedAt)
            commitLatency.add(nanoseconds: duration)
            services.executor.note(.commit, nanoseconds: duration)
            batch = shards[index].popProposed()
        }
        let last = PeriodicTail.Point(
            index: shards[index].appliedIndex, stamp: shards[index].appliedStamp)
        shards[index].periodicTail.noteEntry(
            isPeriodic: entry.isPeriodic && shards[index].kind == .shard, after: last)
        // A read between two of its commands must not use an earlier time than they did.
        shards[index].appliedStamp = max(shards[index].appliedStamp, entry.stamp)
        return applier.begin(entry, batch: consume batch, services)
    }

    /// The applier of the shard's next entry. The state must not be offloaded.
    @inline(__always)
    func applier(for index: ShardIndex, now: Moment) -> EntryApplier {
        EntryApplier(
            index, of: shards[index].group,
            after: (shards[index].appliedIndex, shards[index].appliedTerm),
            on: shards[index].ownedMachine, shards[index].local, now: now)
    }

    @inline(never)
    mutating func handle(
        _ event: ApplyEvent, on shard: ShardIndex, now: Moment, using services: inout LoopServices
    ) {
        let (entry, local) = (shards[shard].appliedIndex.next, shards[shard].local)
        switch event {
        case .stateCheck: beginStateCheck(of: shard, at: entry, now: now)
        case .slotsChanged:
            shards[shard].slotsSince = entry
            indexSlots(by: services.cluster)
        case .expired(let reachedLimit):
            // The next tick continues any remaining work.
            if reachedLimit { timers.makeExpiryDue() }
            shards[shard].expiryPacer.noteStep(reachedLimit: reachedLimit)
        case .evicted(let database, let byteCount, let history):
            evictor.record(history)
            memory.bursts.evictedByteCount += byteCount
            (memory.hasNews, memory.hasFreed) = (true, true)
            guard entry > shards[shard].recoveredIndex else { return }
            services.warnOfRules(evictor.takeWarning(ofEvictionIn: database))
        case .emptied(let database, let context):
            for number in local.waitingReads.numbers
            where local.waitingReads[number]?.database == database {
                retryRead(number, on: shard, context: context, now: now, using: &services)
            }
        case .blockedClientsLeft(let key): propose(.nextTurn, of: key, to: shard, using: &services)
        case .unblocked(let number, let blockedClient, let ticket, let ending):
            let place = WaitingPlace(shard: shard, number: number, isRead: false)
            answerUnblocked(ticket, blockedClient, place, ending, using: &services)
        case .dropped(let number, let slot, let ticket):
            let place = WaitingPlace(shard: shard, number: number, isRead: false)
            noteEnd(of: place, for: ticket, using: &services)
            if let ticket { failRequest(ticket, slot: slot, of: shard, now: now, using: &services) }
        }
    }
}
