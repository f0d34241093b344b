import Commands
import Expectations
import Gossip
import Primitives
import Testing
import Topology

@testable import Node
@testable import Replication
@testable import ShardState

/// Node 0 leads at first. Group 1 has database 0 and all ordinary channels, and group 2 has database 9. Subscribers are on node 3,
/// which has no replicas.
@Suite("Subscribers through failovers") struct FeedResumptionTests {
    private let rig: ClusterRig

    init() throws { try self.init(hasLeases: true, featureVersion: FeatureVersion.newest) }

    private init(hasLeases: Bool, featureVersion: UInt16) throws {
        rig = try ClusterRig(count: 4, spareCount: 1) { _, settings in
            if hasLeases { settings.raft.leaseMilliseconds = 270 }
            settings.unknownMilliseconds = 5000
            settings.limits.entryCacheByteCount = 4096
        }
        rig.link(featureVersion: featureVersion)
        advance(300)
    }

    /// Lets time pass, and tells node 3 of the leaders, as gossip would.
    private func advance(_ milliseconds: Int) {
        for _ in 0..<milliseconds / 100 {
            let hints = [1, 2].compactMap { (group: UInt32) -> LeaderHint? in
                guard let node = rig.leader(of: group),
                    let term = rig.inspect(node, group: group)?.term
                else { return nil }
                return LeaderHint(
                    group: GroupID(group), term: term, leader: ClusterRig.nodeID(node))
            }
            rig.tell(3, .leaderHints(hints))
            rig.advance(milliseconds: 100)
        }
    }

    private func client(_ commands: [String]..., node: Int = 3) -> ClusterRig.Client {
        let client = rig.connect(node, .plain)
        expect(
            !rig.run(commands, on: client).split(separator: "\r\n").contains { $0.first == "-" })
        return client
    }

    private func publish(_ text: String, node: Int = 1) {
        let publisher = rig.connect(node, .plain)
        let reply = rig.run([["PUBLISH", "c", text]], on: publisher)
        if reply.isEmpty { rig.advance(milliseconds: FeedTimes.returning + 20) }
        expect((reply + rig.take(publisher)).hasPrefix(":"))
    }

    private func script(_ text: String) -> [String] {
        ["EVAL", "redis.call('PUBLISH', 'c', ARGV[1]) return 7", "0", text]
    }

    private func messages(_ texts: String..., on channel: String = "c") -> String {
        texts.map { resp(["message", channel, $0]) }.joined()
    }

    private func kill(_ node: Int) {
        rig.crash(node)
        rig.unlink(node)
        rig.deliversBulk = { _, _ in true }
        advance(3000)
    }

    @Test("the next leader delivers the messages and events that a dead one had acknowledged")
    func crash() {
        rig.propose(
            .setParameters(
                ParameterChange(
                    node: ClusterRig.nodeID(0), mark: ParameterChangeMark(process: 1, number: 1),
                    values: [ParameterValue("notify-keyspace-events", "E$")])))
        advance(200)
        let subscriber = client(["SUBSCRIBE", "c", "__keyevent@0__:set"])
        publish("1")
        rig.deliversBulk = { _, to in to != 3 }
        _ = client(["PUBLISH", "c", "2"], script("3"), ["SET", "k", "v"], node: 1)
        expect(rig.take(subscriber), equals: messages("1"))
        kill(0)
        publish("4")
        expect(
            rig.take(subscriber),
            equals: messages("2", "3") + messages("k", on: "__keyevent@0__:set") + messages("4"))
    }

    @Test(
        "a new leader counts the subscribers whose feed has yet to resume",
        arguments: [
            ["PUBLISH", "c", "m"], ["PUBSUB", "NUMSUB", "c"],
            ["EVAL", "return redis.call('PUBLISH', 'c', 'm')", "0"],
        ])
    func countAfterTransfer(request: [String]) {
        _ = client(["SUBSCRIBE", "c"])
        advance(100)
        rig.tell(0, .transferLeadership(GroupID(1), to: ClusterRig.nodeID(1)))
        rig.advance(milliseconds: 50)
        expect(rig.leader(of: 1), equals: 1)
        let counter = rig.connect(1, .plain)
        let reply = rig.run([request], on: counter)
        advance(100)
        expect((reply + rig.take(counter)).hasSuffix(":1\r\n"))
    }

    @Test("a recovered reply counts those who got the message, and no later subscriber")
    func countInReceipt() {
        let early = client(["SUBSCRIBE", "c"])
        let publisher = client(["PUBLISH", "other", "m"], node: 1)
        advance(300)
        rig.deliversBulk = { from, _ in from != 0 }
        expect(rig.run([["PUBLISH", "c", "m"]], on: publisher).isEmpty)
        let late = client(["SUBSCRIBE", "c"])
        kill(0)
        expect(rig.take(publisher), equals: ":1\r\n")
        expect(rig.take(early) == messages("m") && rig.take(late).hasSuffix(":1\r\n"))
    }

    @Test("a feed can skip whole terms") func twoTransfers() {
        let subscriber = client(["SUBSCRIBE", "c"])
        rig.deliversBulk = { _, to in to != 3 }
        for leader in [1, 2] {
            rig.lead(leader)
            publish("\(leader)")
        }
        rig.deliversBulk = { _, _ in true }
        advance(1000)
        expect(rig.take(subscriber) == messages("1", "2") && !rig.isClosed(subscriber))
    }

    @Test("a subscription change that waits for the feed takes effect when it was asked for")
    func waitingChanges() {
        let leaving = client(["SUBSCRIBE", "c"])
        rig.deliversBulk = { from, to in from != 3 && to != 3 }
        rig.lead(1)
        publish("before")
        advance(100)
        let joining = client(["SUBSCRIBE", "c"])
        expect(rig.run([["UNSUBSCRIBE"]], on: leaving).isEmpty)
        advance(100)
        publish("after")
        rig.deliversBulk = { _, _ in true }
        advance(1000)
        expect(
            rig.take(joining),
            equals: "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n" + messages("after"))
        expect(
            rig.take(leaving),
            equals: messages("before")
                + "*3\r\n$11\r\nunsubscribe\r\n$1\r\nc\r\n:0\r\n")
    }

    /// Subscribes on node 3 between two messages, while that node takes node 0 for the leader.
    private func subscribeDuringFailover(reachesSuccessor: Bool) -> (String, isClosed: Bool) {
        rig.deliversBulk = { from, to in
            from != 3 && to != 3 || reachesSuccessor && from != 0 && to != 0
        }
        rig.lead(1)
        publish("before")
        rig.advance(milliseconds: 100)
        let subscriber = rig.connect(3, .plain)
        let early = rig.run([["SUBSCRIBE", "c"]], on: subscriber)
        rig.advance(milliseconds: 400)
        publish("after")
        rig.advance(milliseconds: 100)
        rig.deliversBulk = { _, _ in true }
        advance(1000)
        return (early + rig.take(subscriber), rig.isClosed(subscriber))
    }

    @Test(
        "without leases, a waiting subscription takes effect at its announcement, or its client is disconnected",
        arguments: [true, false],
        [FeatureVersion.promptAnnouncements, FeatureVersion.promptAnnouncements - 1])
    func waitingWithoutLeases(isAnnounced: Bool, featureVersion: UInt16) throws {
        let test = try Self(hasLeases: false, featureVersion: featureVersion)
        let (output, isClosed) = test.subscribeDuringFailover(reachesSuccessor: isAnnounced)
        if isAnnounced || featureVersion < FeatureVersion.promptAnnouncements {
            expect(output, equals: "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n" + messages("after"))
            expect(!isClosed)
        } else {
            expect(isClosed && !output.contains("message"))
        }
    }

    @Test("a deposed leader confirms no subscription, which would bring earlier messages")
    func deposedLeader() {
        let early = client(["SUBSCRIBE", "c"], node: 0)
        rig.delivers = { from, to, _ in from != 0 && to != 0 }
        rig.advance(milliseconds: 1900)
        publish("before")
        let late = rig.connect(0, .plain)
        expect(rig.run([["SUBSCRIBE", "c"]], on: late).isEmpty)
        rig.delivers = { _, _, _ in true }
        advance(1000)
        expect(rig.take(early) == messages("before") && rig.take(late).hasSuffix(":1\r\n"))
    }

    @Test("without leases, a heartbeat round confirms a subscription") func withoutLeases() throws {
        let rig = try ClusterRig()
        rig.link()
        expect(rig.run([["SUBSCRIBE", "c"]], on: rig.connect(2, .plain)).hasSuffix(":1\r\n"))
    }

    @Test("past the retention, a subscriber is disconnected and gets nothing behind the gap")
    func retention() {
        let subscriber = client(["SUBSCRIBE", "c"])
        rig.deliversBulk = { _, to in to != 3 }
        publish("lost")
        let filler = String(repeating: "x", count: 1 << 20)
        for _ in 0...MessageBacklog.byteLimit >> 20 {
            _ = client(["PUBLISH", "other", filler], node: 0)
        }
        publish("retained")
        rig.deliversBulk = { _, _ in true }
        advance(1000)
        expect(rig.take(subscriber).isEmpty && rig.isClosed(subscriber))
    }

    @Test("without a quorum, a subscriber is disconnected after five seconds") func noQuorum() {
        let subscriber = client(["SUBSCRIBE", "c"])
        rig.crash(1)
        kill(0)
        expect(!rig.isClosed(subscriber))
        advance(2200)
        expect(rig.isClosed(subscriber))
    }

    @Test(
        "a script's message arrives once and before its client's next one, whichever part of the relay is lost",
        arguments: [(from: 1, to: 0), (0, 1)])
    func relay(from: Int, to: Int) {
        rig.lead(1, group: 2)
        advance(300)
        let subscriber = client(["SUBSCRIBE", "c"])
        let writer = client(["SELECT", "9"], script("1"))
        rig.deliversBulk = { ($0, $1) != (from, to) }
        expect(rig.run([script("2"), ["PUBLISH", "c", "3"]], on: writer).isEmpty)
        kill(1)
        expect(rig.take(writer), equals: ":7\r\n:1\r\n")
        expect(rig.take(subscriber), equals: messages("1", "2", "3"))
    }

    @Test("a recovered reply waits for the relay of its message, so that no PUBLISH overtakes it")
    func recoveredBeforeRelay() throws {
        rig.lead(1, group: 2)
        advance(300)
        let subscriber = client(["SUBSCRIBE", "c"])
        let writer = client(["SELECT", "9"], script("1"))
        // Neither the leader nor its successor reaches the channel's shard.
        rig.deliversBulk = { from, to in to != 0 || from == 3 }
        try require(rig.run([script("2"), ["PUBLISH", "c", "3"]], on: writer).isEmpty)
        rig.lead(2, group: 2)
        rig.crash(1)
        rig.unlink(1)
        advance(500)
        try require(rig.leader(of: 2) == 2)
        expect(rig.take(writer), equals: "")
        rig.deliversBulk = { _, _ in true }
        try rig.start(1)
        rig.unlink(0)
        rig.link()
        advance(3000)
        expect(rig.take(writer), equals: ":7\r\n:1\r\n")
        expect(rig.counters(3).recoveredReplies, equals: 1)
        expect(rig.take(subscriber), equals: messages("1", "2", "3"))
    }

    @Test(
        "a successor relays a message that it has received only in a snapshot, after a long outage")
    func outboxInSnapshot() {
        rig.lead(1, group: 2)
        advance(300)
        let subscriber = client(["SUBSCRIBE", "c"])
        let writer = client(["SELECT", "9"], script("1"), node: 1)
        rig.readsLog = { _ in nil }
        rig.delivers = { from, to, message in message.group != GroupID(2) || from != 2 && to != 2 }
        rig.deliversBulk = { ($0, $1) != (1, 0) }
        expect(rig.run([script("2")], on: writer).isEmpty)
        advance(8000)
        expect(rig.take(writer).hasPrefix("-UNCERTAIN the writes are committed"))
        for _ in 0..<12 {
            _ = rig.run([["SET", "k", String(repeating: "v", count: 2000)]], on: writer)
        }
        advance(100)
        rig.delivers = { _, _, _ in true }
        advance(1000)
        expect(rig.counters(2).snapshotsInstalled >= 1 && rig.take(subscriber) == messages("1"))
        expect(rig.stateHash(2, group: 2), equals: rig.stateHash(1, group: 2))
        rig.lead(2, group: 2)
        kill(1)
        expect(rig.take(subscriber), equals: messages("2"))
    }

    @Test(
        "the messages of a script that takes many turns precede the next script's",
        arguments: ["0", "9"])
    func manyMessages(database: String) {
        let subscriber = client(["SUBSCRIBE", "c"])
        let many = ["EVAL", "for i = 1, 30000 do redis.call('PUBLISH', 'c', i) end", "0"]
        _ = client(["SELECT", database], many, script("30001"))
        advance(500)
        let isComplete = rig.take(subscriber) == (1...30001).map { messages("\($0)") }.joined()
        expect(isComplete)
    }

    @Test(
        "an outbox that has lost its end reuses no identity",
        arguments: [(term: 6, stamp: 90), (1, 200)])
    func rewoundSource(term: UInt64, stamp: Int64) {
        func first(term: UInt64, stamp: Int64) -> RelayedMessage {
            var outbox = MessageOutbox()
            let message = LoggedMessage(kind: .channel, channel: [], text: [])
            _ = outbox.append([message], term: Term(term), stamp: stamp)
            return RelayedMessage(0, of: outbox.batches(after: 0)[0], from: GroupID(2))
        }
        var marks = RelayMarks()
        let (lost, next) = (first(term: 5, stamp: 100), first(term: term, stamp: stamp))
        let verdicts = [lost, lost, next, next].map { marks.admit($0) }
        expect(verdicts, equals: [true, false, true, false])
    }

    @Test(
        "an outbox survives encoding, and corrupt bytes never trap",
        arguments: 1...5 as ClosedRange<UInt64>)
    func encoding(seed: UInt64) throws {
        var generator = SeededGenerator(seed: seed)
        var outbox = MessageOutbox()
        for stamp: Int64 in 0..<10 {
            let messages = (0...generator.below(3)).map {
                LoggedMessage(
                    kind: .shardChannel, channel: [UInt8($0)],
                    text: Array(repeating: 1, count: generator.below(9)))
            }
            let number = outbox.append(messages, term: Term(1), stamp: stamp / 2)
            if stamp == 2 { outbox.remove(through: number) }
        }
        var (bytes, again): ([UInt8], [UInt8]) = ([], [])
        outbox.encode(into: &bytes)
        var reader = ByteReader(bytes)
        let loaded = try MessageOutbox(reading: &reader)
        loaded.encode(into: &again)
        expect(again == bytes && loaded.stateHash == outbox.stateHash)
        for _ in 0..<500 {
            var corrupt = bytes
            corrupt[generator.below(bytes.count)] = UInt8(generator.below(256))
            reader = ByteReader(corrupt)
            guard var read = try? MessageOutbox(reading: &reader) else { continue }
            read.remove(through: .max)
            expect(read.byteCount, equals: 0)
        }
    }
}
