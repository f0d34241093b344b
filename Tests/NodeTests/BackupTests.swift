import Expectations
import Foundation
import Node
import Primitives
import Testing

@Suite("Backups of shards") struct BackupTests {
    private static let slot = "\(SlotID(key: [UInt8]("{b}".utf8).span))"

    private static func cluster(loops: Int = 1) throws -> ClusterRig {
        let rig = try ClusterRig(loops: loops) { _, settings in
            settings.snapshotChunkByteCount = 1024
        }
        let client = rig.connect(0)
        for number in 0..<20 {
            let value = String(repeating: "v", count: 500)
            expect(rig.run([["SET", "{b}\(number)", value]], on: client), equals: "+OK\r\n")
        }
        return rig
    }

    /// The integers that a reply begins with.
    private static func numbers(_ reply: String) -> [Int] {
        reply.components(separatedBy: "\r\n").dropFirst().prefix { $0.hasPrefix(":") }
            .compactMap { Int($0.dropFirst()) }
    }

    /// Asks for the beginning of a snapshot until it has been taken.
    private static func beginning(
        _ index: Int, _ rig: ClusterRig, _ client: ClusterRig.Client
    ) throws -> (index: Int, byteCount: Int) {
        for _ in 0..<50 {
            let reply = rig.run([["BACKUP.READ", slot, "\(index)", "0"]], on: client)
            if reply != "$-1\r\n" {
                let found = numbers(reply)
                return try require(found.count == 2 ? (found[0], found[1]) : nil, "\(reply)")
            }
            rig.advance(milliseconds: 100)
        }
        throw NoSnapshot()
    }

    private struct NoSnapshot: Error {}

    @Test("hold every write that was acknowledged before", arguments: [1, 2])
    func index(loops: Int) throws {
        let rig = try Self.cluster(loops: loops)
        let client = rig.connect(0)
        for round in 0..<3 {
            expect(rig.run([["SET", "{b}", "\(round)"]], on: client), equals: "+OK\r\n")
            let shard = Self.numbers(rig.run([["BACKUP.SHARD", Self.slot]], on: client))
            let applied = try require(rig.inspect(0, group: UInt32(shard[0]))?.appliedIndex)
            expect(shard[1], equals: Int(applied.rawValue))
            let found = try Self.beginning(shard[1], rig, client)
            expect(found.index, atLeast: shard[1])
            expect(found.byteCount, above: 10_000)
        }
    }

    @Test("are begun again when the file is gone or damaged", arguments: [false, true])
    func corrupt(isCorrupt: Bool) throws {
        let rig = try Self.cluster()
        let client = rig.connect(0)
        let shard = Self.numbers(rig.run([["BACKUP.SHARD", Self.slot]], on: client))
        let first = try Self.beginning(shard[1], rig, client)
        if isCorrupt {
            expect(rig.changeSnapshots(on: 0) { $0[1500] ^= 8 })
        } else {
            expect(rig.run([["SET", "{b}", "x"]], on: client), equals: "+OK\r\n")
            _ = try Self.beginning(first.index + 1, rig, client)
            rig.advance(milliseconds: 1000)
        }
        // Corruption shows when a whole block has been read.
        let refusal = stride(from: 1024, to: first.byteCount, by: 1024).first { offset in
            rig.run([["BACKUP.READ", Self.slot, "\(first.index)", "\(offset)"]], on: client)
                .hasPrefix("-NOSNAPSHOT")
        }
        expect(refusal != nil)
        _ = try Self.beginning(first.index, rig, client)
        expect(rig.counters(0).corruptSnapshots, equals: (isCorrupt ? 1 : 0))
    }

    @Test("are for clients of the cluster listener, and need what they say") func refused() throws {
        let rig = try Self.cluster()
        let (client, plain) = (rig.connect(0), rig.connect(0, .plain))
        expect(
            rig.run([["BACKUP.SHARD", "1"]], on: plain),
            equals: "-ERR backups go through the cluster listener\r\n")
        expect(rig.run([["BACKUP.SHARD", "16384"]], on: client), equals: "-ERR Invalid slot\r\n")
        for words in [
            ["16", "{b}", "0", "x"], ["sharded", "{b}", "-1", "x"],
            ["sharded", "{b}", "0", "x", "y"],
            ["sharded", "{b}", "1", "x"], ["sharded", "{b}", "0", "x", "LAST"],
            ["sharded", "{b}", "0", "", "LAST"],
        ] {
            let reply = rig.run([["BACKUP.WRITE"] + words], on: client)
            expect(reply.hasPrefix("-ERR") || reply.hasPrefix("-NOPARTS"), "\(words)")
        }
        expect(rig.run([["EXISTS", "{b}"]], on: client), equals: ":0\r\n")
    }
}
