import Consensus
import Expectations
import Primitives
import Testing
import Topology

@testable import Node
@testable import NodeProtocol
@testable import Replication
@testable import ShardState

/// Shard 1 has the slots up to 8191, and splits at 4096. `{b}` stays, and `{c}` and the databases 4 to 7 go. There are no control plane
/// cores, so the metadata never confirms the child.
@Suite("Splits of shards") struct SplitTests {
    private static let child: UInt32 = 10001

    private static func rig(
        loops: Int = 1, isSharded: Bool = false,
        adjust: @escaping (inout LoopSettings) -> Void = { _ in }
    ) throws -> ClusterRig {
        let rig = try ClusterRig(loops: loops) { _, settings in
            if isSharded { settings.plainDatabaseZero = .sharded }
            adjust(&settings)
        }
        rig.link()
        return rig
    }

    private static func split(_ rig: ClusterRig) {
        rig.propose(.splitShard(GroupID(1), at: SlotID(4096)))
        rig.advance(milliseconds: 150)
    }

    /// The last node hears nothing of Raft, and so nothing of the split, until this is undone.
    private static func splitUnheard(_ rig: ClusterRig) {
        rig.delivers = { _, to, _ in to != 2 }
        split(rig)
    }

    private static func agree(_ rig: ClusterRig) -> Bool {
        [1, child].allSatisfy { group in
            let hashes = (0..<3).map { rig.stateHash($0, group: group) }
            return hashes[0] != nil && hashes.allSatisfy { $0 == hashes[0] }
        }
    }

    @Test(
        "the parent's leader leads the child within a few ticks, with its keys, databases and scripts",
        arguments: [1, 2])
    func keys(loops: Int) throws {
        let rig = try Self.rig(loops: loops)
        let (client, plain) = (rig.connect(0), rig.connect(1, .plain))
        _ = rig.run(
            [["SET", "{b}", "1"], ["SET", "{c}", "2"], ["SET", "{c}t", "3", "PX", "900"]],
            on: client)
        let hash = rig.run([["SCRIPT", "LOAD", "return 7"]], on: client).split(separator: "\r\n")[1]
        _ = rig.run([["SELECT", "5"], ["SET", "k", "4"]], on: plain)
        Self.split(rig)
        expect(rig.leader(of: Self.child) == 0 && Self.agree(rig))
        expect(
            rig.status(0, group: 1)?.keyCount == 1
                && rig.status(0, group: Self.child)?.keyCount == 3)
        expect(
            rig.run(
                [["INCR", "{b}"], ["INCR", "{c}"], ["EVALSHA", String(hash), "1", "{c}"]],
                on: client), equals: ":2\r\n:3\r\n:7\r\n")
        expect(rig.run([["INCR", "k"]], on: plain), equals: ":5\r\n")
        expect(rig.run([["CLUSTER", "SLOTS"]], on: client).contains(":4096\r\n:8191\r\n"))
        rig.advance(milliseconds: 1200)
        expect(rig.status(0, group: Self.child)?.keyCount, equals: 2)
    }

    @Test(
        "a watched key is unchanged by a split, and a change before or after it is seen",
        arguments: 0...2)
    func watch(change: Int) throws {
        let rig = try Self.rig()
        let (client, other) = (rig.connect(0), rig.connect(0))
        _ = rig.run(
            [["SET", "{c}", "1"], ["WATCH", "{c}"], ["MULTI"], ["INCR", "{c}"]], on: client)
        if change == 1 { _ = rig.run([["SET", "{c}", "1"]], on: other) }
        Self.split(rig)
        if change == 2 { _ = rig.run([["SET", "{c}", "1"]], on: other) }
        expect(rig.run([["EXEC"]], on: client), equals: (change == 0 ? "*1\r\n:2\r\n" : "*-1\r\n"))
    }

    @Test(
        "the same holds for a missing key that is created and deleted again", arguments: 0...2)
    func watchMissing(change: Int) throws {
        let rig = try Self.rig()
        let (client, other) = (rig.connect(0), rig.connect(0))
        let visit = [["SET", "{c}", "1"], ["DEL", "{c}"]]
        _ = rig.run(visit + [["WATCH", "{c}"], ["MULTI"], ["INCR", "{c}"]], on: client)
        if change == 1 { _ = rig.run(visit, on: other) }
        Self.split(rig)
        if change == 2 { _ = rig.run(visit, on: other) }
        expect(rig.run([["EXEC"]], on: client), equals: (change == 0 ? "*1\r\n:1\r\n" : "*-1\r\n"))
    }

    @Test(
        "a lock stays held and a limit used up, and who waits gets a greater token",
        arguments: [1, 2])
    func tools(loops: Int) throws {
        let rig = try Self.rig(loops: loops, isSharded: true)
        let (holder, blockedClient) = (rig.connect(0), rig.connect(2, .plain))
        let limit = ["RATE.LIMIT", "{c}rate", "1", "60000"]
        let token = try require(
            Int(
                rig.run([["LOCK.ACQUIRE", "{c}", "a", "PX", "60000"]], on: holder).dropFirst()
                    .dropLast()))
        expect(rig.run([limit], on: holder).hasPrefix("*4\r\n:1"))
        expect(
            rig.run(
                [["LOCK.ACQUIRE", "{c}", "b", "PX", "60000", "BLOCK", "0"]], on: blockedClient),
            equals: "")
        Self.split(rig)
        expect(rig.run([limit], on: holder).hasPrefix("*4\r\n:0") && rig.take(blockedClient) == "")
        _ = rig.run([["LOCK.RELEASE", "{c}", "a"]], on: holder)
        try expect(require(Int(rig.take(blockedClient).dropFirst().dropLast())), above: token)
    }

    @Test(
        "a waiting client of the cluster listener is sent to the child, and one of the parent goes on waiting"
    )
    func waiting() throws {
        let rig = try Self.rig()
        let clients = [
            ["BLPOP", "{c}", "0"], ["XREAD", "BLOCK", "0", "STREAMS", "{c}s", "$"],
            ["BLPOP", "{b}", "0"],
        ].map { words in
            let client = rig.connect(0)
            expect(rig.run([words], on: client), equals: "")
            return client
        }
        Self.split(rig)
        let moved = "-MOVED 7365 node0:7000\r\n"
        expect(clients.map(rig.take), equals: [moved, moved, ""])
        _ = rig.run([["RPUSH", "{b}", "x"]], on: rig.connect(0))
        expect(rig.take(clients[2]).hasSuffix("x\r\n"))
    }

    @Test("no request is done between the entry and its application")
    func pause() throws {
        let rig = try Self.rig()
        let (reader, writer) = (rig.connect(0), rig.connect(0))
        rig.delivers = { _, _, message in
            guard message.group == GroupID(1), case .appendAccepted = message.body else {
                return true
            }
            return false
        }
        Self.split(rig)
        expect(
            rig.run([["GET", "{c}"]], on: reader) + rig.run([["INCR", "{c}n"]], on: writer),
            equals: "")
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 300)
        expect(rig.take(reader) == "$-1\r\n" && rig.take(writer) == ":1\r\n")
    }

    @Test("a request that comes between two slices of the entry is done once")
    func slices() throws {
        let rig = try Self.rig(loops: 2) { $0.applyBatchCommandCount = 1 }
        let client = rig.connect(0, loop: 1)
        _ = rig.run((0..<500).map { ["SET", "{c}\($0)", "1"] }, on: client)
        rig.beforeTurn = { [unowned rig] node, slots in
            guard node == 0, slots == [0...4095] else { return }
            rig.beforeTurn = { _, _ in }
            rig.receive([["INCR", "{c}"]], on: client)
        }
        Self.split(rig)
        rig.advance(milliseconds: 200)
        expect(rig.run([["GET", "{c}"]], on: client), equals: ":1\r\n$1\r\n1\r\n")
    }

    @Test("a request that is on its way to the parent is not overtaken by one to the child")
    func order() throws {
        let rig = try Self.rig(isSharded: true)
        let client = rig.connect(2, .plain)
        rig.delivers = { _, _, message in
            guard message.group == GroupID(1), case .appendAccepted = message.body else {
                return true
            }
            return false
        }
        Self.split(rig)
        expect(rig.run([["RPUSH", "{c}", "1"]], on: client), equals: "")
        // The refusal is lost, and comes with the next request of the channel.
        rig.delivers = { _, _, _ in true }
        rig.deliversBulk = { from, _ in from != 0 }
        rig.advance(milliseconds: 200)
        rig.deliversBulk = { _, _ in true }
        expect(rig.run([["RPUSH", "{c}", "2"]], on: client), equals: "")
        expect(rig.run([["LLEN", "{c}"]], on: rig.connect(0)), equals: ":0\r\n")
    }

    @Test(
        "a command on all shards reaches a child of which the client's node didn't know",
        arguments: [
            (["PUBSUB", "SHARDCHANNELS"], "*1\r\n$3\r\n{b}\r\n"), (["DBSIZE"], ":2\r\n"),
            (["KEYS", "{c}*"], "*1\r\n$3\r\n{c}\r\n"),
            (["FLUSHALL"], "+OK\r\n"),
            (["SCRIPT", "LOAD", "return 7"], "$40\r\n"),
            (["SCAN", "0", "COUNT", "1000"], "*2\r\n"),
            (
                [
                    "FUNCTION", "LOAD",
                    "#!lua name=l\nredis.register_function('f', function() return 7 end)",
                ], "$1\r\nl\r\n"
            ),
        ])
    func allShards(words: [String], reply: String) throws {
        let rig = try Self.rig(isSharded: true)
        let (client, plain) = (rig.connect(0), rig.connect(2, .plain))
        _ = rig.run([["SET", "{b}", "1"], ["SET", "{c}", "2"]], on: client)
        _ = rig.run([["SSUBSCRIBE", "{b}"]], on: rig.connect(1, .plain))
        Self.splitUnheard(rig)
        expect(rig.run([words], on: plain), equals: "")
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 500)
        let answer = rig.take(plain)
        expect(answer.hasPrefix(reply))
        switch words[0] {
        case "FLUSHALL":
            expect(
                rig.run([["GET", "{b}"], ["GET", "{c}"]], on: client), equals: "$-1\r\n$-1\r\n")
        case "SCRIPT":
            let hash = String(answer.split(separator: "\r\n")[1])
            expect(
                rig.run(
                    [["EVALSHA", hash, "1", "{b}"], ["EVALSHA", hash, "1", "{c}"]], on: client),
                equals: ":7\r\n:7\r\n")
        case "FUNCTION":
            expect(
                rig.run([["FCALL", "f", "1", "{b}"], ["FCALL", "f", "1", "{c}"]], on: client),
                equals: ":7\r\n:7\r\n")
        case "SCAN":
            let cursor = String(answer.split(separator: "\r\n")[2])
            expect(
                answer.contains("{b}")
                    && rig.run([["SCAN", cursor, "COUNT", "1000"]], on: plain).contains("{c}"))
        default: break
        }
    }

    @Test("subscribers stay connected, and hear the child from its first message on")
    func subscribers() throws {
        let rig = try Self.rig()
        let (publisher, subscriber) = (rig.connect(0), rig.connect(2, .plain))
        _ = rig.run([["SSUBSCRIBE", "{c}"]], on: subscriber)
        rig.advance(milliseconds: 50)
        _ = rig.run([["SPUBLISH", "{c}", "one"]], on: publisher)
        Self.splitUnheard(rig)
        _ = rig.run([["SPUBLISH", "{c}", "two"]], on: publisher)
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 3000)
        expect(rig.run([["SPUBLISH", "{c}", "three"]], on: publisher), equals: ":1\r\n")
        let heard = rig.take(subscriber).split(separator: "\r\n").filter {
            ["one", "two", "three"].contains(String($0))
        }
        expect(heard == ["one", "two", "three"] && !rig.isClosed(subscriber))
    }

    @Test("a subscription that is pending during a split is confirmed only by the child")
    func pendingSubscription() throws {
        let rig = try Self.rig()
        let (moving, staying) = (rig.connect(2, .plain), rig.connect(2, .plain))
        rig.deliversBulk = { from, _ in from != 2 }
        try require(rig.run([["SSUBSCRIBE", "{c}"]], on: moving).isEmpty)
        try require(rig.run([["SSUBSCRIBE", "{b}"]], on: staying).isEmpty)
        Self.split(rig)
        rig.lead(1, group: Self.child)
        rig.deliversBulk = { from, to in (from, to) != (2, 1) }
        rig.advance(milliseconds: 2500)
        try require(
            rig.run([["SPUBLISH", "{b}", "x"]], on: rig.connect(0)) == ":1\r\n",
            "the parent has the subscriptions")
        expect(rig.take(moving), equals: "")
        rig.deliversBulk = { _, _ in true }
        rig.advance(milliseconds: 2500)
        expect(rig.run([["SPUBLISH", "{c}", "x"]], on: rig.connect(1)), equals: ":1\r\n")
        expect(rig.take(moving).hasSuffix(":1\r\n" + resp(["smessage", "{c}", "x"])))
    }

    @Test(
        "a subscriber whose node learns of a split late gets no message from before its subscription",
        arguments: [false, true])
    func lateSubscription(hasFeed: Bool) throws {
        let rig = try Self.rig { $0.unknownMilliseconds = 5000 }
        let (publisher, subscriber) = (rig.connect(0), rig.connect(2, .plain))
        if hasFeed { _ = rig.run([["SSUBSCRIBE", "{b}"]], on: rig.connect(2, .plain)) }
        Self.splitUnheard(rig)
        rig.advance(milliseconds: FeedTimes.returning)
        try require(rig.run([["SPUBLISH", "{c}", "before"]], on: publisher) == ":0\r\n")
        rig.advance(milliseconds: 100)
        var heard = rig.run([["SSUBSCRIBE", "{c}"]], on: subscriber)
        rig.advance(milliseconds: 100)
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 3000)
        expect(rig.run([["SPUBLISH", "{c}", "after"]], on: publisher), equals: ":1\r\n")
        heard += rig.take(subscriber)
        expect(heard.hasSuffix(":1\r\n" + resp(["smessage", "{c}", "after"])))
    }

    @Test("a feed that misses a split resumes at the parent's next leader, and then at the child")
    func resumedSubscriber() throws {
        let rig = try Self.rig()
        let (publisher, subscriber) = (rig.connect(0), rig.connect(2, .plain))
        _ = rig.run([["SSUBSCRIBE", "{c}"]], on: subscriber)
        rig.deliversBulk = { from, _ in from != 0 }
        _ = rig.run([["SPUBLISH", "{c}", "one"]], on: publisher)
        Self.split(rig)
        _ = rig.run([["SPUBLISH", "{c}", "two"]], on: publisher)
        rig.advance(milliseconds: 2500)
        rig.crash(0)
        rig.unlink(0)
        rig.advance(milliseconds: 3000)
        expect(
            rig.take(subscriber),
            equals: ["one", "two"].map { resp(["smessage", "{c}", $0]) }.joined())
    }

    @Test("a child that is born late has its parent's clock, not the stamp of the split")
    func inheritedClock() throws {
        let rig = try Self.rig()
        Self.splitUnheard(rig)
        // No message of the child's leader may set the clock.
        rig.delivers = { _, to, message in to != 2 || message.group == GroupID(1) }
        rig.advance(milliseconds: 500)
        try require(rig.counters(2).splits == 1)
        let now = rig.now
        let stamps = try [1, Self.child].map { group in
            try require(
                rig.withReplica(on: 2, group: group) { core, shard in
                    core.replicas.shards[shard].raft.clockReport(now: now)
                })
        }
        guard case .running(let parent) = stamps[0], case .running(let child) = stamps[1] else {
            return expect(false, "\(stamps)")
        }
        // The split's stamp was about 150 ms old.
        expect(abs(parent - child) < 20, "\(parent), \(child)")
    }

    @Test("a subscriber whose node doesn't learn of the split is disconnected")
    func deafSubscriber() throws {
        let rig = try Self.rig { $0.unknownMilliseconds = 5000 }
        let client = rig.connect(2, .plain)
        _ = rig.run([["SUBSCRIBE", "{c}"]], on: client)
        Self.splitUnheard(rig)
        rig.advance(milliseconds: 5200)
        expect(rig.isClosed(client))
    }

    @Test(
        "a child without a snapshot is made again from its parent's log, with what it has acknowledged"
    )
    func restart() throws {
        let rig = try Self.rig()
        _ = rig.run([["SET", "{c}", "1"]], on: rig.connect(0))
        for node in 0..<3 {
            rig.setDisk(of: node, isFull: true)
            rig.emptyReserve(of: node)
        }
        Self.split(rig)
        expect(rig.run([["INCR", "{c}"]], on: rig.connect(0)), equals: ":2\r\n")
        for node in 0..<3 {
            expect(rig.counters(node).snapshotsTaken, equals: 0)
            rig.crash(node)
            rig.setDisk(of: node)
            try rig.start(node)
            expect(rig.inspect(node, group: Self.child)?.awaitsParent, equals: true)
        }
        rig.advance(milliseconds: 3000)
        rig.lead(0, group: Self.child)
        expect(rig.run([["INCR", "{c}"]], on: rig.connect(0)), equals: ":3\r\n")
        rig.crash(1)
        try rig.start(1)
        expect(rig.inspect(1, group: Self.child)?.awaitsParent, equals: false)
        rig.advance(milliseconds: 1000)
        expect(Self.agree(rig))
    }

    @Test("a replica that gets a snapshot instead of the entry gets one of the child too")
    func missed() throws {
        let rig = try Self.rig { $0.limits.entryCacheByteCount = 1 }
        rig.readsLog = { _ in nil }
        _ = rig.run([["SET", "{c}", "1"]], on: rig.connect(0))
        Self.splitUnheard(rig)
        rig.advance(milliseconds: 500)
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 5000)
        expect(rig.counters(2).splits == 0 && Self.agree(rig))
    }

    @Test("a backup doesn't get half of the shard that it has asked about")
    func backup() throws {
        let rig = try Self.rig()
        let client = rig.connect(0)
        func index() -> String {
            String(
                rig.run([["BACKUP.SHARD", "0"]], on: client).split(separator: "\r\n")[2].dropFirst()
            )
        }
        let before = index()
        Self.split(rig)
        expect(rig.run([["BACKUP.READ", "0", before, "0"]], on: client).hasPrefix("-NOSNAPSHOT"))
        expect(rig.run([["BACKUP.SHARD", "0"]], on: client).hasSuffix(":0\r\n:4095\r\n"))
        expect(rig.run([["BACKUP.READ", "0", index(), "0"]], on: client).hasPrefix("*3"))
    }

    @Test(
        "the leader asks for a split only if it would divide the bytes or the requests",
        arguments: [false, true])
    func halves(areDivided: Bool) throws {
        let rig = try Self.rig(isSharded: true) {
            ($0.growth.splitByteCount, $0.growth.splitRequestRate) = (100_000, 100)
        }
        let (client, plain) = (rig.connect(0), rig.connect(0, .plain))
        let keys = ["{b}", areDivided ? "{c}" : "{b}2"]
        _ = rig.run(keys.map { ["SET", $0, String(repeating: "x", count: 60_000)] }, on: client)
        for step in 0..<100 {
            _ = rig.run(Array(repeating: ["EXISTS", keys[step % 2]], count: 20), on: client)
            if step % 3 == 0 { _ = rig.run([["DBSIZE"]], on: plain) }
            rig.advance(milliseconds: 100)
        }
        let halves = ShardHalves(middle: SlotID(4096), areLarge: true, areBusy: true)
        expect(rig.status(0, group: 1)?.halves, equals: (areDivided ? halves : nil))
    }
}
