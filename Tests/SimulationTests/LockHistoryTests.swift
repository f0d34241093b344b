import Expectations
import Primitives
import Testing

@testable import Simulation
@testable import Workloads

/// Times are in milliseconds. Owners 1 and 5 can live with one more holder, owners 4 and 8 must be alone.
private func entry(
    _ invoked: Int, _ returned: Int?, _ operation: LockOperation, _ reply: Reply?
) -> HistoryEntry {
    HistoryEntry(
        client: 0, operation: .lock(operation), invoked: .milliseconds(invoked),
        returned: returned.map { .milliseconds($0) } ?? HistoryEntry.openEnd, reply: reply)
}

private func acquire(_ owner: Int, _ invoked: Int, _ returned: Int?, _ token: Int64?)
    -> HistoryEntry
{
    entry(
        invoked, returned, .acquire(owner: owner, milliseconds: 1000, waitMilliseconds: 500),
        token.map { $0 == 0 ? .null : .integer($0) })
}

private func release(_ owner: Int, _ invoked: Int, _ returned: Int?, _ reply: Int64?)
    -> HistoryEntry
{
    entry(invoked, returned, .release(owner: owner), reply.map { .integer($0) })
}

private func fault(_ history: [HistoryEntry]) -> String? {
    LockHistory(history, bound: ExpiryBound(partsPerMillion: 10_000, slackMilliseconds: 5)).fault
}

@Suite struct LockHistoryTests {
    @Test("only as many may hold a lock as each of them allows")
    func crowd() {
        expect(fault([acquire(4, 1, 2, 7), acquire(8, 3, 4, 8)]) != nil)
        expectNil(fault([acquire(1, 1, 2, 7), acquire(5, 3, 4, 8)]))
        expect(fault([acquire(1, 1, 2, 7), acquire(4, 3, 4, 8)]) != nil)
        expect(fault([acquire(1, 1, 2, 7), acquire(5, 3, 4, 8), acquire(9, 5, 6, 9)]) != nil)
    }

    @Test("a lock is free again when it may have been given back, or its time may be over")
    func ends() {
        let first = acquire(4, 1, 2, 7)
        expectNil(fault([first, release(4, 10, nil, nil), acquire(8, 3, 11, 8)]))
        expect(fault([first, release(4, 10, 12, 0), acquire(8, 3, 11, 8)]) != nil)
        expect(fault([first, acquire(8, 500, 985, 8)]) != nil)
        expectNil(fault([first, acquire(8, 500, 990, 8)]))
        let renewal = entry(900, 901, .renew(owner: 4, milliseconds: 1000), .integer(1))
        expect(fault([first, renewal, acquire(8, 500, 990, 8)]) != nil)
    }

    @Test("tokens grow, and are not given twice")
    func tokens() {
        let first = [acquire(4, 1, 2, 7), release(4, 3, 4, 1)]
        expect(fault(first + [acquire(8, 5, 6, 6)]) != nil)
        expect(fault(first + [acquire(8, 5, 6, 7)]) != nil)
        // It may have had its token before.
        expectNil(fault([acquire(8, 0, nil, nil)] + first + [acquire(8, 5, 6, 6)]))
    }

    @Test("a holder is not told that it has lost the lock")
    func replies() {
        let first = acquire(4, 1, 2, 7)
        expect(fault([first, release(4, 10, 12, 0)]) != nil)
        expect(fault([first, acquire(4, 10, 12, 0)]) != nil)
        expect(fault([first, entry(10, 12, .info, .array([]))]) != nil)
        expectNil(fault([first, release(4, 10, 12, 1), release(4, 13, 14, 0)]))
    }
}
