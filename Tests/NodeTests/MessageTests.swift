import Expectations
import Primitives
import Testing
import Topology

@testable import Node

/// Node 0 leads at first. Group 1 has database 0 and all ordinary channels; group 2 has database 9 and the sharded channel `a`.
@Suite("Messages, events and tracking") struct MessageTests {
    private let rig: ClusterRig

    init() throws { try self.init(featureVersion: FeatureVersion.newest) }

    private init(featureVersion: UInt16) throws {
        rig = try ClusterRig { _, settings in settings.unknownMilliseconds = 5000 }
        rig.link(featureVersion: featureVersion)
        rig.advance(milliseconds: 300)
    }

    private func ask(_ words: String..., node: Int = 1) -> String {
        rig.run([words], on: rig.connect(node, .plain))
    }

    private func client(_ commands: [String]..., node: Int = 2) -> ClusterRig.Client {
        let client = rig.connect(node, .plain)
        for command in commands { expect(!rig.run([command], on: client).hasPrefix("-")) }
        return client
    }

    private func message(_ channel: String, _ text: String) -> String {
        resp(["message", channel, text])
    }

    private func invalidation(of key: String) -> String {
        ">2\r\n$10\r\ninvalidate\r\n" + resp([key])
    }

    private func set(_ name: String, to value: String) {
        let change = ParameterChange(
            node: ClusterRig.nodeID(0), mark: ParameterChangeMark(process: 1, number: 1),
            values: [ParameterValue(name, value)])
        rig.propose(.setParameters(change))
        rig.advance(milliseconds: 200)
    }

    private func kill(_ node: Int) {
        rig.crash(node)
        rig.unlink(node)
        rig.advance(milliseconds: 4000)
    }

    @Test("a message takes an entry, and reaches no node without subscribers")
    func logged() {
        let subscriber = client(["SUBSCRIBE", "b"])
        let before = rig.inspect(0)?.appliedIndex
        expect(ask("PUBLISH", "b", "x"), equals: ":1\r\n")
        expect(rig.take(subscriber), equals: message("b", "x"))
        expect(rig.inspect(0)?.appliedIndex, equals: before?.next)
        expect((0..<3).map { rig.counters($0).receivedMessages }, equals: [0, 0, 1])
    }

    @Test(
        "a message reaches the subscriptions that its node has read", arguments: [0, 1], [1, 1000])
    func unconfirmed(node: Int, byteCount: Int) {
        let (subscriber, publisher) = (client(node: node), client(node: node))
        let text = String(repeating: "x", count: byteCount)
        rig.receive([["SUBSCRIBE", "a"]], on: subscriber)
        rig.receive([["PSUBSCRIBE", "b*"]], on: subscriber)
        expect(rig.run([["PUBLISH", "b", text]], on: publisher), equals: ":1\r\n")
        expect(rig.take(subscriber).hasSuffix(":2\r\n" + resp(["pmessage", "b*", "b", text])))
    }

    @Test("a slow shard delays confirmations and the messages behind them, but no publisher")
    func heldMessages() {
        rig.lead(2, group: 2)
        rig.advance(milliseconds: 300)
        let subscriber = client(node: 1)
        rig.deliversBulk = { _, to in to != 2 }
        var expected = ""
        for (number, command) in ["psubscribe", "punsubscribe", "psubscribe"].enumerated() {
            let count = 1 - number % 2
            expect(rig.run([[command, "*"]], on: subscriber).isEmpty)
            expect(ask("PUBLISH", "b", "\(number)"), equals: ":\(count)\r\n")
            expected += "*3\r\n$\(command.count)\r\n\(command)\r\n$1\r\n*\r\n:\(count)\r\n"
            if count > 0 { expected += resp(["pmessage", "*", "b", "\(number)"]) }
        }
        rig.deliversBulk = { _, _ in true }
        rig.advance(milliseconds: 3000)
        expect(rig.take(subscriber), equals: expected)
    }

    @Test("subscribers of an isolated former leader are disconnected while others keep subscribing")
    func isolatedLeader() {
        let subscriber = client(["SUBSCRIBE", "b"], node: 0)
        rig.delivers = { from, to, _ in from != 0 && to != 0 }
        for number in 0..<22 {
            _ = rig.run([["SUBSCRIBE", "{b}\(number)"]], on: rig.connect(0, .plain))
            rig.advance(milliseconds: 400)
        }
        expect(rig.isClosed(subscriber))
    }

    @Test("a feed resumes behind the held messages of an unconfirmed subscriber")
    func gapBehindHeld() {
        rig.lead(2, group: 2)
        rig.advance(milliseconds: 3000)
        rig.deliversBulk = { _, to in to != 2 }
        let subscriber = client(["PSUBSCRIBE", "*"], node: 1)
        expect(ask("PUBLISH", "b", "held"), equals: ":1\r\n")
        rig.deliversBulk = { _, to in to == 0 }
        _ = ask("PUBLISH", "b", "lost", node: 0)
        rig.deliversBulk = { _, to in to != 2 }
        _ = ask("PUBLISH", "b", "later", node: 0)
        rig.deliversBulk = { _, _ in true }
        rig.advance(milliseconds: 1000)
        let expected = ["held", "lost", "later"].map { resp(["pmessage", "*", "b", $0]) }
        expect(rig.take(subscriber).hasSuffix(":1\r\n" + expected.joined()))
    }

    @Test("a new leader repeats what it has sent before a subscriber's node came to it")
    func handOver() {
        let subscriber = client(["SUBSCRIBE", "b"])
        rig.deliversBulk = { from, to in (from, to) != (2, 1) }
        rig.lead(1)
        expect(ask("PUBLISH", "b", "early"), equals: ":0\r\n")
        rig.deliversBulk = { _, _ in true }
        rig.advance(milliseconds: 600)
        expect(ask("PUBLISH", "b", "late"), equals: ":1\r\n")
        expect(rig.take(subscriber), equals: message("b", "early") + message("b", "late"))
        expect(!rig.isClosed(subscriber))
    }

    @Test("a message that is lost between nodes is sent again")
    func lostChunk() {
        let (subscriber, other) = (client(["SUBSCRIBE", "b"]), client(["SSUBSCRIBE", "a"]))
        rig.deliversBulk = { _, to in to != 2 }
        expect(ask("PUBLISH", "b", "lost"), equals: ":1\r\n")
        rig.deliversBulk = { _, _ in true }
        _ = ask("PUBLISH", "b", "next")
        rig.advance(milliseconds: 50)
        expect(rig.take(subscriber), equals: message("b", "lost") + message("b", "next"))
        expect(!rig.isClosed(subscriber) && !rig.isClosed(other))
    }

    @Test("during an upgrade, a transfer loses nothing and a crash hides no gap")
    func belowLoggedMessages() throws {
        for check in [Self.handOver, Self.death, Self.committedAndLost, Self.committedAndSent] {
            check(try Self(featureVersion: FeatureVersion.loggedMessages - 1))()
        }
    }

    /// The death of an owner disconnects its subscribers and those of patterns, and no others.
    private func death() {
        rig.lead(1, group: 2)
        let clients = [["SUBSCRIBE", "b"], ["PSUBSCRIBE", "x*"], ["SSUBSCRIBE", "a"]].map {
            client($0)
        }
        kill(0)
        expect(clients.map(rig.isClosed), equals: [true, true, false])
        expect(rig.counters(2).gapDisconnections, equals: 2)
    }

    @Test("a PUNSUBSCRIBE that waits for one shard gets nothing more from the others")
    func slowUnsubscribe() {
        rig.lead(1, group: 2)
        let leaving = client(["PSUBSCRIBE", "*"])
        rig.deliversBulk = { from, to in (from, to) != (2, 1) }
        expect(rig.run([["PUNSUBSCRIBE"]], on: leaving), equals: "")
        expect(ask("PUBLISH", "b", "missed"), equals: ":0\r\n")
        let other = client(["SUBSCRIBE", "b"])
        expect(ask("PUBLISH", "b", "next"), equals: ":1\r\n")
        expect(rig.take(other) == message("b", "next") && rig.take(leaving) == "")
    }

    @Test("SUBSCRIBE without a home is refused after five seconds")
    func noOwner() {
        rig.deliversBulk = { _, _ in false }
        let subscriber = client(["SUBSCRIBE", "b"])
        rig.advance(milliseconds: 5100)
        expect(rig.take(subscriber).hasPrefix("-CLUSTERDOWN") && rig.isClosed(subscriber))
    }

    @Test("a request that meets an overdue feed does not lose its place among the replies")
    func overdueFeed() throws {
        let subscriber = client(["SUBSCRIBE", "a"])
        for node in 0..<2 {
            rig.crash(node)
            rig.unlink(node)
        }
        rig.advance(milliseconds: 4980)
        try require(!rig.isClosed(subscriber))
        rig.moveClock(milliseconds: 30)
        expect(rig.run([["SUBSCRIBE", "b"], ["PING"]], on: subscriber), equals: "")
        rig.advance(milliseconds: 6000)
        expect(rig.isClosed(subscriber) && !rig.take(subscriber).lowercased().contains("pong"))
    }

    @Test("a transaction's message comes before what its client publishes next")
    func order() {
        rig.lead(1, group: 2)
        let subscriber = client(["SUBSCRIBE", "a"])
        let replies = rig.run(
            [
                ["SELECT", "9"], ["MULTI"], ["SET", "k", "v"], ["PUBLISH", "a", "1"], ["EXEC"],
                ["PUBLISH", "a", "2"],
            ],
            on: rig.connect(1, .plain))
        expect(replies.hasSuffix("*2\r\n+OK\r\n:1\r\n:1\r\n"))
        expect(rig.take(subscriber), equals: message("a", "1") + message("a", "2"))
    }

    /// When a leader dies with the message of a committed script, its subscribers are disconnected.
    private func committedAndLost() {
        rig.lead(1, group: 2)
        let subscriber = client(["SSUBSCRIBE", "a"])
        rig.deliversBulk = { from, _ in from != 0 }
        expect(
            ask("EVAL", "redis.call('SET', 'k', 1) redis.call('SPUBLISH', 'a', 1)", "0", node: 0),
            equals: "")
        kill(0)
        expect(ask("GET", "k"), equals: "$1\r\n1\r\n")
        expect(rig.isClosed(subscriber))
        // Once is enough.
        let next = client(["SSUBSCRIBE", "a"])
        rig.deliversBulk = { _, _ in true }
        rig.lead(rig.leader(of: 1) == 1 ? 2 : 1)
        rig.advance(milliseconds: 2000)
        expect(!rig.isClosed(next))
    }

    @Test("a hand-over after a script's message disconnects nobody")
    func committedAndSent() {
        let subscriber = client(["SUBSCRIBE", "a"])
        for leader in [1, 2, 0, 1] {
            _ = ask("EVAL", "redis.call('PUBLISH', 'a', 1)", "0")
            rig.lead(leader)
            rig.advance(milliseconds: 1500)
            expect(rig.take(subscriber) == message("a", "1") && !rig.isClosed(subscriber))
        }
    }

    @Test("a script knows no PUBLISH below its level, like a replica of the release before")
    func featureVersion() throws {
        let rig = try ClusterRig()
        rig.link(featureVersion: FeatureVersion.scripts)
        let client = rig.connect(0, .plain)
        for script in ["redis.call('PUBLISH', 'a', 1)", "redis.acl_check_cmd('PUBLISH', 'a', 1)"] {
            expect(rig.run([["EVAL", script, "0"]], on: client).hasPrefix("-ERR"), "\(script)")
            expect(ask("EVAL", script, "0"), equals: "$-1\r\n", "\(script)")
        }
    }

    @Test("replicas serve the same waiters whether their leader is listened to or not")
    func sameStates() {
        set("notify-keyspace-events", to: "KEA")
        let subscriber = client(["SUBSCRIBE", "__keyspace@0__:l"])
        _ = ask("RPUSH", "l", "old")
        _ = ask("LPOP", "l")
        let blockedClient = client(["BLPOP", "l", "0"])
        _ = rig.run(
            [["MULTI"], ["RPUSH", "l", "x"], ["SET", "k", "v"], ["EXEC"]],
            on: rig.connect(1, .plain))
        expect(rig.take(blockedClient), equals: resp(["l", "x"]))
        let events = ["rpush", "lpop", "del"].map { message("__keyspace@0__:l", $0) }.joined()
        expect(rig.take(subscriber), equals: events + events)
        rig.advance(milliseconds: 500)
        expect(Set((0..<3).map { rig.stateHash($0) }).count, equals: 1)
    }

    @Test(
        "commands that Redis 7.0 lacks have events",
        arguments: [
            (["HSETEX k PX 100 FIELDS 1 f v"], "hset hexpire hexpired del"),
            (
                ["HSET k f v", "HEXPIRE k 9 FIELDS 1 f", "HPERSIST k FIELDS 1 f"],
                "hset hexpire hpersist"
            ),
            (["HSET k f v", "HGETEX k PXAT 1 FIELDS 1 f"], "hset hdel del"),
            (["SADDEX k PX 100 MEMBERS 2 a b"], "sadd sexpire sexpired del"),
            (
                ["SADD k a", "SEXPIRE k 9 MEMBERS 1 a", "SPERSIST k MEMBERS 1 a"],
                "sadd sexpire spersist"
            ),
            (["SADDEX k EX 9 MEMBERS 1 a", "SADDEX k MEMBERS 1 a"], "sadd sexpire spersist"),
            (["SADD k a", "SEXPIRE k 0 MEMBERS 1 a"], "sadd srem del"),
            (["XADD k DELAY 100 * f v"], "xadd"),
            (["LOCK.ACQUIRE k me PX 100"], "lock.acquire expired"),
            (["INCREX k PX 100"], "incrby expire expired"), (["CACHE.FETCH k 100"], ""),
            (["STREAM.SET k MAXLEN 3"], "stream.set"),
        ])
    func ownEvents(commands: [String], events: String) {
        set("notify-keyspace-events", to: "KA")
        let subscriber = client(["SUBSCRIBE", "__keyspace@0__:k"])
        for command in commands { _ = client(command.split(separator: " ").map(String.init)) }
        rig.advance(milliseconds: 500)
        let expected = events.split(separator: " ").map { message("__keyspace@0__:k", String($0)) }
        expect(rig.take(subscriber), equals: expected.joined())
    }

    @Test("an invalidation that overtakes the value that it is about comes again behind it")
    func behindValue() {
        let reader = client(["HELLO", "3"], ["CLIENT", "TRACKING", "ON"])
        rig.lead(1, group: 2)
        // The reply to the read waits behind that of another shard.
        rig.delivers = { _, _, message in message.group != GroupID(2) }
        let waiting = rig.run(
            [["SELECT", "9"], ["SET", "x", "1"], ["SELECT", "0"], ["GET", "k"]], on: reader)
        expect(waiting, equals: "+OK\r\n")

        expect(ask("SET", "k", "v"), equals: "+OK\r\n")
        expect(rig.take(reader), equals: invalidation(of: "k"))
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 300)
        expect(rig.take(reader), equals: "+OK\r\n+OK\r\n_\r\n" + invalidation(of: "k"))
    }

    @Test("with NOLOOP what is read behind one's own write is tracked")
    func readBehindOwnWrite() {
        let reader = client(["HELLO", "3"], ["CLIENT", "TRACKING", "ON", "NOLOOP"])
        expect(
            rig.run([["SET", "k", "1"], ["GET", "k"]], on: reader), equals: "+OK\r\n$1\r\n1\r\n")
        _ = ask("SET", "k", "2")
        expect(rig.take(reader), equals: invalidation(of: "k"))
    }

    @Test("a message whose copies would fill the memory disconnects its subscribers")
    func tooManyCopies() {
        let subscribers = (0..<130).map { _ in client(["SUBSCRIBE", "b"]) }
        expect(
            ask("PUBLISH", "b", String(repeating: "x", count: 8 << 20), node: 0), equals: ":0\r\n")
        expect(subscribers.allSatisfy { rig.isClosed($0) && rig.take($0) == "" })
    }

    @Test("filling a cache is a `set`") func cacheFill() throws {
        set("notify-keyspace-events", to: "K$")
        let subscriber = client(["SUBSCRIBE", "__keyspace@0__:k"])
        let lines = ask("CACHE.FETCH", "k", "9000").split(separator: "\r\n")
        let token = try require(lines.last { $0.hasPrefix(":") }).dropFirst()
        _ = client(["CACHE.FILL", "k", String(token), "v", "PX", "9000"])
        expect(rig.take(subscriber), equals: message("__keyspace@0__:k", "set"))
    }

    @Test("a read of a sharded stream is invalidated at once") func shardedStream() {
        let reader = rig.connect(0)
        let replies = rig.run(
            [
                ["HELLO", "3"], ["CLIENT", "TRACKING", "ON"],
                ["STREAM.SET", "s", "PARTITIONS", "2", "BY", "f"],
            ], on: reader)
        expect(replies.hasSuffix("+OK\r\n+OK\r\n"))
        expect(rig.run([["XLEN", "s"]], on: reader).hasSuffix(":0\r\n" + invalidation(of: "s")))
    }

    @Test("a client that waits in BLPOP gets its invalidations")
    func whileBlocked() {
        let reader = client(
            ["HELLO", "3"], ["CLIENT", "TRACKING", "ON"], ["GET", "k"], ["BLPOP", "l", "0"])
        _ = ask("SET", "k", "v")
        expect(rig.take(reader), equals: invalidation(of: "k"))
    }

    @Test("a REDIRECT target on another node drops its cache after a gap, and after silence")
    func remoteRedirect() {
        let target = client(["HELLO", "3"], node: 1)
        let id = rig.run([["CLIENT", "ID"]], on: target).filter(\.isNumber)
        let reader = client(["CLIENT", "TRACKING", "ON", "REDIRECT", id], ["MGET", "k", "lost"])
        let flush = ">2\r\n$10\r\ninvalidate\r\n_\r\n"
        rig.advance(milliseconds: 4000)
        _ = ask("SET", "k", "v")
        expect(rig.take(target), equals: invalidation(of: "k"))
        rig.deliversBulk = { from, to in (from, to) != (2, 1) }
        _ = ask("SET", "lost", "v")
        rig.deliversBulk = { _, _ in true }
        rig.advance(milliseconds: 300)
        expect(rig.take(target) == flush && !rig.isClosed(reader))
        rig.deliversBulk = { from, to in (from, to) != (2, 1) }
        rig.advance(milliseconds: 2300)
        expect(rig.take(target).isEmpty && rig.isClosed(reader))
        rig.advance(milliseconds: 1000)
        expect(rig.take(target), equals: flush)
    }

    @Test("what was read of a leader that is silent is invalidated")
    func silentLeader() {
        let reader = client(["HELLO", "3"], ["CLIENT", "TRACKING", "ON"], ["GET", "k"])
        rig.advance(milliseconds: 10_000)
        expect(rig.take(reader), equals: "")
        rig.deliversBulk = { _, _ in false }
        rig.advance(milliseconds: 2100)
        expect(rig.take(reader), equals: invalidation(of: "k"))
    }

    @Test(
        "with failover-errors close a plain client is closed instead of being told",
        arguments: ["reply", "close"])
    func failoverErrors(value: String) {
        set("failover-errors", to: value)
        rig.deliversBulk = { _, _ in false }
        let writer = client(["SET", "k", "v"])
        rig.crash(1)
        kill(0)
        rig.advance(milliseconds: 6000)
        expect(rig.take(writer).hasPrefix("-UNCERTAIN"), equals: (value == "reply"))
        expect(rig.isClosed(writer), equals: (value == "close"))
    }
}
