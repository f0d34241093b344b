import Expectations
import Journal
import Primitives
import Testing

@testable import CatchUp
@testable import Node

/// Replicas that rebuild their state from disk. Node 0 leads.
@Suite("Loading snapshots and logs") struct LoadingTests {
    private func cluster(count: Int = 3, snapshotAfter: Int = 64 << 20) throws -> ClusterRig {
        let rig = try ClusterRig(count: count, segmentByteCount: 64 << 10) { _, settings in
            settings.limits.entryCacheByteCount = 8192
            settings.limits.snapshotLogByteCount = snapshotAfter
            settings.snapshotChunkByteCount = 1024
        }
        write(kilobytes: 100, to: rig)
        return rig
    }

    /// The counter shows an entry that is skipped or repeated.
    private func write(kilobytes: Int, to rig: ClusterRig) {
        let client = rig.connect(rig.leader(of: 1) ?? 0)
        for number in 0..<kilobytes {
            let set = ["SET", "{b}\(number % 50)", String(repeating: "v", count: 800)]
            expect(rig.run([set, ["INCR", "{b}n"]], on: client).hasPrefix("+OK\r\n:"))
            rig.advance(milliseconds: 10)
        }
        rig.advance(milliseconds: 100)
    }

    private func restart(_ node: Int, of rig: ClusterRig) throws {
        rig.crash(node)
        try rig.start(node)
    }

    private func isolate(_ node: Int, of rig: ClusterRig) {
        rig.delivers = { from, to, _ in from != node && to != node }
    }

    private func expectConvergence(
        _ rig: ClusterRig, count: Int, sourceLocation: SourceLocation = #_sourceLocation
    ) {
        (rig.delivers, rig.holdsLoads) = ({ _, _, _ in true }, false)
        rig.advance(milliseconds: 3000)
        let reply = rig.run([["INCRBY", "{b}n", "0"]], on: rig.connect(rig.leader(of: 1) ?? 0))
        #expect(reply == ":\(count)\r\n", sourceLocation: sourceLocation)
        rig.advance(milliseconds: 200)
        #expect(Set((0..<3).map { rig.stateHash($0) }).count == 1, sourceLocation: sourceLocation)
    }

    @Test("a restart leaves the log on disk, and reads each payload once") func replay() throws {
        let rig = try cluster()
        var readByteCount = 0
        rig.loads = { _, bytes in
            readByteCount += bytes.count
            return bytes
        }
        try restart(2, of: rig)
        expect(rig.memory(2).entries, below: 8192)
        expectConvergence(rig, count: 100)
        expect((80_000..<100_000).contains(readByteCount))
    }

    @Test("a leader sends entries that it has not loaded, and that are not known to be committed")
    func unloadedLeader() throws {
        let rig = try cluster()
        isolate(2, of: rig)
        write(kilobytes: 100, to: rig)
        isolate(1, of: rig)
        try restart(0, of: rig)
        rig.advance(milliseconds: 3000)
        expect(rig.leader(of: 1) == 0 && rig.stateHash(2) == rig.stateHash(0))
        expect(rig.counters(2).snapshotsInstalled, equals: 0)
        expectConvergence(rig, count: 200)
    }

    @Test("entries that replace unloaded ones keep their own payloads") func truncation() throws {
        let rig = try cluster()
        isolate(0, of: rig)
        for _ in 0..<50 {
            expect(rig.run([["INCRBY", "{b}n", "1000"]], on: rig.connect(0)), equals: "")
        }
        try restart(0, of: rig)
        rig.advance(milliseconds: 2000)
        write(kilobytes: 60, to: rig)
        expectConvergence(rig, count: 160)
    }

    @Test("a bad read stops the node, and loses nothing", arguments: [8192, 64 << 20])
    func badRead(snapshotAfter: Int) throws {
        let rig = try cluster(count: 1, snapshotAfter: snapshotAfter)
        let hash = rig.stateHash(0)
        rig.loads = { $1.map { $0 == UInt8(ascii: "v") ? UInt8(ascii: "w") : $0 } }
        try restart(0, of: rig)
        rig.advance(milliseconds: 500)
        expect(rig.stops(0).count == 1 && "\(rig.stops(0))".contains("be loaded"))
        rig.loads = { $1 }
        try restart(0, of: rig)
        rig.advance(milliseconds: 500)
        expect(rig.stateHash(0), equals: hash)
    }

    @Test("a full copy frees the old state before it builds the new one", arguments: [false, true])
    func fullCopy(crashes: Bool) throws {
        let rig = try cluster(snapshotAfter: 8192)
        isolate(2, of: rig)
        rig.advance(milliseconds: 11_000)
        write(kilobytes: 600, to: rig)
        let before = rig.memory(2).data
        (rig.delivers, rig.holdsLoads) = ({ _, _, _ in true }, true)
        rig.advance(milliseconds: 2000)
        expect(rig.counters(2).snapshotsInstalled == 1 && rig.memory(2).data < before - 40_000)
        if crashes { try restart(2, of: rig) }
        write(kilobytes: 10, to: rig)
        expectConvergence(rig, count: 710)
    }

    @Test("a backup waits for the users and parameters") func backup() throws {
        let rig = try cluster()
        isolate(0, of: rig)
        try restart(0, of: rig)
        rig.advance(milliseconds: 100)
        expect(rig.run([["BACKUP.CLUSTER"]], on: rig.connect(0)).hasPrefix("-LOADING"))
    }

    @Test("a loading replica declines leadership") func declines() throws {
        let rig = try cluster()
        rig.holdsLoads = true
        try restart(2, of: rig)
        rig.advance(milliseconds: 1000)
        rig.tell(0, .transferLeadership(GroupID(1), to: ClusterRig.nodeID(2)))
        for _ in 0..<100 {
            expect(rig.leader(of: 1), differsFrom: 2)
            rig.advance(milliseconds: 10)
        }
        expectConvergence(rig, count: 100)
    }

    @Test("a loading replica hands over after an election that only it could win") func handsOver()
        throws
    {
        let rig = try cluster()
        rig.holdsLoads = true
        try restart(2, of: rig)
        rig.advance(milliseconds: 1000)
        isolate(1, of: rig)
        write(kilobytes: 1, to: rig)
        isolate(0, of: rig)
        rig.advance(milliseconds: 3000)
        expect(rig.run([["INCR", "{b}n"]], on: rig.connect(1)), equals: ":102\r\n")
    }

    @Test("the reserve shrinks as a snapshot grows, and is then restored") func reserve() {
        var reserve = SnapshotReserve()
        let sizes = [nil, 500 << 20, 1000 << 20, nil].map { written in
            var effects: [SnapshotEffect] = []
            reserve.keep(1000 << 20, written: written, now: .zero, into: &effects)
            guard case .file(.reserve(let byteCount), _)? = effects.first else { return 0 }
            let isShort = reserve.changed(to: byteCount, now: .zero)
            expect(!isShort)
            return (byteCount + (written ?? 0)) >> 20
        }
        expect(sizes.allSatisfy { (1000...1100).contains($0) })
    }

    @Test("a write that a leader change has refused outwaits the client's earlier ones")
    func pipeline() throws {
        let rig = try cluster()
        rig.link()
        let client = rig.connect(0, .plain)
        expect(rig.run([["INCR", "n"]], on: client), equals: ":1\r\n")
        isolate(0, of: rig)
        rig.setDisk(of: 0, isHung: true)
        for _ in 0..<2 { expect(rig.run([["INCR", "n"]], on: client), equals: "") }
        rig.advance(milliseconds: 2500)
        rig.setDisk(of: 0)
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 1000)
        expect(rig.take(client), equals: ":2\r\n:3\r\n")
    }
}
