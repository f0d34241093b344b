import Consensus
import Expectations
import Primitives
import Testing

/// An operator gives up members that are gone for good.
@Suite("A group that has lost too many members") struct RecoveryTests {
    /// All replicas have `a` and `b`; replica 1 leads.
    private static func led(voters: [Int] = [1, 2, 3], learners: [Int] = []) -> ScriptCluster {
        var cluster = ScriptCluster(
            count: voters.count + learners.count, voters: voters, learners: learners)
        cluster.campaign(1)
        cluster.settle()
        for text in ["a", "b"] { _ = cluster.propose(1, text) }
        cluster.run(100)
        return cluster
    }

    private static func log(_ cluster: ScriptCluster, _ number: Int) -> [String] {
        let group = cluster.group(number)
        return (1...group.lastIndex.rawValue).compactMap { index in
            group.entry(at: LogIndex(index)).map {
                String(decoding: $0.payload.array, as: UTF8.self)
            }
        }
    }

    @Test("goes on after a power cut that one disk didn't survive, with the longest log")
    func lostDiskAfterPowerCut() throws {
        var cluster = Self.led()
        cluster.restart(1, losingAfter: LogIndex(2))
        cluster.restart(2, losingAfter: LogIndex(3))
        cluster.crash(3)
        cluster.run(3_000)
        expectNil(cluster.leader, "they can't know what replica 3 had")
        for number in 1...2 { cluster.goOn(number, without: [3]) }
        cluster.run(3_000)
        expect(cluster.leader, equals: 2)
        let proposed = cluster.propose(2, "c")
        let index = try require(proposed)
        cluster.run(200)
        expect(cluster.group(1).commitIndex, atLeast: index)
        expect(
            Self.log(cluster, 1).filter { ["a", "b", "c"].contains($0) }, equals: ["a", "b", "c"])
        expect(cluster.group(1).configuration.voters.map(\.replica.rawValue), equals: [1, 2])
        expect(!cluster.group(1).isAmnesiac)
    }

    @Test("reaches a member that has lost power, was removed and returns in the same term")
    func returningMember() throws {
        var cluster = ScriptCluster(count: 3)
        cluster.campaign(1)
        cluster.settle()
        cluster.restart(3, losingAfter: .zero)
        cluster.run(200)
        for learners in [[], [3]] {
            let isBegun = cluster.configure(1, voters: [1, 2], learners: learners)
            try require(isBegun)
            cluster.run(50)
        }
        let index = cluster.propose(1, "a")
        cluster.run(200)
        expect(cluster.group(1).term, equals: Term(1))
        expect(cluster.group(3).commitIndex, equals: try require(index))
    }

    @Test("goes on with the only copy that is left") func onlyCopy() throws {
        var cluster = Self.led()
        cluster.crash(1)
        cluster.crash(2)
        cluster.run(2_000)
        expectNil(cluster.leader)
        cluster.goOn(3, without: [1, 2])
        cluster.run(2_000)
        let proposed = cluster.propose(3, "c")
        let index = try require(proposed)
        cluster.run(100)
        expect(cluster.group(3).commitIndex, equals: index)
        // It is a group of one from here on, also after a restart.
        cluster.restart(3)
        cluster.run(1_000)
        expect(cluster.leader, equals: 3)
    }

    @Test("goes on with learners when no voter is left") func learners() throws {
        var cluster = Self.led(voters: [1, 2], learners: [3, 4])
        cluster.crash(1)
        cluster.crash(2)
        cluster.run(2_000)
        for number in 3...4 { cluster.goOn(number, without: [1, 2]) }
        cluster.run(2_000)
        let leader = try require(cluster.leader)
        let proposed = cluster.propose(leader, "c")
        let index = try require(proposed)
        cluster.run(200)
        expect(cluster.group(3).commitIndex >= index && cluster.group(4).commitIndex >= index)
    }

    @Test("elects a promoted learner only with the surviving voters") func promotedLearner() {
        var cluster = Self.led(learners: [4])
        cluster.crash(3)
        _ = cluster.propose(1, "c")
        cluster.run(100)
        for number in 1...2 { cluster.crash(number) }
        cluster.run(2_000)
        cluster.goOn(4, without: [1, 2], isPromoted: true)
        cluster.run(2_000)
        expectNil(cluster.leader)
        cluster.restart(3)
        cluster.run(3_000)
        expect(cluster.leader, equals: 4)
        expect(Self.log(cluster, 3).contains("c"))
        expect(cluster.group(3).configuration.voters.map(\.replica.rawValue), equals: [3, 4])
    }

    @Test("waits for every copy that isn't given up") func waitsForAll() {
        var cluster = Self.led(voters: [1, 2, 3, 4, 5])
        for number in 1...3 { cluster.crash(number) }
        cluster.run(1_000)
        for number in 4...5 { cluster.goOn(number, without: [1, 2]) }
        cluster.run(3_000)
        expectNil(cluster.leader, "replica 3 may have more")
        cluster.restart(3)
        cluster.run(1_000)
        expect(cluster.leader != nil)
    }

    @Test("forgets what it was told when its leader was only silent for a moment")
    func silentLeader() {
        var cluster = Self.led()
        // Past the time in which it would refuse its vote, and before it stands for election itself.
        cluster.tick(3, 310)
        expect(
            cluster.group(3).role == .follower && cluster.group(3).term == cluster.group(1).term)
        cluster.goOn(3, without: [1, 2])
        cluster.run(200)
        cluster.crash(1)
        cluster.crash(2)
        cluster.run(3_000)
        expectNil(cluster.leader, "one of three must not lead alone")
    }

    @Test("isn't changed while it has a leader") func ledGroup() {
        var cluster = Self.led()
        cluster.crash(3)
        for number in 1...2 { cluster.goOn(number, without: [3]) }
        cluster.run(2_000)
        expect(cluster.leader, equals: 1)
        expect(cluster.group(1).configuration.voters.count, equals: 3)
    }
}
