import Primitives
import Search

/// Strings in snapshots, and all other values that are only bytes; what commands do with them is in
/// `Keyspace+Strings.swift`.
enum StringValue {
    /// Whether it is too long for one record. Values other than strings and documents are changed in place, so they can't wait.
    static func isLarge(_ entry: Entry) -> Bool {
        entry.valueByteCount > SnapshotRecord.largeByteCount && entry.type.mayBeLarge
    }

    /// See ``SnapshotWalk/write(_:era:)``.
    static func write(
        _ entry: Entry, into output: inout [UInt8]
    ) -> SnapshotWalk.LargeValue? {
        guard !isLarge(entry) else {
            return SnapshotWalk.LargeValue(entry: entry, byteCount: entry.valueByteCount)
        }
        output.append(SnapshotRecord.string)
        output.append(keyOf: entry)
        output.append(counted: entry.value)
        return nil
    }

    /// See ``SnapshotWalk/writePart(of:era:)``.
    static func writePart(
        of value: inout SnapshotWalk.LargeValue, into output: inout [UInt8]
    ) -> Bool {
        let end = min(value.offset + SnapshotRecord.partByteCount, value.byteCount)
        output.append(SnapshotRecord.bytes)
        output.append(counted: value.entry.value.extracting(value.offset..<end))
        value.offset = end
        return end < value.byteCount
    }
}

extension SnapshotDecoder {
    mutating func decodeString(
        _ reader: inout ByteReader, _ bytes: [UInt8]
    ) throws(DecodingFailure) {
        let start = reader.offset
        let key = try readKey(nil, &reader, bytes)
        guard key.type.isBytes else { throw DecodingFailure(what: "type", offset: start) }
        let name = bytes.span.extracting(key.name)
        var place = keyspace.locate(name, now: .min)
        let value = bytes.span.extracting(try range(&reader, "value"))
        try checkValue(value, of: key.type, key.mark, at: start)
        if let mark = key.mark {
            keyspace.setCached(value, mark, of: name, at: &place, deadline: key.deadline)
        } else {
            keyspace.setBytes(value, key.type, of: name, at: &place, deadline: key.deadline)
        }
    }

    /// Makes a string of the parts that have come.
    mutating func endString(of key: Key, at offset: Int) throws(DecodingFailure) {
        var place = keyspace.locate(key.name.span, now: .min)
        guard !place.isPresent else {
            throw DecodingFailure(what: "large value", offset: offset)
        }
        let value = takeParts()
        try checkValue(value.span, of: key.type, key.mark, at: offset)
        if let mark = key.mark {
            keyspace.setCached(
                value.span, mark, of: key.name.span, at: &place, deadline: key.deadline)
        } else {
            keyspace.setBytes(
                value.span, key.type, of: key.name.span, at: &place, deadline: key.deadline)
        }
    }

    /// - Throws: When no command could have made the value.
    private func checkValue(
        _ value: Span<UInt8>, of type: ValueType, _ mark: CacheMark?, at offset: Int
    ) throws(DecodingFailure) {
        guard type.mayHold(value) else { throw DecodingFailure(what: type.name, offset: offset) }
        if type == .index, case let needed = CatalogEntry.minimumFeatureVersion(of: value),
            featureVersion < needed
        {
            throw DecodingFailure(
                what: "search index (its paths need a cluster of level \(needed))", offset: offset)
        }
        if type == .rate, featureVersion < FeatureVersion.spreadRules, RateValue(value).hasPhase {
            throw Self.movedRateFailure(at: offset)
        }
        guard !isFromClient || type.greatestToken(in: value, mark) <= Self.greatestToken else {
            throw DecodingFailure(what: "token", offset: offset)
        }
    }

    /// Below that feature version, a replica of an earlier release would refuse the value.
    static func movedRateFailure(at offset: Int) -> DecodingFailure {
        DecodingFailure(
            what: "rate limit (a moved one needs a cluster of level \(FeatureVersion.spreadRules))",
            offset: offset)
    }

    /// So many are left that no shard can give out all of them.
    private static let greatestToken: UInt64 = 1 << 62
}
