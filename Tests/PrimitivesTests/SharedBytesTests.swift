import Expectations
import Primitives
import Testing

@Suite("SharedBytes") struct SharedBytesTests {
    private static let pattern = (0..<256 + 70_000).map { UInt8($0 % 251) }

    @Test("stay as they were, whatever is kept or freed after them", arguments: 0..<20)
    func unchanged(seed: Int) {
        var generator = SeededGenerator(seed: UInt64(seed))
        var arena = ByteArena()
        var kept: [(bytes: SharedBytes, expected: [UInt8])] = []
        for _ in 0..<400 {
            let count = generator.below([1, 3, 300, 9000, 70_000][generator.below(5)])
            let first = generator.below(256)
            let bytes = Array(Self.pattern[first..<first + count])
            kept.append((arena.keep(bytes.span), bytes))
            if generator.below(3) == 0 { kept.remove(at: generator.below(kept.count)) }
            if generator.below(100) == 0 { arena = ByteArena() }
        }
        for (bytes, expected) in kept {
            expect(bytes.count == expected.count && bytes.array == expected)
            expect(bytes == SharedBytes(expected) && bytes != SharedBytes(expected + [0]))
        }
    }

    @Test(
        "short ones fill seven eighths of blocks of 64 KiB", arguments: [1, 150, 5000, 7282, 8192])
    func packed(count: Int) {
        let lengths = runLengths(ofPieces: count, inAll: 1 << 20)
        // The first blocks are smaller, and the last one isn't full.
        let full = lengths.drop { $0 <= 56 << 10 }.dropLast()
        expect(full.count, atLeast: 12)
        expect(full.allSatisfy { $0 > 56 << 10 && $0 <= 64 << 10 })
        expect(lengths.first, equals: 2 * count)
    }

    @Test("a long one shares no block") func long() {
        expect(runLengths(ofPieces: 8193, inAll: 1 << 20).allSatisfy { $0 == 8193 })
    }

    /// How many bytes lie directly one behind the other.
    private func runLengths(ofPieces count: Int, inAll total: Int) -> [Int] {
        var arena = ByteArena()
        let piece = [UInt8](repeating: 1, count: count)
        var kept: [SharedBytes] = []
        for _ in 0..<total / count { kept.append(arena.keep(piece.span)) }
        var (lengths, end) = ([Int](), 0)
        for bytes in kept {
            let start = unsafe bytes.span.withUnsafeBytes { Int(bitPattern: $0.baseAddress) }
            if start == end { lengths[lengths.count - 1] += count } else { lengths.append(count) }
            end = start + count
        }
        return lengths
    }
}
