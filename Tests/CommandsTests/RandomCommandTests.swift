import Expectations
import Keyspace
import Primitives
import Testing

@Suite("Random commands") struct RandomCommandTests {
    static let shapes = [
        "SET K V", "SET K N", "SET K V NX", "SET K V XX GET", "SET K V PX T", "SET K V KEEPTTL",
        "SET K V PXAT T", "SET K V GET", "SET K V IFEQ V", "GET K", "MGET K K K", "MSET K V K N",
        "INCR K", "DECR K", "INCRBY K N", "DECRBY K N", "INCRBYFLOAT K 0.5", "INCRBYFLOAT K -1e3",
        "APPEND K V", "APPEND K N", "STRLEN K", "GETEX K", "GETEX K PX T", "GETEX K PERSIST",
        "GETDEL K", "GETSET K V", "SETNX K V", "PSETEX K T V", "DEL K", "DEL K K", "UNLINK K",
        "EXISTS K K", "TYPE K", "PEXPIRE K T", "PEXPIRE K T NX", "PEXPIRE K T XX",
        "PEXPIRE K T GT", "PEXPIRE K T LT", "PEXPIRE K -1", "TTL K", "PTTL K", "PERSIST K",
        "TOUCH K K", "HSET K F V", "HSET K F N F V", "HSET K F V F V F V F V F V F V", "HGET K F",
        "HGETALL K", "HDEL K F", "HDEL K F F F", "HINCRBY K F N", "HINCRBYFLOAT K F 0.1",
        "HSETNX K F V", "HLEN K", "HMGET K F F", "HEXISTS K F", "HKEYS K", "HVALS K",
        "HSTRLEN K F", "HGETDEL K FIELDS 1 F", "HGETDEL K FIELDS 3 F F F", "HRANDFIELD K 20",
        "HRANDFIELD K 20 WITHVALUES", "HRANDFIELD K", "HRANDFIELD K 3",
        "HRANDFIELD K -5 WITHVALUES", "HSCAN K 0 COUNT 2",
        "HPEXPIRE K T FIELDS 2 F F", "HPEXPIRE K T FIELDS 3 F F F",
        "HPEXPIRE K T NX FIELDS 1 F", "HPEXPIRE K T XX FIELDS 1 F", "HPEXPIRE K T GT FIELDS 1 F",
        "HPEXPIRE K T LT FIELDS 1 F", "HPEXPIRE K 0 FIELDS 1 F", "HPEXPIREAT K T GT FIELDS 1 F",
        "HPERSIST K FIELDS 2 F F", "HPTTL K FIELDS 3 F F F", "HPEXPIRETIME K FIELDS 1 F",
        "HGETEX K FIELDS 1 F", "HGETEX K PX T FIELDS 2 F F", "HGETEX K PERSIST FIELDS 1 F",
        "HSETEX K PX T FIELDS 2 F V F V", "HSETEX K KEEPTTL FIELDS 1 F V",
        "HSETEX K FNX PX T FIELDS 1 F V", "HSETEX K FXX FIELDS 1 F V",
        "HSETEX K PXAT T FIELDS 1 F V",
        "SET K", "INCRBY K x", "EXPIRE K 10 FOO", "SETRANGE K T V", "SETRANGE K 0 V",
        "GETRANGE K 3 -3", "MSETNX K V K N", "LCS K K",
        "MSETEX 2 K V K N PX T", "MSETEX 2 K V K N XX KEEPTTL", "INCREX K PX T ENX",
        "INCREX K BYINT N UBOUND 500", "INCREX K BYFLOAT 0.1 LBOUND 0 SATURATE PERSIST",
        "RENAME K K", "RENAMENX K K", "COPY K K", "COPY K K REPLACE", "DELEX K IFEQ V", "DELEX K",
        "SET K V IFNE V", "DIGEST K",
        "RATE.LIMIT K 5 T", "RATE.LIMIT K 3 T 9 3000", "RATE.LIMIT K 500 20 COST N",
    ]

    /// With few keys and groups, so that most commands find something.
    static let streamShapes = [
        "XADD S * F V", "XADD S * F V F V", "XADD S I F V", "XADD S I F V", "XADD S T-* F V",
        "XADD S * F V F V F V", "XADD S * F V", "XADD S * F V", "XADD S * F V",
        "XADD S NOMKSTREAM * F V", "XADD S MAXLEN T * F V", "XADD S MAXLEN ~ 3 * F V",
        "XADD S MINID I * F V", "XADD S DELREF MAXLEN T * F V", "XADD S ACKED MAXLEN 5 * F V",
        "XADD S IDMP F F * F V", "XADD S IDMPAUTO F * F F", "XCFGSET S IDMP-MAXSIZE T",
        "XCFGSET S IDMP-DURATION 1", "XLEN S", "XRANGE S - +", "XRANGE S I I COUNT 3",
        "XREVRANGE S I -", "XDEL S I I I", "XDELEX S DELREF IDS 2 I I", "XDELEX S IDS 1 I",
        "XDELEX S ACKED IDS 2 I I", "XTRIM S MAXLEN T", "XTRIM S MAXLEN ~ 2 LIMIT 7",
        "XTRIM S MINID I ACKED", "XTRIM S MINID I DELREF", "XSETID S I", "XREAD STREAMS S S I I",
        "XREAD COUNT 2 STREAMS S +", "XGROUP CREATE S G I", "XGROUP CREATE S G $ MKSTREAM",
        "XGROUP CREATE S G 0 MKSTREAM", "XGROUP CREATE S G 0", "XGROUP SETID S G I",
        "XGROUP SETID S G 0 ENTRIESREAD T", "XGROUP DESTROY S G", "XGROUP CREATECONSUMER S G C",
        "XGROUP DELCONSUMER S G C", "XREADGROUP GROUP G C COUNT 3 STREAMS S >",
        "XREADGROUP GROUP G C STREAMS S >", "XREADGROUP GROUP G C COUNT 2 STREAMS S S > >",
        "XREADGROUP GROUP G C NOACK COUNT 1 STREAMS S >", "XREADGROUP GROUP G C STREAMS S I",
        "XREADGROUP GROUP G C COUNT 4 CLAIM T STREAMS S >", "XACK S G I I I I",
        "XACKDEL S G ACKED IDS 2 I I", "XACKDEL S G DELREF IDS 1 I", "XNACK S G FAIL IDS 2 I I",
        "XNACK S G SILENT IDS 1 I FORCE", "XNACK S G FATAL IDS 1 I", "XPENDING S G",
        "XPENDING S G - + 9", "XPENDING S G IDLE T - + 9 C", "XCLAIM S G C T I I I",
        "XCLAIM S G C 0 I FORCE JUSTID", "XAUTOCLAIM S G C T 0 COUNT 2", "XAUTOCLAIM S G C 0 I",
        "XINFO STREAM S FULL", "XINFO GROUPS S", "XINFO CONSUMERS S G", "COPY S S REPLACE",
        "RENAME S S", "DEL S", "PEXPIRE S T", "PERSIST S",
    ]

    static func line(
        _ generator: inout SeededGenerator, of shapes: [String] = shapes
    ) -> String {
        shapes[generator.below(shapes.count)].split(separator: " ").map { word in
            switch word {
            case "S": "{s}\(generator.below(4))"
            case "G": "g\(generator.below(2))"
            case "C": "c\(generator.below(3))"
            // Most are those of entries that were added lately.
            case "I": "\(1_700_000_000_000 + generator.below(3500))"
            case "K": "{t}\(generator.below(12))"
            case "V": String(repeating: "v", count: generator.below(40)) + "\(generator.below(3))"
            case "N": "\(Int64(generator.below(2000)) - 1000)"
            case "T": "\(1 + generator.below(50))"
            case "F": "f\(generator.below(14))"
            default: String(word)
            }
        }.joined(separator: " ")
    }

    @Test(
        "replicas that ran the same commands agree, however they keep hashes, restored ones included",
        arguments: 1...12 as ClosedRange<UInt64>)
    func replicas(seed: UInt64) throws {
        try check(Self.shapes, seed: seed)
    }

    @Test(
        "replicas agree on streams and groups, restored ones included",
        arguments: 1...12 as ClosedRange<UInt64>)
    func streams(seed: UInt64) throws {
        try check(Self.streamShapes, seed: seed)
    }

    /// The hash of a state that is made of a snapshot's records key by key, three times. The second time another snapshot
    /// begins meanwhile. The third time what has been made of a large value's parts is lost before each part.
    private static func restoredByKeys(_ records: [UInt8]) throws -> UInt64 {
        var keyspace = Keyspace(hashSecret: 3)
        let other = SnapshotPieces.Piece.beginning(of: "other")
        for round in 0..<3 {
            var pieces = SnapshotPieces()
            var byteCount = 0
            for (number, piece) in try pieces.take(records, in: 0..<records.count).enumerated() {
                if round == 1, number == 5 { keyspace.beginSnapshot() }
                if round == 2, !piece.isFirst { try restore(other, from: 0, in: &keyspace) }
                if piece.isFirst { byteCount = 0 }
                try restore(piece, from: byteCount, in: &keyspace)
                // The reply may have been lost.
                if !piece.isLast { try restore(piece, from: byteCount, in: &keyspace) }
                byteCount += piece.records.count
            }
            expect(pieces.isComplete)
            while keyspace.isSnapshotUnderWay { _ = keyspace.continueSnapshot(byteBudget: 1 << 20) }
        }
        var place = keyspace.locate(other.key.span, now: .min)
        keyspace.remove(&place)
        return keyspace.stateHash()
    }

    private static func restore(
        _ piece: SnapshotPieces.Piece, from offset: Int, in keyspace: inout Keyspace
    ) throws {
        var place = keyspace.locate(piece.key.span, now: .min)
        let isTaken = try keyspace.restore(
            piece.records, from: offset, isLast: piece.isLast, of: piece.key.span, at: &place)
        expect(isTaken)
    }

    private func check(_ shapes: [String], seed: UInt64) throws {
        var generator = SeededGenerator(seed: seed)
        var one = CommandRunner(hashSecret: 1)
        var other = CommandRunner(hashSecret: 2)
        one.expiresFirst = true
        other.expiresFirst = true
        let limits = [
            CompactLimits(), CompactLimits(fieldCount: 5, itemByteCount: 20),
            CompactLimits(fieldCount: 0), CompactLimits(fieldCount: 8),
        ]
        var stateAtSnapshot: UInt64 = 0
        var expiringAtSnapshot = 0
        for step in 0..<1500 {
            one.now += Int64(generator.below(4))
            other.now = one.now
            if step % 40 == 0 {
                other.keyspace.compactLimits = limits[(step / 40 + Int(seed)) % limits.count]
            }
            let line = Self.line(&generator, of: shapes)
            let replies = (one.run(line), other.run(line))
            expect(replies.0, equals: replies.1, "\(line)")
            if step % 100 == 99 {
                expect(one.keyspace.stateHash(), equals: other.keyspace.stateHash(), "step \(step)")
            }
            // A snapshot is always under way: its state is that of when it began.
            guard one.keyspace.isSnapshotUnderWay else {
                let records = one.keyspace.takeSnapshotOutput()
                if step > 0 {
                    var decoder = SnapshotDecoder(hashSecret: UInt64(step))
                    try decoder.decode(records, in: 0..<records.count)
                    var restored = Keyspace(hashSecret: 0)
                    decoder.finish(into: &restored)
                    expect(restored.stateHash(), equals: stateAtSnapshot, "step \(step)")
                    expect(restored.expiringKeyCount, equals: expiringAtSnapshot, "step \(step)")
                    try expect(
                        Self.restoredByKeys(records), equals: stateAtSnapshot, "step \(step)")
                }
                stateAtSnapshot = one.keyspace.stateHash()
                expiringAtSnapshot = one.keyspace.expiringKeyCount
                one.keyspace.beginSnapshot()
                continue
            }
            _ = one.keyspace.continueSnapshot(byteBudget: 2000)
        }
        // Few of these would mean that the test no longer meets them.
        expect(one.peekedCount, above: 100)
    }
}

extension SnapshotPieces.Piece {
    /// The first piece of a large string.
    fileprivate static func beginning(of key: String) -> SnapshotPieces.Piece {
        var keyspace = Keyspace(hashSecret: 1)
        let (key, value) = ([UInt8](key.utf8), [UInt8](repeating: 1, count: 50_000))
        var place = keyspace.locate(key.span, now: 0)
        keyspace.setString(value.span, of: key.span, at: &place, deadline: Keyspace.noDeadline)
        keyspace.beginSnapshot()
        while !keyspace.continueSnapshot(byteBudget: 1 << 20) {}
        let records = keyspace.takeSnapshotOutput()
        var pieces = SnapshotPieces()
        guard let first = try? pieces.take(records, in: 0..<records.count).first, !first.isLast
        else {
            preconditionFailure("a large value has no pieces")
        }
        return first
    }
}
