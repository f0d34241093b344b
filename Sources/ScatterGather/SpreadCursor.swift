import Primitives

/// A `SCAN` cursor of database 0 while it has spread keys. Each shard walks its one table in hash order.
///
/// The shard's first slot occupies bits 1 to 14, which a table's own cursor leaves zero; bit 0 would mark a `ShortCursor`. A walk therefore
/// survives the first rule, and cursors stay below 2^53, as JavaScript clients need.
struct SpreadCursor {
    let rawValue: UInt64

    var slot: SlotID { SlotID(UInt16((rawValue & 0x7FFF) >> 1)) }
    /// The cursor within the shard.
    var position: UInt64 { rawValue & ~0x7FFF }

    /// What follows a page for which the shard of `slots` has returned `position`.
    static func after(_ position: UInt64, in slots: ClosedRange<SlotID>) -> Self {
        let slot =
            position == 0
            ? (slots.upperBound.rawValue + 1) % UInt16(SlotID.count) : slots.lowerBound.rawValue
        return Self(rawValue: Self(rawValue: position).position | UInt64(slot) << 1)
    }
}
