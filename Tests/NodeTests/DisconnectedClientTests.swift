import Expectations
import Primitives
import Testing

@testable import Node

/// Node 0 leads, and node 1 follows.
@Suite("Requests of a client that has disconnected") struct DisconnectedClientTests {
    private static let count = ["INCR", "n"]
    private static let publish = ["PUBLISH", "changed", "n"]

    private static func cluster() throws -> ClusterRig {
        let rig = try ClusterRig(count: 2)
        rig.link()
        return rig
    }

    private static func ask(_ rig: ClusterRig, _ words: String...) -> String {
        let client = rig.connect(0, .plain)
        let first = rig.run([words], on: client)
        rig.advance(milliseconds: 20)
        return first + rig.take(client)
    }

    @Test("run behind every kind of wait") func waits() throws {
        let rig = try Self.cluster()
        let barriers: [[[String]]] = [
            [Self.publish], [["GET", "n"]], [["INFO", "keyspace"]],
            [["SCRIPT", "LOAD", "return 1"]],
            [["WAIT", "1", "0"]], [["WATCH", "n"], ["MULTI"], Self.publish, ["EXEC"]],
            [["SELECT", "9"], ["FLUSHDB"], ["SELECT", "0"]],
            [["CLIENT", "REPLY", "OFF"], Self.publish],
        ]
        var clients: [ClusterRig.Client] = []
        for (node, quits) in [(0, false), (0, true), (1, false), (1, true)] {
            for barrier in barriers {
                let (client, step) = (rig.connect(node, .plain), barrier + [Self.count])
                let tail: [[String]] = quits ? [["QUIT"], Self.count] : []
                rig.receive(step + step + tail, on: client)
                if quits { rig.end(client) }
                rig.end(client, isReset: true)
                clients.append(client)
            }
        }
        rig.advance(milliseconds: 500)
        expect(Self.ask(rig, "INCRBY", "n", "0"), equals: ":\(2 * clients.count)\r\n")
        expect(clients.allSatisfy { rig.isClosed($0) })
    }

    @Test("run although nobody reads their large replies") func output() throws {
        let rig = try Self.cluster()
        expect(Self.ask(rig, "SETRANGE", "large", "999999", "x"), equals: ":1000000\r\n")
        let client = rig.connect(0, .plain)
        rig.receive(Array(repeating: ["GET", "large"], count: 20) + [Self.count], on: client)
        rig.end(client, isReset: true)
        rig.advance(milliseconds: 500)
        expect(Self.ask(rig, "GET", "n") == "$1\r\n1\r\n" && rig.take(client).isEmpty)
    }

    @Test("end at a blocking request, which takes nothing", arguments: [0, 1])
    func blocking(node: Int) throws {
        let rig = try Self.cluster()
        let client = rig.connect(node, .plain)
        rig.receive(
            [Self.count, Self.publish, Self.count, ["BLPOP", "q", "0"], Self.count], on: client)
        rig.end(client, isReset: true)
        expect(Self.ask(rig, "RPUSH", "q", "job"), equals: ":1\r\n")
        expect(Self.ask(rig, "LLEN", "q") == ":1\r\n" && rig.isClosed(client))
        expect(Self.ask(rig, "GET", "n"), equals: "$1\r\n2\r\n")
    }

    @Test("stop when the client is killed") func killed() throws {
        let rig = try Self.cluster()
        let client = rig.connect(0, .plain)
        let id = String(rig.run([["CLIENT", "ID"]], on: client).dropFirst().dropLast())
        rig.setDisk(of: 0, isHung: true)
        rig.receive([Self.count, Self.publish, Self.count], on: client)
        rig.end(client, isReset: true)
        expect(
            rig.run([["CLIENT", "KILL", "ID", id]], on: rig.connect(0, .plain)), equals: ":1\r\n")
        rig.setDisk(of: 0)
        rig.advance(milliseconds: 100)
        expect(Self.ask(rig, "GET", "n"), equals: "$1\r\n1\r\n")
    }

    @Test("are dropped after a minute") func limit() throws {
        let rig = try ClusterRig(count: 1)
        rig.link()
        expect(Self.ask(rig, "CLIENT", "PAUSE", "61000", "WRITE"), equals: "+OK\r\n")
        let client = rig.connect(0, .plain)
        expect(rig.run([Self.count], on: client), equals: "")
        rig.end(client, isReset: true)
        rig.skip(milliseconds: 59_000)
        expect(!rig.isClosed(client))
        rig.skip(milliseconds: 1500)
        rig.skip(milliseconds: 1500)
        expect(rig.isClosed(client) && Self.ask(rig, "GET", "n") == "$-1\r\n")
        expect(rig.log(0).contains { $0.hasSuffix("its remaining requests are dropped") })
    }
}
