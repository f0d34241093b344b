import Expectations
import Primitives
import Testing
import Topology

@Suite("Sentinels in the directory") struct SentinelRosterTests {
    private static let address = Address(host: "h", port: 26379)

    private func metadata(master: UInt64) -> ClusterMetadata {
        var metadata = Samples.formed(3)
        for node in metadata.nodes.keys {
            _ = metadata.apply(MetadataCommand.setSentinel(node, Self.address).encode())
        }
        _ = metadata.apply(MetadataCommand.switchMaster(to: NodeID(master), after: 0).encode())
        return metadata
    }

    @Test("a late proposal does not replace a newer master")
    func lateProposal() {
        var metadata = metadata(master: 1)
        expect(metadata.apply(.switchMaster(to: NodeID(2), after: 1)), equals: .applied)
        expect(metadata.apply(.switchMaster(to: NodeID(3), after: 1)), equals: .unchanged)
        expect(metadata.sentinels.master, equals: NodeID(2))
    }

    @Test(
        "a node that is removed or closes its port cannot be the master",
        arguments: [MetadataCommand.removeNode(NodeID(4)), .setSentinel(NodeID(4), nil)])
    func departure(command: MetadataCommand) {
        var metadata = metadata(master: 1)
        _ = metadata.apply(.registerNode(NodeID(4), Samples.addresses(4)))
        _ = metadata.apply(.setSentinel(NodeID(4), Self.address))
        expect(metadata.apply(.switchMaster(to: NodeID(4), after: 1)), equals: .applied)
        expect(metadata.apply(command.encode()), equals: .applied)
        _ = metadata.apply(.switchMaster(to: NodeID(4), after: 2))
        expect(metadata.sentinels.master == nil && metadata.sentinels.addresses.count == 3)
    }

    @Test("replica ports need format 9 and level 15, and go with their node")
    func replicaPorts() throws {
        var metadata = metadata(master: 1)
        _ = metadata.apply(.registerNode(NodeID(4), Samples.addresses(4)))
        let command = MetadataCommand.setReplicaPort(NodeID(4), Self.address)
        expect(
            command.featureVersion == 15
                && hexadecimal(command.encode()) == "1904000000000000000101000000680b67")
        expect(metadata.apply(command.encode()), equals: .applied)
        expect(metadata.encode()[0] == 9 && metadata.formatFeatureVersion == 15)
        try expect(ClusterMetadata(decoding: metadata.encode()), equals: metadata)
        _ = metadata.apply(.removeNode(NodeID(4)))
        expect(metadata.encode()[0], equals: 8)
    }

    @Test("only a directory with sentinels needs format 8 and level 12")
    func coding() throws {
        let metadata = metadata(master: 2)
        try expect(ClusterMetadata(decoding: metadata.encode()), equals: metadata)
        expect(metadata.encode()[0] == 8 && metadata.formatFeatureVersion == 12)
        expect(Samples.formed(3).encode()[0], equals: 2)
        let commands: [MetadataCommand] = [
            .setSentinel(NodeID(1), Self.address), .switchMaster(to: NodeID(2), after: 3),
        ]
        expect(commands.map(\.featureVersion), equals: [12, 12])
        expect(
            commands.map { hexadecimal($0.encode()) },
            equals: [
                "1701000000000000000101000000680b67", "1802000000000000000300000000000000",
            ])
    }

    @Test(
        "database 0 moves to the master first, and the other leaders even out", arguments: 1...3,
        1...3)
    func pinning(master: Int, busyNode: Int) throws {
        let metadata = metadata(master: UInt64(master))
        let zero = try require(metadata.databaseZeroShard)
        var leaders = SortedMap<GroupID, NodeID>()
        for shard in metadata.shards.keys { leaders[shard] = NodeID(UInt64(busyNode)) }
        var moves: [LeaderMove] = []
        for _ in 0..<16 {
            moves = Placement.leaderMoves(
                metadata: metadata, leaders: leaders, aliveNodes: metadata.nodes.keys, limit: 1)
            for move in moves { leaders[move.shard] = move.to }
            expect(leaders[zero], equals: metadata.sentinels.master)
        }
        let counts = metadata.nodes.keys.map { node in leaders.values.count { $0 == node } }
        expect(moves.isEmpty && counts.sorted() == [5, 5, 6])
    }
}
