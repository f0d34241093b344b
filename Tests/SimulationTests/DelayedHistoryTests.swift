import Expectations
import Simulation
import Testing

@testable import Workloads

private let bound = ExpiryBound(partsPerMillion: 10_000, slackMilliseconds: 5)

/// Times are milliseconds.
private func entry(
    _ invoked: Int, _ returned: Int, _ operation: DelayedOperation, _ reply: Reply
) -> HistoryEntry {
    HistoryEntry(
        client: 0, operation: .delayed(operation), invoked: .milliseconds(invoked),
        returned: .milliseconds(returned), reply: reply)
}

private func id(_ number: Int) -> EntryID {
    EntryID(milliseconds: UInt64(number), sequence: 0)
}

/// An `XADD` of the entry with this number, which is its value too.
private func add(_ invoked: Int, _ number: Int, delay: Int? = nil) -> HistoryEntry {
    entry(
        invoked, invoked + 1, .add(value: .ascii("\(number)"), milliseconds: delay),
        .bulk(id(number).text))
}

private func shown(_ numbers: [Int]) -> Reply {
    .array(
        numbers.map {
            .array([.bulk(id($0).text), .array([.bulk(.ascii("v")), .bulk(.ascii("\($0)"))])])
        })
}

private func range(_ invoked: Int, _ numbers: [Int]) -> HistoryEntry {
    entry(invoked, invoked + 1, .range, shown(numbers))
}

private func scheduled(_ invoked: Int, _ numbers: [Int]) -> HistoryEntry {
    entry(invoked, invoked + 1, .scheduled, shown(numbers))
}

@Suite struct DelayedHistoryTests {
    private func fault(_ history: [HistoryEntry]) -> String? {
        DelayedHistory.fault(in: history, bound)
    }

    private let added = [add(0, 100, delay: 100), add(10, 10)]

    @Test("an entry comes once, after its time, behind the others") func possible() {
        let history =
            added + [
                scheduled(20, [100]), range(22, [10]), range(150, [10]), scheduled(160, []),
                range(170, [10, 100]),
            ]
        expectNil(fault(history))
    }

    @Test("an entry that was removed is gone, even if the reply to its XADD was lost")
    func removed() {
        let unknown = HistoryEntry(
            client: 0, operation: .delayed(.add(value: .ascii("20"), milliseconds: nil)),
            invoked: .milliseconds(20))
        let seen = added + [unknown, range(30, [10, 20])]
        let removal = entry(40, 41, .cancel(id(20)), .integer(1))
        expectNil(fault(seen + [removal, range(50, [10])]))
        expect(fault(seen + [range(50, [10])]) != nil)
    }

    @Test("what no such stream shows is found") func impossible() {
        for (wrong, text) in [
            ([range(50, [10, 100])], "too early"), ([range(200, [100, 10])], "without order"),
            ([scheduled(20, []), range(200, [10])], "is lost"),
            ([range(200, [100]), range(210, [10, 100])], "in front of others"),
            ([range(200, [10, 100]), scheduled(210, [100])], "come again"),
            ([range(200, [10, 70])], "never added"),
            (
                [
                    range(200, [10, 100]),
                    entry(210, 260, .read(after: id(10), milliseconds: 40), .null),
                ], "missed"
            ),
        ] {
            expect(fault(added + wrong)?.contains(text), equals: true, "\(text)")
        }
    }
}
