import Expectations
import Keyspace
import Primitives
import Testing

/// Clients may send records that no snapshot ever had: they are refused, or make what all commands can go on with.
@Suite("Damaged records") struct CorruptRecordTests {
    /// What makes a key of each type, and what may then be done with it.
    private static let types: [(made: [String], used: [String])] = [
        (
            ["SET k 12 PX 9000"],
            ["INCR k", "APPEND k x", "PTTL k", "TTL k", "EXPIRETIME k", "GET k"]
        ),
        (
            ["CACHE.FETCH k 5000"],
            ["EXISTS k", "CACHE.FETCH k 5000", "CACHE.FILL k 1 x PX 10 STALE 10", "GET k"]
        ),
        (
            ["HSET k a 1 b 2", "HPEXPIRE k 9000 FIELDS 1 a"],
            [
                "HPTTL k FIELDS 2 a b", "HTTL k FIELDS 2 a b", "HEXPIRETIME k FIELDS 2 a b",
                "HINCRBY k a 1", "HGETALL k", "HSET k c 3", "HPEXPIRE k 5 GT FIELDS 2 a b",
            ]
        ),
        (
            ["SADD k a b 1", "SPEXPIRE k 9000 MEMBERS 2 a 1"],
            [
                "STTL k MEMBERS 2 a 1", "SEXPIRETIME k MEMBERS 2 a b", "SMEMBERS k", "DUMP k",
                "SUNIONSTORE j k", "SRANDMEMBER k 2", "SPEXPIRE k 5 GT MEMBERS 2 a b", "SPOP k",
            ]
        ),
        (
            ["LOCK.ACQUIRE k one PX 5000 LIMIT 3", "LOCK.ACQUIRE k two PX 9000 LIMIT 3"],
            [
                "LOCK.INFO k", "LOCK.ACQUIRE k two PX 9000 LIMIT 3",
                "LOCK.ACQUIRE k three PX 9 LIMIT 9",
                "LOCK.RENEW k one PX 7000", "LOCK.GUARD k 1", "LOCK.RELEASE k one",
            ]
        ),
        (
            ["RATE.LIMIT k 5 1000", "RATE.LIMIT k 50 90000 COST 7"],
            [
                "RATE.LIMIT k 5 1000", "RATE.LIMIT k 9007199254740992 90000 COST 9007199254740991",
                "RATE.LIMIT k 50 90000 COST -3",
            ]
        ),
        (
            [
                "XADD k 5-1 a b", "XADD k * a b", "XADD k IDMP p i * a b", "XGROUP CREATE k g 0",
                "XREADGROUP GROUP g c COUNT 2 STREAMS k >", "XNACK k g SILENT IDS 1 5-1",
                "XGROUP CREATECONSUMER k g d",
            ], streamUses
        ),
        (
            [
                "XADD k 5-1 a b", "XADD k * a c", "XADD k * a b", "XGROUP CREATE k g 0",
                "STREAM.SET k GROUP g ACKWAIT 1000 RATE 5 1000 PERKEY a 1",
                "XREADGROUP GROUP g c COUNT 3 STREAMS k >", "XNACK k g FAIL IDS 1 5-1",
                "XADD k DELAY 5000 * a b", "STREAM.EVERY k n 700 * a b",
                "STREAM.SET k MAXAGE 100000",
            ], streamUses
        ),
    ]
    private static let streamUses = [
        "XINFO STREAM k FULL", "XINFO GROUPS k", "XINFO CONSUMERS k g", "XADD k * a b",
        "XADD k IDMP p i * a b", "XADD k IDMP p j * a b", "XREADGROUP GROUP g c STREAMS k >",
        "XREADGROUP GROUP g c COUNT 3 CLAIM 1 STREAMS k >", "XPENDING k g IDLE 1 - + 9",
        "XNACK k g FAIL IDS 1 5-1", "XAUTOCLAIM k g d 1 0", "XCLAIM k g d 0 5-1",
        "XGROUP DELCONSUMER k g c", "XACK k g 5-1", "XTRIM k MAXLEN ~ 2", "COPY k l REPLACE",
        "XADD k DELAY 9000 * a b", "STREAM.EVERY k n 900 * a b",
    ]
    private static let numbers: [UInt64] = [
        0, 1, 1 << 47, 1 << 48, 1 << 60, 1 << 62, 1 << 63 - 1, 1 << 63, .max - 1, .max,
    ]

    @Test(
        "are refused, or make a value that commands and snapshots can go on with",
        arguments: 0..<types.count)
    func corrupt(type: Int) throws {
        let (made, used) = Self.types[type]
        var runner = CommandRunner(isWhole: true)
        for line in made {
            let reply = runner.run(line)
            expect(!reply.hasPrefix("-"), "\(line): \(reply)")
        }
        let whole = Self.records(of: &runner.keyspace)
        var generator = SeededGenerator(seed: UInt64(type))
        var takenCount = 0
        for _ in 0..<3000 {
            var records = whole
            for _ in 0...generator.below(2) { Self.mutate(&records, &generator) }
            var runner = CommandRunner(isWhole: true)
            if made[0].hasPrefix("SADD") { runner.featureVersion = FeatureVersion.memberDeadlines }
            let words = ["BACKUP.WRITE", "sharded", "k", "0"].map { [UInt8]($0.utf8) }
            let reply = runner.run(words: words + [records, [UInt8]("LAST".utf8)])
            guard reply == "+OK\r\n" else { continue }
            takenCount += 1
            for _ in 0..<8 {
                _ = runner.run(used[generator.below(used.count)])
                if generator.below(4) == 0 { runner.pass(Int64(generator.below(3000))) }
            }
            let hash = runner.keyspace.stateHash()
            let bytes = Self.snapshot(of: &runner.keyspace)
            var decoder = SnapshotDecoder(hashSecret: 2, isWhole: true)
            try decoder.decode(bytes, in: 0..<bytes.count)
            var read = Keyspace(hashSecret: 0, isWhole: true)
            decoder.finish(into: &read)
            expect(read.stateHash(), equals: hash)
        }
        expect(takenCount, above: 100)
    }

    /// Flips a bit, or puts another number where one may be, and makes room for it.
    private static func mutate(_ records: inout [UInt8], _ generator: inout SeededGenerator) {
        let place = generator.below(records.count)
        let number = numbers[generator.below(numbers.count)]
        switch generator.below(4) {
        case 0: records[place] ^= 1 << UInt8(generator.below(8))
        case 1:
            for index in 0..<min(8, records.count - place) {
                records[place + index] = UInt8(truncatingIfNeeded: number >> UInt64(8 * index))
            }
        default:
            var bytes: [UInt8] = []
            var rest = number
            while rest >= 0x80 {
                bytes.append(UInt8(truncatingIfNeeded: rest) | 0x80)
                rest >>= 7
            }
            bytes.append(UInt8(truncatingIfNeeded: rest))
            let end = (records[place...].firstIndex { $0 < 0x80 } ?? records.count - 1) + 1
            let growth = bytes.count - (end - place)
            records.replaceSubrange(place..<end, with: bytes)
            // The byte count of the head, or of an element.
            let counted = generator.below(2) == 0 ? 7 : place - 1 - generator.below(12)
            if counted >= 0, counted < place {
                records[counted] = UInt8(truncatingIfNeeded: Int(records[counted]) + growth)
            }
        }
    }

    private static func snapshot(of keyspace: inout Keyspace) -> [UInt8] {
        keyspace.beginSnapshot()
        while !keyspace.continueSnapshot(byteBudget: 1 << 20) {}
        return keyspace.takeSnapshotOutput()
    }

    /// What a snapshot has of the only key.
    private static func records(of keyspace: inout Keyspace) -> [UInt8] {
        let bytes = snapshot(of: &keyspace)
        var pieces = SnapshotPieces()
        let found = try? pieces.take(bytes, in: 0..<bytes.count)
        return (found ?? []).flatMap(\.records)
    }
}
