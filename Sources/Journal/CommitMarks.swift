package import Primitives

/// A replica's statement that its log is committed through `index`, which includes every write acknowledged until `time`.
///
/// The WAL cannot tell either: it has no commit records, and an idle shard looks the same as a partitioned one.
package struct CommitMark: Equatable, Sendable {
    package let group: GroupID
    package let index: LogIndex
    /// The term of that entry.
    package let term: Term
    /// On the shard's clock, in milliseconds since the epoch.
    package var time: Int64
    package var lag: ClockLag

    package init(group: GroupID, index: LogIndex, term: Term, time: Int64, lag: ClockLag) {
        self.lag = lag
        (self.group, self.index, self.term, self.time) = (group, index, term, time)
    }
}

/// The marks that a node stores for point-in-time recovery: each group's newest, and the last before each leader change or
/// outage, after which the log may have a gap.
///
/// ```
/// UInt8 format (1); for each mark UInt32 group, UInt64 index, UInt64 term, Int64 time, 3 × Int64 clock lag; UInt32 CRC-32C
/// ```
package struct CommitMarks: Equatable, Sendable {
    package static let fileName = "commit-marks"
    private static let format: UInt8 = 1
    private static let outageMilliseconds: Int64 = 2000

    private var groups = SortedMap<GroupID, [CommitMark]>()

    package init() {}

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        let end = bytes.count - 4
        guard end > 0, load(UInt32.self, bytes, end) == crc32c(bytes.span.extracting(0..<end))
        else { throw DecodingFailure(what: "checksum", offset: 0) }
        guard bytes[0] == Self.format else { throw DecodingFailure(what: "format", offset: 0) }
        var reader = ByteReader(bytes, in: 1..<end)
        while !reader.isAtEnd {
            let mark = CommitMark(
                group: GroupID(try reader.read(UInt32.self, "group")),
                index: try reader.readIndex("index"), term: try reader.readTerm("term"),
                time: try reader.readStamp("time"), lag: try ClockLag(reading: &reader))
            groups[mark.group, default: []].append(mark)
        }
    }

    package var all: [CommitMark] { groups.values.flatMap { $0 } }

    package mutating func add(_ mark: CommitMark) {
        var mark = mark
        if let last = groups[mark.group]?.last {
            // A restarted replica has yet to learn the commit index.
            guard (mark.term, mark.index) >= (last.term, last.index) else { return }
            if mark.term == last.term, let lag = last.lag.refined(by: mark.lag) {
                mark.lag = lag
                if mark.time - last.time < Self.outageMilliseconds {
                    mark.time = max(mark.time, last.time)
                    groups[mark.group]?.removeLast()
                }
            }
        }
        groups[mark.group, default: []].append(mark)
    }

    /// Forgets the marks that are so much older than the newest.
    package mutating func expire(afterMilliseconds age: Int) {
        guard let newest = all.map(\.time).max() else { return }
        for group in groups.keys { groups[group]?.removeAll { newest - $0.time > age } }
        groups.removeAll { $1.isEmpty }
    }

    package func encode() -> [UInt8] {
        var bytes = [Self.format]
        for mark in all {
            bytes.append(littleEndian: mark.group.rawValue)
            bytes.append(littleEndian: mark.index.rawValue)
            bytes.append(littleEndian: mark.term.rawValue)
            bytes.append(littleEndian: mark.time)
            mark.lag.encode(into: &bytes)
        }
        bytes.append(littleEndian: crc32c(bytes.span))
        return bytes
    }
}
