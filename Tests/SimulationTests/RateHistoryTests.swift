import Expectations
import Simulation
import Testing

@testable import Workloads

private let bound = ExpiryBound(partsPerMillion: 5_000, slackMilliseconds: 10)

/// Times are milliseconds.
private func take(
    _ cost: Int, _ invoked: Int, _ returned: Int?, allowed: Bool, wait: Int64 = 500
) -> HistoryEntry {
    let reply: [Int64] = allowed ? [1, 0, 0, 6_000] : [0, 0, wait, 6_000]
    return HistoryEntry(
        client: 0, operation: .rate(RateOperation(cost: cost)), invoked: .milliseconds(invoked),
        returned: returned.map { .milliseconds($0) } ?? HistoryEntry.openEnd,
        reply: returned == nil ? nil : .array(reply.map(Reply.integer)))
}

private func isRight(_ history: [HistoryEntry], bound: ExpiryBound = bound) -> Bool {
    RateHistory(history, expiryBound: bound).violation() == nil
}

/// The limits are 4 in a second and 12 in six.
@Suite("Histories of rate limits") struct RateHistoryTests {
    @Test("more than the maximum in a period is wrong, if it certainly was one period")
    func tooMany() {
        let taken = [take(3, 100, 110, allowed: true), take(1, 500, 510, allowed: true)]
        expect(isRight(taken))
        expect(!isRight(taken + [take(1, 1_000, 1_050, allowed: true)]))
        // It may have been done when the first was free again.
        expect(isRight(taken + [take(1, 1_000, 1_100, allowed: true)]))
        expect(isRight(taken + [take(1, 900, nil, allowed: true)]))
        expect(isRight(taken + [take(1, 900, 910, allowed: false)]))
        let fours = (0..<3).map { take(4, 1_100 * $0, 1_100 * $0 + 5, allowed: true) }
        expect(isRight(fours))
        expect(!isRight(fours + [take(1, 5_000, 5_005, allowed: true)]))
        expect(isRight(fours + [take(1, 6_200, 6_205, allowed: true)]))
    }

    @Test("what is free must be allowed") func free() {
        expect(!isRight([take(1, 100, 110, allowed: false)]))
        let taken = [take(4, 100, 110, allowed: true)]
        expect(isRight(taken + [take(1, 1_050, 1_060, allowed: false)]))
        let late = taken + [take(4, 7_000, 7_010, allowed: false)]
        expect(!isRight(late))
        var stepped = bound
        stepped.unboundAfter = [1]
        expect(isRight(late, bound: stepped))
        // What has no reply may have been done at any time.
        expect(isRight([take(4, 100, nil, allowed: true), take(1, 9_000, 9_010, allowed: false)]))
    }

    @Test("a reply that contradicts itself is wrong") func replies() {
        let taken = [take(4, 100, 110, allowed: true)]
        expect(!isRight(taken + [take(1, 200, 210, allowed: false, wait: 0)]))
        expect(!isRight(taken + [take(1, 200, 210, allowed: false, wait: 7_000)]))
    }
}
