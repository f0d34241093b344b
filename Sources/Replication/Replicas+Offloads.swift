import Commands
import NodeProtocol
import Primitives
import Sessions
import ShardState

/// The two ends of an ``Offload``. It begins only while an entry is applied, which stays partly applied meanwhile.
extension Replicas {
    /// Hands the request that was just suspended to a worker thread, with its shard's state.
    @inline(never)
    mutating func beginOffload(_ index: ShardIndex, now: Moment, using services: inout LoopServices)
    {
        guard var request = services.suspended.take() else {
            preconditionFailure("no request is suspended")
        }
        request.isTraced = services.executor.scriptTrace.isOn
        let number = scheduler.beginJob(of: index, now: now.boot)
        shards[index].local.pacing.noteOffloaded(now: now.boot)
        let offload = Offload(
            number: number, kind: request.kind, database: request.context.database,
            summary: shards[index].detailedSummary, since: now.boot)
        let entry = CrashMark(
            group: shards[index].group, replica: shards[index].replica,
            index: shards[index].appliedIndex.next)
        let machine = shards[index].beginOffload(offload)
        scriptHeadroom.invalidate()
        let job = WorkerJob(number: number, shard: index, entry: entry, request, on: machine)
        if job.awaitsGrant { park(job) } else { services.outbox.add(.work(job)) }
    }

    private mutating func park(_ job: WorkerJob) {
        shards[job.shard].offload?.waiting = WaitingScript(job)
        scriptAdmission.noteWaitingScript()
    }

    /// Takes the state back, and concludes the request as if it had run here.
    package mutating func finish(_ job: WorkerJob, now: Moment, using services: inout LoopServices)
    {
        if job.awaitsGrant, shards[job.shard].offload?.number == job.number { return park(job) }
        guard let machine = job.machine.take(), var outcome = job.outcome.take() else {
            preconditionFailure("job \(job.number) has not run")
        }
        let (index, local) = (job.shard, shards[job.shard].local)
        guard shards[index].offload?.number == job.number, isPartlyApplied(index)
        else { return discard(machine, of: job, using: &services) }
        let growth = machine.memoryByteCount - shards[index].summary.memoryByteCount
        shards[index].endOffload(with: machine)
        shards[index].isResting = local.pacing.noteReturn(now: now.boot)
        machine.compactLimits = compactLimits
        services.executor.add(outcome.records)
        if outcome.records.abortWarning != nil { services.statistics.abortedScripts += 1 }
        if let warning = outcome.records.abortWarning, now.boot >= local.nextAbortWarningAt {
            local.nextAbortWarningAt = now.boot.advanced(milliseconds: 1000)
            services.outbox.log(.warning, warning)
        }

        applyMark.begin(job.entry.group, job.entry.replica, job.entry.index)
        let context = applier(for: index, now: now).conclude(
            job.request, &outcome, &self, &services)
        applyMark.end()
        if !job.request.isRead { local.replayWork += outcome.work }
        shards[index].noteWork(outcome.work)
        scheduler.endJob(job, context: context, now: now.boot)
        serveConfirmedReads(of: index, now: now, using: &services)
        // The writes that have waited must not be admitted by the former counts.
        if growth > 1 << 20 { watchMemory(now: now, using: &services) }
        scriptHeadroom.invalidate()
        shareScriptHeadroom(now: now, using: &services)
    }

    /// Gives a shard an empty state instead of one that is offloaded, since it is about to be replaced or dropped.
    mutating func abandonOffload(of index: ShardIndex, using services: inout LoopServices) {
        guard let offload = shards[index].offload else { return }
        let empty = StateMachine(kind: .shard)
        (empty.compactLimits, empty.changeCount) = (compactLimits, offload.summary.changeCount)
        shards[index].endOffload(with: empty)
        if let job = offload.waiting.take()?.job, let machine = job.machine.take() {
            discard(machine, of: job, using: &services)
        } else {
            services.outbox.add(.interrupt(job: offload.number))
        }
    }

    /// The state of an abandoned offload has come back.
    private mutating func discard(
        _ machine: StateMachine, of job: WorkerJob, using services: inout LoopServices
    ) {
        if let ticket = job.request.ticket {
            services.fail(ticket, (job.request.isRead ? CommandError.lostRead : .unknownFate).text)
        }
        forgetBlockedClients(of: job.shard, in: machine, using: &services)
        shards[job.shard].machine?.bury(machine)
    }

    // MARK: Grants

    /// Resumes the scripts whose grants are committed, and carries out the decisions of ``scriptAdmission``.
    @inline(never)
    package mutating func admitScripts(now: Moment, using services: inout LoopServices) {
        guard !runState.isWALEnded else { return }
        endReservations(now: now, using: &services)
        var isAnyWaiting = false
        for index in shards.indices where shards[index].offload != nil {
            resumeIfGranted(index, now: now.boot, using: &services)
            let waiting = shards[index].offload?.waiting
            if waiting != nil { isAnyWaiting = true }
            guard shards[index].isLeader, shards[index].raft.hasCommittedOwnTerm else { continue }
            let wantsGrant =
                waiting.map {
                    $0.cursor > shards[index].raft.commitIndex
                        && $0.proposedTerm != shards[index].raft.term
                } ?? false
            for action in scriptAdmission.lead(
                shards[index], wantsGrant: wantsGrant, now: now, services)
            {
                perform(action, now: now, using: &services)
            }
        }
        let led = shards.indices.filter { shards[$0].isLeader && shards[$0].offload != nil }
            .map { shards[$0].group }
        scriptAdmission.endRounds(unless: led.contains)
        makeOffers(now: now, using: &services)
        scriptAdmission.endPass(isAnyWaiting: isAnyWaiting)
    }

    /// The first grant for the entry counts: two leaders may have logged one.
    private func resumeIfGranted(
        _ index: ShardIndex, now: Instant, using services: inout LoopServices
    ) {
        guard let offload = shards[index].offload else { return }
        while let waiting = offload.waiting, waiting.cursor <= shards[index].raft.commitIndex,
            !shards[index].raft.unloadedIndexes.contains(waiting.cursor),
            let entry = shards[index].entry(at: waiting.cursor)
        {
            offload.waiting?.cursor = waiting.cursor.next
            guard let grant = EntryPayload.grant(by: entry), grant.index == waiting.job.entry.index
            else { continue }
            offload.endWaiting(now: now)
            waiting.job.resume(under: grant)
            services.outbox.add(.work(waiting.job))
        }
    }

    private mutating func endReservations(now: Moment, using services: inout LoopServices) {
        for group in scriptAdmission.reservedGroups {
            if let index = shardIndexes[group],
                !scriptAdmission.hasEnded(reservationOf: shards[index], now: now.boot)
            {
                continue
            }
            // The next offer, on any loop, must count what the script has stored.
            watchMemory(now: now, using: &services)
            scriptAdmission.release(group, using: &services)
        }
    }

    private mutating func makeOffers(now: Moment, using services: inout LoopServices) {
        // A pause stops eviction, and itself waits for the script.
        let isMemoryComing = memory.left == 0 && memory.obtainable > 0 && !writeGate.isPaused
        for group in scriptAdmission.reservedGroups {
            guard
                let request = scriptAdmission.takeRequest(
                    of: group, isMemoryComing: isMemoryComing, now: now.boot)
            else { continue }
            scriptHeadroom.invalidate()
            shareScriptHeadroom(now: now, using: &services)
            let offer = ScriptGrant(
                index: request.index, memoryLimit: scriptHeadroom.limit(beside: []),
                freeByteCount: max(
                    memory.obtainable, memory.queueReserve.isOpen ? memory.reserveRoom.inWhole : 0))
            perform(
                .send(MemoryNotice(.offer(offer), of: group), to: request.leader), now: now,
                using: &services)
        }
    }

    private mutating func perform(
        _ action: ScriptAdmission.Action, now: Moment, using services: inout LoopServices
    ) {
        switch action {
        case .send(let notice, let node):
            if node == services.settings.nodeID {
                try? receive(notice, from: node, now: now, using: &services)
                services.outbox.post(.continueApplying, to: .loop(services.settings.loopIndex))
            } else {
                let frame = PeerFrame(type: .memory, body: notice.encode())
                services.outbox.send(frame, to: node, over: .consensus)
            }
        case .propose(let grant, let group):
            guard let index = shardIndexes[group] else { return }
            let payload = EntryPayload.of(grant, featureVersion: shards[index].featureVersion)
            if shards[index].raft.propose(payload, now: now, into: &raftEffects) != nil {
                shards[index].offload?.waiting?.proposedTerm = shards[index].raft.term
            }
            handleRaftEffects(of: index, now: now, using: &services)
        }
    }

    // MARK: Pacing

    /// Called at the end of each tick.
    ///
    /// - Returns: The shards whose clients wait for a worker.
    package mutating func paceOffloads(
        busyMilliseconds: Int, now: Moment, using services: inout LoopServices
    )
        -> [GroupID]
    {
        services.statistics.busyShards = 0
        var busy: [GroupID] = []
        for index in roster.due where !shards[index].local.pacing.isIdle {
            busy.append(shards[index].group)
            if let offload = shards[index].offload {
                services.statistics.busyShards += 1
                if shards[index].isLeader,
                    let warning = offload.takeBusyWarning(
                        afterMilliseconds: busyMilliseconds, now: now.boot)
                {
                    services.outbox.log(.warning, warning)
                }
                scheduler.noteRunningJob(now: now.boot)
                shards[index].local.pacing.noteOffloaded(now: now.boot)
            } else if !isPartlyApplied(index) {
                let hasWork =
                    hasBackgroundWork(of: index) || shards[index].ownedMachine.isSnapshotUnderWay
                if shards[index].local.pacing.noteTick(hasBackgroundWork: hasWork, now: now.boot) {
                    shards[index].isResting = false
                }
            }
        }
        return busy
    }

    package func isOffloaded(_ slot: SlotID) -> Bool {
        shard(of: slot).map { shards[$0].offload != nil } ?? false
    }

    /// The shards whose requests queue for the ``WorkWindow``, or that are committing the parts of a ``LongRequest``. They may take
    /// long, and must not time out meanwhile.
    package func congestedShards(now: Instant) -> [GroupID] {
        roster.due.filter {
            shards[$0].window.isCongested(now: now) || shards[$0].isCommittingParts(now: now)
        }
        .map { shards[$0].group }
    }

    /// Whether a request may be unanswered only because a worker has held up the shard's log.
    package func wasRecentlyOffloaded(
        _ index: ShardIndex, now: Moment, _ services: borrowing LoopServices
    )
        -> Bool
    {
        guard let then = shards[index].local.pacing.lastOffloadedAt else { return false }
        return shards[index].offload != nil
            || now.boot.milliseconds(since: then) < services.settings.unknownMilliseconds
    }
}
