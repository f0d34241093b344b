import Commands
import Expectations
import Keyspace
import Primitives
import Testing

@Suite("Scans, RANDOMKEY and MEMORY USAGE in scripts") struct ScriptPageTests {
    enum Kind: String, CaseIterable {
        case keys = "SCAN"
        case hash = "HSCAN c"
        case set = "SSCAN c"
        case sortedSet = "ZSCAN c"

        func add(_ name: String, score: Int? = nil) -> String {
            switch self {
            case .keys: "SET \(name) v"
            case .hash: "HSET c \(name) v"
            case .set: "SADD c \(name)"
            case .sortedSet: "ZADD c \(score ?? Int(position(of: name) % 500)) \(name)"
            }
        }

        func remove(_ name: String) -> String {
            switch self {
            case .keys: "DEL \(name)"
            case .hash: "HDEL c \(name)"
            case .set: "SREM c \(name)"
            case .sortedSet: "ZREM c \(name)"
            }
        }

        func page(_ reply: ScriptReplica.Reply) -> (cursor: String, names: [String]) {
            let strings = reply.strings
            let step = self == .keys || self == .set ? 1 : 2
            return (strings[0], stride(from: 1, to: strings.count, by: step).map { strings[$0] })
        }

        func replica(_ names: [String], compactCount: Int = 128) throws -> ScriptReplica {
            let replica = ScriptReplica(compactCount: compactCount)
            for name in names { try replica.run(add(name)) }
            return replica
        }
    }

    private static func position(of name: String) -> UInt64 {
        let bytes = Array(name.utf8)
        return Keyspace.hash(of: bytes.span) >> 32
    }

    /// Two names that no cursor can separate.
    private static let colliding: [String] = {
        var seen: [UInt64: String] = [:]
        while true {
            let name = "x\(seen.count)"
            if let other = seen.updateValue(name, forKey: position(of: name)) {
                return [other, name]
            }
        }
    }()

    private func names(_ count: Int) -> [String] {
        let long = String(repeating: "l", count: 40)
        return Self.colliding
            + (2..<count).map {
                $0 % 3 == 0 ? "\($0 - 99)" : $0 % 7 == 0 ? "\(long)\($0)" : "m\($0)"
            }
    }

    /// Equal contents with different encodings, table sizes, insertion orders and stale index rows.
    private func replicas(_ kind: Kind, _ names: [String]) throws -> [ScriptReplica] {
        // The order of a hash's fields is part of the state.
        let shrunk = try kind.replica(kind == .hash ? names : names.reversed(), compactCount: 0)
        for index in 0..<2000 { try shrunk.run(kind.add("gone\(index)", score: -1)) }
        if kind == .sortedSet {
            try shrunk.run("ZREMRANGEBYSCORE c -1 -1")
        } else {
            for index in 0..<2000 { try shrunk.run(kind.remove("gone\(index)")) }
        }
        let all = try [kind.replica(names, compactCount: 1024), shrunk, shrunk.restored()]
        // A snapshot in progress holds on to removed elements.
        shrunk.keyspace.beginSnapshot()
        try require(Set(all.map { $0.keyspace.stateHash() }).count == 1)
        return all
    }

    private func agreed(_ line: String, _ replicas: [ScriptReplica]) throws -> ScriptReplica.Reply {
        let replies = try replicas.map { try $0.run(line) }
        try require(replies.allSatisfy { $0 == replies[0] }, "\(line): \(replies)")
        return replies[0]
    }

    private func scanAll(
        _ kind: Kind, _ next: (String) throws -> ScriptReplica.Reply
    ) throws -> [String] {
        var (cursor, found, pageCount) = ("0", [String](), 0)
        repeat {
            let page = kind.page(try next("\(kind.rawValue) \(cursor)"))
            cursor = page.cursor
            found += page.names
            pageCount += 1
            try require(pageCount < 5000)
        } while cursor != "0"
        return found
    }

    // With 200 elements one table is in the middle of shrinking, with 780 one is growing.
    @Test(
        "replicas agree on replies and work, and return lasting elements once",
        arguments: Kind.allCases, [5, 200, 780, 1100])
    func agreement(kind: Kind, size: Int) throws {
        var generator = SeededGenerator(seed: UInt64(size))
        let names = names(size)
        let replicas = try replicas(kind, names)
        try expect(
            scanAll(kind) { try agreed("\($0) COUNT 300", replicas) }.sorted(),
            equals: names.sorted()
        )
        for cursor in [1, 1 << 32, 1 << 33 - 1, 1 << 48 - 1, 1 << 52, UInt64.max] {
            _ = try agreed("\(kind.rawValue) \(cursor) COUNT \(Int64.max) MATCH m1*", replicas)
        }
        var lasting = Set(names)
        let found = try scanAll(kind) { scan in
            for replica in replicas { replica.context.seed += 1 }
            _ = try agreed(kind == .keys ? "RANDOMKEY" : "MEMORY USAGE c", replicas)
            let reply = try agreed("\(scan) COUNT \(1 + generator.below(40))", replicas)
            let page = kind.page(reply)
            expect(page.cursor.count, atMost: 14)
            let victim = names[generator.below(size)]
            lasting.remove(victim)
            var changes = [kind.remove(victim), kind.add("new\(generator.next())")]
            if generator.below(3) > 0 { changes += page.names.map(kind.remove) }
            for replica in replicas { for change in changes { try replica.run(change) } }
            return reply
        }
        expect(lasting.isSubset(of: found))
        expect(Set(found).count, equals: found.count)
    }

    @Test(
        "a page has COUNT elements, ends after equal hashes, and costs little",
        arguments: Kind.allCases)
    func pageSize(kind: Kind) throws {
        let replica = try kind.replica(names(1100))
        let found = try scanAll(kind) { scan in
            let reply = try replica.run("\(scan) COUNT 1")
            let page = kind.page(reply).names
            expect(page.count == 1 || page == Self.colliding.sorted())
            expect((64...128).contains(reply.work))
            return reply
        }
        expect(found.count, equals: 1100)
        replica.context.featureVersion = FeatureVersion.longCommands - 1
        let whole = kind.page(try replica.run("\(kind.rawValue) 77 COUNT 1"))
        expect(whole.cursor == "0" && whole.names.count == 1100)
    }

    @Test("a page ends early in an emptied range of a table", arguments: [Kind.keys, .hash])
    func emptiedRange(kind: Kind) throws {
        let names = names(1400).filter { Self.position(of: $0) >= 1 << 31 }
        let replicas = try replicas(kind, names)
        let first = kind.page(try agreed("\(kind.rawValue) 0", replicas))
        expect(first.names.isEmpty && first.cursor != "0")
        try expect(scanAll(kind) { try agreed($0, replicas) }.sorted(), equals: names.sorted())
    }

    @Test("a scan can alternate between a script and a client", arguments: Kind.allCases)
    func interchange(kind: Kind) throws {
        let edges: [Int] = [-(1 << 50), (1 << 46) - (1 << 50), -(1 << 44), 1 << 45, 1 << 50]
        let names = names(1100) + edges.flatMap { edge in (-3...3).map { "\(edge + $0)" } }
        let replica = try kind.replica(names)
        var inScript = false
        let found = try scanAll(kind) { scan in
            inScript.toggle()
            let reply = try replica.run("\(scan) COUNT 1", inScript: inScript)
            expect(UInt64(reply.strings[0]) ?? .max, below: UInt64(1) << 53)
            return reply
        }
        expect(found.sorted(), equals: names.sorted())
    }

    @Test("small values come whole, in their own order", arguments: [Kind.hash, .set, .sortedSet])
    func smallValues(kind: Kind) throws {
        let replica = try kind.replica(names(128))
        let scan = "\(kind.rawValue) 0 COUNT 1"
        try expect(replica.run(scan).text, equals: replica.run(scan, inScript: false).text)
    }

    @Test("many or large elements count against the work limit", arguments: Kind.allCases)
    func workLimit(kind: Kind) throws {
        for names in [names(600), [String(repeating: "n", count: 70_000)]] {
            let replica = try kind.replica(names)
            let scan = "\(kind.rawValue) 0 COUNT 1000000"
            expect(kind.page(try replica.run(scan)).names.count, equals: names.count)
            replica.context.scriptTerms.workLimit = 5000
            #expect(throws: CommandError.self) { try replica.run(scan) }
        }
    }

    @Test("a large page needs script memory and a worker thread", arguments: Kind.allCases)
    func largePage(kind: Kind) throws {
        let replica = try kind.replica(names(600))
        let scan = "\(kind.rawValue) 0 COUNT"
        replica.context.scriptMemoryLeft = 10_000
        try replica.run("\(scan) 600 MATCH x*")
        #expect(throws: CommandError.self) { try replica.run("\(scan) 600") }
        replica.context.inlineWork = 10_000
        try replica.run("\(scan) 10")
        #expect(throws: CommandError.self) { try replica.run("\(scan) 600 MATCH x*") }
    }

    @Test("KEYS is sorted, and its matches must fit the script's memory") func keys() throws {
        let replicas = try replicas(.keys, names(600))
        try expect(agreed("KEYS *", replicas).strings, equals: names(600).sorted())
        replicas[0].context.scriptMemoryLeft = 10_000
        try expect(agreed("KEYS x*", replicas).strings, equals: Self.colliding.sorted())
        #expect(throws: CommandError.self) { try replicas[0].run("KEYS *") }
    }

    @Test("filters apply, and expired keys and fields are left out") func filters() throws {
        let replica = try Kind.hash.replica(names(600))
        for name in names(600) {
            try replica.run("SET \(name) v PX 5")
            if name != "m2" { try replica.run("HPEXPIRE c 5 FIELDS 1 \(name)") }
        }
        try expect(scanAll(.keys) { try replica.run("\($0) TYPE hash") }, equals: ["c"])
        try expect(
            scanAll(.keys) { try replica.run("\($0) MATCH x*") }, equals: Self.colliding.sorted())
        replica.context.now += 5
        let replicas = [replica, try replica.restored()]
        try expect(scanAll(.keys) { try agreed($0, replicas) }, equals: ["c"])
        try expect(scanAll(.hash) { try agreed($0, replicas) }, equals: ["m2"])
        try expect(replica.run("HSCAN c 0 COUNT 600 NOVALUES").strings, equals: ["0", "m2"])
        try expect(agreed("RANDOMKEY", replicas).strings, equals: ["c"])
        try replica.run("DEL c")
        try expect(replica.run("RANDOMKEY").text, equals: "$-1\r\n")
    }

    @Test("RANDOMKEY reaches every key at a small cost", arguments: [0, 3, 100])
    func randomKey(size: Int) throws {
        let replica = try Kind.keys.replica((0..<size).map { "k\($0)" })
        var drawn: Set<String> = []
        for seed in 0...UInt64(size * 20) {
            replica.context.seed = seed
            let reply = try replica.run("RANDOMKEY")
            expect(reply.work, below: 40 * 64)
            drawn.formUnion(reply.strings)
        }
        expect(drawn.count, equals: size)
    }

    @Test(
        "MEMORY USAGE is within a factor of 2 of the measured size, and survives a snapshot",
        arguments: ["APPEND c", "RPUSH c", "SADD c", "ZADD c 1", "HSET c", "XADD c * f"],
        [20, 1500])
    func memoryUsage(prefix: String, size: Int) throws {
        let replica = ScriptReplica()
        try expect(replica.run("MEMORY USAGE c").text, equals: "$-1\r\n")
        for index in 0..<size {
            try replica.run("\(prefix) element:\(index)" + (prefix == "HSET c" ? " value" : ""))
        }
        let replies = try [
            agreed("MEMORY USAGE c SAMPLES 1", [replica, replica.restored()]),
            replica.run("MEMORY USAGE c SAMPLES 0", inScript: false),
        ]
        let sizes = replies.compactMap { Int($0.strings[0].dropFirst()) }
        expect(sizes[0] < 2 * sizes[1] && sizes[1] < 2 * sizes[0], "\(sizes)")
        #expect(throws: CommandError.self) { try replica.run("MEMORY USAGE c SAMPLES -1") }
    }
}
