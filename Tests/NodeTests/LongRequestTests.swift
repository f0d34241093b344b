import Expectations
import Primitives
import Testing
import Topology

@testable import Node
@testable import NodeProtocol
@testable import Replication
@testable import ShardState

@Suite("Long requests") struct LongRequestTests {
    private static let value = String(repeating: "0123456789", count: 200)

    /// A node of its own, on which requests of more than 200 bytes reach the log in parts.
    private static func node(
        adjust: (inout LoopSettings) -> Void = { _ in }
    ) throws -> LoopRig {
        let rig = try LoopRig { settings in
            settings.partByteCount = 100
            adjust(&settings)
        }
        rig.found()
        let featureVersion = NodeFeatureVersion(
            node: LoopRig.node, featureVersion: FeatureVersion.newest)
        rig.post(.proposeMetadata(.setFeatureVersions([featureVersion])), to: 0)
        rig.advance(milliseconds: 200)
        return rig
    }

    /// Three nodes that know what the others can apply.
    private static func cluster(featureVersion: UInt16 = FeatureVersion.newest) throws -> ClusterRig
    {
        let rig = try ClusterRig { _, settings in settings.partByteCount = 100 }
        rig.link(featureVersion: featureVersion)
        return rig
    }

    @Test(
        "time out on the client's node only if their parts stop committing",
        arguments: [true, false])
    func slowCommits(isCommitting: Bool) throws {
        let rig = try ClusterRig { _, settings in
            (settings.partByteCount, settings.unknownMilliseconds) = (100, 600)
        }
        rig.link()
        let client = rig.connect(1, .plain)
        rig.receive([["SET", "k", String(repeating: Self.value, count: 8)]], on: client)
        for step in 0..<40 {
            // One node's disk works at a time, so a step commits only a few of the 160 parts.
            rig.busyWALs = [0, 1, 2].filter { !isCommitting || $0 != step % 3 }
            rig.advance(milliseconds: 50)
        }
        try require(rig.take(client).hasPrefix("-UNCERTAIN") != isCommitting)
        guard isCommitting else { return }
        try require(rig.withReplica(on: 0) { $0.replicas.shards[$1].longRequest != nil } == true)
        rig.busyWALs = []
        rig.settle()
        expect(rig.take(client), equals: "+OK\r\n")
    }

    @Test("let other clients' writes go first") func others() throws {
        let rig = try Self.node()
        let (slow, quick) = (rig.connect(), rig.connect())
        rig.isDiskSlow = true
        rig.receive(resp(["SET", "{b}long", Self.value]), on: slow)
        rig.endTurn()
        rig.receive(resp(["SET", "{b}short", "1"]), on: quick)
        var (quickReply, requestCount) = ("", 0)
        while quickReply.isEmpty, requestCount < 100 {
            rig.finishDiskRequest()
            requestCount += 1
            quickReply = rig.takeReceived(quick.id)
        }
        expect(quickReply, equals: "+OK\r\n")
        expect(rig.takeReceived(slow.id).isEmpty)
        rig.isDiskSlow = false
        rig.finishDisk()
        expect(rig.takeReceived(slow.id), equals: "+OK\r\n")
        expect(
            rig.run([["GET", "{b}long"]], on: quick),
            equals: "$\(Self.value.utf8.count)\r\n\(Self.value)\r\n")
    }

    @Test("many of some length don't become one large entry") func batches() throws {
        let rig = try LoopRig()
        rig.found()
        let client = rig.connect()
        expect(rig.run([["SET", "{b}", "0"]], on: client), equals: "+OK\r\n")
        let index = { rig.inspect().map(\.appliedIndex.rawValue).reduce(0, +) }
        let before = index()
        rig.isDiskSlow = true
        let value = String(repeating: "x", count: 100_000)
        rig.receive((0..<50).map { resp(["SET", "{b}\($0)", value]) }.joined(), on: client)
        rig.endTurn()
        rig.isDiskSlow = false
        rig.finishDisk()
        expect(rig.takeReceived(client.id), equals: String(repeating: "+OK\r\n", count: 50))
        expect(index() - before, atLeast: 5)
    }

    @Test("are done in the order of their client, and one after the other") func order() throws {
        let rig = try Self.node()
        let (first, second) = (rig.connect(), rig.connect())
        let pipeline = [
            ["SET", "{b}a", Self.value], ["STRLEN", "{b}a"], ["APPEND", "{b}a", Self.value],
            ["SET", "{b}a", "x"], ["GET", "{b}a"],
        ]
        rig.isDiskSlow = true
        rig.receive(pipeline.map(resp).joined(), on: first)
        rig.receive(resp(["SET", "{b}b", Self.value + "b"]), on: second)
        rig.isDiskSlow = false
        rig.finishDisk()
        expect(rig.takeReceived(first.id), equals: "+OK\r\n:2000\r\n:4000\r\n+OK\r\n$1\r\nx\r\n")
        expect(rig.takeReceived(second.id), equals: "+OK\r\n")
        expect(rig.run([["STRLEN", "{b}b"]], on: second), equals: ":2001\r\n")
    }

    @Test("are done whole as transactions too") func transaction() throws {
        let rig = try Self.node()
        let client = rig.connect()
        let replies = rig.run(
            [["MULTI"], ["SET", "{b}a", Self.value], ["APPEND", "{b}a", "x"], ["EXEC"]], on: client)
        expect(replies, equals: "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n:2001\r\n")
    }

    @Test("leave nothing behind when the node ends in the middle") func restart() throws {
        let rig = try Self.node()
        let client = rig.connect()
        rig.isDiskSlow = true
        rig.receive(resp(["SET", "{b}long", Self.value]), on: client)
        rig.endTurn()
        for _ in 0..<5 { rig.finishDiskRequest() }
        expect(rig.partByteCount, above: 0)
        let again = try LoopRig(directories: rig.directories)
        again.advance(milliseconds: 3000)
        expect(again.run([["EXISTS", "{b}long"]], on: again.connect()), equals: ":0\r\n")
        expect(again.partByteCount, equals: 0)
    }

    @Test("are sent again, whole, when their leader is lost in the middle") func lostLeader() throws
    {
        let rig = try Self.cluster()
        let client = rig.connect(2, .plain)
        // The first parts reach the leader's log, and no other.
        rig.delivers = { from, _, message in
            if case .append(let append) = message.body {
                from != 0 || append.entries.isEmpty
            } else {
                true
            }
        }
        expect(
            rig.run([["SELECT", "1"], ["SET", "long", Self.value]], on: client), equals: "+OK\r\n")
        rig.delivers = { from, to, _ in from != 0 && to != 0 }
        rig.advance(milliseconds: 3000)
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 3000)
        expect(rig.take(client), equals: "+OK\r\n")
        expect(rig.run([["STRLEN", "long"]], on: client), equals: ":2000\r\n")
        let hashes = (0..<3).map { rig.stateHash($0) }
        expect(hashes[0] == hashes[1] && hashes[1] == hashes[2])
    }

    @Test("reach nodes in one piece that don't know parts", arguments: [0, 2])
    func olderNodes(asked: Int) throws {
        for (featureVersion, isWhole) in [
            (FeatureVersion.first, true), (FeatureVersion.newest, false),
        ] {
            let rig = try Self.cluster(featureVersion: featureVersion)
            expect(rig.largestFrameByteCount, below: Self.value.utf8.count)
            expect(
                rig.run([["SET", "{b}a", Self.value]], on: rig.connect(asked, .plain)),
                equals: "+OK\r\n")
            expect((rig.largestFrameByteCount >= Self.value.utf8.count), equals: isWhole)
        }
    }

    @Test("are forwarded in the order of their client") func forwarded() throws {
        let rig = try Self.cluster()
        let pipeline = [
            ["SET", "{b}a", Self.value], ["STRLEN", "{b}a"], ["APPEND", "{b}a", Self.value],
            ["SET", "{b}c", "x"], ["GET", "{b}c"], ["STRLEN", "{b}a"],
        ]
        expect(
            rig.run(pipeline, on: rig.connect(2, .plain)),
            equals: "+OK\r\n:2000\r\n:4000\r\n+OK\r\n$1\r\nx\r\n:4000\r\n")
    }

    @Test("are done though their client is gone") func goneClient() throws {
        let rig = try Self.cluster()
        for round in 1...3 {
            rig.sendAndLeave(
                [["SET", "{b}a", Self.value], ["APPEND", "{b}a", "x"]], on: rig.connect(2, .plain))
            rig.sendAndLeave([["INCRBY", "{b}count", "1"]], on: rig.connect(2, .plain))
            let reader = rig.connect(1, .plain)
            expect(
                rig.run([["STRLEN", "{b}a"], ["GET", "{b}count"]], on: reader),
                equals: ":2001\r\n$1\r\n\(round)\r\n")
        }
    }

    @Test("belong to a snapshot as far as they have come") func snapshot() throws {
        var parts = RequestInParts()
        parts.take(part(0..<3, of: [1, 2, 3, 4, 5]).span)
        var bytes: [UInt8] = []
        parts.encode(into: &bytes)
        var reader = ByteReader(bytes)
        var read = try RequestInParts(reading: &reader)
        expect(read.stateHash == parts.stateHash && read.stateHash != 0)
        read.take(part(3..<5, of: [1, 2, 3, 4, 5]).span)
        expect(read.takeWhole(), equals: [1, 2, 3, 4, 5])
        expect(read.isEmpty)
    }

    @Test("with a missing part are no request") func missingPart() {
        var parts = RequestInParts()
        parts.take(part(0..<2, of: [1, 2, 3, 4, 5]).span)
        parts.take(part(3..<5, of: [1, 2, 3, 4, 5]).span)
        expect(parts.takeWhole().isEmpty)
    }

    private func part(_ range: Range<Int>, of request: [UInt8]) -> [UInt8] {
        var bytes = ByteBuffer()
        EntryPayload.begin(in: &bytes, featureVersion: FeatureVersion.first, seed: 1)
        EntryPayload.append(part: range, of: request.span, to: &bytes)
        var arena = ByteArena()
        let payload = EntryPayload.end(&bytes, commandCount: 1, into: &arena).array
        var offset = EntryPayload.headerByteCount
        let command = try? EntryPayload.command(of: payload.span, at: &offset)
        return command.map { Array(payload[$0.request]) } ?? []
    }
}
