import Expectations
import Testing

@testable import Simulation
@testable import Workloads

private let bound = ExpiryBound(partsPerMillion: 10_000, slackMilliseconds: 5)

/// Times are milliseconds, and the shard clock shows them exactly.
private func entry(
    _ invoked: Int, _ operation: DelayedOperation, _ reply: Reply?
) -> HistoryEntry {
    HistoryEntry(
        client: 0, operation: .delayed(operation), invoked: .milliseconds(invoked),
        returned: reply == nil ? HistoryEntry.openEnd : .milliseconds(invoked + 1), reply: reply)
}

private func id(_ time: Int) -> EntryID {
    EntryID(milliseconds: UInt64(time), sequence: 0)
}

/// Has an entry come again with this period, the first time at `next`.
private func every(_ invoked: Int, _ period: Int, next: Int? = nil) -> HistoryEntry {
    entry(invoked, .every(period: period), next.map { .bulk(id($0).text) } ?? .null)
}

private func shown(_ times: [Int], _ period: Int) -> Reply {
    .array(
        times.map { time in
            let value = DelayedOperation.value(ofPeriod: period)
            return .array([.bulk(id(time).text), .array([.bulk(.ascii("v")), .bulk(value)])])
        })
}

private func range(_ invoked: Int, _ times: [Int], period: Int = 800) -> HistoryEntry {
    entry(invoked, .range, shown(times, period))
}

private func scheduled(_ invoked: Int, _ times: [Int], period: Int = 800) -> HistoryEntry {
    entry(invoked, .scheduled, shown(times, period))
}

/// Entries come at 200, 1000, 1800 and so on; those with the other period at 325, 1625 and 2925.
@Suite struct RecurrenceHistoryTests {
    private func fault(_ history: [HistoryEntry]) -> String? {
        let clock = entry(
            10, .add(value: .ascii("1"), milliseconds: 9_000), .bulk(id(9_010).text))
        return RecurrenceHistory([clock, every(20, 800, next: 200)] + history, bound).fault
    }

    @Test("an entry comes at each multiple of its period, once and not too early") func multiples()
    {
        expectNil(fault([range(150, []), scheduled(160, [200]), range(1_010, [200, 1_000])]))
        expectNil(fault([every(300, 800, next: 1_000), range(1_010, [200, 1_000])]))
        expect(fault([range(1_010, [200, 1_001])]) != nil)
        expect(fault([range(950, [200, 1_000])]) != nil)
        expect(fault([range(1_010, [200, 1_000, 1_000])]) != nil)
        expect(fault([range(1_010, [1_000])]) != nil)
    }

    @Test("only after an outage is one left out") func outages() {
        let late = range(4_250, [200, 3_400, 4_200])
        expectNil(fault([late]))
        expectNil(fault([range(3_600, [200]), late]))
        // What is due for less than a second still comes.
        expect(fault([range(3_500, [200]), late]) != nil)
        // Somebody may have stopped it meanwhile.
        let stop = entry(1_100, .every(period: 0), nil)
        expectNil(fault([range(1_000, [200]), stop, late]))
    }

    @Test("what was stopped comes no more, unless it was due") func stopped() {
        let stop = every(900, 0)
        expectNil(fault([stop, scheduled(910, []), range(2_000, [200])]))
        expect(fault([stop, range(2_000, [200, 1_000])]) != nil)
        expect(fault([stop, scheduled(910, [1_000])]) != nil)
        expectNil(fault([every(999, 0), range(2_000, [200, 1_000])]))
        expectNil(fault([entry(900, .every(period: 0), nil), range(2_000, [200, 1_000])]))
        expectNil(fault([stop, every(950, 800, next: 1_000), range(2_000, [200, 1_000])]))
    }

    @Test("one is to come next as long as nobody stops it") func next() {
        expect(fault([scheduled(300, [])]) != nil)
        expect(fault([scheduled(300, [1_000, 1_800])]) != nil)
        expectNil(fault([entry(250, .every(period: 0), nil), scheduled(300, [])]))
        let other = every(250, 1_300, next: 325)
        expectNil(fault([other, scheduled(300, [325], period: 1_300)]))
        expect(fault([other, scheduled(300, [1_000])]) != nil)
    }

    @Test("a reply that contradicts itself is wrong") func replies() {
        expect(fault([every(300, 800)]) != nil)
        expect(fault([every(300, 800, next: 1_100)]) != nil)
        expect(fault([every(300, 0, next: 1_000)]) != nil)
    }
}
