import Primitives

/// Cuts a snapshot's records of one database into what belongs to each key, as they come.
///
/// What is large comes in several pieces. Put together, the pieces of a key are the records that
/// ``Keyspace/restore(_:of:at:)`` takes.
package struct SnapshotPieces: Sendable {
    /// Records of one key, whole ones.
    package struct Piece: Equatable, Sendable {
        package let key: [UInt8]
        package let type: ValueType
        package let records: [UInt8]
        package let isFirst: Bool
        package let isLast: Bool

        /// The same records for a key of another name.
        package func renamed(to name: [UInt8]) -> Piece {
            var renamed = records
            if isFirst {
                // The record's kind and the type precede the name.
                var head = Array(records[..<2])
                head.append(counted: name.span)
                renamed = head + records[(6 + key.count)...]
            }
            return Piece(key: name, type: type, records: renamed, isFirst: isFirst, isLast: isLast)
        }
    }

    /// A large value whose end has not come.
    private struct LargeValue {
        var key: [UInt8]
        var type: ValueType
        /// The record that it begins with, until its first part has come.
        var head: [UInt8]
    }

    private var large: [LargeValue] = []
    private var firstLarge = 0
    /// Keys that have begun.
    package private(set) var keyCount = 0
    /// Whether the last record has come.
    package private(set) var isComplete = false

    private let deadlineShift: DeadlineShift?
    /// The shifted deadlines of the current record, with their offsets.
    private var deadlines: [(offset: Int, time: Int64)] = []
    /// Whether the next part of bytes begins with a member's deadline.
    private var expectsDeadline = false

    package init(shifting deadlineShift: DeadlineShift? = nil) {
        self.deadlineShift = deadlineShift
    }

    /// Takes in records.
    ///
    /// - Parameters:
    ///   - bytes: Holds them.
    ///   - range: Where whole records are.
    /// - Returns: What they are of which keys.
    /// - Throws: What is wrong with them and where; nothing more can be taken in.
    package mutating func take(
        _ bytes: [UInt8], in range: Range<Int>
    ) throws(DecodingFailure) -> [Piece] {
        var pieces: [Piece] = []
        var reader = ByteReader(bytes, in: range)
        while !reader.isAtEnd {
            if let piece = try takeRecord(&reader, bytes) { pieces.append(piece) }
        }
        return pieces
    }

    private mutating func takeRecord(
        _ reader: inout ByteReader, _ bytes: [UInt8]
    ) throws(DecodingFailure) -> Piece? {
        let start = reader.offset
        guard !isComplete,
            let record = SnapshotRecord(rawValue: try reader.read(UInt8.self, "record"))
        else { throw DecodingFailure(what: "record", offset: start) }
        switch record {
        case .string, .hash, .timedHash, .stream, .collection, .largeValue:
            let (type, key) = try readKey(&reader, bytes)
            keyCount += 1
            guard record != .largeValue else {
                large.append(
                    LargeValue(key: key, type: type, head: copy(bytes[start..<reader.offset])))
                return nil
            }
            try skipValue(of: record, type, &reader, bytes)
            return Piece(
                key: key, type: type, records: copy(bytes[start..<reader.offset]), isFirst: true,
                isLast: true)
        case .bytes, .fields, .timedFields, .begunField, .timedBegunField, .elements,
            .begunElement, .valueEnd:
            let type = firstLarge < large.count ? large[firstLarge].type : nil
            try skipValue(of: record, type, &reader, bytes)
            return try part(bytes[start..<reader.offset], isLast: record == .valueEnd)
        case .end:
            let count = try reader.read(UInt64.self, "count of keys")
            guard firstLarge == large.count, count == UInt64(keyCount) else {
                throw DecodingFailure(what: "count of keys", offset: start)
            }
            isComplete = true
            return nil
        }
    }

    /// The next piece of the oldest large value that has no end.
    private mutating func part(
        _ record: ArraySlice<UInt8>, isLast: Bool
    ) throws(DecodingFailure) -> Piece {
        guard firstLarge < large.count else {
            throw DecodingFailure(what: "part of no value", offset: record.startIndex)
        }
        let value = large[firstLarge]
        large[firstLarge].head = []
        if isLast { firstLarge += 1 }
        if firstLarge == large.count {
            large.removeAll(keepingCapacity: true)
            firstLarge = 0
        }
        return Piece(
            key: value.key, type: value.type, records: value.head + copy(record),
            isFirst: !value.head.isEmpty, isLast: isLast)
    }

    /// Copies the current record, with its shifted deadlines.
    private mutating func copy(_ record: ArraySlice<UInt8>) -> [UInt8] {
        var bytes = Array(record)
        while let (offset, time) = deadlines.popLast() {
            for index in 0..<8 {
                bytes[offset - record.startIndex + index] = UInt8(
                    truncatingIfNeeded: time >> (8 * index))
            }
        }
        return bytes
    }

    private mutating func readDeadline(
        _ reader: inout ByteReader, _ what: String, isTTL: Bool = true
    ) throws(DecodingFailure) {
        let offset = reader.offset
        let time = try reader.read(Int64.self, what)
        if let deadlineShift, isTTL { deadlines.append((offset, deadlineShift.apply(to: time))) }
    }

    private mutating func readKey(
        _ reader: inout ByteReader, _ bytes: [UInt8]
    ) throws(DecodingFailure) -> (type: ValueType, key: [UInt8]) {
        let start = reader.offset
        let tag = try reader.read(UInt8.self, "type")
        guard let type = ValueType(rawValue: tag & ~SnapshotRecord.keyBits) else {
            throw DecodingFailure(what: "type", offset: start)
        }
        let key = try skipCounted(&reader, "key")
        if tag & SnapshotRecord.deadlineBit != 0 {
            // The deadline of a lock or a rate limit follows from times in its value.
            try readDeadline(&reader, "deadline", isTTL: type != .lock && type != .rate)
        }
        if tag & SnapshotRecord.versionBit != 0 { _ = try reader.read(UInt32.self, "version") }
        if tag & SnapshotRecord.markBit != 0 { _ = try CacheMark(reading: &reader) }
        return (type, Array(bytes[key]))
    }

    /// Skips what a record has besides its kind and its key.
    private mutating func skipValue(
        of record: SnapshotRecord, _ type: ValueType?, _ reader: inout ByteReader, _ bytes: [UInt8]
    ) throws(DecodingFailure) {
        switch record {
        case .string, .bytes:
            let part = try skipCounted(&reader, "value")
            if record == .bytes, exchange(&expectsDeadline, with: false) {
                try readDeadline(ofRow: part, bytes)
            }
        case .hash, .fields: try skipFields(areTimed: false, &reader)
        case .timedHash, .timedFields: try skipFields(areTimed: true, &reader)
        case .begunField: _ = try skipCounted(&reader, "field")
        case .timedBegunField:
            try readDeadline(&reader, "deadline of a field")
            _ = try skipCounted(&reader, "field")
        case .stream:
            _ = try skipCounted(&reader, "head of a stream")
            try skipElements(of: type, &reader, bytes)
        case .elements, .collection: try skipElements(of: type, &reader, bytes)
        case .begunElement:
            _ = try ShortNumber.read(&reader, "key of an element")
            let low = try ShortNumber.read(&reader, "key of an element")
            expectsDeadline = type == .set && low == MemberDeadlines.rowMark
        case .largeValue, .valueEnd, .end: break
        }
    }

    private mutating func skipFields(
        areTimed: Bool, _ reader: inout ByteReader
    ) throws(DecodingFailure) {
        for _ in 0..<(try reader.read(UInt32.self, "count of fields")) {
            if areTimed { try readDeadline(&reader, "deadline of a field") }
            _ = try skipCounted(&reader, "field")
            _ = try skipCounted(&reader, "value of a field")
        }
    }

    private mutating func skipElements(
        of type: ValueType?, _ reader: inout ByteReader, _ bytes: [UInt8]
    ) throws(DecodingFailure) {
        var elements = try StreamElementReader(&reader)
        while let (key, element) = try elements.next(&reader) {
            if type == .set, key.low == MemberDeadlines.rowMark {
                try readDeadline(ofRow: element, bytes)
            }
        }
    }

    private mutating func readDeadline(ofRow row: Range<Int>, _ bytes: [UInt8])
        throws(DecodingFailure)
    {
        var reader = ByteReader(bytes, in: row)
        try readDeadline(&reader, "deadline of a member")
    }

    private func skipCounted(
        _ reader: inout ByteReader, _ what: String
    ) throws(DecodingFailure) -> Range<Int> {
        try reader.skip(Int(try reader.read(UInt32.self, what)), what)
    }
}
