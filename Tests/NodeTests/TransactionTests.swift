import Expectations
import Node
import Primitives
import Testing

@testable import NodeProtocol

@Suite("Transactions") struct TransactionTests {
    private func bootstrapped(
        loops: Int = 1, _ adjust: (inout LoopSettings) -> Void = { _ in }
    ) throws -> LoopRig {
        let rig = try LoopRig(
            directories: (0..<loops).map { _ in MemoryDirectory() }, adjust: adjust)
        rig.found()
        return rig
    }

    /// How many entries the shards of a rig have applied.
    private func entryCount(_ rig: LoopRig) -> UInt64 {
        rig.inspect().reduce(0) { $0 + $1.appliedIndex.rawValue }
    }

    @Test("queued commands run together, as one command of one entry", arguments: listeners)
    func run(listener: ListenerKind) throws {
        let rig = try bootstrapped()
        let client = rig.connect(listener)
        expect(rig.run([["MULTI"]], on: client), equals: "+OK\r\n")
        for words in [["SET", "k", "1"], ["INCR", "k"], ["HGET", "k", "f"], ["GET", "k"]] {
            expect(rig.run([words], on: client), equals: "+QUEUED\r\n")
        }
        let other = rig.connect(listener)
        expect(rig.run([["GET", "k"]], on: other), equals: "$-1\r\n")
        let before = entryCount(rig)
        expect(
            rig.run([["EXEC"]], on: client), equals: "*4\r\n+OK\r\n:2\r\n\(wrongType)$1\r\n2\r\n")
        expect(entryCount(rig), equals: before + 1)
        expect(rig.run([["GET", "k"], ["EXEC"]], on: client), equals: "$1\r\n2\r\n\(noMulti)")
    }

    @Test("a transaction that only reads costs no entry", arguments: listeners)
    func reads(listener: ListenerKind) throws {
        let rig = try bootstrapped()
        let client = rig.connect(listener)
        _ = rig.run([["SET", "k", "1"]], on: client)
        let before = entryCount(rig)
        expect(
            rig.run(
                [["WATCH", "k"], ["MULTI"], ["GET", "k"], ["PING"], ["TTL", "k"], ["EXEC"]],
                on: client),
            equals: "+OK\r\n+OK\r\n\(queued)\(queued)\(queued)*3\r\n$1\r\n1\r\n+PONG\r\n:-1\r\n")
        expect(entryCount(rig), equals: before)
    }

    @Test("EXEC does nothing when a watched key has changed", arguments: listeners)
    func watch(listener: ListenerKind) throws {
        let rig = try bootstrapped()
        let (client, other) = (rig.connect(listener), rig.connect(listener))
        func exec(after change: [String], _ watched: String...) -> String {
            _ = rig.run([["DEL", "{t}a", "{t}b"], ["SET", "{t}a", "1"]], on: client)
            expect(rig.run([["WATCH"] + watched], on: client), equals: "+OK\r\n")
            _ = rig.run([change], on: other)
            let reply = rig.run([["MULTI"], ["SET", "{t}c", "1"], ["EXEC"]], on: client)
            return String(reply.dropFirst("+OK\r\n+QUEUED\r\n".count))
        }
        let (done, refused) = ("*1\r\n+OK\r\n", "*-1\r\n")
        expect(exec(after: ["PING"], "{t}a", "{t}b"), equals: done)
        expect(exec(after: ["GET", "{t}a"], "{t}a"), equals: done)
        expect(exec(after: ["SET", "{t}c", "1"], "{t}a", "{t}b"), equals: done)
        expect(exec(after: ["SET", "{t}a", "1"], "{t}a"), equals: refused)
        expect(exec(after: ["EXPIRE", "{t}a", "100"], "{t}b", "{t}a"), equals: refused)
        expect(exec(after: ["DEL", "{t}a"], "{t}a"), equals: refused)
        expect(exec(after: ["SET", "{t}b", "1"], "{t}a", "{t}b"), equals: refused)
        expect(exec(after: ["DEL", "{t}b"], "{t}b"), equals: done)
        // EXEC has forgotten the keys.
        _ = rig.run([["WATCH", "k"], ["MULTI"], ["EXEC"], ["SET", "k", "1"]], on: client)
        expect(rig.run([["MULTI"], ["EXEC"]], on: client), equals: "+OK\r\n*0\r\n")
        _ = rig.run([["WATCH", "k"], ["SET", "k", "1"], ["UNWATCH"]], on: client)
        expect(rig.run([["MULTI"], ["EXEC"]], on: client), equals: "+OK\r\n*0\r\n")
        _ = rig.run([["WATCH", "k"], ["SET", "k", "1"]], on: client)
        expect(rig.run([["MULTI"], ["EXEC"]], on: client), equals: "+OK\r\n*-1\r\n")
        _ = rig.run([["HELLO", "3"], ["WATCH", "k"], ["SET", "k", "1"]], on: client)
        expect(rig.run([["MULTI"], ["GET", "k"], ["EXEC"]], on: client).hasSuffix("_\r\n"))
    }

    @Test("a watched key that expires has changed, and one that had expired has not")
    func expiry() throws {
        let rig = try bootstrapped()
        let client = rig.connect()
        _ = rig.run([["SET", "k", "1", "PX", "200"], ["WATCH", "k"]], on: client)
        rig.advance(milliseconds: 300)
        expect(rig.run([["MULTI"], ["PING"], ["EXEC"]], on: client).hasSuffix("*-1\r\n"))
        _ = rig.run([["SET", "k", "1", "PX", "200"]], on: client)
        rig.pause(milliseconds: 300)
        expect(rig.run([["WATCH", "k"]], on: client), equals: "+OK\r\n")
        rig.advance(milliseconds: 1000)
        expect(rig.run([["MULTI"], ["PING"], ["EXEC"]], on: client).hasSuffix("+PONG\r\n"))
    }

    @Test("of two transactions that share an entry and a watched key, one is done")
    func sameEntry() throws {
        let rig = try bootstrapped()
        let clients = [rig.connect(), rig.connect(.cluster)]
        for client in clients { expect(rig.run([["WATCH", "n"]], on: client), equals: "+OK\r\n") }
        let before = entryCount(rig)
        rig.isDiskSlow = true
        for client in clients {
            _ = rig.run([["MULTI"], ["INCR", "n"], ["EXEC"]], on: client)
        }
        rig.isDiskSlow = false
        rig.finishDisk()
        let replies = clients.map { rig.takeReceived($0.id) }
        expect(replies, equals: ["*1\r\n:1\r\n", "*-1\r\n"])
        expect(entryCount(rig), atMost: before + 2)
    }

    @Test("what can't be queued is refused with its reason, and then EXEC runs nothing")
    func refusals() throws {
        let rig = try bootstrapped()
        func refusal(_ words: [String], _ listener: ListenerKind) -> String {
            let client = rig.connect(listener)
            _ = rig.run([["MULTI"], ["SET", "{b}", "1"]], on: client)
            let reply = rig.run([words], on: client)
            expect(
                rig.run([["EXEC"], ["EXISTS", "{b}"]], on: client),
                equals: "-EXECABORT Transaction discarded because of previous errors.\r\n:0\r\n")
            return String(reply.prefix { $0 != "\r\n" })
        }
        expect(refusal(["SET", "{a}", "1"], .cluster).hasPrefix("-CROSSSLOT"))
        expect(refusal(["GET"], .plain).hasPrefix("-ERR wrong number"))
        expect(refusal(["NOSUCH"], .plain).hasPrefix("-ERR unknown command"))
        expect(refusal(["CLIENT", "NOSUCH"], .plain).hasPrefix("-ERR unknown subcommand"))
        expect(refusal(["FLUSHALL"], .cluster).hasPrefix("-ERR 'flushall' can't be queued here"))
        for words in [["FLUSHDB"], ["DBSIZE"], ["KEYS", "*"], ["SCAN", "0"]] {
            expect(refusal(words, .cluster).contains("can't be queued here"))
        }
        expect(refusal(["HELLO", "3"], .plain).contains("send it before MULTI"))
    }

    @Test("commands without keys are queued on a whole database") func wholeDatabase() throws {
        let rig = try bootstrapped()
        let client = rig.connect(.plain)
        _ = rig.run([["SELECT", "3"], ["SET", "a", "1"], ["MULTI"]], on: client)
        for words in [["DBSIZE"], ["KEYS", "*"], ["SELECT", "3"], ["FLUSHDB"], ["DBSIZE"]] {
            expect(rig.run([words], on: client), equals: queued)
        }
        expect(
            rig.run([["EXEC"]], on: client),
            equals: "*5\r\n:1\r\n*1\r\n$1\r\na\r\n+OK\r\n+OK\r\n:0\r\n")
    }

    @Test("errors of MULTI, DISCARD and WATCH don't end a transaction") func misuse() throws {
        let rig = try bootstrapped()
        let client = rig.connect(.plain)
        expect(rig.run([["DISCARD"]], on: client), equals: "-ERR DISCARD without MULTI\r\n")
        _ = rig.run([["MULTI"], ["SET", "k", "1"]], on: client)
        expect(rig.run([["MULTI"]], on: client), equals: "-ERR MULTI calls can not be nested\r\n")
        expect(
            rig.run([["WATCH", "k"]], on: client),
            equals: "-ERR WATCH inside MULTI is not allowed\r\n")
        expect(
            rig.run([["UNWATCH"], ["EXEC"]], on: client), equals: "\(queued)*2\r\n+OK\r\n+OK\r\n")
        for ending in ["DISCARD", "RESET"] {
            _ = rig.run([["MULTI"], ["SET", "k", "2"], [ending]], on: client)
            expect(rig.run([["GET", "k"], ["EXEC"]], on: client), equals: "$1\r\n1\r\n\(noMulti)")
        }
    }

    @Test("WAIT doesn't wait in a transaction, and tells what is certain") func wait() throws {
        let rig = try ClusterRig()
        let client = rig.connect(0)
        _ = rig.run([["SET", "k", "1"]], on: client)
        expect(
            rig.run([["MULTI"], ["WAIT", "5", "0"], ["WAIT", "x", "0"], ["EXEC"]], on: client),
            equals: "+OK\r\n\(queued)\(queued)*2\r\n:1\r\n"
                + "-ERR value is not an integer or out of range\r\n")
    }

    @Test("no client can send what nodes send each other for EXEC") func notForClients() throws {
        let rig = try bootstrapped()
        for listener in listeners {
            let client = rig.connect(listener)
            for name in ["exec-write", "exec-growing", "exec-read", "watch-keys"] {
                expect(
                    rig.run([[name, "aaaaaa"]], on: client).hasPrefix("-ERR unknown command"))
            }
            _ = rig.run([["MULTI"], ["SET", "k", "1"]], on: client)
            expect(
                rig.run([["EXEC", "a"], ["EXEC"]], on: client),
                equals:
                    "-EXECABORT Transaction discarded because of: wrong number of arguments for "
                    + "'exec' command\r\n\(noMulti)")
        }
    }

    @Test("a queue takes no more than the largest write, and nothing once it has failed")
    func limit() throws {
        let rig = try bootstrapped { $0.limits.writeByteCount = 10_000 }
        let client = rig.connect()
        let text = String(repeating: "x", count: 4000)
        _ = rig.run([["MULTI"]], on: client)
        let replies = (0..<3).map { _ in rig.run([["SET", "k", text]], on: client) }
        expect(replies[..<2], equals: [queued, queued])
        expect(replies[2].contains("max-write-size"))
        expect(rig.run([["CLIENT", "LIST"]], on: rig.connect()).contains(" multi-mem=0 "))
        expect(rig.run([["EXEC"]], on: client).hasPrefix("-EXECABORT"))
    }

    @Test("CLIENT LIST shows what is queued and watched, and CLIENT PAUSE WRITE holds its EXEC")
    func clients() throws {
        let rig = try bootstrapped()
        let (client, reader, other) = (rig.connect(), rig.connect(), rig.connect())
        _ = rig.run([["WATCH", "k", "k"], ["MULTI"], ["SET", "k", "1"], ["PING"]], on: client)
        _ = rig.run([["MULTI"], ["GET", "k"]], on: reader)
        expect(rig.run([["CLIENT", "LIST"]], on: other).contains("multi=2 watch=2 "))
        _ = rig.run([["CLIENT", "PAUSE", "1000", "WRITE"]], on: other)
        expect(rig.run([["EXEC"]], on: reader), equals: "*1\r\n$-1\r\n")
        expect(rig.run([["EXEC"]], on: client), equals: "")
        rig.advance(milliseconds: 1100)
        expect(rig.takeReceived(client.id), equals: "*2\r\n+OK\r\n+PONG\r\n")
    }

    @Test("the queued commands are counted, and EXEC once") func counts() throws {
        let rig = try bootstrapped()
        let client = rig.connect()
        _ = rig.run(
            [["MULTI"], ["SET", "k", "1"], ["HGET", "k", "f"], ["GET", "k"], ["EXEC"]], on: client)
        _ = rig.run([["MULTI"], ["GET", "k"], ["EXEC"]], on: client)
        let stats = rig.run([["INFO", "commandstats"]], on: client)
        for (name, calls, failed) in [
            ("set", 1, 0), ("hget", 1, 1), ("get", 2, 0), ("exec", 2, 0), ("multi", 2, 0),
        ] {
            let line = stats.split(separator: "\r\n").first { $0.hasPrefix("cmdstat_\(name):") }
            expect(line?.contains("calls=\(calls),"), equals: true, "\(name): \(line ?? "")")
            expect(
                line?.hasSuffix("failed_calls=\(failed)"), equals: true, "\(name): \(line ?? "")")
        }
    }

    @Test("shards of the node's other loops run transactions too", arguments: listeners)
    func otherLoop(listener: ListenerKind) throws {
        let rig = try bootstrapped(loops: 2)
        for loop in 0..<2 {
            let client = rig.connect(loop: loop, listener)
            for key in ["a", "b", "c", "d"] {
                expect(
                    rig.run(
                        [
                            ["SET", key, "1"], ["WATCH", key], ["MULTI"], ["INCR", key],
                            ["EXEC"], ["MULTI"], ["GET", key], ["EXEC"],
                        ], on: client),
                    equals:
                        "+OK\r\n+OK\r\n+OK\r\n\(queued)*1\r\n:2\r\n+OK\r\n\(queued)*1\r\n$1\r\n2\r\n"
                )
            }
        }
    }

    // MARK: Several nodes

    @Test(
        "from feature version 16, a missing key that is created and deleted again has changed",
        arguments: [FeatureVersion.removedKeys - 1, FeatureVersion.removedKeys], [false, true])
    func createdAndDeleted(featureVersion: UInt16, isWatched: Bool) throws {
        let rig = try ClusterRig { $1.limits.snapshotLogByteCount = 4096 }
        rig.link(featureVersion: featureVersion)
        let (client, other) = (rig.connect(2, .plain), rig.connect(2, .plain))
        _ = rig.run([["SET", "k", "1"], ["DEL", "k"]], on: other)
        expect(rig.run([["WATCH", "k"]], on: client), equals: "+OK\r\n")
        let key = isWatched ? "k" : "other"
        _ = rig.run([["SET", key, "1"], ["DEL", key]], on: other)
        // The next leader knows of it only from a snapshot.
        for _ in 0..<20 {
            _ = rig.run([["SET", "filler", String(repeating: "x", count: 1000)]], on: other)
            rig.advance(milliseconds: 100)
        }
        try require(rig.changeSnapshots(on: 1) { _ in })
        rig.crash(1)
        try rig.start(1)
        rig.link(featureVersion: featureVersion)
        rig.advance(milliseconds: 500)
        for group: UInt32 in [1, 2] { rig.lead(1, group: group) }
        let aborts = isWatched && featureVersion >= FeatureVersion.removedKeys
        let reply = rig.run([["MULTI"], ["INCR", "n"], ["EXEC"]], on: client)
        rig.advance(milliseconds: 500)
        expect(
            reply + rig.take(client),
            equals: "+OK\r\n\(queued)" + (aborts ? "*-1\r\n" : "*1\r\n:1\r\n"))
        expect(rig.stateHash(1), equals: rig.stateHash(0))
    }

    @Test("a watched key is compared exactly after its shard has changed its leader")
    func failover() throws {
        let rig = try ClusterRig()
        rig.link()
        let (first, second) = (rig.connect(1, .plain), rig.connect(2, .plain))
        for isChanged in [false, true] {
            for group: UInt32 in [1, 2] { rig.lead(0, group: group) }
            expect(
                rig.run([["SET", "k", "1"], ["WATCH", "k"]], on: first), equals: "+OK\r\n+OK\r\n")
            for group: UInt32 in [1, 2] { rig.lead(2, group: group) }
            if isChanged { _ = rig.run([["SET", "k", "1"]], on: second) }
            for group: UInt32 in [1, 2] { rig.lead(1, group: group) }
            expect(
                rig.run([["MULTI"], ["INCR", "k"], ["EXEC"]], on: first),
                equals: "+OK\r\n\(queued)" + (isChanged ? "*-1\r\n" : "*1\r\n:2\r\n"))
        }
        rig.advance(milliseconds: 500)
        for group: UInt32 in [1, 2] {
            expect(rig.stateHash(0, group: group), equals: rig.stateHash(1, group: group))
            expect(rig.stateHash(0, group: group), equals: rig.stateHash(2, group: group))
        }
    }

    @Test("on the cluster listener another node's key is refused when it is queued")
    func moved() throws {
        let rig = try ClusterRig()
        rig.link(featureVersion: FeatureVersion.first)
        let client = rig.connect(1)
        expect(rig.run([["WATCH", "k"]], on: client).hasPrefix("-MOVED "))
        expect(rig.run([["MULTI"], ["GET", "k"]], on: client).hasPrefix("+OK\r\n-MOVED "))
        expect(rig.run([["EXEC"]], on: client).hasPrefix("-EXECABORT"))
    }

    @Test("a leader lost before EXEC is told to the client, and nothing has run")
    func lostLeader() throws {
        let rig = try ClusterRig()
        rig.link(featureVersion: FeatureVersion.first)
        let client = rig.connect(0)
        _ = rig.run([["MULTI"], ["SET", "k", "1"]], on: client)
        for group: UInt32 in [1, 2] { rig.lead(1, group: group) }
        expect(rig.run([["EXEC"]], on: client).hasPrefix("-MOVED "))
        expect(rig.run([["GET", "k"]], on: rig.connect(1)), equals: "$-1\r\n")
        expect(rig.run([["EXEC"]], on: client), equals: noMulti)
    }
}

private let listeners = [ListenerKind.cluster, .plain]
private let queued = "+QUEUED\r\n"
private let noMulti = "-ERR EXEC without MULTI\r\n"
private let wrongType =
    "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n"
