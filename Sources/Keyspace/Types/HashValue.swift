import Primitives

/// Hashes as the keyspace handles any value; what commands do with them is in `Keyspace+Hashes.swift`.
enum HashValue {
    static func size(compact entry: Entry) -> ValueSize {
        var size = ValueSize(elementCount: 0, byteCount: 0)
        FieldBlock(entry).forEach { name, value in
            size.elementCount += 1
            size.byteCount += name.count + value.count
        }
        return size
    }

    /// Continues `hash` by all fields in their order.
    static func hash(of entry: Entry, from hash: UInt64) -> UInt64 {
        var hash = hash
        forEachField(of: entry) { name, value, deadline in
            hash = Entry.hash(of: name, secret: hash)
            hash = Entry.hash(of: value, secret: mixed(hash))
            if deadline != Entry.noDeadline {
                hash = mixed(mixed(hash) ^ UInt64(bitPattern: deadline))
            }
        }
        return hash
    }

    /// A spread hash of another name with copies of the fields of `entry`, a spread one.
    static func copy(
        spread entry: Entry, named key: Span<UInt8>, secret: UInt64, era: UInt32
    ) -> Entry {
        let copy = Entry.allocateHash(key: key, era: era)
        copy.fields.append(fieldsOf: entry.fields, secret: secret, era: era)
        return copy
    }

    /// Calls `visit` with each field, its value and its deadline, whether that has passed or not.
    static func forEachField(
        of entry: Entry, _ visit: (Span<UInt8>, Span<UInt8>, Int64) -> Void
    ) {
        if entry.isCompactHash {
            return FieldBlock(entry).forEach { visit($0, $1, Entry.noDeadline) }
        }
        var field = entry.fields.first
        while let present = field {
            if !present.isHeld { visit(present.key, present.value, present.deadline) }
            field = present.nextField
        }
    }

    // MARK: Write snapshots

    /// See ``SnapshotWalk/write(_:era:)``.
    static func write(
        _ entry: Entry, era: UInt32, into output: inout [UInt8]
    ) -> SnapshotWalk.LargeValue? {
        let isCompact = entry.isCompactHash
        if !isCompact, entry.isLargeSpread {
            return SnapshotWalk.LargeValue(entry: entry, field: entry.fields.first)
        }
        let isTimed = !isCompact && entry.fields.isTimed
        output.append(isTimed ? SnapshotRecord.timedHash : .hash)
        output.append(keyOf: entry)
        writeContents(of: entry, isTimed: isTimed, into: &output)
        if !isCompact { entry.fields.wroteAll(era: era) }
        return nil
    }

    /// Writes what follows the key in a single record.
    static func writeContents(of entry: Entry, isTimed: Bool, into output: inout [UInt8]) {
        let count = entry.isCompactHash ? FieldBlock(entry).count : entry.fields.count
        output.append(littleEndian: UInt32(count))
        forEachField(of: entry) { name, value, deadline in
            if isTimed { output.append(littleEndian: deadline) }
            output.append(counted: name)
            output.append(counted: value)
        }
    }

    /// See ``SnapshotWalk/writePart(of:era:)``.
    static func writePart(
        of value: inout SnapshotWalk.LargeValue, era: UInt32, into output: inout [UInt8]
    ) -> Bool {
        guard let field = value.field else { return false }
        if field.valueByteCount > SnapshotRecord.largeByteCount {
            writePart(of: field, of: &value, era: era, into: &output)
        } else {
            writeFields(of: &value, era: era, into: &output)
        }
        return true
    }

    /// Writes a part of a field's large value.
    private static func writePart(
        of field: Entry, of value: inout SnapshotWalk.LargeValue, era: UInt32,
        into output: inout [UInt8]
    ) {
        if value.offset == 0 {
            let isTimed = value.entry.fields.isTimed
            output.append(isTimed ? SnapshotRecord.timedBegunField : .begunField)
            if isTimed {
                output.append(littleEndian: value.entry.fields.unwrittenDeadline(of: field))
            }
            output.append(counted: field.key)
        }
        let end = min(value.offset + SnapshotRecord.partByteCount, field.valueByteCount)
        output.append(SnapshotRecord.bytes)
        output.append(counted: field.value.extracting(value.offset..<end))
        value.offset = end
        if end == field.valueByteCount {
            value.offset = 0
            value.field = value.entry.fields.wrote(field, era: era)
        }
    }

    /// Writes the next fields that are not large.
    private static func writeFields(
        of value: inout SnapshotWalk.LargeValue, era: UInt32, into output: inout [UInt8]
    ) {
        let isTimed = value.entry.fields.isTimed
        output.append(isTimed ? SnapshotRecord.timedFields : .fields)
        let start = output.count
        output.append(littleEndian: UInt32(0))
        var count: UInt32 = 0
        while let field = value.field, output.count - start < SnapshotRecord.partByteCount,
            field.valueByteCount <= SnapshotRecord.largeByteCount
        {
            if isTimed {
                output.append(littleEndian: value.entry.fields.unwrittenDeadline(of: field))
            }
            output.append(counted: field.key)
            output.append(counted: field.value)
            count += 1
            value.field = value.entry.fields.wrote(field, era: era)
        }
        output.store(littleEndian: count, at: start)
    }
}

// MARK: Read snapshots

extension SnapshotDecoder {
    mutating func decodeHash(
        _ reader: inout ByteReader, _ bytes: [UInt8], areTimed: Bool
    ) throws(DecodingFailure) {
        let key = try readKey(.hash, &reader, bytes)
        var place = keyspace.locate(bytes.span.extracting(key.name), now: .min)
        try decodeFields(
            &reader, bytes, areTimed: areTimed, of: bytes.span.extracting(key.name),
            deadline: key.deadline, at: &place)
    }

    /// Takes in the next fields of the large hash.
    mutating func decodeFields(
        _ reader: inout ByteReader, _ bytes: [UInt8], areTimed: Bool, at offset: Int
    ) throws(DecodingFailure) {
        let key = try currentHash(at: offset)
        var place = keyspace.locate(key.name.span, now: .min)
        try decodeFields(
            &reader, bytes, areTimed: areTimed, of: key.name.span, deadline: key.deadline,
            at: &place)
    }

    private mutating func decodeFields(
        _ reader: inout ByteReader, _ bytes: [UInt8], areTimed: Bool, of key: Span<UInt8>,
        deadline: Int64, at place: inout Place
    ) throws(DecodingFailure) {
        let start = reader.offset
        let count = try reader.read(UInt32.self, "count of fields")
        guard count > 0, !place.isPresent || place.type == .hash else {
            throw DecodingFailure(what: "count of fields", offset: start)
        }
        for _ in 0..<count {
            let fieldDeadline = try fieldDeadline(&reader, areTimed)
            let name = try range(&reader, "field")
            let value = try range(&reader, "value of a field")
            try setField(
                bytes.span.extracting(name), to: bytes.span.extracting(value),
                ending: fieldDeadline, of: key, deadline: deadline, at: &place, offset: start)
        }
    }

    /// Begins a field of the large hash, whose value follows in parts.
    mutating func beginField(
        _ reader: inout ByteReader, _ bytes: [UInt8], isTimed: Bool, at offset: Int
    ) throws(DecodingFailure) {
        _ = try currentHash(at: offset)
        let deadline = try fieldDeadline(&reader, isTimed)
        begunField = (Array(bytes[try range(&reader, "field")]), deadline)
    }

    private func fieldDeadline(
        _ reader: inout ByteReader, _ isTimed: Bool
    ) throws(DecodingFailure) -> Int64 {
        guard isTimed else { return Keyspace.noDeadline }
        let start = reader.offset
        let deadline = try reader.read(Int64.self, "deadline of a field")
        // Nothing is ever earlier than the time by which the decoder looks keys up.
        guard deadline > .min else {
            throw DecodingFailure(what: "deadline of a field", offset: start)
        }
        return deadline
    }

    private mutating func setField(
        _ name: Span<UInt8>, to value: Span<UInt8>, ending fieldDeadline: Int64,
        of key: Span<UInt8>, deadline: Int64, at place: inout Place, offset: Int
    ) throws(DecodingFailure) {
        let isFirst = !place.isPresent
        guard
            keyspace.setField(name, to: value, deadline: fieldDeadline, of: key, at: &place)
        else {
            throw DecodingFailure(what: "second field", offset: offset)
        }
        if isFirst, deadline != Keyspace.noDeadline {
            keyspace.setDeadline(deadline, at: &place)
        }
    }

    /// The large hash whose parts come, with the field in it that was begun.
    private mutating func currentHash(at offset: Int) throws(DecodingFailure) -> Key {
        guard let key = currentLarge, key.type == .hash else {
            throw DecodingFailure(what: "fields of no hash", offset: offset)
        }
        guard let field = begunField else { return key }
        var place = keyspace.locate(key.name.span, now: .min)
        guard !place.isPresent || place.type == .hash else {
            throw DecodingFailure(what: "second key", offset: offset)
        }
        let value = takeParts()
        try setField(
            field.name.span, to: value.span, ending: field.deadline, of: key.name.span,
            deadline: key.deadline, at: &place, offset: offset)
        begunField = nil
        return key
    }

    /// Checks that the large hash has a field.
    mutating func endHash(at offset: Int) throws(DecodingFailure) {
        let key = try currentHash(at: offset)
        guard keyspace.locate(key.name.span, now: .min).isPresent else {
            throw DecodingFailure(what: "large value", offset: offset)
        }
    }
}

extension FieldMap {
    /// About how much memory it takes, by its counts alone: each field has a header, links, a block of its own and a bucket.
    var accountedByteCount: Int { byteCount + 66 * count }
}
