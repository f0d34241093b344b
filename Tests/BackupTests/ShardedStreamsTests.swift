import Expectations
import Keyspace
import Primitives
import Testing

@testable import Backup

@Suite("Sharded streams in a backup") struct ShardedStreamsTests {
    /// Names the streams that lack partitions when a backup has these of a stream with three.
    private static func compare(
        _ partitions: [Int], hasStream: Bool
    ) throws -> (incomplete: [[UInt8]], leftoverCount: Int) {
        let name = [UInt8]("s".utf8)
        var sharding = StreamSharding(incarnation: 7, partitionCount: 3, field: [1])
        sharding.isReady = true
        var keyspace = Keyspace(hashSecret: 1)
        if hasStream {
            var place = keyspace.locate(name.span, now: 0)
            keyspace.setBytes(
                sharding.bytes.span, .sharding, of: name.span, at: &place,
                deadline: Keyspace.noDeadline)
        }
        for number in partitions {
            let key = sharding.key(of: number, home: SlotID(key: name.span))
            var place = keyspace.locate(key.span, now: 0)
            keyspace.addStream(key.span, at: &place)
        }
        keyspace.beginSnapshot()
        while !keyspace.continueSnapshot(byteBudget: 1 << 20) {}
        let records = keyspace.takeSnapshotOutput()
        var pieces = SnapshotPieces()
        var streams = ShardedStreams()
        for piece in try pieces.take(records, in: 0..<records.count) {
            streams.take(piece, in: .sharded)
        }
        return streams.compare()
    }

    @Test("are whole, lack partitions, or have left some behind") func compared() throws {
        let whole = try Self.compare([0, 1, 2], hasStream: true)
        expect(whole.incomplete.isEmpty && whole.leftoverCount == 0)
        let cut = try Self.compare([0, 2], hasStream: true)
        expect(cut.incomplete == [[UInt8]("s".utf8)] && cut.leftoverCount == 0)
        let deleted = try Self.compare([1, 2], hasStream: false)
        expect(deleted.incomplete.isEmpty && deleted.leftoverCount == 2)
    }
}
