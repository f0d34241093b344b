import Expectations
import Primitives
import Simulation
import Testing

@testable import Workloads

private let ok = Reply.simple(.ascii("OK"))

/// An attempt that takes a millisecond, or whose outcome is unknown.
private func entry(
    _ client: Int, at milliseconds: Int, _ operation: Operation, _ reply: Reply?
) -> HistoryEntry {
    HistoryEntry(
        client: client, operation: operation, invoked: .milliseconds(milliseconds),
        returned: reply == nil ? HistoryEntry.openEnd : .milliseconds(milliseconds + 1),
        reply: reply)
}

private func set(_ value: String) -> Operation { .set(key: 0, value: .ascii(value)) }

private func get(_ client: Int, at milliseconds: Int, _ value: String?) -> HistoryEntry {
    entry(client, at: milliseconds, .get(key: 0), value.map { .bulk(.ascii($0)) } ?? .null)
}

/// What is shown of a wrong history; `nil` if it is right.
private func shown(_ kind: PartitionKind, _ history: [HistoryEntry]) -> [HistoryEntry]? {
    var partition = Partition(number: 0, kind: kind, operationCount: 1)
    partition.history = history
    let bound = ExpiryBound(partsPerMillion: 10_000, slackMilliseconds: 5)
    let judged = HistoryJudge(bound: bound).judge(0..<1, reducedCount: 1) { _ in partition }
    return judged.violations.first?.history
}

@Suite struct HistoryReductionTests {
    /// Twenty writes, each read by another client.
    private let calm = (1...20).flatMap { number in
        [
            entry(0, at: 10 * number, set("v\(number)"), ok),
            get(1, at: 10 * number + 5, "v\(number)"),
        ]
    }

    @Test("of a lost write it shows the one before it, the write, and the read without it")
    func lostWrite() {
        let write = entry(0, at: 300, set("v21"), ok)
        let late = get(2, at: 500, "v20")
        expectNil(shown(.register, calm + [write, get(2, at: 500, "v21")]))
        let after = [entry(0, at: 600, set("v22"), ok), get(1, at: 700, "v22")]
        expect(shown(.register, calm + [write, late] + after), equals: [calm[38], write, late])
    }

    @Test("of writes alone it shows those whose replies contradict each other")
    func onlyWrites() {
        let append = { (milliseconds: Int, value: String, length: Int64) in
            entry(
                0, at: milliseconds, .append(key: 0, value: .ascii(value)), .integer(length))
        }
        let history = [append(10, "v1", 2), append(20, "v2", 4), append(30, "v3", 4)]
        expect(shown(.register, history), equals: Array(history[1...]))
    }

    @Test("of a read that shows a refused write it shows both, and what was there before")
    func refusedWrite() {
        var refused = entry(0, at: 300, set("v21"), nil)
        refused.isRefused = true
        let read = get(2, at: 500, "v21")
        expect(shown(.register, calm + [refused, read]), equals: [calm[39], refused, read])
    }

    @Test("a write of unknown outcome may explain what is seen, and isn't taken for a fault")
    func unknownWrite() {
        let unknown = entry(0, at: 300, set("v21"), nil)
        let reads = [get(1, at: 400, "v20"), get(1, at: 500, "v21")]
        expectNil(shown(.register, calm + [unknown] + reads))
        let back = get(1, at: 600, "v20")
        expect(
            shown(.register, calm + [unknown] + reads + [back]), equals: [calm[38], reads[1], back])
    }

    @Test("of transactions it shows the last state that is certain, and what was added since")
    func transactions() {
        func move(_ amount: Int64, at milliseconds: Int, _ balance: Int64) -> HistoryEntry {
            entry(
                0, at: milliseconds,
                .transaction([
                    .incrementBy(key: 0, amount: -amount), .incrementBy(key: 1, amount: amount),
                ]), .array([.integer(-balance), .integer(balance)]))
        }
        let moves = (1...20).map { move(5, at: 10 * $0, 5 * Int64($0)) }
        let other = entry(1, at: 305, .increment(key: 2), .integer(1))
        let read = { (balance: Int) in
            entry(
                1, at: 500, .getSeveral(keys: [0, 1, 2]),
                .array(["\(-balance)", "\(balance)", "1"].map { .bulk(.ascii($0)) }))
        }
        expectNil(shown(.transactions, moves + [other, read(100)]))
        expect(shown(.transactions, moves + [other, read(95)]), equals: [moves[19], read(95)])
    }

    @Test("of a counter that went back it shows the last count that everybody knew of")
    func counter() {
        let counts = (1...20).map { number in
            entry(number % 3, at: 10 * number, .increment(key: 0), .integer(Int64(number)))
        }
        let read = get(0, at: 205, "20")
        let late = get(1, at: 500, "19")
        expect(shown(.counter, counts + [read, late]), equals: [read, late])
    }

    @Test("of two holders of a lock it shows how each got it")
    func lock() {
        func acquire(_ owner: Int, at milliseconds: Int, _ token: Int64) -> HistoryEntry {
            entry(
                owner % 3, at: milliseconds,
                .lock(.acquire(owner: owner, milliseconds: 2_500, waitMilliseconds: nil)),
                .integer(token))
        }
        func release(_ owner: Int, at milliseconds: Int) -> HistoryEntry {
            entry(owner % 3, at: milliseconds, .lock(.release(owner: owner)), .integer(1))
        }
        // Those whose numbers can be divided by 4 must be alone.
        let history = (1...9).flatMap { number in
            [
                acquire(4 * number, at: 100 * number, Int64(number)),
                release(4 * number, at: 100 * number + 50),
            ]
        }
        expectNil(shown(.lock, history))
        let both = [acquire(40, at: 1_000, 10), acquire(44, at: 1_010, 11)]
        expect(shown(.lock, history + both + [release(40, at: 1_020)]), equals: both)
    }
}

/// A server that does one command at a time.
private struct SequentialServer {
    private var strings: [Int: [UInt8]] = [:]
    private var fields: [UInt8: [UInt8]] = [:]
    private var kept: [Int: Reply] = [:]

    mutating func run(_ operation: Operation) -> Reply {
        switch operation {
        case .get(let key), .getWatched(let key): return strings[key].map(Reply.bulk) ?? .null
        case .set(let key, let value):
            strings[key] = value
            return ok
        case .setIfMissing(let key, let value):
            return strings[key] == nil ? run(.set(key: key, value: value)) : .null
        case .getAndDelete(let key):
            return strings.removeValue(forKey: key).map(Reply.bulk) ?? .null
        case .append(let key, let value):
            strings[key, default: []] += value
            return .integer(Int64(strings[key]?.count ?? 0))
        case .increment(let key): return run(.incrementBy(key: key, amount: 1))
        case .incrementBy(let key, let amount):
            let sum = amount + number(strings[key])
            strings[key] = .ascii("\(sum)")
            return .integer(sum)
        case .delete(let keys):
            return .integer(Int64(keys.count { strings.removeValue(forKey: $0) != nil }))
        case .exists(let keys): return .integer(Int64(keys.count { strings[$0] != nil }))
        case .setSeveral(let keys, let value):
            for key in keys { strings[key] = value }
            return ok
        case .getSeveral(let keys): return .array(keys.map { run(.get(key: $0)) })
        case .hashSet(_, let field, let value):
            return .integer(fields.updateValue(value, forKey: field) == nil ? 1 : 0)
        case .hashGet(_, let field): return fields[field].map(Reply.bulk) ?? .null
        case .hashGetAll:
            return .array(
                fields.sorted { $0.key < $1.key }.flatMap { [.bulk([$0.key]), .bulk($0.value)] })
        case .hashDelete(_, let field):
            return .integer(fields.removeValue(forKey: field) == nil ? 0 : 1)
        case .hashIncrement(_, let field, let amount):
            let sum = amount + number(fields[field])
            fields[field] = .ascii("\(sum)")
            return .integer(sum)
        case .transaction(let operations): return .array(operations.map { run($0) })
        case .once(let number, let operations):
            if let reply = kept[number] { return reply }
            let reply = Reply.array([ok] + operations.map { run($0) })
            kept[number] = reply
            return reply
        default: preconditionFailure("\(operation) is of another kind")
        }
    }

    private func number(_ text: [UInt8]?) -> Int64 {
        text.flatMap { Int64(String(decoding: $0, as: UTF8.self)) } ?? 0
    }
}

@Suite struct ReductionSoundnessTests {
    private static let kinds: [PartitionKind] = [
        .register, .counter, .hash, .several, .transactions, .once,
    ]

    /// What clients see of a server that is right; some replies are lost, and some transactions are repeated then.
    private func history(of kind: PartitionKind, _ generator: inout SeededGenerator)
        -> [HistoryEntry]
    {
        let partition = Partition(number: 0, kind: kind, operationCount: 1)
        var server = SequentialServer()
        var history: [HistoryEntry] = []
        var serial = 0
        for round in 1...50 {
            let now = UInt64.milliseconds(10 * round)
            var operation = partition.nextOperation(
                generator: &generator, serial: &serial, client: round % 4)
            if let lost = history.dropLast(2).last, !lost.isKnown, case .once = lost.operation {
                operation = lost.operation
            }
            let reply = server.run(operation)
            // Each takes effect at its own time, between being sent and being answered.
            var entry = HistoryEntry(
                client: round % 4, operation: operation,
                invoked: now - generator.time(in: 0...(.milliseconds(9))))
            if !generator.chance(percent: 10) {
                entry.reply = reply
                entry.returned = now + generator.time(in: 0...(.milliseconds(12)))
            }
            history.append(entry)
        }
        return history
    }

    @Test("what is shown has the one reply that is wrong")
    func soundness() {
        var wrongCount = 0
        for seed in UInt64(1)...60 {
            var generator = SeededGenerator(seed: seed)
            let kind = Self.kinds[Int(seed) % Self.kinds.count]
            var history = history(of: kind, &generator)
            expectNil(shown(kind, history))
            guard let spoilt = spoil(&history), let shown = shown(kind, history) else { continue }
            wrongCount += 1
            // Without it all is right: so only it can prove something.
            expect(shown.contains(history[spoilt]))
        }
        expect(wrongCount, above: 15)
    }

    /// Has a read show what it has shown earlier, as of a server that has lost something.
    ///
    /// - Returns: Its place.
    private func spoil(_ history: inout [HistoryEntry]) -> Int? {
        for place in history.indices.reversed() where history[place].operation.isRead {
            let entry = history[place]
            let earlier = history[..<place].last {
                $0.isKnown && $0.operation == entry.operation && $0.reply != entry.reply
            }
            guard entry.isKnown, let earlier else { continue }
            history[place].reply = earlier.reply
            return place
        }
        return nil
    }
}
