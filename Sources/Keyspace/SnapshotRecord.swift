import Primitives

/// The records of a keyspace's snapshot, in any order of the keys.
///
/// ```
/// 1  string       key, UInt32 byte count, bytes
/// 2  hash         key, UInt32 field count, and for each field its name and value, in their order
/// 3  large value  key; its parts follow once those of all large values before it have come
/// 4  bytes        UInt32 byte count, bytes: a part of the large string, or of the begun field's value
/// 5  fields       UInt32 field count, and fields: the next ones of the large hash
/// 6  begun field  name; its value follows in parts
/// 7  value end    nothing more of the large value
/// 8  end          UInt64 count of keys
/// 9  timed hash, 10 timed fields, 11 timed begun field: as 2, 5 and 6, with an Int64 in front of each
///    field's name: its deadline, the highest number for none
/// 12 stream       key, UInt32 byte count of its head, the head (see ``StreamHead``), and elements as in 13
/// 13 elements     UInt32 element count, and elements: the next ones of the large stream, whose head has come in
///                 parts as bytes, 4. Each is how much larger the first number of its key is than that of the
///                 one before in the record, the second number, and a byte count, each short (see
///                 ``ShortNumber``); and bytes
/// 14 begun element  both numbers of a key, short; its bytes follow in parts
/// 15 collection   key, and elements as in 13, whose keys are their ``ElementOrder`` and 0. A large list, set or sorted
///                 set has parts 13 and 14, and no head. From ``FeatureVersion/collections`` on.
///                 From ``FeatureVersion/memberDeadlines`` on, a set's members are followed by the rows of ``MemberDeadlines``
/// ```
///
/// A record is its kind in one byte and the above. A key is `UInt8` type, plus 0x80 if it has a
/// deadline, plus 0x40 if it has a version, plus 0x20 if it has a mark; `UInt32` byte count and bytes; the deadline as
/// `Int64`, the version as `UInt32` and the ``CacheMark``, if there are any. Names and values are a `UInt32` byte count and bytes. Numbers have their lowest byte first.
enum SnapshotRecord: UInt8 {
    case string = 1
    case hash = 2
    case largeValue = 3
    case bytes = 4
    case fields = 5
    case begunField = 6
    case valueEnd = 7
    case end = 8
    case timedHash = 9
    case timedFields = 10
    case timedBegunField = 11
    case stream = 12
    case elements = 13
    case begunElement = 14
    case collection = 15

    static let deadlineBit: UInt8 = 0x80
    static let versionBit: UInt8 = 0x40
    static let markBit: UInt8 = 0x20
    /// What is left of a key's first byte is its type.
    static let keyBits = deadlineBit | versionBit | markBit
    /// Strings and values of fields from this size on are written in parts.
    static let largeByteCount = 16 << 10
    /// Spread values with more elements than this or more bytes are written in parts.
    static let smallElementCount = 64
    static let smallSpreadByteCount = 8 << 10
    /// Bytes of one part.
    static let partByteCount = 16 << 10
}

extension [UInt8] {
    mutating func append(_ record: SnapshotRecord) { append(record.rawValue) }

    mutating func append(keyOf entry: Entry) {
        let hasDeadline = entry.deadline != Entry.noDeadline
        let version = entry.version
        append(
            entry.type.rawValue | (hasDeadline ? SnapshotRecord.deadlineBit : 0)
                | (version != 0 ? SnapshotRecord.versionBit : 0)
                | (entry.isMarked ? SnapshotRecord.markBit : 0))
        append(counted: entry.key)
        if hasDeadline { append(littleEndian: entry.deadline) }
        if version != 0 { append(littleEndian: version) }
        entry.mark?.encode(into: &self)
    }

    mutating func append(counted bytes: Span<UInt8>) {
        append(littleEndian: UInt32(bytes.count))
        append(copying: bytes)
    }
}
