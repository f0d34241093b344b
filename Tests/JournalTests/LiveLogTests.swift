import Expectations
import Primitives
import Testing

@testable import Journal

@Suite("The entries that a journal can copy forward") struct LiveLogTests {
    private func entry(_ index: UInt64, byteCount: Int) -> LogEntry {
        LogEntry(
            term: Term(1), index: LogIndex(index), kind: .command, stamp: 0,
            payload: [UInt8](repeating: 1, count: byteCount))
    }

    private func carried(_ log: LiveLog, from segment: UInt64) -> [UInt64] {
        var (log, budget) = (log, Int.max)
        return log.carry(from: segment, to: 9, budget: &budget).map(\.index.rawValue)
    }

    @Test("are the newest ones, as far as there is room") func newest() {
        var log = LiveLog(heldByteCount: 1000)
        for index: UInt64 in 1...3 { log.append(entry(index, byteCount: 100), segment: 1) }
        for index: UInt64 in 4...6 { log.append(entry(index, byteCount: 100), segment: 2) }
        expect(carried(log, from: 1), equals: [1, 2, 3])
        expect(carried(log, from: 2), equals: [4, 5, 6])
        for index: UInt64 in 7...8 { log.append(entry(index, byteCount: 100), segment: 2) }
        expect(log.isPinning(1) && carried(log, from: 1) == [])
        expect(!log.isPinning(2) && carried(log, from: 2) == [4, 5, 6, 7, 8])
    }

    @Test("of a run that was too long are what a snapshot has left of it") func compacted() {
        var log = LiveLog(heldByteCount: 1000)
        for index: UInt64 in 1...100 { log.append(entry(index, byteCount: 100), segment: 1) }
        expect(log.isPinning(1) && carried(log, from: 1) == [])
        log.apply(.compact(through: LogIndex(97)), segment: 2)
        expect(!log.isPinning(1) && carried(log, from: 1) == [98, 99, 100])
    }
}
