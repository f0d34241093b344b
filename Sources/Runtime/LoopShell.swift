import EventLoop
import Journal
import Node
import NodeProtocol
import Primitives
import Sessions
import Telemetry
import Topology

/// One loop of a node: carries bytes and requests between a loop core and the world.
///
/// Confined to its thread. Events call the core; at the end of each turn its effects are carried
/// out. No callback of EventLoop's comes while the core is being changed.
final class LoopShell {
    /// What the disk thread is given; only requests have an outcome.
    enum DiskWork: Sendable {
        case request(DiskRequest)
        case startWriteback
    }

    let context: LoopContext
    let index: Int
    let nodeID: NodeID
    let loop: Loop
    /// `nil` in a proxy, which has ``proxy`` instead of ``controlPlane`` and ``listeners``.
    let wal: WALDirectory?
    var proxy: ProxyShell?
    var core: LoopCore
    var controlPlane: ControlPlaneShell?
    var listeners: Listeners?
    /// By which they know the shell.
    var reference: ShellReference?
    var mailboxes: [Mailbox<ShellMail>] = []

    // Clients and peers.
    var clients: [Client?] = []
    /// Their connections are no longer in ``clients``.
    var rdbTransfers: [ConnectionID: RDBTransfer] = [:]
    var rdbSave: RDBSave?
    var cluster: ClusterID?
    var links: [OutgoingLink] = [] {
        didSet {
            linksByNode = SortedMap()
            for link in links { linksByNode[link.peer.node, default: []].append(link) }
            mayFollowWithFsync =
                wal != nil && !links.isEmpty && context.configuration.settings.durability == .sync
        }
    }
    /// Whether ``LoopCore/startFsync(now:into:)`` can gain anything.
    private var mayFollowWithFsync = false
    private(set) var linksByNode = SortedMap<NodeID, [OutgoingLink]>()
    /// The links that may have something to send, so that a turn's cost doesn't grow with the cluster.
    var unflushedLinks: [OutgoingLink] = []
    var incoming: [IncomingLink] = []
    var incomingCount = 0
    /// On a node that accepts proxies.
    var proxyRouter: ProxyRouter?
    /// It uses the first.
    var secrets: [ClusterSecret]
    var tlsOffer = TLSOffer(nil)
    /// Of this node's process; empty until they are on disk.
    var starts = StartHistory()
    private var failures = FailureLog()
    private var nextLoop = 0
    /// Connections beyond `maxclients`, on loop 0.
    private let spareClients = ConnectionPlaces()
    /// What the limit of file descriptors was last raised to, on loop 0.
    private var descriptorCount = 0

    // Disk.
    private(set) var disk: DiskThread<DiskWork, DiskOutcome?>?
    /// For background fsyncs and overlapping writes; started with the first one.
    private var fsyncs: DiskThread<SegmentSync, DiskOutcome>?
    private var snapshots: DiskThread<SnapshotRequest, SnapshotOutcome>?
    /// Outcomes of the segments that were asked for.
    private var segments: Mailbox<DiskOutcome>?
    /// What this loop has given to worker threads.
    private var tasks: [WorkerPool.Task] = []
    /// Whether the core has handled events since its last end of a turn.
    var needsEndOfTurn = true
    /// An empty array, whose memory the effects of the next turn use.
    private var spareEffects: [LoopEffect] = []

    private var meter = TurnMeter()
    /// On a node's only loop, whose heap is that of all threads.
    private var hugePages: HugePages?
    /// Half of the unread output at which a client's requests wait.
    let halfPauseByteCount: Int
    private var timer: LoopTimer?
    private var pacer = TickPacer()
    /// In regular ticks.
    private var tickCount = 0
    /// Since when this node hands over its leaderships, in order to stop; on loop 0.
    private var drainingSince: Instant?
    /// Whether the node has asked to be removed from the cluster, and is to end in any case.
    private var isLeaving = false
    /// Since when this loop disconnects its clients, in order to stop; and whether it has.
    private var disconnectingSince: Instant?
    private(set) var hasDisconnected = false
    /// Loops that still have clients; on loop 0.
    private var servingLoopCount: Int
    private(set) var isStopping = false

    static let tickMilliseconds = 10
    private static let controlPlaneTicks = 5
    private static let usageTicks = 100
    private static let markTicks = 10
    /// Rounds of effects in one turn before other events get theirs.
    private static let roundLimit = 16
    private static let inlineWriteByteCount = 256 << 10

    init(
        context: LoopContext, index: Int, nodeID: NodeID, loop: Loop, wal: WALDirectory?,
        core: consuming LoopCore
    ) {
        self.context = context
        self.index = index
        self.nodeID = nodeID
        self.loop = loop
        self.wal = wal
        hugePages = context.loopCount == 1 && wal != nil ? HugePages() : nil
        self.core = core
        halfPauseByteCount = context.configuration.settings.limits.outputPauseByteCount / 2
        servingLoopCount = context.loopCount
        secrets = context.secrets
        if context.configuration.declared?.users.isEmpty == false { self.core.noteDeclaredUsers() }
    }

    deinit { reference?.shell = nil }

    private func startDiskThreads(_ wal: WALDirectory) throws(SystemError) {
        disk = try DiskThread(
            name: "disk-\(index)", loop: loop,
            perform: { work in
                switch work {
                case .request(let request):
                    let outcome = wal.perform(request)
                    if wal.isWritebackDue { wal.startWriteback() }
                    return outcome
                case .startWriteback:
                    wal.startWriteback()
                    return nil
                }
            },
            completed: { [unowned self] outcomes in
                let now = eventTime()
                for case let outcome? in outcomes {
                    needsEndOfTurn = true
                    core.diskCompleted(outcome, now: now)
                }
            })
        let segments = try Mailbox<DiskOutcome>(loop: loop) { [unowned self] outcomes in
            let now = eventTime()
            needsEndOfTurn = true
            for outcome in outcomes { core.segmentMade(outcome, now: now) }
        }
        self.segments = segments
        wal.whenSegmentMade { segments.post($0) }
        let directory = SnapshotDirectory(path: wal.path, shortage: context.shortage)
        snapshots = try DiskThread(
            name: "snapshots-\(index)", loop: loop, isInBackground: true,
            perform: { directory.perform($0) },
            completed: { [unowned self] outcomes in
                let now = eventTime()
                needsEndOfTurn = true
                for outcome in outcomes { core.snapshotCompleted(outcome, now: now) }
            })
    }

    /// Starts the disk threads, the clock and the core.
    func start(mailboxes: [Mailbox<ShellMail>]) throws(SystemError) {
        self.mailboxes = mailboxes
        if let wal { try startDiskThreads(wal) }
        try loop.atEndOfTurn { [unowned self] in endTurn() }
        timer = LoopTimer(loop: loop)
        startTimer()
        use(context.configuration.credentials, now: eventTime())
        core.start(now: eventTime())
    }

    private func startTimer() {
        let period = Self.tickMilliseconds * (pacer.isSlow ? TickPacer.slowFactor : 1)
        timer?.start(milliseconds: period, repeatMilliseconds: period) { [unowned self] in tick() }
    }

    /// Ends slow ticks, after an event that the core's idle mark doesn't show.
    func resumeRegularTicks() {
        if pacer.noteEvent(mark: nil) { startTimer() }
    }

    /// Ends the disk threads; the loop doesn't run any more.
    func finish() {
        context.shortage.end()
        context.archive?.report(core.commitMarks(now: SystemClock.now()))

        for task in tasks { context.workers.interrupt(task) }
        if index == 0 { context.workers.close() }
        controlPlane?.finish()
        disk?.finish()
        if fsyncs?.outstandingCount ?? 0 > 0 || snapshots?.outstandingCount ?? 0 > 0 {
            context.log(.info, Self.diskWaitNotice)
        }
        fsyncs?.finish()
        snapshots?.finish()
        wal?.finish()
        segments?.close()
    }

    // MARK: Events

    private func tick() {
        let now = eventTime()
        needsEndOfTurn = true
        hugePages?.extend()
        if index == 0 { context.shortage.tick(now: now.boot) }
        core.noteDescriptors(areUsedUp: context.shortage.isPresent)
        core.noteRefusalOfWrite(code: wal?.refusalOfWrite ?? 0, now: now)
        if let percent = meter.takeUsage() { core.noteProcessorUsage(percent: percent) }
        core.tick(now: now)
        loop.isShortOfMemory = core.isClientBudgetExceeded
        if !tasks.isEmpty, tickCount % Self.usageTicks == 0 {
            context.workers.grow(core.settings, context)
        }
        for link in links { link.tick(now: now.boot) }
        for link in incoming { link.tick(now: now.boot) }
        proxyRouter?.tick(now: now.boot)
        proxy?.tick(now: now.boot)
        if tickCount % Self.usageTicks == 0, let usage = ProcessUsage.current() {
            core.processMeasured(usage)
        }
        if tickCount % Self.markTicks == 0 { context.archive?.report(core.commitMarks(now: now)) }
        tickCount += pacer.isSlow ? TickPacer.slowFactor : 1
        let isControlPlaneTick = tickCount % Self.controlPlaneTicks == 0
        if isControlPlaneTick { controlPlane?.tick(now: now) }
        continueDraining(now: now)
        continueDisconnecting(now: now)
        let needsTicks = proxy != nil || drainingSince != nil || disconnectingSince != nil
        // Slow ticks must meet the multiples at which the periodic work above is done.
        if pacer.noteTick(mark: needsTicks ? nil : core.idleMark, mayBegin: isControlPlaneTick) {
            startTimer()
        }
    }

    func received(_ mail: [ShellMail]) {
        let now = eventTime()
        needsEndOfTurn = true
        for message in mail {
            switch message {
            case .core(let message, let sender, .controlPlane):
                controlPlane?.received(message, from: sender, now: now)
            case .core(let message, let sender, .loop): deliver(message, from: sender, now: now)
            case .client(let descriptor, let kind, let place):
                serve(descriptor, kind, place, now: now)
            case .peer(let descriptor, let place): accept(peer: descriptor, place, now: now)
            case .migratedClient(let connection, let client, let place):
                adopt(connection, client, place, now: now)
            case .migratedLink(let connection, let handshake, let agreement):
                adopt(connection, handshake, agreement, now: now)
            case .controlPlaneFrame(let node, let body):
                controlPlane?.received(frame: body, from: node, now: now)
            case .links(let peers, let starts):
                self.starts = starts
                keepLinks(to: peers)
            case .linkProven(let peer, let link, let loop):
                guard let controlPlane else { continue }
                let admission = controlPlane.admit(peer, now: now)
                mailboxes[loop].post(
                    .linkDecided(peer.node, peer.starts.latest, link: link, admission))
            case .linkDecided(let node, let start, let number, let admission):
                if let link = incoming.first(where: { $0.number == number }) {
                    link.decided(admission)
                } else if admission == .admitted {
                    mailboxes[0].post(.linkEnded(node, start))
                }
            case .linkEnded(let node, let start): controlPlane?.linkEnded(from: node, start)
            case .refused(let node): controlPlane?.refused(by: node, now: now)
            case .abandoned(let node): controlPlane?.abandoned(by: node, now: now)
            case .outdated(let node, let featureVersion):
                controlPlane?.noteOldRelease(of: node, featureVersion: featureVersion)
            case .disconnect(let node): disconnect(node)
            case .proxyLink(let mail, let route): proxyRouter?.received(mail, about: route)
            case .proxyCounts(let reply): reply(proxyRouter?.counts)
            case .proxyStatus(let reply): if let proxy { reply(proxy.status(now: now.boot)) }
            case .drain: drain(now: now)
            case .leave:
                isLeaving = true
                controlPlane?.beginLeaving(now: now)
            case .disconnectClients: disconnectClients(now: now)
            case .clientsDisconnected: loopDisconnected(now: now)
            case .stop: stop(now: now)
            case .abandon: loop.stop()
            case .status(let reply): controlPlane?.status(reply, now: now)
            case .history(let reply): controlPlane?.history(reply, now: now)
            case .directory(let measures): controlPlane?.measured(measures)
            case .request(let request, let reply): reply(controlPlane?.request(request))
            case .adminLogin(let login, let address, let reply):
                let verdict = controlPlane?.adminAccess.verdict(on: login) ?? .usersUnknown
                if let denial = login.denial(for: verdict) {
                    core.noteDenial(denial, ofAdminClient: address, now: now)
                }
                reply(verdict)
            case .metrics(let reply): reply(core.metrics())
            case .keySamples(let observer, let poll, let reply):
                needsEndOfTurn = true
                reply(core.collectKeySamples(for: observer, asking: poll, now: now))
            case .inventory(let polls, let reply):
                needsEndOfTurn = true
                reply(core.exchange(polls, now: now))
            case .credentials(let credentials): use(credentials, now: now)
            case .tlsChanged(let ticket, let name, let failure):
                core.tlsChanged(ticket: ticket, name, failure: failure, now: now)
            case .rdbSaveStarted: core.rdbSaveStarted()
            case .rdbSaveEnded(let outcome): core.rdbSaveEnded(outcome, now: now)
            case .jobFinished(let job):
                tasks.removeAll { $0.job === job }
                core.jobFinished(job, now: now)
            case .relayed(let work, let sender):
                needsEndOfTurn = true
                core.received(relayed: work, from: sender, now: now)
            case .wake: break
            }
        }
    }

    /// A message for this loop's core.
    func deliver(_ message: CoreMessage, from sender: CoreID, now: Moment) {
        if case .cluster(let id) = message { cluster = id }
        needsEndOfTurn = true
        core.received(message, from: sender, now: now)
    }

    /// Handles a socket of one of the listeners, on loop 0. It is refused if there are too many of its
    /// kind. Otherwise the loops get them in turn, unless it came by the port of one or belongs to database 0's.
    func accepted(_ socket: consuming AcceptedSocket, _ kind: ListenerKind?, for loop: Int?) {
        guard !isStopping, disconnectingSince == nil else { return }
        let mail: ShellMail
        if let kind {
            allowDescriptors()
            guard core.hasPlaceForClient(besides: context.clients.takenCount) else {
                return acceptSpare(socket, kind)
            }
            mail = .client(descriptor: socket.release(), kind, context.clients.take())
        } else {
            // The other node tries again.
            guard context.unprovenLinks.takenCount < core.descriptorPlan.unprovenCount else {
                return
            }
            mail = .peer(descriptor: socket.release(), context.unprovenLinks.take())
        }
        let loop = kind?.isStandalone == true ? core.loopOfDatabaseZero : loop
        let target = loop ?? nextLoop
        if loop == nil { nextLoop = (nextLoop + 1) % context.loopCount }
        if target == index { received([mail]) } else { mailboxes[target].post(mail) }
    }

    private func acceptSpare(_ socket: consuming AcceptedSocket, _ kind: ListenerKind) {
        // One more than the places, for the connection that is about to displace another.
        if spareClients.takenCount > DescriptorPlan.spareClientCount,
            let refusal = core.refusalOfClient(besides: .max)
        {
            return socket.refuse(refusal)
        }
        let now = eventTime()
        guard let id = serve(socket.release(), kind, spareClients.take(), now: now) else { return }
        core.clientIsSpare(id)
        // The displaced connection must be closed before the next one is accepted.
        for effect in core.takeEffects() { carryOut(effect, now: now) }
    }

    /// Called when nothing can be accepted for the moment, on loop 0.
    func acceptFailed(_ error: SystemError) {
        let now = eventTime().boot
        if error.isOutOfDescriptors {
            context.shortage.note(error, now: now)
        } else {
            linkFailed("connections wait", error.reason, now: now)
        }
    }

    /// Raises the limit of file descriptors if `CONFIG SET` has allowed more clients since the start.
    private func allowDescriptors() {
        guard core.neededDescriptorCount > descriptorCount else { return }
        descriptorCount = core.neededDescriptorCount
        _ = DescriptorLimit.raise(to: descriptorCount)
    }

    // MARK: Turns

    /// The time of an event that has just come.
    func eventTime() -> Moment {
        let now = SystemClock.now()
        meter.eventCame(at: now.boot)
        return now
    }

    private func endTurn() {
        let now = eventTime()
        var round = 0
        while round < Self.roundLimit {
            round += 1
            if needsEndOfTurn {
                needsEndOfTurn = false
                if mayFollowWithFsync { startFsync(now: now) }
                core.endTurn(now: now)
            }
            var effects: [LoopEffect] = []
            swap(&effects, &spareEffects)
            core.takeEffects(into: &effects)
            let isQuiet = effects.isEmpty
            // Taken out one by one, they are not copied.
            effects.reverseByMoving()
            while let effect = effects.popLast() { carryOut(effect, now: now) }
            swap(&effects, &spareEffects)
            let isControlPlaneQuiet =
                controlPlane?.carryOutEffects(now: now) ?? proxy?.carryOutEffects(now: now) ?? true
            if isQuiet, isControlPlaneQuiet, !needsEndOfTurn { break }
        }
        if round == Self.roundLimit { mailboxes[index].post(.wake) }
        flushLinks()
        proxyRouter?.flush()
        if pacer.isSlow, pacer.noteEvent(mark: core.idleMark) { startTimer() }
        if let took = meter.turnEnded(at: SystemClock.sinceBoot()) {
            core.noteTurn(nanoseconds: took.time, processorNanoseconds: took.processor)
        }
        if isStopping, core.hasStopped, disk?.outstandingCount ?? 0 == 0 { loop.stop() }
    }

    @inline(never)
    private func startFsync(now: Moment) {
        var effects = exchange(&spareEffects, with: [])
        core.startFsync(now: now, into: &effects)
        effects.reverse()
        while let effect = effects.popLast() { carryOut(effect, now: now) }
        // Only a write that has completed at once asks for the end of the turn, which follows anyway.
        if exchange(&needsEndOfTurn, with: false) {
            core.takeAcknowledgements(now: now, into: &effects)
            effects.reverse()
            while let effect = effects.popLast() { carryOut(effect, now: now) }
            flushLinks()
        }
        spareEffects = effects
    }

    private func flushLinks() {
        // A flush may list further links.
        var position = 0
        while position < unflushedLinks.count {
            unflushedLinks[position].flushListed()
            position += 1
        }
        if position > 0 { unflushedLinks.removeAll(keepingCapacity: true) }
    }

    private func carryOut(_ effect: LoopEffect, now: Moment) {
        switch effect {
        case .clientOutput(let id): flush(id)
        case .closeClient(let id): closeWhenFlushed(id)
        case .dropClient(let id): dropClient(id)
        case .exportRDB(let id): beginRDBTransfer(id)
        case .saveRDB(let delay): rdbSave = RDBSave(on: self, delayMilliseconds: delay)
        case .shutDown(let id): shutDown(for: id, now: now)
        case .pauseClient(let id): client(id)?.connection.pause()
        case .resumeClient(let id): resume(id)
        case .migrateClients: migrateClients(now: now)
        case .frame(let node, let frame, let kind): send(frame, to: node, kind)
        case .tellWhenSent(let node):
            linksByNode[node]?.first { $0.kind == .bulk }?.tellWhenSent()
            proxyRouter?.post(.tellWhenSent(loop: index), to: node)
        case .disk(let request): perform(request, now: now)
        case .syncSegment(let request): sync(request)
        case .snapshot(let request): snapshots?.submit(request)
        case .post(let message, let target): post(message, to: target, now: now)
        case .relay(let work, let target):
            if mailboxes.indices.contains(target) {
                mailboxes[target].post(.relayed(work, from: index))
            }
        case .changeTLS(let ticket, let values):
            context.configuration.changeTLS(values) { [mailbox = mailboxes[index]] in
                mailbox.post(.tlsChanged(ticket: ticket, values[0].name, failure: $0))
            }
        case .work(let job):
            let task = WorkerPool.Task(job, mailbox: mailboxes[index])
            tasks.append(task)
            context.workers.submit(task)
            context.workers.grow(core.settings, context)
        case .interrupt(let number):
            for task in tasks where task.job.number == number { context.workers.interrupt(task) }
        case .releaseFreeMemory: context.trimmer.start(log: context.configuration.log)
        case .log(let level, let text): context.log(level, text)
        case .stop(let reason): abandon(.stopped(reason))
        }
    }

    /// A write without an fsync is only a copy into the page cache. While the disk thread has nothing
    /// to do it is made here, which saves two changes of threads and keeps the order. Writing to disk is
    /// begun on the disk thread, because that may block.
    private func perform(_ request: DiskRequest, now: Moment) {
        guard let disk, let wal else { return NullDisk.complete(request, of: self, now: now) }
        if case .write(_, _, let bytes, sync: false) = request, disk.outstandingCount == 0,
            bytes.count <= Self.inlineWriteByteCount, let outcome = wal.performAtOnce(request)
        {
            needsEndOfTurn = true
            core.diskCompleted(outcome, now: now)
            if wal.isWritebackDue { disk.submit(.startWriteback) }
        } else {
            // A commit waits for a follower's disk, so its entries go ahead of the local write and of the clients' replies.
            flushLinks()
            disk.submit(.request(request))
        }
    }

    private func sync(_ request: SegmentSync) {
        guard let wal else { preconditionFailure("a proxy has no segment to sync") }
        let completed = { [unowned self] (outcomes: [DiskOutcome]) in
            let now = eventTime()
            needsEndOfTurn = true
            for outcome in outcomes { core.segmentSynced(outcome, now: now) }
        }
        fsyncs =
            fsyncs
            ?? (try? DiskThread(
                name: "fsync-\(index)", loop: loop, perform: { wal.sync($0) },
                completed: completed))
        flushLinks()
        // Without a further thread, the event loop has to wait for the disk.
        guard let fsyncs else { return completed([wal.sync(request)]) }
        fsyncs.submit(request)
    }

    private func post(_ message: CoreMessage, to target: CoreID, now: Moment) {
        switch target {
        case .controlPlane:
            if let controlPlane {
                controlPlane.received(message, from: .loop(index), now: now)
            } else if let proxy {
                proxy.received(message, now: now)
            } else {
                mailboxes[0].post(.core(message, from: .loop(index), to: .controlPlane))
            }
        case .loop(let number):
            // Also to itself: it comes in the next turn, after other events.
            guard mailboxes.indices.contains(number) else { return }
            mailboxes[number].post(.core(message, from: .loop(index), to: target))
        }
    }

    // MARK: End

    /// Ends the whole node at once.
    func abandon(_ reason: ExitReason) {
        context.state.end(reason)
        for mailbox in mailboxes { mailbox.post(.abandon) }
    }

    /// Takes no new clients and hands leaderships over; ``continueDraining(now:)`` stops the loops.
    private func drain(now: Moment) {
        guard drainingSince == nil else { return }
        drainingSince = now.boot
        if let proxy {
            proxy.closeListener()
            return disconnectClients(now: now)
        }
        controlPlane?.beginDraining(now: now)
        continueDraining(now: now)
    }

    private func continueDraining(now: Moment) {
        guard let controlPlane, disconnectingSince == nil else { return }
        if isLeaving, !controlPlane.isLeaving, drainingSince == nil { return drain(now: now) }
        guard let drainingSince,
            controlPlane.isDrained
                || now.boot.milliseconds(since: drainingSince) >= Self.drainMilliseconds
        else { return }
        closeForClients(now: now)
    }

    /// The node is no member any more. It says no goodbye: the others would drop their links to it while they still answer
    /// what it has forwarded.
    func end(asRemoved text: String, now: Moment) {
        guard disconnectingSince == nil else { return }
        context.log(.info, text)
        context.state.end(.requested)
        closeForClients(now: now)
    }

    private func closeForClients(now: Moment) {
        listeners?.close()
        for mailbox in mailboxes.dropFirst() { mailbox.post(.disconnectClients) }
        disconnectClients(now: now)
    }

    /// Takes nothing more from clients, and closes each connection once all that it asked for is answered.
    /// What a client sends from here on is not read by the core, so it is certainly not done.
    private func disconnectClients(now: Moment) {
        guard disconnectingSince == nil else { return }
        disconnectingSince = now.boot
        for transfer in rdbTransfers.values { transfer.close(failure: "the node is stopping") }
        rdbSave?.finish(.failed("the node is stopping"))
        for case let client? in clients {
            client.connection.pause()
            core.stopReading(from: client.id, now: now)
        }
        continueDisconnecting(now: now)
    }

    private func continueDisconnecting(now: Moment) {
        guard let disconnectingSince, !hasDisconnected else { return }
        let waited = now.boot.milliseconds(since: disconnectingSince)
        var isDone = !core.owesMessages || waited >= Self.messageMilliseconds
        // Clients of other nodes may wait for the reply to a long command.
        if !tasks.isEmpty, waited < Self.answerMilliseconds { isDone = false }
        for case let client? in clients {
            if client.finishedAt == nil,
                core.owesNothing(client.id) && !client.connection.isFlushing
                    || waited >= Self.answerMilliseconds
            {
                client.finishedAt = now.boot
                client.connection.finish()
            }
            // A client that closes its end has seen all that it will see.
            let lingered = client.finishedAt.map { now.boot.milliseconds(since: $0) } ?? 0
            if lingered < Self.lingerMilliseconds { isDone = false }
        }
        guard isDone else { return }
        hasDisconnected = true
        if index == 0 {
            loopDisconnected(now: now)
        } else {
            mailboxes[0].post(.clientsDisconnected)
        }
    }

    /// Ends all loops once none has clients: until then they need each other's shards.
    private func loopDisconnected(now: Moment) {
        servingLoopCount -= 1
        guard servingLoopCount == 0 else { return }
        for mailbox in mailboxes.dropFirst() { mailbox.post(.stop) }
        stop(now: now)
    }

    private func stop(now: Moment) {
        guard !isStopping else { return }
        isStopping = true
        for link in incoming { link.close() }
        incoming = []
        core.stop(now: now)
        let timer = LoopTimer(loop: loop)
        timer.start(milliseconds: Self.stopMilliseconds) { [unowned self] in
            context.log(.warning, Self.diskWaitNotice)
            context.state.worsen(to: .stopTimedOut)
            loop.stop()
        }
    }

    private static let drainMilliseconds = 3000
    /// How long clients may wait for the answers that they are owed.
    private static let answerMilliseconds = 3000
    /// How long a connection is kept after its end was sent, for clients that are still sending: closing it
    /// then would destroy replies that they have not read.
    private static let lingerMilliseconds = 300
    /// How long it may take to tell other nodes all that their subscribers must hear from this one.
    private static let messageMilliseconds = 1000
    private static let stopMilliseconds = 5000
    private static let diskWaitNotice = "waiting for the disk to finish its writes before exiting"

    /// Whether nothing is taken from clients any more.
    var isDisconnecting: Bool { disconnectingSince != nil }

    // MARK: Peers

    /// Says what failed, unless it said so a short while ago.
    func linkFailed(_ subject: String, _ what: String, now: Instant) {
        guard let text = failures.text(about: subject, what, now: now) else { return }
        context.log(.warning, text)
    }
}

/// Lets the listeners be opened before the shell is made. Confined to the loop.
///
/// The shell clears it at its end. One weak reference would make each count of the shell's references several times dearer.
final class ShellReference { unowned var shell: LoopShell? }
