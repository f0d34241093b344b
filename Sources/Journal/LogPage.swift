package import Primitives

/// Whole batches of one segment.
package struct SegmentRange: Equatable, Sendable {
    package let segment: UInt64
    package var bytes: Range<Int>
}

extension BatchHeader {
    var range: SegmentRange { SegmentRange(segment: sequence, bytes: offset..<end) }
}

/// Consecutive entries of one group and term that a single read brings back from the disk.
package struct LogPage: Equatable, Sendable {
    package var first: LogIndex
    package var last: LogIndex
    package let term: Term
    package internal(set) var range: SegmentRange

    /// Picks the entries out of the whole segment, where a crash may have left some of them only in an overlap slot.
    package func entries(of group: GroupID, inSegment bytes: [UInt8]) -> [LogEntry]? {
        guard case .valid(let header) = SegmentHeader.read(from: bytes),
            range.bytes.upperBound <= bytes.count
        else { return nil }
        var reader = BatchReader(bytes: bytes, sequence: range.segment, segmentID: header.id)
        for copy in reader.copies { _ = reader.batchOrCopy(at: copy.header.offset) }
        return entries(of: group, in: Array(reader.bytes[range.bytes]))
    }

    /// Picks the entries out of what was read at ``range``. That also holds other groups' records, and truncated entries.
    ///
    /// - Returns: `nil` unless all entries are there and intact.
    package func entries(of group: GroupID, in bytes: [UInt8]) -> [LogEntry]? {
        var found = [LogEntry?](repeating: nil, count: last - first + 1)
        var start = 0
        while start < range.bytes.count {
            guard let batch = BatchHeader(at: start, of: bytes, readFrom: range.bytes.lowerBound),
                batch.sequence == range.segment,
                (BatchHeader.byteCount...bytes.count - start).contains(batch.batchByteCount)
            else { return nil }
            let (seed, end) = (batch.checksumSeed, start + batch.batchByteCount)
            var next = start + BatchHeader.byteCount
            for _ in 0..<batch.recordCount {
                guard let head = RecordHead(at: next, of: bytes, limit: end, seed: seed) else {
                    return nil
                }
                next += RecordHead.byteCount + head.bodyByteCount
                let body = next - head.bodyByteCount..<next
                guard head.group == group, head.term == term, (first...last).contains(head.index)
                else { continue }
                guard crc32c(bytes.span.extracting(body), continuing: seed) == head.bodyChecksum
                else { return nil }
                switch try? StoredRecord(head, body: body, of: bytes) {
                case .logged(.entry(_, let entry), _)?, .carried(_, let entry)?:
                    found[entry.index - first] = entry
                default: break
                }
            }
            start = end
        }
        let entries = found.compactMap { $0 }
        return entries.count == found.count ? entries : nil
    }
}
