import Consensus
import Gossip
import Node
import Primitives
import Topology

@testable import ControlPlane
@testable import NodeProtocol
@testable import Telemetry

/// Seals by a checksum over secret, context and contents: enough to tell who knows the secret.
struct ChecksumCipher: PacketCipher {
    var secret: UInt8

    private func tag(_ bytes: [UInt8], _ context: [UInt8]) -> [UInt8] {
        var sum: [UInt8] = []
        sum.append(littleEndian: crc32c((([secret] + context) + bytes).span))
        return sum
    }

    mutating func encrypt(_ plain: [UInt8], context: [UInt8]) -> [UInt8] {
        tag(plain, context) + plain
    }

    mutating func open(_ encrypted: [UInt8], context: [UInt8]) -> [UInt8]? {
        let plain = Array(encrypted.dropFirst(4))
        return tag(plain, context) == Array(encrypted.prefix(4)) ? plain : nil
    }
}

/// A control plane where a list of machines can hold it.
final class ControlPlaneBox {
    var core: ControlPlaneCore
    init(_ core: consuming ControlPlaneCore) { self.core = core }
}

/// Control planes on a virtual network. Their loops are simulated: one shared log replaces group 0; every live
/// machine that hosts it applies the log, and leaders are chosen at random.
final class ControlPlaneWorld {
    struct Machine {
        var address: Address
        var seeds: [Address]
        var secret: UInt8 = 1
        var controlPlane: ControlPlaneBox?
        var file: [UInt8]?
        var writes: [(at: Int, bytes: [UInt8])] = []
        /// Of group 0, once the loop was told to host it.
        var replica: ReplicaID?
        var appliedCount = 0
        /// Whether leaders say that it has acknowledged what they sent.
        var acknowledges = true
        /// Whether that includes an entry of their own term.
        var hasCurrentTerm = true
        /// How many entries of each shard's log the loops have yet to apply.
        var unappliedCount: UInt64 = 0
        /// Whether leaders find its replicas to have a long backlog.
        var hasApplyBacklog = false
        /// What the loops report of each replica's snapshot.
        var snapshotProgress: CatchUpProgress?
        /// What the loops say of the machine's disk.
        var impairment = ReplicaImpairment.none
        /// Whether its process stands still for 150 of every 170 ms.
        var isStuttering = false
        var metadata = ClusterMetadata()
        var links: [PeerLink] = []
        var starts = StartHistory()
        /// Whose links it was told to close.
        var disconnected: [NodeID] = []
        var stop: StopReason?
        /// What it said when it ended after its removal.
        var end: String?
        var labels = NodeLabels()
        /// The replicas that its loops were told to drop.
        var dropped: [ReplicaID] = []
        var warnings: [String] = []
        /// What the control plane has answered to changes of parameters, by ticket.
        var parameterAnswers = SortedMap<UInt64, String>()
        var hints = SortedMap<GroupID, LeaderHint>()
        var clusterSeen: ClusterID?
        /// As its loops know it.
        var standing = Standing.serves
        var absentNodes: [NodeID] = []
        var isolations: [Isolation?] = []
        /// Messages of Raft that came by datagrams.
        var raftDatagrams: [[UInt8]] = []
    }

    private enum Parcel {
        case datagram([UInt8], from: Address)
        case frame([UInt8], from: NodeID)
    }

    /// A group with a leader that the test has chosen.
    struct Group {
        var configuration: Configuration
        var leader: Member?
        var term: UInt64 = 0
        var electsAt = 0
        /// When its configuration is committed.
        var settlesAt = 0
    }

    private(set) var machines: [Machine] = []
    private(set) var millisecond = 1000
    private(set) var groups = SortedMap<GroupID, Group>()
    private(set) var log: [(at: Int, command: MetadataCommand)] = []
    private(set) var transferCount = 0
    var lossPercent = 0
    /// Of the cluster that the machines found.
    var shardCount = 16
    var replicationFactor = 3
    var growth = GrowthSettings()
    /// How long frames and datagrams are on their way at most.
    var delayMilliseconds = 30
    var generator: SeededGenerator
    private var parcels: [(at: Int, to: Int, parcel: Parcel)] = []

    init(seedCount: Int, extraCount: Int = 0, seed: UInt64) {
        generator = SeededGenerator(seed: seed)
        let addresses = (0..<seedCount + extraCount).map {
            Address(host: "machine\($0)", port: 17000)
        }
        for address in addresses {
            machines.append(Machine(address: address, seeds: Array(addresses[..<seedCount])))
        }
    }

    var now: Moment {
        Moment(
            boot: Instant.zero.advanced(milliseconds: millisecond),
            wallMilliseconds: 1_700_000_000_000 + Int64(millisecond))
    }

    func node(_ index: Int) -> NodeID? { machines[index].controlPlane?.core.nodeID }
    func status(_ index: Int) -> ClusterStatus? {
        machines[index].controlPlane?.core.status(now: now)
    }

    /// How many shards each live machine leads.
    var leaderCounts: [Int] {
        machines.indices.filter { machines[$0].controlPlane != nil }.map { index in
            groups.count { $0.0 != .metadata && $0.1.leader?.node == node(index) }
        }
    }

    // MARK: Machines

    func adjust(_ index: Int, _ change: (inout Machine) -> Void) { change(&machines[index]) }

    func start(_ index: Int, advertisedPort: UInt16? = nil) throws {
        var peer = machines[index].address
        let other = Address(host: peer.host, port: advertisedPort ?? 7000)
        if machines[index].seeds.isEmpty { peer = Address(host: "127.0.0.1", port: 17000) }
        var settings = ControlPlaneSettings(
            cluster: ClusterSettings(name: "demo", seeds: machines[index].seeds),
            labels: machines[index].labels,
            addresses: AdvertisedAddresses(peer: peer, cluster: other, plain: other, admin: other))
        settings.cluster.shardCount = shardCount
        settings.cluster.replicationFactor = replicationFactor
        settings.cluster.growth = growth
        let controlPlane = ControlPlaneBox(
            try ControlPlaneCore(
                settings: settings, identity: machines[index].file,
                newNodeID: NodeID(generator.next() | 1), processSeed: generator.next(),
                seed: generator.next(), cipher: ChecksumCipher(secret: machines[index].secret),
                now: now))
        machines[index].controlPlane = controlPlane
        act(index) { $0.start(now: $1, into: &$2) }
    }

    func startAll() throws {
        for index in machines.indices { try start(index) }
    }

    func kill(_ index: Int) {
        guard let dead = node(index) else { return }
        machines[index].controlPlane = nil
        machines[index].standing = .serves
        machines[index].writes = []
        machines[index].appliedCount = 0
        machines[index].metadata = ClusterMetadata()
        for group in groups.keys where groups[group]?.leader?.node == dead {
            groups[group]?.leader = nil
            groups[group]?.electsAt = millisecond + 300 + generator.below(300)
        }
    }

    /// The machine asks another one to let its link in; it asks again while that is undecided.
    func admission(of index: Int, by other: Int) -> Admission {
        var admission = Admission.undecided
        for _ in 0..<20 where admission == .undecided {
            guard let node = node(index) else { break }
            let starts = machines[index].starts
            act(other) { admission = $0.admit(node, starts: starts, now: $1, into: &$2) }
            if admission == .undecided { run(milliseconds: 10) }
        }
        return admission
    }

    func act(
        on index: Int, _ body: (inout ControlPlaneCore, Moment, inout [ControlPlaneEffect]) -> Void
    ) {
        act(index, body)
    }

    func drain(_ index: Int) { act(index) { $0.beginDraining(now: $1, into: &$2) } }

    func run(milliseconds: Int) {
        for _ in 0..<milliseconds / 10 { step() }
    }

    // MARK: A step of 10 ms

    private func step() {
        millisecond += 10
        deliver()
        for index in machines.indices where !standsStill(index) {
            while let write = machines[index].writes.first, write.at <= millisecond {
                machines[index].writes.removeFirst()
                machines[index].file = write.bytes
                act(index) { $0.identityPersisted(now: $1, into: &$2) }
            }
            if millisecond % 50 == 0 || machines[index].isStuttering {
                act(index) { $0.tick(now: $1, into: &$2) }
            }
            applyLog(index)
            // One that stutters would miss most full seconds.
            if machines[index].isStuttering ? millisecond % 1020 == 150 : millisecond % 1000 == 0 {
                report(index)
            }
        }
        elect()
        if groups.values.contains(where: { $0.settlesAt == millisecond }) {
            for index in machines.indices { report(index) }
        }
        if millisecond % 300 == 0 { moveReplicas() }
    }

    /// The leaders of shards bring them to where the metadata wants them.
    private func moveReplicas() {
        let live = machines.filter { $0.controlPlane != nil }
        guard let metadata = live.map(\.metadata).max(by: { $0.epoch < $1.epoch }) else { return }
        for (id, group) in groups {
            guard id != .metadata, let target = metadata.shards[id]?.target,
                group.configuration.voters != target, group.leader != nil,
                target.allSatisfy({ member in
                    live.contains { $0.controlPlane?.core.nodeID == member.node }
                })
            else { continue }
            groups[id]?.configuration = Configuration(voters: target)
            groups[id]?.settlesAt = millisecond + 100
            if let leader = group.leader, !target.contains(leader) {
                groups[id]?.leader = target[0]
                groups[id]?.term += 1
            }
            for index in machines.indices { report(index) }
        }
    }

    /// Asks a machine's control plane for something.
    func request(_ request: AdminRequest, of index: Int) -> String? {
        var answer: String?
        act(index) { controlPlane, now, effects in
            answer = controlPlane.request(request, now: now, into: &effects)
        }
        return answer
    }

    /// A client of a machine sets a parameter.
    func setParameter(_ name: String, _ value: String, ticket: UInt64, of index: Int) {
        act(index) {
            $0.received(
                .changeMetadata(ticket: ticket, .parameters([ParameterValue(name, value)])),
                from: .loop(0),
                now: $1, into: &$2)
        }
    }

    /// A loop of a machine says that it must not use a replica.
    func quarantine(_ index: Int, _ replica: QuarantinedReplica?) {
        act(index) {
            $0.received(
                .quarantines(replica.map { [$0] } ?? []), from: .loop(0), now: $1, into: &$2)
        }
    }

    private func act(
        _ index: Int, _ body: (inout ControlPlaneCore, Moment, inout [ControlPlaneEffect]) -> Void
    ) {
        guard let controlPlane = machines[index].controlPlane else { return }
        var effects: [ControlPlaneEffect] = []
        body(&controlPlane.core, now, &effects)
        let sender = controlPlane.core.nodeID
        for effect in effects { carryOut(effect, of: index, sender) }
    }

    private func carryOut(_ effect: ControlPlaneEffect, of index: Int, _ sender: NodeID) {
        switch effect {
        case .datagram(let address, let bytes):
            guard let target = machines.firstIndex(where: { $0.address == address }),
                !generator.chance(percent: lossPercent)
            else { return }
            post(.datagram(bytes, from: machines[index].address), to: target)
        case .frame(let node, let frame):
            // A link needs an address, and someone of that id behind it.
            guard let link = machines[index].links.first(where: { $0.node == node }),
                let target = machines.firstIndex(where: { $0.address == link.address }),
                self.node(target) == node
            else { return }
            post(.frame(frame.body, from: sender), to: target)
        case .links(let links, let starts):
            machines[index].links = links
            machines[index].starts = starts
        case .disconnect(let node): machines[index].disconnected.append(node)
        case .persistIdentity(let bytes):
            let earliest = machines[index].writes.last?.at ?? millisecond
            machines[index].writes.append((earliest + generator.below(30), bytes))
        case .persistLiveness: break
        case .persistAbandonedPeers, .persistAbandonment: break
        case .post(let message, _): receive(message, by: index, sender)
        case .log(let level, let text):
            if level >= .warning { machines[index].warnings.append(text) }
        case .stop(let reason):
            machines[index].stop = reason
            kill(index)
        case .end(let text):
            machines[index].end = text
            kill(index)
        }
    }

    private func post(_ parcel: Parcel, to target: Int) {
        parcels.append((millisecond + 1 + generator.below(delayMilliseconds), target, parcel))
    }

    private func standsStill(_ index: Int) -> Bool {
        machines[index].isStuttering && millisecond % 170 < 150
    }

    private func deliver() {
        let due = parcels.filter { $0.at <= millisecond && !standsStill($0.to) }
        parcels.removeAll { $0.at <= millisecond && !standsStill($0.to) }
        for (_, target, parcel) in due {
            act(target) { controlPlane, now, effects in
                switch parcel {
                case .datagram(let bytes, let source):
                    controlPlane.datagramReceived(bytes, from: source, now: now, into: &effects)
                case .frame(let body, let node):
                    controlPlane.frameReceived(from: node, body: body, now: now, into: &effects)
                }
            }
        }
    }

    // MARK: The simulated loops

    private func receive(_ message: CoreMessage, by index: Int, _ sender: NodeID) {
        switch message {
        case .hostMetadata(let replica, let configuration):
            machines[index].replica = replica
            if groups[.metadata] == nil {
                groups[.metadata] = Group(
                    configuration: configuration, electsAt: millisecond + 300)
            }
        case .proposeMetadata(let command):
            if leads(.metadata, sender) { log.append((millisecond + 20, command)) }
        case .changeMetadataMembers(let voters, let learners):
            guard leads(.metadata, sender) else { return }
            groups[.metadata]?.configuration = Configuration(voters: voters, learners: learners)
            report(index)
        case .transferLeadership(let group, let node): transfer(group, from: sender, to: node)
        case .leaderHints(let hints):
            for hint in hints { machines[index].hints[hint.group] = hint }
        case .isolation(let isolation): machines[index].isolations.append(isolation)
        case .absentNodes(let nodes): machines[index].absentNodes = nodes
        case .cluster(let cluster): machines[index].clusterSeen = cluster
        case .standing(let standing): machines[index].standing = standing
        case .currentReplica(let group, let replica, _, _):
            if group == .metadata { machines[index].replica = replica }
        case .parametersChanged(let ticket, _, _): machines[index].parameterAnswers[ticket] = "OK"
        case .parametersRefused(let ticket, let text):
            machines[index].parameterAnswers[ticket] = text
        case .dropReplica(_, let replica): machines[index].dropped.append(replica)
        case .metadata, .groupStatus, .quarantines, .replicaDropped, .continueApplying,
            .continueInBackground,
            .loopPorts, .changeMetadata, .vouched, .probationEnded, .usersAreCurrent, .formerPeers,
            .proximity, .clockError,
            .formerMetadata,
            .contradiction, .condition,
            .activity,
            .goOn:
            break
        case .raftDatagram(_, let body): machines[index].raftDatagrams.append(body)
        }
    }

    private func leads(_ group: GroupID, _ node: NodeID) -> Bool {
        groups[group]?.leader?.node == node
    }

    private func transfer(_ group: GroupID, from: NodeID, to: NodeID) {
        guard leads(group, from),
            let successor = groups[group]?.configuration.voters.first(where: { $0.node == to }),
            machines.indices.contains(where: { node($0) == to })
        else { return }
        transferCount += 1
        groups[group]?.leader = successor
        groups[group]?.term += 1
        for index in machines.indices { report(index) }
    }

    /// A learner or voter of group 0 applies what is committed.
    private func applyLog(_ index: Int) {
        guard let node = node(index), machines[index].replica != nil,
            groups[.metadata]?.configuration.members.contains(where: { $0.node == node }) == true
        else { return }
        var hasNews = false
        while machines[index].appliedCount < log.count,
            log[machines[index].appliedCount].at <= millisecond
        {
            let command = log[machines[index].appliedCount].command
            machines[index].appliedCount += 1
            if machines[index].metadata.apply(command.encode()) == .applied { hasNews = true }
        }
        guard hasNews else { return }
        let metadata = machines[index].metadata
        for shard in metadata.shards.values where groups[shard.id] == nil {
            groups[shard.id] = Group(
                configuration: shard.initialConfiguration,
                electsAt: millisecond + 200 + generator.below(300))
        }
        act(index) { $0.received(.metadata(metadata), from: .loop(0), now: $1, into: &$2) }
    }

    private func elect() {
        for (id, group) in groups where group.leader == nil && group.electsAt <= millisecond {
            let candidates = group.configuration.voters.filter { member in
                machines.contains {
                    $0.controlPlane?.core.nodeID == member.node && $0.replica != nil
                }
            }
            guard candidates.count * 2 > group.configuration.voters.count else { continue }
            groups[id]?.leader = candidates[generator.below(candidates.count)]
            groups[id]?.term += 1
            for index in machines.indices { report(index) }
        }
    }

    private func report(_ index: Int) {
        guard let node = node(index), machines[index].replica != nil else { return }
        var reports: [GroupStatus] = []
        for (id, group) in groups {
            guard let member = group.configuration.members.first(where: { $0.node == node })
            else { continue }
            let last = LogIndex(UInt64(log.count + 1))
            let isLeader = group.leader == member
            let followers = group.configuration.members.filter { $0 != member }.map { other in
                let machine = machines.indices.first { self.node($0) == other.node }
                return FollowerStatus(
                    member: other,
                    matchIndex: machine.map { machines[$0].acknowledges } == false ? .zero : last,
                    lastHeardMilliseconds: machine == nil ? 60_000 : 30,
                    impairment: machine.map { machines[$0].impairment } ?? .none,
                    hasApplyBacklog: machine.map { machines[$0].hasApplyBacklog } ?? false,
                    hasCurrentTerm: machine.map { machines[$0].hasCurrentTerm } ?? false)
            }
            reports.append(
                GroupStatus(
                    group: id, replica: member.replica, term: Term(group.term),
                    leader: group.leader, isLeader: isLeader, commitIndex: last,
                    appliedIndex: LogIndex(
                        last.rawValue - min(last.rawValue, machines[index].unappliedCount)),
                    lastIndex: last, keyCount: 0,
                    configuration: group.configuration,
                    isSettled: group.settlesAt <= millisecond,
                    impairment: machines[index].impairment, followers: isLeader ? followers : []))
            reports[reports.count - 1].snapshotProgress = machines[index].snapshotProgress
        }
        act(index) { $0.received(.groupStatus(reports), from: .loop(0), now: $1, into: &$2) }
    }
}
