import Expectations
import Primitives
import Simulation
import Testing

@testable import Workloads

private let ok = Reply.simple(.ascii("OK"))
private let bound = ExpiryBound(partsPerMillion: 10_000, slackMilliseconds: 5)

private func judge(_ history: [HistoryEntry], settledAt: UInt64 = HistoryEntry.openEnd)
    -> LinearizabilityChecker.Verdict
{
    LinearizabilityChecker(model: SequentialModel(expiryBound: bound), settledAt: settledAt)
        .judge(history, from: PartitionState(keyCount: 2))
}

private func isImpossible(
    _ history: [HistoryEntry], settledAt: UInt64 = HistoryEntry.openEnd
) -> Bool {
    if case .impossible = judge(history, settledAt: settledAt) { return true }
    return false
}

/// Times are milliseconds.
private func entry(
    _ client: Int, _ invoked: Int, _ returned: Int?, _ operation: StreamOperation, _ reply: Reply?
) -> HistoryEntry {
    HistoryEntry(
        client: client, operation: .stream(operation), invoked: .milliseconds(invoked),
        returned: returned.map { .milliseconds($0) } ?? HistoryEntry.openEnd, reply: reply)
}

private func id(_ number: Int) -> EntryID {
    EntryID(milliseconds: UInt64(number), sequence: 0)
}

/// An `XADD` of the entry with this number, which is its value too.
private func add(_ client: Int, _ invoked: Int, _ returned: Int?, _ number: Int) -> HistoryEntry {
    entry(
        client, invoked, returned, .add(key: 0, value: .ascii("\(number)")),
        returned == nil ? nil : .bulk(id(number).text))
}

private func shown(_ numbers: [Int]) -> Reply {
    .array(
        numbers.map {
            .array([.bulk(id($0).text), .array([.bulk(.ascii("v")), .bulk(.ascii("\($0)"))])])
        })
}

private func section(_ numbers: [Int]) -> Reply {
    .array([.array([.bulk(.ascii("{p0}0")), shown(numbers)])])
}

private func read(after number: Int, milliseconds: Int? = nil) -> StreamOperation {
    .read([StreamPosition(key: 0, last: id(number))], milliseconds: milliseconds)
}

private let range = StreamOperation.range(key: 0, isReversed: false)

@Suite struct StreamHistoryTests {
    @Test("a read shows all that was added before it, in the order of the IDs")
    func order() {
        let added = [add(0, 1, 2, 10), add(0, 3, 4, 20)]
        expect(judge(added + [entry(1, 5, 6, range, shown([10, 20]))]), equals: .linearizable)
        for wrong in [[10], [20], [20, 10], [10, 10, 20], [10, 20, 30], []] {
            expect(isImpossible(added + [entry(1, 5, 6, range, shown(wrong))]), "\(wrong)")
        }
        let back = StreamOperation.range(key: 0, isReversed: true)
        expect(judge(added + [entry(1, 5, 6, back, shown([20, 10]))]), equals: .linearizable)
        expect(isImpossible([add(0, 1, 2, 20), add(0, 3, 4, 10)]))
    }

    @Test("who reads on misses nothing")
    func readingOn() {
        let added = [add(0, 1, 2, 10), add(0, 3, 4, 20), add(0, 5, 6, 30)]
        let reply = section([20, 30])
        expect(judge(added + [entry(1, 7, 8, read(after: 10), reply)]), equals: .linearizable)
        expect(isImpossible(added + [entry(1, 7, 8, read(after: 10), section([30]))]))
        expect(isImpossible(added + [entry(1, 7, 8, read(after: 10), .null)]))
        expect(judge(added + [entry(1, 7, 8, read(after: 30), .null)]), equals: .linearizable)
    }

    @Test("unanswered XADDs that the final read lacks aren't tried in every order")
    func manyUndone() {
        let unknown = (1...10).map { add($0, $0, nil, 100 + $0) }
        func verdict(finalRead: [Int], settledAt: UInt64) -> LinearizabilityChecker.Verdict {
            LinearizabilityChecker(
                model: SequentialModel(expiryBound: bound), settledAt: settledAt, stepLimit: 200
            ).judge(
                unknown + [add(0, 20, 21, 10), entry(0, 60, 61, range, shown(finalRead))],
                from: PartitionState(keyCount: 2))
        }
        expect(
            verdict(finalRead: [], settledAt: HistoryEntry.openEnd),
            equals: .undecided(stepCount: 201), "they may still take effect")
        expect(
            verdict(finalRead: [], settledAt: .milliseconds(50)),
            equals: .impossible(placedCount: 1, blocked: [11]))
        expect(verdict(finalRead: [10], settledAt: .milliseconds(50)), equals: .linearizable)
    }

    @Test("unanswered XADDs that a read shows are tried only in the order of their IDs")
    func manyReordered() {
        // Each was sent before those with lower IDs.
        let unknown = (1...12).map { add($0, $0, nil, 113 - $0) }
        let checker = LinearizabilityChecker(
            model: SequentialModel(expiryBound: bound), stepLimit: 50)
        func verdict(finalRead: [Int]) -> LinearizabilityChecker.Verdict {
            checker.judge(
                unknown + [entry(0, 60, 61, range, shown(finalRead))],
                from: PartitionState(keyCount: 2))
        }
        expect(verdict(finalRead: Array(101...112)), equals: .linearizable)
        expect(
            verdict(finalRead: Array(102...112) + [101]),
            equals: .impossible(placedCount: 12, blocked: [12]))
    }

    @Test("what was refused never appears; what was never answered may, at one place")
    func outcomes() {
        var refused = add(0, 1, nil, 10)
        expect(judge([refused, entry(1, 5, 6, range, shown([10]))]), equals: .linearizable)
        expect(judge([refused, entry(1, 5, 6, range, shown([]))]), equals: .linearizable)
        expect(
            isImpossible([
                refused, entry(1, 5, 6, range, shown([10])), entry(1, 7, 8, range, shown([])),
            ]))
        refused.isRefused = true
        expect(isImpossible([refused, entry(1, 5, 6, range, shown([10]))]))
    }

    @Test(
        "a reader that waits gets null when its time is over, not before, and only if nothing came")
    func waiting() {
        let waits = read(after: 0, milliseconds: 100)
        expect(judge([entry(1, 10, 111, waits, .null)]), equals: .linearizable)
        expect(isImpossible([entry(1, 10, 60, waits, .null)]))
        expect(isImpossible([add(0, 50, 51, 10), entry(1, 10, 111, waits, .null)]))
        expect(
            judge([add(0, 50, 51, 10), entry(1, 10, 52, waits, section([10]))]),
            equals: .linearizable)
        // Who waits for what comes from now on gets nothing older.
        let new = StreamOperation.read([StreamPosition(key: 0, last: nil)], milliseconds: 100)
        let added = [add(0, 1, 2, 10), add(0, 50, 51, 20)]
        expect(judge(added + [entry(1, 10, 52, new, section([20]))]), equals: .linearizable)
        expect(isImpossible(added + [entry(1, 10, 52, new, section([10, 20]))]))
    }
}

@Suite struct ConsumerGroupHistoryTests {
    private let begun = [
        entry(0, 1, 2, .createGroup, ok), add(0, 3, 4, 10), add(0, 5, 6, 20), add(0, 7, 8, 30),
    ]

    private func take(_ consumer: Int, _ count: Int = 1) -> StreamOperation {
        .take(consumer: consumer, count: count, milliseconds: nil)
    }

    private func pending(_ rows: [(number: Int, consumer: Int, count: Int)]) -> Reply {
        .array(
            rows.map {
                .array([
                    .bulk(id($0.number).text), .bulk(.ascii("\($0.consumer)")), .integer(1),
                    .integer(Int64($0.count)),
                ])
            })
    }

    @Test("each entry goes to one consumer, once")
    func once() {
        let first = begun + [entry(1, 10, 11, take(1), section([10]))]
        expect(judge(first + [entry(2, 12, 13, take(2), section([20]))]), equals: .linearizable)
        expect(isImpossible(first + [entry(2, 12, 13, take(2), section([10]))]))
        expect(isImpossible(first + [entry(2, 12, 13, take(2), section([30]))]))
        expect(isImpossible(first + [entry(2, 12, 13, take(2), .null)]))
    }

    @Test("what a lost reply may have handed out is pending, or still to come")
    func lostReply() {
        let lost = begun + [entry(1, 10, nil, take(1, 2), nil)]
        let rest = [entry(2, 12, 13, take(2, 9), section([30]))]
        let all = [entry(2, 12, 13, take(2, 9), section([10, 20, 30]))]
        let list = { (rows: [(number: Int, consumer: Int, count: Int)]) in
            [entry(2, 14, 15, .pending, pending(rows))]
        }
        expect(
            judge(lost + rest + list([(10, 1, 1), (20, 1, 1), (30, 2, 1)])), equals: .linearizable)
        expect(
            judge(lost + all + list([(10, 2, 1), (20, 2, 1), (30, 2, 1)])), equals: .linearizable)
        expect(isImpossible(lost + rest + list([(30, 2, 1)])))
        expect(isImpossible(lost + rest + list([(10, 2, 1), (20, 1, 1), (30, 2, 1)])))
        expect(isImpossible(lost + [entry(2, 12, 13, take(2, 9), section([20, 30]))]))
    }

    @Test("a request that nobody waits for any more takes nothing once all is settled")
    func settled() {
        let history = [
            entry(0, 1, 2, .createGroup, ok),
            entry(1, 3, nil, .take(consumer: 1, count: 1, milliseconds: 50), nil),
            add(0, 500, 501, 10), entry(2, 502, 503, take(2), .null),
        ]
        expect(judge(history), equals: .linearizable)
        expect(isImpossible(history, settledAt: .milliseconds(400)))
    }

    @Test("an entry is claimed after its time, and acknowledged once")
    func claims() {
        let taken = begun + [entry(1, 10, 11, take(1, 2), section([10, 20]))]
        let claim = StreamOperation.claim(consumer: 2, [id(10)], idleMilliseconds: 100)
        expect(judge(taken + [entry(2, 120, 121, claim, shown([10]))]), equals: .linearizable)
        expect(judge(taken + [entry(2, 120, 121, claim, shown([]))]), equals: .linearizable)
        expect(isImpossible(taken + [entry(2, 50, 51, claim, shown([10]))]))
        expect(isImpossible(taken + [entry(2, 120, 121, claim, shown([20]))]))
        let any = StreamOperation.claim(consumer: 2, nil, idleMilliseconds: 0)
        let reply = Reply.array([.bulk(.ascii("0-0")), shown([10, 20]), .array([])])
        let claimed = taken + [entry(2, 20, 21, any, reply)]
        let owned = pending([(10, 2, 2), (20, 2, 2)])
        expect(judge(claimed + [entry(0, 22, 23, .pending, owned)]), equals: .linearizable)
        let acknowledge = StreamOperation.acknowledge([id(10), id(20)])
        let done = claimed + [entry(1, 30, 31, acknowledge, .integer(2))]
        expect(judge(done + [entry(0, 32, 33, .pending, pending([]))]), equals: .linearizable)
        expect(isImpossible(done + [entry(0, 32, 33, .pending, owned)]))
        expect(isImpossible(done + [entry(1, 32, 33, acknowledge, .integer(1))]))
    }
}

@Suite struct StreamCheckerTests {
    private func live(_ kind: PartitionKind, lossPercent: Int, seed: UInt64) -> [HistoryEntry] {
        var generator = SeededGenerator(seed: seed)
        var partition = Partition(number: 0, kind: kind, operationCount: 60)
        var server = SmallStreamServer(
            keyCount: partition.names.count, lossPercent: lossPercent, seed: generator.next())
        var serial = 0
        var now: UInt64 = .seconds(5)
        for _ in 0..<60 {
            now += generator.time(in: 0...(.milliseconds(40)))
            let client = generator.below(8)
            guard !server.isWaiting(client),
                case .stream(let operation) = partition.nextOperation(
                    generator: &generator, serial: &serial, client: client)
            else { continue }
            server.take(operation, from: client, now: now)
            partition.history = server.history
        }
        server.endWaits(now: .seconds(60))
        return server.history
    }

    @Test("agrees with a server that does one command at a time", arguments: UInt64(1)...40)
    func ideal(seed: UInt64) {
        for kind in [PartitionKind.stream, .group] {
            for percent in [0, 5, 15] {
                let history = live(kind, lossPercent: percent, seed: seed)
                expect(judge(history), equals: .linearizable, "\(kind) \(percent)")
            }
        }
    }
}
