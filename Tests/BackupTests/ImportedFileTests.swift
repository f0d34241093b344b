import Expectations
import Foundation
import Keyspace
import Primitives
import Testing

@testable import Backup

@Suite("RDB files") struct ImportedFileTests {
    private static let now: Int64 = 1_700_000_000_000

    private static func text(_ string: String) -> [UInt8] {
        [UInt8(string.utf8.count)] + string.utf8
    }

    private static func deadline(_ time: Int64) -> [UInt8] {
        var bytes: [UInt8] = [0xFC]
        bytes.append(littleEndian: time)
        return bytes
    }

    /// The ID of the module type `BAAAAAAAC`, and a value with a part of each kind.
    private static let module: [[UInt8]] = [
        [0x81, 4, 0, 0, 0, 0, 0, 8, 1], [2, 7], [3, 0, 0, 0, 0], [4, 0, 0, 0, 0, 0, 0, 0, 0], [5],
        text("x"), [0],
    ]

    private static let records: [[[UInt8]]] = [
        [[0xFA], text("redis-ver"), text("8.6.0")], [[0xF7]] + module, [[0xF5], text("#!lua")],
        [[0xFE, 0], [0xFB, 9, 2], [0xF4, 1, 1, 0]],
        [deadline(now + 5), [0xF9, 3], [0], text("timed"), [0xC0, 7]],
        [
            [0xF3, 1, 0, 0, 0, 0, 2, 1, 0], [0xF8, 9], [1], text("list"), [2], text("a"), text("b"),
        ],
        [deadline(now), [0], text("expired"), text("v")],
        [[0xFD, 1, 0, 0, 0], [7], text("expired module")] + module,
        [[2], text("empty"), [0]], [[7], text("mod\n")] + module,
        [[28], text("array"), [2, 1, 5], [0, 0], text("a"), [9, 1, 0, 0, 0, 0, 0, 0, 0, 0]],
        [[0], text("packed"), [0xC3, 9, 40, 1, 0x61, 0x61, 0xE0, 0x1B, 0, 1, 0x61, 0x61]],
        [[0xFE, 3], [4], text("hash"), [1], text("f"), text("v")],
        [[3], text("zset"), [1], text("m"), text("1.5")],
        [[0xFE, 16], [0], text("far"), text("v")],
    ]

    /// A string that holds a listpack.
    private static func listpack(_ elements: String...) -> [UInt8] {
        let body = elements.flatMap {
            [0x80 | UInt8($0.utf8.count)] + $0.utf8 + [UInt8($0.utf8.count + 1)]
        }
        let byteCount = UInt8(body.count + 7)
        return [byteCount, byteCount, 0, 0, 0, UInt8(elements.count), 0] + body + [0xFF]
    }

    /// The hash `{f: 1, g: 2}` in each encoding of Redis 8.10, after its template.
    private static let compactHashes: [[[UInt8]]] = [
        [
            [0xF2, 5, 2], text("f"), text("g"), [29], text("h"), [0], listpack("f", "g"),
            listpack("9", "1", "2"),
        ],
        [[30], text("h"), listpack("5", "1", "2")],
        [[31], text("h"), [1, 2], text("f"), text("g"), text("1"), [0xC0, 2]],
        [[0xF1, 32], text("h"), [5], text("1"), text("2")],
    ]

    /// The types that Redis 8.12 adds.
    private static let foreignValues: [[[UInt8]]] = [
        [[33], text("bitmap"), [9], text("roaring")],
        [[36], text("limit"), [0x81, 0, 0, 0, 1, 0, 0, 0, 0]],
    ]

    /// A whole file; one that isn't sealed has no checksum.
    private static func file(
        isSealed: Bool, header: String = "REDIS0013", records: [[[UInt8]]] = records
    ) -> [UInt8] {
        var bytes = Array(header.utf8) + records.joined().joined() + [0xFF]
        bytes.append(littleEndian: isSealed ? crc64(bytes.span) : 0)
        return bytes
    }

    private func read(_ bytes: [UInt8], chunkByteCount: Int = 16) throws -> (
        summary: ImportSummary, keys: [ImportedKey]
    ) {
        let url = URL.temporaryDirectory.appending(path: "martlet-\(UUID()).rdb")
        try Data(bytes).write(to: url)
        defer { try? FileManager.default.removeItem(at: url) }
        var keys: [ImportedKey] = []
        let summary = try ImportedFile(url.path, chunkByteCount: chunkByteCount).read(
            zero: .sharded, now: Self.now
        ) { key, _ in
            keys.append(key)
        }
        return (summary, keys)
    }

    private func failure(of bytes: [UInt8]) -> String {
        do {
            _ = try read(bytes)
            return ""
        } catch {
            return "\(error)"
        }
    }

    @Test(
        "each kind of record is taken, named or passed over, wherever chunks end",
        arguments: [true, false], [1, 2, 3, 7, 1000])
    func contents(isSealed: Bool, chunkByteCount: Int) throws {
        let (summary, keys) = try read(
            Self.file(isSealed: isSealed), chunkByteCount: chunkByteCount)
        expect(
            keys.map { String(decoding: $0.name, as: UTF8.self) },
            equals: ["timed", "list", "packed", "hash", "zset"])
        expect(keys.map(\.database), equals: [.sharded, .sharded, .sharded, .whole(3), .whole(3)])
        expect(keys.map(\.changesAt), equals: [Self.now + 5, .max, .max, .max, .max])
        expect(summary.keyCount == 5 && summary.endedCount == 3)
        expect(summary.libraries == [Array("#!lua".utf8)] && summary.modules == ["BAAAAAAAC"])
        expect(
            summary.leftOut.map { "\($0.examples[0]): \($0.reason)" },
            equals: [
                "'mod\\x0a' in database 0: each holds a value of the module type BAAAAAAAC",
                "'array' in database 0: each holds an array",
                "'far' in database 16: Martlet has only the databases 0 to 15",
            ])
    }

    @Test(
        "a hash with a field that expires too late is named; a fingerprint has the value of the key without a name"
    )
    func oddKeys() throws {
        var bytes = Array("VALKEY080".utf8) + [22, 1, 0x68, 1, 1, 0x66, 1, 0x76]
        bytes.append(littleEndian: Int64(1) << 60)
        bytes += [0, 0, 1, 0x61, 0, 0, 1, 0x62, 0xFF, 0, 0, 0, 0, 0, 0, 0, 0]
        let (summary, keys) = try read(bytes)
        expect(summary.leftOut.map(\.examples), equals: [["'h' in database 0"]])
        expect(keys.map(\.name) == [[], []] && keys[0].fingerprint != keys[1].fingerprint)
    }

    @Test(
        "the fast path agrees with the general one, also on duplicates",
        arguments: 0...4 as ClosedRange<UInt8>)
    func fastPath(type: UInt8) throws {
        var generator = SeededGenerator(seed: UInt64(type))
        let scores = ["0", "-0", "1", "-1.5", "inf", "-inf", "1e-300"]
        var readCount = 0
        for _ in 0..<200 {
            let count = type == 0 ? 1 : generator.below(generator.below(4) == 0 ? 200 : 12)
            var key = [type] + Self.text("key")
            if type != 0 { key += [0x40, UInt8(count)] }
            for _ in 0..<count {
                key += Self.text(
                    ["", "-", "0", "m"][generator.below(4)] + "\(generator.below(count * count))")
                if type >= 3 { key += Self.text(scores[generator.below(scores.count)]) }
            }
            // Only the general path reads deadlines in seconds.
            let results = [Self.deadline(0x7000_0000 * 1000), [0xFD, 0, 0, 0, 0x70]].map {
                deadline in
                let parts = [Array("REDIS0004".utf8), deadline, key, [0xFF]]
                return try? read(Array(parts.joined()), chunkByteCount: 1 << 16)
            }
            expect(results[0]?.summary, equals: results[1]?.summary)
            guard let fast = results[0]?.keys.first, let general = results[1]?.keys.first else {
                continue
            }
            expect(fast.fingerprint == general.fingerprint && fast.pieces.count == 1)
            if general.pieces.count == 1 { expect(fast.pieces, equals: general.pieces) }
            let records = general.pieces.flatMap(\.records)
            let hashes = KeyFingerprint(
                records, in: records.indices, of: general.name.span, in: general.database)
            expect(hashes.contents, equals: general.fingerprint)
            readCount += 1
        }
        expect(readCount > 100 && (type < 2 || readCount < 190))
    }

    @Test(
        "a newer file's compact hashes are read, and its other new types are named",
        arguments: ["REDIS0017", "REDIS0021"], [1, 5, 1000])
    func newerRedis(header: String, chunkByteCount: Int) throws {
        let plain = [
            [4], Self.text("h"), [2], Self.text("f"), Self.text("1"), Self.text("g"),
            Self.text("2"),
        ]
        let bytes = Self.file(
            isSealed: true, header: header,
            records: Self.compactHashes + Self.foreignValues + [plain])
        let (summary, keys) = try read(bytes, chunkByteCount: chunkByteCount)
        expect(keys.count == 5 && keys.allSatisfy { $0.fingerprint == keys[4].fingerprint })
        expect(summary.exemptCount, equals: 1)
        expect(
            summary.leftOut.map { "\($0.count): \($0.reason)" },
            equals: [
                "1: each holds a compressed bitmap",
                "1: each holds a GCRA rate limit",
            ])
    }

    @Test("Valkey's path hashes are named", arguments: ["VALKEY081", "VALKEY090"])
    func newerValkey(header: String) throws {
        let paths = [
            [23], Self.text("paths"), [1], Self.text("/a"), [1], Self.text("f"), Self.text("v"),
        ]
        let (summary, keys) = try read(
            Self.file(
                isSealed: true, header: header,
                records: [paths, [[0], Self.text("k"), Self.text("v")]]))
        expect(summary.leftOut.map(\.reason) == ["each holds a path hash"] && keys.count == 1)
    }

    @Test("a compact hash must match a template that was defined once")
    func wrongTemplates() {
        let template = [[0xF2, 5, 1], Self.text("f")]
        for record in [
            [[30], Self.text("h"), Self.listpack("6", "1")],
            [[30], Self.text("h"), Self.listpack("5", "1", "2")],
            [[30], Self.text("h"), Self.listpack()], template,
        ] {
            expect(
                failure(of: Self.file(isSealed: true, records: [template, record])).contains(
                    "damaged"))
        }
    }

    @Test("a file that is cut off anywhere, or has any byte changed, is refused") func corrupt() {
        let bytes = Self.file(isSealed: true)
        for place in bytes.indices {
            expect(failure(of: Array(bytes[..<place])), differsFrom: "", "cut at \(place)")
            var changed = bytes
            changed[place] ^= 0x10
            expect(failure(of: changed), differsFrom: "", "changed at \(place)")
        }
    }

    @Test("the error names what a file is instead") func others() {
        let cases: [([UInt8], String)] = [
            ([], "it is empty"), ([0x1F, 0x8B, 8], "gunzip"),
            ([0x04, 0x22, 0x4D, 0x18], "unlz4"), ([0x28, 0xB5, 0x2F, 0xFD], "unzstd"),
            (Array("*2\r\n$6\r\nSELECT".utf8), "AOF"),
            (Self.file(isSealed: true) + "*1\r\n".utf8, "as an AOF file has"),
            (Array("VCS".utf8) + [1, 1, 0, 1, 4, 0x22], "rdbcompression"),
            (BackupWriter.beginning, "martlet restore"),
            (Array("VALKEY080".utf8) + [0xF3], "a slot was moving"),
            (Array("VALKEY081".utf8) + [30, 1, 0x6B], "RDB type 30 in version 81"),
            (Array("VALKEY081".utf8) + [0xF2], "forkless"),
            (Array("REDIS0018".utf8) + [37, 1, 0x6B], "unknown type or opcode 37"),
        ]
        for (bytes, text) in cases { expect(failure(of: bytes).contains(text), "\(text)") }
    }

    @Test(
        "what damage leaves readable makes keys that a restore takes, unchanged", arguments: 0..<4)
    func fuzzed(seed: Int) throws {
        var generator = SeededGenerator(seed: UInt64(seed))
        var readCount = 0
        for _ in 0..<1000 {
            var bytes = Self.file(
                isSealed: false,
                records: seed % 2 == 0 ? Self.records : Self.compactHashes + Self.foreignValues)
            for _ in 0...generator.below(3) {
                let place = generator.below(bytes.count)
                switch generator.below(4) {
                case 0: bytes[place] = UInt8(generator.below(256))
                case 1: bytes[place] = bytes[generator.below(bytes.count)]
                case 2: bytes.insert(contentsOf: bytes[place...].prefix(8), at: place)
                default: bytes.remove(at: place)
                }
            }
            for key in (try? read(bytes, chunkByteCount: seed < 2 ? 16 : 1000))?.keys ?? [] {
                var keyspace = Keyspace(hashSecret: 1, isWhole: true)
                var place = keyspace.locate(key.name.span, now: .min)
                try keyspace.restore(key.pieces.flatMap(\.records), of: key.name.span, at: &place)
                let fingerprint = keyspace.fingerprint(of: key.name, in: key.database)
                expect(fingerprint, equals: key.fingerprint, "\(bytes)")
                readCount += 1
            }
        }
        expect(readCount, above: 200)
    }
}
