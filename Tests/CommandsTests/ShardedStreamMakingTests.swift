import Expectations
import Keyspace
import Primitives
import RESP
import Testing

@testable import Commands

@Suite("Making a sharded stream") struct ShardedStreamMakingTests {
    @Test("goes on behind a DEL that has taken some of its partitions away")
    func deletedMeanwhile() throws {
        var bytes: [UInt8] = []
        let words = ["STREAM.SET", "s", "PARTITIONS", "2", "BY", "user"]
        bytes.append(request: words.map { Array($0.utf8) })
        var frame = RequestFrame()
        _ = try RequestParser().parse(bytes.span, into: &frame)
        let sharding = StreamSharding(incarnation: 7, partitionCount: 2, field: Array("user".utf8))
        let begun = Reply.array([.bulk(sharding.bytes), .bulk([])])
        let gone = Reply.error(CommandError.partitionGone.text)

        var asked: [[String]] = []
        var step = try ShardedStream.make(Request(bytes: bytes.span, frame: frame))
        // Both partitions and their dead letters are made, one of them is gone, what is left is deleted, and it begins anew.
        for replies in [[begun], [.simple("OK"), gone, .simple("OK"), gone], [], [begun]] {
            guard case .ask(let requests, let then) = step else { break }
            asked.append(requests.map { String(decoding: $0.words[0], as: UTF8.self) })
            step = then(replies, 0)
        }
        expect(
            asked,
            equals: [
                ["SHARDING-BEGIN"], Array(repeating: "PARTITION-MAKE", count: 4),
                Array(repeating: "DEL", count: 4), ["SHARDING-BEGIN"],
            ])
        guard case .ask(let last, _) = step else {
            Issue.record("it ended: \(step)")
            return
        }
        expect(last.count, equals: 4)
    }
}
