import Expectations
import Primitives
import Testing

@testable import Node

/// Clients of the cluster listener that ask for keys of a shard on another loop. `{b}` is on loop 1, `{a}` on loop 0.
@Suite("Keys on another loop") struct OtherLoopTests {
    private let rig: ClusterRig

    init() throws { rig = try ClusterRig(loops: 2) { $1.allowsDebug = true } }

    @Test("are read and written in the order of the requests") func order() {
        let client = rig.connect(0)
        let requests = (0..<50).flatMap { number in
            [["INCR", "{b}"], ["INCR", "{a}"], ["APPEND", "{b}s", "\(number % 10)"]]
        }
        let replies = (1...50).map { ":\($0)\r\n:\($0)\r\n:\($0)\r\n" }.joined()
        expect(rig.run(requests, on: client), equals: replies)
        expect(
            rig.run([["GET", "{b}"], ["GET", "{a}"]], on: client),
            equals: "$2\r\n50\r\n$2\r\n50\r\n")
    }

    @Test("move with their leader, and are done once") func moves() {
        rig.link(featureVersion: FeatureVersion.first)
        let client = rig.connect(0)
        expect(rig.run([["INCR", "{b}"]], on: client), equals: ":1\r\n")
        rig.lead(1, group: 1)
        expect(rig.run([["INCR", "{b}"]], on: client), equals: "-MOVED 3300 node1:7000\r\n")
        expect(rig.run([["INCR", "{b}"]], on: rig.connect(1)), equals: ":2\r\n")
        rig.lead(0, group: 1)
        rig.advance(milliseconds: 500)
        // The other loop refuses what belongs to its earlier term, and is asked again.
        expect(rig.run([["INCR", "{b}"]], on: client), equals: "")
        rig.advance(milliseconds: 100)
        expect(rig.take(client), equals: ":3\r\n")
    }

    @Test("can be asked of a replica that doesn't lead") func replicas() {
        rig.link(featureVersion: FeatureVersion.first)
        rig.lead(1, group: 1)
        let before = rig.stateHash(0)
        expect(rig.run([["DEBUG", "SPOIL", "{b}7"]], on: rig.connect(0)), equals: "+OK\r\n")
        expect(rig.stateHash(0), differsFrom: before)
    }

    @Test("are left alone once the client is gone") func ends() {
        let writer = rig.connect(0)
        let group = ["XGROUP", "CREATE", "{b}s", "g", "0", "MKSTREAM"]
        expect(rig.run([group], on: writer), equals: "+OK\r\n")
        let client = rig.connect(0)
        let read = ["XREADGROUP", "GROUP", "g", "c", "BLOCK", "0", "STREAMS", "{b}s", ">"]
        expect(rig.run([read], on: client), equals: "")
        rig.disconnect(client)
        rig.advance(milliseconds: 200)
        expect(rig.run([["XADD", "{b}s", "1-1", "k", "v"]], on: writer), equals: "$3\r\n1-1\r\n")
        expect(
            rig.run([["XPENDING", "{b}s", "g"]], on: writer),
            equals: "*4\r\n:0\r\n$-1\r\n$-1\r\n*-1\r\n")
    }
}
