import Expectations
import Keyspace
import Primitives
import Testing
import Topology

@testable import Node
@testable import Replication
@testable import ShardState

/// Three nodes whose memory is full, and a client of the first, which leads.
private final class Cache {
    static let value = String(repeating: "v", count: 400)
    static let refusal = "-OOM command not allowed when used memory > 'maxmemory'.\r\n"
    static let limit = 200_000

    let rig: ClusterRig
    var client: ClusterRig.Client

    init(
        _ policy: EvictionPolicy, databases: String = "", loops: Int = 1,
        featureVersion: UInt16 = FeatureVersion.newest,
        limit: @escaping (Int) -> Int = { _ in Cache.limit }
    ) throws {
        rig = try ClusterRig(loops: loops) { node, settings in
            settings.limits.memoryByteCount = limit(node)
            settings.limits.evictionPolicy = policy.rawValue
            settings.limits.databaseRules = databases
            settings.unknownMilliseconds = 5000
        }
        rig.link(featureVersion: featureVersion)
        client = rig.connect(0)
    }

    /// Runs commands, and lets time pass until they have replies that end in so many lines.
    func run(_ commands: [[String]], lineCount: Int = 1) -> String {
        var reply = rig.run(commands, on: client)
        for _ in 0..<600 {
            rig.advance(milliseconds: 10)
            reply += rig.take(client)
            if reply.utf8.count(where: { $0 == 10 }) >= lineCount { break }
        }
        return reply
    }

    func run(_ words: String...) -> String { run([words]) }

    /// Writes keys, five in 10 ms.
    ///
    /// - Returns: How many were refused.
    @discardableResult
    func write(_ prefix: String, _ numbers: Range<Int>, _ options: (Int) -> [String] = { _ in [] })
        -> Int
    {
        stride(from: numbers.lowerBound, to: numbers.upperBound, by: 5).reduce(0) { sum, first in
            let commands = (first..<first + 5).map {
                ["SET", "\(prefix)\($0)", Self.value] + options($0)
            }
            let replies = run(commands, lineCount: 5).split(separator: "\r\n")
            expect(
                replies.count == 5 && replies.allSatisfy { $0 == "+OK" || $0.hasPrefix("-OOM") })
            return sum + replies.count { $0 != "+OK" }
        }
    }

    func read(_ prefix: String, _ numbers: Range<Int>) {
        _ = run(numbers.map { ["STRLEN", "\(prefix)\($0)"] }, lineCount: numbers.count)
    }

    /// How many of the keys are there; that is no use of them.
    func count(_ prefix: String, _ numbers: Range<Int>) -> Int {
        run(numbers.map { ["EXISTS", "\(prefix)\($0)"] }, lineCount: numbers.count)
            .split(separator: "\r\n").count { $0 == ":1" }
    }

    func used(on node: Int) -> Int {
        let info = rig.run([["INFO", "memory"]], on: rig.connect(node))
        let line = info.split(separator: "\r\n").first { $0.hasPrefix("used_memory:") }
        return line.flatMap { Int($0.dropFirst("used_memory:".count)) } ?? -1
    }

    func expectEqualStates() {
        rig.advance(milliseconds: 200)
        for group: UInt32 in [1, 2] {
            let hashes = (0..<3).map { rig.stateHash($0, group: group) }
            expect(hashes.allSatisfy { $0 != nil && $0 == hashes[0] })
        }
    }
}

@Suite("Eviction") struct EvictionTests {
    @Test(
        "each policy takes all writes, stays near the limit, and keeps what tools have promised",
        arguments: EvictionPolicy.allCases.filter { $0 != .none })
    func policies(policy: EvictionPolicy) throws {
        let cache = try Cache(policy)
        let promises = [
            ["LOCK.ACQUIRE", "{b}lock", "me", "PX", "900000"],
            ["XADD", "{b}stream", "*", "f", "v"],
            ["EXPIRE", "{b}stream", "9000"], ["CACHE.FETCH", "{b}lease", "60000"],
            ["RATE.LIMIT", "{b}rate", "1", "9000000"], ["MULTI"],
            ["ONCE", "{b}once", "PX", "9000000"],
            ["PING"], ["EXEC"],
        ]
        let replies = cache.run(promises)
        expect(!replies.contains("-ERR"), "\(replies)")
        let kept = ["EXISTS", "{b}lock", "{b}stream", "{b}rate", "{b}once"]
        expect(cache.run([kept]), equals: ":4\r\n")
        let leased = cache.run("CACHE.FETCH", "{b}lease", "60000").prefix(14)
        expect(cache.write("k", 0..<1200) { _ in ["EX", "90000"] }, equals: 0)
        expect((Cache.limit * 8 / 10...Cache.limit).contains(cache.used(on: 1)))
        expect(cache.rig.counters(0).evictedKeys, equals: 1200 - cache.count("k", 0..<1200))
        cache.expectEqualStates()

        let change = ParameterChange(
            node: ClusterRig.nodeID(0), mark: ParameterChangeMark(process: 1, number: 1),
            values: [ParameterValue("maxmemory", "1")])
        cache.rig.propose(.setParameters(change))
        cache.rig.advance(milliseconds: 2000)
        expect(cache.count("k", 0..<1200), equals: 0)
        expect(cache.run([kept]), equals: ":4\r\n")
        expect(cache.run("CACHE.FETCH", "{b}lease", "60000").prefix(14), equals: leased)
        expect(cache.run("SET", "k", "v"), equals: Cache.refusal)
        cache.expectEqualStates()
    }

    /// Before ``FeatureVersion/shardSizes``, the follower's reports leave out what it has not received.
    @Test(
        "a follower that answers heartbeats but gets no entries stays within its lower limit",
        arguments: [EvictionPolicy.none, .allKeysLRU],
        [FeatureVersion.shardSizes - 1, FeatureVersion.newest])
    func laggingFollower(policy: EvictionPolicy, featureVersion: UInt16) throws {
        let cache = try Cache(policy, featureVersion: featureVersion) {
            $0 == 2 ? Cache.limit : 4 * Cache.limit
        }
        cache.write("{b}first", 0..<300)
        cache.rig.delivers = { _, to, message in
            if case .append = message.body { to != 2 } else { true }
        }
        let refused = cache.write("{b}k", 0..<700)
        if policy != .none { expect(refused, equals: 0) }
        cache.rig.delivers = { _, _, _ in true }
        var most = 0
        for _ in 0..<50 {
            cache.rig.advance(milliseconds: 10)
            most = max(most, cache.rig.memory(2).data)
        }
        expect(
            (most <= Cache.limit * 11 / 10), equals: (featureVersion == FeatureVersion.newest),
            "\(most) bytes")
        cache.expectEqualStates()
    }

    @Test("every evicted key is captured once, and writes go on")
    func capturedEvictions() throws {
        let cache = try Cache(.allKeysLRU)
        _ = cache.run(
            "STREAM.SET", "{b}events", "CAPTURE", "{b}k", "EVENTS", "e", "VALUES", "9000", "MAXLEN",
            "9000")
        expect(cache.write("{b}k", 0..<700), equals: 0)
        cache.expectEqualStates()
        let words = cache.run("XRANGE", "{b}events", "-", "+").split(separator: "\r\n")
        let evicted = words.filter { $0.hasPrefix("{b}k") }.map(String.init)
        expect(evicted.count > 200 && evicted.count == 700 - cache.count("{b}k", 0..<700))
        expect(
            Set(evicted).count == evicted.count && cache.run([["EXISTS"] + evicted]) == ":0\r\n")
        expect(!words.contains("value"))
    }

    @Test("keys without a deadline stay under a volatile policy, and then writes are refused")
    func volatile() throws {
        let cache = try Cache(.volatileLRU)
        cache.write("timed", 0..<100) { _ in ["EX", "9000"] }
        expect(cache.run("PERSIST", "timed0"), equals: ":1\r\n")
        let refused = cache.write("k", 0..<500)
        expect((50...150).contains(refused))
        expect(cache.count("k", 0..<500), equals: 500 - refused)
        expect(cache.count("timed", 0..<100), equals: 1)
    }

    @Test("volatile-ttl takes the earliest deadlines, also where they have moved") func ttl() throws
    {
        let cache = try Cache(.volatileTTL)
        cache.write("{b}", 0..<300) { ["EX", "\(9000 + $0)"] }
        expect(cache.run("EXPIRE", "{b}0", "99999"), equals: ":1\r\n")
        cache.write("{b}forever", 0..<200)
        let left = cache.count("{b}", 1..<300)
        expect((100...250).contains(left))
        expect(cache.count("{b}", 300 - left..<300), equals: left)
        expect(cache.count("{b}", 0..<1), equals: 1)
    }

    @Test(
        "keys that are read outlast a scan, also under the next leader", arguments: [false, true])
    func heat(failsOver: Bool) throws {
        let cache = try Cache(.allKeysLFU)
        cache.write("{b}hot", 0..<100)
        cache.write("{b}cold", 0..<250)
        for _ in 0..<100 { cache.read("{b}hot", 0..<100) }
        if failsOver {
            cache.rig.crash(0)
            cache.rig.advance(milliseconds: 3000)
            for group: UInt32 in [1, 2] { cache.rig.lead(1, group: group) }
            cache.client = cache.rig.connect(1)
        }
        expect(cache.write("{b}scan", 0..<400), equals: 0)
        expect(cache.count("{b}hot", 0..<100), atLeast: 97)
    }

    @Test("a cold shard gives way to a hot one", arguments: [1, 2]) func shards(loops: Int) throws {
        let cache = try Cache(.allKeysLRU, loops: loops)
        cache.write("{b}", 0..<50)
        cache.write("{a}", 0..<300)
        for _ in 0..<30 { cache.read("{b}", 0..<50) }
        for first in stride(from: 50, to: 300, by: 10) {
            expect(cache.write("{b}", first..<first + 10), equals: 0)
            cache.read("{b}", 0..<first + 10)
        }
        // In proportion to their sizes, each shard would keep about 215.
        expect(cache.count("{b}", 0..<300), atLeast: 280)
        expect(cache.count("{a}", 0..<300), below: 120)
    }

    @Test("the leader evicts for a follower with less memory") func follower() throws {
        let cache = try Cache(.allKeysLRU) { $0 == 2 ? Cache.limit : 0 }
        for first in stride(from: 0, to: 1000, by: 50) {
            expect(cache.write("k", first..<first + 50), equals: 0)
            expect(cache.used(on: 2), atMost: Cache.limit)
        }
        let large = String(repeating: "v", count: Cache.limit / 2)
        expect(cache.run("SET", "large", large), equals: "+OK\r\n")
        cache.expectEqualStates()
    }

    @Test(
        "clients that write without a pause take a smaller follower to its limit, and no write further"
    )
    func followerInBurst() throws {
        let cache = try Cache(.allKeysLRU) { $0 == 2 ? Cache.limit : 0 }
        let clients = (0..<8).map { _ in cache.rig.connect(0) }
        var (isWaiting, count, most) = (clients.map { _ in false }, 0, 0)
        for _ in 0..<200 {
            for (number, client) in clients.enumerated() {
                let set = ["SET", "k\(count).\(number)", String(repeating: "v", count: 2000)]
                let reply =
                    isWaiting[number] ? cache.rig.take(client) : cache.rig.run([set], on: client)
                expect(reply == "" || reply == "+OK\r\n")
                isWaiting[number] = reply.isEmpty
                if !reply.isEmpty { count += 1 }
            }
            cache.rig.advance(milliseconds: 10)
            most = max(most, cache.used(on: 2))
        }
        expect(count, above: 3 * Cache.limit / 2000)
        // The last write that fits may take more than its request has.
        expect((Cache.limit * 9 / 10...Cache.limit + 500).contains(most))
    }

    @Test("a write that no room is made for is refused after four seconds") func patience() throws {
        let cache = try Cache(.allKeysLRU) { $0 == 2 ? Cache.limit : 0 }
        cache.write("k", 0..<500)
        cache.rig.deliversBulk = { from, _ in from != 2 }
        expect(
            cache.rig.run(
                [["SET", "large", String(repeating: "v", count: 50_000)]], on: cache.client),
            equals: "")
        cache.rig.advance(milliseconds: 3900)
        expect(cache.rig.take(cache.client), equals: "")
        cache.rig.advance(milliseconds: 200)
        expect(cache.rig.take(cache.client), equals: Cache.refusal)
    }

    @Test("a large write waits for room; one that can never fit costs no key") func large() throws {
        let cache = try Cache(.allKeysLRU)
        cache.write("k", 0..<500)
        cache.rig.advance(milliseconds: 200)
        let count = cache.count("k", 0..<500)
        expect(cache.run("SETRANGE", "large", "\(Cache.limit)", "x"), equals: Cache.refusal)
        expect(cache.count("k", 0..<500), equals: count)
        expect(cache.run("SET", "large", String(repeating: "v", count: 100_000)), equals: "+OK\r\n")
        expect(cache.rig.counters(0).memoryWaits, above: 0)
        cache.rig.advance(milliseconds: 500)
        expect(cache.count("k", 0..<500), above: count * 4 / 10)
        expect(cache.used(on: 0), atMost: Cache.limit)
    }

    @Test("nothing is evicted for what a log held earlier") func replay() throws {
        var limit = 0
        let cache = try Cache(.allKeysLRU) { _ in limit }
        cache.write("{b}", 0..<300)
        cache.write("{a}", 0..<600)
        expect(cache.run([["DEL"] + (0..<600).map { "{a}\($0)" }]), equals: ":600\r\n")
        limit = Cache.limit
        cache.rig.crash(2)
        try cache.rig.start(2)
        cache.rig.advance(milliseconds: 3000)
        expect(cache.count("{b}", 0..<300), equals: 300)
    }

    @Test("keys that are read outlast large values that small requests make") func amplified()
        throws
    {
        let cache = try Cache(.allKeysLFU)
        expect(
            cache.run("SET", "{b}source", String(repeating: "v", count: 4000)), equals: "+OK\r\n")
        cache.write("{b}hot", 0..<50)
        for number in 0..<200 {
            expect(cache.run("COPY", "{b}source", "{b}\(number)"), equals: ":1\r\n")
            expect(cache.run("APPEND", "{b}source", "v").hasPrefix(":4"))

            if number % 10 == 0 { cache.read("{b}hot", 0..<50) }
        }
        expect(cache.count("{b}hot", 0..<50), atLeast: 40)
    }

    @Test("a write that doesn't fit beside a stream costs no key") func besideStream() throws {
        let cache = try Cache(.allKeysLRU)
        let part = String(repeating: "v", count: Cache.limit / 10)
        for _ in 0..<6 { expect(cache.run("XADD", "{b}stream", "*", "f", part).hasPrefix("$")) }
        cache.write("{b}", 0..<50)
        expect(cache.run("SET", "{b}", String(repeating: part, count: 5)), equals: Cache.refusal)
        expect(cache.count("{b}", 0..<50), equals: 50)
    }

    @Test("a node whose own rules differ says so when keys go against them") func differing() throws
    {
        let rig = try ClusterRig { node, settings in
            settings.limits.memoryByteCount = 10_000
            if node != 1 { settings.limits.evictionPolicy = "allkeys-lru" }
        }
        rig.link()
        _ = rig.run([["SET", "k", String(repeating: "v", count: 9800)]], on: rig.connect(0))
        rig.advance(milliseconds: 1000)
        expect(
            rig.log(1).count { $0.contains("has evicted keys of the sharded keyspace") }, equals: 1)
    }

    @Test(
        "a leader evicts nothing that most nodes would keep, and says so",
        arguments: ["noeviction", "volatile-lru"])
    func outvoted(policy: String) throws {
        let rig = try ClusterRig { node, settings in
            settings.limits.memoryByteCount = 10_000
            settings.limits.evictionPolicy = node == 0 ? "allkeys-lru" : policy
        }
        rig.link()
        let client = rig.connect(0)
        _ = rig.run([["SET", "{b}job", String(repeating: "v", count: 9800)]], on: client)
        rig.advance(milliseconds: 3000)
        expect(rig.run([["EXISTS", "{b}job"]], on: client), equals: ":1\r\n")
        expect(rig.run([["SET", "{b}", Cache.value]], on: client), equals: Cache.refusal)
        expect(
            rig.log(0).count { $0.contains("allkeys-lru for the sharded keyspace, but") }, equals: 1
        )
        expect(!rig.log(1).contains { $0.contains("the nodes differ") })
    }

    @Test("a full leader says so when only its own rules keep the keys") func keeping() throws {
        let rig = try ClusterRig { node, settings in
            settings.limits.memoryByteCount = 10_000
            if node != 0 { settings.limits.evictionPolicy = "allkeys-lru" }
        }
        rig.link()
        rig.advance(milliseconds: 1000)
        _ = rig.run([["SET", "k", String(repeating: "v", count: 9800)]], on: rig.connect(0))
        rig.advance(milliseconds: 1000)
        expect(rig.log(0).count { $0.contains("more permissive eviction policy") }, equals: 1)
    }

    @Test("after a start nothing goes by the policy that the directory's snapshot had")
    func oldRules() throws {
        let rig = try ClusterRig { _, settings in
            settings.limits.memoryByteCount = 20_000
            settings.limits.evictionPolicy = "allkeys-lru"
            settings.limits.snapshotLogByteCount = 100
        }
        rig.link()
        rig.advance(milliseconds: 2000)
        let change = ParameterChange(
            node: ClusterRig.nodeID(0), mark: ParameterChangeMark(process: 1, number: 1),
            values: [ParameterValue("maxmemory-policy", "noeviction")])
        rig.propose(.setParameters(change))
        for node in 0..<3 { rig.crash(node) }
        rig.delivers = { _, _, message in message.group != .metadata }
        for node in 0..<3 { try rig.start(node) }
        rig.advance(milliseconds: 3000)
        let client = rig.connect(try require(rig.leader(of: 1)))
        expect(rig.run([["INFO", "memory"]], on: client).contains("maxmemory_policy:allkeys-lru"))
        expect(
            rig.run([["SET", "{b}", String(repeating: "v", count: 19_880)]], on: client),
            equals: "+OK\r\n")
        rig.advance(milliseconds: 1000)
        expect(rig.run([["EXISTS", "{b}"]], on: client), equals: ":1\r\n")
    }

    @Test("a database has its own policy and quota") func databases() throws {
        let cache = try Cache(.none, databases: "1:allkeys-lru:50000 2:noeviction:20000")
        cache.client = cache.rig.connect(1, .plain)
        cache.write("job", 0..<100)
        expect(cache.run("SELECT", "1"), equals: "+OK\r\n")
        expect(cache.run("INFO", "memory").contains("maxmemory_policy:allkeys-lru\r\n"))
        expect(cache.write("k", 0..<500), equals: 0)
        expect((85...105).contains(cache.count("k", 0..<500)))
        expect(cache.run("SELECT", "2"), equals: "+OK\r\n")
        expect((55...65).contains(cache.write("k", 0..<100)))
        expect(cache.run("SET", "k", Cache.value).contains("quota"))
        expect(cache.rig.counters(0).memoryRefusals, equals: 0)
        let findings = cache.run("MEMORY", "DOCTOR")
        expect(findings.contains("keys of database 2 take") && !findings.contains("database 1"))
        expect(cache.run("SELECT", "0"), equals: "+OK\r\n")
        expect(cache.run("INFO", "memory").contains("maxmemory_policy:noeviction\r\n"))
        expect(cache.count("job", 0..<100), equals: 100)
    }

    @Test(
        "nodes with equal rules never warn that they differ",
        arguments: ["noeviction", "allkeys-lru"])
    func equalRules(policy: String) throws {
        let cache = try Cache(.none, databases: "sharded:\(policy):50000")
        cache.write("k", 0..<10)
        cache.rig.advance(milliseconds: 6000)
        expect(!(0..<3).flatMap(cache.rig.log).contains { $0.contains("the nodes differ") })
    }

    @Test("what only the leader's node has taken in delays a write for a moment, not for good")
    func foreignRise() throws {
        let cache = try Cache(.allKeysLRU) { $0 == 0 ? 0 : Cache.limit }
        cache.rig.advance(milliseconds: 200)
        cache.rig.delivers = { _, _, message in
            guard case .append = message.body else { return true }
            return message.group != GroupID(2)
        }
        let value = String(repeating: "v", count: Cache.limit * 6 / 10)
        expect(cache.rig.run([["SET", "{a}", value]], on: cache.rig.connect(0)), equals: "")
        cache.rig.advance(milliseconds: 20)
        expect(cache.rig.run([["SET", "{b}", value]], on: cache.client), equals: "")
        cache.rig.advance(milliseconds: 200)
        expect(cache.rig.take(cache.client), equals: "+OK\r\n")
    }

    @Test("WATCH notices an eviction") func watch() throws {
        let cache = try Cache(.volatileLRU)
        expect(cache.run("SET", "{b}0", "v", "EX", "9000"), equals: "+OK\r\n")
        let watcher = cache.rig.connect(0)
        expect(cache.rig.run([["WATCH", "{b}0"]], on: watcher), equals: "+OK\r\n")
        cache.write("{b}", 5..<500)
        expect(
            cache.rig.run([["MULTI"], ["DEL", "{b}1"], ["EXEC"]], on: watcher),
            equals: "+OK\r\n+QUEUED\r\n*-1\r\n")
    }

    @Test("nothing is evicted before all nodes know how") func featureVersion() throws {
        let cache = try Cache(.allKeysLRU, featureVersion: FeatureVersion.messages)
        let refused = cache.write("k", 0..<500)
        expect(refused > 0 && cache.count("k", 0..<500) == 500 - refused)
        expect(
            cache.run("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu").contains(
                "level 6 is needed"))
    }

    @Test("what several nodes ask for, and what they ask again, is evicted once") func asks() {
        var memory = ShardMemory()
        memory.noteFreed(700, of: .sharded, at: LogIndex(12))
        memory.noteFreed(900, of: .whole(1), at: LogIndex(13))
        for (byteCount, index) in [(1000, 10), (800, 11), (200, 12)] as [(Int, UInt64)] {
            memory.add(
                ShardMemory.Ask(database: .sharded, byteCount: byteCount, index: LogIndex(index)))
        }
        expect(memory.askedByteCount(of: .sharded), equals: 300)
    }

    @Test("less than one large key is asked of one shard, not of each") func largeKeys() {
        let spread = [KeyWorth(worth: 0, keyCount: 10, byteCount: 1e9)]
        for seed in 0..<20 as Range<UInt64> {
            let parts = Evictor.divide(
                1600, among: Array(repeating: spread, count: 16), beside: [], isByWorth: true,
                seed: seed)
            expect(parts.filter { $0 > 0 }, equals: [1600])
        }
    }

    @Test("notices and evictions are read as written, and damaged ones crash nothing") func coding()
        throws
    {
        let contents: [MemoryNotice.Content] = [
            .ask(.whole(3), byteCount: 77, index: LogIndex(9)), .obtainable(5), .want(1 << 30),
            .consent(EvictionConsent(EvictionRules(.allKeysLFU))),
            .uses(.sharded, turnaround: 800, endsRound: true, records: Array(1...24)),
            .queueReserve(QueueReserve.Room(inFirstHalf: 3, inWhole: 1 << 33)),
            .queueReserve(QueueReserve.Room(inFirstHalf: 0, inWhole: 5, isOpen: false)),
        ]
        let eviction = Eviction(
            [KeyPrint(rawValue: 0x0102)],
            within: EvictionScope(needsDeadline: true, unchangedSince: 7))
        expect(eviction.encode(), equals: [1, 7, 0, 0, 0, 0, 0, 0, 0, 2, 1, 0, 0, 0, 0, 0, 0])
        try expect(Eviction(decoding: eviction.encode()), equals: eviction)
        var generator = SeededGenerator(seed: 1)
        let machine = StateMachine(kind: .shard)
        for notice in contents.map({ MemoryNotice($0, of: GroupID(2)) }) {
            let bytes = notice.encode()
            try expect(MemoryNotice(decoding: bytes), equals: notice)
            for count in bytes.indices {
                expectNil((try? MemoryNotice(decoding: Array(bytes[..<count]))))
            }
            for _ in 0..<500 {
                var corrupt = bytes
                corrupt[generator.below(bytes.count)] = UInt8(generator.below(256))
                expect(
                    (try? MemoryNotice(decoding: corrupt)).map { $0.encode().count == bytes.count }
                        ?? true)
                let random = Eviction(
                    [KeyPrint(rawValue: generator.next())], within: eviction.scope)
                expect(
                    machine.evict(random, in: .whole(0), now: 0, index: LogIndex(9)).keyCount,
                    equals: 0)
            }
        }
    }
}
