import Consensus
import Expectations
import Primitives
import Testing
import Topology

@testable import Node
@testable import NodeProtocol
@testable import Replication
@testable import Sessions
@testable import ShardState

@Suite("Releases that differ") struct FeatureVersionTests {
    // MARK: The cluster's feature version

    /// Three homes that have formed a cluster.
    private static func world() throws -> ControlPlaneWorld {
        let world = ControlPlaneWorld(seedCount: 3, seed: 5)
        try world.startAll()
        world.run(milliseconds: 6000)
        expect(world.machines.allSatisfy { $0.metadata.isFormed })
        return world
    }

    /// Links all others to a machine whose release knows `featureVersion`.
    private static func link(_ machine: Int, featureVersion: UInt16, _ world: ControlPlaneWorld) {
        guard let node = world.node(machine) else { return }
        for other in world.machines.indices where other != machine {
            world.act(on: other) {
                $0.linkUp(node, featureVersion: featureVersion, now: $1, into: &$2)
            }
        }
    }

    @Test("the cluster's level rises once every node knows the next one") func rising() throws {
        let world = try Self.world()
        Self.link(0, featureVersion: FeatureVersion.newest, world)
        Self.link(1, featureVersion: FeatureVersion.newest, world)
        world.run(milliseconds: 2000)
        expect(world.machines.allSatisfy { $0.metadata.featureVersion == FeatureVersion.first })
        Self.link(2, featureVersion: FeatureVersion.first, world)
        world.run(milliseconds: 2000)
        expect(world.machines.allSatisfy { $0.metadata.featureVersion == FeatureVersion.first })
        expect(
            world.status(0)?.nodes.count { $0.featureVersion == FeatureVersion.first }, equals: 1)
        Self.link(2, featureVersion: FeatureVersion.newest, world)
        world.run(milliseconds: 2000)
        expect(world.machines.allSatisfy { $0.metadata.featureVersion == FeatureVersion.newest })
    }

    @Test(
        "a node that goes back to a release that is too old is shown with its level, and not as a slow one"
    )
    func wentBack() throws {
        let world = try Self.world()
        for machine in 0..<3 { Self.link(machine, featureVersion: FeatureVersion.newest, world) }
        world.run(milliseconds: 2000)
        let old = try require(world.node(2))
        world.act(on: 0) { core, _, _ in
            core.noteOldRelease(of: old, featureVersion: FeatureVersion.first)
        }
        world.run(milliseconds: 2000)
        let status = try require(world.status(0)?.nodes.first { $0.id == old })
        expect(status.featureVersion == FeatureVersion.first && status.health == .alive)
        expect(world.machines.allSatisfy { $0.metadata.featureVersion == FeatureVersion.newest })
    }

    @Test("hold-level keeps the cluster at its level") func held() throws {
        let world = try Self.world()
        func hold(_ value: String, ticket: UInt64) {
            world.act(on: 0) {
                $0.received(
                    .changeMetadata(
                        ticket: ticket, .parameters([ParameterValue("hold-level", value)])),
                    from: .loop(0), now: $1, into: &$2)
            }
            world.run(milliseconds: 1000)
        }
        hold("yes", ticket: 1)
        for machine in 0..<3 { Self.link(machine, featureVersion: FeatureVersion.newest, world) }
        world.run(milliseconds: 2000)
        expect(world.machines.allSatisfy { $0.metadata.featureVersion == FeatureVersion.first })
        hold("no", ticket: 2)
        world.run(milliseconds: 2000)
        expect(world.machines.allSatisfy { $0.metadata.featureVersion == FeatureVersion.newest })
    }

    // MARK: Entries of later releases

    @Test("a replica stops before what its release can't read, and goes on once it is upgraded")
    func laterEntries() throws {
        var featureVersion = FeatureVersion.first
        let rig = try ClusterRig { node, settings in
            settings.partByteCount = 100
            if node == 2 { settings.featureVersion = featureVersion }
        }
        let client = rig.connect(0)
        expect(rig.run([["SET", "{b}", "1"]], on: client), equals: "+OK\r\n")
        rig.advance(milliseconds: 200)
        let former = rig.stateHash(2)
        rig.link()
        let long = String(repeating: "0123456789", count: 100)
        expect(rig.run([["SET", "{b}", long]], on: client), equals: "+OK\r\n")
        rig.advance(milliseconds: 500)
        expect(rig.stateHash(0) != former && rig.stateHash(2) == former)
        expect(rig.inspect(2)?.isHalted == true && rig.inspect(2, group: 0)?.isHalted == true)
        expect(rig.stops(2).isEmpty)
        expect(rig.log(2).contains { $0.contains("which a later release has written") })
        featureVersion = FeatureVersion.newest
        rig.crash(2)
        try rig.start(2)
        rig.advance(milliseconds: 3000)
        expect(rig.stateHash(2), equals: rig.stateHash(0))
        expect(rig.inspect(2)?.isHalted == false && rig.inspect(2, group: 0)?.isHalted == false)
    }

    @Test(
        "an entry that isn't understood is never left out",
        arguments: [
            // The kind of the command, its name, and the feature version of the entry.
            (EntryPayload.headerByteCount + 6, UInt8(129)),
            (EntryPayload.headerByteCount + 6, EntryCommandKind.scriptTerms.rawValue),
            (EntryPayload.headerByteCount + EntryPayload.commandHeaderByteCount + 8, UInt8(0x58)),
            (1, UInt8(FeatureVersion.newest + 1)), (0, 9),
        ])
    func unknownEntry(offset: Int, byte: UInt8) throws {
        let rig = try ClusterRig()
        let client = rig.connect(0)
        expect(rig.run([["SET", "{b}", "1"]], on: client), equals: "+OK\r\n")
        rig.advance(milliseconds: 200)
        let index = rig.inspect(2)?.appliedIndex
        rig.alters = { to, message in
            guard to == 2, message.group == GroupID(1), case .append(var append) = message.body
            else { return }
            for position in append.entries.indices
            where append.entries[position].payload.count > offset {
                var payload = append.entries[position].payload.array
                payload[offset] = byte
                append.entries[position].payload = SharedBytes(payload)
            }
            message.body = .append(append)
        }
        expect(
            rig.run([["SET", "{b}", "2"], ["SET", "{b}", "3"]], on: client),
            equals: "+OK\r\n+OK\r\n")
        rig.advance(milliseconds: 300)
        expect(rig.inspect(2)?.isHalted, equals: true)
        expect(rig.inspect(2)?.appliedIndex, equals: index)
        // The node goes on with its other shards.
        expect(rig.run([["SET", "{a}", "1"]], on: client), equals: "+OK\r\n")
        rig.advance(milliseconds: 300)
        expect(rig.stateHash(2, group: 2), equals: rig.stateHash(0, group: 2))
    }

    // MARK: Messages of later releases

    @Test("a message of Raft that isn't understood costs no other one") func unknownMessage() {
        let members = (1...2).map { Member(replica: ReplicaID($0), node: NodeID($0)) }
        func message(_ group: UInt32) -> RaftMessage {
            RaftMessage(
                group: GroupID(group), from: members[0], to: members[1], term: Term(1),
                body: .timeoutNow)
        }
        var body: [UInt8] = []
        message(1).encodeSized(into: &body)
        let start = body.count
        message(2).encodeSized(into: &body)
        // The kind is the last byte of such a message.
        body[body.count - 1] = 250
        expect(start, equals: body.count - start)
        message(3).encodeSized(into: &body)
        // A later release may say more at the end of a message.
        body.store(littleEndian: UInt32(start - 4 + 2), at: 2 * start)
        body += [1, 2]
        message(4).encodeSized(into: &body)
        var reader = RaftMessageReader(PeerFrame(type: .sizedConsensus, body: body))
        var groups: [UInt32] = []
        while let message = reader.next() { groups.append(message.group.rawValue) }
        expect(groups, equals: [1, 3, 4])
        expect(reader.unreadableCount, equals: 1)
        for count in 0..<4 {
            var cut = RaftMessageReader(
                PeerFrame(type: .sizedConsensus, body: Array(body[..<(start + count)])))
            expect(cut.next() == message(1) && cut.next() == nil)
            expect(cut.unreadableCount, equals: (count == 0 ? 0 : 1))
        }
    }
}
