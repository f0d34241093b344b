import Expectations
import Primitives
import Testing
import Topology

@Suite("The bytes of the directory") struct MetadataCodingTests {
    @Test("of commands never change", arguments: commands)
    func golden(command: MetadataCommand, bytes: String) throws {
        expect(hexadecimal(command.encode()), equals: bytes)
        try expect(MetadataCommand(decoding: command.encode()), equals: command)
    }

    private static let commands: [(MetadataCommand, String)] = [
        (
            .createCluster(Samples.bootstrap(1)),
            "01c1000000000000000400000064656d6fe7c25e00000000000301000100000000000000010000000000"
                + "000000000000"
        ),
        (
            .createCluster(
                ClusterBootstrap(
                    clusterID: ClusterID(0xC1), name: "", hashSecret: 2, replicationFactor: 3,
                    initialMembers: [Member(replica: ReplicaID(1), node: NodeID(1))],
                    plainDatabaseZero: .sharded)),
            "01c100000000000000" + "00000000" + "0200000000000000" + "83"
                + "0100" + "0100000000000000" + "0100000000000000" + "00000000"
        ),
        (
            .updateAddresses(
                NodeID(0x0102),
                AdvertisedAddresses(
                    peer: small.peer, cluster: small.cluster, plain: small.plain,
                    admin: small.admin,
                    name: "n1")),
            "030201000000000000" + "00000000" + "020000006e31"
                + "01000000610100010000006202000100000063030001000000640400"
        ),
        (
            .registerNode(NodeID(0x0102), small),
            "02020100000000000001000000610100010000006202000100000063030001000000640400"
        ),
        (
            .updateAddresses(NodeID(0x0102), small),
            "03020100000000000001000000610100010000006202000100000063030001000000640400"
        ),
        (
            .createShards([
                ShardPlan(
                    id: GroupID(5), nodes: [NodeID(1), NodeID(2)], preferredLeader: NodeID(2),
                    slots: [0...0x3FFF])
            ]),
            "04010000000500000002000100000000000000020000000000000002000000000000000100"
                + "0000ff3f"
        ),
        (
            .setPreferredLeaders([PreferredLeader(shard: GroupID(5), node: NodeID(2))]),
            "0501000000050000000200000000000000"
        ),
        (.removeNode(NodeID(3)), "060300000000000000"),
        (
            .moveReplica(GroupID(5), leaving: ReplicaID(9), to: NodeID(3)),
            "070500000009000000000000000300000000000000"
        ),
        (
            .confirmReplicas(GroupID(5), [ReplicaID(9), ReplicaID(10)]),
            "0805000000020009000000000000000a00000000000000"
        ),
        (.replaceNode(NodeID(3), by: NodeID(4)), "0903000000000000000400000000000000"),
        (.forgetNode(NodeID(3)), "0a0300000000000000"),
        (
            .describeNode(NodeID(3), NodeLabels(zone: "a", weight: 2)),
            "0f030000000000000001000000610200"
        ),
        (.leaveNode(NodeID(3), successor: nil), "1003000000000000000000000000000000"),
        (.leaveNode(NodeID(3), successor: NodeID(4)), "1003000000000000000400000000000000"),
        (.keepNode(NodeID(3)), "110300000000000000"),
        (.cancelMove(GroupID(5), coming: ReplicaID(9)), "12050000000900000000000000"),
        (.addReplica(GroupID(5), to: NodeID(3)), "13050000000300000000000000"),
        (.splitShard(GroupID(5), at: SlotID(0x1234)), "14050000003412"),
        (.confirmSplit(child: GroupID(10005)), "1515270000"),
        (
            .replaceMetadataReplica(NodeID(3), leaving: ReplicaID(9)),
            "0b03000000000000000900000000000000"
        ),
        (
            .setParameters(
                ParameterChange(
                    node: NodeID(3), mark: ParameterChangeMark(process: 0x0102, number: 5),
                    values: [ParameterValue("save", ""), ParameterValue("timeout", "7")])),
            "0c03000000000000000201000000000000050000000000000002000400000073617665000000000700000074"
                + "696d656f75740100000037"
        ),
        (
            .setFeatureVersions([NodeFeatureVersion(node: NodeID(3), featureVersion: 2)]),
            "0d0100000003000000000000000200"
        ),
    ]

    private static let small = AdvertisedAddresses(
        peer: Address(host: "a", port: 1), cluster: Address(host: "b", port: 2),
        plain: Address(host: "c", port: 3), admin: Address(host: "d", port: 4))

    @Test("refuse every prefix and every longer form of a command", arguments: commands)
    func truncation(command: MetadataCommand, _: String) {
        let bytes = command.encode()
        for count in bytes.indices {
            #expect(throws: DecodingFailure.self) {
                try MetadataCommand(decoding: Array(bytes[..<count]))
            }
        }
        #expect(throws: DecodingFailure.self) { try MetadataCommand(decoding: bytes + [0]) }
    }

    @Test("give the same state back", arguments: [1, 3, 7]) func snapshot(count: Int) throws {
        var metadata = Samples.formed(count)
        _ = metadata.apply(.registerNode(NodeID(99), Samples.addresses(99)))
        _ = metadata.apply(.removeNode(NodeID(99)))
        if count > 1 { _ = metadata.apply(Samples.setting("timeout", "7", number: 1)) }
        if count > 3 {
            let featureVersions = metadata.nodes.keys.map {
                NodeFeatureVersion(node: $0, featureVersion: 2)
            }
            expect(metadata.apply(.setFeatureVersions(featureVersions)), equals: .applied)
            expect(metadata.apply(.setFeatureVersions(featureVersions)), equals: .unchanged)
        }
        let bytes = metadata.encode()
        let copy = try ClusterMetadata(decoding: bytes)
        expect(copy == metadata && copy.stateHash() == metadata.stateHash())
        expect(copy.shard(of: SlotID(9000)), equals: metadata.shard(of: SlotID(9000)))
        for count in bytes.indices {
            #expect(throws: DecodingFailure.self) {
                try ClusterMetadata(decoding: Array(bytes[..<count]))
            }
        }
    }

    @Test("keep what database 0 is") func databaseZero() throws {
        for zero in [DatabaseID.whole(0), .sharded] {
            var bootstrap = Samples.bootstrap(3)
            bootstrap.plainDatabaseZero = zero
            var metadata = ClusterMetadata()
            expect(metadata.apply(.createCluster(bootstrap)), equals: .applied)
            let copy = try ClusterMetadata(decoding: metadata.encode())
            expect(copy == metadata && copy.plainDatabaseZero == zero)
            expect(copy.replicationFactor, equals: 3)
        }
    }

    @Test("of a state never change") func goldenState() {
        expect(Samples.formed(3).stateHash(), equals: 4_199_216_157_447_295_996)
        var changed = Samples.formed(3)
        _ = changed.apply(Samples.setting("timeout", "7", number: 1))
        expect(changed.stateHash(), equals: 13_517_930_830_947_575_953)
        expect(ClusterMetadata().stateHash(), differsFrom: Samples.registered(1).stateHash())
    }

    @Test("that are damaged never crash the state machine", arguments: 0..<20)
    func corruption(seed: UInt64) {
        var generator = SeededGenerator(seed: seed)
        for (command, _) in Self.commands {
            var bytes = command.encode()
            bytes[generator.below(bytes.count)] = UInt8(generator.below(256))
            var metadata = Samples.registered(3)
            let before = metadata
            if case .refused = metadata.apply(bytes) { expect(metadata, equals: before) }
            _ = try? ClusterMetadata(decoding: bytes)
        }
    }
}
