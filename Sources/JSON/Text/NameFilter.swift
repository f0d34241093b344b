/// Detects that an object may have a duplicate name. It has rare false positives, and allocates only past 64 names.
struct NameFilter {
    private static var inlineCount: Int { 64 }

    /// A Bloom filter of the first fingerprints, which saves most searches.
    private var bits = InlineArray<8, UInt64>(repeating: 0)
    private var first = InlineArray<64, UInt32>(repeating: 0)
    private var rest: [UInt32] = []
    private var count = 0
    private var hasRepeat = false

    /// A hash of the bytes from `start` to `end`, of which there must be at least one.
    @inline(__always)
    static func fingerprint(of text: Span<UInt8>, from start: Int, to end: Int) -> UInt32 {
        let factor: UInt64 = 0x9E37_79B9_7F4A_7C15
        var (hash, offset): (UInt64, Int) = (0, start)
        while end &- offset > 8 {
            hash = ((hash ^ text.word(at: offset)) &* factor).byteSwapped
            offset &+= 8
        }
        let tail =
            text.word(at: offset) & UInt64.max &>> UInt64(truncatingIfNeeded: 8 &* (offset &- end))
        return UInt32(truncatingIfNeeded: ((hash ^ tail) &* factor) &>> 32)
    }

    @inline(__always)
    mutating func insert(_ fingerprint: UInt32) {
        guard count < Self.inlineCount else { return rest.append(fingerprint) }
        let index = Int(fingerprint &>> 29)
        let bit: UInt64 = 1 &<< UInt64(fingerprint &>> 23)
        if bits[index] & bit != 0 {
            for earlier in 0..<count where first[earlier] == fingerprint { hasRepeat = true }
        }
        bits[index] |= bit
        first[count] = fingerprint
        count &+= 1
    }

    /// Call it once, after the last name.
    ///
    /// - Returns: Whether a repeat has been found. Past 64 names, the fingerprints are added to `unchecked` instead.
    @inline(__always)
    mutating func finish(unchecked: inout [[UInt32]]) -> Bool {
        guard !hasRepeat, !rest.isEmpty else { return hasRepeat }
        for index in 0..<count { rest.append(first[index]) }
        unchecked.append(rest)
        return false
    }

    /// Checks fingerprints that ``finish(unchecked:)`` has left.
    static func haveRepeat(_ fingerprints: [UInt32]) -> Bool {
        let sorted = fingerprints.sorted()
        return zip(sorted, sorted.dropFirst()).contains { $0 == $1 }
    }
}
