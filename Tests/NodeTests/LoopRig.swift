import Consensus
import Journal
import Primitives
import Replication
import Topology

@testable import Node
@testable import NodeProtocol
@testable import Sessions
@testable import Telemetry

/// A directory in memory.
final class MemoryDirectory: WALDisk {
    var contents = SortedMap<WALFile, [UInt8]>()
    /// The reserve for snapshots, which they use while the disk is full.
    var reservedByteCount = 0
    /// How much of it was freed for files of the log on a full disk.
    var givenByteCount = 0

    func files() throws(DiskFailure) -> [WALFile] { contents.keys }
    func read(_ file: WALFile) throws(DiskFailure) -> [UInt8] { contents[file] ?? [] }

    func carryOut(_ request: DiskRequest) {
        switch request {
        case .createSegment(let number, let byteCount):
            contents[.segment(number)] = Array(repeating: 0, count: byteCount)
        case .recycleSegment(let from, let to):
            contents[.segment(to)] = contents[.segment(from)]
            contents[.segment(from)] = nil
        case .write(let number, let offset, let bytes, _):
            contents[.segment(number)]?.replaceSubrange(offset..<offset + bytes.count, with: bytes)
        case .sync, .trim: break
        case .writeHead(let bytes): contents[.head] = bytes
        case .remove(let file): contents[file] = nil
        }
    }

    func carryOut(_ request: SnapshotRequest) -> SnapshotOutcome {
        switch request {
        case .begin(let group, let index): contents[.partialSnapshot(group, index)] = []
        case .append(let group, let index, let bytes):
            contents[.partialSnapshot(group, index)]?.append(contentsOf: bytes)
        case .finish(let group, let index):
            contents[.snapshot(group, index)] = contents[.partialSnapshot(group, index)]
            contents[.partialSnapshot(group, index)] = nil
        case .discard(let group, let index): contents[.partialSnapshot(group, index)] = nil
        case .reserve(let byteCount):
            reservedByteCount = byteCount
            return .reserved(byteCount: byteCount)
        case .giveReserve: return .reserved(byteCount: reservedByteCount)
        case .load(let file, let ranges):
            return .bytes(
                contents[file].map { bytes in
                    ranges.flatMap { bytes[$0.clamped(to: bytes.indices)] }
                })
        case .readLog(let range):
            return .bytes(contents[.segment(range.segment)].map { Array($0[range.bytes]) })
        case .read(let group, let index, let offset, let byteCount):
            return .bytes(
                contents[.snapshot(group, index)].map {
                    Array($0.dropFirst(offset).prefix(byteCount))
                })
        }
        return .done
    }
}

/// The loops of a single-node cluster, with a disk that is as fast as the test lets it be.
final class LoopRig {
    static let node = NodeID(7)

    let directories: [MemoryDirectory]
    private(set) var cores: [LoopRigCore] = []
    private(set) var now = Moment(
        boot: Instant(nanoseconds: 1_000_000_000), wallMilliseconds: 1_700_000_000_000)
    private var waiting: [[DiskRequest]]
    private var waitingSnapshots: [[SnapshotRequest]]
    /// Whether disk requests are completed only by ``finishDisk()``.
    var isDiskSlow = false
    /// Whether requests for snapshot files are left undone.
    var holdsSnapshots = false
    /// Whether there is no room for new files, nor for more in those of snapshots.
    var isDiskFull = false
    /// The system's error number where there is no room: 24 if there is no file descriptor.
    var refusalCode: Int32 = 28
    private(set) var received = SortedMap<ConnectionID, [UInt8]>()
    private(set) var closed: [ConnectionID] = []
    private(set) var log: [String] = []
    /// How often the shell was asked to give free memory back.
    private(set) var purgeCount = 0
    /// What the loops have told the control plane.
    private(set) var controlPlanePosts: [CoreMessage] = []
    /// For each turn of the first loop since ``startRecordingTurns()``, how far each group was applied.
    private(set) var recordedTurns: [[LogIndex]]?
    /// How much a client takes of its output each time there is more.
    var socketByteCount = Int.max

    init(
        directories: [MemoryDirectory] = [MemoryDirectory()], durability: Durability = .sync,
        isDiskFull: Bool = false, adjust: (inout LoopSettings) -> Void = { _ in }
    ) throws {
        self.directories = directories
        self.isDiskFull = isDiskFull
        waiting = directories.map { _ in [] }
        waitingSnapshots = directories.map { _ in [] }
        for (index, directory) in directories.enumerated() {
            let wal = WALSettings(segmentByteCount: 1 << 16, durability: durability)
            var settings = LoopSettings(nodeID: Self.node, wal: wal)
            settings.loopIndex = index
            settings.loopCount = directories.count
            settings.durability = durability
            adjust(&settings)
            let recovery = try WriteAheadLog.recover(
                from: directory, settings: settings.wal, deferral: .ofShards, bootID: 1, seed: 3,
                now: now)
            cores.append(
                LoopRigCore(
                    try LoopCore(
                        settings: settings, recovery: recovery, disk: directory, bootID: 1, seed: 5,
                        now: now)))
        }
        for core in cores { core.core.start(now: now) }
        settle()
    }

    static let member = Member(replica: ReplicaID(1), node: node)

    /// What makes a cluster of this node alone.
    static func bootstrap(_ plainDatabaseZero: DatabaseID) -> [MetadataCommand] {
        let address = Address(host: "127.0.0.1", port: 7000)
        return [
            .createCluster(
                ClusterBootstrap(
                    clusterID: ClusterID(9), name: "rig", hashSecret: 11, replicationFactor: 1,
                    initialMembers: [member], plainDatabaseZero: plainDatabaseZero)),
            .registerNode(
                node,
                AdvertisedAddresses(peer: address, cluster: address, plain: address, admin: address)
            ),
        ]
    }

    /// What gives it two shards.
    static var shards: MetadataCommand {
        let plan = { (number: UInt32, slots: ClosedRange<UInt16>) in
            ShardPlan(
                id: GroupID(number), nodes: [node], preferredLeader: node, slots: [slots])
        }
        return .createShards([plan(1, 0...8191), plan(2, 8192...16383)])
    }

    /// Bootstraps a cluster of this node alone, with two shards.
    ///
    /// - Parameters:
    ///   - plainDatabaseZero: `nil`: as the loops' settings say.
    ///   - parameters: What is set before there are shards.
    func found(_ plainDatabaseZero: DatabaseID? = nil, parameters: [ParameterValue] = []) {
        post(.hostMetadata(Self.member.replica, Configuration(voters: [Self.member])), to: 0)
        advance(milliseconds: 1000)
        let zero = plainDatabaseZero ?? cores[0].core.services.settings.plainDatabaseZero
        for command in Self.bootstrap(zero) { post(.proposeMetadata(command), to: 0) }
        if !parameters.isEmpty {
            let mark = ParameterChangeMark(process: 1, number: 1)
            let change = ParameterChange(node: Self.node, mark: mark, values: parameters)
            post(.proposeMetadata(.setParameters(change)), to: 0)
        }
        post(.proposeMetadata(Self.shards), to: 0)
        advance(milliseconds: 1000)
    }

    func connect(
        loop: Int = 0, _ listener: ListenerKind = .cluster
    ) -> (loop: Int, id: ConnectionID) {
        (
            loop,
            cores[loop].core.clientConnected(
                listener, remote: Address(host: "127.0.0.1", port: 5), now: now)
        )
    }

    /// Sends RESP text and runs until nothing happens any more.
    ///
    /// - Returns: What the connection has received since the last call.
    func send(_ text: String, on connection: (loop: Int, id: ConnectionID)) -> String {
        receive(text, on: connection)
        settle()
        return takeReceived(connection.id)
    }

    /// Bytes come from a client, and the turn goes on.
    func receive(_ text: String, on connection: (loop: Int, id: ConnectionID)) {
        let bytes = [UInt8](text.utf8)
        cores[connection.loop].core.clientReceived(connection.id, bytes.span, now: now)
    }

    /// What the loops hold of logs in memory, in bytes.
    var heldByteCount: Int {
        cores.reduce(0) { sum, core in
            core.core.replicas.shards.indices.reduce(sum) {
                $0 + core.core.replicas.shards[$1].heldByteCount
            }
        }
    }

    /// What the loops hold of requests that have come in parts, in bytes.
    var partByteCount: Int {
        cores.reduce(0) { sum, core in
            core.core.replicas.shards.indices.reduce(sum) {
                $0 + core.core.replicas.shards[$1].ownedMachine.requestInParts.byteCount
            }
        }
    }

    /// Whether the node takes bytes of the connection, and so sees its end.
    func isReading(_ connection: (loop: Int, id: ConnectionID)) -> Bool {
        let index = cores[connection.loop].core.services.connections.session(connection.id)
        return index.map { !cores[connection.loop].core.services.connections[$0].isPaused } ?? false
    }

    func owesNothing(_ connection: (loop: Int, id: ConnectionID)) -> Bool {
        cores[connection.loop].core.owesNothing(connection.id)
    }

    /// What one more client is told when it may not connect.
    func refusal(besides count: Int) -> String? {
        cores[0].core.refusalOfClient(besides: count)
    }

    /// Whether the process has no file descriptor left.
    func noteDescriptors(areUsedUp: Bool) {
        for core in cores { core.core.noteDescriptors(areUsedUp: areUsedUp) }
    }

    func noteResident(byteCount: Int) {
        let usage = ProcessUsage(
            residentByteCount: byteCount, userMicroseconds: 0, systemMicroseconds: 0)
        for core in cores { core.core.processMeasured(usage) }
    }

    /// Whether the disk has no room for the write that it does now: the system's error number, or 0.
    func noteRefusalOfWrite(code: Int32) {
        for core in cores { core.core.noteRefusalOfWrite(code: code, now: now) }
    }

    func disconnect(_ connection: (loop: Int, id: ConnectionID)) {
        cores[connection.loop].core.clientClosed(connection.id, now: now)
        settle()
    }

    /// The changes of parameters that clients have asked for.
    var changes: [(ticket: UInt64, values: [ParameterValue])] {
        controlPlanePosts.compactMap { message in
            if case .changeMetadata(let ticket, .parameters(let values)) = message {
                (ticket, values)
            } else {
                nil
            }
        }
    }

    /// As the control plane knows it.
    var metadataEpoch: UInt64 {
        controlPlanePosts.reduce(0) { epoch, message in
            if case .metadata(let state) = message { max(epoch, state.epoch) } else { epoch }
        }
    }

    func takeReceived(_ id: ConnectionID) -> String {
        defer { received[id] = nil }
        return String(decoding: received[id] ?? [], as: UTF8.self)
    }

    /// The replies to commands given as words.
    func run(_ commands: [[String]], on connection: (loop: Int, id: ConnectionID)) -> String {
        send(commands.map(resp).joined(), on: connection)
    }

    func post(_ message: CoreMessage, to loop: Int) {
        cores[loop].core.received(message, from: .controlPlane, now: now)
        settle()
    }

    func advance(milliseconds: Int) {
        for _ in 0..<milliseconds / 10 {
            now.boot = now.boot.advanced(milliseconds: 10)
            now.wallMilliseconds += 10
            for core in cores { core.core.tick(now: now) }
            settle()
        }
    }

    /// Lets time pass in which the process doesn't run, and a tick come before anything else.
    func pause(milliseconds: Int) {
        now.boot = now.boot.advanced(milliseconds: milliseconds)
        now.wallMilliseconds += Int64(milliseconds)
        for core in cores { core.core.tick(now: now) }
    }

    func finishDisk() {
        for loop in cores.indices {
            while !waiting[loop].isEmpty { complete(loop) }
        }
        settle()
    }

    /// Completes the oldest disk request of the first loop, if there is one.
    func finishDiskRequest() {
        if !waiting[0].isEmpty { complete(0) }
        settle()
    }

    /// Only the requests for files count; the reserve may be changed at any time.
    var waitingSnapshotRequestCount: Int {
        waitingSnapshots.joined().count { request in
            switch request {
            case .reserve, .giveReserve: false
            default: true
            }
        }
    }

    /// Completes the requests for snapshot files that there are.
    func finishSnapshotRequests() {
        for loop in cores.indices {
            while !waitingSnapshots[loop].isEmpty { completeSnapshotRequest(loop) }
        }
        settle()
    }

    func startRecordingTurns() { recordedTurns = [inspect().map(\.appliedIndex)] }

    func inspect(loop: Int = 0) -> [GroupInspection] { cores[loop].core.inspect() }
    func stateHash(of group: UInt32, loop: Int = 0) -> UInt64? {
        cores[loop].core.stateHash(of: GroupID(group))
    }
    /// The page for Prometheus, of all loops.
    func metrics(of name: String = "") -> String {
        let usage = ProcessUsage(
            residentByteCount: 4096, userMicroseconds: 1_000_000, systemMicroseconds: 500_000)
        let measures = NodeMeasures(
            name: name, isReady: true, peers: [("alive", 2), ("dead", 1)],
            process: ProcessMeasures(
                usage: usage, virtualByteCount: 8192, descriptorCount: 20, descriptorLimit: 1024,
                startMilliseconds: 1_700_000_000_500),
            directory: DirectoryMeasures(byteCount: 100, freeByteCount: 700, diskByteCount: 1000))
        return MetricsText.page(cores.map { $0.core.metrics() }, measures, version: "1")
    }
    func counters(loop: Int = 0) -> LoopStatistics { cores[loop].core.counters }

    func stop() {
        for core in cores { core.core.stop(now: now) }
        settle()
    }

    private func settle() {
        while !endTurn() {}
    }

    /// Lets each loop end one turn.
    ///
    /// - Returns: Whether nothing came of it.
    @discardableResult func endTurn() -> Bool {
        var isQuiet = true
        for loop in cores.indices {
            cores[loop].core.endTurn(now: now)
            if loop == 0 { recordedTurns?.append(inspect().map(\.appliedIndex)) }
            let effects = cores[loop].core.takeEffects()
            if !effects.isEmpty { isQuiet = false }
            for effect in effects { carryOut(effect, of: loop) }
            while !isDiskSlow, !waiting[loop].isEmpty {
                isQuiet = false
                complete(loop)
            }
            while !isDiskSlow, !holdsSnapshots, !waitingSnapshots[loop].isEmpty {
                isQuiet = false
                completeSnapshotRequest(loop)
            }
        }
        return isQuiet
    }

    /// Gives up the first loop's replica of a group.
    func quarantine(_ group: UInt32) {
        cores[0].core.quarantine(GroupID(group), reason: "a test", now: now)
        settle()
    }

    private func complete(_ loop: Int) {
        let request = waiting[loop].removeFirst()
        guard case .createSegment = request else {
            directories[loop].carryOut(request)
            return cores[loop].core.diskCompleted(.done, now: now)
        }
        cores[loop].core.diskCompleted(.done, now: now)
        let isRefused = isDiskFull && !directories[loop].takeGiven(for: request)
        if !isRefused { directories[loop].carryOut(request) }
        cores[loop].core.segmentMade(
            isRefused ? .full(code: refusalCode, operation: "make a segment") : .done, now: now)
    }

    /// The client's socket takes what it can at once.
    func sendOutput(of id: ConnectionID, loop: Int = 0) {
        let limit = socketByteCount
        cores[loop].core.sendOutput(of: id) { bytes in
            let taken = bytes.extracting(first: min(limit, bytes.count))
            received[id, default: []].append(copying: taken)
            return taken.count
        }
    }

    private func completeSnapshotRequest(_ loop: Int) {
        let request = waitingSnapshots[loop].removeFirst()
        let directory = directories[loop]
        let outcome = isDiskFull ? directory.carryOutWhenFull(request) : directory.carryOut(request)
        cores[loop].core.snapshotCompleted(outcome, now: now)
    }

    private func carryOut(_ effect: LoopEffect, of loop: Int) {
        switch effect {
        case .clientOutput(let id): sendOutput(of: id, loop: loop)
        case .closeClient(let id), .dropClient(let id): closed.append(id)
        case .disk(let request): waiting[loop].append(request)
        case .snapshot(let request): waitingSnapshots[loop].append(request)
        case .post(let message, .loop(let target)):
            cores[target].core.received(message, from: .loop(loop), now: now)
        case .relay(let work, let target):
            cores[target].core.received(relayed: work, from: loop, now: now)
        case .post(let message, .controlPlane): controlPlanePosts.append(message)
        case .log(_, let text): log.append(text)
        case .syncSegment(let sync):
            directories[loop].carryOut(
                .write(segment: sync.segment, offset: sync.offset, bytes: sync.bytes, sync: true))
            cores[loop].core.segmentSynced(.done, now: now)
        case .releaseFreeMemory: purgeCount += 1
        case .work(let job):
            JobRunner(settings: cores[loop].core.settings).run(job)
            cores[loop].core.jobFinished(job, now: now)
        case .interrupt: break
        case .changeTLS, .exportRDB, .saveRDB, .shutDown, .migrateClients: break
        case .pauseClient, .resumeClient, .frame, .tellWhenSent, .stop: break
        }
    }
}

extension MemoryDirectory {
    /// Whether there is room for a segment after all, because some was freed for it.
    func takeGiven(for request: DiskRequest) -> Bool {
        guard case .createSegment(_, let byteCount) = request, byteCount <= givenByteCount
        else { return false }
        givenByteCount -= byteCount
        return true
    }

    /// Does what can be done with no other room than the reserve.
    func carryOutWhenFull(_ request: SnapshotRequest) -> SnapshotOutcome {
        let needed: Int
        switch request {
        case .begin: needed = 1
        case .append(_, _, let bytes): needed = bytes.count
        case .reserve(let byteCount):
            reservedByteCount = min(reservedByteCount, byteCount)
            return .reserved(byteCount: reservedByteCount)
        case .giveReserve(let byteCount):
            if byteCount <= reservedByteCount {
                reservedByteCount -= byteCount
                givenByteCount += byteCount
            }
            return .reserved(byteCount: reservedByteCount)
        case .finish, .discard, .read, .readLog, .load: needed = 0
        }
        guard needed <= reservedByteCount else {
            return .full(code: 28, operation: "write a snapshot")
        }
        reservedByteCount -= needed
        return carryOut(request)
    }
}

/// A class around a core, so that there can be an array of them.
final class LoopRigCore {
    var core: LoopCore
    init(_ core: consuming LoopCore) { self.core = core }
}

/// A request as a client sends it.
func resp(_ words: [String]) -> String {
    "*\(words.count)\r\n" + words.map { "$\($0.utf8.count)\r\n\($0)\r\n" }.joined()
}
