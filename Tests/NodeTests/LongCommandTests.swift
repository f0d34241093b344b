import Commands
import Expectations
import Primitives
import Testing
import Topology

@testable import Node
@testable import NodeProtocol

/// Node 0 leads at first. The nodes hand over at different points of a request.
@Suite("Long commands on worker threads") struct LongCommandTests {
    private static let counting =
        "for i = 1, 300 do redis.call('INCR', 'n') end return redis.call('GET', 'n')"
    private static let counted = "$3\r\n300\r\n"

    private func rig(
        inlineWork: [Int] = [20_000, 0, 8 << 20], featureVersion: UInt16 = FeatureVersion.newest,
        _ adjust: @escaping (Int, inout LoopSettings) -> Void = { _, _ in }
    ) throws -> ClusterRig {
        let rig = try ClusterRig { node, settings in
            (settings.inlineWork, settings.unknownMilliseconds) = (inlineWork[node], 1000)
            adjust(node, &settings)
        }
        rig.link(featureVersion: featureVersion)
        return rig
    }

    private func ask(_ rig: ClusterRig, _ words: String..., node: Int = 1) -> String {
        let client = rig.connect(node, .plain)
        let first = rig.run([words], on: client)
        rig.advance(milliseconds: 20)
        return first + rig.take(client)
    }

    /// Sends commands that get no reply yet.
    private func start(_ rig: ClusterRig, _ commands: [String]..., node: Int = 1)
        -> ClusterRig.Client
    {
        let client = rig.connect(node, .plain)
        expect(rig.run(commands, on: client), equals: "")
        return client
    }

    private func release(_ rig: ClusterRig) {
        rig.holdsJobs = false
        rig.finishJobs()
        rig.advance(milliseconds: 300)
    }

    private func set(_ values: [String: String], on rig: ClusterRig) {
        rig.propose(
            .setParameters(
                ParameterChange(
                    node: ClusterRig.nodeID(0), mark: ParameterChangeMark(process: 1, number: 1),
                    values: values.map { ParameterValue($0, $1) })))
        rig.advance(milliseconds: 100)
    }

    private func expectEqualStates(_ rig: ClusterRig) {
        rig.advance(milliseconds: 500)
        for group: UInt32 in [1, 2] {
            let hashes = (0..<3).map { rig.stateHash($0, group: group) }
            expect(hashes[0] != nil && hashes.allSatisfy { $0 == hashes[0] }, "group \(group)")
        }
    }

    @Test(
        "replies and states don't depend on where a request is suspended",
        arguments: [0, 900, 2_500, 4_000, 9_000, 60_000])
    func threshold(inlineWork: Int) throws {
        let random = """
            local t = {} for i = 1, 30 do t[{}] = redis.call('SPOP', 's') redis.pcall('INCR', 's') end
            for _, v in pairs(t) do redis.call('RPUSH', 'l', v .. math.random(99)) end return redis.call('LLEN', 'l')
            """
        let transaction =
            [
                ["MULTI"], ["ONCE", "id", "PX", "60000"], ["INCR", "a"], ["SUNIONSTORE", "u", "s"],
                ["EVAL", Self.counting, "0"], ["LPUSH", "a", "x"], ["GET", "a"], ["EXEC"],
            ]
        let commands =
            [["SADD", "s"] + (0..<100).map(String.init), ["EVAL", random, "0"]] + transaction
            + transaction
            + [
                ["GET", "n"], ["KEYS", "u*"], ["MULTI"], ["SCARD", "u"],
                ["EVAL_RO", "for i = 1, 1e5 do end return 5", "0"], ["EXEC"], ["INCR", "a"],
            ]
        let (plain, varied) = (
            try rig(inlineWork: [.max, .max, .max]), try rig(inlineWork: [inlineWork, 1_500, .max])
        )
        let expected = plain.run(commands, on: plain.connect(1, .plain))
        expect(
            expected.hasSuffix(
                Self.counted
                    + "*1\r\n$1\r\nu\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:70\r\n:5\r\n:2\r\n"))
        expect(varied.run(commands, on: varied.connect(1, .plain)), equals: expected)
        expect(plain.jobCount == 0 && varied.jobCount > 0)
        expectEqualStates(varied)
    }

    @Test("requests outlast every timeout while a script runs, and see all of it") func waiting()
        throws
    {
        let rig = try rig()
        let term = rig.inspect(0)?.term
        let blocked = start(rig, ["BLPOP", "none", "0.2"])
        rig.holdsJobs = true
        let script = start(rig, ["EVAL", Self.counting, "0"], ["INCR", "other"])
        let readers = (0..<3).map { start(rig, ["GET", "n"], node: $0) }
        let counter = rig.connect(0)
        expect(rig.run([["DBSIZE"]], on: counter), equals: "")
        rig.advance(milliseconds: 4000)
        release(rig)
        expect(rig.take(script), equals: Self.counted + ":1\r\n")
        expect(readers.allSatisfy { rig.take($0) == Self.counted })
        expect(rig.take(blocked) == "*-1\r\n" && rig.take(counter) == ":0\r\n")
        expect(rig.inspect(0)?.term, equals: term)
    }

    @Test(
        "after the threshold requests get BUSY and do nothing; a script that may write is unkillable"
    ) func busy() throws {
        let rig = try rig()
        set(["lua-time-limit": "500"], on: rig)
        rig.holdsJobs = true
        let script = start(rig, ["EVAL", Self.counting, "0"])
        let early = start(rig, ["INCR", "n"])
        let blocked = start(rig, ["BLPOP", "q", "0"])
        rig.advance(milliseconds: 600)
        expect(rig.take(early).hasPrefix("-BUSY "))
        expect(rig.take(blocked).isEmpty)
        expect(rig.counters(0).busyShards, equals: 1)
        expect(ask(rig, "INCR", "n", node: 0).hasPrefix("-BUSY "))
        expect(ask(rig, "SCRIPT", "KILL").hasPrefix("-UNKILLABLE "))
        release(rig)
        expect(rig.take(script) == Self.counted && ask(rig, "GET", "n") == Self.counted)
        expect(ask(rig, "SCRIPT", "KILL").hasPrefix("-NOTBUSY "))
    }

    @Test(
        "SCRIPT KILL stops a read-only script",
        arguments: [["EVAL_RO", ""], ["EVAL", "#!lua flags=no-writes\n"]])
    func kill(form: [String]) throws {
        let rig = try rig()
        rig.holdsJobs = true
        let script = start(
            rig, [form[0], form[1] + "while true do pcall(redis.call, 'GET', 'n') end", "0"])
        expect(ask(rig, "SCRIPT", "KILL", node: 2), equals: "+OK\r\n")
        release(rig)
        expect(rig.take(script).hasPrefix("-ERR Script killed by user"))
        expect(rig.counters(0).abortedScripts == 1 && rig.counters(0).busyShards == 0)
        expectEqualStates(rig)
    }

    @Test(
        "an aborted script leaves no write, message, event or served client",
        arguments: [
            ("while true do end", "units of work"), ("pcall(string.rep, 'x', 9e7)", "memory limit"),
            ("redis.pcall('SETRANGE', 'big', 9e7, 'x')", "memory limit"),
        ])
    func aborted(ending: String, cause: String) throws {
        let rig = try rig()
        set(["script-work-limit": "30000000", "notify-keyspace-events": "KEA"], on: rig)
        _ = ask(rig, "SET", "kept", "1")
        let (blocked, subscriber) = (start(rig, ["BLPOP", "q", "0"]), rig.connect(2, .plain))
        _ = rig.run([["PSUBSCRIBE", "*"]], on: subscriber)
        rig.advance(milliseconds: 200)
        _ = rig.take(subscriber)
        let writes =
            "redis.call('DEL', 'kept') redis.call('RPUSH', 'q', 'job') redis.call('PUBLISH', 'c', 'hello') "
        let reply = ask(rig, "EVAL", writes + ending, "0")
        expect(reply.contains(cause) && reply.hasSuffix("Nothing was written\r\n"))
        expect(ask(rig, "KEYS", "*"), equals: "*1\r\n$4\r\nkept\r\n")
        expect(rig.take(blocked) == "" && rig.take(subscriber) == "")
        // A Lua error keeps them, as in Redis.
        expect(
            ask(rig, "EVAL", writes + "for i = 1, 1e5 do end error('x')", "0").hasPrefix("-ERR"))
        let heard = rig.take(subscriber)
        expect(
            rig.take(blocked).contains("job") && heard.contains("hello") && heard.contains("rpush"))
        expectEqualStates(rig)
    }

    @Test(
        "the memory limit is that of the smallest replica", arguments: [(400, false), (4000, true)])
    func smallestReplica(mebibytes: Int, fits: Bool) throws {
        let rig = try rig { node, settings in
            settings.processByteLimit = (node == 2 ? mebibytes : 4000) << 20
        }
        rig.advance(milliseconds: 1200)
        let reply = ask(
            rig, "EVAL",
            "local n = redis.call('SETRANGE', 'k', 2e8, 'x') redis.call('DEL', 'k') return n", "0")
        expect(fits ? reply == ":200000001\r\n" : reply.contains("memory limit"))
        expectEqualStates(rig)
    }

    @Test("below level 11 a script ends at the former limit and keeps its writes")
    func formerFeatureVersion() throws {
        let rig = try rig(featureVersion: FeatureVersion.longCommands - 1)
        let reply = ask(rig, "EVAL", "redis.call('SET', 'n', 1) while true do end", "0")
        expect(reply.contains("done 4000000 units") && rig.jobCount == 0)
        expect(ask(rig, "GET", "n"), equals: "$1\r\n1\r\n")
        expectEqualStates(rig)
    }

    @Test("thousands of messages of a script arrive in order, before its reply") func manyMessages()
        throws
    {
        let rig = try rig()
        let subscriber = rig.connect(2, .plain)
        _ = rig.run([["SUBSCRIBE", "c"]], on: subscriber)
        rig.advance(milliseconds: 200)
        _ = rig.take(subscriber)
        expect(
            ask(rig, "EVAL", "for i = 1, 9500 do redis.call('PUBLISH', 'c', i) end return 1", "0"),
            equals: ":1\r\n")
        let isWhole =
            rig.take(subscriber) == (1...9500).map { resp(["message", "c", "\($0)"]) }.joined()
        expect(isWhole)
    }

    @Test("a script whose leader dies is applied once") func failover() throws {
        let rig = try rig(inlineWork: [20_000, 20_000, 20_000])
        rig.holdsJobs = true
        _ = start(rig, ["EVAL", Self.counting, "0"])
        rig.crash(0)
        rig.unlink(0)
        rig.advance(milliseconds: 2000)
        let readers = (1..<3).map { start(rig, ["GET", "n"], node: $0) }
        rig.advance(milliseconds: 2000)
        release(rig)
        expect(readers.allSatisfy { rig.take($0) == Self.counted })
        try rig.start(0)
        rig.advance(milliseconds: 1000)
        expectEqualStates(rig)
    }

    @Test("a snapshot replaces a state that is lent") func snapshot() throws {
        let rig = try rig(inlineWork: [.max, .max, 20_000]) { _, settings in
            (settings.limits.entryCacheByteCount, settings.limits.snapshotLogByteCount) = (
                1 << 10, 4 << 10
            )
        }
        rig.readsLog = { _ in nil }
        rig.holdsJobs = true
        expect(ask(rig, "EVAL", Self.counting, "0"), equals: Self.counted)
        rig.advance(milliseconds: 100)
        rig.delivers = { from, to, _ in from != 2 && to != 2 }
        for number in 0..<30 {
            _ = ask(rig, "SET", "k\(number)", String(repeating: "x", count: 500))
        }
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 3000)
        expect(rig.jobCount == 1 && rig.counters(2).snapshotsInstalled > 0)
        expectEqualStates(rig)
        release(rig)
        expectEqualStates(rig)
    }

    @Test("a read-only transaction is answered whole when a key expires while it waits")
    func expiryInTransaction() throws {
        let rig = try rig()
        _ = ask(rig, "SET", "brief", "v", "PX", "200")
        let client = rig.connect(0, .plain)
        rig.holdsJobs = true
        _ = rig.run(
            [["EVAL", Self.counting, "0"], ["MULTI"], ["GET", "brief"], ["GET", "n"], ["EXEC"]],
            on: client)
        rig.advance(milliseconds: 400)
        release(rig)
        expect(rig.take(client).hasSuffix("*2\r\n$1\r\nv\r\n" + Self.counted))
    }
}
