import Primitives

/// The databases that a shard's periodic entries may change (docs/internals/storage.md). Replicated state, which a split copies.
///
/// ```
/// UInt64 epoch · UInt32 databases
/// ```
package struct ShardDurability: Sendable {
    /// A periodic entry's stamp is less than this after that of the last entry that isn't periodic.
    package static let horizonMilliseconds: Int64 = 5000
    /// How far a power failure can put the fencing tokens ahead of the clock, even if it follows another at once.
    package static let tokenLeadMilliseconds = 2 * horizonMilliseconds

    package private(set) var periodic = DatabaseMask()
    /// Of the metadata that it was taken from, so that an outdated leader can't undo a change; 0 if the shard has never had one.
    package private(set) var epoch: UInt64 = 0

    package init() {}

    package init(periodic: DatabaseMask, epoch: UInt64) {
        (self.periodic, self.epoch) = (periodic, epoch)
    }

    package init(reading reader: inout ByteReader) throws(DecodingFailure) {
        epoch = try reader.read(UInt64.self, "epoch of the durability")
        periodic = DatabaseMask(bits: try reader.read(UInt32.self, "periodic databases"))
    }

    /// Takes the encoded state if it is newer.
    package mutating func adopt(_ bytes: Span<UInt8>) throws(DecodingFailure) {
        var reader = ByteReader([UInt8](copying: bytes))
        let other = try ShardDurability(reading: &reader)
        if other.epoch > epoch { self = other }
    }

    package func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: epoch)
        bytes.append(littleEndian: periodic.bits)
    }

    var stateHash: UInt64 {
        epoch == 0 ? 0 : SplitMix64.mix(SplitMix64.mix(epoch) &+ UInt64(periodic.bits))
    }
}
