import Primitives

/// What the console asks of event loops. Each query is a bounded amount of work, and leaves no state behind.
package enum InventoryQuery: Equatable, Sendable {
    /// The event loop's figures, its recent flushes, and the databases that it leads.
    case overview
    /// Each key is answered by its leader.
    case lengths([Key])
    /// The same, with the first members of sets.
    case members([Key])
    case scan(Scan)

    package struct Key: Hashable, Sendable {
        package let database: DatabaseID
        package let name: [UInt8]

        package init(_ name: [UInt8], in database: DatabaseID) {
            (self.name, self.database) = (name, database)
        }
    }

    /// The keys of one database in one shard.
    package struct Part: Hashable, Sendable {
        package let shard: GroupID
        package let database: DatabaseID

        package init(shard: GroupID, database: DatabaseID) {
            (self.shard, self.database) = (shard, database)
        }
    }

    /// One step of a scan. Its cursor is valid on every replica.
    package struct Scan: Equatable, Sendable {
        package let part: Part
        package let cursor: UInt64
        /// The step reports about one key in `keyStride`, and one per `byteStride` bytes.
        package let keyStride: Int
        package let byteStride: Int

        package init(_ part: Part, cursor: UInt64, keyStride: Int, byteStride: Int) {
            (self.part, self.cursor) = (part, cursor)
            (self.keyStride, self.byteStride) = (keyStride, byteStride)
        }
    }

    /// The most keys in one query.
    package static let lengthKeyLimit = 500
    package static let memberKeyLimit = 16
    /// The most members that are reported of a set.
    package static let memberLimit = 500
    /// Longer key names are cut, and longer members are left out.
    package static let nameByteLimit = 256
    package static let largestKeyCount = 10
    /// Smaller keys are never among the largest.
    package static let largeByteCount = 10 << 10
    /// A scan reports every key that begins like one of these: Celery and BullMQ have no index of their queues.
    package static let celeryBindingPrefix = Array("_kombu.binding.".utf8)
    package static let bullPrefixes = [Array("bull:".utf8), Array("{bull}:".utf8)]
    /// BullMQ's keys must also end like this, since each job has a key too.
    package static let bullSuffix = Array(":meta".utf8)

    package func encode(into bytes: inout [UInt8]) {
        switch self {
        case .overview: bytes.append(1)
        case .lengths(let keys):
            bytes.append(2)
            for key in keys { key.encode(into: &bytes) }
        case .members(let keys):
            bytes.append(3)
            for key in keys { key.encode(into: &bytes) }
        case .scan(let scan):
            bytes.append(4)
            scan.part.encode(into: &bytes)
            bytes.append(littleEndian: scan.cursor)
            bytes.append(littleEndian: UInt64(clamping: scan.keyStride))
            bytes.append(littleEndian: UInt64(clamping: scan.byteStride))
        }
    }

    /// Reads the rest of a frame.
    package init(reading reader: inout ByteReader) throws(DecodingFailure) {
        switch try reader.read(UInt8.self, "inventory query") {
        case 1: self = .overview
        case 2: self = .lengths(try Self.readKeys(&reader, limit: Self.lengthKeyLimit))
        case 3: self = .members(try Self.readKeys(&reader, limit: Self.memberKeyLimit))
        case 4:
            self = .scan(
                Scan(
                    try Part(reading: &reader), cursor: try reader.read(UInt64.self, "cursor"),
                    keyStride: try reader.readQuantity("key stride"),
                    byteStride: try reader.readQuantity("byte stride")))
        default: throw DecodingFailure(what: "inventory query", offset: reader.offset - 1)
        }
    }

    private static func readKeys(_ reader: inout ByteReader, limit: Int) throws(DecodingFailure)
        -> [Key]
    {
        var keys: [Key] = []
        while !reader.isAtEnd {
            guard keys.count < limit else {
                throw DecodingFailure(what: "key count", offset: reader.offset)
            }
            keys.append(try Key(reading: &reader))
        }
        return keys
    }

    fileprivate static func readDatabase(_ reader: inout ByteReader) throws(DecodingFailure)
        -> DatabaseID
    {
        guard let database = DatabaseID(rawValue: try reader.read(UInt8.self, "database")) else {
            throw DecodingFailure(what: "database", offset: reader.offset - 1)
        }
        return database
    }
}

extension InventoryQuery.Key {
    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        self.init(try reader.readSized("key"), in: try InventoryQuery.readDatabase(&reader))
    }

    func encode(into bytes: inout [UInt8]) {
        bytes.append(sized: name)
        bytes.append(database.rawValue)
    }
}

extension InventoryQuery.Part {
    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        self.init(
            shard: GroupID(try reader.read(UInt32.self, "shard")),
            database: try InventoryQuery.readDatabase(&reader))
    }

    func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: shard.rawValue)
        bytes.append(database.rawValue)
    }
}
