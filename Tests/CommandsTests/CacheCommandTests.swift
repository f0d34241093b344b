import Expectations
import Testing

@Suite("CACHE.FETCH and CACHE.FILL") struct CacheCommandTests {
    /// What was answered behind the value, if it is a token.
    private static func token(_ reply: String) -> String? {
        reply.split(separator: "\r\n").last.flatMap {
            $0.first == ":" ? String($0.dropFirst()) : nil
        }
    }

    private static func reply(_ value: String?) -> String {
        "*2\r\n" + (value.map { "$\($0.utf8.count)\r\n\($0)\r\n" } ?? "$-1\r\n") + "$-1\r\n"
    }

    /// Has `k` computed by whoever holds the token that is returned: it is missing, or stale.
    private static func lease(
        _ runner: inout CommandRunner, isStale: Bool
    ) throws -> String {
        if isStale {
            let first = try require(token(runner.run("CACHE.FETCH k 1000")))
            expect(runner.run("CACHE.FILL k \(first) old PX 10 STALE 60000"), equals: ":1\r\n")
            runner.now += 10
        }
        return try require(token(runner.run("CACHE.FETCH k 1000")))
    }

    @Test("one computes, the others get nothing or the stale value", arguments: [false, true])
    func lease(isStale: Bool) throws {
        var runner = CommandRunner()
        let token = try Self.lease(&runner, isStale: isStale)
        let peeked = runner.peekedCount
        expect(runner.run("CACHE.FETCH k 1000"), equals: Self.reply(isStale ? "old" : nil))
        expect(runner.run("CACHE.FILL k \(token) new PX 500"), equals: ":1\r\n")
        expect(runner.run("CACHE.FETCH k 1000"), equals: Self.reply("new"))
        expect(runner.peekedCount, equals: peeked + 2)
        expect(runner.run("GET k"), equals: "$3\r\nnew\r\n")
        expect(runner.run("PTTL k"), equals: ":500\r\n")
        expect(runner.run("CACHE.FILL k \(token) again PX 500"), equals: ":0\r\n")
    }

    @Test("who is late has lost the lease, and the next one gets it", arguments: [false, true])
    func late(isStale: Bool) throws {
        var runner = CommandRunner()
        let token = try Self.lease(&runner, isStale: isStale)
        runner.now += 999
        expectNil(Self.token(runner.run("CACHE.FETCH k 1000")))
        runner.now += 1
        expect(runner.run("CACHE.FILL k \(token) new PX 500"), equals: ":0\r\n")
        let next = try require(Self.token(runner.run("CACHE.FETCH k 1000")))
        expect(next, differsFrom: token)
        expect(runner.run("CACHE.FILL k \(token) new PX 500"), equals: ":0\r\n")
        expect(runner.run("CACHE.FILL k \(next) new PX 500"), equals: ":1\r\n")
    }

    @Test("a lease goes on when the stale value ends") func end() throws {
        var runner = CommandRunner()
        runner.expiresFirst = true
        let first = try require(Self.token(runner.run("CACHE.FETCH k 1000")))
        expect(runner.run("CACHE.FILL k \(first) old PX 10 STALE 50"), equals: ":1\r\n")
        runner.now += 20
        let token = try require(Self.token(runner.run("CACHE.FETCH k 1000")))
        runner.now += 40
        expect(runner.run("GET k"), equals: "$-1\r\n")
        expect(runner.run("CACHE.FETCH k 1000"), equals: Self.reply(nil))
        expect(runner.run("CACHE.FILL k \(token) new PX 500"), equals: ":1\r\n")
        expect(runner.run("GET k"), equals: "$3\r\nnew\r\n")
    }

    @Test(
        "every write and every deletion voids the token",
        arguments: [
            "SET k v", "SETEX k 9 v", "SETNX k v", "APPEND k v", "INCRBY k 1", "MSET k v",
            "DEL a k",
            "UNLINK k", "GETDEL k", "DELEX k", "RENAME a k", "COPY a k REPLACE", "HSET k f v",
            "XADD k * f v", "SETRANGE k 1 v", "GETSET k v", "SET k v NX PX 100", "PEXPIRE k 900",
            "PERSIST k",
        ], [false, true])
    func void(write: String, isStale: Bool) throws {
        var runner = CommandRunner()
        _ = runner.run("SET a b")
        let token = try Self.lease(&runner, isStale: isStale)
        let reply = runner.run(write)
        // What is refused, or has nothing to change, is no write.
        let isRefused =
            reply.hasPrefix("-") || isStale && (write.hasPrefix("SETNX") || write.contains(" NX "))
            || !isStale && (write.hasPrefix("PE"))
        expect(
            runner.run("CACHE.FILL k \(token) new PX 500"),
            equals: (isRefused ? ":1\r\n" : ":0\r\n"))
    }

    @Test("a missing key whose value is computed is missing for all other commands")
    func missing() throws {
        var runner = CommandRunner()
        _ = try Self.lease(&runner, isStale: false)
        for (command, reply) in [
            ("EXISTS k", ":0"), ("TYPE k", "+none"), ("GET k", "$-1"), ("PTTL k", ":-2"),
            ("SCAN 0 COUNT 100000", "*2\r\n$1\r\n0\r\n*0"), ("DEL k", ":0"),
        ] {
            expect(runner.run(command), equals: reply + "\r\n", "\(command)")
        }
        expect(runner.keyspace.keyCount, equals: 0)
    }
}
