import Expectations
import Primitives
import Testing
import Topology

@Suite("Sentinels in the directory") struct SentinelRosterTests {
    private static let address = Address(host: "h", port: 26379)

    private func directory(master: UInt64) -> DirectoryState {
        var directory = Samples.formed(3)
        for node in directory.nodes.keys {
            _ = directory.apply(DirectoryCommand.setSentinel(node, Self.address).encode())
        }
        _ = directory.apply(DirectoryCommand.switchMaster(to: NodeID(master), after: 0).encode())
        return directory
    }

    @Test("a late proposal does not replace a newer master")
    func lateProposal() {
        var directory = directory(master: 1)
        expect(directory.apply(.switchMaster(to: NodeID(2), after: 1)), equals: .applied)
        expect(directory.apply(.switchMaster(to: NodeID(3), after: 1)), equals: .unchanged)
        expect(directory.sentinels.master, equals: NodeID(2))
    }

    @Test(
        "a node that is removed or closes its port cannot be the master",
        arguments: [DirectoryCommand.removeNode(NodeID(4)), .setSentinel(NodeID(4), nil)])
    func departure(command: DirectoryCommand) {
        var directory = directory(master: 1)
        _ = directory.apply(.registerNode(NodeID(4), Samples.addresses(4)))
        _ = directory.apply(.setSentinel(NodeID(4), Self.address))
        expect(directory.apply(.switchMaster(to: NodeID(4), after: 1)), equals: .applied)
        expect(directory.apply(command.encode()), equals: .applied)
        _ = directory.apply(.switchMaster(to: NodeID(4), after: 2))
        expect(directory.sentinels.master == nil && directory.sentinels.addresses.count == 3)
    }

    @Test("replica ports need format 9 and level 15, and go with their node")
    func replicaPorts() throws {
        var directory = directory(master: 1)
        _ = directory.apply(.registerNode(NodeID(4), Samples.addresses(4)))
        let command = DirectoryCommand.setReplicaPort(NodeID(4), Self.address)
        expect(
            command.level == 15
                && hexadecimal(command.encode()) == "1904000000000000000101000000680b67")
        expect(directory.apply(command.encode()), equals: .applied)
        expect(directory.encode()[0] == 9 && directory.formatLevel == 15)
        try expect(DirectoryState(decoding: directory.encode()), equals: directory)
        _ = directory.apply(.removeNode(NodeID(4)))
        expect(directory.encode()[0], equals: 8)
    }

    @Test("only a directory with sentinels needs format 8 and level 12")
    func coding() throws {
        let directory = directory(master: 2)
        try expect(DirectoryState(decoding: directory.encode()), equals: directory)
        expect(directory.encode()[0] == 8 && directory.formatLevel == 12)
        expect(Samples.formed(3).encode()[0], equals: 2)
        let commands: [DirectoryCommand] = [
            .setSentinel(NodeID(1), Self.address), .switchMaster(to: NodeID(2), after: 3),
        ]
        expect(commands.map(\.level), equals: [12, 12])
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
        let directory = directory(master: UInt64(master))
        let zero = try require(directory.databaseZeroShard)
        var leaders = SortedMap<GroupID, NodeID>()
        for shard in directory.shards.keys { leaders[shard] = NodeID(UInt64(busyNode)) }
        var moves: [LeaderMove] = []
        for _ in 0..<16 {
            moves = Placement.leaderMoves(
                directory: directory, leaders: leaders, aliveNodes: directory.nodes.keys, limit: 1)
            for move in moves { leaders[move.shard] = move.to }
            expect(leaders[zero], equals: directory.sentinels.master)
        }
        let counts = directory.nodes.keys.map { node in leaders.values.count { $0 == node } }
        expect(moves.isEmpty && counts.sorted() == [5, 5, 6])
    }
}
