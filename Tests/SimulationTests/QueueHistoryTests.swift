import Expectations
import Primitives
import Testing

@testable import Simulation
@testable import Workloads

/// Times are in milliseconds. The users of entries are the last digits of their numbers.
private func entry(
    _ invoked: Int, _ returned: Int?, _ operation: QueueOperation, _ reply: Reply?
) -> HistoryEntry {
    HistoryEntry(
        client: 0, operation: .queue(operation), invoked: .milliseconds(invoked),
        returned: returned.map { .milliseconds($0) } ?? HistoryEntry.openEnd, reply: reply)
}

private func id(_ number: Int) -> EntryID {
    EntryID(milliseconds: UInt64(number), sequence: 0)
}

private func add(_ number: Int) -> HistoryEntry {
    entry(0, 1, .add(user: number % 10, value: .ascii("\(number)")), .bulk(id(number).text))
}

private func shown(_ numbers: [Int]) -> Reply {
    .array(
        numbers.map { number in
            let fields = ["user", "\(number % 10)", "v", "\(number)"]
            return .array([.bulk(id(number).text), .array(fields.map { .bulk(.ascii($0)) })])
        })
}

private func take(_ invoked: Int, _ numbers: [Int]) -> HistoryEntry {
    entry(
        invoked, invoked + 1, .take(consumer: 0, count: 9, milliseconds: nil),
        .array([.array([.bulk(.ascii("{p}0")), shown(numbers)])]))
}

private func acknowledge(_ invoked: Int, _ number: Int, _ reply: Int64? = 1) -> HistoryEntry {
    entry(
        invoked, reply == nil ? nil : invoked + 1, .acknowledge([id(number)]),
        reply.map { .integer($0) })
}

private func giveBack(
    _ invoked: Int, _ number: Int, _ mode: QueueOperation.Mode, _ reply: Int64? = 1
) -> HistoryEntry {
    entry(
        invoked, reply == nil ? nil : invoked + 1, .giveBack(id(number), mode),
        reply.map { .integer($0) })
}

@Suite struct QueueHistoryTests {
    private func fault(_ history: [HistoryEntry]) -> String? {
        let added = [11, 21, 12, 13, 14].map(add)
        let bound = ExpiryBound(partsPerMillion: 10_000, slackMilliseconds: 5)
        return QueueHistory(added + history, bound: bound).fault
    }

    @Test("an entry is given out again after its consumer's time and a wait") func overdue() {
        expect(fault([take(10, [11]), take(1000, [11])]) != nil)
        expect(fault([take(10, [11]), take(1700, [11])]) != nil)
        expectNil(fault([take(10, [11]), take(1810, [11])]))
        // The next wait is twice as long.
        expect(fault([take(10, [11]), take(1810, [11]), take(3700, [11])]) != nil)
        expectNil(fault([take(10, [11]), take(1810, [11]), take(3910, [11])]))
    }

    @Test("an entry that was given back waits, unless nobody knows whether it was") func givenBack()
    {
        expect(fault([take(10, [11]), giveBack(100, 11, .fail), take(300, [11])]) != nil)
        expectNil(fault([take(10, [11]), giveBack(100, 11, .fail), take(400, [11])]))
        expectNil(fault([take(10, [11]), giveBack(100, 11, .silent, nil), take(400, [11])]))
        expect(fault([take(10, [11]), giveBack(100, 11, .silent, 0), take(400, [11])]) != nil)
        expect(fault([take(10, [11]), giveBack(100, 11, .fatal), take(5000, [11])]) != nil)
    }

    @Test("consumers have at most three entries at a time") func crowd() {
        expect(fault([take(10, [11, 12, 13]), take(20, [14])]) != nil)
        expectNil(fault([take(10, [11, 12, 13]), take(1500, [14])]))
        expectNil(fault([take(10, [11, 12, 13]), acknowledge(15, 12, nil), take(20, [14])]))
        expect(fault([take(10, [11, 12, 13]), acknowledge(15, 12, 0), take(20, [14])]) != nil)
    }

    @Test("a queue with a rate gives out at most four entries in two seconds") func rate() {
        let set = entry(0, 1, .set(hasRate: true), .simple(.ascii("OK")))
        let done = { (number: Int, time: Int) in
            [take(time, [number]), acknowledge(time + 2, number)]
        }
        let four = done(11, 100) + done(21, 110) + done(12, 600) + done(13, 1_000)
        expectNil(fault([set] + four))
        expect(fault([set] + four + done(14, 2_060)) != nil)
        expectNil(fault([set] + four + done(14, 2_080)))
        expectNil(fault(four + done(14, 2_060)))
        // It has waited, and nobody knows when it was served; but not so long.
        let late = entry(
            100, 2_050, .take(consumer: 0, count: 1, milliseconds: 2_000), shown([14]))
        expect(fault([set] + four + [late]) != nil)
    }

    @Test("the entries of a user are done one by one, in their order") func users() {
        expect(fault([take(10, [21])]) != nil)
        expect(fault([take(10, [11]), take(20, [21])]) != nil)
        expect(fault([take(10, [11]), giveBack(15, 11, .fail), take(20, [21])]) != nil)
        expectNil(fault([take(10, [11]), giveBack(15, 11, .fatal), take(20, [21])]))
        expectNil(fault([take(10, [11]), acknowledge(15, 11), take(20, [21])]))
        let returned = [take(10, [11]), acknowledge(15, 11, nil), take(20, [21])]
        expect(fault(returned + [take(5000, [11])]) != nil)
    }

    @Test("what was acknowledged is gone, and nothing else") func done() {
        let end = { (left: [Int], dead: [Int]) in
            [entry(5000, 5010, .range, shown(left)), entry(5000, 5020, .deadLetters, shown(dead))]
        }
        let some = [take(10, [11]), acknowledge(15, 11)]
        expectNil(fault(some + end([21, 12], [13, 14])))
        expect(fault(some + end([21, 12], [13])) != nil)
        expect(fault(some + end([11, 21, 12], [13, 14])) != nil)
        expect(fault(some + [take(5000, [11])]) != nil)
        expect(fault([take(10, [11])] + end([21, 12], [13, 14])) != nil)
        expectNil(
            fault([take(10, [11]), acknowledge(15, 11, nil)] + end([21, 12], [13, 14])))
    }
}
