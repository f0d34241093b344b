import Expectations
import Node
import Primitives
import Testing
import Topology

@testable import ControlPlane
@testable import NodeProtocol
@testable import Telemetry

@Suite("Messages between homes") struct ControlPlaneMessageTests {
    private static let follower = FollowerStatus(
        member: Member(replica: ReplicaID(2), node: NodeID(20)), matchIndex: LogIndex(6),
        lastHeardMilliseconds: 12, impairment: .stalled)
    private static let leader = Member(replica: ReplicaID(1), node: NodeID(10))
    private static let report = GroupStatus(
        group: GroupID(3), replica: ReplicaID(1), term: Term(4), leader: leader, isLeader: true,
        commitIndex: LogIndex(7), appliedIndex: LogIndex(5), lastIndex: LogIndex(8), keyCount: 9,
        configuration: Configuration(voters: [leader], learners: [follower.member]),
        isSettled: true, impairment: .noRoom, followers: [follower])
    private static let addresses = AdvertisedAddresses(
        peer: Address(host: "a", port: 1), cluster: Address(host: "b", port: 2),
        plain: Address(host: "c", port: 3), admin: Address(host: "d", port: 4))

    private static var activity: NodeActivity {
        var activity = NodeActivity()
        activity.requestRate = 1
        activity.failureRate = 2
        activity.typicalMicroseconds = 3
        activity.longMicroseconds = 4
        activity.freeByteCount = 5
        activity.diskByteCount = 6
        activity.slowCommands = [
            SlowCommand(
                seconds: 7, microseconds: 8, name: "GET", key: Array("k".utf8), client: "c")
        ]
        return activity
    }

    private static let messages: [(ControlPlaneMessage, String)] = [
        (.gossip([1, 2]), "010102"),
        (.sameReports(258), "3202010000"), (.reportsWanted, "33"),
        (.labels(NodeLabels(zone: "a", weight: 2)), "3001000000610200"),
        (
            .liveness(LivenessReport(own: LivenessMark(era: 1, count: 2), remembered: nil)),
            "380100000000000000020000000000000000000000000000000000000000000000000000000000000000"
        ),
        (.loopPorts([1, 258]), "110201000201"),
        (
            .register(NodeID(5), addresses),
            "02050000000000000001000000610100010000006202000100000063030001000000640400"
        ),
        (.transferLeadership(GroupID(3), to: NodeID(5)), "03030000000500000000000000"),
        (
            .reports([report]),
            "0401000000030000000100000000000000040000000000000001000000000000000a00000000"
                + "0000000107000000000000000500000000000000080000000000000009000000000000000100"
                + "01000000000000000a00000000000000000001000200000000000000140000000000000001010100"
                + "0200000000000000140000000000000006000000000000000c00000002"
        ),
        (
            .quarantined([
                QuarantinedReplica(group: GroupID(3), replica: ReplicaID(2), reason: "rot")
            ]), "050100000003000000020000000000000003000000726f74"
        ),
        (
            .currentReplica(
                GroupID(3), ReplicaID(9),
                Configuration(voters: [Member(replica: ReplicaID(1), node: NodeID(10))])),
            "06030000000900000000000000010001000000000000000a0000000000000000000000"
        ),
        (.propose(.forgetNode(NodeID(3))), "070a0300000000000000"),
        (.removed, "08"), (.question(7), "0a0700000000000000"), (.answer(7), "0b0700000000000000"),
        (
            .condition(
                [NodeDelay(node: NodeID(5), milliseconds: 9)], isSlow: true, memory: nil),
            "0c010001000000050000000000000009000000"
        ),
        (
            .condition(
                [NodeDelay(node: NodeID(5), milliseconds: 9)], isSlow: false,
                memory: MemoryUse(usedByteCount: 2048, limitByteCount: 1024, isRefusing: true)),
            "0c000104000000050000000000000009000000050000000000000002000000"
                + "050000000000000001000000050000000000000001000000"
        ),
        (
            .activity(activity),
            "0d0100000002000000030000000400000005000000000000000600000000000000010000000700000000000000"
                + "080000000000000003000000474554010000006b0100000063"
                + "000000000000000000000000"
        ),
    ]

    @Test("have bytes that never change", arguments: messages)
    func golden(message: ControlPlaneMessage, bytes: String) throws {
        let encoded = message.encode(for: FeatureVersion.first)
        expect(encoded.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined(), equals: bytes)
        try expect(ControlPlaneMessage(decoding: encoded), equals: message)
    }

    @Test("carry round trips") func distances() throws {
        var roundTrips = SortedMap<NodeID, Int>()
        roundTrips[NodeID(5)] = 70
        try golden(message: .distances(roundTrips), bytes: "310100000005000000000000004600")
    }

    @Test("tell the level of shards to nodes that know levels, and may end in more")
    func featureVersions()
        throws
    {
        var report = Self.report
        report.featureVersion = 7
        let message = ControlPlaneMessage.reports([report])
        try expect(ControlPlaneMessage(decoding: message.encode()), equals: message)
        report.halves = ShardHalves(middle: SlotID(300), areLarge: false, areBusy: true)
        let longer = ControlPlaneMessage.reports([Self.report, report])
        try expect(ControlPlaneMessage(decoding: longer.encode() + [1, 2]), equals: longer)
        expect(
            ControlPlaneMessage.reports([report]).encode(for: FeatureVersion.growth),
            equals: message.encode())
        try expect(
            ControlPlaneMessage(decoding: message.encode(for: FeatureVersion.first)),
            equals: .reports([Self.report]))
    }

    @Test("tell of evictions behind all that earlier releases read") func evictions() throws {
        var activity = Self.activity
        (activity.hitRate, activity.missRate, activity.evictionRate) = (1, 2, 3)
        let condition = ControlPlaneMessage.condition(
            [NodeDelay(node: NodeID(5), milliseconds: 9)], isSlow: false,
            memory: MemoryUse(usedByteCount: 1024, limitByteCount: 1024, obtainableByteCount: 700))
        let ends: [(ControlPlaneMessage, [UInt8])] = [
            (.activity(activity), [1, 0, 0, 0, 2, 0, 0, 0, 3, 0, 0, 0]),
            (condition, [188, 2, 0, 0, 0, 0, 0, 0]),
        ]
        for (message, end) in ends {
            expect(message.encode(), equals: message.encode(for: FeatureVersion.eviction - 1) + end)
            try expect(ControlPlaneMessage(decoding: message.encode()), equals: message)
        }
    }

    @Test("carry warnings about settings only to peers that can read them") func warnings() throws {
        var plain = Self.activity
        plain.credentials = Credentials()
        var warned = plain
        warned.credentials?.warnings = ["a"]
        let message = ControlPlaneMessage.activity(warned)
        try expect(ControlPlaneMessage(decoding: message.encode()), equals: message)
        try expect(
            ControlPlaneMessage(decoding: message.encode(for: FeatureVersion.users)),
            equals: .activity(plain))
    }

    @Test("carry their optional sections only to peers that can read them") func load() throws {
        var plain = Self.activity
        plain.credentials = Credentials()
        var loaded = plain
        loaded.databaseLoad = DatabaseLoad(byteCount: 5 << 30, processorPercent: 93)
        loaded.recoveryWindow = RecoveryWindow(seconds: 13, retentionSeconds: 60, hasShrunk: true)
        let message = ControlPlaneMessage.activity(loaded)
        try expect(ControlPlaneMessage(decoding: message.encode()), equals: message)
        try expect(
            ControlPlaneMessage(decoding: message.encode(for: FeatureVersion.keySamples - 1)),
            equals: .activity(plain))
    }

    @Test("are refused when cut short", arguments: messages)
    func truncation(message: ControlPlaneMessage, _: String) {
        if case .gossip = message { return }
        let encoded = message.encode(for: FeatureVersion.first)
        for count in encoded.indices {
            #expect(throws: DecodingFailure.self) {
                try ControlPlaneMessage(decoding: Array(encoded[..<count]))
            }
        }
    }
}
