import Expectations
import Primitives
import Testing

@Suite("ByteBuffer") struct ByteBufferTests {
    @Test("holds what an array would, whatever is done to it", arguments: 0..<20)
    func likeArray(seed: Int) {
        var generator = SeededGenerator(seed: UInt64(seed))
        var buffer = ByteBuffer()
        var expected: [UInt8] = []
        // Arrays that it has given or was given must never change.
        var others: [(array: [UInt8], copy: [UInt8])] = []
        for _ in 0..<400 {
            switch generator.below(12) {
            case 0..<3:
                let (word, count) = (generator.next(), generator.below(9))
                buffer.append(count, of: word)
                expected += (0..<count).map { UInt8(truncatingIfNeeded: word >> (8 * $0)) }
            case 3:
                let (word, count, bytes) = (
                    generator.next(), generator.below(9),
                    [UInt8](1...UInt8(1 + generator.below(50)))
                )
                buffer.append(
                    ShortBytes(word, count: count), bytes.span, ShortBytes(0x0A0D, count: 2))
                expected +=
                    (0..<count).map { UInt8(truncatingIfNeeded: word >> (8 * $0)) } + bytes + [
                        0x0D, 0x0A,
                    ]
            case 4..<6:
                let count = generator.below(40) == 0 ? 70_000 : generator.below(50)
                let bytes = [UInt8](repeating: UInt8(generator.below(256)), count: count)
                buffer.append(copying: bytes.span)
                expected += bytes
            case 6:
                let count = generator.below(expected.count + 1)
                buffer.truncate(to: count)
                expected.removeLast(expected.count - count)
            case 7:
                let count = generator.below(expected.count + 1)
                buffer.removeFirst(count)
                expected.removeFirst(count)
            case 8:
                buffer.removeAll()
                expected = []
            case 9:
                others.append((buffer.take(), expected))
                expected = []
            case 10:
                expected = (0..<generator.below(20)).map { UInt8($0) }
                others.append((expected, [UInt8](copying: expected.span)))
                buffer = ByteBuffer(expected)
            default: buffer.reserveCapacity(generator.below(500))
            }
            let (found, word) = ([UInt8](copying: buffer.span), buffer.firstWord)
            expect(found, equals: expected)
            for (place, byte) in expected.prefix(8).enumerated() {
                expect(UInt8(truncatingIfNeeded: word >> (8 * place)), equals: byte)
            }
        }
        expect(others.allSatisfy { $0.array == $0.copy })
    }

    @Test("keeps its memory when it is emptied, unless that is much") func memory() {
        var buffer = ByteBuffer([UInt8](repeating: 1, count: 1000))
        buffer.removeAll()
        let kept = buffer.capacity
        buffer.append(copying: [UInt8](repeating: 1, count: 70_000).span)
        buffer.removeAll()
        let left = buffer.capacity
        expect(kept >= 1000 && left == 0)
        // It takes as much again at once, and doesn't keep that for little.
        buffer.append(1)
        let again = buffer.capacity
        buffer.removeAll()
        buffer.append(1)
        let last = buffer.capacity
        expect(again >= 70_000 && last <= 1 << 17)
    }
}
