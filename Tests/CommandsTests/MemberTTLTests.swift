import Expectations
import Primitives
import Testing

@testable import Keyspace

@Suite("TTLs of set members") struct MemberTTLTests {
    /// Random commands on three sets, beside a dictionary that knows the right replies.
    private struct Trial: ~Copyable {
        private static let never = Keyspace.noDeadline
        var runner = CommandRunner(isWhole: true)
        var generator: SeededGenerator
        private var sets: [String: [String: Int64]] = [:]
        private let memberCount: Int

        init(seed: UInt64) {
            generator = SeededGenerator(seed: seed)
            memberCount = seed % 2 == 0 ? 8 : 150
            runner.featureVersion = FeatureVersion.newest
        }

        private subscript(key: String) -> [String: Int64] {
            get { sets[key, default: [:]].filter { [now = runner.now] in $0.value > now } }
            set { sets[key] = newValue }
        }

        private mutating func member() -> String {
            let number = generator.below(memberCount)
            let padding = number == 1 ? 17_000 : number % 7 == 3 ? 300 : 1
            return number % 2 == 0
                ? "\(number)" : String(repeating: "m", count: padding) + "\(number)"
        }

        private mutating func run(_ words: String...) -> [String] { run(words) }

        /// The strings and integers of the reply.
        private mutating func run(_ words: [String]) -> [String] {
            runner.seed = generator.next()
            return runner.run(words: words.map { Array($0.utf8) }).utf8.split(separator: 10)
                .filter { $0.first != UInt8(ascii: "*") && $0.first != UInt8(ascii: "$") }
                .map { String(decoding: $0.dropLast().drop { $0 == 58 }, as: UTF8.self) }
        }

        mutating func change() {
            let (key, other, member) = (
                "k\(generator.below(2))", "k\(generator.below(3))", member()
            )
            let deadline = runner.now + 1 + Int64(generator.below(60))
            let isPresent = self[key][member] != nil
            var (reply, expected): ([String], Int) = ([], isPresent ? 1 : 0)
            switch generator.below(14) {
            case 0..<3:
                let members = [member] + (0..<memberCount / 4).map { _ in self.member() }
                reply = run(
                    ["SADDEX", key, "PXAT", "\(deadline)", "MEMBERS", "\(members.count)"] + members)
                for member in members { self[key][member] = deadline }
                expected = 1
            case 3, 4:
                (reply, expected) = (run("SADD", key, member), isPresent ? 0 : 1)
                if !isPresent { self[key][member] = Self.never }
            case 5:
                reply = run("SPEXPIREAT", key, "\(deadline)", "MEMBERS", "1", member)
                if isPresent { self[key][member] = deadline } else { expected = -2 }
            case 6:
                reply = run("SPERSIST", key, "MEMBERS", "1", member)
                expected = !isPresent ? -2 : self[key][member] == Self.never ? -1 : 1
                if isPresent { self[key][member] = Self.never }
            case 7:
                reply = run("SREM", key, member)
                self[key][member] = nil
            case 8:
                reply = run("SMOVE", key, other, member)
                if let moved = self[key].removeValue(forKey: member), self[other][member] == nil {
                    self[other][member] = moved
                }
            case 9:
                let count = 1 + generator.below(4)
                expected = min(count, self[key].count)
                let popped = run("SPOP", key, "\(count)")
                reply = ["\(popped.count { self[key].removeValue(forKey: $0) != nil })"]
            case 10:
                let united = self[key].merging(self[other], uniquingKeysWith: max)
                (reply, expected) = (run("SUNIONSTORE", "k2", key, other), united.count)
                self["k2"] = united
            case 11:
                let second = self[other]
                let common = self[key].filter { second[$0.key] != nil }.reduce(into: [:]) {
                    $0[$1.key] = min($1.value, second[$1.key] ?? 0)
                }
                (reply, expected) = (run("SINTERSTORE", "k2", key, other), common.count)
                self["k2"] = common
            case 12:
                let second = self[other]
                let rest = self[key].filter { second[$0.key] == nil }
                (reply, expected) = (run("SDIFFSTORE", "k2", key, other), rest.count)
                self["k2"] = rest
            default:
                (reply, expected) = (run("COPY", key, "k2", "REPLACE"), self[key].isEmpty ? 0 : 1)
                if expected == 1 { self["k2"] = self[key] }
            }
            expect(reply, equals: ["\(expected)"])
            runner.now += Int64(generator.below(generator.chance(percent: 10) ? 40 : 3))
            // Expiry lags, so that commands meet members that are only hidden.
            if generator.chance(percent: 10) {
                runner.keyspace.expireStep(now: runner.now, limit: 20)
            }
        }

        mutating func check(_ key: String) {
            let live = self[key]
            let members = live.keys.sorted()
            let all = run("SMEMBERS", key)
            var replies = [
                all.sorted(), run("SORT_RO", key, "ALPHA"), run("SUNION", key, "none").sorted(),
                run("SINTER", key, key).sorted(), run("ZDIFF", "1", key),
                run("SRANDMEMBER", key, "999").sorted(),
            ]
            var (cursor, scanned) = ("0", [String]())
            repeat {
                let page = run("SSCAN", key, cursor, "COUNT", "30")
                (cursor, scanned) = (page[0], scanned + page.dropFirst())
            } while cursor != "0"
            replies.append(scanned.sorted())
            expect(replies.map { $0 == members }, equals: replies.map { _ in true })
            let window = run("SORT_RO", key, "BY", "nosort", "LIMIT", "1", "2")
            expect(window, equals: Array(all.dropFirst().prefix(2)))
            let counts = run("SCARD", key) + run("EXISTS", key)
            expect(counts, equals: ["\(live.count)", live.isEmpty ? "0" : "1"])
            let (distinct, repeated) = (run("SRANDMEMBER", key, "2"), run("SRANDMEMBER", key, "-3"))
            expect(
                Set(distinct).count == min(2, live.count)
                    && repeated.count == (live.isEmpty ? 0 : 3))
            expect(Set(distinct + repeated).isSubset(of: members))
            let asked = (0..<4).map { _ in member() }
            let times = run(["SPEXPIRETIME", key, "MEMBERS", "4"] + asked)
            expect(
                times,
                equals: asked.map { live[$0].map { $0 == Self.never ? "-1" : "\($0)" } ?? "-2" })
        }
    }

    private static func decode(_ records: [UInt8]) throws -> UInt64 {
        var decoder = SnapshotDecoder(hashSecret: 7, isWhole: true)
        try decoder.decode(records, in: 0..<records.count)
        return decoder.keyspace.stateHash()
    }

    @Test(
        "commands ignore expired members, and snapshots hold their first moment", arguments: 0..<4)
    func model(seed: UInt64) throws {
        var trial = Trial(seed: seed)
        var hashAtSnapshot: UInt64 = 0
        for step in 0..<300 {
            if !trial.runner.keyspace.isSnapshotUnderWay {
                hashAtSnapshot = trial.runner.keyspace.stateHash()
                trial.runner.keyspace.beginSnapshot()
            }
            trial.change()
            if step % 3 == 0 { trial.check("k\(trial.generator.below(3))") }
            if trial.runner.keyspace.continueSnapshot(byteBudget: 1) {
                let decoded = try Self.decode(trial.runner.keyspace.takeSnapshotOutput())
                expect(decoded, equals: hashAtSnapshot)
            }
        }
        trial.runner.pass(100)
        for key in ["k0", "k1", "k2"] {
            trial.check(key)
            _ = trial.runner.run("DEL \(key)")
        }
        let byteCount = trial.runner.keyspace.byteCount
        expect(byteCount, equals: 0)
    }

    @Test("a few live members are found among many expired ones, at little cost")
    func mostlyExpired() {
        var runner = CommandRunner(isWhole: true)
        runner.featureVersion = FeatureVersion.newest
        let many = (0..<3000).map(String.init).joined(separator: " ")
        for line in [
            "SADDEX k PX 10 MEMBERS 3000 \(many)", "SPERSIST k MEMBERS 4 0 1500 1501 2999",
            "SEXPIRE k 99 MEMBERS 2 7 2000", "SADD live 0 7 1500 1501 2000 2999",
        ] { _ = runner.run(line) }
        runner.now += 10
        for shape in ["SMEMBERS %", "SINTER % %", "SRANDMEMBER % 9", "SRANDMEMBER % -20", "SPOP %"]
        {
            let expected = runner.run(shape.replacing("%", with: "live"))
            let reply = runner.run(shape.replacing("%", with: "k"))
            expect(reply, equals: expected)
        }
        let work = runner.lastWork
        expect(work, below: 200 * ValueType.set.copiedElementByteCount)
    }

    @Test("a restore that extends TTLs extends those of members", arguments: [1, 300, 40_000])
    func extended(length: Int) throws {
        let long = String(repeating: "m", count: length)
        var source = CommandRunner(isWhole: true)
        var target = CommandRunner(isWhole: true)
        (source.featureVersion, target.featureVersion) = (
            FeatureVersion.newest, FeatureVersion.newest
        )
        _ = source.run("SADDEX k PX 1500 MEMBERS 2 1 \(long)") + source.run("SADD k kept")
        source.keyspace.beginSnapshot()
        while !source.keyspace.continueSnapshot(byteBudget: 1000) {}
        let bytes = source.keyspace.takeSnapshotOutput()
        target.now += 9000
        var pieces = SnapshotPieces(shifting: DeadlineShift(from: source.now, to: target.now))
        let records = try pieces.take(bytes, in: 0..<bytes.count).flatMap(\.records)
        let key = Array("k".utf8)
        var place = target.keyspace.locate(key.span, now: target.now)
        let isRefused =
            (try? target.keyspace.restore(
                records, of: key.span, at: &place,
                featureVersion: FeatureVersion.memberDeadlines - 1)) == nil
        expect(isRefused)
        try target.keyspace.restore(records, of: key.span, at: &place)
        let times =
            target.run("SPTTL k MEMBERS 3 1 \(long) kept") + target.run("STTL k MEMBERS 1 1")
        expect(times, equals: "*3\r\n:1500\r\n:1500\r\n:-1\r\n*1\r\n:2\r\n")
    }
}
