import Expectations
import Primitives
import Testing

@testable import Node

/// Node 0 leads, and the worker is on node 1.
@Suite("Roll calls before a push") struct RollCallTests {
    private static let pop = ["BLPOP", "q", "0"]
    private static let push = ["RPUSH", "q", "job"]
    private static let job = "*2\r\n$1\r\nq\r\n$3\r\njob\r\n"

    private static func cluster(loops: Int = 1) throws -> (ClusterRig, worker: ClusterRig.Client) {
        let rig = try ClusterRig(loops: loops)
        rig.link()
        let worker = rig.connect(1, .plain)
        try require(rig.run([pop], on: worker) == "")
        return (rig, worker)
    }

    private static func commands(_ text: String) -> [[String]] {
        text.split(separator: ";").map { $0.split(separator: " ").map(String.init) }
    }

    @Test(
        "a write that could serve the worker of a silent node waits until that wait has ended",
        arguments: [
            "RPUSH q job", "SET k v; SET l v; RPUSH q job; SET m v; SET n v; SET o v",
            "MULTI; RPUSH q job; EXEC", "RPUSH from job; LMOVE from q LEFT LEFT",
            "RPUSH from job; RENAME from q", "EVAL redis.call('RPUSH','q','job') 0",
        ], [0, 2])
    func silentNode(program: String, node: Int) throws {
        let (rig, _) = try Self.cluster()
        rig.deliversBulk = { from, to in from != 1 && to != 1 }
        _ = rig.run(Self.commands(program), on: rig.connect(node, .plain))
        rig.advance(milliseconds: 1000)
        expect(rig.run([["LLEN", "q"]], on: rig.connect(0, .plain)), equals: ":1\r\n")
    }

    @Test(
        "a pop that is not committed yet is covered too",
        arguments: [
            "RPUSH q job", "SET k v; SET l v; RPUSH q job; SET m v", "MULTI; RPUSH q job; EXEC",
        ])
    func unappliedPop(program: String) throws {
        let rig = try ClusterRig(loops: 1)
        rig.link()
        rig.delivers = { _, _, _ in false }
        try require(rig.run([Self.pop], on: rig.connect(1, .plain)) == "")
        rig.deliversBulk = { from, to in from != 1 && to != 1 }
        _ = rig.run(Self.commands(program), on: rig.connect(0, .plain))
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 2000)
        expect(rig.run([["LLEN", "q"]], on: rig.connect(0, .plain)), equals: ":1\r\n")
    }

    @Test("a node that sends keepalives but hears no roll call loses its waits") func deafNode()
        throws
    {
        let (rig, _) = try Self.cluster()
        rig.deliversBulk = { _, to in to != 1 }
        let producer = rig.connect(0, .plain)
        expect(rig.run([Self.push, ["LLEN", "q"]], on: producer), equals: "")
        rig.advance(milliseconds: 1000)
        expect(rig.take(producer), equals: ":1\r\n:1\r\n")
    }

    @Test("other writes don't wait for a silent node") func otherWrites() throws {
        let (rig, _) = try Self.cluster()
        rig.deliversBulk = { from, to in from != 1 && to != 1 }
        expect(
            rig.run(Self.commands("SET k v; RPUSH other 1; LPOP q"), on: rig.connect(0, .plain)),
            equals: "+OK\r\n:1\r\n$-1\r\n")
    }

    @Test(
        "a worker that is there gets its job at once, in one entry", arguments: [0, 1, 2], [1, 2])
    func present(node: Int, loops: Int) throws {
        let (rig, worker) = try Self.cluster(loops: loops)
        let index = rig.inspect(0)?.appliedIndex
        expect(rig.run([Self.push], on: rig.connect(node, .plain)), equals: ":1\r\n")
        expect(rig.take(worker), equals: Self.job)
        expect(rig.inspect(0)?.appliedIndex, equals: index?.next)
    }

    @Test(
        "an answer doesn't cover a later push of the same connection", arguments: [0, 2],
        ["RPUSH q job", "EVAL return(1) 0", "LMOVE none q LEFT LEFT"])
    func laterPush(node: Int, first: String) throws {
        let (rig, _) = try Self.cluster()
        let producer = rig.connect(node, .plain)
        try require(rig.run([Self.pop], on: rig.connect(1, .plain)) == "")
        try require(rig.run(Self.commands(first), on: producer) != "")
        rig.deliversBulk = { from, to in from != 1 && to != 1 }
        expect(rig.run([Self.push, ["LLEN", "q"]], on: producer), equals: "")
        rig.advance(milliseconds: 1000)
        expect(rig.take(producer), equals: ":1\r\n:1\r\n")
    }
}
