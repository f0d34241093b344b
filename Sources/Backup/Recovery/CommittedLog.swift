import Journal
import Primitives
import ShardState

/// The entries of one group that are provably committed, merged from all its replicas. There may be gaps.
///
/// A commit mark, a snapshot or a ``QuorumEnd`` proves one entry. By Raft's log matching, that proves the earlier entries of its term on every
/// replica, and whatever precedes a proven entry in the same log.
struct CommittedLog {
    struct Page {
        let wal: StoredWAL
        var page: LogPage
    }

    let group: GroupID
    /// Ascending, without overlaps.
    private let pages: [Page]
    /// Whether a later term has replaced committed entries, as after a forced recovery or a power failure.
    private(set) var hasReplacedEntries = false

    /// - Parameters:
    ///   - group: The group.
    ///   - logs: The pages of each ``HistoryScan/Log``.
    ///   - proofs: Entries that are committed.
    init(_ group: GroupID, logs: [[Page]], proofs: [(term: Term, index: LogIndex)]) {
        self.group = group
        let committed = Self.committedIndexes(logs, proofs)
        var descending: [Page] = []
        let all = logs.joined().sorted {
            ($0.page.term, $0.page.last) > ($1.page.term, $1.page.last)
        }
        var firstOfLaterTerms: LogIndex?
        // The later term wins where committed entries were replaced.
        for var item in all {
            item.page.last = min(item.page.last, committed[item.page.term] ?? .zero)
            guard item.page.first <= item.page.last else { continue }
            if let next = descending.last {
                if next.page.term > item.page.term { firstOfLaterTerms = next.page.first }
                if let first = firstOfLaterTerms, item.page.last >= first {
                    hasReplacedEntries = true
                }
                item.page.last = min(item.page.last, next.page.first.previous)
            }
            if item.page.first <= item.page.last { descending.append(item) }
        }
        pages = descending.reversed()
    }

    /// The last entry that follows `index` without a gap; `index` itself if there is none.
    func end(after index: LogIndex) -> LogIndex {
        var end = index
        for item in pages[position(of: index.next)...] {
            guard item.page.first <= end.next else { break }
            end = item.page.last
        }
        return end
    }

    /// Whether an entry follows another one here than in its own log, because two histories continued with alternating terms.
    func splices(_ logs: [[Page]]) -> Bool {
        logs.contains { log in
            zip(log, log.dropFirst()).contains { before, after in
                let (last, first) = (before.page.last, after.page.first)
                return last.next == first && term(at: first) == after.page.term
                    && (term(at: last) ?? before.page.term) != before.page.term
            }
        }
    }

    private func term(at index: LogIndex) -> Term? {
        pages[position(of: index)...].first.flatMap { $0.page.first <= index ? $0.page.term : nil }
    }

    func isReplaced(_ snapshot: SnapshotMetadata) -> Bool {
        term(at: snapshot.index).map { $0 > snapshot.term } ?? false
    }

    /// Reads entries, which must have no gap, a page at a time.
    func read(after start: LogIndex, through end: LogIndex, _ body: ([LogEntry]) throws -> Void)
        throws
    {
        guard start < end else { return }
        for var item in pages[position(of: start.next)...position(of: end)] {
            item.page.first = max(item.page.first, start.next)
            item.page.last = min(item.page.last, end)
            try body(try item.wal.entries(of: group, in: item.page))
        }
    }

    func entry(at index: LogIndex) throws -> LogEntry? {
        guard var item = pages[position(of: index)...].first, item.page.first <= index else {
            return nil
        }
        (item.page.first, item.page.last) = (index, index)
        return try item.wal.entries(of: group, in: item.page).first
    }

    /// The first grant for the script that waits in an entry.
    func grant(for index: LogIndex) throws -> ScriptGrant? {
        var next = index.next
        while let entry = try entry(at: next) {
            if let grant = EntryPayload.grant(by: entry), grant.index == index { return grant }
            next = next.next
        }
        return nil
    }

    /// The last index in `range` that was logged no later than `time`, or else the first.
    func lastIndex(until time: Int64, by clock: WallClock, in range: ClosedRange<LogIndex>) throws
        -> LogIndex
    {
        var (low, high) = (range.lowerBound, range.upperBound)
        while low < high {
            let middle = low + (high - low + 1) / 2
            if let entry = try entry(at: middle), clock.time(of: entry) <= time {
                low = middle
            } else {
                high = middle.previous
            }
        }
        return low
    }

    /// The first page that ends at `index` or later.
    private func position(of index: LogIndex) -> Int {
        pages.partitionPoint { $0.page.last < index }
    }

    /// The highest committed index of each term.
    private static func committedIndexes(
        _ logs: [[Page]], _ proofs: [(term: Term, index: LogIndex)]
    ) -> [Term: LogIndex] {
        var committed = Dictionary(proofs.map { ($0.term, $0.index) }) { max($0, $1) }
        while true {
            let before = committed
            for log in logs {
                let proven = log.filter { $0.page.first <= committed[$0.page.term] ?? .zero }
                guard let term = proven.map(\.page.term).max() else { continue }
                for page in log.map(\.page) where page.term < term {
                    committed[page.term] = max(page.last, committed[page.term] ?? .zero)
                }
            }
            if committed == before { return committed }
        }
    }
}
