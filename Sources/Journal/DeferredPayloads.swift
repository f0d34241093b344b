import DequeModule
package import Primitives

/// Where the payloads of a group's oldest recovered entries are. Recovery leaves them on disk, so that a long log need not fit into
/// memory. Unlike a ``LogPage``, a read covers no records of other groups, so replaying many groups reads each byte once.
package struct DeferredPayloads: Equatable, Sendable {
    struct Location: Equatable, Sendable {
        var segment: UInt64
        var offset: Int
        let byteCount: UInt32
        let checksum: UInt32

        var bytes: Range<Int> { offset..<offset + Int(byteCount) }
    }

    /// The payloads of consecutive entries in one segment.
    package struct Read: Sendable {
        package let first: LogIndex
        fileprivate let locations: [Location]

        package var file: WALFile { .segment(locations[0].segment) }
        package var request: SnapshotRequest { .load(file, ranges: locations.map(\.bytes)) }

        /// `nil` unless `bytes` are what recovery has seen.
        package func payloads(in bytes: [UInt8]) -> [SharedBytes]? {
            var arena = ByteArena()
            var start = 0
            var payloads: [SharedBytes] = []
            for location in locations {
                let end = start + Int(location.byteCount)
                guard end <= bytes.count,
                    crc32c(bytes.span.extracting(start..<end)) == location.checksum
                else { return nil }
                payloads.append(arena.keep(bytes.span.extracting(start..<end)))
                start = end
            }
            return payloads
        }
    }

    private var first: LogIndex
    private var locations: Deque<Location>
    package private(set) var byteCount: Int

    init(first: LogIndex, locations: some Sequence<Location>) {
        (self.first, self.locations) = (first, Deque(locations))
        byteCount = self.locations.reduce(0) { $0 + Int($1.byteCount) }
    }

    package var indexes: Range<LogIndex> { first..<first + locations.count }

    /// Forgets the entries outside `kept`.
    package mutating func narrow(to kept: Range<LogIndex>) {
        while !kept.contains(first), let dropped = locations.popFirst() {
            (first, byteCount) = (first.next, byteCount - Int(dropped.byteCount))
        }
        while indexes.upperBound > kept.upperBound, let dropped = locations.popLast() {
            byteCount -= Int(dropped.byteCount)
        }
    }

    /// About `limit` bytes from `index` on, and at least that entry.
    package func read(from index: LogIndex, byteCount limit: Int) -> Read? {
        guard indexes.contains(index) else { return nil }
        let segment = locations[index - first].segment
        var byteCount = 0
        let taken = locations[(index - first)...].prefix { location in
            defer { byteCount += RecordHead.byteCount + Int(location.byteCount) }
            return location.segment == segment && byteCount < max(1, limit)
        }
        return Read(first: index, locations: Array(taken))
    }
}

/// Which payloads recovery may leave on disk.
package struct PayloadDeferral: Sendable {
    let appliesTo: @Sendable (GroupID) -> Bool
    let isInspected: @Sendable (LogEntry) -> Bool
    private let empty = SharedBytes([])

    /// - Parameters:
    ///   - appliesTo: Whether a group's payloads are deferred at all.
    ///   - isInspected: Whether the host reads a command before it applies it.
    package init(
        appliesTo: @escaping @Sendable (GroupID) -> Bool,
        isInspected: @escaping @Sendable (LogEntry) -> Bool
    ) {
        (self.appliesTo, self.isInspected) = (appliesTo, isInspected)
    }

    func strip(_ entry: inout LogEntry) {
        if entry.kind == .command, !isInspected(entry) { entry.payload = empty }
    }
}
