import Keyspace
import Primitives

/// A value's version in the log of the shard that it came from.
struct ForeignVersion {
    let version: UInt32
    /// That shard's log index when the value was read.
    let index: UInt64

    /// `watched` is an index of the same log.
    func mayHaveChanged(after watched: UInt64) -> Bool {
        Keyspace.mayHaveChanged(version, after: watched, through: index + 1)
    }

    func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: version)
        bytes.append(littleEndian: index)
    }
}

extension ForeignVersion {
    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        version = try reader.read(UInt32.self, "foreign version")
        index = try reader.read(UInt64.self, "foreign index")
    }
}
