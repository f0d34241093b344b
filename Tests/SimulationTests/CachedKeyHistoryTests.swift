import Expectations
import Simulation
import Testing

@testable import Workloads

@Suite struct CachedKeyHistoryTests {
    private typealias Attempt = CachedKeyHistory.Attempt
    private let absent = CachedKeyHistory.absent

    private func write(_ version: Int, at time: UInt64) -> Attempt {
        Attempt(sent: time, answered: time + 5, written: version)
    }

    private func read(_ version: Int, at time: UInt64) -> Attempt {
        Attempt(sent: time, answered: time + 5, found: version)
    }

    private func fault(_ attempts: Attempt..., mustStay: Bool = false) -> String? {
        CachedKeyHistory(mustStay: mustStay, attempts: attempts).fault()
    }

    @Test("a key may vanish unless it must stay")
    func vanishes() {
        expectNil(fault(write(1, at: 0), read(absent, at: 10)))
        expect(fault(write(1, at: 0), read(absent, at: 10), mustStay: true) != nil)
        expectNil(fault(write(1, at: 0), read(absent, at: 3), mustStay: true))
    }

    @Test("a value doesn't come back once it was replaced or missed")
    func comesBack() {
        expect(fault(write(1, at: 0), write(2, at: 10), read(1, at: 20)) != nil)
        expect(fault(write(1, at: 0), read(absent, at: 10), read(1, at: 20)) != nil)
        expectNil(fault(write(1, at: 0), write(2, at: 3), read(1, at: 20)))
    }

    @Test("a write without a reply is done at any later time, but only once")
    func unanswered() {
        let lost = Attempt(sent: 0, written: 1)
        expectNil(fault(lost, write(2, at: 10), read(1, at: 20)))
        expect(fault(lost, read(1, at: 10), read(absent, at: 20), read(1, at: 30)) != nil)
    }

    @Test("a refused write is never read")
    func refused() {
        expect(fault(Attempt(sent: 0), read(1, at: 10)) != nil)
    }

    @Test("what a power cut may undo proves nothing")
    func allowedLoss() {
        let history = CachedKeyHistory(
            mustStay: true, attempts: [write(1, at: 0), write(2, at: 10), read(1, at: 30)])
        expectNil(history.fault(allowedLosses: [8...20]))
    }
}
