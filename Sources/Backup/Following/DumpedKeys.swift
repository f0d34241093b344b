import Keyspace
import Primitives

/// Values that `DUMP` has answered, put together as an RDB file, so that they are read as those of any other.
struct DumpedKeys {
    private var records: [UInt8] = []
    /// Of the server's format.
    private var version = 9
    /// How many bytes each key has that was added.
    private(set) var sizes: [(key: SourceKey, byteCount: Int)] = []

    /// A payload ends with its version and a checksum.
    private static let footerByteCount = 10
    /// From this version on, the format is Valkey's own.
    private static let firstValkeyVersion = 80

    /// Adds a key with its deadline, in milliseconds since 1970.
    ///
    /// - Returns: Whether the payload can be one.
    mutating func add(_ key: SourceKey, payload: [UInt8], deadline: Int64?) -> Bool {
        let end = payload.count - Self.footerByteCount
        guard end > 1 else { return false }
        version = Int(payload[end]) | Int(payload[end + 1]) << 8
        begin(key, type: payload[0], deadline: deadline)
        records += payload[1..<end]
        sizes.append((key, payload.count))
        return true
    }

    /// Adds an empty string that has expired long ago. To write it removes the key from any database, and may be done twice.
    mutating func addRemoval(of key: SourceKey) {
        begin(key, type: 0, deadline: 1)
        records.append(0)
    }

    private mutating func begin(_ key: SourceKey, type: UInt8, deadline: Int64?) {
        records.append(0xFE)
        append(length: key.database)
        if let deadline {
            records.append(0xFC)
            records.append(littleEndian: deadline)
        }
        records.append(type)
        append(length: UInt64(key.name.count))
        records += key.name
    }

    private mutating func append(length: UInt64) {
        records.append(0x81)
        records.append(littleEndian: length.byteSwapped)
    }

    /// Reads the keys; `name` begins an error, and `zero` is where database 0 goes. Those that have expired are read too.
    func read(
        named name: String, zero: DatabaseID, correction: ClockCorrection = .none,
        _ visit: (ImportedKey) throws(BackupFailure) -> Void
    ) throws(BackupFailure) -> ImportSummary {
        let (product, digitCount) =
            version >= Self.firstValkeyVersion ? ("VALKEY", 3) : ("REDIS", 4)
        let header = product + ("000\(version)").suffix(digitCount)
        // A checksum of 0 says that none was made.
        let contents = Array(header.utf8) + records + [0xFF] + [UInt8](repeating: 0, count: 8)
        let file = ImportedFile(named: name, contents: contents)
        file.correction = correction
        return try file.read(zero: zero, now: 0) { key, _ throws(BackupFailure) in try visit(key) }
    }
}
