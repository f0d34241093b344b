import DequeModule
import Primitives

/// The part of a group's log that is in memory: the entries after the boundary. Of the boundary entry
/// itself only index, term and stamp are known.
struct RaftLog: Sendable {
    /// The last entry that is no longer held; 0 when none was dropped.
    private(set) var boundaryIndex: LogIndex
    private var boundaryTerm: Term
    private var boundaryStamp: Int64
    private var recoveredCount: Int
    private var entries: Deque<LogEntry>
    /// Recovered entries whose payloads may still be on disk only. They can be neither sent nor applied. It only shrinks, and an
    /// empty range is at 0.
    private(set) var unloaded = LogIndex.zero..<LogIndex.zero

    init(
        boundaryIndex: LogIndex, term: Term, stamp: Int64, entries: [LogEntry],
        unloadedCount: Int = 0
    ) {
        if unloadedCount > 0 { unloaded = boundaryIndex.next..<boundaryIndex.next + unloadedCount }
        self.boundaryIndex = boundaryIndex
        boundaryTerm = term
        boundaryStamp = stamp
        self.entries = Deque(entries)
        recoveredCount = entries.count
        for (offset, entry) in entries.enumerated() {
            precondition(
                entry.index == boundaryIndex + (offset + 1),
                "entry \(entry.index) in place \(offset) after \(boundaryIndex)")
        }
    }

    var firstIndex: LogIndex { boundaryIndex.next }
    var lastIndex: LogIndex { boundaryIndex + entries.count }
    var lastTerm: Term { entries.isEmpty ? boundaryTerm : entries[entries.count - 1].term }
    var lastStamp: Int64 { entries.isEmpty ? boundaryStamp : entries[entries.count - 1].stamp }

    func term(at index: LogIndex) -> Term? {
        if index == boundaryIndex { return boundaryTerm }
        return position(of: index).map { entries[$0].term }
    }

    func stamp(at index: LogIndex) -> Int64? {
        if index == boundaryIndex { return boundaryStamp }
        return entry(at: index)?.stamp
    }

    func entry(at index: LogIndex) -> LogEntry? { position(of: index).map { entries[$0] } }

    /// See ``LogEntry/byteCount``; 0 for one that isn't held.
    func byteCount(at index: LogIndex) -> Int {
        position(of: index).map { entries[$0].byteCount } ?? 0
    }

    private func position(of index: LogIndex) -> Int? {
        let position = index - boundaryIndex - 1
        return position >= 0 && position < entries.count ? position : nil
    }

    mutating func append(_ entry: LogEntry) {
        precondition(
            entry.index == lastIndex.next && entry.term >= lastTerm,
            "entry \(entry.index) of term \(entry.term) after \(lastIndex) of \(lastTerm)")
        entries.append(entry)
    }

    /// Drops the entries after `index`.
    mutating func truncate(after index: LogIndex) {
        precondition(index >= boundaryIndex, "truncation after \(index) before \(boundaryIndex)")
        entries.removeLast(max(0, lastIndex - index))
        narrowUnloaded(from: firstIndex)
    }

    /// Gives the first ``unloaded`` entry its payload.
    mutating func load(_ payload: SharedBytes) {
        entries[unloaded.lowerBound - firstIndex].payload = payload
        narrowUnloaded(from: unloaded.lowerBound.next)
    }

    private mutating func narrowUnloaded(from first: LogIndex) {
        unloaded = unloaded.clamped(to: first..<lastIndex.next)
        if unloaded.isEmpty { unloaded = .zero ..< .zero }
    }

    /// Drops the entries up to and with `index` from memory.
    ///
    /// - Complexity: O(entries dropped).
    mutating func forget(through index: LogIndex) {
        guard index > boundaryIndex, let entry = entry(at: index) else { return }
        entries.removeFirst(index - boundaryIndex)
        boundaryIndex = index
        boundaryTerm = entry.term
        boundaryStamp = entry.stamp
        narrowUnloaded(from: firstIndex)
        // A recovered log may have had far more entries than the cache ever will.
        if recoveredCount > 16 * entries.count {
            (entries, recoveredCount) = (Deque(Array(entries)), 0)
        }
    }

    /// Replaces everything by a snapshot's last entry.
    mutating func reset(to snapshot: SnapshotMetadata) {
        entries.removeAll()
        boundaryIndex = snapshot.index
        boundaryTerm = snapshot.term
        boundaryStamp = snapshot.stamp
        narrowUnloaded(from: firstIndex)
    }

    /// The entries from `index` on, up to `byteCount` bytes of them, but at least one if there is one.
    func entries(from index: LogIndex, byteCount limit: Int) -> [LogEntry] {
        let start = index - boundaryIndex - 1
        precondition(start >= 0, "entries from \(index), held from \(firstIndex)")
        var byteCount = 0
        var end = start
        precondition(!unloaded.contains(index), "entry \(index) is not loaded")
        let available =
            index < unloaded.lowerBound ? unloaded.lowerBound - firstIndex : entries.count
        while end < available {
            byteCount += entries[end].byteCount
            if byteCount > limit, end > start { break }
            end += 1
        }
        return start < end ? Array(entries[start..<end]) : []
    }

    /// The last entry at or before `index` whose term is at most `term`: nothing after it can be in
    /// a log that has `term` at `index`.
    ///
    /// - Complexity: O(log entries).
    func lastAgreement(through index: LogIndex, term: Term) -> (index: LogIndex, term: Term) {
        var low = 0
        var high = max(0, min(index, lastIndex) - boundaryIndex)
        while low < high {
            let middle = (low + high) / 2
            if entries[middle].term <= term { low = middle + 1 } else { high = middle }
        }
        guard low > 0 else { return (boundaryIndex, boundaryTerm) }
        return (boundaryIndex + low, entries[low - 1].term)
    }
}
