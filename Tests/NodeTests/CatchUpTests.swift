import Consensus
import Expectations
import Primitives
import Testing

@testable import CatchUp
@testable import Node
@testable import NodeProtocol

/// Node 0 leads, and node 2 falls behind the entry cache.
@Suite("Catching up from the WAL") struct CatchUpTests {
    private static let segmentByteCount = 64 << 10
    private static let longScript = "for i = 1, 300 do redis.call('INCR', KEYS[1]) end"

    private func cluster(
        snapshotAfter: Int = 64 << 20, _ adjust: @escaping (inout LoopSettings) -> Void = { _ in }
    ) throws -> ClusterRig {
        let rig = try ClusterRig(segmentByteCount: Self.segmentByteCount) { _, settings in
            settings.limits.entryCacheByteCount = 4096
            settings.limits.snapshotLogByteCount = snapshotAfter
            settings.snapshotChunkByteCount = 1024
            adjust(&settings)
        }
        write(kilobytes: 30, to: rig)
        rig.advance(milliseconds: 100)
        rig.delivers = { from, to, _ in from != 2 && to != 2 }
        return rig
    }

    /// One kilobyte every 10 ms. The counter shows an entry that is skipped or repeated.
    private func write(kilobytes: Int, to rig: ClusterRig) {
        let client = rig.connect(rig.leader(of: 1) ?? 0)
        let value = String(repeating: "v", count: 800)
        for number in 0..<kilobytes {
            let reply = rig.run(
                [["SET", "{b}\(number % 30)", value], ["INCR", "{b}n"]], on: client)
            expect(reply.hasPrefix("+OK\r\n:"))
            rig.advance(milliseconds: 10)
        }
    }

    private func expectCatchUp(
        _ rig: ClusterRig, snapshots: Int, sourceLocation: SourceLocation = #_sourceLocation
    ) {
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 5000)
        #expect(rig.stateHash(2) == rig.stateHash(0), sourceLocation: sourceLocation)
        #expect(rig.counters(2).snapshotsInstalled == snapshots, sourceLocation: sourceLocation)
        #expect(rig.retainedByteCount(0) == 0, sourceLocation: sourceLocation)
    }

    @Test("needs no snapshot, across segments, terms and a restart") func fromDisk() throws {
        let rig = try cluster()
        write(kilobytes: 100, to: rig)
        rig.lead(1)
        write(kilobytes: 100, to: rig)
        rig.crash(0)
        try rig.start(0)
        rig.advance(milliseconds: 1000)
        rig.lead(0)
        expectCatchUp(rig, snapshots: 0)
        expect(rig.counters(0).entriesReadBack, atLeast: 190)
    }

    /// An empty probe would overtake a congested link as a datagram, and each acceptance would add a window to the congestion.
    @Test("sends entries with the probe that follows a rejection") func probe() throws {
        let rig = try cluster()
        write(kilobytes: 100, to: rig)
        var hasRejected = false
        var entryCounts: [Int] = []
        rig.delivers = { from, to, message in
            guard message.group == GroupID(1) else { return true }
            if from == 2, case .appendRejected = message.body { hasRejected = true }
            guard hasRejected, to == 2, case .append(let append) = message.body else { return true }
            entryCounts.append(append.entries.count)
            return append.entries.isEmpty
        }
        for _ in 0..<100 where !hasRejected { rig.advance(milliseconds: 10) }
        try require(hasRejected && rig.counters(0).entriesReadBack > 0)
        expect(entryCounts.count, equals: 1, "no window follows an unanswered probe")
        expect(!entryCounts.contains(0))
        expectCatchUp(rig, snapshots: 0)
    }

    @Test("replaces what a deposed leader did not commit") func divergent() throws {
        let rig = try cluster()
        expectCatchUp(rig, snapshots: 0)
        rig.lead(2)
        rig.delivers = { from, to, _ in from != 2 && to != 2 }
        for _ in 0..<20 { expect(rig.run([["INCR", "{b}lost"]], on: rig.connect(2)), equals: "") }
        rig.advance(milliseconds: 2000)
        write(kilobytes: 100, to: rig)
        expectCatchUp(rig, snapshots: 0)
        expect(rig.counters(2).truncations, equals: 1)
    }

    @Test("survives the leader's snapshots") func retained() throws {
        let rig = try cluster(snapshotAfter: 8192)
        write(kilobytes: 600, to: rig)
        expect(rig.retainedByteCount(0), above: 0)
        expectCatchUp(rig, snapshots: 0)
    }

    @Test("survives snapshots and a new leader") func retainedByFollower() throws {
        let rig = try cluster(snapshotAfter: 8192)
        expectCatchUp(rig, snapshots: 0)
        write(kilobytes: 200, to: rig)
        rig.delivers = { from, to, _ in from != 2 && to != 2 }
        rig.tell(1, .absentNodes([ClusterRig.nodeID(2)]))
        write(kilobytes: 120, to: rig)
        rig.lead(1)
        rig.advance(milliseconds: 500)
        expect(rig.retainedByteCount(1), above: 0)
        expectCatchUp(rig, snapshots: 0)
    }

    @Test("retains a bounded log for an absent follower") func bounded() throws {
        let rig = try cluster(snapshotAfter: 8192)
        rig.advance(milliseconds: 11_000)
        for _ in 0..<20 {
            write(kilobytes: 20, to: rig)
            expect(rig.retainedByteCount(0), atMost: 2 * Self.segmentByteCount)
        }
        expect(rig.retainedByteCount(0), equals: 0)
        expectCatchUp(rig, snapshots: 1)
    }

    @Test("retains nothing that a full disk needs") func fullDisk() throws {
        let rig = try cluster(snapshotAfter: 8192)
        write(kilobytes: 600, to: rig)
        expect(rig.retainedByteCount(0), above: 0)
        rig.setDisk(of: 0, isFull: true)
        write(kilobytes: 150, to: rig)
        expect(rig.retainedByteCount(0), equals: 0)
    }

    @Test("reports no corruption when a segment is recycled during a read") func recycled() throws {
        let rig = try cluster(snapshotAfter: 8192)
        write(kilobytes: 600, to: rig)
        rig.holdsLogReads = true
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 300)
        let retained = rig.retainedByteCount(0)
        rig.delivers = { from, to, _ in from != 2 && to != 2 }
        rig.advance(milliseconds: 11_000)
        expect(retained > 0 && rig.retainedByteCount(0) == 0)
        rig.holdsLogReads = false
        expectCatchUp(rig, snapshots: 1)
        expect(rig.counters(0).corruptLogReads, equals: 0)
    }

    @Test("follows a single slow snapshot under steady writes") func afterSnapshot() throws {
        let rig = try cluster(snapshotAfter: 8192) { $0.limits.snapshotTransferByteCount = 10_000 }
        rig.advance(milliseconds: 11_000)
        write(kilobytes: 600, to: rig)
        rig.delivers = { _, _, _ in true }
        for _ in 0..<200 {
            write(kilobytes: 1, to: rig)
            rig.advance(milliseconds: 30)
        }
        rig.advance(milliseconds: 100)
        expect(rig.stateHash(2), equals: rig.stateHash(0))
        expectCatchUp(rig, snapshots: 1)
    }

    @Test("gets its snapshot from the new leader alone") func twoSenders() throws {
        let rig = try cluster(snapshotAfter: 8192) { $0.limits.snapshotTransferByteCount = 10_000 }
        rig.advance(milliseconds: 11_000)
        write(kilobytes: 600, to: rig)
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 500)
        write(kilobytes: 20, to: rig)
        rig.lead(1)
        expectCatchUp(rig, snapshots: 1)
    }

    @Test("falls back on a snapshot when an entry is corrupt") func corrupt() throws {
        let rig = try cluster()
        write(kilobytes: 100, to: rig)
        rig.readsLog = { bytes in
            var bytes = bytes
            let text = Array("vvvvvvvv".utf8)
            if let last = bytes.ranges(of: text).last { bytes[last.lowerBound] ^= 1 }
            return bytes
        }
        expectCatchUp(rig, snapshots: 1)
        expect(rig.log(0).contains { $0.contains("corruption or read error in segment-") })
    }

    @Test("leaves an election to the replica that has applied more", arguments: [1, 2])
    func election(applied: Int) throws {
        let rig = try cluster { $0.inlineWork = 20_000 }
        expectCatchUp(rig, snapshots: 0)
        rig.link()
        rig.holdsJobs = true
        _ = rig.run([["EVAL", Self.longScript, "1", "{b}n"]], on: rig.connect(0))
        rig.advance(milliseconds: 100)
        for node in [0, applied] { rig.finishJobs(of: node) }
        rig.advance(milliseconds: 100)
        write(kilobytes: 20, to: rig)
        rig.advance(milliseconds: 100)
        rig.crash(0)
        rig.advance(milliseconds: 1000)
        expect(rig.leader(of: 1), equals: applied)
    }

    @Test("applies backpressure per group, so a stalled one starves no other") func fairWindow() {
        var window = CatchUpWindow(limit: 1000, leastByteCount: 100)
        window.add(byteCount: 2000, through: LogIndex(9), of: GroupID(1))
        window.add(byteCount: 50, through: LogIndex(9), of: GroupID(2))
        expect(window.isClosed(for: GroupID(1)) && !window.isClosed(for: GroupID(2)))
    }

    @Test("pauses while the follower can't apply") func window() throws {
        let rig = try cluster { ($0.inlineWork, $0.raft.maxInflightByteCount) = (20_000, 16 << 10) }
        rig.link()
        _ = rig.run([["EVAL", Self.longScript, "1", "{b}n"]], on: rig.connect(0))
        write(kilobytes: 200, to: rig)
        rig.holdsJobs = true
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 1000)
        let readCount = rig.counters(0).entriesReadBack
        rig.advance(milliseconds: 1000)
        expect(rig.counters(0).entriesReadBack, equals: readCount)
        let (match, last) = (
            try require(rig.matchIndex(of: 2)), try require(rig.matchIndex(of: 1))
        )
        expect(last - match, above: 150)
        rig.holdsJobs = false
        rig.finishJobs()
        expectCatchUp(rig, snapshots: 0)
    }
}
