import Expectations
import Testing

@testable import Workloads

/// Connection 0 appends 1 in second 1, and 2 in second 3. Each call takes one second.
@Suite("The checker of appended keys") struct AppendHistoryTests {
    private func call(at second: Int, on connection: Int = 1) -> AppendHistory.Call {
        .init(
            connection: connection, sequence: second, sent: .seconds(second),
            answered: .seconds(second + 1))
    }

    private func accepts(mustStay: Bool = false, _ reads: AppendHistory.Read...) -> Bool {
        let writes: [AppendHistory.Write] = [
            .init(call: call(at: 1, on: 0), id: 1), .init(call: call(at: 3, on: 0), id: 2),
        ]
        return AppendHistory(mustStay: mustStay, writes: writes, reads: reads).fault(
            bound: DeliveryBound(inCalm: 0)) == nil
    }

    @Test("a key loses its writes only if it may vanish", arguments: [[], [2]])
    func vanishing(ids: [Int]) {
        expect(accepts(.init(call: call(at: 5), ids: ids)))
        expect(!accepts(mustStay: true, .init(call: call(at: 5), ids: ids)))
    }

    @Test(
        "stale, reordered, repeated and invented writes are found",
        arguments: [[1], [2, 1], [1, 2, 2], [1, 2, 3]])
    func wrongValue(ids: [Int]) {
        expect(accepts(.init(call: call(at: 5), ids: [1, 2])))
        expect(!accepts(.init(call: call(at: 5), ids: ids)))
    }

    @Test("a vanished value stays gone")
    func resurrection() {
        expect(accepts(.init(call: call(at: 5), ids: [1, 2]), .init(call: call(at: 7), ids: [])))
        expect(!accepts(.init(call: call(at: 5), ids: []), .init(call: call(at: 7), ids: [1, 2])))
    }

    @Test("a read may see a concurrent write, unless its connection sent that later")
    func pipelineOrder() {
        expect(accepts(.init(call: call(at: 2), ids: [1, 2])))
        expect(!accepts(.init(call: call(at: 2, on: 0), ids: [1, 2])))
    }

    @Test("a stale read may miss only recent writes of other connections")
    func staleness() {
        let bounded = AppendHistory.Read.Freshness.bounded(.seconds(2))
        expect(accepts(.init(call: call(at: 5), ids: [1], freshness: bounded)))
        expect(!accepts(.init(call: call(at: 7), ids: [1], freshness: bounded)))
        expect(!accepts(.init(call: call(at: 5, on: 0), ids: [1], freshness: bounded)))
    }

    @Test("a tracked value must be invalidated in time")
    func tracking() {
        expect(accepts(.init(call: call(at: 6), ids: [1], freshness: .cached(node: 0))))
        expect(!accepts(.init(call: call(at: 8), ids: [1], freshness: .cached(node: 0))))
    }
}
