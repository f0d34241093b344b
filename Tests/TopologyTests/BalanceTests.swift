import Expectations
import Primitives
import Testing
import Topology

@Suite("The planner of copies") struct BalanceTests {
    private static func node(_ number: Int) -> NodeID { GrowingCluster.node(number) }

    @Test(
        "gives new nodes their shares with no more moves than needed", arguments: [1, 2, 3, 6, 13])
    func joining(count: Int) {
        var cluster = GrowingCluster(3)
        for _ in 0..<count { cluster.add() }
        let moveCount = cluster.settle()
        let counts = cluster.replicaCounts
        expect((counts.max() ?? 0) - (counts.min() ?? 0), atMost: 1, "\(counts)")
        // A node beside several replica sets may take a replica that has moved already.
        let needed = counts.dropFirst(3).reduce(0, +)
        expect(moveCount, atMost: (count < 3 || count % 3 == 0 ? needed : needed * 5 / 4))
    }

    @Test("has 100 nodes with 1024 shards within a tenth of the mean after one more has joined")
    func large() {
        var cluster = GrowingCluster(100, shardCount: 1024)
        cluster.add()
        let moveCount = cluster.settle()
        expect(cluster.replicaCounts.allSatisfy { abs(Double($0) * 101 / 3072 - 1) < 0.1 })
        expect(moveCount, equals: cluster.replicaCounts.last)
    }

    @Test("sends a node one copy at a time, and has each leader send one")
    func oneAtATime() {
        var cluster = GrowingCluster(3)
        for _ in 0..<6 { cluster.add() }
        let first = cluster.begin()
        expect(
            first.count == 3 && Set(first.map(\.to)).count == 3
                && Set(first.map(\.shard)).count == 3)
        expect(cluster.plan.starting.isEmpty && !cluster.plan.moves.isEmpty)
    }

    @Test("plans for a node that has just come, and begins nothing")
    func newNode() {
        var cluster = GrowingCluster(3)
        let node = cluster.add()
        cluster.facts.nodes[node]?.presence = .new
        expect(cluster.plan.moves.count == 12 && cluster.plan.starting.isEmpty)
    }

    @Test("goes by bytes, and doesn't swing while they jitter", arguments: 0..<20)
    func bytes(seed: UInt64) {
        var generator = SeededGenerator(seed: seed)
        var cluster = GrowingCluster(3, shardCount: 32)
        let sizes = (0..<32).map { _ in (100 + generator.below(2000)) << 20 }
        for _ in 0..<2 + generator.below(3) { cluster.add() }
        var laterCount = 0
        for minute in 0..<60 {
            for (index, size) in sizes.enumerated() {
                cluster.byteCounts[UInt32(index + 1)] = size / 100 * (95 + generator.below(11))
            }
            let count = cluster.settle()
            if minute > 0 { laterCount += count }
        }
        expect(laterCount, atMost: 3)
        let held = cluster.metadata.nodes.keys.map { node in
            cluster.metadata.shards.values.filter { $0.replica(on: node) != nil }
                .reduce(0) { $0 + sizes[Int($1.id.rawValue) - 1] }
        }
        expect((held.max() ?? 0) * held.count * 100, below: held.reduce(0, +) * 130, "\(held)")
    }

    @Test("takes no notice of a few bytes")
    func fewBytes() {
        var cluster = GrowingCluster(5)
        cluster.byteCounts = [3: 100_000]
        expect(cluster.settle(), equals: 0)
    }

    @Test("goes by weights, and keeps a spare empty until no other node can take a copy")
    func weights() {
        var cluster = GrowingCluster(3, shardCount: 56)
        for _ in 0..<2 { cluster.add(NodeLabels(weight: 2)) }
        cluster.add(NodeLabels(weight: 0))
        cluster.settle()
        expect(
            zip(cluster.replicaCounts, [24, 24, 24, 48, 48, 0]).allSatisfy { abs($0 - $1) <= 1 },
            "\(cluster.replicaCounts)")

        var small = GrowingCluster(3)
        small.add(NodeLabels(weight: 0))
        expect(small.settle(), equals: 0)
        small.facts.nodes[Self.node(2)]?.presence = .lost
        small.settle()
        expect(small.replicaCounts, equals: [16, 0, 16, 16])
        small.facts.nodes[Self.node(2)]?.presence = .fit
        small.settle()
        expect(small.replicaCounts, equals: [16, 16, 16, 0])
    }

    @Test(
        "puts the copies of a shard into different zones, and keeps them there", arguments: 0..<30)
    func zones(seed: UInt64) {
        var generator = SeededGenerator(seed: seed)
        let zoneCount = 2 + generator.below(3)
        func labels() -> NodeLabels { NodeLabels(zone: "z\(generator.below(zoneCount))") }
        var cluster = GrowingCluster(4, labels: (0..<4).map { _ in labels() })
        for _ in 0..<4 {
            cluster.add(labels())
            cluster.settle()
            let present = Set(cluster.metadata.nodes.values.map(\.labels.zone)).count
            expect(
                cluster.zoneCounts.allSatisfy { $0 == min(3, present) }, "\(cluster.zoneCounts)")
        }
    }

    @Test("moves nothing while a node is away, its copies once it is lost, and a share back later")
    func absence() {
        var cluster = GrowingCluster(4)
        let new = cluster.add()
        cluster.facts.nodes[Self.node(1)]?.presence = .unreachable
        expect(
            cluster.plan.moves.isEmpty && cluster.plan.obstacles[new] == .unreachable(Self.node(1)))
        cluster.facts.nodes[Self.node(1)]?.presence = .lost
        cluster.facts.isBalancing = false
        expect(cluster.settle(), equals: 0)
        cluster.facts.isBalancing = true
        cluster.settle()
        expect(cluster.replicaCounts, equals: [0, 12, 12, 12, 12])
        cluster.facts.nodes[Self.node(1)]?.presence = .fit
        cluster.settle()
        expect(cluster.replicaCounts[0], equals: 9)
    }

    @Test("of two copies that must move, takes the one first that is lost")
    func order() throws {
        var cluster = GrowingCluster(3, shardCount: 1)
        for _ in 0..<2 { cluster.add() }
        cluster.apply(.leaveNode(Self.node(1), successor: nil))
        cluster.facts.nodes[Self.node(3)]?.presence = .lost
        expect(cluster.begin().map(\.leaving?.node), equals: [Self.node(3)])
    }

    @Test("leaves a copy that has just moved where it is")
    func rest() {
        var cluster = GrowingCluster(3)
        cluster.add()
        cluster.facts.resting = cluster.metadata.shards.values.flatMap(\.replicas).map(\.replica)
        expect(cluster.settle(), equals: 0)
        cluster.apply(.leaveNode(Self.node(1), successor: nil))
        expect(cluster.settle(), equals: 16)
    }

    @Test("fills no node beyond its room, and says why a node can't leave")
    func room() {
        var cluster = GrowingCluster(3)
        for shard in 1...16 { cluster.byteCounts[UInt32(shard)] = 100 }
        let new = cluster.add(roomByteCount: 250)
        expect(cluster.plan.moves.count, equals: 2)
        cluster.facts.nodes[new]?.roomByteCount = 99
        expect(
            cluster.plan.moves.isEmpty
                && cluster.plan.obstacles[new] == .noRoom(GroupID(1), byteCount: 100))
        cluster.apply(.leaveNode(Self.node(1), successor: nil))
        expect(cluster.plan.obstacles[Self.node(1)], equals: .noRoom(GroupID(1), byteCount: 100))
    }

    @Test("uses a node's reserve for a replica that must move, and not for balance")
    func reserve() throws {
        var cluster = GrowingCluster(3)
        for shard in 1...16 { cluster.byteCounts[UInt32(shard)] = 100 }
        let new = cluster.add(roomByteCount: 50)
        cluster.facts.nodes[new]?.reserveByteCount = 200
        expect(cluster.plan.moves.isEmpty)
        cluster.apply(.leaveNode(Self.node(1), successor: nil))
        expect(cluster.plan.moves.map(\.to), equals: [new, new])
        let move = try require(cluster.plan.starting.first)
        cluster.apply(move.command)
        cluster.facts.nodes[new]?.isShortOfMemory = true
        expect(cluster.plan.cancelled.isEmpty)
    }

    @Test("says why a shard lacks replicas, and adds them from the reserve")
    func lackWithoutRoom() {
        var cluster = GrowingCluster(1, shardCount: 1)
        cluster.byteCounts[1] = 100
        let added = [cluster.add(roomByteCount: 80), cluster.add(roomByteCount: 80)]
        expect(cluster.plan.obstacles[added[0]], equals: .noRoom(GroupID(1), byteCount: 100))
        for node in added { cluster.facts.nodes[node]?.reserveByteCount = 20 }
        expect(cluster.plan.moves.count == 2 && cluster.plan.obstacles.isEmpty)
    }

    @Test("sees no obstacle in a node that is still giving its own copy away")
    func passingObstacle() throws {
        var cluster = GrowingCluster(3, shardCount: 1)
        cluster.add()
        cluster.apply(.describeNode(Self.node(1), NodeLabels(weight: 0)))
        try require(cluster.begin().count == 1)
        cluster.apply(.leaveNode(Self.node(2), successor: nil))
        expect(cluster.plan.obstacles.isEmpty)
        cluster.confirm()
        expect(cluster.plan.moves.map(\.to), equals: [Self.node(1)])
    }

    @Test("gives a slow node only copies that must move")
    func slow() {
        var cluster = GrowingCluster(3)
        let new = cluster.add()
        cluster.facts.nodes[new]?.presence = .slow
        expect(cluster.settle(), equals: 0)
        cluster.facts.nodes[Self.node(1)]?.presence = .lost
        expect(cluster.settle(), equals: 16)
    }

    @Test("gives up a copy that is stuck, and keeps the old one")
    func stuck() throws {
        var cluster = GrowingCluster(3)
        let before = cluster.metadata.shards
        let new = cluster.add()
        expect(cluster.begin().count == 1 && cluster.plan.cancelled.isEmpty)
        cluster.facts.nodes[new] = BalanceFacts.Node(.unreachable, isStuck: true)
        let (shard, coming) = try require(cluster.plan.cancelled.first)
        expect(cluster.apply(.cancelMove(shard, coming: coming.replica)), equals: .applied)
        expect(cluster.metadata.shards, equals: before)
    }

    @Test("repairs a shard that has done a move which the directory has taken back")
    func takenBack() throws {
        var cluster = GrowingCluster(3, shardCount: 1)
        let (other, free) = (cluster.add(), cluster.add())
        let shard = try require(cluster.metadata.shards.values.first)
        var facts = cluster.facts
        facts.nodes[shard.replicas[0].node]?.presence = .lost
        facts.shards[shard.id] = BalanceFacts.Shard(
            leader: shard.replicas[1].node, byteCount: 0,
            configuration: Configuration(
                voters: shard.replicas.dropFirst() + [Member(replica: ReplicaID(99), node: other)]),
            lagging: [shard.replicas[0].node])
        expect(Balance.plan(cluster.metadata, facts).starting.map(\.to), equals: [free])
    }

    @Test("gives a cluster of one founder three copies once it has three nodes, and never two")
    func lackingReplicas() {
        var cluster = GrowingCluster(1)
        cluster.add()
        expect(cluster.settle(), equals: 0)
        let third = cluster.add()
        cluster.facts.nodes[third]?.presence = .new
        expect(cluster.settle(), equals: 0)
        cluster.facts.nodes[third]?.presence = .fit
        cluster.settle()
        expect(cluster.replicaCounts, equals: [16, 16, 16])
    }

    @Test("gives a successor what it lacks, and other nodes the rest, also while balancing is off")
    func successor() {
        var cluster = GrowingCluster(3)
        let new = cluster.add()
        cluster.settle()
        cluster.facts.isBalancing = false
        expect(cluster.apply(.replaceNode(Self.node(2), by: new)), differsFrom: .applied)
        expect(cluster.apply(.leaveNode(Self.node(2), successor: new)), equals: .applied)
        cluster.settle()
        expect(cluster.replicaCounts, equals: [16, 0, 16, 16])
    }

    @Test("plans only replacements below its level")
    func featureVersion() {
        var metadata = Samples.formed(3)
        _ = metadata.apply(.registerNode(Self.node(4), Samples.addresses(4)))
        var facts = BalanceFacts()
        for node in metadata.nodes.keys { facts.nodes[node] = BalanceFacts.Node(.fit) }
        for shard in metadata.shards.values {
            facts.shards[shard.id] = BalanceFacts.Shard(
                leader: shard.preferredLeader, byteCount: 0,
                configuration: shard.initialConfiguration)
        }
        expect(Balance.plan(metadata, facts).moves.isEmpty)
        _ = metadata.apply(.replaceNode(Self.node(1), by: Self.node(4)))
        expect(
            Balance.plan(metadata, facts).starting.map(\.reason),
            equals: [.replacement, .replacement])
    }
}
