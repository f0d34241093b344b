import Primitives

/// Makes a keyspace of a snapshot's records, as they come.
///
/// Whatever the bytes are, it takes no more memory than they account for, and either fails or holds
/// what a keyspace can hold.
package struct SnapshotDecoder: ~Copyable {
    struct Key {
        var type: ValueType
        var name: [UInt8]
        var deadline: Int64
        var version: UInt32
        var mark: CacheMark?
    }

    package var keyspace: Keyspace
    /// Whether the records may have been made up. Then they are looked at more closely, and numbers that only grow must be far
    /// from their end. A node's own snapshots have a checksum, and must never be refused for what a shard has come to.
    let isFromClient: Bool
    /// Large values whose end has not come, from ``firstLarge`` on.
    private var large: [Key] = []
    private var firstLarge = 0
    /// Parts of the large string, or of the begun field's value.
    private var parts: [UInt8] = []
    var begunField: (name: [UInt8], deadline: Int64)?
    var begunStream: BegunStream?
    var begunCollection = BegunCollection()
    /// Types of a higher feature version are refused, as an earlier release does.
    var featureVersion = FeatureVersion.newest
    /// Whether the last record has come.
    package private(set) var isComplete = false

    /// - Parameters:
    ///   - hashSecret: As for a new keyspace, like the next two.
    ///   - isWhole: Whether all keys are in one table.
    ///   - compactLimits: Which hashes are compact.
    ///   - isFromClient: See ``isFromClient``.
    package init(
        hashSecret: UInt64, isWhole: Bool = false, compactLimits: CompactLimits = CompactLimits(),
        isFromClient: Bool = false
    ) {
        self.isFromClient = isFromClient
        keyspace = Keyspace(hashSecret: hashSecret, isWhole: isWhole)
        keyspace.compactLimits = compactLimits
    }

    /// Takes in records.
    ///
    /// - Parameters:
    ///   - bytes: Holds them.
    ///   - range: Where whole records are.
    /// - Throws: What is wrong with them and where; the decoder can't go on.
    package mutating func decode(
        _ bytes: [UInt8], in range: Range<Int>
    ) throws(DecodingFailure) {
        var reader = ByteReader(bytes, in: range)
        while !reader.isAtEnd { try decodeRecord(&reader, bytes) }
    }

    /// Puts the decoded state in the place of what `target` holds; the decoder must be complete.
    package mutating func finish(into target: inout Keyspace) {
        precondition(isComplete, "half a snapshot is used")
        target.replaceContents(with: &keyspace)
    }

    /// Gives what has been decoded to `keyspace`, only to be freed.
    package mutating func abandon(to target: inout Keyspace) { target.bury(&keyspace) }

    private mutating func decodeRecord(
        _ reader: inout ByteReader, _ bytes: [UInt8]
    ) throws(DecodingFailure) {
        let start = reader.offset
        guard !isComplete,
            let record = SnapshotRecord(rawValue: try reader.read(UInt8.self, "record"))
        else { throw DecodingFailure(what: "record", offset: start) }
        // The key that the record is about gets its version back.
        if firstLarge < large.count { keyspace.version = large[firstLarge].version }
        switch record {
        case .string: try decodeString(&reader, bytes)
        case .hash: try decodeHash(&reader, bytes, areTimed: false)
        case .timedHash: try decodeHash(&reader, bytes, areTimed: true)
        case .largeValue:
            let key = try readKey(nil, &reader, bytes)
            guard !isFromClient || key.type.mayBeLarge else {
                throw DecodingFailure(what: "type", offset: start)
            }
            large.append(
                Key(
                    type: key.type, name: Array(bytes[key.name]), deadline: key.deadline,
                    version: keyspace.version, mark: key.mark))
        case .bytes:
            let part = try range(&reader, "part of a value")
            guard let key = currentLarge, takesBytes(for: key.type) else {
                throw DecodingFailure(what: "part of no value", offset: start)
            }
            parts.append(contentsOf: bytes[part])
        case .fields: try decodeFields(&reader, bytes, areTimed: false, at: start)
        case .timedFields: try decodeFields(&reader, bytes, areTimed: true, at: start)
        case .begunField: try beginField(&reader, bytes, isTimed: false, at: start)
        case .timedBegunField: try beginField(&reader, bytes, isTimed: true, at: start)
        case .stream: try decodeStream(&reader, bytes)
        case .collection: try decodeCollection(&reader, bytes)
        case .elements:
            guard let key = currentLarge, key.type.isCollection else {
                return try decodeElements(&reader, bytes, at: start)
            }
            try decodeElements(of: key, &reader, bytes)
        case .begunElement:
            guard let key = currentLarge, key.type.isCollection else {
                return try beginElement(&reader, at: start)
            }
            try beginElement(of: key, &reader)
        case .valueEnd: try endValue(at: start)
        case .end:
            let count = try reader.read(UInt64.self, "count of keys")
            guard currentLarge == nil, count == UInt64(keyspace.keyCount) else {
                throw DecodingFailure(what: "count of keys", offset: start)
            }
            isComplete = true
        }
    }

    /// A key that the keyspace doesn't have; what is changed next gets its version.
    mutating func readKey(
        _ expected: ValueType?, _ reader: inout ByteReader, _ bytes: [UInt8]
    ) throws(DecodingFailure) -> (
        type: ValueType, name: Range<Int>, deadline: Int64, mark: CacheMark?
    ) {
        let start = reader.offset
        let tag = try reader.read(UInt8.self, "type")
        guard let type = ValueType(rawValue: tag & ~SnapshotRecord.keyBits),
            expected == nil || expected == type
        else { throw DecodingFailure(what: "type", offset: start) }
        let neededFeatureVersion =
            type == .index
            ? FeatureVersion.search
            : type == .json
                ? FeatureVersion.json : type.isCollection ? FeatureVersion.collections : 0
        guard featureVersion >= neededFeatureVersion else {
            throw DecodingFailure(
                what: "type (a \(type.name) needs a cluster of level \(neededFeatureVersion))",
                offset: start)
        }
        let name = try range(&reader, "key")
        guard type != .index || IndexKey.matches(bytes.span.extracting(name)) else {
            throw DecodingFailure(what: "key of an index", offset: start)
        }
        var deadline = Keyspace.noDeadline
        if tag & SnapshotRecord.deadlineBit != 0 {
            deadline = try reader.read(Int64.self, "deadline")
            guard deadline != Keyspace.noDeadline else {
                throw DecodingFailure(what: "deadline", offset: start)
            }
        }
        keyspace.version =
            tag & SnapshotRecord.versionBit == 0 ? 0 : try reader.read(UInt32.self, "version")
        var mark: CacheMark?
        if tag & SnapshotRecord.markBit != 0 {
            guard type == .string else { throw DecodingFailure(what: "type", offset: start) }
            mark = try CacheMark(reading: &reader)
        }
        // Only a lease's key has always been over. Others could not be found again.
        guard !isFromClient || deadline > .min || mark != nil else {
            throw DecodingFailure(what: "deadline", offset: start)
        }
        guard !keyspace.locate(bytes.span.extracting(name), now: .min).isPresent else {
            throw DecodingFailure(what: "second key", offset: start)
        }
        return (type, name, deadline, mark)
    }

    // MARK: Large values

    var currentLarge: Key? { firstLarge < large.count ? large[firstLarge] : nil }

    private mutating func endValue(at offset: Int) throws(DecodingFailure) {
        guard let key = currentLarge else {
            throw DecodingFailure(what: "end of no value", offset: offset)
        }
        try endValue(of: key, at: offset)
        firstLarge += 1
        if firstLarge == large.count {
            large.removeAll()
            firstLarge = 0
        }
    }

    mutating func takeParts() -> [UInt8] {
        var taken: [UInt8] = []
        swap(&taken, &parts)
        return taken
    }

    func range(
        _ reader: inout ByteReader, _ what: String
    ) throws(DecodingFailure) -> Range<Int> {
        let byteCount = try reader.read(UInt32.self, what)
        return try reader.skip(Int(byteCount), what)
    }
}
