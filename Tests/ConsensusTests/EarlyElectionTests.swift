import Consensus
import Expectations
import Primitives
import Testing

@Suite("A leader that refuses connections is replaced early") struct EarlyElectionTests {
    /// Replica 1 leads, and its last heartbeat has just been answered.
    private static func led(count: Int = 3, fault: RaftFault? = nil) -> ScriptCluster {
        var settings = RaftSettings.withLeases
        settings.fault = fault
        var cluster = ScriptCluster(count: count, settings: settings)
        cluster.campaign(1)
        cluster.settle()
        cluster.run(500)
        return cluster
    }

    private static func hasLease(_ cluster: ScriptCluster) -> Bool {
        cluster.group(1).hasLease(now: cluster.replicas[0].now)
    }

    /// Isolates replica 1 until another one leads, and returns the milliseconds that this took.
    private static func failOver(_ cluster: inout ScriptCluster) -> Int {
        var elapsed = 0
        while elapsed < 2000,
            !cluster.replicas.dropFirst().contains(where: { $0.group?.role == .leader })
        {
            cluster.run(10, cut: [1])
            elapsed += 10
        }
        return elapsed
    }

    private static func heartbeat(to number: Int, promise: UInt16, _ cluster: inout ScriptCluster) {
        var message = RaftMessage(
            group: cluster.group(1).group, from: ScriptCluster.member(1),
            to: ScriptCluster.member(number), term: Term(1),
            body: .heartbeat(.init(commitIndex: .zero, clock: 0, round: 0)))
        message.promiseMilliseconds = promise
        cluster.receive(message)
    }

    @Test("in one term, as soon as its lease has ended", arguments: [3, 5])
    func afterLease(count: Int) {
        var cluster = Self.led(count: count)
        cluster.refuse(Array(2...count), by: 1)
        expect(Self.failOver(&cluster), equals: 110)
        expect(cluster.group(2).term == Term(2) && !Self.hasLease(cluster))
    }

    @Test("the planted bug elects a leader during the lease") func planted() {
        var cluster = Self.led(fault: .promiseWaived)
        cluster.refuse([2, 3], by: 1)
        _ = Self.failOver(&cluster)
        expect(Self.hasLease(cluster))
    }

    @Test("only by a majority that was refused itself", arguments: [[], [2], [3]])
    func minority(refused: [Int]) {
        var cluster = Self.led()
        cluster.refuse(refused, by: 1)
        cluster.refuse([2], by: 3)
        cluster.refuse([3], by: 2)
        expect(300...600 ~= Self.failOver(&cluster))
    }

    @Test("not if it is heard again") func heardAgain() {
        var cluster = Self.led()
        cluster.refuse([2, 3], by: 1)
        cluster.run(50)
        cluster.run(250, cut: [1])
        expect(cluster.group(2).term, equals: Term(1))
    }

    @Test("an older release's leader keeps the whole timeout") func olderLeader() {
        var cluster = Self.led()
        for number in [2, 3] { Self.heartbeat(to: number, promise: 0, &cluster) }
        cluster.refuse([2, 3], by: 1)
        expect(Self.failOver(&cluster), equals: 300)
    }

    @Test("a restarted voter waits for the whole timeout", arguments: [2, 3])
    func restarted(number: Int) {
        var cluster = Self.led()
        cluster.restart(number)
        Self.heartbeat(to: number, promise: 100, &cluster)
        cluster.refuse([2, 3], by: 1)
        expect(300...600 ~= Self.failOver(&cluster))
    }

    @Test("unequal promises split no vote", arguments: [2, 3], [120, 130, 140, 200])
    func unequalPromises(number: Int, promise: Int) {
        var cluster = Self.led()
        Self.heartbeat(to: number, promise: UInt16(promise), &cluster)
        Self.heartbeat(to: number, promise: 10, &cluster)
        cluster.refuse([2, 3], by: 1)
        expect(Self.failOver(&cluster), equals: promise)
    }

    @Test("the longest log wins without waiting for its turn", arguments: [2, 3])
    func longestLog(number: Int) {
        var cluster = Self.led()
        _ = cluster.propose(1, "x")
        cluster.settle(cut: [5 - number])
        cluster.refuse([2, 3], by: 1)
        expect(Self.failOver(&cluster), equals: 110)
        expect(cluster.group(number).role, equals: .leader)
    }

    @Test("a replica with a full disk only votes", arguments: [2, 3]) func fullDisk(number: Int) {
        var cluster = Self.led()
        cluster.fill(number)
        cluster.refuse([2, 3], by: 1)
        expect(Self.failOver(&cluster), atMost: 130)
        expect(cluster.group(number).role, equals: .follower)
    }

    @Test("short promises need no more heartbeats, and leave no gap in the lease") func idle() {
        var cluster = Self.led()
        var count = 0
        for _ in 0..<100 {
            cluster.tickAll(10)
            count += cluster.messages.count
            expect(Self.hasLease(cluster))
            cluster.settle()
        }
        expect(count, equals: 2 * 20)
    }

    @Test("promises grow while renewals are slow, and shrink without uncovering a lease")
    func slowRenewals() {
        var cluster = Self.led()
        for round in 0..<30 {
            cluster.tickAll(200)
            expect(round < 2 || Self.hasLease(cluster))
            cluster.settle()
        }
        for _ in 0..<450 {
            cluster.tickAll(10)
            for message in cluster.messages {
                let end = cluster.replicas[0].now.boot.advanced(
                    milliseconds: Int(message.promiseMilliseconds))
                expect(end, above: cluster.group(1).leaseEnd)
            }
            cluster.settle()
        }
        cluster.refuse([2, 3], by: 1)
        expect(Self.failOver(&cluster), equals: 110)
    }
}
