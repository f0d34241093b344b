import Expectations
import Foundation
import Primitives
import Testing

@testable import Node
@testable import NodeProtocol

/// Requests that wait until they can be served. Node 0 leads at first.
@Suite("Requests that wait") struct WaitingTests {
    private let rig: ClusterRig

    init() throws {
        rig = try ClusterRig()
        rig.link()
    }

    private static func take(
        _ consumer: String, from key: String = "s", milliseconds: Int = 0
    ) -> [String] {
        ["XREADGROUP", "GROUP", "g", consumer, "COUNT", "1", "BLOCK", "\(milliseconds)", "STREAMS"]
            + [key, ">"]
    }

    private static func read(
        _ key: String = "s", after id: String = "$", milliseconds: Int = 0
    ) -> [String] {
        ["XREAD", "BLOCK", "\(milliseconds)", "STREAMS", key, id]
    }

    private static func entry(_ id: String, _ value: String, of key: String = "s") -> String {
        "*1\r\n*2\r\n$\(key.utf8.count)\r\n\(key)\r\n*1\r\n*2\r\n$\(id.utf8.count)\r\n\(id)\r\n"
            + "*2\r\n$1\r\nv\r\n$\(value.utf8.count)\r\n\(value)\r\n"
    }

    private func add(
        _ id: String, _ value: String, to key: String = "s", on client: ClusterRig.Client
    ) {
        let reply = rig.run([["XADD", key, id, "v", value]], on: client)
        expect(reply, equals: "$\(id.utf8.count)\r\n\(id)\r\n")
    }

    /// Makes a group that has read nothing.
    private func makeGroup(on client: ClusterRig.Client, key: String = "s") {
        expect(
            rig.run([["XGROUP", "CREATE", key, "g", "0", "MKSTREAM"]], on: client),
            equals: "+OK\r\n")
    }

    private func expectEqualStates(sourceLocation: SourceLocation = #_sourceLocation) {
        rig.advance(milliseconds: 500)
        #expect(rig.stateHash(0) == rig.stateHash(1), sourceLocation: sourceLocation)
        #expect(rig.stateHash(0) == rig.stateHash(2), sourceLocation: sourceLocation)
    }

    @Test("all readers get an entry that comes, and their waiting costs no entry of the log")
    func readers() {
        let writer = rig.connect(0)
        let before = rig.inspect(0)?.appliedIndex
        let readers = (0..<3).map { _ in rig.connect(0) }
        for reader in readers { expect(rig.run([Self.read()], on: reader), equals: "") }
        expect(rig.inspect(0)?.appliedIndex, equals: before)
        add("1-1", "a", on: writer)
        for reader in readers { expect(rig.take(reader), equals: Self.entry("1-1", "a")) }
    }

    @Test("thousands of readers of one stream are all served, over several turns")
    func manyReaders() {
        let writer = rig.connect(0)
        let readers = (0..<1700).map { _ in rig.connect(0) }
        for reader in readers { expect(rig.run([Self.read()], on: reader), equals: "") }
        add("1-1", "a", on: writer)
        for reader in readers { expect(rig.take(reader), equals: Self.entry("1-1", "a")) }
    }

    @Test("who came first is served first, and each entry goes to one") func order() {
        let writer = rig.connect(0)
        makeGroup(on: writer)
        let consumers = (0..<3).map { _ in rig.connect(0) }
        for (number, consumer) in consumers.enumerated() {
            expect(rig.run([Self.take("c\(number)")], on: consumer), equals: "")
        }
        for (number, consumer) in consumers.enumerated() {
            add("1-\(number + 1)", "a", on: writer)
            for (other, client) in consumers.enumerated() where other != number {
                expect(rig.take(client), equals: "")
            }
            expect(rig.take(consumer), equals: Self.entry("1-\(number + 1)", "a"))
        }
        expectEqualStates()
    }

    @Test("an entry with a delay serves those who wait once its time has come") func delayed() {
        let writer = rig.connect(0)
        makeGroup(on: writer)
        let (reader, consumer) = (rig.connect(0), rig.connect(0))
        expect(rig.run([Self.read()], on: reader), equals: "")
        expect(rig.run([Self.take("c")], on: consumer), equals: "")
        let reply = rig.run([["XADD", "s", "DELAY", "400", "*", "v", "a"]], on: writer)
        let id = String(reply.split(separator: "\r\n").last ?? "")
        rig.advance(milliseconds: 350)
        for client in [reader, consumer] { expect(rig.take(client), equals: "") }
        rig.advance(milliseconds: 200)
        for client in [reader, consumer] { expect(rig.take(client), equals: Self.entry(id, "a")) }
        expectEqualStates()
    }

    @Test("a time-out is answered null when the time is over, and nobody waits any more")
    func timeOut() {
        let writer = rig.connect(0)
        makeGroup(on: writer)
        let (reader, consumer) = (rig.connect(0), rig.connect(0))
        expect(rig.run([Self.read(milliseconds: 300)], on: reader), equals: "")
        expect(rig.run([Self.take("c", milliseconds: 300)], on: consumer), equals: "")
        rig.advance(milliseconds: 250)
        expect(rig.take(reader) == "" && rig.take(consumer) == "")
        rig.advance(milliseconds: 100)
        expect(rig.take(reader), equals: "*-1\r\n")
        expect(rig.take(consumer), equals: "*-1\r\n")
        add("1-1", "a", on: writer)
        expect(rig.take(reader) == "" && rig.take(consumer) == "")
        expect(
            rig.run([["XPENDING", "s", "g"]], on: writer),
            equals: "*4\r\n:0\r\n$-1\r\n$-1\r\n*-1\r\n")
        expectEqualStates()
    }

    @Test("what a client asks for behind a request that waits is done after it") func pipeline() {
        let (writer, reader) = (rig.connect(0), rig.connect(0))
        expect(rig.run([Self.read(), ["SET", "b", "1"]], on: reader), equals: "")
        expect(rig.run([["GET", "b"]], on: writer), equals: "$-1\r\n")
        add("1-1", "a", on: writer)
        expect(rig.take(reader), equals: Self.entry("1-1", "a") + "+OK\r\n")
    }

    @Test("CLIENT UNBLOCK ends a wait", arguments: [ListenerKind.cluster, .plain], [0, 1])
    func unblock(listener: ListenerKind, node: Int) {
        // The cluster listener of another node answers MOVED.
        let node = listener == .plain ? node : 0
        let writer = rig.connect(node, listener)
        makeGroup(on: writer)
        for request in [Self.read(), Self.take("c")] {
            for (words, reply) in [
                ([], "*-1\r\n"), (["TIMEOUT"], "*-1\r\n"),
                (["ERROR"], "-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n"),
            ] {
                let client = rig.connect(node, listener)
                let id = rig.run([["CLIENT", "ID"]], on: client).dropFirst().dropLast()
                expect(rig.run([request], on: client), equals: "")
                expect(
                    rig.run([["CLIENT", "UNBLOCK", String(id)] + words], on: writer),
                    equals: ":1\r\n")
                expect(rig.take(client), equals: reply)
                expect(
                    rig.run([["CLIENT", "UNBLOCK", String(id)] + words], on: writer),
                    equals: ":0\r\n")
            }
        }
    }

    @Test(
        "a client that is gone takes nothing", arguments: [ListenerKind.cluster, .plain], [0, 1])
    func gone(listener: ListenerKind, node: Int) {
        let node = listener == .plain ? node : 0
        let writer = rig.connect(node, listener)
        makeGroup(on: writer)
        let (first, second) = (rig.connect(node, listener), rig.connect(node, listener))
        expect(rig.run([Self.take("c1")], on: first), equals: "")
        expect(rig.run([Self.take("c2")], on: second), equals: "")
        rig.disconnect(first)
        rig.advance(milliseconds: 50)
        add("1-1", "a", on: writer)
        expect(rig.take(second), equals: Self.entry("1-1", "a"))
        expectEqualStates()
    }

    @Test(
        "a request is tried again when its key has changed; with the first release, when a write names it",
        arguments: [FeatureVersion.first, FeatureVersion.newest])
    func triedAgain(featureVersion: UInt16) throws {
        let rig = try ClusterRig()
        rig.link(featureVersion: featureVersion)
        let client = rig.connect(0)
        let group = ["XGROUP", "CREATE", "{b}s", "g", "0", "MKSTREAM"]
        expect(rig.run([group], on: client), equals: "+OK\r\n")
        let waiting = rig.connect(0)
        let read = ["XREADGROUP", "GROUP", "g", "c", "BLOCK", "0", "STREAMS", "{b}s", ">"]
        expect(rig.run([read], on: waiting), equals: "")
        /// How long ago the consumer has asked last; a try counts as asking.
        func idle() throws -> Int {
            let reply = rig.run([["XINFO", "CONSUMERS", "{b}s", "g"]], on: client)
            let words = reply.components(separatedBy: "\r\n")
            let name = try require(words.firstIndex(of: "idle"))
            return try require(Int(words[name + 1].dropFirst()))
        }
        rig.advance(milliseconds: 5000)
        try expect(idle(), atLeast: 5000)
        // Neither gives the consumer anything.
        expect(rig.run([["EXPIRE", "{b}s", "1000"]], on: client), equals: ":1\r\n")
        expect(rig.run([["SET", "{b}other", "1"]], on: client), equals: "+OK\r\n")
        expect(
            try idle() < 1000
                ? featureVersion == FeatureVersion.first : featureVersion == FeatureVersion.newest)
        rig.advance(milliseconds: 5000)
        expect(rig.run([["XADD", "{b}s", "1-1", "v", "a"]], on: client), equals: "$3\r\n1-1\r\n")
        expect(rig.take(waiting), equals: Self.entry("1-1", "a", of: "{b}s"))
        rig.advance(milliseconds: 500)
        expect(rig.stateHash(0) == rig.stateHash(1) && rig.stateHash(0) == rig.stateHash(2))
    }

    @Test("who leaves before its request is applied is given nothing", arguments: [0, 1])
    func leftEarly(node: Int) throws {
        let rig = try ClusterRig()
        rig.link()
        let client = rig.connect(0)
        let group = ["XGROUP", "CREATE", "{b}s", "g", "0", "MKSTREAM"]
        expect(rig.run([group], on: client), equals: "+OK\r\n")
        let read = ["XREADGROUP", "GROUP", "g", "c", "BLOCK", "0", "STREAMS", "{b}s", ">"]
        rig.sendAndLeave([read], on: rig.connect(node))
        rig.advance(milliseconds: 200)
        expect(rig.run([["XADD", "{b}s", "1-1", "k", "v"]], on: client), equals: "$3\r\n1-1\r\n")
        expect(
            rig.run([["XLEN", "{b}s"], ["XPENDING", "{b}s", "g"]], on: client),
            equals: ":1\r\n*4\r\n:0\r\n$-1\r\n$-1\r\n*-1\r\n")
    }

    @Test("the end of a client that waits to be served is seen", arguments: [0, 1])
    func endIsSeen(node: Int) {
        let client = rig.connect(node, .plain)
        expect(rig.run([Self.read(), ["SET", "b", "1"]], on: client), equals: "")
        expect(!rig.isPaused(client))
    }

    @Test("a client whose requests wait otherwise is closed after they are done")
    func endComesLast() {
        let (other, client) = (rig.connect(0), rig.connect(0))
        expect(rig.run([["CLIENT", "PAUSE", "1000", "WRITE"]], on: other), equals: "+OK\r\n")
        expect(rig.run([["SET", "b", "1"]], on: client), equals: "")
        rig.end(client)
        rig.advance(milliseconds: 900)
        expect(!rig.isClosed(client))
        rig.advance(milliseconds: 300)
        expect(rig.take(client) == "+OK\r\n" && rig.isClosed(client))
    }

    @Test("a client of another node may wait for long, and gets its entry") func forwarded() {
        let writer = rig.connect(0, .plain)
        makeGroup(on: writer)
        let (reader, consumer) = (rig.connect(1, .plain), rig.connect(2, .plain))
        expect(rig.run([Self.read()], on: reader), equals: "")
        expect(rig.run([Self.take("c")], on: consumer), equals: "")
        rig.advance(milliseconds: 130_000)
        expect(rig.take(reader) == "" && rig.take(consumer) == "")
        add("1-1", "a", on: writer)
        expect(rig.take(reader), equals: Self.entry("1-1", "a"))
        expect(rig.take(consumer), equals: Self.entry("1-1", "a"))
    }

    @Test("with another leader, clients of the plain listener go on waiting") func newLeader() {
        let writer = rig.connect(0, .plain)
        makeGroup(on: writer)
        add("1-1", "before", on: writer)
        let clients = (0..<3).map { node in
            (reader: rig.connect(node, .plain), consumer: rig.connect(node, .plain))
        }
        // What is there is taken first, so that the others wait.
        expect(rig.run([Self.take("c0")], on: writer), equals: Self.entry("1-1", "before"))
        for (node, client) in clients.enumerated() {
            expect(rig.run([Self.read()], on: client.reader), equals: "")
            expect(rig.run([Self.take("c\(node)")], on: client.consumer), equals: "")
        }
        rig.lead(1)
        rig.advance(milliseconds: 500)
        for client in clients {
            expect(rig.take(client.reader) == "" && rig.take(client.consumer) == "")
        }
        for number in 1...3 { add("2-\(number)", "a", on: writer) }
        var taken: [String] = []
        for client in clients {
            // A reader of `$` gets what came after it had asked, also from another leader.
            expect(rig.take(client.reader), equals: Self.entry("2-1", "a"))
            taken.append(rig.take(client.consumer))
        }
        expect(taken.sorted(), equals: (1...3).map { Self.entry("2-\($0)", "a") })
        expectEqualStates()
    }

    @Test("with another leader, clients of the cluster listener are sent to it") func moved() {
        let writer = rig.connect(0)
        makeGroup(on: writer)
        let (reader, consumer) = (rig.connect(0), rig.connect(0))
        expect(rig.run([Self.read()], on: reader), equals: "")
        expect(rig.run([Self.take("c")], on: consumer), equals: "")
        rig.lead(1)
        rig.advance(milliseconds: 500)
        expect(rig.take(reader), equals: "-MOVED 3828 node1:7000\r\n")
        expect(rig.take(consumer), equals: "-MOVED 3828 node1:7000\r\n")
        add("1-1", "a", on: rig.connect(1))
        expectEqualStates()
    }

    @Test("when the leader dies, clients of other nodes go on waiting") func deadLeader() {
        let writer = rig.connect(1, .plain)
        makeGroup(on: writer)
        let (reader, consumer) = (rig.connect(1, .plain), rig.connect(2, .plain))
        expect(rig.run([Self.read()], on: reader), equals: "")
        expect(rig.run([Self.take("c")], on: consumer), equals: "")
        rig.crash(0)
        rig.unlink(0)
        rig.advance(milliseconds: 5000)
        expect(rig.take(reader) == "" && rig.take(consumer) == "")
        add("1-1", "a", on: writer)
        expect(rig.take(reader), equals: Self.entry("1-1", "a"))
        expect(rig.take(consumer), equals: Self.entry("1-1", "a"))
    }

    @Test("who was served by a leader that died gets the reply from the next") func lostReply() {
        let writer = rig.connect(0, .plain)
        makeGroup(on: writer)
        let consumer = rig.connect(2, .plain)
        expect(rig.run([Self.take("c")], on: consumer), equals: "")
        rig.deliversBulk = { from, to in from != 0 || to != 2 }
        add("1-1", "a", on: writer)
        rig.crash(0)
        rig.unlink(0)
        rig.advance(milliseconds: 5000)
        expect(rig.take(consumer), equals: Self.entry("1-1", "a"))
        let other = rig.connect(1, .plain)
        expect(
            rig.run([["XPENDING", "s", "g"]], on: other),
            equals: "*4\r\n:1\r\n$3\r\n1-1\r\n$3\r\n1-1\r\n*1\r\n*2\r\n$1\r\nc\r\n$1\r\n1\r\n")
    }

    @Test("a client goes on waiting when only its link to the leader was lost") func lostLink() {
        let writer = rig.connect(0, .plain)
        makeGroup(on: writer)
        let consumer = rig.connect(2, .plain)
        expect(rig.run([Self.take("c")], on: consumer), equals: "")
        rig.unlink(0)
        rig.unlink(2)
        rig.link()
        rig.advance(milliseconds: 1000)
        expect(rig.take(consumer), equals: "")
        add("1-1", "a", on: writer)
        expect(rig.take(consumer), equals: Self.entry("1-1", "a"))
        expectEqualStates()
    }

    @Test("a client doesn't wait for a leader of the past that still answers") func cutOffLeader() {
        let writer = rig.connect(1, .plain)
        makeGroup(on: writer)
        let consumer = rig.connect(2, .plain)
        expect(rig.run([Self.take("c")], on: consumer), equals: "")
        rig.delivers = { from, to, _ in from != 0 && to != 0 }
        rig.advance(milliseconds: 8000)
        expect(rig.take(consumer), equals: "")
        add("1-1", "a", on: writer)
        expect(rig.take(consumer), equals: Self.entry("1-1", "a"))
    }

    @Test("a time-out counts from the first leader on") func timeOutAcrossLeaders() {
        let writer = rig.connect(0, .plain)
        makeGroup(on: writer)
        let consumer = rig.connect(2, .plain)
        expect(rig.run([Self.take("c", milliseconds: 4000)], on: consumer), equals: "")
        rig.advance(milliseconds: 2000)
        rig.lead(1)
        rig.advance(milliseconds: 1000)
        expect(rig.take(consumer), equals: "")
        rig.advance(milliseconds: 1500)
        expect(rig.take(consumer), equals: "*-1\r\n")
    }

    @Test(
        "a key that goes or changes its type wakes who takes from its group",
        arguments: [["DEL", "s"], ["SET", "s", "x"], ["RENAME", "s", "{s}2"], ["FLUSHALL"]])
    func keyGone(change: [String]) {
        let writer = rig.connect(0)
        makeGroup(on: writer)
        let consumer = rig.connect(0)
        expect(rig.run([Self.take("c")], on: consumer), equals: "")
        _ = rig.run([change], on: writer)
        let reply = rig.take(consumer)
        expect(reply.hasPrefix("-NOGROUP") || reply.hasPrefix("-WRONGTYPE"), "\(reply)")
        expectEqualStates()
    }

    @Test("a key that ends wakes who takes from its group", arguments: ["0", "3"])
    func keyEnds(database: String) {
        let (writer, consumer) = (rig.connect(0, .plain), rig.connect(0, .plain))
        for client in [writer, consumer] {
            expect(rig.run([["SELECT", database]], on: client), equals: "+OK\r\n")
        }
        makeGroup(on: writer)
        expect(rig.run([["PEXPIRE", "s", "1000"]], on: writer), equals: ":1\r\n")
        expect(rig.run([Self.take("c")], on: consumer), equals: "")
        rig.advance(milliseconds: 1500)
        expect(rig.take(consumer).hasPrefix("-NOGROUP"))
        expectEqualStates()
    }

    @Test("a reader goes on waiting while its key holds something else") func otherType() {
        let (writer, reader) = (rig.connect(0), rig.connect(0))
        expect(rig.run([Self.read()], on: reader), equals: "")
        expect(rig.run([["SET", "s", "x"]], on: writer), equals: "+OK\r\n")
        expect(rig.run([["DEL", "s"]], on: writer), equals: ":1\r\n")
        expect(rig.take(reader), equals: "")
        add("1-1", "a", on: writer)
        expect(rig.take(reader), equals: Self.entry("1-1", "a"))
    }

    @Test("blocked_clients counts who waits, wherever the leader is") func counted() {
        let (asker, near, far) = (
            rig.connect(1, .plain), rig.connect(1, .plain), rig.connect(1, .plain)
        )
        expect(rig.run([Self.read()], on: near), equals: "")
        expect(rig.run([Self.read("b")], on: far), equals: "")
        expect(rig.run([["INFO", "clients"]], on: asker).contains("blocked_clients:2\r\n"))
        add("1-1", "a", on: asker)
        expect(rig.run([["INFO", "clients"]], on: asker).contains("blocked_clients:1\r\n"))
    }
}
