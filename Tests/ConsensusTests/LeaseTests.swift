import Consensus
import Expectations
import Primitives
import Testing

@Suite("The lease rests on the followers' promises") struct LeaseTests {
    /// Replica 1 leads. Its own settings allow a lease of 2.7 s, and it requests promises of 105 ms.
    private static func led(adjust: (inout RaftSettings) -> Void = { _ in }) -> ScriptCluster {
        var settings = RaftSettings()
        settings.leaseMilliseconds = 2700
        adjust(&settings)
        var cluster = ScriptCluster(settings: settings)
        cluster.campaign(1)
        cluster.settle()
        return cluster
    }

    private static func leaseMilliseconds(_ cluster: ScriptCluster) -> Int {
        cluster.group(1).leaseEnd.milliseconds(since: cluster.replicas[0].now.boot)
    }

    @Test(
        "it is nine tenths of the promise, or of the shortest timeout where none is stated",
        arguments: [(Int.max, 94), (100, 90), (0, 45)])
    func length(promiseLimit: Int, expected: Int) {
        let cluster = Self.led { $0.promiseLimitMilliseconds = promiseLimit }
        expect(Self.leaseMilliseconds(cluster), equals: expected)
    }

    @Test("the planted bug uses the leader's own setting") func planted() {
        expect(Self.leaseMilliseconds(Self.led { $0.fault = .leaseIgnoresPromises }), equals: 2700)
    }

    @Test("voters that have promised nothing yet end it") func newVoters() {
        var cluster = ScriptCluster(count: 5, voters: [1, 2, 3], learners: [4, 5])
        cluster.campaign(1)
        cluster.run(200)
        cluster.run(100, cut: [4, 5])
        expect(cluster.read(1), equals: .now)
        let isBegun = cluster.configure(1, voters: [1, 4, 5], learners: [])
        expect(isBegun && !cluster.group(1).hasLease(now: cluster.replicas[0].now))
    }

    @Test("a leader with slow heartbeats keeps followers whose timeout is shorter") func pace() {
        var cluster = Self.led { $0.heartbeatMilliseconds = 1000 }
        cluster.run(3000)
        expect(cluster.leader == 1 && cluster.group(2).term == Term(1))
    }

    @Test("a late response of a newer term releases no promise") func lateResponse() {
        var cluster = Self.led()
        let bodies: [RaftMessage.Body] = [
            .appendAccepted(match: .zero, session: 0),
            .vote(.init(lastIndex: LogIndex(9), lastTerm: Term(1), isTransfer: false)),
        ]
        for body in bodies {
            cluster.receive(
                RaftMessage(
                    group: cluster.group(2).group, from: ScriptCluster.member(3),
                    to: ScriptCluster.member(2), term: Term(2), body: body))
        }
        cluster.persistAll()
        expect(cluster.replicas[1].disk.hardState, equals: HardState(term: Term(2)))
    }
}
