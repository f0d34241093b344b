import Backup
import Expectations
import Primitives
import Testing

@Suite("Backup file") struct BackupFileTests {
    private static let parts: [BackupPart] = [
        .header(
            BackupHeader(
                version: "1.2.3", clusterName: "shop", clusterID: "00ff", time: 1_700_000_000_000,
                parameters: ["timeout", "30"])),
        .shard(BackupShard(group: GroupID(1), index: LogIndex(7), time: 9, byteCount: 5)),
        .snapshot([1, 2, 3]), .snapshot([4, 5]), .end(shardCount: 1),
    ]

    /// The file, and where each part begins.
    private static func file() -> (bytes: [UInt8], starts: [Int]) {
        var writer = BackupWriter()
        var bytes = BackupWriter.beginning
        var starts: [Int] = []
        for part in parts {
            starts.append(bytes.count)
            bytes += writer.bytes(of: part)
            expect(writer.byteCount, equals: bytes.count)
        }
        return (bytes, starts)
    }

    private static func read(_ bytes: [UInt8]) throws(BackupFailure) -> [BackupPart] {
        var reader = BackupReader()
        var parts: [BackupPart] = []
        while let part = try reader.next({ byteCount, offset in
            Array(bytes.dropFirst(offset).prefix(byteCount))
        }) { parts.append(part) }
        return parts
    }

    @Test("is read as it was written") func reading() throws {
        try expect(Self.read(Self.file().bytes), equals: Self.parts)
    }

    @Test("keeps its form, so that old backups stay readable") func golden() {
        let hex = Self.file().bytes.map { hexadecimal(UInt64($0), digitCount: 2) }.joined()
        let expected = [
            "4d4152544c455401",
            "0136000000b58ea20305000000312e322e330400000073686f7004000000303066660068e5cf8b010000020000000700000074696d656f7574020000003330",
            "021c00000071bf90bf01000000070000000000000009000000000000000500000000000000",
            "03030000003772ece8010203",
            "03020000000e8047300405",
            "0404000000a46ff40401000000",
        ]
        expect(hex, equals: expected.joined())
    }

    @Test("is refused when it is cut off anywhere") func cutOff() {
        let bytes = Self.file().bytes
        for count in 0..<bytes.count {
            #expect(throws: BackupFailure.self, "\(count) bytes") {
                try Self.read(Array(bytes[..<count]))
            }
        }
    }

    @Test("is refused when a bit is flipped anywhere") func flipped() {
        let bytes = Self.file().bytes
        for position in bytes.indices {
            var corrupt = bytes
            corrupt[position] ^= 1 << UInt8(position % 8)
            #expect(throws: BackupFailure.self, "byte \(position)") { try Self.read(corrupt) }
        }
    }

    @Test("is refused when a part is missing, or there is more behind its end") func parts() {
        let (bytes, starts) = Self.file()
        for (start, end) in zip(starts, starts.dropFirst()) {
            #expect(throws: BackupFailure.self) {
                try Self.read(Array(bytes[..<start] + bytes[end...]))
            }
        }
        #expect(throws: BackupFailure.self) { try Self.read(bytes + [0]) }
    }
}
