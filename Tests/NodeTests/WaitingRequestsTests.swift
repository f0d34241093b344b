import Expectations
import NodeProtocol
import Primitives
import Testing
import Topology

@testable import Node
@testable import Sessions

/// Each test overwrites the framing of the waiting input, so a second parse would be a protocol error.
@Suite("A request that waits is not parsed again") struct WaitingRequestsTests {
    private let rig: ClusterRig

    init() throws {
        rig = try ClusterRig()
        rig.link()
    }

    private func setRules(_ text: String, number: UInt64 = 1) {
        let change = ParameterChange(
            node: ClusterRig.nodeID(0), mark: ParameterChangeMark(process: 1, number: number),
            values: [ParameterValue(SpreadRules.parameter, text)])
        rig.propose(.setParameters(change))
        rig.advance(milliseconds: 1000)
    }

    /// Makes the requests that begin with `start` unreadable, and returns how many there were.
    private func garble(_ start: String, of client: ClusterRig.Client) throws -> Int {
        let count: Int?? = rig.withReplica(on: client.node) { core, _ in
            guard let index = core.services.connections.session(client.id) else { return nil }
            let input = core.services.connections[index].input
            let offsets = input.indices.filter { input[$0...].starts(with: start.utf8) }
            for offset in offsets {
                core.services.connections[index].input[offset + 1] = UInt8(ascii: "x")
            }
            return offsets.count
        }
        return try require(count ?? nil)
    }

    /// A client of node 1, whose first read has probed the leader.
    private func clientOfFollower(key: String) -> ClusterRig.Client {
        let client = rig.connect(1, .plain)
        expect(rig.run([["GET", key]], on: client), equals: "$-1\r\n")
        return client
    }

    private func replies(to client: ClusterRig.Client) -> String {
        rig.settle()
        rig.advance(milliseconds: 200)
        return rig.take(client)
    }

    @Test func behindAPause() throws {
        let client = rig.connect(0, .plain)
        let text = String(repeating: "x", count: 200)
        _ = rig.run([["CLIENT", "PAUSE", "150", "WRITE"]], on: rig.connect(0, .plain))
        rig.advance(milliseconds: 20)
        let echoes = Array(repeating: ["ECHO", text], count: 5)
        expect(rig.run([["SET", "k", "1"]] + echoes, on: client), equals: "")
        expect(try garble("*2\r\n$4\r\nECHO", of: client), equals: 5)
        expect(
            replies(to: client),
            equals: "+OK\r\n" + String(repeating: "$200\r\n\(text)\r\n", count: 5))
    }

    @Test(arguments: [2, 40])
    func aLongReadOnAFollower(fieldCount: Int) throws {
        let client = clientOfFollower(key: "hash")
        let fields = (0..<fieldCount).map { String(repeating: "\($0)", count: 300) }
        rig.receive([["HMGET", "hash"] + fields], on: client)
        expect(try garble("*\(fieldCount + 2)\r\n", of: client), equals: 1)
        expect(
            replies(to: client),
            equals: "*\(fieldCount)\r\n" + String(repeating: "$-1\r\n", count: fieldCount))
        expect(rig.counters(1).followerReads, equals: 1)
    }

    @Test func theReadsThatDecideTheRouteOfSpreadKeys() throws {
        setRules("2 0 =cache:")
        let client = clientOfFollower(key: "cache:{a}")
        rig.receive([["GET", "cache:{a}1"], ["GET", "cache:{a}2"]], on: client)
        expect(try garble("*2\r\n", of: client), equals: 2)
        expect(replies(to: client), equals: "$-1\r\n$-1\r\n")
        expect(rig.counters(1).followerReads, equals: 2)
    }

    @Test func unlessTheMetadataHasChanged() throws {
        let client = rig.connect(0, .plain)
        _ = rig.run([["CLIENT", "PAUSE", "1100", "WRITE"]], on: rig.connect(0, .plain))
        rig.advance(milliseconds: 20)
        let echo = ["ECHO", String(repeating: "x", count: 200)]
        expect(rig.run([["SET", "k", "1"], echo], on: client), equals: "")
        expect(try garble("*2\r\n$4\r\nECHO", of: client), equals: 1)
        setRules("2 0 =cache:")
        rig.advance(milliseconds: 1000)
        expect(
            replies(to: client), equals: "+OK\r\n-ERR Protocol error: invalid multibulk length\r\n")
    }
}
