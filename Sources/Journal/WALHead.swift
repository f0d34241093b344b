import Primitives

/// Which segment a WAL had reached: written after that segment's first batch, and before anything rests
/// on it. It is a file of its own, so that a loss of segments is noticed.
///
/// | offset | bytes | |
/// |---|---|---|
/// | 0 | 8 | `MARTLETH` |
/// | 8 | 4 | format version |
/// | 12 | 8 | WAL id |
/// | 20 | 8 | sequence number of the segment; 0 when none has been begun |
/// | 28 | 4 | CRC-32C of the above |
package struct WALHead: Equatable, Sendable {
    static let byteCount = 32
    static let version: UInt32 = 1
    private static let magic = [UInt8]("MARTLETH".utf8)

    var walID: UInt64
    var sequence: UInt64

    /// That of a WAL in which no segment has been begun.
    package static let beginning = WALHead(walID: 0, sequence: 0)

    package func encode() -> [UInt8] {
        var bytes = Self.magic
        bytes.append(littleEndian: Self.version)
        bytes.append(littleEndian: walID)
        bytes.append(littleEndian: sequence)
        bytes.append(littleEndian: crc32c(bytes.span))
        return bytes
    }
}

extension WALHead {
    enum Reading {
        case valid(WALHead)
        case newer(UInt32)
        case invalid
    }

    /// In every format version the magic, the version and the checksum stay where they are.
    static func read(from bytes: [UInt8]) -> Reading {
        guard bytes.count >= byteCount, bytes[0..<8].elementsEqual(magic),
            load(UInt32.self, bytes, 28) == crc32c(bytes.span.extracting(0..<28))
        else { return .invalid }
        let version = load(UInt32.self, bytes, 8)
        guard version <= Self.version else { return .newer(version) }
        return .valid(
            WALHead(
                walID: load(UInt64.self, bytes, 12), sequence: load(UInt64.self, bytes, 20)))
    }
}
