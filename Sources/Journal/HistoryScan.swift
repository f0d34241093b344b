package import Primitives

/// Indexes the archived and live segments of one WAL for point-in-time recovery. Unlike ``Replay``, it keeps what snapshots have
/// compacted, and continues after missing segments.
package struct HistoryScan {
    /// Parts of one replica's log as it stood at one time. If an entry is committed, so are all with lower indexes.
    package struct Log {
        package let group: GroupID
        /// In no order. They overlap where entries were copied forward.
        package private(set) var pages: [LogPage] = []
        private(set) var lastStamp: Int64 = 0
        fileprivate(set) var configurations = SortedMap<LogIndex, Configuration>()
        private var lastIndex = LogIndex.zero

        fileprivate init(group: GroupID) { self.group = group }

        fileprivate mutating func add(_ head: RecordHead, stamp: Int64, in batch: SegmentRange) {
            lastIndex = max(lastIndex, head.index)
            lastStamp = max(lastStamp, stamp)
            if let page = pages.last, page.term == head.term, page.last.next == head.index,
                page.range.segment == batch.segment,
                batch.bytes.lowerBound - page.range.bytes.lowerBound < pageByteCount
            {
                pages[pages.count - 1].last = head.index
                pages[pages.count - 1].range.bytes =
                    page.range.bytes.lowerBound..<batch.bytes.upperBound
            } else {
                pages.append(
                    LogPage(first: head.index, last: head.index, term: head.term, range: batch))
            }
        }

        fileprivate mutating func truncate(after index: LogIndex) {
            guard index < lastIndex else { return }
            lastIndex = index
            pages.removeAll { $0.first > index }
            configurations.removeAll { logged, _ in logged > index }
            for position in pages.indices {
                pages[position].last = min(pages[position].last, index)
            }
        }
    }

    package static var headerByteCount: Int { SegmentHeader.byteCount }

    /// Every snapshot on record, whether or not its file remains.
    package private(set) var snapshots = SortedMap<GroupID, SortedMap<LogIndex, SnapshotMetadata>>()
    /// The segments that could not be read to their recorded end.
    package private(set) var corruptSegments: [UInt64] = []
    private var closed: [Log] = []
    private var open = SortedMap<GroupID, Log>()
    /// Of the replicas that the last segment names.
    private var states = SortedMap<GroupID, GroupState>()
    private var previous: SegmentLink?

    package init() {}

    package var logs: [Log] { closed + open.values }

    /// Where the logs of the WAL's present replicas end, if that is known.
    package var ends: [(group: GroupID, end: StoredLogEnd)] {
        states.compactMap { group, state in
            StoredLogEnd(state, open[group] ?? Log(group: group)).map { (group, $0) }
        }
    }

    /// Whether a file with this header was written to as segment `sequence`. Otherwise it is a spare.
    package static func isUsed(_ sequence: UInt64, header bytes: [UInt8]) -> Bool {
        switch SegmentHeader.read(from: bytes) {
        case .valid(let header): header.sequence == sequence
        case .newer: true
        case .invalid: false
        }
    }

    /// Reads the next segment, up to its first batch that is not intact.
    ///
    /// - Throws: ``DecodingFailure`` if a later release wrote it.
    package mutating func read(_ sequence: UInt64, bytes: [UInt8]) throws(DecodingFailure) {
        let reading = SegmentHeader.read(from: bytes)
        if case .newer(let version) = reading {
            throw DecodingFailure(what: "format \(version)", offset: 0)
        }
        guard case .valid(let header) = reading, header.sequence == sequence else { return }
        var reader = BatchReader(bytes: bytes, sequence: sequence, segmentID: header.id)
        var offset = SegmentHeader.byteCount
        while let batch = reader.batchOrCopy(at: offset) {
            if offset == SegmentHeader.byteCount { begin(header) }
            for record in batch.records {
                try take(record, of: reader.bytes, in: batch.header.range)
            }
            offset = batch.header.end
            previous = SegmentLink(sequence: sequence, id: header.id, end: offset)
        }
        // Corruption, not a torn write: the logs don't end where they seem to.
        if reader.headers(after: offset).contains(where: { $0.syncedThrough > offset }) {
            states = SortedMap()
        }
    }

    private mutating func begin(_ header: SegmentHeader) {
        states = SortedMap()
        guard let previous, previous != header.previous else { return }
        if previous.sequence == header.previous?.sequence {
            corruptSegments.append(previous.sequence)
        }
        // The missing records may have truncated any log.
        for group in open.keys { close(group) }
    }

    private mutating func take(
        _ record: BatchReader.Record, of bytes: [UInt8], in batch: SegmentRange
    ) throws(DecodingFailure) {
        let (head, group) = (record.head, record.head.group)
        let kind = RecordKind(rawValue: head.kind)
        if kind == .entry || kind == .carriedEntry {
            if kind == .entry {
                open[group, default: Log(group: group)].truncate(after: head.index.previous)
                states[group]?.lastIndex = head.index
            }
            var reader = ByteReader(bytes, in: record.body)
            let stamp = try reader.readStamp("stamp")
            open[group, default: Log(group: group)].add(head, stamp: stamp, in: batch)
            if EntryKind(rawValue: head.detail) == .configuration {
                open[group]?.configurations[head.index] = try? Configuration(reading: &reader)
            }
            return
        }
        let stored = try StoredRecord(head, body: record.body, of: bytes)
        let base = states[group]?.baseIndex
        follow(stored, of: group)
        switch stored {
        case .checkpoint(_, let state):
            if let snapshot = state.snapshot { note(snapshot, of: group) }
        case .logged(.snapshot(_, let snapshot), let keepsLog):
            note(snapshot, of: group)
            // An installed snapshot says nothing about the entries that it replaces. A split's child records its first one twice.
            if !keepsLog, snapshot.index > base ?? .zero { close(group) }
        case .logged(.truncation(_, let last), _): open[group]?.truncate(after: last)
        case .logged(.groupCreated, _), .logged(.groupRemoved, _), .logged(.quarantined, _):
            close(group)
        case .logged, .carried, .lostGroups: break
        }
    }

    /// Applies a record other than an entry to the state of its replica.
    private mutating func follow(_ record: StoredRecord, of group: GroupID) {
        switch record {
        case .checkpoint(_, let state): states[group] = state
        case .logged(.groupCreated(_, let replica, let configuration), _):
            states[group] = GroupState(replica: replica, initialConfiguration: configuration)
        case .logged(.groupRemoved, _): states[group] = nil
        case .logged(let logged, let keepsLog) where logged.group != nil:
            // The replica's clock is of no interest here.
            let moment = Moment(boot: .zero, wallNanoseconds: 0)
            let change = try? states[group]?.apply(
                logged, keepsLog: keepsLog, moment: moment, bootID: 0, fault: nil)
            if change == nil { states[group] = nil }
        case .logged, .carried, .lostGroups: break
        }
    }

    private mutating func note(_ snapshot: SnapshotMetadata, of group: GroupID) {
        snapshots[group, default: SortedMap()][snapshot.index] = snapshot
    }

    private mutating func close(_ group: GroupID) {
        if let log = open[group] { closed.append(log) }
        open[group] = nil
    }
}

private let pageByteCount = 1 << 20
