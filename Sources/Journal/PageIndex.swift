import DequeModule
import Primitives

/// Where a group's entries are on disk. Unlike ``LiveLog``, it keeps those that a snapshot covers until their segment is released.
struct PageIndex: Sendable {
    /// By index, without gaps.
    private var pages: Deque<LogPage> = []
    private let pageByteCount: Int

    init(_ settings: WALSettings) { pageByteCount = settings.pageByteCount }

    var firstIndex: LogIndex? { pages.first?.first }

    func page(holding index: LogIndex) -> LogPage? { position(of: index).map { pages[$0] } }

    /// Whether the log can be read from `index` on (0: from wherever it begins), and that takes `segment`.
    func needs(_ segment: UInt64, from index: LogIndex) -> Bool {
        guard let start = index == .zero ? 0 : position(of: index) else { return false }
        return pages[start...].contains { $0.range.segment <= segment }
    }

    mutating func apply(_ change: GroupState.LogChange, in batch: SegmentRange) {
        switch change {
        case .none, .compact: break
        case .append(let entry): append(entry, in: batch)
        case .cut(let last): cut(after: last)
        case .replace: pages.removeAll()
        }
    }

    mutating func append(_ entry: LogEntry, in batch: SegmentRange) {
        cut(after: entry.index.previous)
        guard var page = pages.last, page.term == entry.term, page.range.segment == batch.segment,
            page.range.bytes.lowerBound <= batch.bytes.lowerBound,
            page.range.bytes.upperBound == batch.bytes.upperBound
                || batch.bytes.upperBound - page.range.bytes.lowerBound <= pageByteCount
        else {
            return pages.append(
                LogPage(first: entry.index, last: entry.index, term: entry.term, range: batch))
        }
        page.last = entry.index
        page.range.bytes = page.range.bytes.lowerBound..<batch.bytes.upperBound
        pages[pages.count - 1] = page
    }

    /// An entry was copied forward. The rest of its page always goes into the same batch.
    mutating func move(_ index: LogIndex, to batch: SegmentRange) {
        guard let position = position(of: index), pages[position].range != batch else { return }
        var moved = pages[position]
        (moved.first, moved.range) = (index, batch)
        guard pages[position].first < index else { return pages[position] = moved }
        pages[position].last = index.previous
        pages.insert(moved, at: position + 1)
    }

    mutating func release(_ segment: UInt64) {
        guard let last = pages.lastIndex(where: { $0.range.segment == segment }) else { return }
        pages.removeFirst(last + 1)
    }

    private mutating func cut(after last: LogIndex) {
        while let page = pages.last, page.last > last {
            if page.first > last { pages.removeLast() } else { pages[pages.count - 1].last = last }
        }
    }

    private func position(of index: LogIndex) -> Int? {
        var (low, high) = (0, pages.count)
        while low < high {
            let middle = (low + high) / 2
            if pages[middle].last < index { low = middle + 1 } else { high = middle }
        }
        return low < pages.count && pages[low].first <= index ? low : nil
    }
}
