import Expectations
import Primitives
import Testing
import Topology

@testable import Node

/// Node 0 leads at first; all clients use the plain listener.
@Suite("Pops that wait") struct BlockingPopTests {
    private let rig: ClusterRig

    init() throws { rig = try ClusterRig() }

    /// A reply without its lengths.
    private static func words(_ reply: String) -> String {
        reply.split(separator: "\r\n").filter { $0.hasSuffix("-1") || !"$*".contains($0.prefix(1)) }
            .joined(separator: " ")
    }

    @discardableResult
    private func ask(_ lines: String, on client: ClusterRig.Client? = nil) -> String {
        let commands = lines.split(separator: ";").map { $0.split(separator: " ").map(String.init) }
        return Self.words(rig.run(commands, on: client ?? rig.connect(0, .plain)))
    }

    /// Clients that wait, on all nodes in turn.
    private func wait(_ lines: String...) -> [ClusterRig.Client] {
        rig.link()
        return lines.enumerated().map { number, line in
            let client = rig.connect((number + 1) % 3, .plain)
            expect(ask(line, on: client), equals: "")
            return client
        }
    }

    private func replies(_ clients: [ClusterRig.Client]) -> [String] {
        let replies = clients.map { Self.words(rig.take($0)) }
        rig.advance(milliseconds: 100)
        expect(rig.stateHash(0) == rig.stateHash(1) && rig.stateHash(0) == rig.stateHash(2))
        return replies
    }

    @Test("each element goes to one client, in the order in which they came") func order() {
        let clients = wait("BLPOP a 0", "BZPOPMIN a 0", "BLMPOP 0 2 b a RIGHT", "BRPOP a 0")
        expect(ask("RPUSH a x y"), equals: ":2")
        expect(replies(clients), equals: ["a x", "", "a y", ""])
        expect(ask("SET a text; DEL a; ZADD c 5 z; RENAME c a"), equals: "+OK :1 :1 +OK")
        expect(replies(clients), equals: ["", "a z 5", "", ""])
    }

    @Test("who has its turn at one key takes nothing from another") func turn() {
        let clients = wait("BLPOP b 0", "BLPOP b a 0")
        ask("MULTI; RPUSH a x; RPUSH b y; EXEC")
        expect(replies(clients), equals: ["b y", "a x"])
    }

    @Test("who waits to move an element to a list is not in that list's line") func target() {
        let clients = wait("BLMOVE a b LEFT LEFT 0", "BLPOP b 0")
        ask("RPUSH b x")
        expect(replies(clients), equals: ["", "b x"])
    }

    @Test(
        "a chain of moves is done with the write that starts it, also where it comes back to a list",
        arguments: ["RPUSH a x", "MULTI; FLUSHDB; RPUSH a x; EXEC"])
    func chain(start: String) {
        let clients = wait("BRPOPLPUSH b a 0", "BRPOPLPUSH a b 0", "BRPOPLPUSH a c 0")
        expect(ask(start + "; LRANGE c 0 -1").hasSuffix(":1 x"))
        expect(replies(clients), equals: ["x", "x", "x"])
    }

    @Test("a client waits on with the next leader, for the time that is left") func failover() {
        let clients = wait("BLPOP a 0", "BLMOVE b c LEFT LEFT 6.5")
        rig.advance(milliseconds: 3000)
        rig.lead(1)
        rig.advance(milliseconds: 1000)
        ask("RPUSH a x")
        expect(replies(clients), equals: ["a x", ""])
        rig.advance(milliseconds: 2700)
        expect(replies(clients), equals: ["", "*-1"])
    }

    @Test("no command reaches the log while a node may not know it") func featureVersion() {
        rig.link(featureVersion: FeatureVersion.collections - 1)
        expect(ask("RPUSH a x").hasPrefix("-ERR level 3 is needed for 'rpush'"))
        expect(ask("MULTI; SET a 1; SADD b x; EXEC").contains("-EXECABORT"))
        // The cluster has the feature version before its shards have it.
        let featureVersions = (0..<3).map {
            NodeFeatureVersion(node: ClusterRig.nodeID($0), featureVersion: 3)
        }
        rig.propose(.setFeatureVersions(featureVersions))
        let client = rig.connect(0, .plain)
        var reply = ask("RPUSH a x", on: client)
        rig.advance(milliseconds: 200)
        reply += Self.words(rig.take(client))
        expect(reply, equals: ":1")
    }
}
