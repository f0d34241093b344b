import Expectations
import Primitives
import Testing

@testable import Consensus
@testable import Node
@testable import NodeProtocol
@testable import Sessions

/// Node 0 leads at first. Every command goes to a worker, and a node finishes one only when the test says so.
@Suite("Leadership avoids a replica with a backlog of long scripts") struct ApplyBacklogTests {
    private static let script = ["EVAL", "return redis.call('INCR', KEYS[1])", "1", "{b}n"]

    /// Commits three scripts, which only the nodes in `current` finish.
    private func cluster(current: [Int], featureVersion: UInt16 = FeatureVersion.newest) throws
        -> ClusterRig
    {
        let rig = try ClusterRig { _, settings in settings.inlineWork = 0 }
        rig.link(featureVersion: featureVersion)
        rig.holdsJobs = true
        for _ in 0..<3 {
            _ = rig.run([Self.script], on: rig.connect(0))
            run(rig, milliseconds: 200, working: current)
        }
        run(rig, milliseconds: 1200, working: current)
        return rig
    }

    private func run(_ rig: ClusterRig, milliseconds: Int, working nodes: [Int]) {
        for _ in 0..<milliseconds / 10 {
            rig.advance(milliseconds: 10)
            for node in nodes { rig.finishJobs(of: node) }
        }
    }

    /// Crashes node 0, and returns the milliseconds until another node leads.
    private func failOver(_ rig: ClusterRig, isRefused: Bool = true) -> Int {
        rig.crash(0)
        if isRefused { rig.refuseConnections(to: 0) }
        var elapsed = 0
        while rig.leader(of: 1) == nil, elapsed < 5000 {
            rig.advance(milliseconds: 10)
            elapsed += 10
        }
        return elapsed
    }

    @Test("the up-to-date follower wins", arguments: [1, 2], [false, true])
    func election(current: Int, isRefused: Bool) throws {
        let rig = try cluster(current: [0, current])
        expect(failOver(rig, isRefused: isRefused), atMost: (isRefused ? 150 : 600))
        expect(rig.leader(of: 1), equals: current)
    }

    @Test("a follower that alone has the whole log wins, and hands over")
    func longestLog() throws {
        let current = 1
        let rig = try cluster(current: [0, current])
        rig.delivers = { from, to, _ in from != 0 || to != current }
        _ = rig.run([["INCR", "{b}n"]], on: rig.connect(0))
        expect(failOver(rig) <= 200 && rig.leader(of: 1) == 3 - current)
        run(rig, milliseconds: 200, working: [current])
        expect(rig.leader(of: 1), equals: current)
        let client = rig.connect(current)
        let early = rig.run([["GET", "{b}n"]], on: client)
        run(rig, milliseconds: 100, working: [current])
        expect(early + rig.take(client), equals: "$1\r\n4\r\n")
    }

    @Test("a leader is elected, and stays, when all survivors have a backlog") func allBehind()
        throws
    {
        let rig = try cluster(current: [0])
        expect(failOver(rig), atMost: 1200)
        let term = rig.inspect(1)?.term
        rig.advance(milliseconds: 2000)
        expect(rig.inspect(1)?.term == term && rig.leader(of: 1) != nil)
    }

    @Test("a script that runs on all replicas delays no failover") func allBusy() throws {
        let rig = try cluster(current: [])
        expect((0..<3).allSatisfy { rig.status($0, group: 1)?.isBusy == true })
        expect(failOver(rig), atMost: 150)
    }

    @Test("a leader that gives way chooses the up-to-date follower", arguments: [1, 2])
    func successor(current: Int) throws {
        let rig = try cluster(current: [0, current])
        let behind = rig.status(0, group: 1)?.followers.filter(\.hasApplyBacklog).map(\.member.node)
        expect(behind, equals: [ClusterRig.nodeID(3 - current)])
        expect(rig.status(3 - current, group: 1)?.isBusy, equals: false, "or it would stay ready")
        rig.setDisk(of: 0, isHung: true)
        _ = rig.run([["INCR", "{b}n"]], on: rig.connect(0))
        for _ in 0..<1000 where rig.leader(of: 1) == 0 { rig.advance(milliseconds: 10) }
        expect(rig.leader(of: 1), equals: current)
    }

    @Test("a replica that was asked to lead doesn't hand back") func transferred() throws {
        let rig = try cluster(current: [0, 1])
        rig.tell(0, .transferLeadership(GroupID(1), to: ClusterRig.nodeID(2)))
        rig.advance(milliseconds: 1000)
        expect(rig.leader(of: 1), equals: 2)
    }

    @Test(
        "heartbeats carry the applied index from feature version 15",
        arguments: [14, 15] as [UInt16])
    func format(featureVersion: UInt16) throws {
        let rig = try cluster(current: [0, 1, 2], featureVersion: featureVersion)
        var stated: [RaftMessage] = []
        rig.alters = { _, message in if message.appliedIndex > .zero { stated.append(message) } }
        rig.advance(milliseconds: 100)
        expect(stated.isEmpty, equals: (featureVersion < 15))
        guard var message = stated.first else { return }
        var (long, short) = ([UInt8](), [UInt8]())
        message.encodeSized(into: &long)
        message.appliedIndex = .zero
        message.encodeSized(into: &short)
        expect(
            long.dropFirst(4).dropLast(8), equals: short.dropFirst(4), "older releases skip the end"
        )
    }

    @Test(
        "many cheap entries are no backlog, and few long ones are",
        arguments: [(5000, false), (1, true)])
    func estimate(countPerSample: Int, isLong: Bool) {
        var backlog = ApplyBacklog()
        let goal = LogIndex(1) + countPerSample + (isLong ? 10 : 10_000)
        backlog.note(applied: LogIndex(1), goal: goal, now: .zero)
        backlog.note(
            applied: LogIndex(1) + countPerSample, goal: goal,
            now: Instant.zero.advanced(milliseconds: 50))
        expect(backlog.isLong, equals: isLong)
        backlog.note(applied: goal, goal: goal, now: Instant.zero.advanced(milliseconds: 60))
        expect(!backlog.isLong)
    }
}
