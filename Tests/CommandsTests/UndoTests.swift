import Commands
import Expectations
import Foundation
import Primitives
import RESP
import Testing

@testable import Keyspace

@Suite("Undo log") struct UndoTests {
    /// `MARTLET_UNDO_SEEDS` asks for a longer run.
    private static let seedCount =
        ProcessInfo.processInfo.environment["MARTLET_UNDO_SEEDS"].flatMap { UInt64($0) } ?? 1

    @Test("every write command of scripts rolls back, commits and is charged alike on all replicas")
    func randomScripts() throws {
        var reverted: Set<String> = []
        for seed in 0..<Self.seedCount {
            for family in UndoWorkload.Family.allCases {
                var trial = Trial(family, seed: seed)
                try trial.run(scriptCount: family == .strings ? 600 : 150)
                reverted.formUnion(trial.reverted)
            }
        }
        let writes = CommandTable.standard.rows.filter {
            $0.writeBody != nil && !$0.flags.contains(.noScript) && $0.name != "once"
        }
        let untested = Set(writes.map(\.fullName)).subtracting(reverted).sorted()
        expect(untested, equals: [], "add shapes to UndoWorkload")
    }

    /// In a process of its own, because other tests allocate too.
    @Test("commits and rollbacks leak no memory") func leaks() async {
        await #expect(processExitsWith: .success) {
            let large = String(repeating: "x", count: 100_000)
            let setup = [
                "SET s \(large)", "HSET h a \(large) b 1", "RPUSH l a \(large)",
                "XADD x IDMP p \(large) * f \(large)",
                "XGROUP CREATE x \(large) 0", "SET flushed \(large)",
            ].map { $0.split(separator: " ").map(String.init) }
            let script =
                [
                    ["DEL", "s"], ["HDEL", "h", "a"], ["RPOP", "l"], ["XTRIM", "x", "MAXLEN", "0"],
                    ["XCFGSET", "x", "IDMP-MAXSIZE", "5"], ["XGROUP", "DESTROY", "x", large],
                ] + setup + [["FLUSHDB"]]
            let replica = Replica()
            var allocated: [Int] = []
            for _ in 0..<110 {
                for words in setup { try replica.run(words) }
                for commits in [false, true] {
                    replica.keyspace.beginUndo()
                    for words in script { try replica.run(words) }
                    if commits {
                        replica.keyspace.commitUndo()
                    } else {
                        replica.keyspace.rollBack()
                    }
                }
                while replica.keyspace.hasGarbage { replica.keyspace.freeSome(limit: 1000) }
                allocated.append(try residentByteCount())
            }
            // One leaked value per round would add 10 MB.
            expect(allocated[109] - allocated[9], below: 4 << 20)
        }
    }

    @Test(
        "a range of whole subtrees comes back while a snapshot walks it",
        arguments: ["ZREMRANGEBYRANK k 7 -9", "ZREMRANGEBYRANK k 0 -9", "XTRIM k MAXLEN 9"],
        [1, 100_000])
    func subtrees(removal: String, written: Int) throws {
        let replica = Replica()
        for number in 1...1500 {
            let value = String(repeating: "x", count: 200) + "\(number)"
            try replica.run(
                removal.hasPrefix("X")
                    ? ["XADD", "k", "*", "f", value] : ["ZADD", "k", "\(number)", value])
        }
        let before = replica.state
        for budget in [0, written] { try replica.stepSnapshot(byteBudget: budget, removal) }
        replica.keyspace.beginUndo()
        try replica.run(removal.split(separator: " ").map(String.init))
        expect(replica.state, differsFrom: before)
        replica.keyspace.rollBack()
        for _ in 0..<2 { try replica.stepSnapshot(byteBudget: .max, removal) }
        expect(replica.state, equals: before)
    }

    @Test(
        "a loop that keeps adding records keeps being charged",
        arguments: [
            ("RPUSH k %", "RPOPLPUSH k j, INCR n, RPOPLPUSH j k, INCR n", 900),
            ("HSET k f v", "HPEXPIRE k 99 FIELDS 1 f", 16),
        ])
    func loops(setup: String, body: String, byteCount: Int) throws {
        let replica = Replica()
        try replica.run(
            setup.split(separator: " ").map {
                $0 == "%" ? String(repeating: "x", count: 900) : String($0)
            })
        replica.keyspace.beginUndo()
        for _ in 0..<50 {
            for line in body.split(separator: ",") {
                try replica.run(line.split(separator: " ").map(String.init))
            }
        }
        let charged = replica.keyspace.undoByteCount
        replica.keyspace.commitUndo()
        expect(charged, above: 50 * byteCount)
    }

    @Test("removing a range is cheap, and moving an element is charged each time")
    func charges() throws {
        let replica = Replica()
        try replica.run(
            ["RPUSH", "l"] + (0..<3000).map { String(repeating: "x", count: 900) + "\($0)" })
        let before = replica.state
        replica.keyspace.beginUndo()
        try replica.run(["LTRIM", "l", "1000", "1001"])
        let trimmed = replica.keyspace.undoByteCount
        expect(trimmed, below: 3000 * 32)
        for _ in 0..<500 { try replica.run(["RPOPLPUSH", "l", "l"]) }
        let moved = replica.keyspace.undoByteCount - trimmed
        expect(moved, above: 500 * 900)
        replica.keyspace.rollBack()
        expect(replica.state, equals: before)
    }
}

/// Runs scripts on two recording replicas that differ in all that replicas may differ in, and the committed ones also
/// on a replica that never records.
private struct Trial {
    private let compact = Replica()
    private let spread = Replica(hashSecret: 2)
    private let plain = Replica()
    private var workload: UndoWorkload
    private var generator: SeededGenerator
    private let name: String
    /// Commands that changed something in a script that was rolled back.
    private(set) var reverted: Set<String> = []

    init(_ family: UndoWorkload.Family, seed: UInt64) {
        workload = UndoWorkload(family, seed: seed)
        generator = SeededGenerator(seed: ~seed)
        name = "\(family), seed \(seed)"
        var limits = CompactLimits(fieldCount: Int(seed % 3))
        (limits.listSize, limits.integerCount) = (Int(seed % 3), 1)
        (limits.set, limits.sortedSet) = (.init(count: 1), .init(count: 0))
        spread.keyspace.compactLimits = limits
    }

    mutating func run(scriptCount: Int) throws {
        let all = [compact, spread, plain]
        for number in 0..<scriptCount {
            if number % 30 == 10 {
                for words in workload.largeValue(now: plain.context.now) {
                    for replica in all { try replica.run(words) }
                }
            }
            let (elapsed, expires) = (generator.below(8), generator.chance(percent: 30))
            for replica in all { replica.advance(by: Int64(elapsed), expires: expires) }
            try [compact, spread][generator.below(2)].stepSnapshot(
                byteBudget: 1 << generator.below(20), name)
            try runScript(commits: generator.chance(percent: 35))
        }
        for replica in [compact, spread] { try replica.stepSnapshot(byteBudget: .max, name) }
    }

    private mutating func runScript(commits: Bool) throws {
        var (trace, charged) = ("\(name), commits: \(commits)", 0)
        for replica in [compact, spread] { replica.keyspace.beginUndo() }
        let initial = compact.keyspace.undoByteCount
        try require(initial == 0)
        for _ in 0...generator.below(12) {
            let words = workload.next(now: plain.context.now)
            trace += "\n" + words.map { $0.prefix(20) }.joined(separator: " ")
            let (command, reply) = try compact.run(words)
            try require(try spread.run(words).reply == reply, "\(trace)")
            if commits { try require(try plain.run(words).reply == reply, "\(trace)") }
            workload.learn(String(decoding: reply, as: UTF8.self), to: words[0])
            let byteCount = compact.keyspace.undoByteCount
            let other = spread.keyspace.undoByteCount
            try require(byteCount >= charged && byteCount == other, "\(trace)")
            if !commits, byteCount > charged { reverted.insert(command) }
            charged = byteCount
        }
        let expected = plain.state
        for replica in [compact, spread] {
            if commits { replica.keyspace.commitUndo() } else { replica.keyspace.rollBack() }
            replica.context.shard = plain.context.shard
            try require(replica.state == expected, "\(trace)")
        }
    }
}

private final class Replica {
    struct State: Equatable {
        var hash: UInt64
        var counts: [Int]
        /// By key: its version, whether the expiry heap lacks it, and the derived counters of a stream.
        var keys: [String: [Int]] = [:]
        var unaccountedByteCount: Int
    }

    var keyspace: Keyspace
    var context = ExecutionContext(
        now: 1_700_000_000_000, featureVersion: FeatureVersion.newest, database: .whole(0))
    private var hashAtSnapshot: UInt64 = 0

    init(hashSecret: UInt64 = 1) { keyspace = Keyspace(hashSecret: hashSecret, isWhole: true) }

    var state: State {
        var state = State(
            hash: keyspace.stateHash(),
            counts: [
                keyspace.keyCount, keyspace.shownKeyCount, keyspace.expiringKeyCount,
                keyspace.kept.count,
                keyspace.shardedStreamCount, keyspace.expiredCount,
            ],
            unaccountedByteCount: keyspace.byteCount)
        keyspace.tables[0].forEach { entry in
            state.unaccountedByteCount -= Keyspace.accountedByteCount(entry)
            let needsHeap = entry.due != Entry.noDeadline || entry.isListed
            var facts = [
                Int(entry.version), needsHeap && entry.expiryIndex == Entry.notInHeap ? 1 : 0,
                entry.size.byteCount,
            ]
            if entry.type == .stream {
                facts += (0..<entry.stream.groupCount).map { entry.stream[group: $0].pendingCount }
            }
            state.keys[String(decoding: [UInt8](copying: entry.key), as: UTF8.self)] = facts
        }
        return state
    }

    func advance(by milliseconds: Int64, expires: Bool) {
        context.now += milliseconds
        context.present = context.now
        keyspace.version += 1
        if expires { keyspace.expireStep(now: context.now, limit: 3) }
        keyspace.freeSome(limit: 50)
    }

    /// Continues the snapshot, and begins the next one once it is complete and checked.
    func stepSnapshot(byteBudget: Int, _ name: String) throws {
        if keyspace.isSnapshotUnderWay {
            guard keyspace.continueSnapshot(byteBudget: byteBudget) else { return }
            let records = keyspace.takeSnapshotOutput()
            var decoder = SnapshotDecoder(hashSecret: 3, isWhole: true)
            try decoder.decode(records, in: 0..<records.count)
            let hash = decoder.keyspace.stateHash()
            try require(hash == hashAtSnapshot, "\(name)")
        }
        hashAtSnapshot = keyspace.stateHash()
        keyspace.beginSnapshot()
    }

    /// Runs a command; `%dump` stands for the `DUMP` of `{t}0`.
    @discardableResult func run(_ words: [String]) throws -> (command: String, reply: [UInt8]) {
        var bytes = Array("*\(words.count)\r\n".utf8)
        for word in words {
            let dump = word == "%dump" ? try run(["DUMP", "{t}0"]).reply : []
            bytes +=
                dump.count > 10 && dump[0] == UInt8(ascii: "$")
                ? dump : Array("$\(word.utf8.count)\r\n\(word)\r\n".utf8)
        }
        var frame = RequestFrame()
        _ = try RequestParser().parse(bytes.span, into: &frame)
        let request = Request(bytes: bytes.span, frame: frame)
        guard let row = CommandTable.standard.row(of: request) else { throw NoSuchCommand() }
        let command = CommandTable.standard.rows[row]
        var reply = ReplyWriter()
        var own = context
        do throws(CommandError) {
            if case .read(let body) = command.body { try body(keyspace, request, &own, &reply) }
            if let body = command.writeBody { try body(&keyspace, request, &own, &reply) }
        } catch {
            reply.error(error.text)
        }
        context.shard = own.shard
        return (command.fullName, reply.bytes)
    }
}

extension Command {
    fileprivate var writeBody: WriteBody? {
        if case .write(let body, _, _, _) = body { return body }
        if case .write(let body)? = wholeBody { return body }
        return nil
    }
}

private func residentByteCount() throws -> Int {
    let numbers = try String(contentsOfFile: "/proc/self/statm", encoding: .utf8).split(
        separator: " ")
    let pageCount = try require(Int(numbers[1]))
    return pageCount * Int(getpagesize())
}
