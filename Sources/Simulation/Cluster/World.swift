import ControlPlane
import Journal
import Node
import NodeProtocol
import Primitives
import Sessions
import Topology
import Workloads

/// A whole cluster in virtual time: machines, network, clients, what goes wrong, and the checkers.
///
/// Everything that happens is an event in one queue, and everything random is drawn from one seed,
/// so that a seed is one history.
final class World {
    let plan: SimulationPlan
    let bug: PlantedBug?
    /// Whether the checkers look on.
    let isJudged: Bool
    var random: SeededGenerator
    var queue = EventQueue<WorldEvent>()
    var trace: Trace

    var nodes: [SimulatedNode] = []
    var paths: Paths
    var streams: Streams<WorldPayload>
    /// What each stream is for, by its index.
    var purposes: [StreamPurpose?] = []

    var workload: Workload
    /// The clients of a run that is about messages; those of ``workload`` rest then.
    var messages: MessageWorkload?
    /// The clients that fill the cache in a run that is about eviction, beside those of ``workload``.
    var cache: CacheWorkload?
    /// The clients that write captured keys, beside those of ``workload``.
    var capture: CaptureWorkload?
    /// The clients of a mixed seed, beside those of ``workload``.
    var mixed: MixedWorkload?
    /// The clients of ``Drills``; those of ``workload`` rest then.
    let drillClients: DrillClients?
    /// The stream of each client, by client.
    var clientStreams: [StreamID?]

    // What is known of the cluster from its own reports.
    var metadata = ClusterMetadata()
    /// Whether it is of a replica that may hold what a majority has lost.
    var isMetadataInDoubt = false
    var leaders = SortedMap<GroupID, KnownLeader>()
    var leaderChanges: [(group: GroupID, time: UInt64)] = []
    /// What the newest leader of each group said last.
    var leaderStatuses = SortedMap<GroupID, GroupStatus>()
    var loss: Loss?
    /// The machines of nodes that have lost their disks for good.
    var lostNodes = SortedMap<NodeID, Int>()
    /// Replicas that were seen to be quarantined, or told to be.
    var quarantined: [HostedReplica] = []
    /// Groups of which a replica was spoilt: any of theirs may be found to differ from then on.
    var spoiltGroups: [GroupID] = []
    /// Whether the next snapshot that is read for a follower rots.
    var rotsNextSnapshot = false
    /// See ``FaultKind/lateSnapshot``.
    var receiverOfLateSnapshot: Int?

    // Checkers.
    var canonical = CanonicalHistory()
    var promises = PromiseHistory()
    var commits = CommitHistory()
    var majorities = MajorityHistory()
    var stamps = StampHistory()
    var metadataHistory: MetadataHistory
    var deliveryBound: DeliveryBound
    var memoryBound: MemoryBound?
    var violations: [String] = []
    var marks = Marks()
    var growthMarks = GrowthMarks()
    var splitMarks = SplitMarks()
    var spreadMarks = SpreadMarks()
    /// Stretches of time in which the durability mode allows acknowledged writes to be lost.
    var allowedLosses: [ClosedRange<UInt64>] = []
    /// When all machines of a majority booted with wall clocks that had been stepped.
    var clockLosses: [UInt64] = []
    var wallSteppedAt: UInt64?
    var corrections = CorrectionRecord()
    /// By node.
    var lastPowerCuts = SortedMap<Int, UInt64>()

    /// When the cluster was formed.
    var formedAt: UInt64?
    var burstUntil: UInt64 = 0
    /// Until then clients only read, whatever else begins.
    var readingUntil: UInt64 = 0
    /// No disk finishes a write before the next reboot.
    var areDisksStalled = false
    var isHealed = false
    /// Since when a node has reported that its probation blocks a shard.
    var blockedSince: UInt64?
    /// No other loss begins before the rollback that is due then.
    var rollbackAt: UInt64 = 0
    var isRecoveryForced = false
    /// When no request was under way any more after the last fault.
    var settledAt = HistoryEntry.openEnd
    private var stormSecond: UInt64 = 0
    private var stormEventCount = 0
    /// More events than this in a virtual second are a storm; some thousands are usual. A loop that writes snapshots in the
    /// smallest slices has many more.
    private var stormLimit: Int { 100_000 + 40_000 * plan.nodeCount * plan.loopCount }
    /// See ``LoopSettings/takesFastPath``.
    var takesFastPath = true

    init(plan: SimulationPlan, bug: PlantedBug?, isJudged: Bool, traceCapacity: Int) {
        self.plan = plan
        self.bug = bug
        // After a loss only the checkers know whose metadata counts, and the faults go by that one.
        self.isJudged = isJudged || plan.durability == .periodic
        // What the plan draws and what the run draws must not be the same numbers.
        random = SeededGenerator(seed: plan.seed ^ 0x4D41_5254_4C45_5400)
        trace = Trace(capacity: traceCapacity)
        drillClients = plan.isDrill ? DrillClients() : nil
        let clientCount =
            plan.features != nil
            ? baseClientCount + MixedWorkload.clientCount
            : baseClientCount + (plan.isAboutMessages ? MessageWorkload.roles.count : 0)
                + (plan.memory == nil ? 0 : CacheWorkload.clientCount)
                + (plan.isDrill ? DrillClients.numbers.count : 0)
                + (plan.isAboutCapture ? CaptureWorkload.clientCount : 0)
        let hostCount = plan.nodeCount + clientCount
        paths = Paths(hostCount: hostCount, weather: plan.weather, seed: random.next())
        streams = Streams(seed: random.next())
        metadataHistory = MetadataHistory(nodeCount: plan.nodeCount)
        clientStreams = Array(repeating: nil, count: clientCount)
        // The slowest packet takes sixteen times the mean.
        deliveryBound = DeliveryBound(inCalm: .milliseconds(60) + 16 * plan.weather.meanExtraDelay)
        let drifts = plan.driftPartsPerMillion
        deliveryBound.driftPartsPerMillion = UInt64((drifts.max() ?? 0) - (drifts.min() ?? 0))
        // A node's clock may be fast.
        deliveryBound.patienceForOwner = .milliseconds(plan.unknownMilliseconds * 95 / 100)
        var clientAddresses: [Address] = []
        for index in 0..<plan.nodeCount {
            let host = "10.0.0.\(index + 1)"
            let clientAddress = Address(host: host, port: 7000)
            clientAddresses.append(clientAddress)
            var disks: [VirtualDisk] = []
            for _ in 0...plan.loopCount {
                var disk = VirtualDisk(speed: plan.diskSpeed, seed: random.next())
                disk.failureMarker = WALFile.suspect.name
                disks.append(disk)
            }
            nodes.append(
                SimulatedNode(
                    index: index, address: Address(host: host, port: 17000),
                    clientAddress: clientAddress,
                    clock: VirtualClock(
                        driftPartsPerMillion: plan.driftPartsPerMillion[index],
                        wallOffsetMilliseconds: plan.wallOffsetMilliseconds[index],
                        bootID: random.next()),
                    disks: disks))
        }
        for upgrade in plan.upgrades { nodes[upgrade.node].featureVersion = FeatureVersion.first }
        for late in nodes.indices.dropFirst(plan.seedNodeCount) where plan.growth != nil {
            nodes[late].isGone = true
        }
        workload = Workload(
            clientCount: baseClientCount, nodes: clientAddresses, activeCount: 8,
            kinds: plan.partitionKinds, plainDatabaseZero: plan.plainDatabaseZero,
            seed: random.next(), memory: plan.memory,
            hasSpreadKeys: plan.hasLoans)
        (workload.expectsCustody, workload.spreadsSchedules) = (plan.isCalm, plan.isCalm)
        memoryBound = plan.memory.map(MemoryBound.init)
        if let features = plan.features {
            mixed = MixedWorkload(
                features: features, memory: plan.memory, nodeCount: plan.nodeCount,
                seed: random.next())
        } else if let memory = plan.memory {
            cache = CacheWorkload(
                plan: memory,
                capacityByteCount: memory.largestLimitByteCount * plan.nodeCount
                    / plan.replicationFactor, nodes: clientAddresses, seed: random.next())
        }
        if plan.isAboutCapture {
            capture = CaptureWorkload(
                nodeCount: plan.nodeCount, crossesSlots: plan.hasSpreadKeys, seed: random.next())
        }
        streams.firstHostWithoutHoles = plan.hasFeeds ? 0 : nodes.count
        guard plan.isAboutMessages else { return }
        messages = MessageWorkload(
            nodeCount: plan.nodeCount, isPlainSharded: plan.plainDatabaseZero.isSharded,
            seed: random.next())
    }

    lazy var workers = VirtualWorkers(seed: plan.seed)
    private lazy var logReadFaults = LogReadFaults(seed: plan.seed)

    var now: UInt64 { queue.now }

    func moment(_ node: Int) -> Moment { nodes[node].clock.moment(at: now) }

    /// The process that `life` names, unless it is over.
    func process(_ life: NodeLife) -> SimulatedProcess? {
        nodes[life.node].life == life.life ? nodes[life.node].process : nil
    }

    func life(of node: Int) -> NodeLife { NodeLife(node: node, life: nodes[node].life) }

    func violate(_ what: String) {
        trace.record(.fault, at: now, host: 0, text: "VIOLATION \(what)")
        violations.append(what)
    }

    func schedule(_ event: WorldEvent, after nanoseconds: UInt64) {
        queue.schedule(event, after: nanoseconds)
    }

    // MARK: Running

    /// Runs until virtual time `limit`, or until a checker has found something.
    func run(until limit: UInt64) {
        while violations.isEmpty, let time = queue.nextTime, time <= limit {
            guard let event = queue.next() else { return }
            handle(event)
            watchForStorms()
        }
    }

    /// Reports nodes that answer each other without end.
    private func watchForStorms() {
        let second = now / .seconds(1)
        if second != stormSecond {
            stormSecond = second
            stormEventCount = 0
        }
        stormEventCount += 1
        if stormEventCount == stormLimit {
            violate("\(stormLimit) events in one second: nodes keep answering each other")
        }
    }

    func handle(_ event: WorldEvent) {
        if let node = node(of: event) {
            if nodes[node].isPaused {
                // A socket's buffer holds only so much, and a machine that stands still fills none.
                let isLost = nodes[node].deferred.count > 400 || nodes[node].stoppedAt != nil
                if case .datagram = event, isLost { return }
                nodes[node].deferred.append(event)
                return
            }
            if nodes[node].busyUntil > now {
                return queue.schedule(event, at: nodes[node].busyUntil)
            }
        }
        switch event {
        case .tick(let life, let loop): tick(life, loop)
        case .controlPlaneTick(let life): tickControlPlane(life)
        case .linkIsFree(let life, let loop, let node):
            withLoop(life, loop) { core, moment in core.linkIsFree(to: node, now: moment) }
        case .endTurn(let life, let loop): endTurn(life, loop)
        case .post(let life, let message, let sender, let receiver):
            deliver(message, life, from: sender, to: receiver)
        case .relay(let life, let work, let sender, let receiver):
            withLoop(life, receiver) { core, moment in
                core.received(relayed: work, from: sender, now: moment)
            }
        case .jobDone(let life, let loop, let job):
            process(life)?.loops[loop].runner.run(job)
            withLoop(life, loop) { core, moment in core.jobFinished(job, now: moment) }
        case .diskDone(let life, let disk): finishDisk(life, disk)
        case .segmentSynced(let life, let loop, let segment, let since):
            finishSync(of: segment, since: since, life, loop)
        case .readResumes(let life, let disk): resumeRead(life, disk)
        case .stream(.arrival(let id, let end)): arrive(id, end)
        case .stream(.close(let id, let end)): closeArrives(id, end)
        case .datagram(let sender, let receiver, let bytes):
            receiveDatagram(bytes, from: sender, to: receiver)
        case .dial(let life, let link): dial(life, link)
        case .handshake(let life, let link, let attempt): shakeHands(life, link, attempt)
        case .accept(let client, let node, let listener, let id):
            accept(client: client, node: node, listener, id)
        case .clientConnected(let client, let id): clientConnected(client, id)
        case .clientRefused(let client, let id): clientRefused(client, id)
        case .writable(let life, let loop, let id): pump(life, loop, id)
        case .clientWake(let client, let token): wake(client, token)
        case .start(let node): startProcess(node)
        case .fault(let number): begin(plan.faults[number].kind)
        case .step(let step): perform(step)
        case .errand: runErrand()
        case .supervise: supervise()
        }
    }

    /// The node whose process must run for the event to be handled.
    private func node(of event: WorldEvent) -> Int? {
        switch event {
        case .tick(let life, _), .controlPlaneTick(let life), .linkIsFree(let life, _, _),
            .endTurn(let life, _),
            .post(let life, _, _, _), .relay(let life, _, _, _), .diskDone(let life, _),
            .readResumes(let life, _), .segmentSynced(let life, _, _, _),
            .dial(let life, _),
            .jobDone(let life, _, _), .writable(let life, _, _):
            life.node
        case .stream(.arrival(let id, let end)), .stream(.close(let id, let end)):
            streams.host(id, end).flatMap { $0 < nodes.count ? $0 : nil }
        case .datagram(_, let receiver, _): receiver
        case .accept(_, let node, _, _): node
        case .handshake, .clientConnected, .clientRefused, .clientWake, .start, .fault, .step,
            .errand, .supervise:
            nil
        }
    }

    // MARK: Cores

    /// Calls `body` with a loop core, in a turn that ends a little later.
    func withLoop(
        _ life: NodeLife, _ loop: Int, _ body: (inout LoopCore, Moment) -> Void
    ) {
        guard let host = process(life)?.loops[loop] else { return }
        body(&host.core, moment(life.node))
        guard !host.isTurnOpen else { return }
        host.isTurnOpen = true
        schedule(.endTurn(life, loop: loop), after: random.time(in: 0...(.microseconds(60))))
    }

    /// Calls `body` with a control plane, and carries out what it asks for.
    func withControlPlane(
        _ life: NodeLife,
        _ body: (inout ControlPlaneCore, Moment, inout [ControlPlaneEffect]) -> Void
    ) {
        guard let process = process(life) else { return }
        var effects: [ControlPlaneEffect] = []
        body(&process.controlPlane.core, moment(life.node), &effects)
        for effect in effects { perform(effect, life) }
    }

    private func tick(_ life: NodeLife, _ loop: Int) {
        guard process(life) != nil else { return }
        trace.record(.tick, at: now, host: life.node, UInt64(loop))
        withLoop(life, loop) { core, moment in core.tick(now: moment) }
        schedule(.tick(life, loop: loop), after: .milliseconds(20))
    }

    private func tickControlPlane(_ life: NodeLife) {
        guard process(life) != nil else { return }
        withControlPlane(life) { core, moment, effects in core.tick(now: moment, into: &effects) }
        copyDisks(life.node)
        schedule(.controlPlaneTick(life), after: .milliseconds(50))
    }

    private func endTurn(_ life: NodeLife, _ loop: Int) {
        guard let host = process(life)?.loops[loop] else { return }
        trace.record(.turn, at: now, host: life.node, UInt64(loop))
        if plan.nodeDurability == .sync {
            var requests: [LoopEffect] = []
            host.core.startFsync(now: moment(life.node), into: &requests)
            // Only beside a periodic database does the real shell complete writes at once.
            if plan.periodicDatabase != nil, !requests.isEmpty {
                host.core.takeAcknowledgements(now: moment(life.node), into: &requests)
            }
            for request in requests { perform(request, life, loop) }
        }
        host.core.endTurn(now: moment(life.node))
        host.isTurnOpen = false
        var time = UInt64(host.core.workOfLastTurn) * plan.nanosecondsOfWork
        // `STREAM.REDRIVE` counts for 8 MiB, however little it does. A longer turn would be a fault, and those are over.
        if now >= settledAt { time = min(time, .milliseconds(200)) }
        if time > .microseconds(50) { nodes[life.node].busyUntil = now + time }
        drain(host, life, loop)
    }

    func drain(_ host: LoopHost, _ life: NodeLife, _ loop: Int) {
        var effects: [LoopEffect] = []
        swap(&effects, &host.spareEffects)
        while process(life) != nil {
            effects.removeAll(keepingCapacity: true)
            host.core.takeEffects(into: &effects)
            if effects.isEmpty { break }
            for effect in effects { perform(effect, life, loop) }
        }
        effects.removeAll(keepingCapacity: true)
        swap(&effects, &host.spareEffects)
        check(host, life)
        cutPowerIfAheadOfLog(host, on: life.node)
    }

    private func deliver(
        _ message: CoreMessage, _ life: NodeLife, from sender: CoreID, to receiver: CoreID
    ) {
        switch receiver {
        case .controlPlane:
            withControlPlane(life) { core, moment, effects in
                core.received(message, from: sender, now: moment, into: &effects)
            }
        case .loop(let loop):
            withLoop(life, loop) { core, moment in
                core.received(message, from: sender, now: moment)
            }
        }
    }

    // MARK: Effects

    private func perform(_ effect: LoopEffect, _ life: NodeLife, _ loop: Int) {
        guard process(life) != nil else { return }
        switch effect {
        case .clientOutput(let id): pump(life, loop, id)
        case .closeClient(let id), .dropClient(let id): closeByServer(life, loop, id)
        case .pauseClient(let id): setPaused(true, life, loop, id)
        case .resumeClient(let id): setPaused(false, life, loop, id)
        case .frame(let node, let frame, let kind): send(frame, to: node, kind, life, loop)
        case .releaseFreeMemory, .changeTLS, .exportRDB, .saveRDB, .shutDown, .migrateClients,
            .interrupt:
            break
        case .work(let job):
            let time = workers.drawDuration(isCalm: now >= settledAt || family != nil)
            schedule(.jobDone(life, loop: loop, job), after: time)
        case .tellWhenSent(let node):
            schedule(.linkIsFree(life, loop: loop, to: node), after: .microseconds(50))
        case .disk(let request): submit(DiskOperation(request), life, disk: loop)
        case .syncSegment(let sync):
            let duration = nodes[life.node].disks[loop].beginSyncBesideQueue(
                WALFile.segment(sync.segment).name, bytes: sync.bytes, at: sync.offset)
            schedule(
                .segmentSynced(life, loop: loop, segment: sync.segment, since: now), after: duration
            )
        case .snapshot(let request): submit(DiskOperation(request), life, disk: loop)
        case .relay(let work, let receiver):
            schedule(.relay(life, work, from: loop, to: receiver), after: .microseconds(5))
        case .post(let message, let receiver):
            hear(message, life)
            schedule(
                .post(life, message, from: .loop(loop), to: receiver), after: .microseconds(5))
        case .log(let level, let text): log(level, text, life)
        case .stop(let reason): stop(reason, life)
        }
    }

    private func perform(_ effect: ControlPlaneEffect, _ life: NodeLife) {
        guard let process = process(life) else { return }
        switch effect {
        case .datagram(let address, let bytes): sendDatagram(bytes, to: address, life)
        case .frame(let node, let frame): send(frame, to: node, .consensus, life, 0)
        case .links(let links, let starts):
            process.starts = starts
            keep(links, process, life)
        case .disconnect(let node): disconnect(node, from: life)
        // Only nodes whose disks are gone are abandoned here.
        case .persistAbandonedPeers, .persistAbandonment: break
        case .persistIdentity(let bytes):
            submit(
                .replace(name: SimulatedNode.identityFile, bytes: bytes), life,
                disk: nodes[life.node].identityDisk)
        case .persistLiveness(let offset, let bytes):
            let (name, disk) = (LivenessRecord.fileName, nodes[life.node].identityDisk)
            if nodes[life.node].disks[disk].read(name) == nil {
                let zeros = [UInt8](repeating: 0, count: LivenessRecord.fileByteCount)
                nodes[life.node].disks[disk].files.append(VirtualFile(name: name, content: zeros))
            }
            submit(
                .write(name: name, offset: offset, bytes: bytes, isSynced: true), life, disk: disk)
        case .post(let message, let receiver):
            schedule(
                .post(life, message, from: .controlPlane, to: receiver), after: .microseconds(5))
        case .log(let level, let text): log(level, text, life)
        case .stop(let reason): stop(reason, life)
        case .end(let text):
            log(.info, text, life)
            endAsRemoved(life)
        }
    }

    func log(_ level: LogLevel, _ text: String, _ life: NodeLife) {
        trace.record(.log, at: now, host: life.node, UInt64(level.rawValue), text: text)
    }

    // MARK: Disks

    private func submit(_ operation: DiskOperation, _ life: NodeLife, disk: Int) {
        if case .rename = operation { marks[.recycledSegments] += 1 }
        nodes[life.node].disks[disk].submit(operation)
        beginDisk(life, disk)
    }

    func beginDisk(_ life: NodeLife, _ disk: Int) {
        guard let duration = nodes[life.node].disks[disk].begin() else { return }
        schedule(.diskDone(life, disk: disk), after: duration)
    }

    private func finishDisk(_ life: NodeLife, _ disk: Int) {
        guard process(life) != nil else { return }
        let operation = nodes[life.node].disks[disk].current
        let (isFull, used) = (
            nodes[life.node].disks[disk].isFull, nodes[life.node].disks[disk].reserveUsedByteCount
        )
        let result = nodes[life.node].disks[disk].finish(now: now)
        if nodes[life.node].disks[disk].reserveUsedByteCount > used { marks[.reserveUses] += 1 }
        if isFull, result == .done, case .create(_, 1...)? = operation {
            marks[.makeshiftSegments] += 1
        }
        trace.record(
            .disk, at: now, host: life.node, UInt64(disk), UInt64(result == .done ? 0 : 1),
            detail: operation?.summary)
        if disk == nodes[life.node].identityDisk {
            withControlPlane(life) { core, moment, effects in
                if case .write? = operation {
                    core.livenessPersisted(isDurable: result == .done, now: moment, into: &effects)
                } else {
                    core.identityPersisted(now: moment, into: &effects)
                }
            }
        } else if let operation, operation.isForSnapshots {
            var segment: String?
            if case .read(let name, _, _) = operation {
                if case .segment? = WALFile(name: name) {
                    segment = name
                } else {
                    rotWhatIsRead(name, on: life, disk)
                    delaySnapshot(name, from: life.node)
                }
            }
            var outcome = snapshotOutcome(of: operation, result, nodes[life.node].disks[disk])
            if let segment, result == .done {
                // A real WAL has a thread of its own, which can overtake the read.
                if nodes[life.node].disks[disk].isAboutToVanish(segment) { outcome = .bytes(nil) }
                if !isHealed { outcome = logReadFaults.apply(to: outcome) }
            }
            if process(life)?.stalledReads[disk] != nil {
                process(life)?.stalledReads[disk]?.later.append(outcome)
            } else if segment != nil, result == .done, !isHealed,
                let stall = logReadFaults.stall()
            {
                process(life)?.stalledReads[disk] = (operation, [])
                schedule(.readResumes(life, disk: disk), after: stall)
            } else {
                withLoop(life, disk) { core, moment in
                    core.snapshotCompleted(outcome, now: moment)
                }
            }
        } else {
            finishWAL(operation, result, life, disk)
        }
        beginDisk(life, disk)
    }

    private func finishSync(of segment: UInt64, since: UInt64, _ life: NodeLife, _ loop: Int) {
        guard process(life) != nil else { return }
        if nodes[life.node].disks[loop].isHung {
            return schedule(
                .segmentSynced(life, loop: loop, segment: segment, since: since),
                after: .milliseconds(10))
        }
        let name = WALFile.segment(segment).name
        let isOverlapping = nodes[life.node].disks[loop].hasTwoWritesInFlight
        let result = nodes[life.node].disks[loop].finishSyncBesideQueue(name, through: since)
        trace.record(.disk, at: now, host: life.node, UInt64(loop), segment, detail: "fsync")
        withLoop(life, loop) { core, moment in core.segmentSynced(DiskOutcome(result), now: moment)
        }
        if isOverlapping { cutPowerInOverlap(of: life.node) }
    }

    private func resumeRead(_ life: NodeLife, _ disk: Int) {
        guard let (read, later) = process(life)?.stalledReads[disk] else { return }
        process(life)?.stalledReads[disk] = nil
        for outcome in [snapshotOutcome(of: read, .done, nodes[life.node].disks[disk])] + later {
            withLoop(life, disk) { core, moment in core.snapshotCompleted(outcome, now: moment) }
        }
    }

    private func snapshotOutcome(
        of operation: DiskOperation, _ result: DiskResult, _ disk: VirtualDisk
    ) -> SnapshotOutcome {
        switch result {
        case .full: return .full(code: 28, operation: "write")
        case .failed: return .failed(code: 5, operation: "fsync")
        case .reserved(let byteCount): return .reserved(byteCount: byteCount)
        case .done:
            if case .load(let name, let ranges) = operation {
                // A real WAL has a thread of its own, which can overtake the read.
                guard !disk.isAboutToVanish(name), let bytes = disk.read(name) else {
                    return .bytes(nil)
                }
                return .bytes(ranges.flatMap { bytes[$0.clamped(to: bytes.indices)] })
            }
            guard case .read(let name, let offset, let byteCount) = operation else { return .done }
            return .bytes(
                disk.read(name).map { Array($0.dropFirst(offset).prefix(byteCount)) })
        }
    }

    private func finishWAL(
        _ operation: DiskOperation?, _ result: DiskResult, _ life: NodeLife, _ disk: Int
    ) {
        let outcome = DiskOutcome(result)
        withLoop(life, disk) { core, moment in
            // The request only begins the segment; whether it was made is reported separately.
            guard case .create? = operation, result != .failed else {
                return core.diskCompleted(outcome, now: moment)
            }
            core.diskCompleted(.done, now: moment)
            core.segmentMade(outcome, now: moment)
        }
    }
}
