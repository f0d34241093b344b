import Expectations
import Primitives
import Testing

@testable import Node
@testable import Sessions

@Suite("Pending replies of a connection") struct ReplyQueueTests {
    @Test("leave in order, whatever comes first", arguments: 0..<10) func order(seed: Int) {
        var generator = SeededGenerator(seed: UInt64(seed))
        var queue = ReplyQueue()
        var output = ByteBuffer()
        var replies: [[UInt8]] = []
        var chunks: [UInt8] = []
        var owed: [UInt64] = []
        while replies.count < 300 || !owed.isEmpty {
            if replies.count < 300, owed.isEmpty || generator.below(2) == 0 {
                replies.append((0..<generator.below(20)).map { _ in UInt8(generator.below(256)) })
                if owed.isEmpty || generator.below(3) > 0 {
                    owed.append(queue.append())
                } else {
                    queue.append(ready: ByteBuffer(replies[replies.count - 1]))
                }
            } else {
                let sequence = owed.remove(at: generator.below(owed.count))
                if generator.below(5) == 0 {
                    queue.store(large: replies[Int(sequence)], sequence: sequence, output: &output)
                } else {
                    queue.answer(sequence, with: replies[Int(sequence)], into: &output)
                }
            }
            while let chunk = queue.chunks.first {
                chunks += chunk
                queue.chunks.removeFirst()
            }
            let head = owed.first.map { Int($0) } ?? replies.count
            let ready = replies.indices.dropFirst(head).filter { !owed.contains(UInt64($0)) }
            let (sent, readyByteCount) = ([UInt8](copying: output.span), queue.readyByteCount)
            expect(chunks + sent, equals: replies[..<head].flatMap { $0 })
            expect(readyByteCount, equals: ready.reduce(0) { $0 + replies[$1].count })
            var waiting: [UInt64] = []
            for sequence in 0...UInt64(replies.count) where queue.isWaiting(sequence) {
                waiting.append(sequence)
            }
            expect(waiting, equals: owed)
        }
        let held = queue.heldByteCount
        expect(held, equals: 0)
    }

    @Test("take memory only until they have left, though one is always pending") func memory() {
        var queue = ReplyQueue()
        var output = ByteBuffer()
        var expected: [UInt8] = []
        var owed = queue.append()
        for number in 0..<5000 {
            let byte = UInt8(number % 251)
            // One is kept behind the next that is owed, so the queue is never empty.
            let next = queue.append()
            queue.append(ready: ByteBuffer(Array(repeating: byte, count: 1000)))
            queue.answer(owed, with: [byte], into: &output)
            owed = next
            expected +=
                [byte]
                + (number > 0 ? Array(repeating: UInt8((number - 1) % 251), count: 1000) : [])
            let held = queue.heldByteCount
            expect(held, atMost: 1 << 18)
        }
        let sent = output.take()
        expect(sent, equals: expected)
    }
}

extension ReplyQueue {
    /// A reply has come: it goes to `output` or is kept, as ``Connections`` does it.
    fileprivate mutating func answer(
        _ sequence: UInt64, with reply: [UInt8], into output: inout ByteBuffer
    ) {
        guard sequence == head else { return store(ByteBuffer(reply), sequence: sequence) }
        output.append(copying: reply.span)
        advance(into: &output)
    }
}
