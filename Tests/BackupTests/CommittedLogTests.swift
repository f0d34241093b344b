import Expectations
import Primitives
import Testing

@testable import Backup
@testable import Journal

@Suite("The committed log of several replicas") struct CommittedLogTests {
    private typealias Run = (term: UInt64, indexes: ClosedRange<UInt64>)

    private func pages(of logs: [[Run]]) -> [[CommittedLog.Page]] {
        logs.map { log in
            log.map { run in
                CommittedLog.Page(
                    wal: StoredWAL(path: ""),
                    page: LogPage(
                        first: LogIndex(run.indexes.lowerBound),
                        last: LogIndex(run.indexes.upperBound),
                        term: Term(run.term), range: SegmentRange(segment: 1, bytes: 0..<0)))
            }
        }
    }

    private func merge(_ logs: [[Run]], proofs: [(term: UInt64, index: UInt64)]) -> CommittedLog {
        CommittedLog(
            GroupID(1), logs: pages(of: logs),
            proofs: proofs.map { (Term($0.term), LogIndex($0.index)) })
    }

    /// The last entry that is usable from the beginning on.
    private func end(of logs: [[Run]], proof: (term: UInt64, index: UInt64)) -> UInt64 {
        merge(logs, proofs: [proof]).end(after: .zero).rawValue
    }

    @Test("notices replaced entries only if they were committed") func replaced() {
        let logs: [[Run]] = [[(1, 1...4), (1, 5...8)], [(1, 1...5), (2, 6...9)], [(2, 7...9)]]
        #expect(!merge(logs, proofs: [(1, 5), (2, 9)]).hasReplacedEntries)
        let forced = merge(logs, proofs: [(1, 6), (2, 9)])
        #expect(forced.hasReplacedEntries && !forced.splices(pages(of: logs)))
    }

    @Test("notices histories that continued with alternating terms") func spliced() {
        let logs: [[Run]] = [[(1, 1...8), (3, 9...12)], [(1, 1...5), (2, 6...20)]]
        #expect(merge(logs, proofs: [(3, 12), (2, 20)]).splices(pages(of: logs)))
        #expect(!merge(logs, proofs: [(3, 12)]).splices(pages(of: logs)))
    }

    @Test("ends at the proven entry") func tail() {
        expect(end(of: [[(1, 1...5), (2, 6...9)]], proof: (2, 7)), equals: 7)
    }

    @Test("does not bridge a gap with a deposed leader's entries") func deposed() {
        expect(end(of: [[(1, 1...8)], [(2, 9...12)]], proof: (2, 12)), equals: 0)
        expect(end(of: [[(1, 1...8)], [(1, 5...5), (2, 9...12)]], proof: (2, 12)), equals: 5)
    }

    @Test("carries a proof from one replica to the next") func chain() {
        expect(
            end(of: [[(1, 1...3), (2, 4...9)], [(2, 5...6), (3, 7...8)]], proof: (3, 8)), equals: 8)
    }
}
