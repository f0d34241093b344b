import Primitives

/// A `SCAN` cursor of database 0 while it has spread keys. Each shard walks its one table in hash order.
///
/// The shard's first slot occupies the low 14 bits, which a table's own cursor leaves zero. A walk therefore survives the first rule, and
/// cursors stay below 2^53, as JavaScript clients need.
struct SpreadCursor {
    let rawValue: UInt64

    var slot: SlotID { SlotID(UInt16(rawValue % UInt64(SlotID.count))) }
    /// The cursor within the shard.
    var position: UInt64 { rawValue - UInt64(slot.rawValue) }

    /// What follows a page for which the shard of `slots` has returned `position`.
    static func after(_ position: UInt64, in slots: ClosedRange<SlotID>) -> Self {
        guard position == 0 else {
            return Self(
                rawValue: Self(rawValue: position).position + UInt64(slots.lowerBound.rawValue))
        }
        return Self(rawValue: UInt64(slots.upperBound.rawValue + 1) % UInt64(SlotID.count))
    }
}
