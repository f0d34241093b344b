import Primitives

/// A part of a large value on its way to another shard. The value must not change between its first and last slice.
///
/// ```
/// UInt32 the value's version · UInt32 work · the start position · UInt8 1 and the next position, or 0
/// · SnapshotRecords of a large value
/// ```
package struct ValueSlice {
    /// A place in a value. It is the same on all replicas, so slices from different leaders fit together.
    package struct Position: Equatable, Sendable {
        /// How many bytes, fields or elements precede it. In a stream, the number of its tree.
        fileprivate var number = 0
        /// The name of a hash's field, or the key of a stream's element.
        fileprivate var name: [UInt8] = []

        package static let start = Position()

        fileprivate init(number: Int = 0, name: [UInt8] = []) {
            (self.number, self.name) = (number, name)
        }

        package init(reading reader: inout ByteReader) throws(DecodingFailure) {
            number = Int(try reader.read(UInt32.self, "position in a value"))
            name = try reader.readSized("position in a value")
        }

        package func encode(into bytes: inout [UInt8]) {
            bytes.append(littleEndian: UInt32(number))
            bytes.append(sized: name)
        }
    }

    package let version: UInt32
    /// What it takes to store the slice, in the unit of ``Keyspace/transferWork(at:)``.
    package let work: Int
    package let start: Position
    /// `nil` in the last slice.
    package let next: Position?
    package let bytes: [UInt8]
    let records: Range<Int>

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        version = try reader.read(UInt32.self, "version")
        work = Int(try reader.read(UInt32.self, "work"))
        start = try Position(reading: &reader)
        next = try reader.read(UInt8.self, "flag") == 0 ? nil : try Position(reading: &reader)
        (self.bytes, records) = (bytes, reader.offset..<bytes.count)
    }
}

extension Keyspace {
    /// Whether ``encodeSlice(at:from:work:)`` can cut the entry's value.
    package func maySlice(at place: borrowing Place) -> Bool {
        check(place)
        return place.entry?.type.mayBeLarge == true
    }

    /// Encodes the ``ValueSlice`` that begins at `start`. It ends with the element that reaches `work`.
    ///
    /// - Returns: `nil` if the entry is absent, can't be cut, or has no such position.
    package func encodeSlice(at place: borrowing Place, from start: ValueSlice.Position, work: Int)
        -> [UInt8]?
    {
        guard maySlice(at: place), let entry = place.entry else { return nil }
        var writer = SliceWriter(of: entry, from: start, workLimit: work)
        return writer.write(hashSecret: hashSecret) ? writer.encoded : nil
    }
}

/// Writes one slice. Unlike a snapshot's walk, it leaves no trace in the value.
private struct SliceWriter {
    private let entry: Entry
    private let start: ValueSlice.Position
    private let workLimit: Int
    private var work = 0
    private var next: ValueSlice.Position?
    private var records: [UInt8] = []

    init(of entry: Entry, from start: ValueSlice.Position, workLimit: Int) {
        (self.entry, self.start, self.workLimit) = (entry, start, max(workLimit, 1))
    }

    var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(records.count + 64)
        bytes.append(littleEndian: entry.version)
        bytes.append(littleEndian: UInt32(clamping: work))
        start.encode(into: &bytes)
        bytes.append(next == nil ? 0 : 1)
        next?.encode(into: &bytes)
        return bytes + records
    }

    /// - Returns: `false` if the value has no such position.
    mutating func write(hashSecret: UInt64) -> Bool {
        if start == .start {
            records.append(SnapshotRecord.largeValue)
            records.append(keyOf: entry)
        }
        let isValid =
            switch entry.type {
            case .string, .json, .lock, .rate, .once, .sharding, .index: writeBytes()
            case .hash: writeFields(hashSecret: hashSecret)
            case .list, .set, .sortedSet: writeCollection()
            case .stream: writeStream()
            }
        if next == nil { records.append(SnapshotRecord.valueEnd) }
        return isValid
    }

    /// Counts an element, unless the slice is full.
    private mutating func admits(byteCount: Int) -> Bool {
        guard work < workLimit else { return false }
        work += Keyspace.transferWork(of: entry.type, elementCount: 1, byteCount: byteCount)
        return true
    }

    private mutating func writeBytes() -> Bool {
        let (byteCount, workOfByte) = (entry.valueByteCount, Keyspace.transferWorkOfByte)
        guard start.number <= byteCount else { return false }
        let end = min(byteCount, start.number + max(workLimit / workOfByte, 1))
        records.append(SnapshotRecord.bytes)
        records.append(counted: entry.value.extracting(start.number..<end))
        if end < byteCount { next = ValueSlice.Position(number: end) }
        // The last slice makes the whole value.
        work = (end < byteCount ? end - start.number : byteCount) * workOfByte
        return true
    }

    private mutating func writeFields(hashSecret: UInt64) -> Bool {
        let isTimed = !entry.isCompact && entry.fields.earliestDeadline != Keyspace.noDeadline
        records.append(isTimed ? SnapshotRecord.timedFields : .fields)
        let countOffset = records.count
        records.append(littleEndian: UInt32(0))
        var count = 0
        func append(_ name: Span<UInt8>, _ value: Span<UInt8>, _ deadline: Int64) {
            guard admits(byteCount: name.count + value.count) else {
                next = ValueSlice.Position(number: start.number + count, name: Array(copying: name))
                return
            }
            if isTimed { records.append(littleEndian: deadline) }
            records.append(counted: name)
            records.append(counted: value)
            count += 1
        }
        if entry.isCompact {
            var position = 0
            FieldBlock(entry).forEach { name, value in
                if position >= start.number, next == nil {
                    append(name, value, Keyspace.noDeadline)
                }
                position += 1
            }
        } else {
            let name = start.name
            var field =
                start == .start
                ? entry.fields.first : entry.fields.find(name.span, secret: hashSecret)
            while let present = field, next == nil {
                if !present.isHeld { append(present.key, present.value, present.deadline) }
                field = present.nextField
            }
        }
        records.store(littleEndian: UInt32(count), at: countOffset)
        return count > 0
    }

    /// The rows of member deadlines are numbered after the elements.
    private mutating func writeCollection() -> Bool {
        let elements = Elements(entry)
        let count = elements.positions.count
        let rowCount = entry.hasMemberDeadlines ? entry.collection.deadlines.value.count : 0
        guard start.number < count + rowCount else { return false }
        records.append(SnapshotRecord.elements)
        var (writer, position) = (StreamElementWriter(&records), start.number)
        func append(_ key: BlockTreeKey, _ payload: Span<UInt8>) -> Bool {
            guard admits(byteCount: payload.count) else { return false }
            writer.append(key, payload, into: &records)
            position += 1
            return true
        }
        elements.forEach(at: min(position, count)..<count) { element, score in
            append(BlockTreeKey(elements.order(of: element, score), 0), element)
        }
        if position >= count, rowCount > 0 {
            let entry = entry
            entry.collection.deadlines.value.forEachRow(from: position - count, while: append)
        }
        writer.end(&records)
        if position < count + rowCount { next = ValueSlice.Position(number: position) }
        return true
    }

    private mutating func writeStream() -> Bool {
        let (entry, name) = (entry, start.name)
        var first = BlockTreeKey.first
        if start == .start {
            let head = StreamHead(of: entry.stream).bytes
            records.append(SnapshotRecord.bytes)
            records.append(counted: head.span)
        } else {
            guard name.count == 16 else { return false }
            first.high = name.span.littleEndian(UInt64.self, at: 0)
            first.low = name.span.littleEndian(UInt64.self, at: 8)
        }
        records.append(SnapshotRecord.elements)
        var writer = StreamElementWriter(&records)
        entry.stream.forEachElement(fromTree: start.number, key: first) { tree, key, payload in
            guard admits(byteCount: payload.count) else {
                var name: [UInt8] = []
                for half in [key.high, key.low] { name.append(littleEndian: half) }
                next = ValueSlice.Position(number: tree, name: name)
                return false
            }
            writer.append(key, payload, into: &records)
            return true
        }
        writer.end(&records)
        return true
    }
}
