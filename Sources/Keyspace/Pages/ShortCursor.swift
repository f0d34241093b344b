/// Cursors below 10¹⁴, which survive Lua's `tostring(tonumber(cursor))` and `cjson.encode`: both keep 14 digits.
///
/// Scans accept short and long cursors alike, so a scan can move between a client and a script. Scripts can store cursors, so a
/// change of these encodings needs a new feature version. `ZSCAN` needs none: its cursors have 32 bits.
package enum ShortCursor {
    // MARK: Keys and hash fields

    /// Encodes a position of ``PageSelection`` as an odd number. Long cursors are bucket boundaries, and therefore even.
    static func cursor(ofPosition position: UInt64) -> UInt64 {
        position == 0 ? 0 : position << 1 | 1
    }

    static func position(of cursor: UInt64) -> UInt64 { (widened(cursor) << 16) >> 32 }

    /// The long form of a cursor of `SCAN` or `HSCAN`, which holds the top 48 bits of a hash.
    package static func widened(_ cursor: UInt64) -> UInt64 {
        cursor & 1 == 1 && cursor < 1 << 33 ? (cursor >> 1) << 16 : cursor
    }

    // MARK: Sets
    //
    //   cursor          next member
    //   1 ..< 2⁴⁴       a hashed one: its hash + 1
    //   2⁴⁴ ..< 2⁴⁶     an integer in -2⁴⁴ ..< 2⁴⁵: its value + 2⁴⁵
    //   2⁴⁶ ..< 2⁵²     any: its ElementOrder, which is the long form
    //   from 2⁵²        one with an ElementOrder below 2⁴⁶: that order + 2⁵²

    private static let integerCursors: Range<UInt64> = (1 << 44)..<(1 << 46)
    private static let integerOffset: UInt64 = (1 << 50) - (1 << 45)
    private static let escapeOffset: UInt64 = 1 << 52

    /// The cursor of `SSCAN` for an ``ElementOrder``. It is short except at integers of 14 to 16 digits, and always below 2⁵³.
    package static func cursor(ofSetOrder order: UInt64) -> UInt64 {
        if order == 0 { return 0 }
        if order >= ElementOrder.firstHashed { return order - ElementOrder.firstHashed + 1 }
        if integerCursors.contains(order &- integerOffset) { return order - integerOffset }
        return order < integerCursors.upperBound ? order + escapeOffset : order
    }

    package static func setOrder(of cursor: UInt64) -> UInt64 {
        if cursor == 0 { return 0 }
        if cursor < integerCursors.lowerBound { return cursor - 1 + ElementOrder.firstHashed }
        if cursor < integerCursors.upperBound { return cursor + integerOffset }
        return cursor < escapeOffset ? cursor : cursor - escapeOffset
    }
}
