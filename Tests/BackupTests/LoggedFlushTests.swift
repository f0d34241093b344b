import Expectations
import Primitives
import Testing

@testable import Backup

@Suite("Flushes in the logs") struct LoggedFlushTests {
    private static func part(_ database: DatabaseID, shard: UInt32, at time: Int64)
        -> LoggedFlush.Part
    {
        LoggedFlush.Part(
            group: GroupID(shard), database: database, index: LogIndex(UInt64(time)), time: time)
    }

    /// Shard 2 has the odd databases, and logs its parts later.
    private static func flushAll(at time: Int64, delay: Int64) -> [LoggedFlush.Part] {
        (0..<16).map { number in
            let isOdd = number % 2 == 1
            return part(.whole(number), shard: isOdd ? 2 : 1, at: isOdd ? time + delay : time)
        }
    }

    @Test("a FLUSHALL is told from the FLUSHDBs around it") func neighbors() {
        let others = [
            Self.part(.whole(3), shard: 2, at: 90), Self.part(.whole(0), shard: 1, at: 110),
        ]
        let flushes = LoggedFlush.assemble(
            Self.flushAll(at: 100, delay: 2) + others, zero: .whole(0))
        expect(flushes.map(\.database), equals: [.whole(3), nil, .whole(0)])
        expect(flushes.map(\.time), equals: [90, 100, 110])
    }

    @Test("a late shard's parts stay with their commands", arguments: [3000, -3000] as [Int64])
    func late(delay: Int64) {
        let parts = Self.flushAll(at: 5000, delay: delay) + Self.flushAll(at: 5010, delay: delay)
        let indexes = LoggedFlush.assemble(parts, zero: .whole(0)).map {
            $0.index(in: GroupID(2))?.rawValue
        }
        let first = UInt64(5000 + delay)
        expect(indexes, equals: [first, first + 10])
    }

    @Test("a flush before the first spread rule takes no part of the next one") func spread() {
        var parts = [
            Self.part(.whole(0), shard: 1, at: 100), Self.part(.whole(0), shard: 2, at: 200),
            Self.part(.whole(0), shard: 1, at: 201),
        ]
        for index in 1...2 { parts[index].isSpread = true }
        expect(
            LoggedFlush.assemble(parts, zero: .whole(0)).map { $0.index(in: GroupID(2))?.rawValue },
            equals: [nil, 200])
    }

    @Test("the sharded keyspace belongs to a FLUSHALL only as database 0") func sharded() {
        let parts =
            Self.flushAll(at: 100, delay: 0) + [
                Self.part(.sharded, shard: 1, at: 101), Self.part(.sharded, shard: 2, at: 102),
            ]
        expect(LoggedFlush.assemble(parts, zero: .sharded).map(\.database), equals: [nil])
        expect(
            LoggedFlush.assemble(parts, zero: .whole(0)).map(\.database), equals: [nil, .sharded])
    }
}
