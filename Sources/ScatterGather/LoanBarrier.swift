import Primitives
import Sessions

/// Finds out when the writes across shards from before its creation have reached their owners. Later loans don't delay it.
struct LoanBarrier: Sendable {
    /// The first report of the newest leader.
    private var first: LoanProgress?
    /// The newest term whose leader has returned the loans of its first report.
    private var passedTerm: Term?

    mutating func add(_ report: LoanProgress) {
        if first.map({ $0.term < report.term }) ?? true { first = report }
        guard let first, first.term == report.term, report.returnedID >= first.lastID else {
            return
        }
        assert(report.term >= passedTerm ?? .zero, "term \(report.term) is outdated")
        passedTerm = report.term
    }

    /// `term` is at least that of the home shard's last acknowledged write. An earlier leader doesn't know its loan.
    func isPassed(in term: Term) -> Bool { passedTerm.map { $0 >= term } ?? false }
}
