import Primitives

#if arch(x86_64)
    import _Builtin_intrinsics.intel.sse2
#endif

extension Span<UInt8> {
    /// The byte at `offset`, or 0 past the end.
    @inline(__always)
    func byte(at offset: Int) -> UInt8 {
        UInt(bitPattern: offset) < UInt(bitPattern: count) ? unsafe self[unchecked: offset] : 0
    }

    /// The eight bytes at `offset`, the first in the lowest place, padded with zeros past the end.
    @inline(__always)
    func word(at offset: Int) -> UInt64 {
        guard offset >= 0, offset <= count &- 8 else { return paddedWord(at: offset) }
        return UInt64(
            littleEndian: unsafe bytes.unsafeLoadUnaligned(
                fromUncheckedByteOffset: offset, as: UInt64.self))
    }

    @inline(never)
    private func paddedWord(at offset: Int) -> UInt64 {
        var word: UInt64 = 0
        for index in 0..<8 { word |= UInt64(byte(at: offset + index)) << (8 * index) }
        return word
    }

    /// How often `byte` occurs. Compares eight bytes at a time; `byte` must not be 0.
    package func occurrences(of byte: UInt8) -> Int {
        let ones: UInt64 = 0x0101_0101_0101_0101
        let (low, wanted) = (0x7F &* ones, UInt64(byte) &* ones)
        var total: UInt64 = 0
        for offset in stride(from: 0, to: count, by: 8) {
            let difference = word(at: offset) ^ wanted
            let found = ~((difference & low) &+ low | difference | low)
            total &+= ((found >> 7) &* ones) >> 56
        }
        return Int(total)
    }

    func has(_ prefix: StaticString, at offset: Int) -> Bool {
        extracting(droppingFirst: offset).extracting(first: prefix.utf8CodeUnitCount)
            .isSame(as: prefix.bytes)
    }

    /// The offset of the next quote or backslash, or `count`. Without `isValidating`, the text must be canonical; with it,
    /// control and non-ASCII bytes are stops too.
    @inline(__always)
    func stringStop(from start: Int, isValidating: Bool) -> Int {
        var offset = start
        #if arch(x86_64)
            while UInt(bitPattern: offset) &+ 16 <= UInt(bitPattern: count) {
                let chunk = unsafe bytes.unsafeLoadUnaligned(
                    fromUncheckedByteOffset: offset, as: __m128i.self)
                var stops = _mm_or_si128(
                    _mm_cmpeq_epi8(chunk, _mm_set1_epi8(0x22)),
                    _mm_cmpeq_epi8(chunk, _mm_set1_epi8(0x5C)))
                // The comparison is signed.
                if isValidating {
                    stops = _mm_or_si128(stops, _mm_cmplt_epi8(chunk, _mm_set1_epi8(0x20)))
                }
                let mask = _mm_movemask_epi8(stops)
                if mask != 0 { return offset &+ mask.trailingZeroBitCount }
                offset &+= 16
            }
        #endif
        let ones: UInt64 = 0x0101_0101_0101_0101
        while true {
            let word = word(at: offset)
            // The lowest flag marks the first quote, backslash, control byte or non-ASCII byte. The padding is flagged too.
            let flags = ((word ^ 0x02 &* ones) &- 0x21 &* ones) | ((word ^ 0x5C &* ones) &- ones)
            let stops = flags & (0x80 &* ones) & (isValidating ? .max : ~word)
            if stops != 0 { return offset &+ stops.trailingZeroBitCount &>> 3 }
            offset &+= 8
        }
    }

    // MARK: Canonical text

    /// The offset after the string that opens at `start`. The text must be canonical.
    @inline(__always)
    func stringEnd(at start: Int) -> Int {
        var offset = start &+ 1
        while true {
            offset = stringStop(from: offset, isValidating: false)
            if self[offset] == ASCII.quote { return offset &+ 1 }
            offset &+= 2
        }
    }

    /// The offset after the value that begins at `start`. The text must be canonical.
    @inline(__always)
    func valueEnd(at start: Int) -> Int {
        if self[start] == ASCII.quote {
            let stop = stringStop(from: start &+ 1, isValidating: false)
            if self[stop] == ASCII.quote { return stop &+ 1 }
        }
        if self[start] == ASCII.quote || self[start].opensContainer {
            let next = JSONBlocks.child(1, in: self, from: start)
            return next.containerEnd ?? next.start - 1
        }
        var offset = start &+ 1
        while offset < count, self[offset] != ASCII.comma, !self[offset].closesContainer {
            offset &+= 1
        }
        return offset
    }
}
