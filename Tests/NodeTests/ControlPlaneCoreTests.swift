import Consensus
import Expectations
import Gossip
import Node
import Primitives
import Testing
import Topology

@testable import ControlPlane
@testable import NodeProtocol
@testable import Telemetry

@Suite("The home core") struct ControlPlaneCoreTests {
    @Test("founds, registers every node and creates the shards", arguments: 0..<12)
    func formation(seed: UInt64) throws {
        let world = ControlPlaneWorld(seedCount: 3, seed: seed)
        world.lossPercent = Int(seed % 3) * 15
        for index in [2, 0, 1] {
            try world.start(index)
            world.run(milliseconds: world.generator.below(500))
        }
        world.run(milliseconds: 15_000)
        for index in 0..<3 {
            let status = try require(world.status(index))
            expect(status.isFormed && status.shards.count == 16)
            expect(status.obstacle == nil && status.warnings.isEmpty)
            expect(status.nodes.count, equals: 3)
            expect(status.nodes.allSatisfy { $0.health == .alive && $0.role == .voter })
            expect(status.shards.allSatisfy { $0.leader != nil && $0.replicas.count == 3 })
            expect(status.shards.allSatisfy { $0.replicas.allSatisfy { $0.lag == 0 } })
            expect(status.metadata?.leader, equals: world.groups[.metadata]?.leader?.node)
            expect(world.machines[index].clusterSeen, equals: status.clusterID)
            expect(world.machines[index].links.count, equals: 2)
        }
        expect(
            world.log.count { if case .createShards = $0.command { true } else { false } }, below: 3
        )
        expect(world.leaderCounts.sorted(), equals: [5, 5, 6])
    }

    @Test("serves within three seconds of the start of the last seed", arguments: 0..<8)
    func speed(seed: UInt64) throws {
        let world = ControlPlaneWorld(seedCount: 3, seed: seed)
        try world.startAll()
        world.run(milliseconds: 3000)
        for index in 0..<3 {
            let status = try require(world.status(index))
            expect(status.isFormed && status.shards.allSatisfy { $0.leader != nil })
        }
    }

    @Test("of a single node without seeds forms a cluster by itself, and says that it is alone")
    func single() throws {
        let world = ControlPlaneWorld(seedCount: 1, seed: 1)
        world.adjust(0) { $0.seeds = [] }
        try world.start(0)
        world.run(milliseconds: 2000)
        let status = try require(world.status(0))
        expect(status.isFormed && status.initialMemberCount == 1)
        expect(status.shards.allSatisfy { $0.leader == status.node && $0.replicas.count == 1 })
        expect(
            status.warnings.count == 1 && world.machines[0].warnings == status.warnings.map(\.text))
        expect(status.warnings[0].code, equals: .noFaultTolerance)
    }

    @Test("lets a node outside the list join as a learner of the directory", arguments: 0..<6)
    func joining(seed: UInt64) throws {
        let world = ControlPlaneWorld(seedCount: 3, extraCount: 2, seed: seed)
        try world.startAll()
        world.run(milliseconds: 15_000)
        for index in world.machines.indices {
            let status = try require(world.status(index))
            expect(status.clusterID, equals: world.status(0)?.clusterID)
            expect(status.nodes.count == 5 && status.isFormed)
            expect(status.nodes.count { $0.role == .learner }, equals: 2)
            expect(status.shards.allSatisfy { $0.leader != nil })
        }
        let extras = [3, 4].compactMap { world.node($0) }
        expect(
            world.groups[.metadata]?.configuration.learners.map(\.node).sorted(),
            equals: extras.sorted())
        expect(Set(world.machines.compactMap(\.replica)).count, equals: 5)
    }

    @Test("moves leaders off a dead node's survivors, and back when it returns", arguments: 0..<8)
    func balance(seed: UInt64) throws {
        let world = ControlPlaneWorld(seedCount: 3, seed: seed)
        try world.startAll()
        world.run(milliseconds: 15_000)
        expect(world.leaderCounts.sorted(), equals: [5, 5, 6])
        let victim = Int(seed % 3)
        let dead = try require(world.node(victim))
        world.kill(victim)
        world.run(milliseconds: 15_000)
        expect(world.leaderCounts, equals: [8, 8])
        let health = world.status((victim + 1) % 3)?.nodes.map(\.health)
        expect(health?.count { $0 == .dead }, equals: 1)
        let other = world.machines[(victim + 1) % 3]
        expect(other.absentNodes, equals: [dead])
        expect(other.isolations.isEmpty, "an election sends no client away")
        try world.start(victim)
        world.run(milliseconds: 20_000)
        expect(world.machines.allSatisfy { $0.absentNodes.isEmpty })
        expect(world.leaderCounts.sorted(), equals: [5, 5, 6])
        let count = world.transferCount
        world.run(milliseconds: 20_000)
        expect(world.transferCount, equals: count)
    }

    @Test("says which of its replicas are behind, until they have caught up")
    func behind() throws {
        let world = ControlPlaneWorld(seedCount: 3, seed: 5)
        try world.startAll()
        world.run(milliseconds: 15_000)
        expect(world.status(0)?.behind, equals: [])
        world.kill(0)
        world.adjust(0) { $0.unappliedCount = 3 }
        world.run(milliseconds: 3000)
        try world.start(0)
        world.run(milliseconds: 10_000)
        let status = try require(world.status(0))
        expect(status.behind.count == 17 && status.behind.allSatisfy { $0.entryCount == 3 })
        expect(world.status(1)?.behind, equals: [])
        world.adjust(0) { $0.unappliedCount = 0 }
        world.run(milliseconds: 2500)
        expect(world.status(0)?.behind, equals: [])
        // One that falls behind later counts only after a while.
        world.adjust(0) { $0.unappliedCount = 3 }
        world.run(milliseconds: 2000)
        expect(world.status(0)?.behind, equals: [])
        world.run(milliseconds: 6000)
        expect(world.status(0)?.behind.count, equals: 17)
    }

    @Test("lets a node take another's place, whoever dies meanwhile", arguments: 0..<8)
    func replacement(seed: UInt64) throws {
        let world = ControlPlaneWorld(seedCount: 3, extraCount: 1, seed: seed)
        for index in 0..<3 { try world.start(index) }
        // Without links of a known feature version, a leader that registers first raises the feature version alone.
        for node in (0..<3).compactMap(world.node) {
            for index in 0..<3 where world.node(index) != node {
                world.act(on: index) { controlPlane, _, _ in
                    controlPlane.noteOldRelease(of: node, featureVersion: FeatureVersion.first)
                }
            }
        }
        world.run(milliseconds: 8000)
        try world.start(3)
        world.run(milliseconds: 8000)
        let victim = Int(seed % 3)
        let old = try require(world.node(victim))
        let new = try require(world.node(3))
        // Half of the time it is dead already.
        if seed % 2 == 0 { world.kill(victim) }
        world.run(milliseconds: 8000)
        expect(world.request(.forget(old), of: 3)?.contains("replicas of 16 shards"), equals: true)
        if seed % 2 == 0 {
            let objection = world.request(.replace(new, by: old), of: 3)
            expect(objection?.contains("The first argument is the node to remove"), equals: true)
        }
        expectNil(world.request(.replace(old, by: new), of: 3))
        world.run(milliseconds: 2000)
        let status = try require(world.status(3))
        expect(status.departures.map(\.node), equals: [old])
        // The coordinator dies; another one goes on.
        let others = (0..<3).filter { $0 != victim }
        let coordinator = others.first { world.node($0) == status.metadata?.leader }
        if let coordinator {
            world.kill(coordinator)
            world.run(milliseconds: 3000)
            try world.start(coordinator)
        }
        world.run(milliseconds: 40_000)
        for index in others + [3] {
            let status = try require(world.status(index))
            expect(status.departures.isEmpty)
            expect(!status.shards.contains { $0.replicas.contains { $0.member.node == old } })
            expect(status.shards.allSatisfy { $0.replicas.count == 3 && $0.leader != nil })
            expect(status.metadata?.replicas.contains { $0.member.node == old }, equals: false)
        }
        let voters = world.groups[.metadata]?.configuration.voters.map(\.node)
        expect(voters?.contains(new) == true && voters?.count == 3)
        if seed % 2 == 1 {
            guard case .unusable(let text)? = world.machines[victim].stop else {
                Issue.record("the node that was replaced goes on")
                return
            }
            expect(text.contains(StopReason.removalCode))
        }
    }

    @Test("lets all nodes know at once that the replicas of a shard have changed")
    func changedReplicas() throws {
        let world = ControlPlaneWorld(seedCount: 3, extraCount: 1, seed: 7)
        for index in 0..<3 { try world.start(index) }
        world.run(milliseconds: 8000)
        try world.start(3)
        world.run(milliseconds: 8000)
        let (old, new) = (try require(world.node(2)), try require(world.node(3)))
        expectNil(world.request(.replace(old, by: new), of: 0))
        var changeCount = 0
        var known = world.groups
        let begin = world.millisecond
        for _ in 0..<2000 where world.machines[2].controlPlane != nil {
            world.run(milliseconds: 10)
            let changed = world.groups.values.indices.filter {
                world.groups.keys[$0] != .metadata
                    && known.values[$0].configuration != world.groups.values[$0].configuration
            }
            known = world.groups
            guard !changed.isEmpty else { continue }
            changeCount += changed.count
            // A tick, and the way of a frame.
            world.run(milliseconds: 100)
            for index in [0, 1, 3] {
                let shards = try require(world.status(index)?.shards)
                for place in changed {
                    let members = known.values[place].configuration.members
                    let shard = shards.first { $0.id == known.keys[place] }
                    expect(shard?.replicas.map(\.member), equals: members)
                }
            }
            known = world.groups
        }
        expect(changeCount, equals: 16)
        // Far less than a second for each shard.
        expect(world.millisecond - begin, below: 12_000)
    }

    @Test("forgets a dead node without shards", arguments: 0..<3) func forgetting(seed: UInt64)
        throws
    {
        let world = ControlPlaneWorld(seedCount: 3, extraCount: 1, seed: seed)
        for index in 0..<3 { try world.start(index) }
        world.run(milliseconds: 8000)
        try world.start(3)
        world.run(milliseconds: 8000)
        let old = try require(world.node(3))
        world.kill(3)
        world.run(milliseconds: 5000)
        expect(
            world.request(.forget(NodeID(77)), of: 0)?.contains("is not registered"), equals: true)
        expectNil(world.request(.forget(old), of: Int(seed)))
        world.run(milliseconds: 5000)
        let status = try require(world.status(0))
        expect(!status.nodes.contains { $0.id == old && $0.role != .joining })
        expect(world.machines[0].metadata.removedNodes, equals: [old])
    }

    @Test("has quarantined replicas copied again under other ids", arguments: 0..<4)
    func rebuilding(seed: UInt64) throws {
        let world = ControlPlaneWorld(seedCount: 3, seed: seed)
        try world.startAll()
        world.run(milliseconds: 15_000)
        let leader = world.groups[.metadata]?.leader?.node
        let index = try require((0..<3).first { world.node($0) != leader })
        let node = try require(world.node(index))
        let shard = try require(world.machines[index].metadata.shards.values.first)
        let lost = try require(shard.replica(on: node))
        let reason = "segment-1, 8 bytes at offset 512: rotten"
        world.quarantine(
            index, QuarantinedReplica(group: shard.id, replica: lost, reason: reason))
        world.run(milliseconds: 1200)
        let other = try require(world.status((index + 1) % 3))
        expect(other.quarantines.map(\.node), equals: [node])
        expect(other.quarantines.map(\.replica.reason), equals: [reason])
        world.run(milliseconds: 4000)
        world.quarantine(index, nil)
        world.run(milliseconds: 5000)
        let record = try require(world.machines[index].metadata.shards[shard.id])
        expect(!record.isMoving && !record.names(lost))
        try expect(require(record.replica(on: node)), above: lost)
        expect(world.status((index + 1) % 3)?.quarantines.isEmpty, equals: true)

        let own = try require(world.machines[index].metadata.nodes[node]?.metadataReplica)
        world.quarantine(
            index, QuarantinedReplica(group: .metadata, replica: own, reason: reason))
        world.run(milliseconds: 4000)
        try expect(require(world.machines[index].replica), above: own)
    }

    @Test("says of every node how full its memory is, and when writes are refused for it")
    func memory() throws {
        let world = ControlPlaneWorld(seedCount: 3, seed: 5)
        try world.startAll()
        world.run(milliseconds: 15_000)
        func use(_ percent: Int, isRefusing: Bool = false, obtainable: Int = 0) {
            world.act(on: 1) {
                $0.received(
                    .condition(
                        diskMilliseconds: 1,
                        memory: MemoryUse(
                            usedByteCount: percent << 10, limitByteCount: 100 << 10,
                            isRefusing: isRefusing, obtainableByteCount: obtainable << 10)),
                    from: .loop(0), now: $1, into: &$2)
            }
            world.run(milliseconds: 1500)
        }
        func warnings() -> [String] {
            (0..<3).compactMap { index in
                guard let status = world.status(index), status.warnings.count < 2 else {
                    return "too many"
                }
                return status.warnings.first.map { "\($0.text) [\($0.code.rawValue)]" }
            }
        }
        use(80)
        expect(warnings(), equals: [])
        expect(world.status(0)?.nodes.first { $0.id == world.node(1) }?.memory?.percent, equals: 80)
        // A write may need more than what is left.
        use(80, isRefusing: true)
        expect(
            warnings().count == 3 && warnings()[0].hasSuffix("uses 80 % of the limit [memory-full]")
        )
        expect(
            world.status(0)?.warnings[0].text.contains("writes that did not fit"), equals: true)
        use(93)
        expect(
            warnings().count == 3 && warnings()[0].hasSuffix("uses 93 % of the limit [memory-low]"))
        use(98)
        expect(warnings().allSatisfy { $0.hasSuffix("uses 98 % of the limit [memory-low]") })
        use(98, isRefusing: true)
        expect(
            warnings().count == 3
                && warnings()[2].hasSuffix("writes that need more are refused [memory-full]"))
        use(120)
        expect(
            warnings().count == 3
                && warnings()[0].hasSuffix("writes that need more are refused [memory-full]"))
        use(50)
        expect(warnings(), equals: [])
        for other in [0, 2] {
            let node = try require(world.node(other))
            world.act(on: 1) {
                $0.linkUp(node, featureVersion: FeatureVersion.newest, now: $1, into: &$2)
            }
        }
        // A full cache is well, until little of it can be evicted.
        use(101, obtainable: 60)
        expect(warnings(), equals: [])
        use(100, obtainable: 5)
        expect(
            warnings().count == 3 && warnings()[0].hasSuffix("uses 100 % of the limit [memory-low]")
        )
    }

    @Test("hands over what it leads before it stops") func draining() throws {
        let world = ControlPlaneWorld(seedCount: 3, seed: 5)
        try world.startAll()
        world.run(milliseconds: 15_000)
        expect(world.machines[1].controlPlane?.core.isDrained, equals: false)
        world.drain(1)
        world.run(milliseconds: 3000)
        expect(world.machines[1].controlPlane?.core.isDrained, equals: true)
        expect(world.leaderCounts[1] == 0 && world.leaderCounts.reduce(0, +) == 16)
        expect(world.groups[.metadata]?.leader?.node, differsFrom: world.node(1))
        let health = world.status(0)?.nodes.first { $0.id == world.node(1) }?.health
        expect(health, equals: .left)
    }

    @Test(
        "leaves two nodes that lead something, however soon the others are restarted",
        arguments: [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]])
    func drainingInTurn(order: [Int]) throws {
        let world = ControlPlaneWorld(seedCount: 3, seed: 7)
        try world.startAll()
        world.run(milliseconds: 15_000)
        for index in order + order + order {
            world.drain(index)
            world.run(milliseconds: 1000)
            expect(world.leaderCounts[index], equals: 0)
            expect(!world.leaderCounts.contains(16), "\(world.leaderCounts)")
            world.kill(index)
            try world.start(index)
            world.run(milliseconds: 1500)
        }
    }

    @Test("hands over to nobody who stops too") func drainingTogether() throws {
        let world = ControlPlaneWorld(seedCount: 5, seed: 8)
        try world.startAll()
        world.run(milliseconds: 15_000)
        world.drain(0)
        world.run(milliseconds: 1000)
        expect(world.leaderCounts[0] == 0 && world.leaderCounts[1] > 0)
        world.drain(1)
        // Before the first one would hand them over again.
        world.run(milliseconds: 10)
        expect(world.leaderCounts[0] == 0 && world.leaderCounts[1] == 0, "\(world.leaderCounts)")
    }

    @Test("gives nobody a vote on the directory who has acknowledged nothing of it")
    func silentHeir() throws {
        let world = ControlPlaneWorld(seedCount: 3, extraCount: 1, seed: 6)
        for index in 0..<3 { try world.start(index) }
        world.run(milliseconds: 8000)
        try world.start(3)
        world.run(milliseconds: 8000)
        let (old, new) = (try require(world.node(2)), try require(world.node(3)))
        world.adjust(3) { $0.acknowledges = false }
        world.run(milliseconds: 2000)
        expectNil(world.request(.replace(old, by: new), of: 0))
        func voters() -> [NodeID]? { world.groups[.metadata]?.configuration.voters.map(\.node) }
        world.run(milliseconds: 20_000)
        expect(voters()?.contains(new) == false && voters()?.count == 3)
        world.adjust(3) { $0.acknowledges = true }
        world.run(milliseconds: 20_000)
        expect(voters()?.contains(new) == true && voters()?.count == 3)
    }

    @Test("gives a node with a full or hung disk nothing to lead, and says so")
    func impairedDisks() throws {
        let world = ControlPlaneWorld(seedCount: 3, seed: 6)
        try world.startAll()
        world.run(milliseconds: 15_000)
        world.adjust(0) { $0.impairment = .noRoom }
        world.run(milliseconds: 2000)
        // Its loops would hand over what it leads; here the drain of another node does the moves.
        let before = world.leaderCounts[0]
        world.drain(1)
        world.run(milliseconds: 10_000)
        expect(world.leaderCounts[0], atMost: before, "\(world.leaderCounts)")
        expect(world.leaderCounts.reduce(0, +), equals: 16)
        for asked in [0, 2] {
            let disks = world.status(asked)?.nodes.map { $0.id == world.node(0) ? $0.disk : .none }
            expect(disks?.count { $0 == .noRoom }, equals: 1, "as node \(asked) sees it")
        }
        let count = world.leaderCounts[0]
        world.adjust(0) { $0.impairment = .none }
        world.run(milliseconds: 20_000)
        expect(world.leaderCounts[0], above: count, "\(world.leaderCounts)")
        expect(world.status(2)?.nodes.allSatisfy { $0.disk == .none }, equals: true)
    }

    @Test(
        "lets a node lead nothing that answers much later than others, and says so",
        arguments: 0..<4)
    func slowNode(seed: UInt64) throws {
        let world = ControlPlaneWorld(seedCount: 3, seed: seed)
        world.delayMilliseconds = 1
        try world.startAll()
        world.run(milliseconds: 25_000)
        expect(world.leaderCounts.sorted(), equals: [5, 5, 6])
        expect(world.status(0)?.warnings, equals: [])
        let victim = Int(seed % 3)
        world.adjust(victim) { $0.isStuttering = true }
        world.run(milliseconds: 30_000)
        expect(world.leaderCounts[victim], equals: 0)
        let slow = try require(world.node(victim))
        for index in 0..<3 {
            let status = try require(world.status(index))
            expect(
                status.warnings.contains {
                    $0.code == .nodeSlow && $0.text.hasPrefix("node \(slow) is slow: ")
                })
            expect(status.nodes.filter { $0.health == .slow }.map(\.id), equals: [slow])
            expect(
                world.machines[index].warnings.contains { $0.hasPrefix("node \(slow) is slow") })
        }
        let count = world.transferCount
        world.run(milliseconds: 60_000)
        expect(world.transferCount, equals: count)
        world.adjust(victim) { $0.isStuttering = false }
        world.run(milliseconds: 60_000)
        expect(world.leaderCounts.sorted(), equals: [5, 5, 6])
        expect(world.status(0)?.warnings, equals: [])
    }

    @Test("moves nothing where all nodes are equally slow") func allSlow() throws {
        let world = ControlPlaneWorld(seedCount: 3, seed: 1)
        world.delayMilliseconds = 1
        try world.startAll()
        world.run(milliseconds: 25_000)
        let count = world.transferCount
        for index in 0..<3 { world.adjust(index) { $0.isStuttering = true } }
        world.run(milliseconds: 60_000)
        expect(world.transferCount, equals: count)
        expect(world.status(0)?.warnings, equals: [])
    }

    @Test("tells the directory when its addresses change") func newAddresses() throws {
        let world = ControlPlaneWorld(seedCount: 3, extraCount: 1, seed: 6)
        try world.startAll()
        world.run(milliseconds: 10_000)
        for index in [0, 3] {
            let node = try require(world.node(index))
            world.kill(index)
            world.run(milliseconds: 2000)
            try world.start(index, advertisedPort: 7777)
            world.run(milliseconds: 5000)
            expect(world.node(index), equals: node)
            expect(world.machines[1].metadata.nodes[node]?.cluster.port, equals: 7777)
        }
    }

    @Test("comes back after every node was stopped") func restart() throws {
        let world = ControlPlaneWorld(seedCount: 3, extraCount: 1, seed: 8)
        try world.startAll()
        world.run(milliseconds: 10_000)
        let before = world.status(0)?.clusterID
        let nodes = world.machines.indices.map { world.node($0) }
        for index in world.machines.indices { world.kill(index) }
        world.run(milliseconds: 1000)
        try world.startAll()
        world.run(milliseconds: 10_000)
        expect(world.machines.indices.map { world.node($0) }, equals: nodes)
        for index in world.machines.indices {
            let status = try require(world.status(index))
            expect(status.clusterID == before && status.isFormed)
            expect(world.machines[index].links.count, equals: 3)
        }
    }

    @Test("stops the later of two processes with one folder") func clone() throws {
        let world = ControlPlaneWorld(seedCount: 3, extraCount: 1, seed: 9)
        for index in 0..<3 { try world.start(index) }
        world.run(milliseconds: 8000)
        let file = world.machines[1].file
        world.adjust(3) { $0.file = file }
        try world.start(3)
        world.run(milliseconds: 8000)
        guard case .clonedIdentity(let text) = world.machines[3].stop else {
            Issue.record("the copy runs on: \(String(describing: world.machines[3].stop))")
            return
        }
        expect(text.contains("its data directory was cloned"))
        expect(world.machines[1].controlPlane != nil && world.machines[1].stop == nil)
    }

    @Test("what waits for its cluster names the server with another secret")
    func secretBeforeBootstrap() throws {
        let world = ControlPlaneWorld(seedCount: 3, seed: 4)
        world.adjust(2) { $0.secret = 2 }
        try world.startAll()
        world.run(milliseconds: 6000)
        let obstacle = try require(world.status(0)?.obstacle)
        expect(obstacle.contains("cluster.secret differs"), "\(obstacle)")
    }

    @Test("counts and drops datagrams of another secret") func secrets() throws {
        let world = ControlPlaneWorld(seedCount: 3, extraCount: 1, seed: 10)
        world.adjust(3) { $0.secret = 2 }
        try world.startAll()
        world.run(milliseconds: 5000)
        expectNil(world.status(3)?.clusterID)
        expect((world.machines[0].controlPlane?.core.rejectedDatagramCount ?? 0), above: 0)
        expect(world.status(0)?.nodes.count, equals: 3)
        expect(world.status(3)?.obstacle?.contains("cluster.secret differs"), equals: true)
    }

    @Test("takes the place of a seed that lost its folder by a new node", arguments: 0..<4)
    func replacedSeed(seed: UInt64) throws {
        let world = ControlPlaneWorld(seedCount: 3, seed: seed)
        try world.startAll()
        world.run(milliseconds: 10_000)
        let lost = try require(world.node(2))
        world.kill(2)
        world.adjust(2) {
            $0.file = nil
            $0.replica = nil
        }
        world.run(milliseconds: 1000)
        try world.start(2)
        world.run(milliseconds: 10_000)
        let status = try require(world.status(0))
        expect(status.nodes.count, equals: 4)
        expect(status.nodes.first { $0.id == world.node(2) }?.role, equals: .learner)
        expect(status.nodes.first { $0.id == lost }?.health, equals: .dead)
    }

    @Test("survives any frame and datagram") func garbage() throws {
        let world = ControlPlaneWorld(seedCount: 1, seed: 3)
        try world.startAll()
        world.run(milliseconds: 1000)
        let controlPlane = try require(world.machines[0].controlPlane)
        var generator = SeededGenerator(seed: 4)
        var cipher = ChecksumCipher(secret: 1)
        let source = Address(host: "elsewhere", port: 1)
        var effects: [ControlPlaneEffect] = []
        for _ in 0..<3000 {
            let kind = UInt8(generator.below(6))
            let body = (0..<generator.below(60)).map { _ in UInt8(generator.below(256)) }
            controlPlane.core.frameReceived(
                from: NodeID(99), body: [kind] + body, now: world.now, into: &effects)
            controlPlane.core.datagramReceived(
                [kind] + cipher.encrypt(body, context: [kind]), from: source, now: world.now,
                into: &effects)
        }
        expect(controlPlane.core.malformedCount, above: 3000)
        expect(controlPlane.core.rejectedDatagramCount, equals: 0)
    }
}
