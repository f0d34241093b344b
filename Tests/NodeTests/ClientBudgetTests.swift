import Expectations
import Primitives
import Testing

@testable import Sessions
@testable import ShardState

private func at(_ milliseconds: Int) -> Instant { .zero.advanced(milliseconds: milliseconds) }

@Suite("The budget of client buffers") struct ClientBudgetTests {
    private typealias Use = ClientBudget.Use

    /// A budget of 100,000 bytes with these clients. Each was recorded a millisecond after the last.
    private func makeBudget(_ uses: [Use], sparesLargest: Bool = false) -> ClientBudget {
        var budget = ClientBudget()
        budget.setLimit(100_000, sparesLargest: sparesLargest)
        for index in uses.indices {
            budget.record(uses[index], of: SessionIndex(index))
            budget.review(now: at(index))
        }
        return budget
    }

    private func unread(_ byteCount: Int, delivered: Int = 0) -> Use {
        Use(replyByteCount: byteCount, deliveredByteCount: delivered, isOutputUnread: true)
    }

    private func closed(_ budget: ClientBudget, after milliseconds: Int, favoring: Int? = nil)
        -> [Int]
    {
        var budget = budget
        return budget.takeStalled(
            now: at(milliseconds), mayHoldJob: { $0.rawValue == favoring }, release: { _ in 0 }
        )
        .map(\.index.rawValue)
    }

    @Test("holds only the direction that has more than half of it") func directions() {
        let writers = makeBudget([Use(requestByteCount: 80_000), unread(30_000)])
        expect(writers.holdsRequests && !writers.holdsReplies)
        var readers = makeBudget([Use(requestByteCount: 30_000), unread(80_000)])
        expect(readers.holdsReplies && !readers.holdsRequests)
        readers.record(unread(70_000), of: SessionIndex(1))
        expect(!readers.isExceeded)
    }

    @Test("doesn't count small clients, nor the largest if it is automatic") func exemptions() {
        expect(!makeBudget(Array(repeating: unread(16 << 10), count: 50)).isExceeded)
        expect(!makeBudget([unread(1 << 30), unread(100_000)], sparesLargest: true).isExceeded)
        expect(makeBudget([unread(1 << 30), unread(100_001)], sparesLargest: true).holdsReplies)
    }

    @Test("admits held requests in turn, and the next when one falls silent") func admission() {
        var budget = makeBudget([])
        for index in 0..<3 {
            budget.record(Use(requestByteCount: 40_000, isHeld: true), of: SessionIndex(index))
        }
        func held(after milliseconds: Int) -> [Int] {
            budget.review(now: at(milliseconds))
            return (0..<3).filter { budget.holdsInput(of: SessionIndex($0)) }
        }
        expect(held(after: 5), equals: [1, 2])
        expect(held(after: 24), equals: [1, 2])
        expect(held(after: 25), equals: [2])
        // The admitted ones now have more than half of the budget.
        expect(held(after: 1000), equals: [2])
    }

    @Test("admits no more requests than half of it can hold as they grow") func promises() {
        var budget = makeBudget([])
        budget.setLimit(1_600_000, sparesLargest: false)
        for index in 0..<100 {
            budget.record(
                Use(requestByteCount: 20_000, isHeld: true, awaitedByteCount: 9_000_000),
                of: SessionIndex(index))
        }
        var admitted: [Int] { (0..<100).filter { !budget.holdsInput(of: SessionIndex($0)) } }
        for step in 0..<15 {
            // They send too seldom to count as arriving, but keep their promises.
            for index in admitted {
                budget.record(
                    Use(requestByteCount: 20_000, receivedByteCount: step, isInputAwaited: true),
                    of: SessionIndex(index))
            }
            for offset in [0, 25] { budget.review(now: at(50 * step + offset)) }
        }
        // Each counts with its bytes and a sixteenth of the budget, until it falls silent.
        expect(admitted.count, equals: 7)
        for step in 0..<3 { budget.review(now: at(800 + 25 * step)) }
        expect(admitted.count, equals: 10)
    }

    @Test("borrows free memory only if it is automatic") func borrowing() {
        var budget = makeBudget([unread(1 << 20), unread(150_000)], sparesLargest: true)
        for (free, isExceeded) in [(50_000, false), (49_999, true), (-1, true), (.max, false)] {
            budget.borrow(freeByteCount: free, upTo: 200_000)
            expect(budget.isExceeded, equals: isExceeded)
        }
        var explicit = makeBudget([unread(150_000)])
        explicit.borrow(freeByteCount: .max, upTo: 200_000)
        expect(explicit.isExceeded)
    }

    @Test("admits the smallest and the newest held request too, once the line is long")
    func longLine() {
        var budget = makeBudget([])
        for index in 0..<9 {
            let awaited = index == 4 || index == 6 ? 20_000 : 90_000
            budget.record(
                Use(requestByteCount: 17_000, isHeld: true, awaitedByteCount: awaited),
                of: SessionIndex(index))
        }
        for milliseconds in [0, 1000, 1025] { budget.review(now: at(milliseconds)) }
        expect((0..<9).filter { !budget.holdsInput(of: SessionIndex($0)) }, equals: [0, 6, 8])
    }

    @Test("closes the longest stalled clients, and no more than it must") func stalls() {
        var budget = makeBudget(Array(repeating: unread(34_000), count: 3))
        expect(closed(budget, after: 1500), equals: [])
        expect(closed(budget, after: 2100), equals: [0])
        expect(closed(budget, after: 2100, favoring: 0), equals: [1])
        budget.record(unread(34_000, delivered: 1), of: SessionIndex(0))
        budget.record(unread(34_000), of: SessionIndex(1))
        budget.review(now: at(2000))
        expect(closed(budget, after: 2100), equals: [1])
    }

    @Test("has less patience with a subscriber that falls behind, and none is lost in a long turn")
    func messages() {
        var subscriber = unread(100_000)
        var budget = makeBudget([subscriber])
        (subscriber.replyByteCount, subscriber.pushByteCount) = (200_000, 200_000)
        budget.record(subscriber, of: SessionIndex(0))
        expect(closed(budget, after: 249), equals: [])
        expect(closed(budget, after: 250), equals: [0])
        subscriber.deliveredByteCount = 1
        budget.record(subscriber, of: SessionIndex(0))
        subscriber.pushByteCount += 1
        budget.record(subscriber, of: SessionIndex(0))
        budget.review(now: at(900))
        expect(closed(budget, after: 900), equals: [])
    }

    @Test("doesn't regain its patience with a subscriber that takes a little of its messages")
    func trickle() {
        var subscriber = unread(100_000)
        var budget = makeBudget([subscriber])
        (subscriber.replyByteCount, subscriber.pushByteCount) = (200_000, 200_000)
        budget.record(subscriber, of: SessionIndex(0))
        subscriber.deliveredByteCount = 1
        budget.record(subscriber, of: SessionIndex(0))
        budget.review(now: at(100))
        expect(closed(budget, after: 349), equals: [])
        expect(closed(budget, after: 350), equals: [0])
    }

    @Test("leaves messages only the room that other buffers don't take, but a quarter at least")
    func roomForMessages() {
        var subscriber = unread(50_000)
        subscriber.pushByteCount = 50_000
        let budget = makeBudget([subscriber, unread(900_000)])
        expect(closed(budget, after: 249), equals: [])
        expect(closed(budget, after: 250), equals: [0])
        subscriber.pushByteCount = 25_000
        expect(closed(makeBudget([subscriber, unread(900_000)]), after: 1999), equals: [])
    }

    @Test("counts a shared message once, until its last holder is gone") func sharedMessages() {
        let bytes = [UInt8](repeating: 0, count: 60_000)
        let messages = (0..<2).map { _ in SharedMessage(copying: bytes.span) }
        var (budget, outputs) = (makeBudget([]), Array(repeating: OutputChunks(), count: 6))
        for index in outputs.indices {
            budget.addDuplicates(outputs[index].append(messages[index / 3]))
            budget.addDuplicates(outputs[index].setCounted(true))
            budget.record(unread(60_000), of: SessionIndex(index))
            budget.review(now: at(index))
            expect(budget.isExceeded, equals: index >= 3)
        }
        let closed = budget.takeStalled(
            now: at(3000), mayHoldJob: { _ in false },
            release: { outputs[$0.rawValue].setCounted(false) })
        expect(closed.map(\.index.rawValue), equals: [0, 1, 2])
        for index in outputs.indices { budget.addDuplicates(outputs[index].removeFirst()) }
        expect(budget.duplicateByteCount, equals: 0)
    }

    @Test("takes up to seven eighths of a cache, and at most twice what the clients use")
    func caches() {
        let allowances = [0, 50_000, 100_000, 900_000].map {
            makeBudget([unread($0)]).allowance(forCacheOf: 8000)
        }
        expect(allowances, equals: [8000, 4500, 1000, 1000])
        expect(makeBudget([unread(200_000)]).allowance(forCacheOf: 800_000), equals: 400_000)
    }

    @Test("has its usual patience with readers, and closes no writer that it holds")
    func patience() {
        expect(closed(makeBudget([unread(900_000)]), after: 1999), equals: [])
        let writers = makeBudget([
            Use(requestByteCount: 200_000, isHeld: true),
            Use(requestByteCount: 200_000, isInputAwaited: true), unread(20_000),
        ])
        expect(closed(writers, after: 2000), equals: [])
        expect(closed(writers, after: 9000), equals: [1])
    }

    @Test("closes a pipeline that waits in line only once it has had its turn") func line() {
        var pipeline = unread(20_000)
        (pipeline.requestByteCount, pipeline.isHeld) = (60_000, true)
        var budget = makeBudget([pipeline, pipeline])
        expect(closed(budget, after: 60_000), equals: [0])
        budget.record(Use(), of: SessionIndex(0))
        budget.record(Use(requestByteCount: 60_000), of: SessionIndex(2))
        budget.review(now: at(60_000))
        pipeline.isHeld = false
        budget.record(pipeline, of: SessionIndex(1))
        expect(closed(budget, after: 61_999), equals: [])
        expect(closed(budget, after: 62_000), equals: [1])
    }

    @Test("renews its hold on leaders' replies, and releases it once") func asking() {
        var holds = ReplyHolds()
        let requests = [
            (0, false), (1, true), (100, true), (101, true), (102, false), (900, false),
        ]
        let told = requests.filter { holds.update(wantsHold: $0.1, now: at($0.0)) }
        expect(told.map(\.0), equals: [1, 101, 102])
        expect(holds.isIdle)
    }

    @Test("a leader holds replies until the release, or a second after the last renewal")
    func holding() {
        var holds = ReplyHolds()
        let origins = (0..<3).map { ForwardOrigin.Key(node: NodeID(1), loop: $0) }
        for origin in origins { holds.receive(isHeld: true, from: origin, now: at(0)) }
        holds.receive(isHeld: false, from: origins[0], now: at(1))
        holds.receive(isHeld: true, from: origins[2], now: at(1))
        expect(origins.map(holds.isHeld), equals: [false, true, true])
        expect(!holds.update(wantsHold: false, now: at(1000)))
        expect(origins.map(holds.isHeld), equals: [false, false, true])
    }
}
