import Expectations
import Node
import Primitives
import Testing
import Topology

@Suite("Full memory") struct MemoryLimitTests {
    private static let value = String(repeating: "v", count: 2000)
    private static let refusal = "-OOM command not allowed when used memory > 'maxmemory'.\r\n"

    /// Writes new keys until one is refused.
    ///
    /// - Returns: How many were taken.
    private func fill(_ run: ([[String]]) -> String, tag: String = "{b}") -> Int {
        for count in 0..<200 {
            let reply = run([["SET", "\(tag)\(count)", Self.value]])
            if reply == Self.refusal { return count }
            expect(reply, equals: "+OK\r\n")
        }
        Issue.record("200 writes of 2000 bytes are within the limit")
        return 200
    }

    private func used(_ info: String) throws -> Int {
        let line = try require(
            info.split(separator: "\r\n").first { $0.hasPrefix("used_memory:") })
        return try require(Int(line.dropFirst("used_memory:".count)))
    }

    @Test("refuses what may need more, and nothing else") func alone() throws {
        let rig = try LoopRig { $0.limits.memoryByteCount = 100_000 }
        rig.found()
        let client = rig.connect()
        let count = fill { commands in
            defer { rig.advance(milliseconds: 10) }
            return rig.run(commands, on: client)
        }
        expect((40...50).contains(count))
        let info = rig.run([["INFO", "memory"]], on: client)
        expect(info.contains("maxmemory:100000\r\n"))
        expect(try (90_000...100_000).contains(used(info)))
        for command in [
            ["HSET", "{b}h", "f", Self.value], ["XADD", "{b}s", "*", "f", Self.value],
        ] {
            expect(rig.run([command], on: client), equals: Self.refusal)
        }
        expect(
            rig.run([["STRLEN", "{b}0"], ["EXPIRE", "{b}1", "9"]], on: client),
            equals: ":2000\r\n:1\r\n")
        expect(rig.log.contains { $0.contains("memory is nearly full") })

        expect(rig.run([["DEL"] + (0..<9).map { "{b}\($0)" }], on: client), equals: ":9\r\n")
        rig.advance(milliseconds: 10)
        expect(rig.run([["SET", "{b}", Self.value]], on: client), equals: "+OK\r\n")
        expect(rig.log.contains { $0.contains("memory is no longer nearly full") })
    }

    @Test(
        "a write is weighed by what it makes, not only by what it brings",
        arguments: [
            ["SETRANGE", "{b}new", "90000", "x"], ["COPY", "{b}", "{b}new"],
        ])
    func growth(command: [String]) throws {
        let rig = try LoopRig { $0.limits.memoryByteCount = 100_000 }
        rig.found()
        let client = rig.connect()
        expect(rig.run([["SETRANGE", "{b}", "59999", "x"]], on: client), equals: ":60000\r\n")
        expect(rig.run([command], on: client), equals: Self.refusal)
        expect(rig.run([["SET", "{b}new", "x"]], on: client), equals: "+OK\r\n")
    }

    @Test("what writes of one turn make is added up") func together() throws {
        let rig = try LoopRig { $0.limits.memoryByteCount = 100_000 }
        rig.found()
        // Of both shards.
        let commands = ["{a}", "{b}", "{c}", "{d}"].map { ["SETRANGE", $0, "59999", "x"] }
        let replies = rig.run(commands, on: rig.connect(loop: 0, .plain))
        expect(replies, equals: ":60000\r\n" + String(repeating: Self.refusal, count: 3))
    }

    @Test("transactions are refused when they are queued, or when they run") func transaction()
        throws
    {
        let rig = try LoopRig { $0.limits.memoryByteCount = 100_000 }
        rig.found()
        let (client, other) = (rig.connect(), rig.connect())
        let queued = rig.run(
            [["MULTI"], ["SET", "{b}x", Self.value], ["GET", "{b}x"]], on: client)
        expect(queued, equals: "+OK\r\n+QUEUED\r\n+QUEUED\r\n")
        _ = fill { commands in
            defer { rig.advance(milliseconds: 10) }
            return rig.run(commands, on: other)
        }
        expect(
            rig.run([["EXEC"]], on: client),
            equals: "-EXECABORT Transaction discarded because of: " + Self.refusal.dropFirst())
        expect(
            rig.run([["MULTI"], ["SET", "{b}x", Self.value], ["EXEC"]], on: client),
            equals: "+OK\r\n" + Self.refusal
                + "-EXECABORT Transaction discarded because of previous errors.\r\n")
        expect(
            rig.run([["MULTI"], ["DEL", "{b}0"], ["EXISTS", "{b}x"], ["EXEC"]], on: client),
            equals: "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:1\r\n:0\r\n")
    }

    @Test("who repeats a ONCE transaction gets its replies, however full the memory is")
    func once() throws {
        let rig = try LoopRig { $0.limits.memoryByteCount = 100_000 }
        rig.found()
        let (client, other) = (rig.connect(), rig.connect())
        func transaction(_ key: String) -> [[String]] {
            [["MULTI"], ["ONCE", key, "PX", "60000"], ["APPEND", "{b}n", Self.value], ["EXEC"]]
        }
        let queued = "+OK\r\n+QUEUED\r\n+QUEUED\r\n"
        let done = queued + "*2\r\n+OK\r\n:2000\r\n"
        expect(rig.run(transaction("{b}once"), on: client), equals: done)
        expect(rig.run(transaction("{b}once"), on: other), equals: done)
        _ = fill { commands in
            defer { rig.advance(milliseconds: 10) }
            return rig.run(commands, on: client)
        }
        expect(rig.run(transaction("{b}once"), on: client), equals: done)
        // Behind a write of the same client, too.
        expect(
            rig.run([["EXPIRE", "{b}0", "99"]] + transaction("{b}once"), on: client),
            equals: ":1\r\n" + done)
        expect(
            rig.run(transaction("{b}new"), on: client),
            equals: queued
                + "-EXECABORT Transaction discarded because of: " + Self.refusal.dropFirst())
        expect(rig.run([["STRLEN", "{b}n"]], on: client), equals: ":2000\r\n")
    }

    @Test("all loops of a node have one limit") func loops() throws {
        let rig = try LoopRig(directories: [MemoryDirectory(), MemoryDirectory()]) {
            $0.limits.memoryByteCount = 100_000
        }
        rig.found()
        let client = rig.connect()
        func run(_ commands: [[String]]) -> String {
            defer { rig.advance(milliseconds: 10) }
            return rig.run(commands, on: client)
        }
        for number in 0..<20 {
            expect(run([["SET", "{b}\(number)", Self.value]]), equals: "+OK\r\n")
        }
        let count = fill(run, tag: "{a}")
        expect((20...30).contains(count))
        expect(run([["SET", "{b}x", Self.value]]), equals: Self.refusal)
    }

    @Test("CONFIG SET maxmemory stands for the node's own limit") func parameter() throws {
        let rig = try LoopRig { $0.limits.memoryByteCount = 10 }
        rig.found(parameters: [ParameterValue("maxmemory", "50000")])
        let client = rig.connect()
        let get = rig.run([["CONFIG", "GET", "maxmemory"]], on: client)
        expect(get, equals: "*2\r\n$9\r\nmaxmemory\r\n$5\r\n50000\r\n")
        let count = fill { commands in
            defer { rig.advance(milliseconds: 10) }
            return rig.run(commands, on: client)
        }
        expect((20...25).contains(count))
    }

    @Test("a follower's full memory stops the leader's writes, while it is there") func follower()
        throws
    {
        let rig = try ClusterRig { node, settings in
            if node == 2 { settings.limits.memoryByteCount = 100_000 }
        }
        rig.link()
        let (client, forwarded) = (rig.connect(0), rig.connect(1, .plain))
        func run(_ commands: [[String]]) -> String {
            defer { rig.advance(milliseconds: 100) }
            return rig.run(commands, on: client)
        }
        let count = fill(run)
        expect((40...50).contains(count))
        expect(run([["SETRANGE", "{b}new", "90000", "x"]]), equals: Self.refusal)
        // Database 0 of the plain listener is on one of the same shards.
        expect(rig.run([["SET", "x", Self.value]], on: forwarded), equals: Self.refusal)
        expect(run([["DEL"] + (0..<9).map { "{b}\($0)" }]), equals: ":9\r\n")
        expect(run([["SET", "{b}0", Self.value]]), equals: "+OK\r\n")
        _ = fill(run, tag: "{b}again")
        rig.crash(2)
        rig.advance(milliseconds: 500)
        expect(run([["SET", "{b}new", Self.value]]), equals: "+OK\r\n")
    }
}
