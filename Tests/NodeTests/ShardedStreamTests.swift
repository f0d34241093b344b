import Expectations
import Node
import Primitives
import RESP
import Testing
import Topology

@testable import NodeProtocol

@Suite("Sharded streams") struct ShardedStreamTests {
    /// A node with two loops, on which clients use a stream in one piece and a sharded one side by side.
    private struct Pair {
        let rig: LoopRig
        let clients: [(loop: Int, id: ConnectionID)]
        var generator: SeededGenerator
        /// The IDs that each entry has, by its number.
        var ids: [(whole: String, sharded: String)] = []

        init(seed: UInt64) throws {
            rig = try LoopRig(directories: [MemoryDirectory(), MemoryDirectory()]) {
                $0.plainDatabaseZero = .sharded
            }
            rig.found()
            clients = [
                rig.connect(.plain), rig.connect(), rig.connect(loop: 1),
                rig.connect(loop: 1, .plain),
            ]
            generator = SeededGenerator(seed: seed)
        }

        /// Both streams' replies to a line in which `KEY` stands for the key, and `#n` for the ID of entry n.
        mutating func run(_ line: String) -> (whole: Reply, sharded: Reply) {
            let client = clients[generator.below(clients.count)]
            let replies = ["whole", "sharded"].map { key in
                let words = line.split(separator: " ").map { word in
                    guard word.hasPrefix("#"), let number = Int(word.dropFirst()) else {
                        return word == "KEY" ? key : String(word)
                    }
                    return key == "whole" ? ids[number].whole : ids[number].sharded
                }
                let text = rig.run([words], on: client)
                var position = 0
                let bytes = [UInt8](text.utf8)
                guard let reply = try? ReplyDecoder.decode(bytes.span, at: &position),
                    position == bytes.count
                else { return Reply.error("unreadable: \(text)") }
                return reply
            }
            return (replies[0], replies[1])
        }

        mutating func add() {
            // Else the order of two entries in one millisecond is that of their partitions.
            rig.advance(milliseconds: 20)
            let (whole, sharded) = run("XADD KEY * user \(generator.below(7)) n \(ids.count)")
            ids.append((whole.text ?? "?", sharded.text ?? "?"))
        }

        /// The reply to one of the streams, with the numbers of entries instead of their IDs.
        func named(_ reply: Reply) -> Reply {
            switch reply {
            case .bulk, .simple:
                let text = reply.text ?? ""
                let number = ids.firstIndex { $0.whole == text || $0.sharded == text }
                return .simple(number.map { "#\($0)" } ?? (text == "sharded" ? "whole" : text))
            case .array(let elements): return .array(elements.map(named))
            case .map(let elements): return .map(elements.map(named))
            default: return reply
            }
        }
    }

    @Test("answer like others, whoever asks", arguments: 1...12 as ClosedRange<UInt64>)
    func sameReplies(seed: UInt64) throws {
        var pair = try Pair(seed: seed)
        let client = pair.clients[0]
        let count = pair.generator.below(9) + 1
        expect(
            pair.rig.run(
                [["STREAM.SET", "sharded", "PARTITIONS", "\(count)", "BY", "user"]], on: client),
            equals: "+OK\r\n")
        pair.add()
        expect(pair.run("XGROUP CREATE KEY g 0") == (.simple("OK"), .simple("OK")))
        for _ in 0..<300 {
            func entry() -> String { "#\(pair.generator.below(pair.ids.count))" }
            func limit() -> Int { pair.generator.below(6) + 1 }
            let line: String
            switch pair.generator.below(22) {
            case 0..<6:
                pair.add()
                continue
            case 6: line = "XLEN KEY"
            case 7: line = "XRANGE KEY \(entry()) + COUNT \(limit())"
            case 8: line = "XRANGE KEY - \(entry())"
            case 9: line = "XREVRANGE KEY + - COUNT \(limit())"
            case 10: line = "XREVRANGE KEY \(entry()) -"
            case 11: line = "XREAD COUNT \(limit()) STREAMS KEY \(entry())"
            case 12: line = "XREAD STREAMS KEY +"
            case 13: line = "XDEL KEY \(entry()) \(entry()) \(entry())"
            case 14: line = "XACK KEY g \(entry()) \(entry())"
            case 15: line = "XDELEX KEY DELREF IDS 3 \(entry()) \(entry()) \(entry())"
            case 16: line = "XACKDEL KEY g IDS 2 \(entry()) \(entry())"
            case 17: line = "XPENDING KEY g"
            case 18: line = "XPENDING KEY g - + \(limit())"
            case 19: line = "XCLAIM KEY g other 0 \(entry()) \(entry()) FORCE JUSTID"
            case 20: line = "XREADGROUP GROUP g other COUNT \(limit()) STREAMS KEY 0"
            default: line = "XRANGE KEY x +"
            }
            let (whole, sharded) = pair.run(line)
            expect(pair.named(whole), equals: pair.named(sharded), "\(line)")
        }
    }

    @Test("give each entry to one consumer, and those of a user in their order")
    func groups() throws {
        var pair = try Pair(seed: 1)
        let client = pair.clients[0]
        _ = pair.rig.run(
            [["STREAM.SET", "sharded", "PARTITIONS", "5", "BY", "user", "GROUP", "g"]], on: client)
        for _ in 0..<100 { pair.add() }
        var seen: [Int] = []
        while seen.count < 100 {
            let reply = pair.run("XREADGROUP GROUP g c COUNT 7 STREAMS KEY >").sharded
            let entries = reply.elements?.first?.elements?.last?.elements ?? []
            expect(1...7 ~= entries.count)
            if entries.isEmpty { break }
            for entry in entries {
                guard case .simple(let name)? = pair.named(entry).elements?.first else { continue }
                seen.append(Int(name.dropFirst()) ?? -1)
            }
        }
        expect(seen.sorted(), equals: Array(0..<100))
        expect(pair.run("XREADGROUP GROUP g c COUNT 7 STREAMS KEY >").sharded, equals: .null)
    }

    @Test(
        "change nothing if one ID is invalid",
        arguments: [
            "XDEL KEY", "XACK KEY g", "XDELEX KEY IDS 9", "XACKDEL KEY g IDS 9",
            "XNACK KEY g FAIL IDS 9",
        ])
    func invalidID(command: String) throws {
        var pair = try Pair(seed: 3)
        _ = pair.rig.run(
            [["STREAM.SET", "sharded", "PARTITIONS", "4", "BY", "user"]], on: pair.clients[0])
        for _ in 0..<8 { pair.add() }
        _ = pair.run("XGROUP CREATE KEY g 0")
        for _ in 0..<8 { _ = pair.run("XREADGROUP GROUP g c STREAMS KEY >") }
        let (whole, sharded) = pair.run("\(command) #0 #1 #2 #3 #4 #5 #6 #7 *")
        expect(whole, equals: .error("ERR Invalid stream ID specified as stream command argument"))
        expect(sharded, equals: whole)
        expect(pair.run("XLEN KEY").sharded, equals: .integer(8))
        expect(pair.run("XPENDING KEY g - + 10 c").sharded.elements?.count, equals: 8)
    }

    @Test("name deliveries, and refuse the token of an earlier one") func deliveries() throws {
        var pair = try Pair(seed: 4)
        let featureVersion = NodeFeatureVersion(
            node: LoopRig.node, featureVersion: FeatureVersion.newest)
        pair.rig.post(.proposeMetadata(.setFeatureVersions([featureVersion])), to: 0)
        pair.rig.advance(milliseconds: 200)
        _ = pair.rig.run(
            [["STREAM.SET", "sharded", "PARTITIONS", "4", "BY", "user"]], on: pair.clients[0])
        for _ in 0..<8 { pair.add() }
        _ = pair.run("XGROUP CREATE KEY g 0")
        func tokens(_ reply: Reply) -> [Reply] {
            (reply.elements?.first?.elements?.last?.elements ?? []).compactMap { $0.elements?.last }
        }
        var first: [Reply] = []
        for _ in 0..<8 {
            first += tokens(pair.run("XREADGROUP GROUP g c WITHDELIVERY STREAMS KEY >").sharded)
        }
        expect(first, equals: [Reply](repeating: .integer(1), count: 8))
        let second = tokens(pair.run("XREADGROUP GROUP g c WITHDELIVERY STREAMS KEY 0").sharded)
        expect(second, equals: [Reply](repeating: .integer(2), count: 8))
        for command in [
            "XCLAIM KEY g c 0 #0 #1 #2 #3 #4 #5 #6 #7 JUSTID", "XACKDEL KEY g IDS 2 #0 #1",
            "XNACK KEY g FAIL IDS 3 #2 #3 #4", "XACK KEY g #5 #6 #7",
        ] {
            for token in 1...2 {
                let (whole, sharded) = pair.run("\(command) OWNER c DELIVERY \(token)")
                expect(pair.named(sharded), equals: pair.named(whole), "\(command) \(token)")
            }
        }
        expect(pair.run("XPENDING KEY g - + 10 c").sharded.elements?.count, equals: 0)
    }

    @Test("wake who waits, and end the wait as for any stream") func waiting() throws {
        let pair = try Pair(seed: 2)
        let (rig, client) = (pair.rig, pair.clients[0])
        _ = rig.run(
            [["STREAM.SET", "s", "PARTITIONS", "4", "BY", "user", "GROUP", "g"]], on: client)
        for (listener, command) in [
            (
                ListenerKind.plain,
                ["XREADGROUP", "GROUP", "g", "c", "BLOCK", "0", "STREAMS", "s", ">"]
            ),
            (.cluster, ["XREADGROUP", "GROUP", "g", "c", "BLOCK", "0", "STREAMS", "s", ">"]),
            (.plain, ["XREAD", "BLOCK", "0", "STREAMS", "s", "$"]),
            (.cluster, ["XREAD", "BLOCK", "0", "STREAMS", "s", "$"]),
        ] {
            // The longest time that can be said.
            let patient = rig.connect()
            let longest = command.map { $0 == "0" ? "9223372036854775807" : $0 }
            expect(rig.run([longest], on: patient), equals: "")
            rig.disconnect(patient)
            let reader = rig.connect(loop: 0, listener)
            let number = rig.run([["CLIENT", "ID"]], on: reader).dropFirst().dropLast()
            expect(rig.run([command], on: reader), equals: "")
            rig.advance(milliseconds: 5000)
            expect(rig.run([["XADD", "s", "*", "user", "a"]], on: client).hasPrefix("$"))
            expect(rig.takeReceived(reader.id).contains("$4\r\nuser\r\n$1\r\na\r\n"))
            let short = command.map { $0 == "0" ? "200" : $0 }
            expect(rig.run([short], on: reader), equals: "")
            rig.advance(milliseconds: 400)
            expect(rig.takeReceived(reader.id), equals: "*-1\r\n")
            expect(rig.run([command], on: reader), equals: "")
            expect(
                rig.run([["CLIENT", "UNBLOCK", String(number), "ERROR"]], on: client),
                equals: ":1\r\n")
            expect(rig.takeReceived(reader.id).hasPrefix("-UNBLOCKED"))
        }
    }

    @Test("give nothing to who is gone, though it waited at a stream that was made again")
    func goneReaders() throws {
        let pair = try Pair(seed: 5)
        let (rig, client) = (pair.rig, pair.clients[0])
        let set = ["STREAM.SET", "s", "PARTITIONS", "4", "BY", "user", "GROUP", "g"]
        // The last `BLOCK` counts.
        let read = [
            "XREADGROUP", "GROUP", "g", "c", "BLOCK", "1", "BLOCK", "0", "STREAMS", "s", ">",
        ]
        for listener in [ListenerKind.plain, .cluster] {
            expect(rig.run([set], on: client), equals: "+OK\r\n")
            expect(rig.run([["XLEN", "s"]], on: rig.connect(loop: 1, .plain)), equals: ":0\r\n")
            expect(rig.run([["DEL", "s"], set], on: client), equals: ":1\r\n+OK\r\n")
            let reader = rig.connect(loop: 1, listener)
            expect(rig.run([read], on: reader), equals: "")
            rig.advance(milliseconds: 100)
            expect(rig.isReading(reader), "the end of who waits must be seen")
            rig.disconnect(reader)
            rig.advance(milliseconds: 100)
            let added = (0..<20).map { ["XADD", "s", "*", "user", "\($0)"] }
            _ = rig.run(added, on: client)
            expect(rig.run([["XPENDING", "s", "g"]], on: client).hasPrefix("*4\r\n:0\r\n"))
            // Whichever partition has something, who waits gets it.
            for user in 0..<8 {
                _ = rig.run([["XGROUP", "SETID", "s", "g", "$"]], on: client)
                let other = rig.connect(loop: 0, listener)
                expect(rig.run([read], on: other), equals: "")
                _ = rig.run([["XADD", "s", "*", "user", "u\(user)"]], on: client)
                expect(rig.takeReceived(other.id).contains("u\(user)"))
                rig.disconnect(other)
            }
            expect(rig.run([["DEL", "s"]], on: client), equals: ":1\r\n")
        }
    }

    @Test("are gone when they are deleted, and the key can be another one's") func deletion() throws
    {
        let pair = try Pair(seed: 3)
        let (rig, client, other) = (pair.rig, pair.clients[0], pair.clients[1])
        for count in ["3", "8"] {
            let set = ["STREAM.SET", "s", "PARTITIONS", count, "BY", "user"]
            expect(rig.run([set], on: client), equals: "+OK\r\n")
            expect(rig.run([["XADD", "s", "*", "user", "a"]], on: other).hasPrefix("$"))
            expect(rig.run([["XLEN", "s"], ["DBSIZE"]], on: client), equals: ":1\r\n:2\r\n")
            expect(rig.run([["SET", "s", "v"]], on: client).hasPrefix("-ERR 's' is a sharded"))
            expect(
                rig.run([["EXPIRE", "s", "100"], ["TTL", "s"]], on: other), equals: ":1\r\n:100\r\n"
            )
            // A node that doesn't know the stream yet keeps the order, too.
            expect(
                rig.run([["EXPIRE", "s", "50"], ["TTL", "s"]], on: pair.clients[3]),
                equals: ":1\r\n:50\r\n")
            expect(rig.run([["DEL", "s"], ["XLEN", "s"]], on: client), equals: ":1\r\n:0\r\n")
            expect(rig.run([["DBSIZE"], ["EXISTS", "s"]], on: client), equals: ":0\r\n:0\r\n")
            expect(rig.run([["XADD", "s", "*", "shop", "a"]], on: client).hasPrefix("$"))
            expect(rig.run([["XLEN", "s"], ["DEL", "s"]], on: other), equals: ":1\r\n:1\r\n")
        }
        expect(
            rig.run(
                [["STREAM.SET", "s", "PARTITIONS", "3", "BY", "user"], ["EXPIRE", "s", "1"]],
                on: client),
            equals: "+OK\r\n:1\r\n")
        rig.advance(milliseconds: 1500)
        expect(
            rig.run([["XADD", "s", "*", "shop", "a"], ["TYPE", "s"]], on: client).hasPrefix("$"))
    }

    @Test("keep the order of a pipeline, also of one whose client is gone") func pipeline() throws {
        let pair = try Pair(seed: 4)
        let (rig, client) = (pair.rig, pair.clients[0])
        _ = rig.run([["STREAM.SET", "s", "PARTITIONS", "6", "BY", "user"]], on: client)
        for listener in [ListenerKind.plain, .cluster] {
            let writer = rig.connect(loop: 0, listener)
            let commands = (0..<200).map { ["XADD", "s", "*", "user", "u", "n", "\($0)"] }
            let ids = rig.run(commands + [["XLEN", "s"], ["PING"]], on: writer)
            expect(ids.hasSuffix(":200\r\n+PONG\r\n"))
            rig.receive(commands.map(resp).joined(), on: writer)
            rig.disconnect(writer)
            rig.advance(milliseconds: 100)
            let entries = rig.run([["XRANGE", "s", "-", "+"]], on: client)
            let numbers = entries.split(separator: "\r\n").filter {
                $0.first?.isNumber == true && !$0.contains("-")
            }
            expect(numbers.compactMap { Int($0) }, equals: Array(0..<200) + Array(0..<200))
            expect(rig.run([["XTRIM", "s", "MAXLEN", "0"]], on: client), equals: ":400\r\n")
        }
    }
}
