import Keyspace

extension SnapshotPieces.Piece {
    /// The flags beside the type in a key's first snapshot record. Each announces a field after the key's name.
    private static let deadlineBit: UInt8 = 0x80
    private static let versionBit: UInt8 = 0x40
    private static let markBit: UInt8 = 0x20

    /// Of a first piece: the low bytes of the log index at which the key last changed. Empty if the snapshot has none.
    var version: ArraySlice<UInt8> {
        guard records[1] & Self.versionBit != 0 else { return [] }
        let offset = 6 + key.count + (records[1] & Self.deadlineBit != 0 ? 8 : 0)
        return records[offset..<offset + 4]
    }

    /// The records without any fencing token or cache lease; `nil` if the key holds nothing else.
    var recordsWithoutTokens: [UInt8]? {
        guard type != .lock else { return nil }
        guard isFirst, records[1] & Self.markBit != 0 else { return records }
        // The record's kind, the type and the name's length precede the name.
        var offset = 6 + key.count
        if records[1] & Self.deadlineBit != 0 {
            let deadline = records[offset..<offset + 8].reversed().reduce(Int64(0)) {
                $0 << 8 | Int64($1)
            }
            // The lease of a missing key.
            guard deadline != .min else { return nil }
            offset += 8
        }
        if records[1] & Self.versionBit != 0 { offset += 4 }
        // The stale time stays. The token and the lease's end follow it.
        var cleared = records
        for index in offset + 8..<offset + 24 { cleared[index] = 0 }
        return cleared
    }
}
