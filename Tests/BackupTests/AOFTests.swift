import Expectations
import Keyspace
import Primitives
import RESP
import Testing

@testable import Backup

@Suite("Append-only files") struct AOFTests {
    private static let now: Int64 = 1_700_000_000_000
    private static let (past, future) = (now - 5000, now + 5000)

    private static func encode(_ lines: [String]) -> [UInt8] {
        var bytes: [UInt8] = []
        for line in lines {
            bytes.append(request: line.split(separator: " ").map { Array($0.utf8) })
        }
        return bytes
    }

    private static func reader(_ bytes: [UInt8], chunkByteCount: Int = 7) -> AOFReader {
        AOFReader(name: "log", chunkByteCount: chunkByteCount) { count, offset in
            Array(bytes.dropFirst(offset).prefix(count))
        }
    }

    /// The fingerprints of the keys that an import at ``now`` would write.
    private static func keys(_ bytes: [UInt8], chunkByteCount: Int = 64) throws(BackupFailure)
        -> [UInt64]
    {
        let (replay, log) = (AOFReplay(present: now), reader(bytes, chunkByteCount: chunkByteCount))
        try replay.run(log, in: 0..<log.committedEnd(of: bytes.indices))
        var (contents, fingerprints) = ([UInt8](), [UInt64]())
        _ = try replay.encode { part, _ in contents += part }
        _ = try ImportedFile(named: "result", contents: contents).read(zero: .whole(0), now: now) {
            key, _ in fingerprints.append(key.fingerprint)
        }
        return fingerprints.sorted()
    }

    private static func failure(_ bytes: [UInt8]) -> String {
        do {
            _ = try keys(bytes)
            return ""
        } catch {
            return error.description
        }
    }

    private static let equivalents: [([String], [String])] = [
        (["SET k 1 PXAT \(past)", "INCR k", "PERSIST k"], ["SET k 2"]),
        (["SET k 1 PXAT \(past)", "PEXPIREAT k \(future)"], ["SET k 1 PXAT \(future)"]),
        (["SET k 1 PXAT \(past)", "INCR k", "SET other 1"], ["SET other 1"]),
        (["RPUSH a x y", "PEXPIREAT a \(past)", "LMOVE a b LEFT LEFT"], ["RPUSH b x"]),
        (
            ["HSET h f 1 g 2", "HPEXPIREAT h \(past) FIELDS 2 f g", "HPERSIST h FIELDS 1 f"],
            ["HSET h f 1"]
        ),
        (
            ["SADD s a b", "SPEXPIREAT s \(past) MEMBERS 2 a b", "SPERSIST s MEMBERS 1 a"],
            ["SADD s a"]
        ),
        (
            ["SET a 1 EX 5", "SETEX b 5 1", "SET c 1", "PEXPIRE c 5000", "MSETEX 1 ex 1 PX 5000"],
            ["a", "b", "c", "ex"].map { "SET \($0) 1 PXAT \(future)" }
        ),
        (
            ["SET a 1", "SET b 2", "MOVE a 1", "COPY b c DB 1", "SWAPDB 1 2", "FLUSHDB"],
            ["SELECT 2", "SET a 1", "SET c 2"]
        ),
        (
            ["XADD s 1-1 a b", "XADD s MAXLEN = 1 LIMIT 100 IDMP p i 2-1 limit d"],
            ["XADD s 1-1 a b", "XADD s MAXLEN 1 2-1 limit d"]
        ),
        (
            ["XADD s IDMPAUTO p 1-1 a b", "XADD s IDMPAUTO p * a b", "XADD s * c d"],
            ["XADD s 1-1 a b", "XADD s \(now)-0 c d"]
        ),
        (["SET a 1", "MULTI", "SET a 2", "SET b 2"], ["SET a 1"]),
    ]

    @Test("a log has the effect of its equivalent, and nothing expires on the way")
    func equivalence() throws {
        for (log, equivalent) in Self.equivalents {
            let expected = try Self.keys(Self.encode(equivalent))
            expect(!expected.isEmpty, "\(equivalent)")
            expect(try Self.keys(Self.encode(log)), equals: expected, "\(log)")
        }
    }

    @Test("every prefix ends after its last whole command or transaction") func prefixes() throws {
        let units = [
            Self.encode(["SET a 1"]), Array("#TS:17\r\n".utf8),
            Self.encode(["MULTI", "SET b 2", "SET c 0123456789", "EXEC"]), Self.encode(["DEL a"]),
        ]
        var whole: [UInt8] = []
        for unit in units {
            for count in unit.indices {
                let bytes = whole + unit.prefix(count)
                expect(try Self.reader(bytes).committedEnd(of: bytes.indices), equals: whole.count)
            }
            whole += unit
        }
        expect(try Self.reader(whole).committedEnd(of: whole.indices), equals: whole.count)
    }

    @Test("a refusal names the command or the position") func refusals() {
        let first = Self.encode(["SET a 1"])
        let cases: [([UInt8], [String])] = [
            (Self.encode(["BF.ADD f x"]), ["BF.ADD", "byte 27"]),
            (Self.encode(["EVAL return 0"]), ["EVAL", "byte 27"]),
            (Self.encode(["LPUSH a x"]), ["LPUSH", "WRONGTYPE"]),
            (Self.encode(["SELECT 16"]), ["SELECT", "0 to 15"]),
            (Self.encode(["SET a"]), ["SET", "number of arguments"]),
            ([0, 0, 0], ["corrupt at byte 27"]),
            (Array("*1\r\n$3\r\nEXEC\r\n".utf8), ["corrupt at byte 38"]),
            (Array("*1\r\n$99999999999\r\n".utf8), ["corrupt at byte"]),
        ]
        for (bytes, texts) in cases {
            let failure = Self.failure(first + bytes)
            expect(texts.allSatisfy { failure.firstRange(of: $0) != nil }, "\(failure)")
        }
    }

    @Test("mutated logs load or are refused, whatever the chunk size", arguments: 0..<2)
    func fuzz(seed: Int) {
        var random = SplitMix64(state: UInt64(seed))
        func draw(_ count: Int) -> Int { Int(random.next() % UInt64(count)) }
        let lines =
            Self.equivalents.flatMap(\.0) + [
                "EXEC", "XGROUP CREATE s g 0 MKSTREAM", "XCLAIM s g c 0 1-1 TIME 5 FORCE JUSTID",
                "FUNCTION LOAD #!lua", "FUNCTION RESTORE 0123456789ab FLUSH", "RESTORE k 5 x",
            ]
        let words = (lines.joined(separator: " ") + " -1 \(Int64.max)").split(separator: " ")
        var loadedCount = 0
        for _ in 0..<1500 {
            var bytes = Self.encode(
                (0..<4).map { _ in
                    var line = lines[draw(lines.count)].split(separator: " ")
                    if draw(4) == 0 { line[draw(line.count)] = words[draw(words.count)] }
                    if draw(8) == 0 { line.removeLast(draw(line.count)) }
                    return line.joined(separator: " ")
                })
            if draw(2) == 0 { bytes[draw(bytes.count)] = Array("*$#\r\n\009x".utf8)[draw(9)] }
            if draw(4) == 0 { bytes.removeLast(draw(bytes.count)) }
            let keys = try? Self.keys(bytes, chunkByteCount: 1 + draw(20))
            expect(keys, equals: try? Self.keys(bytes, chunkByteCount: 4096))
            if keys != nil { loadedCount += 1 }
        }
        expect(100..<1400 ~= loadedCount, "\(loadedCount) logs loaded")
    }

    @Test("a manifest lists the base first, omits history, and names a corrupt line")
    func manifests() throws {
        func parse(_ text: String) throws -> AOFManifest {
            try AOFManifest("m", contents: Array(text.utf8))
        }
        let text =
            "file a seq 1 type h\nfile \"c d\" seq 3 type i startoffset 9\nfile b seq 2 type b\n"
        expect(try parse(text).names, equals: ["b", "c d"])
        for line in ["file ../x seq 4 type i", "file x seq 3 type i", "file x seq 4 type b", "x"] {
            #expect(throws: BackupFailure.badImport("m is corrupt in line 4")) {
                try parse(text + line)
            }
        }
    }
}
