import Expectations
import Primitives
import Testing

@testable import Simulation
@testable import Workloads

/// Times are in milliseconds. The users of entries are the last digits of their numbers, which are their IDs too.
private func entry(
    _ invoked: Int, _ returned: Int?, _ operation: ShardedOperation, _ reply: Reply?
) -> HistoryEntry {
    HistoryEntry(
        client: 0, operation: .sharded(operation), invoked: .milliseconds(invoked),
        returned: returned.map { .milliseconds($0) } ?? HistoryEntry.openEnd, reply: reply)
}

private func id(_ number: Int) -> EntryID {
    EntryID(milliseconds: UInt64(number), sequence: 0)
}

private func add(_ time: Int, _ number: Int, isKnown: Bool = true) -> HistoryEntry {
    entry(
        time, isKnown ? time + 1 : nil,
        .queue(.add(user: number % 10, value: .ascii("\(number)"))),
        isKnown ? .bulk(id(number).text) : nil)
}

private func shown(_ numbers: [Int]) -> Reply {
    .array(
        numbers.map { number in
            let fields = ["user", "\(number % 10)", "v", "\(number)"]
            return .array([.bulk(id(number).text), .array(fields.map { .bulk(.ascii($0)) })])
        })
}

private func read(_ time: Int, after last: Int, count: Int = 9, _ numbers: [Int]) -> HistoryEntry {
    entry(time, time + 1, .range(after: id(last), count: count), shown(numbers))
}

@Suite struct ShardedHistoryTests {
    private func fault(_ history: [HistoryEntry]) -> String? {
        ShardedHistory(history, bound: ExpiryBound(partsPerMillion: 10_000, slackMilliseconds: 5))
            .fault
    }

    @Test("who reads on from the last entry misses none, not even a later one") func missed() {
        let added = [add(0, 11), add(10, 32)]
        expectNil(fault(added + [read(20, after: 0, [11, 32])]))
        expect(fault(added + [read(20, after: 0, [32])]) != nil)
        expect(fault(added + [read(20, after: 0, [11, 32]), add(30, 23)]) != nil)
        expectNil(fault(added + [read(20, after: 0, [11, 32]), add(30, 43)]))
        expectNil(fault(added + [read(20, after: 0, count: 1, [11]), add(30, 23)]))
        expectNil(fault(added + [read(20, after: 11, [32]), read(30, after: 11, [32])]))
    }

    @Test("a reader gets all that was there before it asked, unless there is too much") func stale()
    {
        let added = [add(0, 11), add(10, 32)]
        expect(fault(added + [read(20, after: 0, [11])]) != nil)
        expectNil(fault(added + [read(20, after: 0, count: 1, [11])]))
        expectNil(fault(added + [read(10, after: 0, [11])]))
        expectNil(fault(added + [read(20, after: 32, [])]))
        expectNil(fault([add(0, 11, isKnown: false), read(20, after: 0, [])]))
        let seen = [add(0, 11, isKnown: false), read(20, after: 0, [11])]
        expect(fault(seen + [read(30, after: 0, [])]) != nil)
    }

    @Test("IDs rise, and each entry is there once") func order() {
        let added = [add(0, 11), add(10, 32)]
        expect(fault(added + [read(20, after: 0, [32, 11])]) != nil)
        expect(fault(added + [read(20, after: 0, [11, 11, 32])]) != nil)
        expect(fault(added + [read(20, after: 11, [11, 32])]) != nil)
        expect(fault(added + [read(20, after: 0, [11, 32, 43])]) != nil)
        expectNil(fault([add(0, 31), add(10, 12)]))
        expect(fault([add(0, 31), add(10, 11)]) != nil)
    }

    @Test("XLEN counts what is there, and perhaps what is being added") func length() {
        let added = [add(0, 11), add(10, 32), add(10, 33, isKnown: false)]
        for (length, isRight) in [(1, false), (2, true), (3, true), (4, false)] {
            let counted = entry(20, 21, .length, .integer(Int64(length)))
            expect((fault(added + [counted]) == nil), equals: isRight)
        }
    }

    @Test("the entries of a user are done one by one, however long it takes") func users() {
        let added = [add(0, 11), add(10, 21), add(10, 32)]
        let take = { (time: Int, numbers: [Int]) in
            entry(
                time, time + 1, .queue(.take(consumer: 0, count: 9, milliseconds: nil)),
                .array([.array([.bulk(.ascii("{p}0")), shown(numbers)])]))
        }
        let done = entry(30, 31, .queue(.acknowledge([id(11)])), .integer(1))
        expectNil(fault(added + [take(20, [11, 32]), done, take(40, [21])]))
        expect(fault(added + [take(20, [11, 32]), take(9_000, [21])]) != nil)
        expect(fault(added + [take(20, [11, 21])]) != nil)
        // Done entries stay in the stream.
        expectNil(fault(added + [take(20, [11]), done, read(40, after: 0, [11, 21, 32])]))
    }
}
