import Expectations
import Node
import Primitives
import Testing

@testable import NodeProtocol

@Suite("ONCE") struct OnceTests {
    private func bootstrapped() throws -> LoopRig {
        let rig = try LoopRig(directories: [MemoryDirectory()])
        rig.found()
        return rig
    }

    private func transaction(_ words: [String]..., key: String = "{t}once") -> [[String]] {
        [["MULTI"], ["ONCE", key, "PX", "60000"]] + words + [["EXEC"]]
    }

    /// The reply to `EXEC`, without those before it.
    private func exec(_ requests: [[String]], _ rig: LoopRig, on client: Client) -> String {
        let reply = rig.run(requests, on: client)
        let before = "+OK\r\n" + String(repeating: "+QUEUED\r\n", count: requests.count - 2)
        expect(reply.hasPrefix(before))
        return String(reply.dropFirst(before.count))
    }

    @Test("a repeated transaction does nothing and answers the same", arguments: listeners)
    func repeated(listener: ListenerKind) throws {
        let rig = try bootstrapped()
        let (client, other) = (rig.connect(listener), rig.connect(listener))
        let requests = transaction(["INCR", "{t}n"], ["HGET", "{t}n", "f"], ["GET", "{t}n"])
        let reply = exec(requests, rig, on: client)
        expect(reply.hasPrefix("*4\r\n+OK\r\n:1\r\n-WRONGTYPE"))
        expect(exec(requests, rig, on: other), equals: reply)
        expect(
            rig.run([["GET", "{t}n"], ["TYPE", "{t}once"]], on: other),
            equals: "$1\r\n1\r\n+once\r\n")
        // Whoever deletes the key has it forgotten.
        _ = rig.run([["DEL", "{t}once"]], on: other)
        expect(exec(requests, rig, on: client).hasPrefix("*4\r\n+OK\r\n:2\r\n"))
        rig.pause(milliseconds: 61_000)
        rig.advance(milliseconds: 1_000)
        expect(exec(requests, rig, on: client).hasPrefix("*4\r\n+OK\r\n:3\r\n"))
    }

    @Test("the replies are looked up before the watched keys, and an aborted EXEC keeps none")
    func watched() throws {
        let rig = try bootstrapped()
        let client = rig.connect()
        func attempt(after change: [String]) -> String {
            _ = rig.run([["WATCH", "{t}n"], change], on: client)
            return exec(transaction(["INCR", "{t}n"]), rig, on: client)
        }
        expect(attempt(after: ["SET", "{t}n", "5"]), equals: "*-1\r\n")
        expect(attempt(after: ["PING"]), equals: "*2\r\n+OK\r\n:6\r\n")
        expect(attempt(after: ["SET", "{t}n", "7"]), equals: "*2\r\n+OK\r\n:6\r\n")
        expect(rig.run([["GET", "{t}n"]], on: client), equals: "$1\r\n7\r\n")
    }

    @Test("other commands under the same key, long replies and another protocol have their errors")
    func errors() throws {
        let rig = try bootstrapped()
        let client = rig.connect()
        _ = exec(transaction(["INCR", "{t}n"]), rig, on: client)
        expect(exec(transaction(["INCR", "{t}m"]), rig, on: client).hasPrefix("-ONCEMISMATCH "))
        _ = rig.run([["HELLO", "3"]], on: client)
        expect(exec(transaction(["INCR", "{t}n"]), rig, on: client).hasPrefix("-ONCEDONE "))
        _ = rig.run([["HELLO", "2"], ["SETRANGE", "{t}long", "70000", "x"]], on: client)
        let long = transaction(["GET", "{t}long"], ["INCR", "{t}n"], key: "{t}two")
        expect(exec(long, rig, on: client).utf8.count, above: 70_000)
        expect(exec(long, rig, on: client).hasPrefix("-ONCEDONE "))
        expect(
            exec(transaction(["INCR", "{t}n"], key: "{t}long"), rig, on: client), equals: wrongType)
        expect(rig.run([["GET", "{t}n"]], on: client), equals: "$1\r\n2\r\n")
    }

    @Test("it comes right behind MULTI, and nothing is queued whose reply is one server's alone")
    func queueing() throws {
        let rig = try bootstrapped()
        let client = rig.connect()
        for requests in [
            [["SET", "{t}k", "1"], ["ONCE", "{t}o", "PX", "5"]], [["ONCE", "{t}o", "PX", "0"]],
            [["ONCE", "{t}o", "EX", "5"]],
            [["ONCE", "{t}o", "PX", "5"], ["OBJECT", "ENCODING", "{t}k"]],
        ] {
            let reply = rig.run([["MULTI"]] + requests + [["EXEC"]], on: client)
            expect(reply.contains("\r\n-ERR "))
            expect(
                reply.hasSuffix("-EXECABORT Transaction discarded because of previous errors.\r\n"))
        }
        expect(rig.run([["EXISTS", "{t}o", "{t}k"]], on: client), equals: ":0\r\n")
    }
}

private typealias Client = (loop: Int, id: ConnectionID)
private let listeners = [ListenerKind.cluster, .plain]
private let wrongType =
    "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n"
