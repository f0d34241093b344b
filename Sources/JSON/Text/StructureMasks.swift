#if arch(x86_64)
    import _Builtin_intrinsics.intel.sse2
#endif

/// The brackets and commas outside the strings of a text, in blocks of 64 bytes with one bit per byte.
///
/// Unlike `JSONBlocks`, it accepts any bytes. The masks are exact up to the first syntax error.
struct StructureMasks {
    static var byteCount: Int { 64 }

    private(set) var opening: UInt64 = 0
    private(set) var closing: UInt64 = 0
    private(set) var commas: UInt64 = 0
    /// 1 if the last block ended within an escape.
    private var escapeCarry: UInt64 = 0
    /// All ones if it ended within a string.
    private var stringCarry: UInt64 = 0

    /// Reads the block at `offset`, which must follow the previous one.
    @inline(__always)
    mutating func read(_ text: Span<UInt8>, at offset: Int) {
        var quotes = Self.mask(of: ASCII.quote, in: text, at: offset)
        let backslashes = Self.mask(of: ASCII.backslash, in: text, at: offset) & ~escapeCarry
        if backslashes | escapeCarry != 0 {
            // Adding a run's first bit clears the run. Every other backslash of a run begins an escape.
            let even: UInt64 = 0x5555_5555_5555_5555
            let evenStarts = backslashes & ~(backslashes << 1) & even
            let escapes = backslashes & ((backslashes &+ evenStarts) ^ even)
            quotes &= ~(escapes << 1 | escapeCarry)
            escapeCarry = escapes >> 63
        }
        let strings = Self.parity(quotes) ^ stringCarry
        stringCarry = 0 &- strings >> 63
        // Brackets and braces differ in one bit.
        opening = Self.mask(of: ASCII.openBrace, ignoring: 0x20, in: text, at: offset) & ~strings
        closing = Self.mask(of: ASCII.closeBrace, ignoring: 0x20, in: text, at: offset) & ~strings
        commas = Self.mask(of: ASCII.comma, in: text, at: offset) & ~strings
    }

    /// The position of the first bracket that is more than `levels` deeper than the block's start.
    @inline(__always)
    func firstBracket(deeperThan levels: Int) -> Int? {
        guard levels < Self.byteCount else { return nil }
        // A counter with one mask for each of its seven binary digits overflows at that bracket. It starts too high to underflow.
        var (counter, flips) = (UInt64(truncatingIfNeeded: 127 &- levels), opening | closing)
        for _ in 0..<7 {
            flips &= opening ^ Self.parity(flips) ^ (0 &- (counter & 1))
            if flips == 0 { return nil }
            counter >>= 1
        }
        return flips.trailingZeroBitCount
    }

    /// Bit n of the result is the parity of bits 0 through n.
    @inline(__always)
    private static func parity(_ bits: UInt64) -> UInt64 {
        var mask = bits
        for step: UInt64 in 0..<6 { mask ^= mask &<< (1 &<< step) }
        return mask
    }

    @inline(__always)
    private static func mask(
        of byte: UInt8, ignoring bits: UInt8 = 0, in text: Span<UInt8>, at offset: Int
    ) -> UInt64 {
        #if arch(x86_64)
            if offset >= 0, offset <= text.count &- byteCount {
                var mask: UInt64 = 0
                for part in 0..<4 {
                    let chunk = unsafe text.bytes.unsafeLoadUnaligned(
                        fromUncheckedByteOffset: offset &+ 16 &* part, as: __m128i.self)
                    let found = _mm_cmpeq_epi8(
                        _mm_or_si128(chunk, _mm_set1_epi8(Int8(bits))), _mm_set1_epi8(Int8(byte)))
                    mask |= UInt64(UInt32(bitPattern: _mm_movemask_epi8(found))) &<< (16 &* part)
                }
                return mask
            }
        #endif
        let ones: UInt64 = 0x0101_0101_0101_0101
        let (low, ignored, wanted) = (0x7F &* ones, UInt64(bits) &* ones, UInt64(byte) &* ones)
        var mask: UInt64 = 0
        for start in stride(from: 0, to: min(byteCount, text.count - offset), by: 8) {
            let difference = (text.word(at: offset &+ start) | ignored) ^ wanted
            let found = ~((difference & low) &+ low | difference | low)
            // The product gathers the highest bit of each byte.
            mask |= ((found &* 0x0002_0408_1020_4081) >> 56) &<< start
        }
        return mask
    }
}
