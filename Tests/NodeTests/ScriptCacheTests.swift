import Expectations
import Primitives
import Testing
import Topology

@testable import Node

/// Node 0 leads at first. Group 1 has `{b}` and the databases 0 to 7, group 2 has `{a}` and the others.
@Suite("Scripts sent by EVAL") struct ScriptCacheTests {
    /// Of `return 1`.
    private let sha = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"
    private let eval = ["EVAL", "return 1", "0"]
    private var evalsha: [String] { ["EVALSHA", sha, "0"] }
    private let one = ":1\r\n"
    private let noScript = "-NOSCRIPT No matching script. Please use EVAL.\r\n"
    private let rig: ClusterRig

    init() throws {
        rig = try ClusterRig(loops: 2) { _, settings in settings.limits.entryCacheByteCount = 4096 }
        rig.readsLog = { _ in nil }
        rig.link()
        rig.advance(milliseconds: 300)
    }

    /// Sends a pipeline on a new connection.
    private func ask(_ commands: [String]..., database: Int = 0, node: Int = 1, loop: Int = 0)
        -> String
    {
        let client = rig.connect(node, loop: loop, .plain)
        _ = rig.run([["SELECT", "\(database)"]], on: client)
        return rig.run(commands, on: client)
    }

    private func flush() { expect(ask(["SCRIPT", "FLUSH"], node: 2), equals: "+OK\r\n") }

    private func flood(_ numbers: Range<Int>, node: Int) {
        let client = rig.connect(node, .plain)
        _ = rig.run(
            [["SELECT", "9"]] + numbers.map { ["EVAL", "return -\($0)", "0"] }, on: client)
    }

    @Test(
        "a pipeline finds the script in another shard, in order", arguments: ["", "_RO"],
        [false, true])
    func pipeline(suffix: String, isFlushed: Bool) {
        if isFlushed { flush() }
        let replies = ask(
            ["EVAL" + suffix, "return 1", "0"], ["SELECT", "9"], ["INCRBY", "n", "5"],
            ["EVALSHA" + suffix, sha.uppercased(), "0"], ["INCR", "n"])
        expect(replies, equals: ":1\r\n+OK\r\n:5\r\n:1\r\n:6\r\n")
    }

    @Test("other loops and the cluster port know it", arguments: [false, true])
    func otherLoop(asksExists: Bool) {
        expect(ask(eval, node: 0), equals: one)
        let request = asksExists ? ["SCRIPT", "EXISTS", sha, "x"] : ["EVALSHA", sha, "1", "{a}"]
        expect(
            rig.run([request], on: rig.connect(0, loop: 1)),
            equals: (asksExists ? "*2\r\n:1\r\n:0\r\n" : one))
    }

    @Test("a transaction runs whole, once, and is counted as the client sent it") func transaction()
    {
        expect(ask(eval, node: 0), equals: one)
        for _ in 0..<2 {
            let replies = ask(
                ["MULTI"], ["ONCE", "o", "PX", "9000"], ["INCR", "n"], evalsha, ["EXEC"],
                database: 9, node: 0)
            expect(replies.hasSuffix("*3\r\n+OK\r\n:1\r\n:1\r\n"))
        }
        let info = ask(["INFO", "commandstats"], node: 0)
        expect(info.contains("cmdstat_eval:calls=1,") && info.contains("cmdstat_evalsha:calls=1,"))
        expect(!info.contains("cmdstat_script"))
    }

    @Test("a transaction knows its own scripts", arguments: ["EVAL", "EVAL_RO"])
    func ownScript(name: String) {
        flush()
        expect(
            ask(["MULTI"], [name, "return 1", "0"], evalsha, ["EXEC"]).hasSuffix(
                "*2\r\n" + one + one))
    }

    @Test(
        "a flush through another node holds until the next EVAL", arguments: [0, 1500],
        ["EVAL", "EVAL_RO"])
    func flushed(pause: Int, name: String) {
        for isUsed in [false, true, true] {
            expect(ask([name, "return 1", "0"]), equals: one)
            if isUsed { expect(ask(evalsha, database: 9, loop: 1), equals: one) }
            flush()
            rig.advance(milliseconds: pause)
            expect(
                ask(evalsha, ["SCRIPT", "EXISTS", sha], database: 9, loop: 1),
                equals: noScript
                    + "*1\r\n:0\r\n")
        }
    }

    @Test("a snapshot keeps the time of a flush") func snapshot() {
        rig.delivers = { from, to, _ in from != 2 && to != 2 }
        expect(ask(eval, ["SCRIPT", "FLUSH"]), equals: one + "+OK\r\n")
        for _ in 0..<12 { _ = ask(["SET", "k", String(repeating: "v", count: 2000)], database: 9) }
        rig.advance(milliseconds: 100)
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 1000)
        expect(rig.counters(2).snapshotsInstalled, atLeast: 1)
        rig.lead(2, group: 2)
        rig.advance(milliseconds: 300)
        expect(ask(evalsha, database: 9), equals: noScript)
        expect(rig.stateHash(2, group: 2), equals: rig.stateHash(0, group: 2))
    }

    @Test("a script that doesn't compile stays unknown") func invalid() {
        let sha = "11f6ad8ec52a2984abaafd7c3b516503785c2072"
        expect(ask(["EVAL", "x", "0"]).hasPrefix("-ERR"))
        expect(
            ask(["EVALSHA", sha, "0"], ["SCRIPT", "EXISTS", sha], database: 9),
            equals: noScript
                + "*1\r\n:0\r\n")
    }

    @Test("the text enters a shard's log once") func loggedOnce() {
        let read = ["EVALSHA_RO", sha, "0"]
        expect(ask(eval) == one && ask(read, database: 9) == one)
        let index = rig.inspect(0, group: 2)?.appliedIndex
        for loop in [0, 1] {
            expect(ask(eval) == one && ask(read, database: 9, loop: loop) == one)
        }
        expect(rig.inspect(0, group: 2)?.appliedIndex, equals: index)
    }

    @Test("a script in use survives endless others, and an unused one is evicted") func eviction() {
        expect(ask(eval), equals: one)
        for round in 0..<6 {
            flood(round * 100..<round * 100 + 100, node: 1)
            expect(ask(["EVALSHA_RO", sha, "0"], database: 9), equals: one)
        }
        flood(600..<1101, node: 1)
        expect(ask(evalsha, database: 9), equals: noScript)
    }

    @Test("a script that another node's clients have evicted is delivered again") func expiry() {
        expect(ask(eval) == one && ask(evalsha, database: 9) == one)
        flood(0..<501, node: 2)
        rig.advance(milliseconds: 30_000)
        expect(ask(evalsha, database: 9), equals: one)
    }

    @Test("a delivery outlasts a failover") func failover() {
        let client = rig.connect(1, .plain)
        _ = rig.run([["EVAL_RO", "return 1", "0"], ["SELECT", "9"]], on: client)
        rig.crash(0)
        expect(rig.run([evalsha], on: client), equals: "")
        rig.unlink(0)
        rig.advance(milliseconds: 4000)
        expect(rig.take(client), equals: one)
    }

    @Test("below level 11 nothing is delivered, and a flush leaves no trace")
    func formerFeatureVersion()
        throws
    {
        let rig = try ClusterRig()
        rig.link(featureVersion: FeatureVersion.longCommands - 1)
        rig.advance(milliseconds: 300)
        let client = rig.connect(1, .plain)
        expect(
            rig.run([eval, ["SELECT", "9"], evalsha], on: client),
            equals: one + "+OK\r\n" + noScript)
        let hash = rig.stateHash(0, group: 2)
        expect(rig.run([["SCRIPT", "FLUSH"]], on: client), equals: "+OK\r\n")
        expect(rig.stateHash(0, group: 2), equals: hash)
    }

    @Test("both halves of a split shard get the script") func split() {
        expect(ask(eval, database: 9), equals: one)
        rig.propose(.splitShard(GroupID(1), at: SlotID(4096)))
        rig.advance(milliseconds: 300)
        expect(ask(evalsha) == one && ask(evalsha, database: 5) == one)
    }
}

/// Group 1 is the home shard, and group 2 owns `cache:{a}`.
@Suite("Scripts sent by EVAL, on spread keys") struct SpreadScriptCacheTests {
    private let text = "return redis.call('INCR', ARGV[1])"
    private let sha = "fc56eebe797852ac389871f6a61eeea74e8f6f3d"
    private let key = "cache:{a}"
    private let rig: ClusterRig

    init() throws {
        rig = try ClusterRig()
        rig.link()
        rig.advance(milliseconds: 300)
        let change = ParameterChange(
            node: ClusterRig.nodeID(0), mark: ParameterChangeMark(process: 1, number: 1),
            values: [ParameterValue(SpreadRules.parameter, "2 0 =cache:")])
        rig.propose(.setParameters(change))
        rig.advance(milliseconds: 300)
    }

    private func ask(_ commands: [String]..., node: Int = 1) -> String {
        let client = rig.connect(node, .plain)
        let replies = rig.run(commands, on: client)
        rig.advance(milliseconds: 300)
        return replies + rig.take(client)
    }

    private func increment(_ name: String) -> [String] { ["EVALSHA", sha, "1", key, name] }

    private func cutOffHomeShard() {
        rig.delivers = { _, _, message in message.group != GroupID(1) }
        rig.advance(milliseconds: 3000)
    }

    @Test("scripts and functions of another shard don't need the home shard") func homeIsDown() {
        let library =
            "#!lua name=l\nredis.register_function('f', function(_, ARGV) \(text) end)"
        expect(ask(["FUNCTION", "LOAD", library]), equals: "$1\r\nl\r\n")
        expect(ask(["EVAL", text, "1", key, key]), equals: ":1\r\n")
        cutOffHomeShard()
        expect(ask(increment(key)), equals: ":2\r\n")
        expect(ask(["MULTI"], increment(key), ["EXEC"]), equals: "+OK\r\n+QUEUED\r\n*1\r\n:3\r\n")
        expect(ask(["FCALL", "f", "1", key, key]), equals: ":4\r\n")
    }

    @Test(
        "a detour delivers the script, also just after a flush", arguments: [0, 1], [false, true])
    func detour(node: Int, isQueued: Bool) {
        expect(ask(["SCRIPT", "FLUSH"]), equals: "+OK\r\n")
        expect(ask(["EVAL", text, "1", key, key], node: node), equals: ":1\r\n")
        if isQueued {
            expect(
                ask(["MULTI"], ["INCR", key], increment("home"), ["EXEC"], node: node),
                equals: "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:2\r\n:1\r\n")
        } else {
            expect(ask(increment("home"), increment(key), node: node), equals: ":1\r\n:2\r\n")
        }
    }

    @Test("a detour waits for the home shard's election") func detourDuringElection() {
        expect(ask(["EVAL", text, "1", key, key]), equals: ":1\r\n")
        cutOffHomeShard()
        let client = rig.connect(1, .plain)
        expect(rig.run([increment("home")], on: client), equals: "")
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 4000)
        expect(rig.take(client), equals: ":1\r\n")
    }

    @Test("a detour revives no flushed script") func flushed() {
        expect(ask(["EVAL", text, "1", key, key], increment(key)), equals: ":1\r\n:2\r\n")
        expect(ask(["SCRIPT", "FLUSH"], node: 2), equals: "+OK\r\n")
        expect(
            ask(["EVAL", "return redis.call('INCR', 'home')", "1", key], increment(key)),
            equals: ":1\r\n-NOSCRIPT No matching script. Please use EVAL.\r\n")
    }
}
