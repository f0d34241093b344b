import Commands
import Keyspace
import Primitives

/// Encodes the file that ``RDBFile`` reads, one key at a time. A copy of an earlier encoder continues from there.
package struct RDBEncoder {
    private let format: RDBFormat
    private let keepsDocuments: Bool
    private var writer = RDBWriter(byteLimit: .max)
    private var checksum: UInt64 = 0
    private var database: Int?
    /// Bytes that ``flush(to:)`` has handed out.
    package private(set) var flushedByteCount = 0

    /// Only a server with a JSON module loads a file that has documents.
    package init(format: RDBFormat, keepsDocuments: Bool) {
        self.format = format
        self.keepsDocuments = keepsDocuments
        writer.removeAll()
        for byte in format.header.utf8 { writer.byte(byte) }
    }

    /// The name of the auxiliary field that starts a file of `SAVE`. Loaders ignore it.
    package static let savedMark = "martlet-save"

    /// Call it before the first key.
    package mutating func markAsSaved() {
        append(.information)
        for text in [Self.savedMark, "yes"] {
            writer.byte(UInt8(text.utf8.count))
            for byte in text.utf8 { writer.byte(byte) }
        }
    }

    package var bufferedByteCount: Int { writer.bytes.count }

    /// Appends a key, unless Redis lacks its type. Databases may alternate.
    ///
    /// - Parameters:
    ///   - key: The key that `place` was looked up for.
    ///   - place: Where the key is.
    ///   - keyspace: A scratch keyspace: the value may be changed.
    ///   - database: The database number in the file.
    ///   - losses: Gets what the file doesn't preserve.
    /// - Returns: Whether the file has the key.
    package mutating func append(
        _ key: [UInt8], at place: borrowing Place, in keyspace: inout Keyspace, database: Int,
        losses: inout [RDBLoss]
    ) -> Bool {
        guard let type = place.type else { return false }
        let typeOffset: Int
        switch type {
        case .lock, .rate, .once:
            losses.append(type == .lock ? .lock : type == .rate ? .rateLimit : .onceReply)
            return false
        case .index:
            losses.append(.searchIndex)
            return false
        case .sharding:
            losses.append(.missingPartitions)
            return false
        case .json:
            guard keepsDocuments else {
                losses.append(.document)
                return false
            }
            typeOffset = begin(key, deadline: place.deadline, database: database)
            writer.document(keyspace.bytes(at: place))
        case .string:
            typeOffset = begin(key, deadline: place.deadline, database: database)
            if keyspace.mark(at: place) != nil { losses.append(.staleTime) }
            writer.type = .string
            writer.string(keyspace.string(at: place))
        case .list, .set, .sortedSet:
            typeOffset = begin(key, deadline: place.deadline, database: database)
            writer.collection(at: place, in: keyspace, keepsMemberTTLs: format == .redis812)
            if writer.type == .set,
                keyspace.earliestMemberDeadline(at: place) != Keyspace.noDeadline
            {
                losses.append(.memberTTLs)
            }
        case .hash:
            typeOffset = begin(key, deadline: place.deadline, database: database)
            writer.hash(at: place, in: keyspace, timedType: format.timedHashType)
            if writer.type == .hash,
                keyspace.earliestFieldDeadline(at: place) != Keyspace.noDeadline
            {
                losses.append(.fieldTTLs)
            }
        case .stream:
            typeOffset = begin(key, deadline: place.deadline, database: database)
            let stream = keyspace.findStream(at: place)
            losses += format.adapt(&keyspace[stream], now: place.now)
            if !writer.stream(keyspace[stream], in: format, now: place.now), format.padsListpacks {
                losses.append(.unportableListpack)
            }
        }
        writer.storeType(at: typeOffset)
        return true
    }

    /// Ends the file. `libraries` is a payload of `FUNCTION DUMP`, or empty.
    package mutating func end(libraries: [UInt8]) {
        for byte in libraries.dropLast(RDBFooter.byteCount) { writer.byte(byte) }
        append(.end)
        let bytes = writer.bytes
        let sum = crc64(bytes.span, after: checksum)
        for index in 0..<8 { writer.byte(UInt8(truncatingIfNeeded: sum >> (8 * index))) }
    }

    /// Hands the buffered bytes and their offset in the file to `write`.
    package mutating func flush<Failure: Error>(
        to write: ([UInt8], Int) throws(Failure) -> Void
    ) throws(Failure) {
        defer { writer.removeAll() }
        let bytes = writer.bytes
        try write(bytes, flushedByteCount)
        checksum = crc64(bytes.span, after: checksum)
        flushedByteCount += bytes.count
    }

    /// Writes all that precedes a value, and returns the offset of its type byte.
    private mutating func begin(_ key: [UInt8], deadline: Int64, database: Int) -> Int {
        if database != self.database {
            append(.database)
            writer.count(database)
            self.database = database
        }
        if deadline != Keyspace.noDeadline {
            append(.deadlineMilliseconds)
            writer.time(deadline)
        }
        let offset = writer.bytes.count
        writer.byte(0)
        writer.string(key.span)
        return offset
    }

    private mutating func append(_ opcode: RDBFile.Opcode) { writer.byte(opcode.rawValue) }
}
