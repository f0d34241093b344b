import Expectations
import Primitives
import Testing
import Topology

@testable import Node
@testable import NodeProtocol

/// Node 0 leads at first.
@Suite("Scripts and functions") struct ScriptTests {
    private static let library = """
        #!lua name=counting
        local calls = 0
        redis.register_function('count', function(keys)
          calls = calls + 1
          return redis.call('INCRBY', keys[1], calls)
        end)
        """
    /// Of `return 1`.
    private static let one = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"

    private func rig(
        featureVersion: UInt16 = FeatureVersion.newest,
        _ adjust: @escaping (Int, inout LoopSettings) -> Void = { _, _ in }
    ) throws
        -> ClusterRig
    {
        let rig = try ClusterRig(adjust: adjust)
        rig.link(featureVersion: featureVersion)
        rig.advance(milliseconds: 300)
        return rig
    }

    private func ask(_ rig: ClusterRig, _ words: String..., node: Int = 0) -> String {
        rig.run([words], on: rig.connect(node, .plain))
    }

    private func expectEqualStates(_ rig: ClusterRig) {
        rig.advance(milliseconds: 1000)
        for group: UInt32 in [1, 2] {
            let hashes = (0..<3).map { rig.stateHash($0, group: group) }
            expect(hashes[0] != nil && hashes.allSatisfy { $0 == hashes[0] }, "group \(group)")
        }
    }

    private func set(_ name: String, to value: String, on rig: ClusterRig) {
        let change = ParameterChange(
            node: ClusterRig.nodeID(0), mark: ParameterChangeMark(process: 1, number: 1),
            values: [ParameterValue(name, value)])
        rig.propose(.setParameters(change))
    }

    @Test(
        "below level 11 all replicas end a script where the leader's limit says, and keep what it has written"
    )
    func limit() throws {
        let rig = try rig(featureVersion: FeatureVersion.longCommands - 1)
        // Node 2 runs it before it hears of the limit.
        rig.delivers = { _, to, message in to != 2 || message.group != .metadata }
        set("script-work-limit", to: "20000", on: rig)
        let reply = ask(rig, "EVAL", "while true do redis.call('INCR', 'n') end", "0")
        expect(reply.hasPrefix("-ERR the script was ended when it had done 20000 units"))
        expect(ask(rig, "EVAL", "return redis.call('GET', 'n') + 0 > 50", "0"), equals: ":1\r\n")
        expectEqualStates(rig)
    }

    @Test("followers do a script's reads too, whatever their limit for replies is")
    func reads() throws {
        let rig = try rig { node, settings in if node == 2 { settings.replyByteCount = 100 } }
        _ = ask(rig, "SET", "a", String(repeating: "x", count: 1000))
        let script =
            "redis.call('SET', 'b', redis.call('GET', 'a') .. redis.call('TIME')[2] .. math.random())"
        expect(ask(rig, "EVAL", script, "0", node: 1), equals: "$-1\r\n")
        expectEqualStates(rig)
    }

    @Test("a replica that has read a snapshot knows the scripts, and walks keys in the same order")
    func snapshot() throws {
        let rig = try rig { _, settings in settings.limits.entryCacheByteCount = 4096 }
        rig.readsLog = { _ in nil }
        rig.delivers = { from, to, _ in from != 2 && to != 2 }
        expect(ask(rig, "SCRIPT", "LOAD", "return 1"), equals: "$40\r\n\(Self.one)\r\n")
        expect(ask(rig, "FUNCTION", "LOAD", Self.library), equals: "$8\r\ncounting\r\n")
        let fill = """
            for i = 1, 600 do redis.call('SET', 'k' .. i, ARGV[1]) redis.call('HSET', 'h', i, i) end
            for i = 1, 590 do redis.call('DEL', 'k' .. i) redis.call('HDEL', 'h', i) end
            """
        for _ in 0..<12 { _ = ask(rig, "EVAL", fill, "0", String(repeating: "v", count: 2000)) }
        rig.advance(milliseconds: 100)
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 1000)
        expect(rig.counters(2).snapshotsInstalled, atLeast: 1)
        let walk = """
            redis.call('SET', 'seen', cjson.encode{redis.call('KEYS', '*'), redis.call('SCAN', 0),
              redis.call('HSCAN', 'h', 0, 'COUNT', 2), redis.call('RANDOMKEY')})
            """
        expect(ask(rig, "EVAL", walk, "0"), equals: "$-1\r\n")
        expect(ask(rig, "EVALSHA", Self.one, "0"), equals: ":1\r\n")
        // A library's own variables begin anew.
        expect(ask(rig, "FCALL", "count", "1", "n"), equals: ":1\r\n")
        expect(ask(rig, "FCALL", "count", "1", "n"), equals: ":2\r\n")
        expectEqualStates(rig)
    }

    @Test("replicas whose tables differ draw the same fields, in scripts and after ONCE")
    func draws() throws {
        let rig = try rig { _, settings in settings.limits.entryCacheByteCount = 4096 }
        rig.readsLog = { _ in nil }
        rig.delivers = { from, to, _ in from != 2 && to != 2 }
        let fill = """
            for i = 1, 6000 do redis.call('HSET', 'h', i, i) end
            for i = 1, 3500 do redis.call('HDEL', 'h', i) end
            """
        _ = ask(rig, "EVAL", fill, "0")
        for _ in 0..<12 { _ = ask(rig, "SET", "a", String(repeating: "v", count: 2000)) }
        rig.advance(milliseconds: 100)
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 1000)
        expect(rig.counters(2).snapshotsInstalled, atLeast: 1)
        let draw = """
            return redis.call('SET', 'drawn', cjson.encode{redis.call('HRANDFIELD', 'h'),
              redis.call('HRANDFIELD', 'h', 9), redis.call('HRANDFIELD', 'h', -9)})
            """
        expect(ask(rig, "EVAL", draw, "0"), equals: "+OK\r\n")
        let once = [["MULTI"], ["ONCE", "o", "PX", "60000"], ["HRANDFIELD", "h", "9"], ["EXEC"]]
        expect(rig.run(once, on: rig.connect(0, .plain)).contains("*9\r\n"))
        expectEqualStates(rig)
    }

    @Test(
        "commands that take long and answer little count as long",
        arguments: [
            "'SORT', 'list', 'LIMIT', 0, 1", "'XTRIM', 'stream', 'MAXLEN', 0, 'ACKED'",
            "'SSCAN', 'set', 0, 'MATCH', '*?b*'", "'HSCAN', 'hash', 0, 'MATCH', '*?b*'",
            "'KEYS', '*?b*'",
        ])
    func slowCommands(call: String) throws {
        let rig = try rig()
        set("script-work-limit", to: "4000000", on: rig)
        let fill = """
            local long = string.rep('a', 100000)
            redis.call('SADD', 'set', long) redis.call('HSET', 'hash', long, 1) redis.call('SET', long, 1)
            for i = 1, 2000 do redis.call('RPUSH', 'list', i) redis.call('XADD', 'stream', '*', 'f', i) end
            redis.call('XGROUP', 'CREATE', 'stream', 'g', 0)
            return #redis.call('XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', 'stream', '>')
            """
        expect(ask(rig, "EVAL", fill, "0"), equals: ":1\r\n")
        let reply = ask(rig, "EVAL", "for i = 1, 1000 do redis.pcall(\(call)) end", "0")
        expect(reply.hasPrefix("-ERR the script was ended"))
        expectEqualStates(rig)
    }

    @Test("in a transaction, a script without keys runs where the keys are") func keyless() throws {
        let rig = try rig()
        let client = rig.connect(0)
        let script = ["EVAL", "return 1", "0"]
        let replies = rig.run(
            [["MULTI"], script, ["SET", "a", "1"], script, ["EXEC"]], on: client)
        expect(replies.hasSuffix("*3\r\n:1\r\n+OK\r\n:1\r\n"))
        expect(rig.run([["MULTI"], script, ["EXEC"]], on: client).hasSuffix("*1\r\n:1\r\n"))
    }

    @Test("what only one replica knows can't reach a write") func ownReplies() throws {
        let rig = try rig()
        let (write, object) = ("redis.call('INCR', 'a')", "redis.call('OBJECT', 'ENCODING', 'a')")
        for script in [write + object, object + write] {
            expect(ask(rig, "EVAL", script, "0").contains("has a reply of its own"))
        }
        expect(
            ask(rig, "EVAL", "return \(object) .. redis.call('GET', 'a')", "0"),
            equals: "$4\r\nint1\r\n")
    }

    @Test("MEMORY USAGE is refused below level 11") func memoryUsage() throws {
        let reply = ask(
            try rig(featureVersion: FeatureVersion.longCommands - 1), "EVAL",
            "return redis.call('MEMORY', 'USAGE', 'a')", "0")
        expect(reply.contains("not allowed from script"))
    }

    @Test("who waits for a key is served when the script has ended") func blockedClients() throws {
        let rig = try rig()
        let waiting = rig.connect(1, .plain)
        expect(rig.run([["BZPOPMIN", "z", "0"]], on: waiting), equals: "")
        let script =
            "redis.call('ZADD', 'z', 2, 'b') redis.call('ZADD', 'z', 1, 'a') return redis.call('ZCARD', 'z')"
        expect(ask(rig, "EVAL", script, "0"), equals: ":2\r\n")
        expect(rig.take(waiting).contains("$1\r\na\r\n"))
        expectEqualStates(rig)
    }

    @Test("our own commands work, without waiting") func own() throws {
        let rig = try rig()
        let script = """
            local first = redis.call('LOCK.ACQUIRE', 'l', 'ann', 'PX', 5000)
            return {first > 0, redis.call('LOCK.ACQUIRE', 'l', 'bob', 'PX', 5000, 'BLOCK', 9000) == false,
              redis.call('RATE.LIMIT', 'r', 1, 60000)[1], redis.call('RATE.LIMIT', 'r', 1, 60000)[1]}
            """
        expect(ask(rig, "EVAL", script, "0"), equals: "*4\r\n:1\r\n:1\r\n:1\r\n:0\r\n")
        expectEqualStates(rig)
    }

    @Test("in the sharded database a script stays in its slot") func slot() throws {
        let rig = try rig()
        let client = rig.connect(0)
        let script = "redis.call('SET', '{b}other', 1) redis.call('SET', ARGV[1], 1)"
        expect(rig.run([["EVAL", script, "1", "{b}", "{b}more"]], on: client), equals: "$-1\r\n")
        expect(rig.run([["EVAL", script, "1", "{b}", "a"]], on: client).contains("same tag"))
    }

    @Test("all replicas go by whether the leader's memory was full") func memory() throws {
        let rig = try rig()
        _ = ask(rig, "SET", "a", "1")
        rig.delivers = { _, to, message in to != 2 || message.group != .metadata }
        set("maxmemory", to: "1", on: rig)
        rig.advance(milliseconds: 100)
        expect(ask(rig, "EVAL", "redis.call('SET', 'b', 1)", "0").hasPrefix("-OOM"))
        let freesFirst = "redis.call('DEL', 'a') return redis.call('SET', 'b', 1)"
        expect(ask(rig, "EVAL", freesFirst, "0"), equals: "+OK\r\n")
        expectEqualStates(rig)
    }

    @Test("a script that says no-writes costs no entry") func onlyReads() throws {
        let rig = try rig()
        let script = "#!lua flags=no-writes\nreturn redis.call('EXISTS', 'a')"
        let id = ask(rig, "SCRIPT", "LOAD", script).split(separator: "\r\n")[1]
        let before = rig.counters(0).commandsApplied
        expect(ask(rig, "EVALSHA", String(id), "0"), equals: ":0\r\n")
        expect(rig.counters(0).commandsApplied, equals: before)
    }

    @Test("of the texts that EVAL brings, those used last stay; loaded ones all do")
    func forgets() throws {
        let rig = try rig()
        let client = rig.connect(0, .plain)
        _ = ask(rig, "SCRIPT", "LOAD", "return 1")
        let texts = (2..<700).flatMap {
            [["EVAL", "return \($0)", "0"], ["EVAL", "return 2", "0"]]
        }
        for text in texts { _ = rig.run([text], on: client) }
        let (two, three) = (
            "7f923f79fe76194c868d7e1d0820de36700eb649", "09d3822de862f46d784e6a36848b4f0736dda47a"
        )
        expect(
            ask(rig, "SCRIPT", "EXISTS", Self.one, two, three), equals: "*3\r\n:1\r\n:1\r\n:0\r\n")
        expectEqualStates(rig)
    }

    @Test(
        "a change of functions that has missed a shard says so, and a second attempt or a list brings it there",
        arguments: [["FUNCTION", "LOAD", library], ["FUNCTION", "LIST"]])
    func secondAttempt(next: [String]) throws {
        let rig = try rig { _, settings in
            (settings.unknownMilliseconds, settings.standaloneParkMilliseconds) = (2000, 1000)
        }
        let client = rig.connect(0, .plain)
        // Group 2's entry is overwritten by that of another leader.
        rig.delivers = { from, to, message in message.group != GroupID(2) || (from != 0 && to != 0)
        }
        expect(rig.run([["FUNCTION", "LOAD", Self.library]], on: client), equals: "")
        rig.advance(milliseconds: 8000)
        expect(rig.take(client).hasPrefix("-UNCERTAIN"))
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 2000)
        let other = rig.connect(try require(rig.leader(of: 2)))
        expect(rig.run([["FCALL", "count", "1", "a"]], on: other).contains("not found"))
        expect(rig.run([next], on: client).contains("counting"))
        expect(rig.run([["FCALL", "count", "1", "a"]], on: other), equals: ":1\r\n")
        expectEqualStates(rig)
    }

    @Test("a cluster's client may send a change of functions to each node, once")
    func toEachNode() throws {
        let rig = try rig()
        let clients = (0..<3).map { rig.connect($0) }
        let (load, delete) = (
            ["FUNCTION", "LOAD", Self.library], ["FUNCTION", "DELETE", "counting"]
        )
        expect(clients.allSatisfy { rig.run([load], on: $0) == "$8\r\ncounting\r\n" })
        expect(clients.allSatisfy { rig.run([load], on: $0).contains("already exists") })
        expect(
            rig.run([delete], on: clients[0]) + rig.run([delete], on: clients[1]),
            equals: "+OK\r\n+OK\r\n")
        expect(ask(rig, "FUNCTION", "DELETE", "counting", node: 2).contains("not found"))
        expect(rig.run([["FUNCTION", "DELETE", "other"]], on: clients[2]).contains("not found"))
        rig.advance(milliseconds: 11_000)
        expect(rig.run([delete], on: clients[2]).contains("not found"))
        expectEqualStates(rig)
    }

    @Test("below their level scripts are refused, and there are no functions") func featureVersion()
        throws
    {
        let rig = try ClusterRig()
        rig.link(featureVersion: FeatureVersion.scripts - 1)
        expect(ask(rig, "EVAL", "return 1", "0").hasPrefix("-ERR level 4 is needed for 'eval'"))
        expect(
            ask(rig, "FUNCTION", "FLUSH") + ask(rig, "FUNCTION", "LIST"), equals: "+OK\r\n*0\r\n")
    }
}
