import EventLoop
import Expectations
import Journal
import Node
import Primitives
import Testing
import Topology

@testable import Runtime

@Suite(.serialized) struct NodeRuntimeTests {
    @Test("a new folder becomes a node that serves, and keeps what it took", arguments: [1, 2])
    func restart(loopCount: Int) throws {
        let directory = try TemporaryDirectory()
        var configuration = TestNode.configuration(directory: directory.path + "/data")
        configuration.settings.loopCount = loopCount
        var firstID: NodeID?
        do {
            let node = try NodeRuntime.start(configuration)
            firstID = node.nodeID
            for key in ["a", "b", "c", "d"] {
                try expect(TestNode.ask(node, "SET \(key) value-\(key)"), equals: "+OK\r\n")
            }
            node.requestStop()
            expect(node.run(), equals: .requested)
        }
        let node = try NodeRuntime.start(configuration)
        expect(node.nodeID, equals: firstID)
        for key in ["a", "b", "c", "d"] {
            try expect(TestNode.ask(node, "GET \(key)"), equals: "$7\r\nvalue-\(key)\r\n")
        }
        node.requestStop()
        expect(node.run(), equals: .requested)
    }

    @Test("the default limit of memory leaves room for the loops that the folder has")
    func memoryLimit() throws {
        let directory = try TemporaryDirectory()
        var configuration = TestNode.configuration(directory: directory.path + "/data")
        configuration.availableMemory = AvailableMemory(byteCount: 512 << 20, isOfCgroup: true)
        for loopCount in [2, 1] {
            configuration.settings.loopCount = loopCount
            let node = try NodeRuntime.start(configuration)
            expect(try TestNode.ask(node, "CONFIG GET maxmemory").contains("\(192 << 20)"))
            node.requestStop()
            expect(node.run(), equals: .requested)
        }
    }

    enum Loss: CaseIterable {
        case newestSegment, allSegments, head
    }

    @Test(
        "a node whose journal has lost its segments, or its head, starts and serves none of it",
        arguments: Loss.allCases)
    func losesWAL(loss: Loss) throws {
        let directory = try TemporaryDirectory()
        let path = directory.path + "/data"
        let configuration = TestNode.configuration(directory: path)
        for _ in 0..<2 {
            let node = try NodeRuntime.start(configuration)
            try expect(TestNode.ask(node, "SET a 1"), equals: "+OK\r\n")
            node.requestStop()
            expect(node.run(), equals: .requested)
        }
        let wal = path + "/journal-0"
        let segments = try FileSystem.names(in: wal).filter { $0.hasPrefix("segment-") }
        let newest = try require(try segments.last { try hasBegun("\(wal)/\($0)") })
        switch loss {
        case .newestSegment: try FileSystem.remove("\(wal)/\(newest)")
        case .allSegments:
            for name in segments { try FileSystem.remove("\(wal)/\(name)") }
        case .head: try FileSystem.remove(wal + ".head")
        }
        for _ in 0..<2 {
            let found = try WriteAheadLog.recover(
                from: WALDirectory(path: wal), settings: WALSettings(),
                mustHaveHead: true, bootID: 1, seed: 1,
                now: Moment(boot: .zero, wallMilliseconds: 0))
            expect(found.mayHaveLostGroups)
            expect(found.groups.allSatisfy { $0.quarantine != nil })
            let node = try NodeRuntime.start(configuration)
            // It never serves again, so there is nothing to wait for.
            try expect(
                TestNode.ask(node, "GET a", patienceMilliseconds: 1500), differsFrom: "$-1\r\n")
            node.requestStop()
            expect(node.run(), equals: .requested)
        }
    }

    /// Whether a segment holds a header of its own; a recycled one still has another's.
    private func hasBegun(_ path: String) throws -> Bool {
        let number = try require(UInt8(path.dropLast(4).suffix(2), radix: 16))
        return try FileSystem.read(path)[24] == number
    }

    @Test("in periodic mode, too, what was taken before a clean stop is there after it")
    func periodic() throws {
        let directory = try TemporaryDirectory()
        var configuration = TestNode.configuration(directory: directory.path)
        configuration.settings.durability = .periodic
        do {
            let node = try NodeRuntime.start(configuration)
            try expect(TestNode.ask(node, "SET a 1"), equals: "+OK\r\n")
            try expect(TestNode.ask(node, "INCR a"), equals: ":2\r\n")
            node.requestStop()
            expect(node.run(), equals: .requested)
        }
        let node = try NodeRuntime.start(configuration)
        try expect(TestNode.ask(node, "GET a"), equals: "$1\r\n2\r\n")
        node.requestStop()
        expect(node.run(), equals: .requested)
    }

    @Test("a second node on a folder, and a second one on a port, are refused")
    func refusals() throws {
        let directory = try TemporaryDirectory()
        let configuration = TestNode.configuration(directory: directory.path + "/one")
        let node = try NodeRuntime.start(configuration)
        let sameDirectory = #expect(throws: StartError.self) {
            try NodeRuntime.start(configuration)
        }
        expect("\(try require(sameDirectory))".contains("is in use by process"))
        var other = TestNode.configuration(directory: directory.path + "/two")
        other.settings.clusterListen = node.listeners.cluster
        #expect(throws: StartError.portTaken(listener: "cluster", node.listeners.cluster)) {
            try NodeRuntime.start(other)
        }
        other = TestNode.configuration(directory: directory.path + "/two")
        other.settings.clusterListen = Address(host: "192.0.2.1", port: 7000)
        let notOurs = #expect(throws: StartError.self) { try NodeRuntime.start(other) }
        expect("\(try require(notOurs))".contains("192.0.2.1:7000: address not available"))
        node.requestStop()
        expect(node.run(), equals: .requested)
    }

    @Test("a folder of another cluster is refused")
    func otherCluster() throws {
        let directory = try TemporaryDirectory()
        var configuration = TestNode.configuration(directory: directory.path)
        do {
            let node = try NodeRuntime.start(configuration)
            try expect(TestNode.ask(node, "SET a 1"), equals: "+OK\r\n")
            node.requestStop()
            expect(node.run(), equals: .requested)
        }
        configuration.settings.cluster.name = "another"
        let error = #expect(throws: StartError.self) { try NodeRuntime.start(configuration) }
        guard case .identity = try require(error) else {
            Issue.record("refused for another reason: \(String(describing: error))")
            return
        }
    }

    @Test("a garbled identity is refused as damage")
    func corruptIdentity() throws {
        let directory = try TemporaryDirectory()
        let configuration = TestNode.configuration(directory: directory.path)
        do {
            let node = try NodeRuntime.start(configuration)
            node.requestStop()
            _ = node.run()
        }
        try FileSystem.replace(directory.path + "/identity", with: [1, 2, 3])
        let error = #expect(throws: StartError.self) { try NodeRuntime.start(configuration) }
        guard case .corrupt = try require(error) else {
            Issue.record("refused for another reason: \(String(describing: error))")
            return
        }
    }

    @Test("three nodes find each other, and serve when one of them is gone", arguments: [1, 2])
    func cluster(loopCount: Int) throws {
        let directory = try TemporaryDirectory()
        let configurations = try TestNode.cluster(
            of: 3, directory: directory.path, loopCount: loopCount)
        var nodes = try configurations.map { try NodeRuntime.start($0) }
        for number in 0..<20 {
            try expect(TestNode.askAny(nodes, "SET key-\(number) \(number)"), equals: "+OK\r\n")
        }
        let gone = nodes.removeFirst()
        gone.requestStop()
        expect(gone.run(), equals: .requested)
        for number in 0..<20 {
            let text = "\(number)"
            try expect(
                TestNode.askAny(nodes, "GET key-\(number)"),
                equals: "$\(text.utf8.count)\r\n\(text)\r\n")
        }
        for node in nodes { node.requestStop() }
        for node in nodes {
            let reason = node.run()
            expect(reason == .requested || reason == .stopTimedOut)
        }
    }

    @Test("a node that doesn't know the secret gets no link and no gossip")
    func wrongSecret() throws {
        let directory = try TemporaryDirectory()
        var configurations = try TestNode.cluster(of: 3, directory: directory.path, loopCount: 1)
        configurations[2].credentials.secrets = [Array("not the secret".utf8)]
        let nodes = try configurations.map { try NodeRuntime.start($0) }
        // All three must promise, so that a cluster with the stranger in its list never begins.
        let reply = try TestNode.ask(nodes[0], "SET a 1", patienceMilliseconds: 1500)
        expect(reply, differsFrom: "+OK\r\n")
        for node in nodes { node.requestStop() }
        for node in nodes { expect(node.run(), equals: .requested) }
    }
}
