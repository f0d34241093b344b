import ControlPlane
import Gossip
import NodeProtocol
import Primitives
import Topology

/// Input: choices, then events: a datagram, a frame, or time that passes.
enum ControlPlaneFuzz {
    static func run(_ input: inout FuzzInput) throws(Finding) {
        let choices = input.byte()
        var now = Moment(
            boot: Instant(nanoseconds: 1_000_000_000), wallMilliseconds: 1_700_000_000_000)
        var effects: [ControlPlaneEffect] = []
        var controlPlane = controlPlane(isMember: choices & 1 == 1, now: now)
        controlPlane.start(now: now, into: &effects)
        var steps = 0
        while !input.isAtEnd, steps < 40 {
            steps += 1
            let choice = input.byte()
            switch choice & 3 {
            case 0, 1:
                controlPlane.datagramReceived(
                    [choice & 1 + 1] + input.piece(), from: FuzzSeeds.address, now: now,
                    into: &effects)
            case 2:
                controlPlane.frameReceived(
                    from: FuzzSeeds.peer, body: input.piece(), now: now, into: &effects)
            default:
                now.boot = now.boot.advanced(milliseconds: Int(choice) * 4)
                now.wallMilliseconds += Int64(choice) * 4
                controlPlane.tick(now: now, into: &effects)
            }
            try carryOut(&effects, on: &controlPlane, now: now)
        }
        try expect(controlPlane.nodeID == FuzzSeeds.node, "the node's id has changed")
    }

    /// What the node sends must be what other nodes can read.
    private static func carryOut(
        _ effects: inout [ControlPlaneEffect], on controlPlane: inout ControlPlaneCore, now: Moment
    ) throws(Finding) {
        while !effects.isEmpty {
            var taken: [ControlPlaneEffect] = []
            swap(&taken, &effects)
            for effect in taken {
                switch effect {
                case .datagram(_, let bytes):
                    let plain = Array(bytes.dropFirst())
                    let isReadable =
                        bytes.first == 1
                        ? (try? GossipPacket(decoding: plain)) != nil
                        : (try? BootstrapMessage(decoding: plain)) != nil
                    try expect(isReadable, "a datagram that none can read: \(bytes)")
                case .frame(_, let frame):
                    try expect(
                        (try? ControlPlaneMessage(decoding: frame.body)) != nil,
                        "a frame that none can read: \(frame)")
                case .disconnect(let node):
                    try expect(node != controlPlane.nodeID, "the node disconnects itself")
                case .persistIdentity(let file):
                    let identity = try? NodeIdentity(decoding: file, clusterName: "fuzz")
                    try expect(identity != nil, "an identity file that can't be read: \(file)")
                    controlPlane.identityPersisted(now: now, into: &effects)
                case .persistAbandonedPeers, .persistAbandonment: break
                case .links, .persistLiveness, .post, .log, .stop, .end: break
                }
            }
        }
    }

    private static func controlPlane(isMember: Bool, now: Moment) -> ControlPlaneCore {
        let addresses = AdvertisedAddresses(
            peer: FuzzSeeds.address, cluster: FuzzSeeds.address, plain: FuzzSeeds.address,
            admin: FuzzSeeds.address)
        let settings = ControlPlaneSettings(
            cluster: ClusterSettings(name: "fuzz", seeds: [Address(host: "127.0.0.1", port: 7001)]),
            labels: NodeLabels(), addresses: addresses)
        let initialMember = Member(replica: ReplicaID(1), node: FuzzSeeds.node)
        let membership = Membership(
            clusterID: ClusterID(9), replica: initialMember.replica, initialMembers: [initialMember]
        )
        let identity = NodeIdentity(
            node: FuzzSeeds.node, clusterName: "fuzz",
            phase: isMember ? .member(membership) : .fresh)
        guard
            let controlPlane = try? ControlPlaneCore(
                settings: settings, identity: identity.encode(), newNodeID: FuzzSeeds.node,
                processSeed: 5, seed: 6, cipher: NullCipher(), now: now)
        else { preconditionFailure("the identity can't be read") }
        return controlPlane
    }

    static var seeds: [[UInt8]] {
        let packets = GossipFuzz.packets.map { event(0, $0.encode()) }
        let streams = GossipFuzz.packets.suffix(3).map {
            event(2, ControlPlaneMessage.gossip($0.encode()).encode())
        }
        let bootstraps = bootstrap.map { event(1, $0.encode()) }
        let reports = reports.map { event(2, $0.encode()) }
        let events = packets + streams + bootstraps + reports
        var all: [UInt8] = []
        for event in events { all += event + [63] }
        let single = events.enumerated().map { number, event in
            [UInt8(number & 1)] + event + [255]
        }
        return single + [[0] + all, [1] + all]
    }

    private static func event(_ choice: UInt8, _ bytes: [UInt8]) -> [UInt8] {
        var event = [choice]
        event.append(piece: bytes)
        return event
    }

    private static var bootstrap: [BootstrapMessage] {
        let addresses = AdvertisedAddresses(
            peer: FuzzSeeds.address, cluster: FuzzSeeds.address, plain: FuzzSeeds.address,
            admin: FuzzSeeds.address)
        return [
            .question(
                .init(
                    nonce: 1, sender: FuzzSeeds.peer, name: "fuzz", joining: nil,
                    addresses: addresses)),
            .answer(
                .init(
                    nonce: 1, sender: FuzzSeeds.peer, name: "fuzz", seen: 3, promise: nil,
                    clusterID: ClusterID(9),
                    initialMembers: [Member(replica: ReplicaID(1), node: FuzzSeeds.peer)],
                    replica: ReplicaID(2))),
        ]
    }

    private static var reports: [ControlPlaneMessage] {
        let addresses = AdvertisedAddresses(
            peer: FuzzSeeds.address, cluster: FuzzSeeds.address, plain: FuzzSeeds.address,
            admin: FuzzSeeds.address)
        let member = Member(replica: ReplicaID(2), node: FuzzSeeds.peer)
        let status = GroupStatus(
            group: GroupID(1), replica: member.replica, term: Term(3), leader: member,
            isLeader: true, commitIndex: LogIndex(5), appliedIndex: LogIndex(5),
            lastIndex: LogIndex(6), keyCount: 2,
            configuration: Configuration(voters: [member]), isSettled: true,
            followers: [
                FollowerStatus(member: member, matchIndex: LogIndex(4), lastHeardMilliseconds: 20)
            ])
        return [
            .register(FuzzSeeds.peer, addresses),
            .transferLeadership(GroupID(1), to: FuzzSeeds.node), .reports([status]),
            .quarantined([
                QuarantinedReplica(group: GroupID(1), replica: ReplicaID(2), reason: "damaged")
            ]),
            .currentReplica(GroupID(0), ReplicaID(9), Configuration(voters: [member])),
            .propose(.replaceNode(FuzzSeeds.node, by: FuzzSeeds.peer)),
        ]
    }
}

/// Lets every packet through, so that its contents are tested; ``GossipFuzz`` tests the encryption.
private struct NullCipher: PacketCipher {
    mutating func encrypt(_ plain: [UInt8], context: [UInt8]) -> [UInt8] { plain }
    mutating func open(_ encrypted: [UInt8], context: [UInt8]) -> [UInt8]? { encrypted }
}
