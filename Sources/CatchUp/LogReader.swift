import DequeModule
import Journal
import Primitives

/// Reads entries back from the WAL for followers that have fallen behind the entry cache, one page per follower at a time.
package struct LogReader: Sendable {
    package struct Need: Sendable {
        package let group: GroupID
        package let follower: ReplicaID
        /// All of them are durable.
        package let indexes: ClosedRange<LogIndex>

        package init(group: GroupID, follower: ReplicaID, indexes: ClosedRange<LogIndex>) {
            self.group = group
            self.follower = follower
            self.indexes = indexes
        }
    }

    package enum Outcome {
        case entries([LogEntry])
        /// The segment was released during the read. Raft asks again.
        case outdated
        case corrupt(LogPage)
    }

    private static let concurrentReadCount = 4

    private var waiting = Deque<Need>()
    /// In the order of completion.
    private var reading = Deque<(need: Need, page: LogPage)>()

    package init() {}

    package mutating func add(_ need: Need) {
        func isSame(_ other: Need) -> Bool {
            other.group == need.group && other.follower == need.follower
        }
        guard !waiting.contains(where: isSame), !reading.contains(where: { isSame($0.need) }) else {
            return
        }
        waiting.append(need)
    }

    /// The next read that may begin.
    package mutating func nextRead(in wal: borrowing WriteAheadLog) -> SegmentRange? {
        while reading.count < Self.concurrentReadCount, let need = waiting.popFirst() {
            let first = need.indexes.lowerBound
            guard var page = wal.page(of: need.group, holding: first) else { continue }
            (page.first, page.last) = (first, min(page.last, need.indexes.upperBound))
            reading.append((need, page))
            return page.range
        }
        return nil
    }

    /// Ends the oldest read.
    package mutating func finishRead(_ bytes: [UInt8]?, in wal: borrowing WriteAheadLog) -> (
        Need, Outcome
    ) {
        let (need, page) = reading.removeFirst()
        if let bytes, let entries = page.entries(of: need.group, in: bytes) {
            return (need, .entries(entries))
        }
        let segment = wal.page(of: need.group, holding: page.first)?.range.segment
        return (need, segment == page.range.segment ? .corrupt(page) : .outdated)
    }
}
