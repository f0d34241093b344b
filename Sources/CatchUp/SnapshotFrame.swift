import Primitives

/// What travels in a ``FrameType/snapshotChunk`` frame. The numbers go over the wire: append only.
package enum SnapshotFrame: Equatable, Sendable {
    case chunk(
        group: GroupID, metadata: SnapshotMetadata, offset: Int, totalByteCount: Int,
        checksum: UInt32, bytes: [UInt8])
    /// The receiver has everything before `nextOffset`.
    case acknowledgement(group: GroupID, index: LogIndex, nextOffset: Int)

    package var group: GroupID {
        switch self {
        case .chunk(let group, _, _, _, _, _), .acknowledgement(let group, _, _): group
        }
    }

    package func encode() -> [UInt8] {
        var bytes: [UInt8] = []
        switch self {
        case .chunk(let group, let metadata, let offset, let total, let checksum, let part):
            bytes.append(1)
            bytes.append(littleEndian: group.rawValue)
            bytes.append(littleEndian: metadata.index.rawValue)
            bytes.append(littleEndian: metadata.term.rawValue)
            bytes.append(littleEndian: metadata.stamp)
            metadata.configuration.encode(into: &bytes)
            bytes.append(littleEndian: UInt64(offset))
            bytes.append(littleEndian: UInt64(total))
            bytes.append(littleEndian: checksum)
            bytes.append(sized: part)
        case .acknowledgement(let group, let index, let nextOffset):
            bytes.append(2)
            bytes.append(littleEndian: group.rawValue)
            bytes.append(littleEndian: index.rawValue)
            bytes.append(littleEndian: UInt64(nextOffset))
        }
        return bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        let kind = try reader.read(UInt8.self, "snapshot frame kind")
        let group = GroupID(try reader.read(UInt32.self, "group"))
        let index = try reader.readIndex("index")
        switch kind {
        case 1:
            let term = try reader.readTerm("term")
            let stamp = try reader.readStamp("stamp")
            let metadata = SnapshotMetadata(
                index: index, term: term, configuration: try Configuration(reading: &reader),
                stamp: stamp)
            let offset = try reader.read(UInt64.self, "offset")
            let total = try reader.read(UInt64.self, "total")
            let checksum = try reader.read(UInt32.self, "checksum")
            self = .chunk(
                group: group, metadata: metadata, offset: Int(truncatingIfNeeded: offset),
                totalByteCount: Int(truncatingIfNeeded: total), checksum: checksum,
                bytes: try reader.readSized("chunk"))
        case 2:
            self = .acknowledgement(
                group: group, index: index,
                nextOffset: Int(
                    truncatingIfNeeded: try reader.read(UInt64.self, "next offset")))
        default: throw DecodingFailure(what: "snapshot frame kind", offset: 0)
        }
        try reader.expectEnd("snapshot frame")
    }
}
