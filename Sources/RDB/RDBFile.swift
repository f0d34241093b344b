import Commands
import Keyspace
import Primitives

/// Goes through a file that Redis or Valkey has saved. It holds as much of the file as its largest key needs.
///
/// ```
/// file   "REDIS" and 4 digits or "VALKEY" and 3, records, 0xFF, CRC-64 of all before (0: none was made)
/// key    [deadline], [idle time or frequency], an RDBType, the name, the value
/// ```
package struct RDBFile {
    package enum Item: Equatable, Sendable {
        /// The keyspace has it now, unless it has expired or is empty.
        case key(name: [UInt8], database: UInt64)
        /// Consecutive small keys of a database that Martlet has. The batch lacks the expired ones.
        case keys(RecordBatch, database: UInt64, expiredCount: Int)
        /// A key whose value was passed over; `what` says what it holds.
        case otherKey(name: [UInt8], database: UInt64, what: String)
        /// The text of a library of functions.
        case library([UInt8])
        /// Data of a module that belongs to no key was passed over.
        case moduleData(name: String)
        /// The file declares itself the base of a multi-part AOF.
        case aofBase
        /// The next key is exempt from eviction.
        case evictionExemption
    }

    /// Which keys come as ``Item/keys(_:database:expiredCount:)``.
    package struct Batching {
        /// Bounds the encoded size of a value.
        let valueByteLimit: Int
        /// Whether values are checked but not encoded.
        let omitsValues: Bool

        package init(valueByteLimit: Int, omitsValues: Bool = false) {
            (self.valueByteLimit, self.omitsValues) = (valueByteLimit, omitsValues)
        }
    }

    /// Why nothing more can be read. The text goes on a sentence that begins with the file's name.
    package struct Failure: Error, Equatable, Sendable {
        package let text: String
        /// The key whose value can't be read, and its database.
        package fileprivate(set) var key: [UInt8]?
        package fileprivate(set) var database: UInt64 = 0

        package init(_ text: String) { self.text = text }
    }

    /// The byte that begins a record which is no key.
    enum Opcode: UInt8 {
        /// Redis Enterprise: how recently the next key was used.
        case enterpriseRecency = 0x6B
        case evictionExemption = 0xF1
        /// In Valkey, a replicated command within a synchronization.
        case hashTemplate = 0xF2
        case keyMetadata = 0xF3
        case slotSizes = 0xF4
        case library = 0xF5
        /// Written by the release candidates of Redis 7.0.
        case prereleaseLibrary = 0xF6
        case moduleData = 0xF7
        case idleSeconds = 0xF8
        case frequency = 0xF9
        case information = 0xFA
        case tableSizes = 0xFB
        case deadlineMilliseconds = 0xFC
        case deadlineSeconds = 0xFD
        case database = 0xFE
        case end = 0xFF
    }

    private static let headerByteCount = 9
    private static let firstVersionWithChecksum: UInt16 = 5
    /// Of ``RDBValue/byteCount``, which counts 16 bytes more for each number and string. No restore takes what has more.
    private static let valueByteLimit = 8 << 30
    /// What ends a file that a server has sent without its length. `redis-cli --rdb -` leaves it there.
    private static let endMarkByteCount = 40

    /// Answers so many bytes of the file from an offset on; fewer only at its end.
    package typealias Source = (_ byteCount: Int, _ offset: Int) throws(Failure) -> [UInt8]

    private let source: Source
    private let chunkByteCount: Int
    /// The newest known version of the file's format that is no newer than the file. Servers add types, but keep those they have.
    private let version: UInt16
    private var isValkeys: Bool { RDBType.isValkeys(version: version) }
    private var templates = RDBHashTemplates()
    /// The part of the file that is here, where that begins, and the checksum of all before it.
    private var window: (bytes: [UInt8], offset: Int, checksum: UInt64)
    /// Whether the commands of an AOF may follow the end.
    package var isPreamble = false
    /// Where the next record begins; after the last one, where the checksum ends.
    package private(set) var offset = headerByteCount
    private var database: UInt64 = 0
    /// That of the next key.
    private var deadline = Keyspace.noDeadline
    private let transcoder: RDBTranscoder
    /// Where the transcoder last stopped before a record that it can't convert.
    private var interruption = 0

    /// Reads the header. The rest will be read `chunkByteCount` bytes at a time, or more.
    package init(chunkByteCount: Int, batching: Batching, source: @escaping Source) throws(Failure)
    {
        let header = try source(Self.headerByteCount, 0)
        guard header.count == Self.headerByteCount,
            let name = ["REDIS", "VALKEY"].first(where: { header.starts(with: $0.utf8) }),
            let version = UInt16(String(decoding: header.dropFirst(name.count), as: UTF8.self))
        else { throw Failure("is no RDB file" + Self.guess(header)) }
        let newest = name == "VALKEY" ? RDBType.newestValkeyVersion : RDBType.newestRedisVersion
        self.version = RDBType.knows(version: version) ? version : newest
        (self.source, self.chunkByteCount) = (source, chunkByteCount)
        window = (header, 0, 0)
        transcoder = RDBTranscoder(batching)
    }

    /// Reads up to the next item.
    ///
    /// - Parameters:
    ///   - keyspace: Gets the key, if the item is one. Its correction converts the deadlines.
    ///   - now: Keys and fields whose deadlines aren't later are left out.
    /// - Returns: `nil` at the end, when the checksum is right. It must not be called again then.
    /// - Throws: What is wrong with the file.
    package mutating func next(into keyspace: inout Keyspace, now: Int64) throws(Failure) -> Item? {
        while true {
            if keyspace.clockCorrection == .none, let keys = transcode(now: now) { return keys }
            let bytes = window.bytes
            var reader = RDBReader(bytes.span.extracting(droppingFirst: offset - window.offset))
            if reader.skip(if: Opcode.end.rawValue) {
                try checkEnd()
                return nil
            }
            do throws(CommandError) {
                let item = try readRecord(&reader, into: &keyspace, now: now)
                offset += reader.offset
                if let item { return item }
            } catch {
                if reader.hasRunOut, try readMore() { continue }
                throw failure(error)
            }
        }
    }

    private mutating func transcode(now: Int64) -> Item? {
        let bytes = window.bytes
        guard offset != interruption, deadline == Keyspace.noDeadline,
            database < DatabaseID.wholeCount,
            let run = transcoder.convert(
                bytes.span.extracting(droppingFirst: offset - window.offset), now: now)
        else { return nil }
        offset += run.inputByteCount
        if run.isInterrupted { interruption = offset }
        return .keys(run.batch, database: database, expiredCount: run.expiredCount)
    }

    /// Describes the record at ``offset``, which can't be read.
    private func failure(_ error: CommandError) -> Failure {
        let bytes = window.bytes
        var reader = RDBReader(bytes.span.extracting(droppingFirst: offset - window.offset))
        guard let byte = try? reader.byte() else {
            return Failure("is cut off: it ends at byte \(offset) without an end marker")
        }
        let isKey = byte <= RDBType.lastAssigned
        let text: String
        if error != .badFormat {
            text = "can't be read beyond byte \(offset): \(error.text.dropFirst("ERR ".count))"
        } else if isKey || Opcode(rawValue: byte) != nil {
            let kind = isKey ? "type" : "opcode"
            text =
                "is damaged or cut off: the record of \(kind) \(byte) at byte \(offset) can't be read"
        } else {
            text =
                "has the unknown type or opcode \(byte) at byte \(offset): it is damaged, or from an unsupported server"
        }
        var failure = Failure(text)
        if isKey { failure.key = try? reader.string() }
        failure.database = database
        return failure
    }

    /// Moves the window to the next record, and at least doubles what is here of it.
    ///
    /// - Returns: Whether the file had more.
    private mutating func readMore() throws(Failure) -> Bool {
        let (bytes, doneCount) = (window.bytes, offset - window.offset)
        let more = try source(
            max(chunkByteCount, bytes.count - doneCount), window.offset + bytes.count)
        let checksum = crc64(bytes.span.extracting(first: doneCount), after: window.checksum)
        window = (bytes.dropFirst(doneCount) + more, offset, checksum)
        return !more.isEmpty
    }

    private mutating func readRecord(
        _ reader: inout RDBReader, into keyspace: inout Keyspace, now: Int64
    ) throws(CommandError) -> Item? {
        let byte = try reader.byte()
        switch Opcode(rawValue: byte) {
        case nil:
            let item = try readKey(ofType: byte, &reader, into: &keyspace, now: now)
            deadline = Keyspace.noDeadline
            return item
        case .library: return .library(try reader.string())
        case .prereleaseLibrary: return .library(try reader.prereleaseLibrary())
        case .moduleData:
            let name = try reader.moduleName()
            try reader.skipModuleValue()
            return .moduleData(name: name)
        case .evictionExemption:
            guard !isValkeys else { throw .badFormat }
            return .evictionExemption
        case .hashTemplate:
            guard !isValkeys else {
                throw CommandError("ERR it has commands of a forkless synchronization; use SAVE")
            }
            try templates.define(from: &reader)
        case .keyMetadata:
            guard !isValkeys else {
                throw CommandError("ERR it was saved while a slot was moving; save it again")
            }
            for _ in 0..<(try reader.count()) {
                _ = try reader.skip(4)
                try reader.skipModuleValue()
            }
        case .deadlineMilliseconds: deadline = try reader.signed(8)
        case .deadlineSeconds: deadline = try reader.signed(4) * 1000
        case .database: database = try reader.length()
        case .slotSizes: for _ in 0..<3 { _ = try reader.length() }
        case .tableSizes: for _ in 0..<2 { _ = try reader.length() }
        case .idleSeconds, .enterpriseRecency: _ = try reader.length()
        case .frequency: _ = try reader.byte()
        case .information:
            let (name, value) = (try reader.string(), try reader.string())
            if name.elementsEqual("aof-base".utf8), value.elementsEqual("1".utf8) {
                return .aofBase
            }
        case .end: preconditionFailure("the end is no record")
        }
        return nil
    }

    private func readKey(
        ofType byte: UInt8, _ reader: inout RDBReader, into keyspace: inout Keyspace, now: Int64
    ) throws(CommandError) -> Item {
        let name = try reader.string()
        let deadline = keyspace.clockCorrection.stamp(of: deadline)
        let what: String
        if let foreign = try reader.skipForeignValue(type: byte, isValkeys: isValkeys) {
            what = foreign
        } else {
            var value = RDBValue(byteLimit: RDBReader.noByteLimit)
            try value.readForImport(type: byte, version: version, templates, from: &reader)
            if let unstorable = value.unstorable {
                what = unstorable
            } else if value.byteCount > Self.valueByteLimit
                || max(name.count, value.longestByteCount) > Keyspace.restoredByteLimit
            {
                what = Self.tooLarge
            } else {
                var place = keyspace.locate(name.span, now: now)
                // An old bug of Redis has left empty lists and the like in files.
                if !value.isEmpty {
                    try value.store(as: name.span, at: &place, deadline: deadline, in: &keyspace)
                }
                return .key(name: name, database: database)
            }
        }
        // Nobody misses one that has expired.
        return deadline > now
            ? .otherKey(name: name, database: database, what: what)
            : .key(name: name, database: database)
    }

    /// What a key holds that no restore can write.
    package static let tooLarge = "more than \(Keyspace.restoredByteLimit >> 20) MB"

    /// Checks what follows the end's opcode.
    private mutating func checkEnd() throws(Failure) {
        var rest = try source(64, offset + 1)
        if version >= Self.firstVersionWithChecksum {
            var reader = ByteReader(rest)
            guard let told = try? reader.read(UInt64.self, "checksum") else {
                throw Failure("is cut off: its checksum is missing")
            }
            let bytes = window.bytes
            let found = crc64(
                bytes.span.extracting(first: offset + 1 - window.offset), after: window.checksum)
            guard told == 0 || told == found else {
                throw Failure("is damaged: its checksum is wrong")
            }
            rest.removeFirst(reader.offset)
            offset += reader.offset
        }
        offset += 1
        let isEndMark =
            rest.count == Self.endMarkByteCount && rest.allSatisfy("0123456789abcdef".utf8.contains)
        guard rest.isEmpty || isEndMark || isPreamble else {
            throw Failure(
                "has more behind its end, as an AOF file has. The name of an AOF must end in .aof")
        }
    }

    private static func guess(_ header: [UInt8]) -> String {
        if header.isEmpty { return ": it is empty" }
        if header.starts(with: [0x1F, 0x8B]) { return ": unpack it with gunzip first" }
        if header.starts(with: [0x04, 0x22, 0x4D, 0x18]) { return ": unpack it with unlz4 first" }
        if header.starts(with: [0x28, 0xB5, 0x2F, 0xFD]) { return ": unpack it with unzstd first" }
        if header.starts(with: "VCS".utf8) {
            return ", but Valkey's compressed form. Save it with 'rdbcompression yes'"
        }
        if ["*", "#TS:", "file "].contains(where: { header.starts(with: $0.utf8) }) {
            return ", but perhaps a part of an AOF. Name its directory"
        }
        return ": it begins with neither REDIS nor VALKEY and a version"
    }
}

extension RDBReader {
    /// A file's strings take at most 88 times its bytes.
    static let noByteLimit = Int.max / 2

    mutating func string() throws(CommandError) -> [UInt8] {
        var strings = RDBStrings(byteLimit: Self.noByteLimit)
        let index = try string(into: &strings)
        return [UInt8](copying: strings[index])
    }

    /// Reads a name, an engine, an optional description and the code, and returns them as `FUNCTION LOAD` takes them.
    fileprivate mutating func prereleaseLibrary() throws(CommandError) -> [UInt8] {
        let (name, engine) = (try string(), try string())
        if try length() != 0 { _ = try string() }
        let parts: [[UInt8]] = [
            Array("#!".utf8), engine, Array(" name=".utf8), name, [0x0A], try string(),
        ]
        return Array(parts.joined())
    }
}
