import Commands
import Expectations
import Primitives
import Testing

@testable import Node
@testable import Sessions
@testable import ShardState

/// Node 0 leads the hub, and node 1 leads group 2, which has database 9 and the hash slot of `a`.
@Suite("The channel hub") struct ChannelHubTests {
    private let script = [
        "EVAL", "local n = redis.call('PUBLISH', 'a', 1) redis.call('RPUSH', 'counts', n) return n",
        "0",
    ]

    private func makeRig(featureVersion: UInt16 = FeatureVersion.newest) throws -> ClusterRig {
        let rig = try ClusterRig { _, settings in settings.unknownMilliseconds = 5000 }
        rig.link(featureVersion: featureVersion)
        rig.advance(milliseconds: 300)
        rig.lead(1, group: 2)
        rig.advance(milliseconds: 300)
        return rig
    }

    private func client(of rig: ClusterRig, node: Int, _ command: String...) -> ClusterRig.Client {
        let client = rig.connect(node, .plain)
        _ = rig.run([command], on: client)
        return client
    }

    @Test("all replicas store the same true count, also after leader changes") func replicated()
        throws
    {
        let rig = try makeRig()
        let writer = client(of: rig, node: 2, "SELECT", "9")
        for (count, (node, group)) in zip(
            1..., [(2, 2), (1, 1), (0, 2), (2, 1)] as [(Int, UInt32)])
        {
            _ = client(of: rig, node: node, count % 2 == 0 ? "PSUBSCRIBE" : "SUBSCRIBE", "a")
            expect(rig.run([script], on: writer), equals: ":\(count)\r\n")
            rig.advance(milliseconds: 300)
            expect(Set((0..<3).map { rig.stateHash($0, group: 2) }).count, equals: 1)
            rig.lead(node, group: group)
            rig.advance(milliseconds: 600)
        }
        rig.crash(1)
        rig.unlink(1)
        rig.advance(milliseconds: 100)
        expect(rig.run([script], on: writer), equals: ":3\r\n")
    }

    /// Below ``FeatureVersion/loggedMessages``, it still acknowledges subscriptions and sends their counts to mirrors.
    @Test(
        "new subscriptions don't keep a deposed hub's subscribers connected",
        arguments: [FeatureVersion.loggedMessages - 1, FeatureVersion.newest])
    func deposedHub(featureVersion: UInt16) throws {
        let rig = try makeRig(featureVersion: featureVersion)
        rig.lead(0, group: 2)
        let subscriber = client(of: rig, node: 0, "SUBSCRIBE", "a")
        expect(rig.run([script], on: client(of: rig, node: 0, "SELECT", "9")), equals: ":1\r\n")
        rig.delivers = { from, to, _ in from != 0 && to != 0 }
        // The leader steps down within a second.
        for number in 0..<(1000 + FeedTimes.silence + FeedTimes.resumption) / 200 {
            try require(
                rig.withReplica(on: 0) { core, _ in core.services.countMirror.isOn } == true)
            _ = client(of: rig, node: 0, "SUBSCRIBE", "other\(number)")
            rig.advance(milliseconds: 200)
        }
        try require(rig.leader(of: 1) != 0)
        expect(rig.isClosed(subscriber))
    }

    @Test("a confirmation waits for a mirror, but not for long") func silentMirror() throws {
        let rig = try makeRig()
        expect(rig.run([script], on: client(of: rig, node: 1, "SELECT", "9")), equals: ":0\r\n")
        rig.deliversBulk = { _, to in to != 1 }
        let subscriber = rig.connect(2, .plain)
        expect(rig.run([["SUBSCRIBE", "a"]], on: subscriber).isEmpty)
        rig.advance(milliseconds: 1000)
        expect(rig.take(subscriber).hasSuffix(":1\r\n"))
        expect(rig.run([["SUBSCRIBE", "b"]], on: subscriber).hasSuffix(":2\r\n"))
    }

    @Test("scripts that don't publish never wait for the hub, and others only once")
    func withoutHub() throws {
        let rig = try makeRig()
        let writer = client(of: rig, node: 1, "SELECT", "9")
        rig.deliversBulk = { _, _ in false }
        expect(rig.run([["EVAL", "return 1", "0"]], on: writer), equals: ":1\r\n")
        expect(rig.run([["EVAL", "return 2 -- publish", "0"]], on: writer).isEmpty)
        rig.advance(milliseconds: 1100)
        expect(rig.take(writer), equals: ":2\r\n")
        expect(rig.run([["EVAL", "return 3 -- publish", "0"]], on: writer), equals: ":3\r\n")
    }

    @Test("a subscriber stays connected through the upgrade, and misses nothing") func upgrade()
        throws
    {
        let rig = try makeRig(featureVersion: FeatureVersion.channelHub - 1)
        let (subscriber, writer) = (
            client(of: rig, node: 2, "SUBSCRIBE", "a"), rig.connect(2, .plain)
        )
        expect(rig.run([script], on: writer), equals: ":0\r\n")
        rig.link()
        rig.advance(milliseconds: 1000)
        expect(rig.run([script], on: writer), equals: ":1\r\n")
        expect(
            rig.take(subscriber), equals: String(repeating: resp(["message", "a", "1"]), count: 2))
    }

    @Test(
        "updates and snapshots reproduce the mirror's counts",
        arguments: 1...5 as ClosedRange<UInt64>)
    func updates(seed: UInt64) throws {
        var generator = SeededGenerator(seed: seed)
        var (mirror, logged, term) = (CountMirror(), SubscriberCounts(), Term(1))
        // Long enough for an update to take several parts.
        let names = (0..<40).map { [UInt8](repeating: UInt8($0), count: 10_000) }
        var expected = names.map { _ in 0 }
        var (partCount, work) = (0, 0)
        _ = mirror.takeUpdate(for: GroupID(1), term: term, now: .zero)
        mirror.beginList(now: .zero)
        mirror.endList()
        for _ in 0..<60 {
            for _ in 0..<generator.below(20) {
                let (index, count) = (generator.below(names.count), generator.below(3))
                let name = names[index]
                mirror.add(count - expected[index], .channel, name.span)
                expected[index] = count
            }
            if generator.below(8) == 0 { term = term.next }
            let (bytes, isComplete) = mirror.takeUpdate(for: GroupID(1), term: term, now: .zero)
            var reader = ByteReader(bytes)
            if !bytes.isEmpty { try logged.update(reading: &reader) }
            guard isComplete else {
                partCount += 1
                continue
            }
            var (snapshot, loaded) = ([UInt8](), SubscriberCounts())
            logged.encode(into: &snapshot)
            reader = ByteReader(snapshot)
            try loaded.update(reading: &reader)
            let found = names.map { loaded.receivers(of: $0.span, .channel, work: &work) }
            expect(found == expected && loaded.stateHash == logged.stateHash)
        }
        expect((1..<60).contains(partCount))
    }
}
