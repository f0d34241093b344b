import Commands
import Consensus
import Expectations
import Keyspace
import NodeProtocol
import Primitives
import RESP
import Testing
import Topology

@testable import Node
@testable import Replication
@testable import ShardState

@Suite("A transaction with shipped commands")
struct ShippedCommandTests {
    private let rig: ClusterRig
    private let client: ClusterRig.Client
    /// In the second shard, which node 1 leads. Node 0 leads the home shard.
    private let key = "cache:{a}"

    init() throws { try self.init(fault: nil) }

    private init(fault: NodeFault?) throws {
        rig = try ClusterRig { $1.fault = fault }
        rig.link()
        rig.lead(1, group: 2)
        let change = ParameterChange(
            node: ClusterRig.nodeID(0), mark: ParameterChangeMark(process: 1, number: 1),
            values: [ParameterValue(SpreadRules.parameter, "2 0 =cache:")])
        rig.propose(.setParameters(change))
        rig.advance(milliseconds: 1000)
        client = rig.connect(2, .plain)
    }

    private func machine(on node: Int, group: UInt32) throws -> StateMachine {
        try require(rig.withReplica(on: node, group: group) { $0.replicas.shards[$1].ownedMachine })
    }

    private func run(_ commands: [String]...) -> String {
        let first = rig.run(commands, on: client)
        rig.advance(milliseconds: 20)
        return first + rig.take(client)
    }

    /// Commits a transaction on the home shard, while the owner's log takes no entry after `prepare`.
    private func decideWithoutOwner(_ commands: [String]..., reply: String) throws {
        let follower = try machine(on: 2, group: 2)
        let leader = try machine(on: 1, group: 2)
        rig.delivers = { _, _, message in
            guard message.group == GroupID(2), case .append = message.body else { return true }
            return leader.ledger.isEmpty
        }
        let replies = rig.run([["MULTI"]] + commands + [["EXEC"]], on: client)
        rig.advance(milliseconds: 200)
        try require((replies + rig.take(client)).hasSuffix(reply))
        try require(!follower.ledger.isEmpty)
    }

    private func resumeOwner() {
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 3000)
    }

    @Test func theOwnerWritesAtTheTimeOfItsTrialRun() throws {
        expect(run(["SET", key, "1", "PX", "500"]), equals: "+OK\r\n")
        try decideWithoutOwner(
            ["INCR", key], ["PERSIST", key], ["INCR", "home"], reply: "*3\r\n:2\r\n:1\r\n:1\r\n")
        rig.advance(milliseconds: 1000)
        resumeOwner()
        expect(run(["GET", key]), equals: "$1\r\n2\r\n")
        expect(rig.stateHash(0, group: 2), equals: rig.stateHash(1, group: 2))
    }

    @Test func aRecentSnapshotMayHideAFlush() throws {
        let home = try machine(on: 0, group: 1)
        func readsThroughHome() -> Bool {
            let before = home.ledger.takenCount
            expect(run(["MULTI"], ["GET", key], ["GET", "home"], ["EXEC"]).hasSuffix("$-1\r\n"))
            return home.ledger.takenCount > before
        }
        expect(!readsThroughHome())
        try machine(on: 1, group: 2).setSnapshotTime(rig.now.wallMilliseconds)
        expect(readsThroughHome())
        rig.advance(milliseconds: 2100)
        expect(!readsThroughHome())
    }

    @Test func noReadSeesTheKeyBeforeItsCommit() throws {
        try decideWithoutOwner(["INCR", key], ["INCR", "home"], reply: "*2\r\n:1\r\n:1\r\n")
        expect(
            run(["MULTI"], ["GET", key], ["GET", "home"], ["EXEC"]),
            equals: "+OK\r\n+QUEUED\r\n+QUEUED\r\n")
        resumeOwner()
        expect(rig.take(client), equals: "*2\r\n$1\r\n1\r\n$1\r\n1\r\n")
    }

    @Test func aNewHomeLeaderFinishesTheCommit() throws {
        expect(try valueAfterFailover(), equals: "$1\r\n1\r\n")
        expect(
            try Self(fault: .decisionLostInFailover).valueAfterFailover(), equals: "$-1\r\n",
            "the scenario must depend on the new leader")
    }

    private func valueAfterFailover() throws -> String {
        try decideWithoutOwner(["INCR", key], ["INCR", "home"], reply: "*2\r\n:1\r\n:1\r\n")
        // The first `commit` is lost with both leaders.
        rig.crash(0)
        rig.crash(1)
        try rig.start(1)
        rig.delivers = { from, _, message in message.group != GroupID(2) || from != 1 }
        try rig.start(0)
        rig.link()
        rig.advance(milliseconds: 3000)
        resumeOwner()
        rig.advance(milliseconds: 6000)
        for group: UInt32 in [1, 2] { expect(try machine(on: 2, group: group).ledger.isEmpty) }
        return run(["GET", key])
    }

    @Test func aRecoveryBetweenDecisionAndCommitHasTheWholeTransaction() throws {
        try decideWithoutOwner(["SET", key, "v"], ["INCR", "home"], reply: "*2\r\n+OK\r\n:1\r\n")
        let owner = try machine(on: 2, group: 2)
        let settlement = LoanSettlement(home: try machine(on: 2, group: 1))
        let unsettled = try require(
            rig.withReplica(on: 2, group: 2) { core, _ in
                try? settlement.settle(owner: owner, index: LogIndex(99), &core.services.executor)
            } ?? nil)
        expect(unsettled.isEmpty)
        expect(owner.numberedDatabases[0].keyspace.keyCount, equals: 1)
    }

    @Test func aLoanOfAnExpiredKeyIsNoWrite() throws {
        let owner = try machine(on: 1, group: 2).numberedDatabases[0]
        _ = run(["SET", key, "1", "PX", "100"])
        let name = Array(key.utf8)
        for node in 0..<3 {
            let database = try machine(on: node, group: 2).numberedDatabases[0]
            database.keyspace.suspendExpiry(of: name.span)
        }
        rig.advance(milliseconds: 200)
        try require(owner.keyspace.keyCount == 1)
        expect(run(["WATCH", key]), equals: "+OK\r\n")
        let other = rig.connect(0, .plain)
        _ = rig.run([["EVAL", "return redis.call('GET', KEYS[1])", "2", key, "home"]], on: other)
        rig.advance(milliseconds: 500)
        expect(run(["MULTI"], ["INCR", key], ["EXEC"]), equals: "+OK\r\n+QUEUED\r\n*1\r\n:1\r\n")
    }

    @Test(
        "a read-only transaction's second round notices every change of a key",
        arguments: [
            ([], [], true), (["SET"], [], true), (["SET", "DEL"], [], true),
            ([], ["SET"], false), (["SET"], ["SET"], false), (["SET"], ["DEL"], false),
            ([], ["SET", "DEL"], false),
        ] as [([String], [String], Bool)])
    func validation(before: [String], between: [String], isValid: Bool) throws {
        func write(_ names: [String]) { for name in names { _ = run([name, key, key]) } }
        func execute(_ step: KeyLoanRequest) throws -> [UInt8]? {
            let (owner, words) = (try machine(on: 1, group: 2), step.words())
            let index = try require(rig.inspect(1, group: 2)).appliedIndex
            var context = ExecutionContext(
                now: .max / 2, index: index.rawValue, database: SpreadRules.database)
            var bytes: [UInt8] = []
            var frame = RequestFrame()
            var reply = ReplyWriter()
            bytes.append(request: words)
            _ = try RequestParser().parse(bytes.span, into: &frame)
            let isDone = rig.withReplica(on: 1, group: 2) { core, _ in
                (try? PartExecution(on: owner).run(
                    step.step, Request(bytes: bytes.span, frame: frame), &context,
                    &core.services.executor, into: &reply)) != nil
            }
            return isDone == true
                ? Array(reply.bytes.drop { $0 != UInt8(ascii: "\n") }.dropFirst().dropLast(2)) : nil
        }
        let names = [Array(key.utf8)]
        write(before)
        let votes = try PartVotes(
            decoding: try require(try execute(KeyLoanRequest(.peek, names: names))))
        write(between)
        var validation = votes.validation
        validation.names = names
        expect(try execute(validation) != nil, equals: isValid)
    }
}
