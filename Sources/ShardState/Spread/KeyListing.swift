import Primitives

/// The reply to `begin`, `scan` and `handover`: keys with a number each, behind two numbers.
package struct KeyListing {
    /// `begin`: the generation. `scan`: the next cursor, or 0 at the end. `handover`: the last fencing token.
    package var head: UInt64 = 0
    /// `scan` and `handover`: the last slot of the shard's range.
    package var lastSlot: UInt16 = 0
    /// `begin`: borrowed keys with their loans. `scan`: keys with their sizes. `handover`: empty keys with the step's log index
    /// and the last script time.
    package var items: [(key: [UInt8], number: UInt64)] = []

    init() {}

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        (head, lastSlot) = (
            try reader.read(UInt64.self, "head"), try reader.read(UInt16.self, "slot")
        )
        while !reader.isAtEnd {
            items.append((try reader.readSized("key"), try reader.read(UInt64.self, "number")))
        }
    }

    var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: head)
        bytes.append(littleEndian: lastSlot)
        for (key, number) in items {
            bytes.append(sized: key)
            bytes.append(littleEndian: number)
        }
        return bytes
    }
}
