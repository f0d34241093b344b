import Client
import Expectations
import Primitives
import Testing

@testable import Bench
import RESP

@Suite("A batch of requests")
struct RequestBatchTests {
    private func requests(_ batch: RequestBatch) throws -> [[String]] {
        var position = 0
        var requests: [[String]] = []
        let bytes = Array(batch.bytes[..<batch.byteCount])
        while let request = try ReplyDecoder.decode(bytes.span, at: &position) {
            requests.append(request.elements?.compactMap(\.text) ?? [])
        }
        expect(position, equals: batch.byteCount)
        return requests
    }

    @Test("is made of whole requests for the keys drawn", arguments: Workload.allCases)
    func requests(workload: Workload) throws {
        let values = ValuePool(valueByteCount: 20)
        var batch = RequestBatch(workload, capacity: 3, values: values)
        var cursor = 0
        batch.take(from: [7, 123_456_789, 0, 5], cursor: &cursor)
        expect(cursor, equals: 3)
        let expected = batch.keys.flatMap { key in
            var value = [UInt8](repeating: 0, count: 20)
            unsafe value.withUnsafeMutableBytes { unsafe values.write(key, to: $0) }
            let digits = String(repeating: "0", count: 12 - "\(key)".count) + "\(key)"
            return workload.requests(valueByteCount: 20).map { words in
                words.map {
                    $0.replacing(KeyTemplate.digits, with: digits)
                        .replacing(
                            KeyTemplate.value(byteCount: 20),
                            with: String(decoding: value, as: UTF8.self))
                }
            }
        }
        try expect(requests(batch), equals: expected + (workload.confirmation.map { [$0] } ?? []))
    }

    @Test("takes what is left, and then nothing")
    func rest() {
        var batch = RequestBatch(.set, capacity: 3, values: ValuePool(valueByteCount: 8))
        var cursor = 0
        var taken: [UInt32] = []
        for expected in [3, 2, 0] {
            batch.take(from: [4, 3, 2, 1, 0], cursor: &cursor)
            expect(batch.count, equals: expected)
            taken += batch.keys[..<batch.count]
        }
        expect(taken, equals: [4, 3, 2, 1, 0])
        expect(batch.byteCount, equals: 0)
    }

    @Test("draws only keys that it was given, and no other connection's")
    func draw() {
        var generator = SeededGenerator(seed: 1)
        var seen: Set<UInt32> = []
        for connection in 0..<2 {
            var batch = RequestBatch(.get, capacity: 100, values: ValuePool(valueByteCount: 8))
            batch.draw(from: [10, 20, 30, 40, 50], connection: connection, of: 2, &generator)
            expect(batch.count, equals: 100)
            expect(seen.isDisjoint(with: batch.keys))
            seen.formUnion(batch.keys)
        }
        expect(seen, equals: [10, 20, 30, 40, 50])
    }

    @Test("draws one of few keys where more connections want one")
    func drawFew() {
        var generator = SeededGenerator(seed: 1)
        var batch = RequestBatch(.get, capacity: 10, values: ValuePool(valueByteCount: 8))
        batch.draw(from: [10, 20], connection: 6, of: 50, &generator)
        expect(Set(batch.keys), equals: [10])
    }
}
