/// How a block stores its keys in few bytes: both numbers less those of a base, next to each other in one
/// word, of which only the low bytes are kept.
///
/// These words have the order of their keys. Keys that lie too far apart for that are stored whole.
struct BlockTreeKeyPacking: Equatable {
    /// The width of keys that are stored whole.
    static let wholeWidth = 16

    /// Both of its numbers are at most those of any key.
    var base: BlockTreeKey
    /// How many bytes a key takes: 1 to 7, or ``wholeWidth``; none where all keys are 0.
    var width: Int
    /// How many bits of the word, the lowest ones, hold the second number: 0 to 56.
    var lowBitCount: Int

    var isWhole: Bool { width == Self.wholeWidth }
    /// The bits of a word that are kept.
    var mask: UInt64 { ~(.max &<< UInt64(truncatingIfNeeded: width &* 8)) }
    private var greatestHigh: UInt64 { mask &>> UInt64(truncatingIfNeeded: lowBitCount) }

    init(base: BlockTreeKey, width: Int, lowBitCount: Int) {
        self.base = base
        self.width = width
        self.lowBitCount = lowBitCount
    }

    /// - Parameters:
    ///   - bounds: Of the keys to be stored.
    ///   - isRoomy: Whether two more bytes are worth it, so that keys that go on like these can be stored too.
    init(for bounds: BlockTreeKeyBounds, isRoomy: Bool = false) {
        let highBitCount = 64 - (bounds.greatest.high - bounds.least.high).leadingZeroBitCount
        let lowBitCount = 64 - (bounds.greatest.low - bounds.least.low).leadingZeroBitCount
        let bitCount = highBitCount + lowBitCount
        guard bitCount <= 56, bounds.greatest != .first else {
            self.init(base: .first, width: bitCount == 0 ? 0 : Self.wholeWidth, lowBitCount: 0)
            return
        }
        let width = min(max(1, (bitCount + 7) / 8) + (isRoomy ? 2 : 0), 7)
        let spare = lowBitCount == 0 && !isRoomy ? 0 : (width * 8 - bitCount) / 2
        self.init(base: bounds.least, width: width, lowBitCount: lowBitCount + spare)
    }

    /// The word of `key`; `nil` if it can't be stored so. Not for keys that are stored whole.
    func word(of key: BlockTreeKey) -> UInt64? {
        guard key.high >= base.high, key.low >= base.low else { return nil }
        let (high, low) = (key.high &- base.high, key.low &- base.low)
        let shift = UInt64(truncatingIfNeeded: lowBitCount)
        guard low &>> shift == 0, high <= greatestHigh else { return nil }
        return high &<< shift | low
    }

    func key(of word: UInt64) -> BlockTreeKey {
        let shift = UInt64(truncatingIfNeeded: lowBitCount)
        let high = word &>> shift
        return BlockTreeKey(base.high &+ high, base.low &+ (word &- high &<< shift))
    }

    /// The least word whose key is not before `key`; `nil` if there is none.
    @inline(__always)
    func leastWord(notBefore key: BlockTreeKey) -> UInt64? {
        guard key.high >= base.high else { return 0 }
        let high = key.high &- base.high
        guard high <= greatestHigh else { return nil }
        let shift = UInt64(truncatingIfNeeded: lowBitCount)
        guard key.low > base.low else { return high &<< shift }
        let low = key.low &- base.low
        if low &>> shift == 0 { return high &<< shift | low }
        return high == greatestHigh ? nil : (high &+ 1) &<< shift
    }

    func canStore(_ key: BlockTreeKey) -> Bool { isWhole || word(of: key) != nil }
}

/// The least and the greatest of each number of some keys.
struct BlockTreeKeyBounds {
    private(set) var least: BlockTreeKey
    private(set) var greatest: BlockTreeKey

    init(_ key: BlockTreeKey) { (least, greatest) = (key, key) }

    mutating func include(_ key: BlockTreeKey) {
        least = BlockTreeKey(min(least.high, key.high), min(least.low, key.low))
        greatest = BlockTreeKey(max(greatest.high, key.high), max(greatest.low, key.low))
    }

    mutating func include(_ other: Self) {
        include(other.least)
        include(other.greatest)
    }

    /// Leaves room for keys that go on to get smaller.
    mutating func includeAsMuchBefore() {
        let (high, low) = (greatest.high - least.high, greatest.low - least.low)
        least.high -= min(least.high, high)
        least.low -= min(least.low, low)
    }

    /// What keys from `key` on are likely to need that go on like these.
    func continued(from key: BlockTreeKey) -> Self {
        let (end, isTooFar) = key.high.addingReportingOverflow(greatest.high - least.high)
        var bounds = Self(key)
        bounds.include(BlockTreeKey(isTooFar ? .max : end, least.low))
        bounds.include(BlockTreeKey(key.high, greatest.low))
        return bounds
    }
}
