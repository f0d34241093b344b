package import Primitives

/// What a backup file begins with: whose state it holds.
package struct BackupHeader: Equatable, Sendable {
    /// The version of Martlet that wrote it.
    package var version: String
    package var clusterName: String
    package var clusterID: String
    /// When the backup began, in milliseconds since the epoch.
    package var time: Int64
    /// What `CONFIG SET` had set, names and values in turn, and `plain.database0`.
    package var parameters: [String]

    package init(
        version: String, clusterName: String, clusterID: String, time: Int64, parameters: [String]
    ) {
        self.version = version
        self.clusterName = clusterName
        self.clusterID = clusterID
        self.time = time
        self.parameters = parameters
    }
}

/// What a backup holds of one shard: its state after one entry of its log.
package struct BackupShard: Equatable, Sendable {
    package var group: GroupID
    /// The index of that entry.
    package var index: LogIndex
    /// The shard's time when the snapshot had been taken, in milliseconds since the epoch: no earlier than that of the
    /// locks and entries that it holds.
    package var time: Int64
    /// Bytes of the snapshot that follows.
    package var byteCount: Int

    package init(group: GroupID, index: LogIndex, time: Int64, byteCount: Int) {
        self.group = group
        self.index = index
        self.time = time
        self.byteCount = byteCount
    }
}

/// The parts of a backup file.
///
/// ```
/// "MARTLET" and UInt8 format (1)
/// parts: UInt8 kind, UInt32 byte count, UInt32 checksum, bytes
///   1 header    version, cluster's name and id (each sized), Int64 time, UInt32 count of texts, and the
///               names and values of parameters, each sized
///   2 shard     UInt32 group, UInt64 index, Int64 time, UInt64 byte count of its snapshot
///   3 snapshot  the next bytes of that shard's snapshot file, as it lies on a node's disk
///   4 end       UInt32 count of shards
/// ```
///
/// A checksum is the CRC-32C of everything up to the end of its part, without the checksums. So a part that is
/// missing, doubled or out of its place is found too, and a file without its end is known to be cut off.
package enum BackupPart: Equatable, Sendable {
    case header(BackupHeader)
    case shard(BackupShard)
    case snapshot([UInt8])
    case end(shardCount: Int)

    static let magic = Array("MARTLET".utf8) + [1]
    static let headByteCount = 9
    /// No part that was written has more bytes.
    static let byteLimit = 64 << 20

    var kind: UInt8 {
        switch self {
        case .header: 1
        case .shard: 2
        case .snapshot: 3
        case .end: 4
        }
    }

    var body: [UInt8] {
        var bytes: [UInt8] = []
        switch self {
        case .header(let header):
            bytes.append(sized: header.version)
            bytes.append(sized: header.clusterName)
            bytes.append(sized: header.clusterID)
            bytes.append(littleEndian: header.time)
            bytes.append(littleEndian: UInt32(header.parameters.count))
            for text in header.parameters { bytes.append(sized: text) }
        case .shard(let shard):
            bytes.append(littleEndian: shard.group.rawValue)
            bytes.append(littleEndian: shard.index.rawValue)
            bytes.append(littleEndian: shard.time)
            bytes.append(littleEndian: UInt64(shard.byteCount))
        case .snapshot(let part): return part
        case .end(let shardCount): bytes.append(littleEndian: UInt32(shardCount))
        }
        return bytes
    }

    init(kind: UInt8, body: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(body)
        switch kind {
        case 1:
            var header = BackupHeader(
                version: try reader.readText("version"),
                clusterName: try reader.readText("cluster's name"),
                clusterID: try reader.readText("cluster's id"),
                time: try reader.read(Int64.self, "time"), parameters: [])
            for _ in 0..<(try reader.read(UInt32.self, "count of parameters")) {
                header.parameters.append(try reader.readText("parameter"))
            }
            self = .header(header)
        case 2:
            let group = GroupID(try reader.read(UInt32.self, "shard"))
            let index = LogIndex(try reader.read(UInt64.self, "index"))
            let time = try reader.read(Int64.self, "time")
            guard let byteCount = Int(exactly: try reader.read(UInt64.self, "byte count")) else {
                throw DecodingFailure(what: "byte count", offset: reader.offset)
            }
            self = .shard(BackupShard(group: group, index: index, time: time, byteCount: byteCount))
        case 3:
            self = .snapshot(body)
            return
        case 4: self = .end(shardCount: Int(try reader.read(UInt32.self, "count of shards")))
        default: throw DecodingFailure(what: "kind of part", offset: 0)
        }
        try reader.expectEnd("part of a backup")
    }
}

/// Makes the bytes of a backup file, part by part. A copy of an earlier one goes on from there.
package struct BackupWriter: Sendable {
    private var checksum: UInt32
    /// Of the file so far.
    package private(set) var byteCount: Int

    package init() {
        checksum = crc32c(BackupPart.magic.span)
        byteCount = BackupPart.magic.count
    }

    /// What the file begins with.
    package static var beginning: [UInt8] { BackupPart.magic }

    /// The next bytes of the file.
    package mutating func bytes(of part: BackupPart) -> [UInt8] {
        let body = part.body
        var bytes = [part.kind]
        bytes.append(littleEndian: UInt32(body.count))
        checksum = crc32c(body.span, continuing: crc32c(bytes.span, continuing: checksum))
        bytes.append(littleEndian: checksum)
        bytes += body
        byteCount += bytes.count
        return bytes
    }
}

/// Reads a backup file, part by part, and checks it.
package struct BackupReader: Sendable {
    private var checksum: UInt32 = 0
    /// Where in the file the next part is.
    package private(set) var offset = 0
    private var hasEnded = false

    package init() {}

    /// Reads the next part.
    ///
    /// - Parameter read: Reads so many bytes at an offset of the file; fewer at its end.
    /// - Returns: The part; `nil` behind the last one.
    /// - Throws: ``BackupFailure/corrupt(_:)`` when the file isn't what was written, or whatever `read` throws.
    package mutating func next(
        _ read: (_ byteCount: Int, _ offset: Int) throws(BackupFailure) -> [UInt8]
    ) throws(BackupFailure) -> BackupPart? {
        if offset == 0 {
            let magic = try read(BackupPart.magic.count, 0)
            guard !magic.starts(with: "REDIS".utf8), !magic.starts(with: "VALKEY".utf8) else {
                throw .corrupt("it is an RDB file of Redis or Valkey: use 'martlet import'")
            }
            guard magic == BackupPart.magic else {
                throw .corrupt("it is not a backup, or was written by a later version of Martlet")
            }
            offset = BackupPart.magic.count
            checksum = crc32c(BackupPart.magic.span)
        }
        let head = try read(BackupPart.headByteCount, offset)
        if hasEnded {
            guard head.isEmpty else { throw .corrupt("it has trailing data") }
            return nil
        }
        guard head.count == BackupPart.headByteCount else { throw .cutOff }
        let byteCount = Int(head[1]) | Int(head[2]) << 8 | Int(head[3]) << 16 | Int(head[4]) << 24
        guard byteCount <= BackupPart.byteLimit else { throw .corrupt("at byte \(offset)") }
        let body = try read(byteCount, offset + head.count)
        guard body.count == byteCount else { throw .cutOff }
        checksum = crc32c(
            body.span, continuing: crc32c(head.span.extracting(..<5), continuing: checksum))
        var expected: [UInt8] = []
        expected.append(littleEndian: checksum)
        guard head[5...].elementsEqual(expected) else { throw .corrupt("at byte \(offset)") }
        do throws(DecodingFailure) {
            let part = try BackupPart(kind: head[0], body: body)
            offset += head.count + byteCount
            if case .end = part { hasEnded = true }
            return part
        } catch {
            throw .corrupt("no readable \(error.what) in the part at byte \(offset)")
        }
    }
}

extension BackupFailure {
    static let cutOff = BackupFailure.corrupt("it is truncated")
}
