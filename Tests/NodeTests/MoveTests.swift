import Consensus
import Expectations
import Gossip
import Node
import Primitives
import Testing
import Topology

@Suite("Moves of replicas") struct MoveTests {
    private static let absent = NodeID(9)

    @Test("a new replica has no vote before its node has acknowledged something")
    func silentLearner() throws {
        let rig = try ClusterRig()
        let before = try require(rig.inspect(0)?.configuration)
        let leaving = try require(before.voters.first { $0.node == ClusterRig.nodeID(2) })
        let address = Address(host: "absent", port: 7000)
        rig.propose(
            .registerNode(
                Self.absent,
                AdvertisedAddresses(
                    peer: address, cluster: address, plain: address, admin: address)))
        rig.propose(.moveReplica(GroupID(1), leaving: leaving.replica, to: Self.absent))
        for _ in 0..<100 {
            rig.advance(milliseconds: 100)
            let configuration = try require(rig.inspect(0)?.configuration)
            expect(configuration.voters == before.voters && !configuration.isJoint)
        }
        let learners = try require(rig.inspect(0)?.configuration.learners)
        expect(learners.map(\.node), equals: [Self.absent])
        // With the vote of a node that isn't there, two of four would be left.
        rig.crash(1)
        let client = rig.connect(0)
        expect(rig.run([["SET", "{b}", "x"]], on: client), equals: "+OK\r\n")
    }

    @Test("the home is told when a configuration is committed, not only when it is begun")
    func settled() throws {
        let rig = try ClusterRig()
        for node in 1...2 { rig.setDisk(of: node, isHung: true) }
        rig.setMetadataLearners([Member(replica: ReplicaID(77), node: Self.absent)])
        rig.advance(milliseconds: 20)
        let begun = try require(rig.status(0, group: 0))
        expect(begun.configuration.learners.map(\.node) == [Self.absent] && !begun.isSettled)
        for node in 1...2 { rig.setDisk(of: node) }
        rig.advance(milliseconds: 20)
        expect(rig.status(0, group: 0)?.isSettled, equals: true)
    }

    /// Plans to move the replica of group 1 from a node to the last one.
    private static func move(from node: Int, in rig: ClusterRig, to last: Int) throws {
        let voters = try require(rig.inspect(0)?.configuration.voters)
        let leaving = try require(voters.first { $0.node == ClusterRig.nodeID(node) })
        rig.propose(
            .moveReplica(GroupID(1), leaving: leaving.replica, to: ClusterRig.nodeID(last)))
    }

    /// Behind the entries of earlier terms it may hold some that the voters have lost in a power failure.
    @Test("a new replica has no vote before it has acknowledged an entry of the leader's term")
    func learnerOfEarlierTerm() throws {
        let rig = try ClusterRig(count: 4, spareCount: 1)
        let (new, earlier) = (ClusterRig.nodeID(3), try require(rig.inspect(0)?.commitIndex))
        rig.lead(1)
        rig.alters = { _, message in
            guard message.group == GroupID(1), message.from.node == new,
                case .appendAccepted(let match, let session) = message.body
            else { return }
            message.body = .appendAccepted(match: min(match, earlier), session: session)
        }
        try Self.move(from: 2, in: rig, to: 3)
        rig.advance(milliseconds: 3000)
        let learner = try require(
            rig.status(1, group: 1)?.followers.first { $0.member.node == new })
        expect(learner.matchIndex == earlier && !learner.hasCurrentTerm)
        expect(rig.inspect(1)?.configuration.learners.map(\.node), equals: [new])
        rig.alters = { _, _ in }
        rig.advance(milliseconds: 3000)
        let voters = try require(rig.inspect(1)?.configuration.voters)
        expect(voters.map(\.node).contains(new))
    }

    @Test(
        "a leader hands over before it leaves, so that it learns what becomes of the writes that it has taken",
        arguments: [2, 4])
    func leavingLeader(count: Int) throws {
        let rig = try ClusterRig(count: count, spareCount: 1)
        var hasLeftAsLeader = false
        rig.delivers = { _, _, message in
            guard message.group == GroupID(1), case .append(let append) = message.body else {
                return true
            }
            for entry in append.entries where entry.kind == .configuration {
                var reader = ByteReader(entry.payload.array)
                let next = try? Configuration(reading: &reader)
                if next?.hasVote(message.from.replica) == false { hasLeftAsLeader = true }
            }
            return true
        }
        let client = rig.connect(0)
        expect(rig.run([["SET", "{b}", "x"]], on: client), equals: "+OK\r\n")
        try Self.move(from: 0, in: rig, to: count - 1)
        rig.advance(milliseconds: 5000)
        let leader = try require(rig.leader(of: 1))
        let voters = try require(rig.inspect(leader)?.configuration.voters.map(\.node))
        expect(voters, equals: (1..<count).map(ClusterRig.nodeID))
        expect(leader != 0 && !hasLeftAsLeader)
    }

    @Test("a node that has handed a shard over sends clients to its leader", arguments: [0, 2])
    func handedOver(node: Int) throws {
        let rig = try ClusterRig(count: 4, spareCount: 1)
        rig.link()
        try Self.move(from: node, in: rig, to: 3)
        // The others don't talk to this replica any more.
        rig.advance(milliseconds: 10_000)
        let client = rig.connect(node)
        let plainClient = rig.connect(node, .plain)
        func check(_ leader: Int) {
            expect(
                rig.run([["GET", "{b}"]], on: client), equals: "-MOVED 3300 node\(leader):7000\r\n")
            expect(rig.run([["CLUSTER", "SLOTS"]], on: client).contains("node\(leader)\r\n"))
            expect(rig.run([["SET", "{b}", "\(leader)"]], on: plainClient), equals: "+OK\r\n")
        }
        let first = try require(rig.leader(of: 1))
        check(first)
        // Somebody else leads now, and this node's control plane has heard of it.
        rig.lead(first == 1 ? 3 : 1)
        let second = try require(rig.leader(of: 1))
        let term = try require(rig.inspect(second)?.term)
        rig.tell(
            node,
            .leaderHints([
                LeaderHint(group: GroupID(1), term: term, leader: ClusterRig.nodeID(second))
            ]))
        check(second)
        let target = try require(rig.inspect(second)?.configuration.voters)
        rig.propose(.confirmReplicas(GroupID(1), target.map(\.replica)))
        // Until the node has heard that the metadata says so.
        rig.advance(milliseconds: 500)
        check(second)
        rig.tell(node, .dropReplica(GroupID(1), try require(rig.inspect(node)?.replica)))
        expectNil(rig.inspect(node))
        check(second)
    }

    @Test("a cancelled move that had superseded a rebuild has the replica rebuilt again")
    func abandonedRebuild() throws {
        let rig = try ClusterRig(count: 4, spareCount: 1)
        rig.link()
        let shard = GroupID(1)
        let original = try require(rig.inspect(2)?.replica)
        rig.delivers = { _, to, message in to < 2 || message.group != shard }
        rig.propose(.moveReplica(shard, leaving: original, to: ClusterRig.nodeID(2)))
        rig.advance(milliseconds: 300)
        let rebuilt = try require(rig.inspect(2)?.replica)
        rig.propose(.moveReplica(shard, leaving: rebuilt, to: ClusterRig.nodeID(3)))
        rig.advance(milliseconds: 2000)
        rig.tell(2, .dropReplica(shard, rebuilt))
        rig.advance(milliseconds: 1500)
        expect(rebuilt != original && rig.inspect(2) == nil && rig.quarantines(2).isEmpty)
        rig.propose(.cancelMove(shard, coming: try require(rig.inspect(3)?.replica)))
        rig.advance(milliseconds: 1500)
        expect(rig.quarantines(2), equals: [original])
    }

    @Test("a leader survives a plan that reuses a voter's ID, as after a forced recovery")
    func reusedID() throws {
        let rig = try ClusterRig(count: 5, spareCount: 2)
        var recovered = rig.metadata(0)
        let leaving = try require(rig.inspect(2)?.replica)
        try Self.move(from: 2, in: rig, to: 3)
        rig.advance(milliseconds: 2000)
        let moved = try require(rig.inspect(0)?.configuration)
        _ = recovered.apply(.moveReplica(GroupID(1), leaving: leaving, to: ClusterRig.nodeID(4)))
        rig.tell(0, .metadata(recovered))
        let reused = try require(
            rig.metadata(0).shards[GroupID(1)]?.replica(on: ClusterRig.nodeID(4)))
        rig.advance(milliseconds: 500)
        expect(moved.hasVote(reused) && rig.inspect(0)?.configuration == moved)
    }

    @Test("a replica that a leader talks to is not dropped")
    func heardReplica() throws {
        let rig = try ClusterRig()
        rig.advance(milliseconds: 5000)
        for node in 0..<3 {
            rig.tell(node, .dropReplica(GroupID(1), try require(rig.inspect(node)?.replica)))
            expect(rig.inspect(node) != nil)
        }
    }

    @Test(
        "a move that is taken back when the shard has done it is undone, and no replica is lost for it"
    )
    func lateCancellation() throws {
        let rig = try ClusterRig(count: 4, spareCount: 1)
        let before = try require(rig.inspect(0)?.configuration)
        try Self.move(from: 2, in: rig, to: 3)
        rig.advance(milliseconds: 2000)
        let coming = try require(rig.inspect(3)?.replica)
        expect(rig.inspect(0)?.configuration.hasVote(coming), equals: true)
        rig.propose(.cancelMove(GroupID(1), coming: coming))
        rig.advance(milliseconds: 2000)
        expect(rig.inspect(0)?.configuration == before && rig.inspect(3)?.replica == coming)
    }

    @Test("a leader whose directory is older than its shard's members takes no move back")
    func staleLeader() throws {
        let rig = try ClusterRig(count: 4, spareCount: 1)
        rig.delivers = { _, to, message in to != 1 || message.group != .metadata }
        try Self.move(from: 2, in: rig, to: 3)
        rig.advance(milliseconds: 2000)
        let moved = try require(rig.inspect(0)?.configuration)
        expect(moved.voters.contains { $0.node == ClusterRig.nodeID(3) })
        rig.lead(1)
        rig.advance(milliseconds: 2000)
        expect(rig.leader(of: 1) == 1 && rig.inspect(1)?.configuration == moved)
    }
}
