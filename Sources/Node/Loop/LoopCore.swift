import Commands
import Forwarding
package import Journal
import Lua
package import NodeProtocol
package import Primitives
import PubSub
import Replication
import ScatterGather
package import Sessions
package import ShardState
import Topology

/// What a loop does: it talks to clients, hosts the replicas pinned to it, and keeps their WAL.
///
/// A state machine without I/O or clock. Events come with the time; what must happen is collected
/// as ``LoopEffect``s and handed out by ``takeEffects()``.
///
/// It owns the components and is the only one that knows them all: it decides where a request goes, and in which
/// order a turn is done (docs/internals/architecture.md).
package struct LoopCore: ~Copyable {
    private let addressOnly = AddressOnly()
    var services: LoopServices
    var replicas: Replicas
    var forwarding = Forwarding()
    var incoming = IncomingFlows()
    var settler = Settler()
    var followerReads = FollowerReads()
    var staleReads = StaleReads()
    var batcher = ReadBatcher()
    var heldBatches = HeldBatches()
    var spreadReads = SpreadReads()
    /// The shards whose leadership the sender of the present frame has confirmed.
    var votedGroups: [GroupID] = []
    private var readIndexResponder = ReadIndexResponder()
    var failoverRouting = FailoverRouting()
    var reloadPrompts = ReloadPrompts()
    var gathers = ScatterGather()
    var deferredParts: [DeferredPart] = []
    var peerQueries = PeerQueries()
    var fsyncWaits = FsyncWaits()
    var pauseCoordinator = PauseCoordinator()
    var scriptCache = ScriptCache()
    var subscribers = Subscribers()
    var relay = MessageRelay()
    var keyGate = KeyGate()
    /// Of this event loop's clients' read-only transactions.
    var readPlans = PlanDrafts()
    var scriptSeeds: ScriptSeeds
    /// While this loop leads the home shard of spread keys.
    var borrower: KeyBorrower?
    var courier = KeyBorrower.Courier()
    var captures = CaptureCoordinator()
    var announcements = Announcements()
    var halfClosed = HalfClosedClients()
    var spareClients = SpareClients()
    var promotedClients = PromotedReplicaClients()
    var overload = OverloadGate()
    private var clientEvictor = ClientEvictor()
    var migrator: ClientMigrator
    /// Requests that came one by one in this turn.
    var arrivals: [Arrival] = []
    /// Whether requests had to wait for this turn.
    private var hasWaitedForTurn = false
    var access: AccessControl
    var changes = PendingChanges()
    var reporter: LoopReporter
    var administration: LoopAdministration

    /// Restores the loop's state from its WAL.
    ///
    /// - Parameters:
    ///   - settings: Fixed for the life of the process.
    ///   - recovery: What the WAL holds.
    ///   - disk: Where the WAL's snapshots are read from.
    ///   - crashes: What this node's processes, of this build's version, were applying when they ended;
    ///     one for each time.
    ///   - bootID: Which boot of the machine this is.
    ///   - seed: For elections and the seeds of entries.
    ///   - now: The time.
    /// - Throws: ``StopReason/unusable(_:)`` when a snapshot can't be read.
    package init(
        settings: LoopSettings, recovery: consuming WriteAheadLog.Recovery, disk: some WALDisk,
        crashes: [CrashMark] = [], bootID: UInt64, seed: UInt64, now: Moment
    ) throws(LoopStartFailure) {
        reporter = LoopReporter(now: now.boot)
        migrator = ClientMigrator(loopCount: settings.loopCount)
        administration = LoopAdministration(rdbSaves: RDBSaves(now: now))
        access = AccessControl(settings)
        scriptSeeds = ScriptSeeds(seed: seed)
        var services = LoopServices(settings, seed: seed)
        do throws(LuaEngine.Refusal) {
            if settings.preparesScripts { try services.executor.lua.prepare() }
        } catch {
            throw .outOfMemory(operation: error.text)
        }
        replicas = try Replicas(
            recovery, disk: disk, crashes: crashes, bootID: bootID, now: now, using: &services)
        self.services = services
    }

    /// Starts the loop; called once, before any other event.
    package mutating func start(now: Moment) {
        if !replicas.publishRecoveredMetadata(using: &services) { noteClientLimit() }
        if services.settings.fault == .rollbackTrusted {
            replicas.acceptVoucher(awaitsVoters: false, now: now, using: &services)
        }
        endTurn(now: now)
    }

    /// Lets time pass: elections, heartbeats, timeouts. Called every 10 ms, or every 50 ms while ``idleMark`` stays the same.
    package mutating func tick(now: Moment) {
        if replicas.runState.isWALEnded { return }
        services.executor.present = now
        services.stalls.tick(now: now.boot)
        promotedClients.follow(isCaughtUp: access.knowledge == .current, now: now.boot, &services)
        tickQueries(now: now.boot)
        tickControls(now: now)
        // What was recovered may be in the page cache alone: nothing may rely on it before the
        // WAL's opening batch has made it durable.
        guard replicas.tickDisk(now: now, using: &services) else {
            replicas.reportClosedLog(now: now, using: &services)
            return
        }
        replicas.tick(now: now, using: &services)
        if isOnProbation, access.knowledge == .current {
            replicas.endProbationIfCaughtUp(using: &services)
        }
        takeReplicaEvents(now: now)
        followerReads.accesses.report(replicas, &services)
        batcher.tick(now: now, &services)
        failoverRouting.tick(services)
        reloadPrompts.tick(now: now.boot, services.cluster)
        forwarding.failOverdue(now: now, using: &services)
        settler.tick(replicas, incoming, now: now.boot, using: &services)
        incoming.closeIdle(now: now, using: &services)
        incoming.cancelWaitsOfSilentNodes(now: now, using: &services)
        replicas.endCancelledWaits(now: now, using: &services)
        replicas.proposeOwnEntries(now: now, using: &services)
        takeReplicaEvents(now: now)
        if subscribers.isActive {
            replicas.views.isPolling = true
            for group in subscribers.feeds.groups {
                subscribers.checkTimeouts(of: group, now: now.boot, using: &services)
            }
            aimFeeds(now: now)
            replicas.views.isPolling = false
            subscribers.tick(now: now.boot, using: &services)
        }
        if subscribers.monitors.areThere, subscribers.tickMonitors(now: now.boot, using: &services)
        {
            pollForMonitors(for: 0, now: now)
        }
        if services.executor.keySampler.isActive { tickKeySampler(now: now.boot) }
        if !relay.isIdle { relay.tick(now: now.boot, using: &services) }
        clientEvictor.followData(
            used: replicas.memory.node.used, of: replicas.memory.limit, now: now.boot, &services)
        clientEvictor.review(now: now.boot, &services)
        if !spareClients.isEmpty { spareClients.tick(now: now.boot, &services) }
        overload.tick(now: now.boot, &services)
        dropStalledClients(now: now)
        dropIdleClients(now: now)
        scriptSeeds.tick(now: now.boot)
        scriptCache.tick(now: now.boot, services.connections)
        replicas.keepSnapshots(now: now, using: &services)
        var busy = replicas.paceOffloads(
            busyMilliseconds: administration.parameters.busyMilliseconds, now: now, using: &services
        )
        if borrower?.wants.isTransferring(now: now.boot) == true || keyGate.isPlanning,
            let home = services.cluster.metadata.shard(of: SpreadRules.homeSlot)
        {
            busy.append(home)
        }
        for shard in keyGate.transferringShards(now: now.boot) {
            busy.append(replicas.shards[shard].group)
        }
        let relaying = relay.delayedGroups(now: now.boot) { group in
            replicas.shardIndexes[group].map { replicas.shards[$0].isLeader } ?? false
        }
        incoming.report(
            busy: busy + announcements.delayedGroups + relaying + replicas.shardsBuildingIndexes
                + replicas.pausedShards(areDrained: false)
                + services.connections.groupsHoldingReplies
                + replicas.congestedShards(now: now.boot),
            now: now, using: &services)
        resumeSuspended(now: now)
        if services.cluster.hasHadRules { watchMove(now: now.boot) }
        reporter.tick(now: now.boot, replicas, &services)
        replicas.reportStatus(now: now, using: &services)
    }

    /// Lets a follower's fsync run while it applies earlier entries. A shell with `sync` durability calls this before
    /// ``endTurn(now:)``, and carries out the disk requests that it appends to `effects` in between.
    package mutating func startFsync(now: Moment, into effects: inout [LoopEffect]) {
        if replicas.flushBeforeApplying(now: now, using: &services) {
            services.outbox.takeDiskRequests(into: &effects)
        }
    }

    /// If those requests have completed at once, as writes of periodic entries do, lets their acknowledgement leave before the apply too.
    /// Entries of `sync` databases in such a write get their fsync instead.
    package mutating func takeAcknowledgements(now: Moment, into effects: inout [LoopEffect]) {
        if replicas.runState.hasFailed { return }
        services.outbox.takeDiskRequests(into: &effects)
        services.outbox.takeRaftFrames(now: now.boot, into: &effects)
    }

    /// Ends a turn: the writes that reached the shards since the last one become entries, and everything that
    /// was collected for clients, nodes and the disk is sent.
    package mutating func endTurn(now: Moment) {
        if replicas.runState.hasFailed { return }
        services.executor.present = now
        replicas.beginTurn()
        if services.connections.probesReplies || services.connections.budget.isExceeded {
            clientEvictor.review(now: now.boot, &services)
        }
        if hasWaitedForTurn { resumeSuspended(now: now) }
        if reloadPrompts.isActive {
            for arrival in arrivals { reloadPrompts.prompt(arrival, now: now.boot, &services) }
        }
        useArrivals(now: now)
        if !replicas.readIndexMessages.isEmpty { receiveReadIndexMessages(now: now) }
        replicas.applyCommitted(now: now, using: &services)
        if replicas.scriptAdmission.mayHaveWork {
            replicas.admitScripts(now: now, using: &services)
        }
        if !followerReads.isIdle { serveFollowerReads(now: now) }
        if !readIndexResponder.isIdle { readIndexResponder.respond(&replicas, now: now, &services) }
        if !heldBatches.isEmpty {
            heldBatches.serve(&followerReads.accesses, now: now, incoming, &replicas, &services)
        }
        if !spreadReads.isIdle { continueSpreadReads(now: now) }
        if services.cluster.finishSplits() { followShards(now: now) }
        if replicas.memory.hasNews || replicas.memory.isHalfSpent {
            replicas.continueMakingRoom(now: now, using: &services)
        }
        replicas.endWaits(now: now, using: &services)
        takeReplicaEvents(now: now)
        if !settler.isIdle { settler.advance(on: &replicas, now: now, using: &services) }
        for group in forwarding.settling.keys {
            guard let leader = target(of: group, now: now) else { continue }
            forwarding.askForVerdicts(of: group, from: leader, now: now, using: &services)
        }
        continueParts(now: now)
        resendRefused(now: now)
        resumeSuspended(now: now)
        // A client's next requests may have waited for a fan-out, or for a confirmation.
        var exchangesLeft = Self.exchangeLimit
        while gatherReplies(now: now) || exchangesLeft > 0 && exchangeMessages(now: now)
            || services.cluster.hasHadRules && advanceLoans(now: now)
            || captures.isDue(now: now.boot) && advanceCaptures(now: now)
        {
            exchangesLeft &-= 1
            resendRefused(now: now)
            resumeSuspended(now: now)
        }
        if replicas.canFlush {
            replicas.closeBatches(now: now, using: &services)
            takeReplicaEvents(now: now)
            // Requests that need an entry of their own come before those that fill the next one.
            resumeSuspended(now: now)
            replicas.endWAL(now: now, using: &services)
        } else if replicas.closeBatchesAheadOfDisk(now: now, using: &services) {
            takeReplicaEvents(now: now)
            resumeSuspended(now: now)
        }
        let hasExchanged = exchangeMessages(now: now)
        while let index = services.connections.takeDoomed() { drop(index, now: now) }
        if !halfClosed.isEmpty {
            let pausedLimit =
                services.connections.mayBePaused
                ? services.clientLimit / (4 * services.settings.loopCount) : .max
            let finished = halfClosed.closeAnswered(
                pausedLimit: pausedLimit, now: now.boot, in: &services.connections,
                into: &services.outbox)
            for index in finished { drop(index, now: now) }
        }
        if !followerReads.isIdle { followerReads.sendRequests(now: now, replicas, &services) }
        if !staleReads.isIdle { staleReads.sendProbes(now: now.boot, replicas, &services) }
        if batcher.hasUnsent { batcher.send(now: now, &services) }
        migrator.endTurn(using: &services)
        if incoming.rollCall.hasUnsent { incoming.rollCall.sendRound(using: &services) }
        if incoming.rollCall.hasUnapplied { forgetAppliedPops() }
        if !forwarding.rollCallAnswers.isEmpty {
            forwarding.rollCallAnswers.endTurn(using: &services)
        }
        if !replicas.unconfirmedShards.isEmpty {
            replicas.sendReadRounds(now: now, using: &services)
        }
        if !replicas.forwardingShards.isEmpty { replicas.sendReadVotes(using: &services) }
        services.outbox.endTurn(now: now.boot)
        if services.outbox.mayHoldReplies { services.connections.probesReplies = true }
        let hasAdmitted = overload.isActive && overload.endTurn(now: now, &services.connections)
        hasWaitedForTurn = services.isTurnSpent || hasExchanged || hasAdmitted
        services.endTurn()
        if hasWaitedForTurn || replicas.scheduler.hasRunnableWork {
            services.outbox.post(.continueApplying, to: .loop(services.settings.loopIndex))
        }
        replicas.endTurn(using: &services)
    }

    /// A waiting request may cause a message each time that it is tried. The turn must end all the same, so that what it waits for can arrive.
    private static var exchangeLimit: Int { 64 }

    private mutating func receiveReadIndexMessages(now: Moment) {
        for message in replicas.readIndexMessages {
            if case .readIndexRequest(let number) = message.body {
                readIndexResponder.receive(message, number: number)
            } else if case .readIndexResponse(let number, let readIndex) = message.body,
                !staleReads.receive(readIndex, number: number, of: message.group, replicas)
            {
                followerReads.receive(
                    readIndex, number: number, of: message.group, now: now, &replicas)
            }
        }
        replicas.readIndexMessages.removeAll(keepingCapacity: true)
    }

    /// Executes the input that has waited for read indexes, and then applies the entries that were held back for it.
    private mutating func serveFollowerReads(now: Moment) {
        takeReplicaEvents(now: now)
        while let (index, byteCount) = followerReads.resumeNext(
            now: now, incoming, &spreadReads, &replicas, &services)
        {
            let hasLaterInput = byteCount < services.connections[index].input.count
            useInput(of: index, byteLimit: byteCount, now: now)
            followerReads.finish(&services)
            if hasLaterInput, services.connections[index].waitReason == nil {
                useInput(of: index, now: now)
            }
            services.connections.resumeInput(of: index, into: &services.outbox)
            services.connections.limitInput(of: index, into: &services.outbox)
        }
        if !replicas.scheduler.hasRunnableWork {
            replicas.applyCommitted(now: now, using: &services)
        }
    }

    /// What the shell must do now, in order. Called until it is empty.
    package mutating func takeEffects() -> [LoopEffect] {
        var taken: [LoopEffect] = []
        takeEffects(into: &taken)
        return taken
    }

    /// The same, into `taken`, which must be empty; its memory is used again.
    package mutating func takeEffects(into taken: inout [LoopEffect]) {
        services.outbox.take(into: &taken)
        services.connections.takeListed(into: &taken)
    }

    /// A worker thread has run the job of a ``LoopEffect/work(_:)``.
    package mutating func jobFinished(_ job: WorkerJob, now: Moment) {
        if replicas.runState.hasFailed || replicas.runState.isWALEnded { return }
        services.executor.present = now
        services.executor.calls.pause()
        replicas.finish(job, now: now, using: &services)
        services.executor.calls.pause()
        takeReplicaEvents(now: now)
        // Before the next long command takes the state again.
        replicas.resumeWakeups(now: now, using: &services)
        continueParts(now: now)
        resendRefused(now: now)
        resumeSuspended(now: now)
    }

    /// For the ``JobRunner``s of this loop's jobs.
    package var settings: LoopSettings { services.settings }

    package var isOnProbation: Bool { services.probation.isActive }

    // MARK: Replica events

    /// Acts on what the replicas report: see ``ReplicaEvent``.
    @inline(always)
    mutating func takeReplicaEvents(now: Moment) {
        if replicas.hasEvents { handleReplicaEvents(now: now) }
    }

    @inline(never)
    private mutating func handleReplicaEvents(now: Moment) {
        var events = replicas.takeEvents()
        defer { replicas.keepForReuse(&events) }
        events.reverseByMoving()
        while let event = events.popLast() {
            switch event {
            case .notDone(let ticket, let isDetour):
                requestNotDone(ticket, isDetour: isDetour, now: now)
            case .detour(let ticket, let shard, let keys, let dropsChain):
                if keyGate.allowsDetour(
                    of: ticket, on: shard, keys: keys, dropsChain: dropsChain, now: now.boot)
                {
                    requestNotDone(ticket, isDetour: true, now: now)
                } else {
                    services.fail(ticket, CommandError.outOfCustody.text)
                }
            case .waits(let ticket, let request, let number):
                requestWaits(ticket, request ?? [], number, now: now)
            case .waited(let number, let followerCount?):
                finishPart(number, .least(followerCount))
            case .waited(let number, nil): fail(number, .unblocked)
            case .announces(let announcement): announcements.add(announcement)
            case .relays(let order): relay.add(order, now: now.boot)
            case .capturesChanged(let group): captures.wake(group)
            case .settled(let attempts): settler.noteApplied(attempts)
            case .saved(let number): finishPart(number)
            case .shardDone(let number): finishPart(number, mayBeDone: true)
            case .streamsFlushed(let number, let slots):
                finishPart(number, .flushedStreams(slots), mayBeDone: true)
            case .shardFailed(let number, let text, let mayBeDone):
                finishPart(number, failure: text, mayBeDone: mayBeDone)
            }
        }
    }

    /// A forwarded request was certainly not done.
    private mutating func requestNotDone(_ ticket: ReplyTicket, isDetour: Bool, now: Moment) {
        guard let index = services.connections.session(ticket.session) else { return }
        if case .flow = services.connections[index].origin {
            incoming.refuse(
                index, from: ForwardNumber(sequence: ticket.sequence), isDetour: isDetour,
                using: &services)
        } else if services.connections[index].blocking.isCancelledRequest(ticket.sequence) {
            services.withdraw(ticket)
        } else if !forwarding.notDone(ticket, isDetour: isDetour, now: now, using: &services) {
            services.fail(ticket, "TRYAGAIN the shard changed its leader; nothing was done")
        }
    }

    /// A shard of this loop makes a request wait until it can be served.
    private mutating func requestWaits(
        _ ticket: ReplyTicket, _ request: [UInt8], _ number: UInt64?, now: Moment
    ) {
        guard let index = services.connections.session(ticket.session) else { return }
        switch services.connections[index].origin {
        case .flow(let address):
            enroll(index, of: address)
            services.outbox.sendWaiting(
                ForwardNumber(sequence: ticket.sequence), request: request, as: number, to: address)
        case .client, .split:
            services.connections.noteWaiting(
                index, for: ticket.sequence, into: &services.outbox)
            if services.connections[index].isStandaloneClient {
                forwarding.noteWaitingHere(ticket, request: request, as: number, now: now)
            }
        }
    }

    // MARK: Disk

    /// The oldest open disk request is complete.
    package mutating func diskCompleted(_ outcome: DiskOutcome, now: Moment) {
        services.executor.present = now
        replicas.diskCompleted(outcome, now: now, using: &services)
        takeReplicaEvents(now: now)
    }

    /// The segment that ``DiskRequest/createSegment(_:byteCount:)`` asked for is there, or could not be
    /// made.
    package mutating func segmentMade(_ outcome: DiskOutcome, now: Moment) {
        replicas.segmentMade(outcome, now: now, using: &services)
        takeReplicaEvents(now: now)
    }

    /// The fsync of a ``LoopEffect/syncSegment(_:)`` has ended.
    package mutating func segmentSynced(_ outcome: DiskOutcome, now: Moment) {
        services.executor.present = now
        replicas.segmentSynced(outcome, now: now, using: &services)
        takeReplicaEvents(now: now)
    }

    /// The oldest open request for a snapshot file is complete.
    package mutating func snapshotCompleted(_ outcome: SnapshotOutcome, now: Moment) {
        replicas.snapshotCompleted(outcome, now: now, using: &services)
        takeReplicaEvents(now: now)
    }

    /// How far each replica knows its log to be committed.
    package func commitMarks(now: Moment) -> [CommitMark] {
        replicas.shardIndexes.compactMap { group, index in
            replicas.shards[index].raft.commitPoint(now: now).map {
                CommitMark(
                    group: group, index: $0.index, term: $0.term, time: $0.time,
                    lag: ClockLag(stamp: replicas.shards[index].raft.stamp(now: now), now: now))
            }
        }
    }

    /// Takes note of whether the process has no file descriptor left.
    package mutating func noteDescriptors(areUsedUp: Bool) {
        replicas.diskWatch.isOutOfDescriptors = areUsedUp
    }

    /// Takes note of whether the disk has no room for the write that it does now. The shell tries it again until there is.
    ///
    /// - Parameters:
    ///   - code: The system's error number; 0 when there is room.
    ///   - now: The present.
    package mutating func noteRefusalOfWrite(code: Int32, now: Moment) {
        replicas.noteRefusalOfWrite(code: code, now: now, using: &services)
        takeReplicaEvents(now: now)
    }

    /// Stops using a replica that can't be trusted any more; it is rebuilt from its peers.
    package mutating func quarantine(_ group: GroupID, reason: String, now: Moment) {
        replicas.quarantine(group, reason: reason, now: now, using: &services)
        takeReplicaEvents(now: now)
    }

    // MARK: Stopping

    /// Makes a clean stop: what is accepted is written, and the WAL says so at its end. The
    /// shell exits once ``hasStopped`` holds.
    package mutating func stop(now: Moment) {
        replicas.runState.requestStop()
        endTurn(now: now)
    }

    /// Whether messages, or replies that wait for them, have yet to leave, though the loop's shards are handed over.
    package var owesMessages: Bool {
        replicas.hasAudienceOfPastTerm || !announcements.isIdle || !relay.isIdle
    }

    /// The parameter `tcp-keepalive`, for new client connections.
    package var keepAliveSeconds: Int { administration.parameters.keepAliveSeconds }

    /// Whether everything that ``stop(now:)`` asked for is done.
    package var hasStopped: Bool {
        replicas.runState.isWALEnded && replicas.diskQueue.inFlightCount == 0
    }
}
