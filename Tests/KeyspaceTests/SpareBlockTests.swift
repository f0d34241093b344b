import Expectations
import Primitives
import Testing

@testable import Keyspace

@Suite("Spare memory") struct SpareBlockTests {
    @Test("goes to a value of about its size, once") func size() {
        for (needed, isTaken) in [(1001, false), (1000, true), (875, true), (874, false)] {
            var block = SpareBlock()
            block.prepare(byteCount: 1000, upTo: 10)
            block.prepare(byteCount: 1000, upTo: 1000)
            let taken = unsafe block.take(needed)
            unsafe expect((taken != nil), equals: isTaken)
            let again = unsafe block.take(needed)
            unsafe expectNil(again)
            unsafe taken?.deallocate()
        }
    }

    @Test("holds a large value as any other memory does", arguments: [-1000, 0, 64, 1 << 20])
    func value(difference: Int) {
        let value = [UInt8](
            (0..<SpareBlock.smallestByteCount).map { UInt8(truncatingIfNeeded: $0 * 7) })
        let key: [UInt8] = [1, 2, 3]
        var keyspace = Keyspace(hashSecret: 1)
        keyspace.spare.prepare(byteCount: value.count + difference, upTo: value.count)
        for _ in 0..<2 {
            var place = keyspace.locate(key.span, now: 0)
            keyspace.setString(value.span, of: key.span, at: &place, deadline: Keyspace.noDeadline)
            keyspace.append([9].span, to: key.span, at: &place)
            expect([UInt8](copying: keyspace.string(at: place)), equals: value + [9])
            keyspace.remove(&place)
        }
        expect(keyspace.keyCount, equals: 0)
    }
}
