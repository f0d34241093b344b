import Commands
import Consensus
import Expectations
import NodeProtocol
import Primitives
import Testing
import Topology

@testable import Keyspace
@testable import Node
@testable import Replication
@testable import ShardState

/// Node 0 leads the home shard, group 1. Node 1 leads group 2, which has the hash slot of `{a}`.
@Suite("A loan of a large value")
struct SlicedLoanTests {
    private static let memberCount = 400
    private static let large = "cache:{a}large"
    private static let script = [
        "EVAL", "redis.call('ZADD', KEYS[1], -1, 'new') return redis.call('INCR', KEYS[2])", "2",
        large, "runs",
    ]
    private static let smallScript = [
        "EVAL", "return redis.call('INCR', KEYS[1])", "2", "cache:{a}small", "other",
    ]

    private let rig: ClusterRig
    private let client: ClusterRig.Client

    init() throws {
        // Five members in a slice.
        rig = try ClusterRig { $1.loanSliceWork = 7000...7000 }
        rig.link()
        rig.lead(1, group: 2)
        let change = ParameterChange(
            node: ClusterRig.nodeID(0), mark: ParameterChangeMark(process: 1, number: 1),
            values: [ParameterValue(SpreadRules.parameter, "2 0 =cache:")])
        rig.propose(.setParameters(change))
        rig.advance(milliseconds: 1000)
        client = rig.connect(2, .plain)
        let members = (0..<Self.memberCount).flatMap { ["\($0)", "member \($0)"] }
        try require(ask(["ZADD", Self.large] + members) == ":\(Self.memberCount)\r\n")
    }

    private func ask(_ words: [String]) -> String {
        let other = rig.connect(2, .plain)
        let first = rig.run([words], on: other)
        rig.advance(milliseconds: 100)
        return first + rig.take(other)
    }

    private func machine(on node: Int, group: UInt32) -> StateMachine? {
        rig.withReplica(on: node, group: group) { $0.replicas.shards[$1].ownedMachine }
    }

    private func stagedCount(on node: Int, group: UInt32) -> Int {
        guard let staged = machine(on: node, group: group)?.ledger.staged else { return 0 }
        var (walk, count) = (StagedValues.Walk(staged), 0)
        while walk.nextBlock() != nil { count += 1 }
        return count
    }

    /// Starts the script, and cuts `group` off once its leader has staged ten slices.
    private func stall(_ group: UInt32) throws {
        let leader = Int(group) - 1
        rig.delivers = { _, _, message in
            message.group != GroupID(group) || stagedCount(on: leader, group: group) < 10
        }
        rig.receive([Self.script], on: client)
        rig.advance(milliseconds: 100)
        try require(stagedCount(on: leader, group: group) == 10)
        rig.delivers = { _, _, _ in true }
    }

    private func expectOneRun(nodes: [Int] = [0, 1, 2]) {
        expect(ask(["ZCARD", Self.large]), equals: ":\(Self.memberCount + 1)\r\n")
        expect(ask(["ZRANK", Self.large, "member 399"]), equals: ":400\r\n")
        expect(ask(["GET", "runs"]), equals: "$1\r\n1\r\n")
        for group: UInt32 in [1, 2] {
            expect(Set(nodes.map { rig.stateHash($0, group: group) }).count, equals: 1)
            for node in nodes {
                expect(machine(on: node, group: group)?.ledger.isEmpty, equals: true)
                expect(stagedCount(on: node, group: group), equals: 0)
            }
        }
    }

    @Test("a recurring job that a clock step skips comes once, also if its stream was lent")
    func clockStep() throws {
        let (stream, day) = ("cache:{a}jobs", 86_400_000)
        let time = Int(ask(["TIME"]).split(separator: "\r\n")[2]) ?? 0
        let offset = (time * 1000 + 1_800_000) % day
        _ = ask(["STREAM.EVERY", stream, "daily", "\(day)", "OFFSET", "\(offset)", "*", "n", "1"])
        rig.delivers = { _, _, message in
            message.group != GroupID(1) || machine(on: 1, group: 2)?.ledger.isEmpty != false
        }
        rig.receive([["EVAL", "return redis.call('INCR', KEYS[2])", "2", stream, "n"]], on: client)
        rig.advance(milliseconds: 100)
        try require(machine(on: 1, group: 2)?.ledger.isEmpty == false)
        for node in 0..<3 { rig.tell(node, .clockError(-3_600_000)) }
        rig.advance(milliseconds: 5000)
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 10_000)
        expect(ask(["XLEN", stream]), equals: ":1\r\n")
    }

    /// Sends `request` once `group` has staged ten slices, and returns how many it has when the reply arrives.
    private func stagedCount(
        in group: UInt32, whenAnswering request: [String], after earlier: [String]? = nil
    ) -> Int {
        let (other, holder) = (rig.connect(2, .plain), rig.connect(2, .plain))
        var (isSent, countAtReply) = (false, 0)
        rig.delivers = { _, _, _ in
            let count = stagedCount(on: Int(group) - 1, group: group)
            if count >= 5, let earlier, countAtReply == 0, !isSent {
                rig.receive([earlier], on: holder)
                countAtReply = -1
            }
            if count >= 10, !isSent {
                isSent = true
                rig.receive([request], on: other)
            }
            if rig.take(other) == ":1\r\n" { countAtReply = count }
            return true
        }
        _ = rig.run([Self.script], on: client)
        rig.advance(milliseconds: 500)
        return countAtReply
    }

    @Test("requests for other keys pass it in both directions", arguments: [1, 2] as [UInt32])
    func othersPass(group: UInt32) {
        let count = stagedCount(in: group, whenAnswering: Self.smallScript)
        expect((10..<30).contains(count), "answered after \(count) of 80 slices")
        expectOneRun()
    }

    @Test func aWaitingCommandOnAllKeysStopsNoOtherLoan() {
        let count = stagedCount(in: 1, whenAnswering: Self.smallScript, after: ["DBSIZE"])
        expect((10..<30).contains(count), "answered after \(count) of 80 slices")
        expectOneRun()
    }

    @Test func aRequestThatSharedItsLoanGoesAhead() {
        let other = rig.connect(0, .plain)
        var runsAtReply: Int?
        rig.delivers = { _, _, _ in
            if rig.take(other) == ":1\r\n" { runsAtReply = stagedCount(on: 0, group: 1) }
            return true
        }
        rig.receive([Self.script], on: rig.connect(0, .plain))
        rig.receive([Self.smallScript], on: other)
        rig.advance(milliseconds: 500)
        expect((1..<20).contains(runsAtReply ?? -1), "answered after \(runsAtReply ?? -1) slices")
        expectOneRun()
    }

    @Test(
        "it survives a new leader of either shard", arguments: [1, 2] as [UInt32],
        [1, 2] as [UInt32])
    func leaderChange(stalled: UInt32, changed: UInt32) throws {
        try stall(stalled)
        rig.lead(2, group: changed)
        rig.advance(milliseconds: 3000)
        expect(rig.take(client), equals: ":1\r\n")
        expectOneRun()
    }

    @Test("a replica continues from a snapshot with staged slices", arguments: [1, 2] as [UInt32])
    func snapshot(group: UInt32) throws {
        try stall(group)
        let leader = try require(machine(on: Int(group) - 1, group: group))
        var (writer, index) = (SnapshotFileWriter(), LogIndex(1))
        var file = writer.header(index: index, featureVersion: leader.featureVersion)
        file += writer.block(leader.beginSnapshot())
        while !leader.continueSnapshot(byteBudget: 1000) {}
        for block in leader.takeSnapshotBlocks() { file += writer.block(block) }
        file += writer.end()
        let reader = SnapshotFileReader(
            kind: .shard, index: index, hashSecret: leader.keyspace.hashSecret)
        try reader.read(file[...])
        let before = leader.stateHash()
        leader.install(reader)
        expect(leader.stateHash(), equals: before)
        expect(stagedCount(on: Int(group) - 1, group: group), equals: 10)
        rig.advance(milliseconds: 3000)
        expect(rig.take(client), equals: ":1\r\n")
        expectOneRun()
    }

    /// Lets one slice pass every 200 ms.
    private func runSlowly(milliseconds: Int) {
        for _ in 0..<milliseconds / 200 {
            let before = stagedCount(on: 0, group: 1)
            rig.busyWALs = []
            rig.delivers = { _, _, _ in
                if stagedCount(on: 0, group: 1) != before { rig.busyWALs = [0, 1, 2] }
                return true
            }
            rig.advance(milliseconds: 200)
        }
        (rig.busyWALs, rig.delivers) = ([], { _, _, _ in true })
    }

    @Test(
        "requests that need the value outwait their timeout",
        arguments: [
            [["DBSIZE"]], [["ZCARD", large]],
            [["MULTI"], ["ZCARD", large], ["GET", "a"], ["EXEC"]],
        ])
    func patience(requests: [[String]]) throws {
        let other = rig.connect(2, .plain)
        rig.receive([Self.script], on: client)
        runSlowly(milliseconds: 2000)
        rig.receive(requests, on: other)
        runSlowly(milliseconds: 8000)
        try require(machine(on: 1, group: 2)?.ledger.isEmpty == false)
        rig.advance(milliseconds: 1000)
        let replies = rig.take(other)
        expect(!replies.contains("CLUSTERDOWN") && replies.contains(":"), "\(replies)")
        expectOneRun()
    }

    @Test func theHomeShardDropsTheSlicesOfAFailedLoan() throws {
        try stall(1)
        rig.crash(1)
        rig.advance(milliseconds: 10_000)
        expect(stagedCount(on: 0, group: 1), equals: 0)
        expect(ask(Self.script.dropLast() + ["later"]), equals: ":1\r\n")
    }
}
