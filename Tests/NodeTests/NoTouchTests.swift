import Expectations
import Primitives
import Testing
import Topology

@testable import Node

@Suite("CLIENT NO-TOUCH") struct NoTouchTests {
    private static let noTouch = ["CLIENT", "NO-TOUCH", "ON"]
    /// Commands, and whether they use the key `b` though the connection touches nothing.
    private static let cases: [([[String]], Bool)] = [
        ([["GET", "b"]], false), ([["APPEND", "b", "x"]], false), ([["SETNX", "b", "x"]], false),
        ([["SET", "{b}other", "x"], ["GET", "b"]], false), ([["MGET", "a", "b"]], false),
        ([["MULTI"], ["GET", "b"], ["EXEC"]], false),
        ([["MULTI"], ["APPEND", "b", "x"], ["EXEC"]], false),
        ([["MULTI"], ["TOUCH", "{b}other"], ["GET", "b"], ["EXEC"]], false),
        ([["EVAL", "return redis.call('APPEND', KEYS[1], 'x')", "1", "b"]], false),
        ([["EVAL_RO", "return redis.call('GET', KEYS[1])", "1", "b"]], false),
        ([["APPEND", "b", "x"], ["CLIENT", "NO-TOUCH", "OFF"]], false),
        ([["APPEND", "b", "x"], ["RESET"]], false),
        ([["TOUCH", "b"]], true), ([["TOUCH", "a", "b"]], true),
        ([["MULTI"], ["TOUCH", "b"], ["EXEC"]], true),
        ([["CLIENT", "NO-TOUCH", "OFF"], ["GET", "b"]], true),
        ([["RESET"], ["GET", "b"]], true),
        ([["CLIENT", "NO-TOUCH", "OFF"], ["APPEND", "b", "x"], noTouch], true),
    ]

    /// A node of two loops.
    private func makeRig() throws -> LoopRig {
        let rig = try LoopRig(directories: [MemoryDirectory(), MemoryDirectory()])
        rig.found(.sharded)
        let featureVersion = NodeFeatureVersion(
            node: LoopRig.node, featureVersion: FeatureVersion.newest)
        rig.post(.proposeMetadata(.setFeatureVersions([featureVersion])), to: 0)
        rig.advance(milliseconds: 200)
        return rig
    }

    /// Whether `commands` count as a use of the key `b`, which has been idle for some seconds.
    private func isUse(
        _ commands: [[String]], run: ([[String]]) -> String, advance: (Int) -> Void
    ) throws -> Bool {
        expect(run([["SET", "b", "v"], Self.noTouch]), equals: "+OK\r\n+OK\r\n")
        advance(5000)
        expect(!run(commands).split(separator: "\r\n").contains { $0.hasPrefix("-") })
        let reply = run([["OBJECT", "IDLETIME", "b"]])
        return try require(Int(reply.dropFirst().dropLast())) < 3
    }

    @Test("holds on each loop of the leader's node", arguments: cases, [0, 1])
    func oneNode(example: ([[String]], Bool), loop: Int) throws {
        let rig = try makeRig()
        let client = rig.connect(loop: loop, .plain)
        let found = try isUse(
            example.0, run: { rig.run($0, on: client) }, advance: rig.advance(milliseconds:))
        expect(found, equals: example.1)
    }

    @Test("holds for requests that go to another node", arguments: cases)
    func forwarded(commands: [[String]], expected: Bool) throws {
        let rig = try ClusterRig()
        rig.link()
        let client = rig.connect(1, .plain)
        let found = try isUse(
            commands, run: { rig.run($0, on: client) }, advance: rig.advance(milliseconds:))
        expect(found, equals: expected)
        expect(rig.counters(1).forwards, above: 0)
    }

    @Test("is not sent to a node that couldn't read it") func olderNode() throws {
        let rig = try ClusterRig()
        rig.link(featureVersion: FeatureVersion.eviction - 1)
        let client = rig.connect(1, .plain)
        let found = try isUse(
            [["GET", "b"]], run: { rig.run($0, on: client) }, advance: rig.advance(milliseconds:))
        expect(found)
    }

    @Test("concerns one connection, which has the flag T") func flag() throws {
        let rig = try makeRig()
        let (quiet, other) = (rig.connect(), rig.connect())
        expect(rig.run([Self.noTouch, ["CLIENT", "INFO"]], on: quiet).contains(" flags=T "))
        _ = rig.run([["SET", "b", "v"]], on: other)
        rig.advance(milliseconds: 5000)
        // Both writes are in one entry.
        rig.receive(resp(["SET", "{b}other", "v"]), on: quiet)
        _ = rig.run([["APPEND", "b", "x"]], on: other)
        let idle = rig.run([["OBJECT", "IDLETIME", "b"]], on: other)
        try expect(require(Int(idle.dropFirst().dropLast())), below: 3)
        expect(rig.run([["RESET"], ["CLIENT", "INFO"]], on: quiet).contains(" flags=N "))
    }
}
