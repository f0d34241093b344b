import Expectations
import Primitives
import Testing
import Topology

@Suite("The identity file") struct NodeIdentityTests {
    private static let set = BootstrapSet(
        name: "demo",
        seeds: [
            BootstrapSet.Seed(address: Address(host: "b", port: 2), node: NodeID(7)),
            BootstrapSet.Seed(address: Address(host: "a", port: 1), node: NodeID(3)),
        ])

    private static let files: [(NodeIdentity.Phase, String)] = [
        (.fresh, "4d4152544c455421010007000000000000000400000064656d6f01d838cacc"),
        (
            .promised(set),
            "4d4152544c455421010007000000000000000400000064656d6f0202000100000061010003000000"
                + "000000000100000062020007000000000000009844993c"
        ),
        (
            .member(
                Membership(
                    clusterID: ClusterID(9), replica: ReplicaID(2),
                    initialMembers: [Member(replica: ReplicaID(1), node: NodeID(3))])),
            "4d4152544c455421010007000000000000000400000064656d6f0309000000000000000200000000"
                + "000000010001000000000000000300000000000000000000008427df7b"
        ),
    ]

    @Test("of version 1 is still read", arguments: files)
    func versionOne(phase: NodeIdentity.Phase, bytes: String) throws {
        let identity = NodeIdentity(node: NodeID(7), clusterName: "demo", phase: phase)
        try expect(
            NodeIdentity(decoding: Self.bytes(of: bytes), clusterName: "demo"), equals: identity)
    }

    private static func bytes(of hexadecimal: String) -> [UInt8] {
        let digits = Array(hexadecimal.utf8)
        return stride(from: 0, to: digits.count, by: 2).map {
            UInt8(String(decoding: digits[$0...$0 + 1], as: UTF8.self), radix: 16) ?? 0
        }
    }

    @Test("has bytes that never change") func golden() throws {
        var identity = NodeIdentity(node: NodeID(7), clusterName: "demo")
        for number in [5, 6] as [UInt64] { identity.starts.begin(number) }
        identity.starts.countMinute()
        identity.peers[NodeID(3)] = ProcessStart(ordinal: 4, number: 9, minutes: 2)
        expect(
            hexadecimal(identity.encode()),
            equals: "4d4152544c455421020007000000000000000400000064656d6f01"
                + "0200000000000000" + "050000000000000000000000" + "060000000000000001000000"
                + "01000000" + "0300000000000000" + "0400000000000000090000000000000002000000"
                + "ccbe83e3")
        try expect(NodeIdentity(decoding: identity.encode(), clusterName: "demo"), equals: identity)
    }

    @Test("is refused when a bit is wrong or bytes are missing", arguments: files)
    func corruption(phase: NodeIdentity.Phase, _: String) {
        let bytes = NodeIdentity(node: NodeID(7), clusterName: "demo", phase: phase).encode()
        for count in bytes.indices {
            #expect(throws: IdentityError.self) {
                try NodeIdentity(decoding: Array(bytes[..<count]), clusterName: "demo")
            }
        }
        for bit in 0..<bytes.count * 8 {
            var corrupt = bytes
            corrupt[bit / 8] ^= 1 << (bit % 8)
            #expect(throws: IdentityError.self) {
                try NodeIdentity(decoding: corrupt, clusterName: "demo")
            }
        }
    }

    @Test("takes the configured name until bootstrap begins") func renaming() throws {
        let bytes = NodeIdentity(node: NodeID(7), clusterName: "demo").encode()
        try expect(NodeIdentity(decoding: bytes, clusterName: "prod").clusterName, equals: "prod")
    }

    @Test("says why it is refused") func reasons() {
        var bytes = NodeIdentity(node: NodeID(7), clusterName: "demo", phase: .promised(Self.set))
            .encode()
        #expect(throws: IdentityError.otherCluster(found: "demo", configured: "prod")) {
            try NodeIdentity(decoding: bytes, clusterName: "prod")
        }
        bytes[8] = 3
        #expect(throws: IdentityError.newerVersion(found: 3, supported: 2)) {
            try NodeIdentity(decoding: bytes, clusterName: "demo")
        }
    }

    @Test("follows from the nodes of a founding set, not from their addresses") func bootstrapSet()
    {
        let moved = BootstrapSet(
            name: "demo",
            seeds: Self.set.seeds.map {
                BootstrapSet.Seed(address: Address(host: "elsewhere", port: 5), node: $0.node)
            })
        expect(moved.digest == Self.set.digest && moved.clusterID == Self.set.clusterID)
        let renamed = BootstrapSet(name: "other", seeds: Self.set.seeds)
        expect(renamed.digest != Self.set.digest && renamed.clusterID != Self.set.clusterID)
        expect(Self.set.membership(of: NodeID(7))?.replica, equals: ReplicaID(2))
        expectNil(Self.set.membership(of: NodeID(8)))
    }
}
