import Consensus
import Expectations
import Node
import Primitives
import Testing

@testable import NodeProtocol

/// A few bytes of request must not be able to stop a node, or all replicas of a shard, by what they ask for.
@Suite("Small requests for much") struct AmplificationTests {
    private func bootstrapped(adjust: (inout LoopSettings) -> Void) throws -> LoopRig {
        let rig = try LoopRig(adjust: adjust)
        rig.found()
        return rig
    }

    private func entryCount(_ rig: LoopRig) -> Int { rig.counters().entriesApplied }

    @Test(
        "writes that make much beside what they bring get entries of their own",
        arguments: [
            ("SETRANGE {a}t 60000 x", "SETRANGE {a}u 60000 x", ":60001\r\n"),
            ("COPY {a}s {a}t", "COPY {a}s {a}t REPLACE", ":1\r\n"),
            ("COPY {a}s {a}t", "COPY {a}s {a}u", ":1\r\n"),
        ])
    func alone(first: String, second: String, reply: String) throws {
        let rig = try bootstrapped { $0.proposalByteCount = 50_000 }
        let client = rig.connect()
        expect(rig.run([["SETRANGE", "{a}s", "60000", "x"]], on: client), equals: ":60001\r\n")
        let before = entryCount(rig)
        let lines = [first, "COPY {a}none {a}t", "DEL {a}t", second]
        let replies = rig.run(lines.map { $0.split(separator: " ").map(String.init) }, on: client)
        expect(replies, equals: reply + ":0\r\n:1\r\n" + reply)
        expect(entryCount(rig) - before, equals: 3)
    }

    @Test(
        "strings that have no room for what is added get entries of their own",
        arguments: [["APPEND", "{a}1"], ["SETRANGE", "{a}1", "60000"]])
    func copiedToGrow(command: [String]) throws {
        let rig = try bootstrapped { $0.proposalByteCount = 50_000 }
        let client = rig.connect()
        let value = String(repeating: "v", count: 60_000)
        // More than the last granule of memory has room for.
        let added = String(repeating: "x", count: 20)
        let (first, second) = (command + [added], ["APPEND", "{a}2", added])
        for key in ["{a}1", "{a}2"] { _ = rig.run([["SET", key, value]], on: client) }
        func entries(of commands: [[String]]) -> Int {
            let before = entryCount(rig)
            _ = rig.run(commands, on: client)
            return entryCount(rig) - before
        }
        expect(entries(of: [first, ["SET", "{a}3", "1"], second]), equals: 3)
        // There is room now.
        expect(entries(of: [first, ["SET", "{a}3", "2"], second]), equals: 1)
        expect(rig.run([["STRLEN", "{a}2"]], on: client), equals: ":60040\r\n")
    }

    @Test(
        "turns end early for what an entry makes or copies, not only for what it brings",
        arguments: [["SETRANGE", "60000", "x"], ["APPEND", String(repeating: "x", count: 20)]])
    func turns(command: [String]) throws {
        // 256 bytes cost as much as a command.
        let rig = try bootstrapped { $0.applyBatchCommandCount = 100 }
        let client = rig.connect()
        if command[0] == "APPEND" {
            let value = String(repeating: "v", count: 60_000)
            for key in ["{a}", "{b}"] { _ = rig.run([["SET", key, value]], on: client) }
        }
        rig.isDiskSlow = true
        // Two shards' entries, which are on disk at the same time.
        let commands = ["{a}", "{b}"].map { [command[0], $0] + command[1...] }
        expect(rig.run(commands, on: client), equals: "")
        rig.isDiskSlow = false
        rig.startRecordingTurns()
        rig.finishDisk()
        let turns = rig.recordedTurns ?? []
        let applied = zip(turns, turns.dropFirst()).map { before, after in
            zip(before, after).reduce(0) { $0 + Int($1.1.rawValue - $1.0.rawValue) }
        }
        expect(applied.reduce(0, +) == 2 && applied.max() == 1)
        let length = command[0] == "APPEND" ? 60_020 : 60_001
        expect(rig.takeReceived(client.id), equals: String(repeating: ":\(length)\r\n", count: 2))
    }

    @Test("a read that works much leaves the turn to the others, and nobody is left waiting")
    func sharedTurns() throws {
        let rig = try bootstrapped { $0.turnWorkByteCount = 1 }
        let (greedy, other) = (rig.connect(), rig.connect())
        let texts = ["abcdefgh", "abxcdyefgzh"]
        _ = rig.run([["SET", "{a}1", texts[0]], ["SET", "{a}2", texts[1]]], on: greedy)
        let lcs = ["LCS", "{a}1", "{a}2"]
        let reply = "$8\r\nabcdefgh\r\n"
        let before = rig.counters().parked
        // The other's request comes in the turn that the first one has spent.
        rig.receive(Array(repeating: lcs, count: 5).map(resp).joined(), on: greedy)
        rig.receive(resp(["GET", "{a}1"]) + resp(lcs), on: other)
        rig.startRecordingTurns()
        rig.advance(milliseconds: 10)
        expect(rig.takeReceived(greedy.id), equals: String(repeating: reply, count: 5))
        expect(rig.takeReceived(other.id), equals: "$8\r\nabcdefgh\r\n" + reply)
        expect(rig.counters().parked - before, atLeast: 2)
        // One of them in each turn at most.
        expect((rig.recordedTurns?.count ?? 0), atLeast: 6)
    }

    @Test("a walk over many keys lets others ask in between, and answers as if it had not")
    func walks() throws {
        let rig = try bootstrapped { $0.turnWorkByteCount = 64 * 256 }
        let (greedy, other) = (rig.connect(), rig.connect())
        for number in 0..<2000 { rig.receive(resp(["SET", "{b}\(number)", "v"]), on: greedy) }
        rig.advance(milliseconds: 10)
        _ = rig.takeReceived(greedy.id)
        rig.receive(resp(["KEYS", "*"]), on: greedy)
        rig.receive(resp(["KEYS", "*77"]), on: other)
        rig.startRecordingTurns()
        rig.advance(milliseconds: 10)
        expect(rig.takeReceived(greedy.id).hasPrefix("*2000\r\n"))
        expect(rig.takeReceived(other.id).hasPrefix("*20\r\n"))
        expect((rig.recordedTurns?.count ?? 0), atLeast: 2 * 2000 / 256)
    }

    @Test("a pattern that would take long for each key is refused by name") func patterns() throws {
        let rig = try bootstrapped { _ in }
        let pattern = "*" + String(repeating: "?", count: 2000) + "*"
        let error =
            "-ERR the pattern is too long: its parts with '?' or '[' may match 1024 bytes at most\r\n"
        for listener in [ListenerKind.cluster, .plain] {
            let client = rig.connect(listener)
            expect(
                rig.run(
                    [
                        ["KEYS", pattern], ["SCAN", "0", "MATCH", pattern],
                        ["HSET", "h", "f", "v"],
                        ["HSCAN", "h", "0", "MATCH", pattern],
                    ], on: client), equals: error + error + ":1\r\n" + error)
        }
    }

    @Test("reads that work much are not done together behind a write of their connection")
    func behindWrite() throws {
        let rig = try bootstrapped { $0.applyBatchCommandCount = 20 }
        let client = rig.connect()
        let text = String(repeating: "abcdefghij", count: 30)
        _ = rig.run([["SET", "{a}1", text], ["SET", "{a}2", "x" + text]], on: client)
        let lcs = Array(repeating: ["LCS", "{a}1", "{a}2", "LEN"], count: 5)
        rig.startRecordingTurns()
        let replies = rig.run([["SET", "{a}3", "1"]] + lcs + [["GET", "{a}3"]], on: client)
        expect(replies, equals: "+OK\r\n" + String(repeating: ":300\r\n", count: 5) + "$1\r\n1\r\n")
        expect((rig.recordedTurns?.count ?? 0), atLeast: 6)
    }

    @Test(
        "a turn ends when a few bytes have asked for much, whatever the command",
        arguments: [
            "DIGEST {a}s", "SET {a}s x IFDEQ 0123456789abcdef", "DELEX {a}s IFDEQ 0123456789abcdef",
            "GETRANGE {a}s 0 2000", "MGET {a}t {a}t {a}t", "HSCAN {a}h 0 COUNT 1000 MATCH none",
            "MEMORY USAGE {a}h SAMPLES 0", "HMGET {a}h 199 199 199 199 199 199",
            "INCREX {a}f BYFLOAT 1 UBOUND 0", "COMMAND COUNT", "RANDOMKEY",
        ])
    func counted(line: String) throws {
        let rig = try bootstrapped { $0.turnWorkByteCount = 1000 }
        let client = rig.connect()
        let fields = (0..<200).flatMap { ["\($0)", ""] }
        let text = String(repeating: "v", count: 400)
        let made = [
            ["SETRANGE", "{a}s", "60000", "x"], ["SET", "{a}t", text], ["HSET", "{a}h"] + fields,
            ["SET", "{a}f", "1e300"],
        ]
        expect(rig.run(made, on: client), equals: ":60001\r\n+OK\r\n:200\r\n+OK\r\n")
        let command = line.split(separator: " ").map(String.init)
        func turnCount(of commands: [[String]]) -> Int {
            rig.startRecordingTurns()
            _ = rig.run(commands, on: client)
            return rig.recordedTurns?.count ?? 0
        }
        let fewest = turnCount(of: Array(repeating: ["GET", "{a}none"], count: 10))
        expect(turnCount(of: Array(repeating: command, count: 10)), atLeast: fewest + 9)
    }

    // MARK: Entries that take several turns

    @Test("an entry that takes long goes on in the next turn, and other shards come in between")
    func longEntry() throws {
        let rig = try bootstrapped { $0.applyBatchCommandCount = 100 }
        let (greedy, other) = (rig.connect(), rig.connect())
        rig.isDiskSlow = true
        let increments = Array(repeating: ["INCRBYFLOAT", "{a}", "1e4900"], count: 20)
        expect(rig.run(increments, on: greedy), equals: "")
        expect(rig.run([["SET", "{b}", "1"]], on: other), equals: "")
        rig.isDiskSlow = false
        rig.startRecordingTurns()
        rig.finishDisk()
        expect(rig.takeReceived(other.id), equals: "+OK\r\n")
        let replies = rig.takeReceived(greedy.id).split(separator: "\r\n")
        expect(replies.count == 40 && replies[39].hasPrefix("200000000000000000"))
        let turns = rig.recordedTurns ?? []
        let last = try require(turns.last)
        expect(turns.count, above: 20)
        // Group 1 has {b}, group 2 {a}.
        let served = try require(turns.firstIndex { $0[1] == last[1] })
        let applied = try require(turns.firstIndex { $0[2] == last[2] })
        expect(applied - served, above: 15, "\(turns)")
    }

    @Test("between two commands of an entry what is done can be read, and no snapshot is taken")
    func betweenCommands() throws {
        let rig = try bootstrapped { settings in
            settings.applyBatchCommandCount = 1
            settings.limits.snapshotLogByteCount = 0
        }
        let (writer, reader) = (rig.connect(), rig.connect())
        // Something that a snapshot would be taken of.
        expect(rig.run([["SET", "{a}1", "v"]], on: writer), equals: "+OK\r\n")
        rig.isDiskSlow = true
        expect(rig.run(Array(repeating: ["INCR", "{a}"], count: 50), on: writer), equals: "")
        rig.isDiskSlow = false
        var seen = ""
        while !rig.endTurn() {
            seen += rig.takeReceived(reader.id)
            guard rig.stateHash(of: 2) == nil else { continue }
            rig.pause(milliseconds: 1)
            rig.receive(resp(["GET", "{a}"]), on: reader)
        }
        expect(rig.takeReceived(writer.id).hasSuffix(":49\r\n:50\r\n"))
        expect(seen.hasPrefix("$1\r\n1\r\n$1\r\n2\r\n$1\r\n3\r\n"), "\(seen)")
        let again = try LoopRig(directories: rig.directories)
        again.advance(milliseconds: 1000)
        expect(again.run([["GET", "{a}"]], on: again.connect()), equals: "$2\r\n50\r\n")
    }

    @Test("a read behind a write of a partly applied entry doesn't see what comes after that entry")
    func behindPart() throws {
        let rig = try bootstrapped { $0.applyBatchCommandCount = 1 }
        let (client, other) = (rig.connect(), rig.connect())
        rig.isDiskSlow = true
        expect(rig.run(Array(repeating: ["INCR", "{a}"], count: 9), on: client), equals: "")
        rig.isDiskSlow = false
        for _ in 0..<10 where rig.stateHash(of: 2) != nil { rig.endTurn() }
        rig.isDiskSlow = true
        rig.receive(resp(["INCR", "{a}"]), on: other)
        rig.endTurn()
        expectNil(rig.stateHash(of: 2))
        rig.receive(resp(["GET", "{a}"]), on: client)
        while rig.stateHash(of: 2) == nil { rig.endTurn() }
        rig.receive(resp(["GET", "{a}"]), on: client)
        rig.isDiskSlow = false
        rig.finishDisk()
        expect(rig.takeReceived(client.id).hasSuffix(":9\r\n$1\r\n9\r\n$1\r\n9\r\n"))
        expect(rig.takeReceived(other.id), equals: ":10\r\n")
    }

    @Test("a client that waits for the rest of an entry is told when its replica is given up")
    func givenUp() throws {
        let rig = try bootstrapped { $0.applyBatchCommandCount = 1 }
        let client = rig.connect()
        rig.isDiskSlow = true
        expect(rig.run(Array(repeating: ["INCR", "{a}"], count: 3), on: client), equals: "")
        rig.isDiskSlow = false
        for _ in 0..<10 where rig.stateHash(of: 2) != nil { rig.endTurn() }
        rig.quarantine(2)
        let replies = rig.takeReceived(client.id).split(separator: "\r\n")
        expect(replies.count == 3 && replies[0] == ":1")
        expect(replies.dropFirst().allSatisfy { $0.hasPrefix("-UNCERTAIN ") }, "\(replies)")
    }

    @Test("an LCS with nothing looks at nothing, whatever it is compared with")
    func empty() throws {
        let rig = try bootstrapped { $0.turnWorkByteCount = 1 }
        let client = rig.connect()
        _ = rig.run([["SET", "{a}1", "abcd"], ["HSET", "{a}h", "f", "v"]], on: client)
        let compared = [
            ["LCS", "{a}1", "{a}2"], ["LCS", "{a}2", "{a}1", "LEN"], ["LCS", "{a}2", "{a}2"],
        ]
        expect(rig.run(compared, on: client), equals: "$0\r\n\r\n:0\r\n$0\r\n\r\n")
        let refused = [["LCS", "{a}2", "{a}h"], ["LCS", "{a}h", "{a}1"]]
        let error = "-ERR The specified keys must contain string values\r\n"
        expect(rig.run(refused, on: client), equals: error + error)
    }

    @Test("a reply that is too long is an error, and what follows is answered", arguments: [0, 1])
    func replies(loop: Int) throws {
        let rig = try LoopRig(directories: [MemoryDirectory(), MemoryDirectory()]) {
            $0.replyByteCount = 5000
        }
        rig.found()
        let client = rig.connect(loop: loop)
        let value = String(repeating: "x", count: 1000)
        expect(rig.run([["SET", "{a}k", value]], on: client), equals: "+OK\r\n")
        let error = "-ERR the reply would have more than 5000 bytes\r\n"
        let whole = "$1000\r\n\(value)\r\n"
        let commands = [
            ["MGET"] + Array(repeating: "{a}k", count: 6), ["GET", "{a}k"],
            ["MGET"] + Array(repeating: "{a}k", count: 4),
        ]
        expect(rig.run([commands[0]], on: client), equals: error)
        expect(rig.run([commands[1]], on: client), equals: whole)
        expect(
            rig.run([commands[2]], on: client),
            equals: "*4\r\n" + String(repeating: whole, count: 4))
        // Behind a write, and of a write.
        expect(
            rig.run([["HSET", "{a}h", "f", value], commands[0]], on: client),
            equals: ":1\r\n" + error)
        // More than there is data, and so more than a command may take away.
        let fields = Array(repeating: "f", count: 20)
        expect(
            rig.run([["HGETEX", "{a}h", "PERSIST", "FIELDS", "20"] + fields], on: client),
            equals: error)
        expect(
            rig.run(
                [
                    ["HGETEX", "{a}h", "EX", "100", "FIELDS", "20"] + fields,
                    ["HTTL", "{a}h", "FIELDS", "1", "f"],
                ], on: client),
            equals:
                "-ERR the write was done, and its reply would have more than 5000 bytes\r\n*1\r\n:100\r\n"
        )
        expect(rig.run([commands[1]], on: client), equals: whole)
        // For commands that no single shard does.
        let keys = (0..<6).map { ["SET", "{a}\($0)\(value)", ""] }
        expect(rig.run(keys, on: client), equals: String(repeating: "+OK\r\n", count: 6))
        let scan = ["SCAN", "0", "COUNT", "100"]
        expect(rig.run([scan, ["PING"]], on: client), equals: error + "+PONG\r\n")
    }
}
