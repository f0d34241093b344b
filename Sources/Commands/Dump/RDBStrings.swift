import Primitives

/// The strings of a value that is being read, in one block of memory, and the limit of the value's size.
package struct RDBStrings {
    package private(set) var bytes: [UInt8] = []
    package private(set) var ends: [Int] = []
    package let byteLimit: Int
    /// What has been counted against the limit.
    package private(set) var byteCount = 0
    /// The bytes that no longer fit, once the limit has ended the reading.
    package var refusedByteCount = 0

    /// What a string counts for beside its bytes.
    private static let overheadByteCount = 16

    package init(byteLimit: Int) { self.byteLimit = byteLimit }

    package var count: Int { ends.count }

    /// The bytes of the strings themselves, including refused ones.
    package var contentByteCount: Int {
        byteCount + refusedByteCount - count * Self.overheadByteCount
    }

    package subscript(index: Int) -> Span<UInt8> {
        @_lifetime(borrow self)
        get { bytes.span.extracting(range(index)) }
    }

    /// Whether a string is sorted before another one.
    package func precedes(_ one: Int, _ other: Int) -> Bool {
        bytes[range(one)].lexicographicallyPrecedes(bytes[range(other)])
    }

    /// Keeps the memory for the next value.
    package mutating func removeAll() {
        bytes.removeAll(keepingCapacity: true)
        ends.removeAll(keepingCapacity: true)
        (byteCount, refusedByteCount) = (0, 0)
    }

    /// Counts bytes of the value against the limit.
    package mutating func charge(_ added: Int) throws(CommandError) {
        guard added <= byteLimit - byteCount else {
            refusedByteCount = added
            throw .valueTooLarge(byteLimit: byteLimit)
        }
        byteCount += added
    }

    package mutating func append(_ string: Span<UInt8>) throws(CommandError) {
        try charge(string.count + Self.overheadByteCount)
        bytes.append(copying: string)
        ends.append(bytes.count)
    }

    package mutating func append(_ number: Int64) throws(CommandError) {
        let text = DecimalText(number)
        try append(text.bytes)
    }

    /// Appends what LZF has compressed, which must come to `byteCount` bytes.
    mutating func append(decompressing packed: Span<UInt8>, byteCount: UInt64) throws(CommandError)
    {
        // Three bytes stand for 264 at most.
        guard byteCount <= packed.count * 88 else { throw .badFormat }
        try charge(Int(byteCount) + Self.overheadByteCount)
        try bytes.append(addingCapacity: Int(byteCount)) { output throws(CommandError) in
            try Self.decompress(packed, into: &output)
        }
        ends.append(bytes.count)
    }

    /// Fills `output`. A control byte says how many bytes follow as they are, or which ones of the output come again.
    private static func decompress(
        _ packed: Span<UInt8>, into output: inout OutputSpan<UInt8>
    ) throws(CommandError) {
        var reader = RDBReader(packed)
        while !reader.isAtEnd {
            let control = Int(try reader.byte())
            if control < 32 {
                let literal = try reader.skip(UInt64(control + 1))
                guard literal.count <= output.freeCapacity else { throw .badFormat }
                output.append(copying: packed.extracting(literal))
                continue
            }
            var count = control >> 5 + 2
            if count == 9 { count += Int(try reader.byte()) }
            let start = output.count - 1 - ((control & 31) << 8 | Int(try reader.byte()))
            guard start >= 0, count <= output.freeCapacity else { throw .badFormat }
            // One by one, since they may overlap with their copies.
            for index in start..<start + count { output.append(output[index]) }
        }
        guard output.isFull else { throw .badFormat }
    }

    private func range(_ index: Int) -> Range<Int> {
        (index == 0 ? 0 : ends[index - 1])..<ends[index]
    }
}
