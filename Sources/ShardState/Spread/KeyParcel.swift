import Primitives

/// The values of a request's keys, in their order, on their way to another shard. The reply to `read` may cover only the first keys.
package struct KeyParcel {
    package struct Item {
        /// Whether the receiver keeps what it has.
        var isUnchanged = false
        /// Of an absent key: the latest that it may have had.
        var version: UInt32 = 0
        /// Milliseconds that the receiver adds to deadlines.
        package var shift: Int64 = 0
        /// Empty if the key is absent.
        var value: [UInt8] = []
        /// Whether ``value`` is only a header. The rest is staged before the parcel is sent on.
        package var isSliced = false
        /// Whether clients are blocked on the key at its owner.
        var hasBlockedClients = false
        /// From the home shard: `false` if the key has only expired or been removed there. For an absent key that is moving, it also asks
        /// the receiver for a record, by which a `WATCH` from before the move is judged.
        var wasWritten = false
        /// The value's version on the home shard, if it is moving away from there or recently has.
        var origin: ForeignVersion?
    }

    /// Set in the count of capture rules if ``scriptTime`` follows it.
    private static var scriptTimeFlag: UInt32 { 1 << 31 }

    /// The sender's log index, clock and last fencing token.
    var index: UInt64 = 0
    package internal(set) var time: Int64 = 0
    var lastToken: UInt64 = 0
    /// The sender's ``ScriptClock/lastLogged``; 0 below ``FeatureVersion/risingValues``.
    var scriptTime: Int64 = 0
    /// Whether the keys may have been frozen by the entry after ``index``, which was partly applied. It is a flag of each item,
    /// where older releases ignore it.
    var isFrozenInNextEntry = false
    /// The size of all requested values, including those that were left out.
    package internal(set) var totalByteCount = 0
    var captures: [CaptureHandover] = []
    package var items: [Item] = []

    package var hasValues: Bool { items.contains { !$0.value.isEmpty } }

    package init(unchangedCount: Int = 0) {
        items = Array(repeating: Item(isUnchanged: true), count: unchangedCount)
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        index = try reader.read(UInt64.self, "index")
        time = try reader.read(Int64.self, "time")
        lastToken = try reader.read(UInt64.self, "token")
        totalByteCount = Int(try reader.read(Int64.self, "size"))
        let count = try reader.read(UInt32.self, "count of capture rules")
        if count & Self.scriptTimeFlag != 0 {
            scriptTime = try reader.read(Int64.self, "script time")
        }
        for _ in 0..<(count & ~Self.scriptTimeFlag) {
            captures.append(try CaptureHandover(reading: &reader))
        }
        while !reader.isAtEnd {
            let flags = try reader.read(UInt8.self, "flags")
            isFrozenInNextEntry = flags & 8 != 0
            items.append(
                Item(
                    isUnchanged: flags & 1 != 0,
                    version: try reader.read(UInt32.self, "version"),
                    shift: try reader.read(Int64.self, "shift"),
                    value: try reader.readSized("value"), isSliced: flags & 16 != 0,
                    hasBlockedClients: flags & 2 != 0, wasWritten: flags & 32 != 0,
                    origin: flags & 4 == 0 ? nil : try ForeignVersion(reading: &reader)))
        }
    }

    package var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(items.reduce(32) { $0 + 17 + $1.value.count })
        bytes.append(littleEndian: index)
        bytes.append(littleEndian: time)
        bytes.append(littleEndian: lastToken)
        bytes.append(littleEndian: Int64(totalByteCount))
        bytes.append(
            littleEndian: UInt32(captures.count) | (scriptTime == 0 ? 0 : Self.scriptTimeFlag))
        if scriptTime != 0 { bytes.append(littleEndian: scriptTime) }
        for handover in captures { handover.encode(into: &bytes) }
        for item in items {
            var flags: UInt8 = (item.isUnchanged ? 1 : 0) | (item.hasBlockedClients ? 2 : 0)
            if isFrozenInNextEntry { flags |= 8 }
            if item.isSliced { flags |= 16 }
            if item.wasWritten { flags |= 32 }
            bytes.append(item.origin == nil ? flags : flags | 4)
            bytes.append(littleEndian: item.version)
            bytes.append(littleEndian: item.shift)
            bytes.append(sized: item.value)
            item.origin?.encode(into: &bytes)
        }
        return bytes
    }
}
