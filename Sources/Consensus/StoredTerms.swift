import DequeModule
import Primitives

/// The terms of the entries that have left ``RaftLog`` and that the host can still read from its disk, and of the one before them.
struct StoredTerms: Sendable {
    /// The first known index of each term.
    private var starts: Deque<(index: LogIndex, term: Term)> = []
    private var lastIndex = LogIndex.zero

    /// Entries after this one can be read.
    var boundaryIndex: LogIndex? { starts.first?.index }

    /// Indexes must come without gaps. An empty replica is better served by a snapshot, so index 0 is left out.
    mutating func append(_ index: LogIndex, term: Term) {
        if index > .zero, starts.last?.term != term { starts.append((index, term)) }
        lastIndex = index
    }

    mutating func forget(before index: LogIndex) {
        guard index <= lastIndex else { return starts.removeAll() }
        while starts.count > 1, starts[1].index <= index { starts.removeFirst() }
        if let first = starts.first, first.index < index { starts[0].index = index }
    }

    func term(at index: LogIndex) -> Term? {
        index <= lastIndex ? starts.last { $0.index <= index }?.term : nil
    }

    /// See ``RaftLog/lastAgreement(through:term:)``.
    func lastAgreement(through index: LogIndex, term: Term) -> LogIndex? {
        let end = starts.first { $0.term > term }?.index.previous ?? lastIndex
        return boundaryIndex.map { max($0, min(index, end)) }
    }
}
