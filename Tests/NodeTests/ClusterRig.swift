import Consensus
import Journal
import Primitives
import Topology

@testable import Node
@testable import NodeProtocol
@testable import Replication
@testable import Sessions
@testable import ShardState
@testable import Telemetry

/// Several nodes, on a network without delay that loses what a test wants it to.
final class ClusterRig {
    struct Client {
        var node: Int
        /// The loop that the client is connected to.
        var loop = 0
        var id: ConnectionID
    }

    private final class Box {
        var core: LoopCore
        init(_ core: consuming LoopCore) { self.core = core }
    }

    private struct Machine {
        /// For each loop its WAL's directory, its core (none while the node is down), its disk
        /// requests and what its clients have received.
        let directories: [MemoryDirectory]
        var boxes: [Box] = []
        var waiting: [[DiskRequest]] = []
        var waitingSnapshots: [[SnapshotRequest]] = []
        var received: [SortedMap<ConnectionID, [UInt8]>] = []
        var statuses = SortedMap<GroupID, GroupStatus>()
        var stops: [StopReason] = []
        /// Clients from which nothing is read.
        var paused: Set<ConnectionID> = []
        /// For each loop the clients that it has closed.
        var closed: [Int: Set<ConnectionID>] = [:]
        /// Whether there is no room for new files, nor for more in those of snapshots.
        var isDiskFull = false
        /// Whether disk requests are left undone.
        var isDiskHung = false
        var log: [String] = []
        var quarantines: [ReplicaID] = []
    }

    private var machines: [Machine] = []
    private var startCount: UInt64 = 1
    /// As the nodes' settings have it.
    private var plainDatabaseZero = DatabaseID.whole(0)
    private let loopCount: Int
    private let spareCount: Int
    private let segmentByteCount: Int
    private let adjust: (Int, inout LoopSettings) -> Void
    private(set) var now = Moment(
        boot: Instant(nanoseconds: 1_000_000_000), wallMilliseconds: 1_700_000_000_000)
    /// Which messages of Raft arrive, by the numbers of sender and receiver.
    var delivers: (_ from: Int, _ to: Int, RaftMessage) -> Bool = { _, _, _ in true }
    /// Changes what arrives.
    var alters: (_ to: Int, inout RaftMessage) -> Void = { _, _ in }
    /// Which chunks of snapshots and acknowledgements of them arrive.
    var deliversBulk: (_ from: Int, _ to: Int) -> Bool = { _, _ in true }
    /// Called before each turn of the loop of group 1, with the slots that the group has on that node.
    var beforeTurn: (_ node: Int, [ClosedRange<UInt16>]) -> Void = { _, _ in }
    /// Whether the loops of a node hear from each other who leads.
    var deliversStatusBetweenLoops = true
    /// The nodes whose WAL requests are left undone, while their snapshots continue.
    var busyWALs: [Int] = []
    var onDiskRequest: (_ node: Int, DiskRequest) -> Void = { _, _ in }
    /// Whether worker threads take until ``finishJobs()``.
    var holdsJobs = false
    /// Whether reads of the WAL, and the snapshot requests behind them, are left undone.
    var holdsLogReads = false
    /// The same for what replicas read to rebuild their own state.
    var holdsLoads = false
    var loads: (WALFile, [UInt8]) -> [UInt8] = { $1 }
    /// Changes what is read from a WAL. With `nil`, followers that are behind the entry cache need snapshots.
    var readsLog: ([UInt8]) -> [UInt8]? = { $0 }
    private(set) var jobCount = 0
    private var jobs: [(node: Int, loop: Int, job: WorkerJob, isInterrupted: Bool)] = []
    private var runners: [Int: JobRunner] = [:]
    private(set) var largestFrameByteCount = 0
    /// How many chunks of snapshots and acknowledgements of them have arrived.
    private(set) var bulkByteCount = 0
    private var frames: [(from: Int, to: Int, loop: Int, frame: PeerFrame)] = []

    /// - Parameters:
    ///   - count: How many nodes there are.
    ///   - spareCount: How many of them, the last ones, have no shards.
    ///   - loops: How many loops each of them has.
    ///   - segmentByteCount: The size of a WAL's segments.
    ///   - adjust: Changes a node's settings.
    /// - Throws: What the start of a node throws.
    init(
        count: Int = 3, spareCount: Int = 0, loops: Int = 1, segmentByteCount: Int = 1 << 20,
        adjust: @escaping (Int, inout LoopSettings) -> Void = { _, _ in }
    ) throws {
        self.adjust = adjust
        loopCount = loops
        self.spareCount = spareCount
        self.segmentByteCount = segmentByteCount
        for _ in 0..<count {
            machines.append(Machine(directories: (0..<loops).map { _ in MemoryDirectory() }))
        }
        for node in machines.indices { try start(node) }
        found()
    }

    static func nodeID(_ node: Int) -> NodeID { NodeID(UInt64(node) + 1) }

    // MARK: Nodes

    /// - Parameters:
    ///   - node: Its number.
    ///   - crashes: What its processes were applying when they died.
    /// - Throws: What the start of a node throws.
    func start(_ node: Int, crashes: [CrashMark] = []) throws {
        startCount += 1
        let wal = WALSettings(
            segmentByteCount: segmentByteCount, durability: .sync)
        machines[node].waiting = machines[node].directories.map { _ in [] }
        machines[node].waitingSnapshots = machines[node].directories.map { _ in [] }
        machines[node].received = machines[node].directories.map { _ in SortedMap() }
        for (loop, directory) in machines[node].directories.enumerated() {
            var settings = LoopSettings(nodeID: Self.nodeID(node), wal: wal)
            settings.loopIndex = loop
            settings.loopCount = loopCount
            settings.unknownMilliseconds = 60_000
            adjust(node, &settings)
            plainDatabaseZero = settings.plainDatabaseZero
            let recovery = try WriteAheadLog.recover(
                from: directory, settings: wal, deferral: .ofShards, bootID: 1, seed: startCount,
                now: now)
            machines[node].boxes.append(
                Box(
                    try LoopCore(
                        settings: settings, recovery: recovery, disk: directory, crashes: crashes,
                        bootID: 1, seed: startCount, now: now)))
        }
        for box in machines[node].boxes { box.core.start(now: now) }
    }

    /// Ends a node without any warning; what its disk has completed stays.
    func crash(_ node: Int) {
        machines[node].boxes = []
        jobs.removeAll { $0.node == node }
        frames.removeAll { $0.from == node || $0.to == node }
    }

    private func core(_ node: Int, loop: Int = 0) -> Box {
        precondition(!machines[node].boxes.isEmpty, "node \(node) is down")
        return machines[node].boxes[loop]
    }

    /// The core that hosts a group's replica on a node.
    private func core(_ node: Int, hosting group: UInt32) -> Box {
        core(node, loop: GroupID(group).loop(of: loopCount))
    }

    private func inspections(_ node: Int) -> [GroupInspection] {
        machines[node].boxes.flatMap { $0.core.inspect() }
    }

    private func found() {
        let members = machines.indices.map {
            Member(replica: ReplicaID(UInt64($0) + 1), node: Self.nodeID($0))
        }
        for (node, member) in members.enumerated() {
            core(node).core.received(
                .hostMetadata(member.replica, Configuration(voters: members)), from: .controlPlane,
                now: now)
        }
        advance(milliseconds: 3000)
        propose(
            .createCluster(
                ClusterBootstrap(
                    clusterID: ClusterID(9), name: "rig", hashSecret: 11,
                    replicationFactor: UInt8(members.count), initialMembers: members,
                    plainDatabaseZero: plainDatabaseZero)))
        for node in machines.indices {
            let address = Address(host: "node\(node)", port: 7000)
            propose(
                .registerNode(
                    Self.nodeID(node),
                    AdvertisedAddresses(
                        peer: address, cluster: address, plain: address, admin: address)))
        }
        let nodes = members.map(\.node).dropLast(spareCount)
        let halves: [(UInt32, ClosedRange<UInt16>)] = [(1, 0...8191), (2, 8192...16383)]
        propose(
            .createShards(
                halves.map { number, slots in
                    ShardPlan(
                        id: GroupID(number), nodes: Array(nodes), preferredLeader: nodes[0],
                        slots: [slots])
                }))
        advance(milliseconds: 3000)
        for group: UInt32 in [0, 1, 2] { lead(0, group: group) }
    }

    /// Lets the nodes forward requests of standalone clients to each other, and use what they all know.
    func link(featureVersion: UInt16 = FeatureVersion.newest, setsFeatureVersions: Bool = true) {
        for node in machines.indices {
            for other in machines.indices where other != node {
                for box in machines[node].boxes {
                    box.core.linkChanged(
                        Self.nodeID(other), .bulk, isUp: true, featureVersion: featureVersion,
                        now: now)
                }
            }
        }
        guard setsFeatureVersions, featureVersion > FeatureVersion.first else { return }
        propose(
            .setFeatureVersions(
                machines.indices.map {
                    NodeFeatureVersion(node: Self.nodeID($0), featureVersion: featureVersion)
                }))
        advance(milliseconds: 200)
    }

    /// Tells all others that a node's links are down.
    func unlink(_ node: Int) {
        for other in machines.indices where other != node {
            for box in machines[other].boxes {
                box.core.linkChanged(Self.nodeID(node), .bulk, isUp: false, now: now)
            }
        }
    }

    /// Tells all others that a node refuses connections.
    func refuseConnections(to node: Int) {
        for box in machines.flatMap(\.boxes) {
            box.core.linkRefused(by: Self.nodeID(node), now: now)
        }
    }

    func propose(_ command: MetadataCommand) {
        for node in machines.indices {
            core(node).core.received(.proposeMetadata(command), from: .controlPlane, now: now)
        }
        settle()
    }

    /// Tells a node's loop something, as its control plane does.
    func tell(_ node: Int, loop: Int = 0, _ message: CoreMessage) {
        core(node, loop: loop).core.received(message, from: .controlPlane, now: now)
        settle()
    }

    /// The node that leads a group at the newest term.
    func leader(of group: UInt32) -> Int? {
        let leaders = machines.indices.compactMap { node -> (Term, Int)? in
            let found = inspections(node).first { $0.group == GroupID(group) }
            guard let found, found.role == .leader else { return nil }
            return (found.term, node)
        }
        return leaders.max { $0.0 < $1.0 }?.1
    }

    /// Hands a group's leadership to a node.
    func lead(_ node: Int, group: UInt32 = 1) {
        var attempts = 0
        while let leader = leader(of: group), leader != node, attempts < 10 {
            attempts += 1
            core(leader, hosting: group).core.received(
                .transferLeadership(GroupID(group), to: Self.nodeID(node)), from: .controlPlane,
                now: now)
            advance(milliseconds: 500)
        }
    }

    func inspect(_ node: Int, group: UInt32 = 1) -> GroupInspection? {
        inspections(node).first { $0.group == GroupID(group) }
    }

    func stateHash(_ node: Int, group: UInt32 = 1) -> UInt64? {
        machines[node].boxes.isEmpty
            ? nil : core(node, hosting: group).core.stateHash(of: GroupID(group))
    }

    func metadata(_ node: Int) -> ClusterMetadata { core(node).core.services.cluster.metadata }

    /// Calls `body` with the event loop that hosts a replica, within the current iteration. `nil` if the node has no such replica.
    func withReplica<Result>(
        on node: Int, group: UInt32 = 1, _ body: (inout LoopCore, ShardIndex) -> Result
    ) -> Result? {
        let box = core(node, hosting: group)
        guard let index = box.core.replicas.shardIndexes[GroupID(group)] else { return nil }
        return body(&box.core, index)
    }

    func counters(_ node: Int) -> LoopStatistics { core(node).core.counters }

    /// What the loops of a node are still asked to do for commands that concern all its shards.
    func unfinishedPartCount(_ node: Int) -> Int {
        machines[node].boxes.reduce(0) { $0 + $1.core.unfinishedPartCount }
    }

    /// How far the leader of a group knows another node's log to agree.
    func matchIndex(of node: Int, group: UInt32 = 1) -> LogIndex? {
        leader(of: group).flatMap { machines[$0].statuses[GroupID(group)] }?.followers
            .first { $0.member.node == Self.nodeID(node) }?.matchIndex
    }

    /// What a node has last told its home of a group.
    func status(_ node: Int, group: UInt32) -> GroupStatus? {
        machines[node].statuses[GroupID(group)]
    }

    /// Makes the metadata group's leader take other learners.
    func setMetadataLearners(_ learners: [Member]) {
        guard let leader = leader(of: 0),
            let voters = inspect(leader, group: 0)?.configuration.voters
        else { return }
        core(leader, hosting: 0).core.received(
            .changeMetadataMembers(voters: voters, learners: learners), from: .controlPlane,
            now: now)
        settle()
    }

    /// The replicas that a node has last asked to have rebuilt.
    func quarantines(_ node: Int) -> [ReplicaID] { machines[node].quarantines }

    /// What a node has said in its log.
    func log(_ node: Int) -> [String] { machines[node].log }

    /// The node's data and entries, with what is yet to be freed.
    func memory(_ node: Int) -> (data: Int, entries: Int) {
        var report = LoopReport()
        core(node).core.replicas.add(to: &report)
        return (report.memoryByteCount, report.entryByteCount)
    }

    func retainedByteCount(_ node: Int) -> Int {
        core(node).core.replicas.wal.retainedByteCount
    }

    /// Changes the snapshots of group 1 that a node has on its disk.
    ///
    /// - Returns: Whether there are any.
    func changeSnapshots(on node: Int, _ change: (inout [UInt8]) -> Void) -> Bool {
        let directory = machines[node].directories[1 % loopCount]
        let files = directory.contents.keys.filter {
            if case .snapshot(GroupID(1), _) = $0 { true } else { false }
        }
        for file in files {
            var bytes = directory.contents[file] ?? []
            change(&bytes)
            directory.contents[file] = bytes
        }
        return !files.isEmpty
    }

    /// Restarts a node with a corrupt WAL head, which loses the IDs of the loop's replicas.
    func restartWithCorruptHead(_ node: Int, loop: Int) throws {
        crash(node)
        let directory = machines[node].directories[loop]
        directory.contents[.head] = directory.contents[.head]?.map { $0 ^ 0x40 }
        try start(node)
    }

    func setDisk(of node: Int, isFull: Bool = false, isHung: Bool = false) {
        machines[node].isDiskFull = isFull
        machines[node].isDiskHung = isHung
    }

    /// How a file system behaves that can't reserve space.
    func emptyReserve(of node: Int) {
        for directory in machines[node].directories { directory.reservedByteCount = 0 }
    }

    func stops(_ node: Int) -> [StopReason] { machines[node].stops }

    // MARK: Clients

    func connect(_ node: Int, loop: Int = 0, _ listener: ListenerKind = .cluster) -> Client {
        Client(
            node: node, loop: loop,
            id: core(node, loop: loop).core.clientConnected(
                listener, remote: Address(host: "127.0.0.1", port: 5), now: now))
    }

    /// Sends commands and runs until nothing happens any more.
    ///
    /// - Returns: What the client has received since the last call.
    func run(_ commands: [[String]], on client: Client) -> String {
        send(commands.map(resp).joined(), on: client)
    }

    /// The same for commands as text.
    func send(_ text: String, on client: Client) -> String {
        let bytes = [UInt8](text.utf8)
        core(client.node, loop: client.loop).core.clientReceived(client.id, bytes.span, now: now)
        settle()
        return take(client)
    }

    /// Gives the node commands, and ends no turn.
    func receive(_ commands: [[String]], on client: Client) {
        let bytes = [UInt8](commands.map(resp).joined().utf8)
        core(client.node, loop: client.loop).core.clientReceived(client.id, bytes.span, now: now)
    }

    /// Sends commands and closes the connection at once.
    func sendAndLeave(_ commands: [[String]], on client: Client) {
        receive(commands, on: client)
        disconnect(client)
    }

    func take(_ client: Client) -> String {
        defer { machines[client.node].received[client.loop][client.id] = nil }
        return String(
            decoding: machines[client.node].received[client.loop][client.id] ?? [], as: UTF8.self)
    }

    /// Whether the node reads nothing from a client, and so doesn't see its end.
    func isPaused(_ client: Client) -> Bool { machines[client.node].paused.contains(client.id) }

    /// Whether the node has closed the connection.
    func isClosed(_ client: Client) -> Bool {
        machines[client.node].closed[client.loop]?.contains(client.id) ?? false
    }

    /// Closes the client's sending side, or resets its connection, and ends no turn.
    func end(_ client: Client, isReset: Bool = false) {
        let box = core(client.node, loop: client.loop)
        if isReset {
            guard box.core.clientDisconnected(client.id, now: now) else { return }
            machines[client.node].closed[client.loop, default: []].insert(client.id)
        } else {
            box.core.clientHalfClosed(client.id, now: now)
        }
    }

    func disconnect(_ client: Client) {
        core(client.node, loop: client.loop).core.clientClosed(client.id, now: now)
        settle()
    }

    // MARK: Workers

    func finishJobs(of node: Int? = nil) {
        runJobs(of: node)
        settle()
    }

    private func runJobs(of chosen: Int? = nil) {
        while let index = jobs.firstIndex(where: { $0.node == chosen ?? $0.node }) {
            let (node, loop, job, isInterrupted) = jobs.remove(at: index)
            let box = core(node, loop: loop)
            runners[node] = runners[node] ?? JobRunner(settings: box.core.settings)
            runners[node]?.run(job) { _ in !isInterrupted }
            box.core.jobFinished(job, now: now)
        }
    }

    // MARK: Time

    func advance(milliseconds: Int) {
        for _ in 0..<milliseconds / 10 {
            now.boot = now.boot.advanced(milliseconds: 10)
            now.wallMilliseconds += 10
            for machine in machines { for box in machine.boxes { box.core.tick(now: now) } }
            settle()
        }
    }

    /// Lets time pass without a tick.
    func moveClock(milliseconds: Int) {
        now.boot = now.boot.advanced(milliseconds: milliseconds)
        now.wallMilliseconds += Int64(milliseconds)
    }

    /// Sets the boot clock back, as for a machine that is restored with its memory.
    func rewindClock(milliseconds: UInt64) {
        now.boot = Instant(nanoseconds: now.boot.nanoseconds - milliseconds * 1_000_000)
    }

    /// Lets time pass with a single tick at its end.
    func skip(milliseconds: Int) {
        moveClock(milliseconds: milliseconds - 10)
        advance(milliseconds: 10)
    }

    func settle() {
        var isQuiet = false
        while !isQuiet {
            isQuiet = true
            for node in machines.indices {
                for loop in machines[node].boxes.indices where !settle(node, loop) {
                    isQuiet = false
                }
            }
            if !frames.isEmpty { isQuiet = false }
            let arriving = frames
            frames = []
            for (from, to, loop, frame) in arriving { deliver(frame, from: from, to: to, loop) }
        }
    }

    /// - Returns: Whether nothing happened.
    private func settle(_ node: Int, _ loop: Int) -> Bool {
        let box = core(node, loop: loop)
        if let slots = box.core.slots(of: GroupID(1)) { beforeTurn(node, slots) }
        var requests: [LoopEffect] = []
        box.core.startFsync(now: now, into: &requests)
        for request in requests { carryOut(request, of: node, loop) }
        box.core.endTurn(now: now)
        let effects = box.core.takeEffects()
        var isQuiet = effects.isEmpty
        for effect in effects { carryOut(effect, of: node, loop) }
        if machines[node].isDiskHung { return isQuiet }
        while !machines[node].waiting[loop].isEmpty, !busyWALs.contains(node) {
            isQuiet = false
            complete(machines[node].waiting[loop].removeFirst(), on: node, loop)
        }
        while !machines[node].waitingSnapshots[loop].isEmpty {
            if holdsLoads, case .load = machines[node].waitingSnapshots[loop][0] { break }
            if holdsLogReads, case .readLog = machines[node].waitingSnapshots[loop][0] { break }
            isQuiet = false
            let request = machines[node].waitingSnapshots[loop].removeFirst()
            let directory = machines[node].directories[loop]
            var outcome =
                machines[node].isDiskFull
                ? directory.carryOutWhenFull(request) : directory.carryOut(request)
            if case .readLog = request, case .bytes(let bytes?) = outcome {
                outcome = .bytes(readsLog(bytes))
            }
            if case .load(let file, _) = request, case .bytes(let bytes?) = outcome {
                outcome = .bytes(loads(file, bytes))
            }
            box.core.snapshotCompleted(outcome, now: now)
        }
        return isQuiet
    }

    private func complete(_ request: DiskRequest, on node: Int, _ loop: Int) {
        let box = core(node, loop: loop)
        guard case .createSegment = request else {
            machines[node].directories[loop].carryOut(request)
            return box.core.diskCompleted(.done, now: now)
        }
        let directory = machines[node].directories[loop]
        let isRefused = machines[node].isDiskFull && !directory.takeGiven(for: request)
        box.core.diskCompleted(.done, now: now)
        if !isRefused { directory.carryOut(request) }
        box.core.segmentMade(
            isRefused ? .full(code: 28, operation: "make a segment") : .done, now: now)
    }

    private func carryOut(_ effect: LoopEffect, of node: Int, _ loop: Int) {
        switch effect {
        case .clientOutput(let id):
            core(node, loop: loop).core.sendOutput(of: id) { bytes in
                machines[node].received[loop][id, default: []].append(copying: bytes)
                return bytes.count
            }
        case .disk(let request):
            onDiskRequest(node, request)
            machines[node].waiting[loop].append(request)
        case .snapshot(let request): machines[node].waitingSnapshots[loop].append(request)
        case .post(.groupStatus, .loop) where !deliversStatusBetweenLoops: break
        case .post(let message, .loop(let target)):
            core(node, loop: target).core.received(message, from: .loop(loop), now: now)
        case .relay(let work, let target):
            core(node, loop: target).core.received(relayed: work, from: loop, now: now)
        case .post(.groupStatus(let reports), .controlPlane):
            for report in reports { machines[node].statuses[report.group] = report }
        case .post(.quarantines(let reports), .controlPlane):
            machines[node].quarantines = reports.map(\.replica)
        case .frame(let target, let frame, _):
            largestFrameByteCount = max(largestFrameByteCount, frame.body.count)
            frames.append((node, Int(target.rawValue) - 1, loop, frame))
        case .syncSegment(let sync):
            machines[node].directories[loop].carryOut(
                .write(segment: sync.segment, offset: sync.offset, bytes: sync.bytes, sync: true))
            core(node, loop: loop).core.segmentSynced(.done, now: now)
        case .releaseFreeMemory, .changeTLS, .exportRDB, .saveRDB, .shutDown, .migrateClients: break
        case .work(let job):
            jobCount += 1
            jobs.append((node, loop, job, false))
            if !holdsJobs { runJobs() }
        case .interrupt(let number):
            for index in jobs.indices
            where jobs[index].node == node && jobs[index].job.number == number {
                jobs[index].isInterrupted = true
            }
        case .tellWhenSent(let target): core(node, loop: loop).core.linkIsFree(to: target, now: now)
        case .stop(let reason): machines[node].stops.append(reason)
        case .log(_, let text): machines[node].log.append(text)
        case .pauseClient(let id): machines[node].paused.insert(id)
        case .resumeClient(let id): machines[node].paused.remove(id)
        case .closeClient(let id), .dropClient(let id):
            machines[node].closed[loop, default: []].insert(id)
        case .post: break
        }
    }

    /// Delivers a message that ``delivers`` has held back.
    func deliver(_ message: RaftMessage) {
        var body: [UInt8] = []
        message.encodeSized(into: &body)
        core(Int(message.to.node.rawValue) - 1).core.frameReceived(
            from: message.from.node, PeerFrame(type: .sizedConsensus, body: body), now: now)
        settle()
    }

    private func deliver(_ frame: PeerFrame, from: Int, to: Int, _ loop: Int) {
        // A test may have registered a node that there isn't.
        guard machines.indices.contains(to), !machines[to].boxes.isEmpty else { return }
        let box = core(to, loop: loop)
        let sender = Self.nodeID(from)
        guard frame.type == .sizedConsensus else {
            if frame.type == .stateReport {
                box.core.frameReceived(from: sender, frame, now: now)
            } else if deliversBulk(from, to) {
                bulkByteCount += frame.body.count
                box.core.frameReceived(from: sender, frame, now: now)
            }
            return
        }
        var reader = RaftMessageReader(frame)
        var body: [UInt8] = []
        while var message = reader.next() {
            alters(to, &message)
            if delivers(from, to, message) { message.encodeSized(into: &body) }
        }
        if !body.isEmpty {
            box.core.frameReceived(
                from: sender, PeerFrame(type: .sizedConsensus, body: body), now: now)
        }
    }
}
