import Consensus
import Expectations
import Primitives
import Testing

@Suite("An idle group sleeps") struct SleepTests {
    /// Replica 1 leads, and `willing` allow sleep.
    private static func idle(willing: [Int] = [1, 2, 3], fault: RaftFault? = nil) -> ScriptCluster {
        var settings = RaftSettings.withLeases
        settings.fault = fault
        var cluster = ScriptCluster(count: 3, settings: settings)
        cluster.campaign(1)
        cluster.settle()
        cluster.run(200)
        for number in willing { cluster.allowSleep(number) }
        cluster.run(200)
        _ = cluster.takeLines()
        return cluster
    }

    private static func sleepers(_ cluster: ScriptCluster) -> [Int] {
        (1...3).filter { cluster.group($0).isAsleep }
    }

    @Test("without messages or elections") func silent() {
        var cluster = Self.idle()
        cluster.run(5_000)
        expect(cluster.takeLines().isEmpty)
        expect(Self.sleepers(cluster) == [1, 2, 3] && cluster.leader == 1)
    }

    @Test("only if every replica is willing", arguments: [[1, 2], [2, 3]])
    func unwilling(willing: [Int]) {
        expect(Self.sleepers(Self.idle(willing: willing)).isEmpty)
    }

    @Test("until a write, which commits") func write() {
        var cluster = Self.idle()
        cluster.run(1_000)
        let index = cluster.propose(1, "a")
        cluster.settle()
        expect(Self.sleepers(cluster).isEmpty && cluster.group(1).commitIndex == index)
    }

    @Test("and gives up its lease", arguments: [nil, RaftFault.wakingRenewsLease])
    func lease(fault: RaftFault?) {
        var cluster = Self.idle(fault: fault)
        cluster.run(1_000)
        expect((cluster.read(1) == .now), equals: (fault != nil))
        cluster.settle()
        expect(cluster.read(1), equals: .now)
    }

    @Test("without lengthening the promises that follow") func promises() {
        var cluster = Self.idle()
        cluster.run(5_000)
        _ = cluster.propose(1, "a")
        cluster.run(200)
        let now = cluster.replicas[0].now.boot
        expect(1...120 ~= cluster.group(1).leaseEnd.milliseconds(since: now))
    }

    @Test("and elects a leader one timeout after the old one was last heard") func failover() {
        var cluster = Self.idle()
        cluster.run(1_000)
        let heardAt = cluster.replicas.map(\.now.boot)
        cluster.run(180, cut: [1])
        for number in [2, 3] { cluster.wake(number, heardAt: heardAt[number - 1]) }
        cluster.run(110, cut: [1])
        expect([2, 3].allSatisfy { cluster.group($0).role == .follower })
        cluster.run(320, cut: [1])
        expect([2, 3].contains { cluster.group($0).role == .leader })
    }

    @Test("and a follower that has lost track of it deposes nobody") func restartedFollower() {
        var cluster = Self.idle()
        cluster.crash(3)
        cluster.restart(3)
        cluster.run(1_000)
        expect(cluster.leader == 1 && cluster.group(3).leader == ScriptCluster.member(1))
        expect(cluster.group(1).term, equals: Term(1))
    }

    @Test("and a voter that missed its waking doesn't move the clock ahead") func drift() {
        var cluster = Self.idle()
        // Replica 3's clock gains a second in twenty.
        cluster.run(20_000)
        cluster.tick(3, 1_000)
        _ = cluster.propose(1, "a")
        cluster.settle(cut: [3])
        cluster.wake(3, heardAt: .zero)
        cluster.run(1_500, cut: [1])
        expect(cluster.group(2).role, equals: .leader)
        let stamps = [1, 2].map { cluster.group($0).stamp(now: cluster.replicas[$0 - 1].now) }
        expect(stamps[1] - stamps[0], below: 50)
    }
}
