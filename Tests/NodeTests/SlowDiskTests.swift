import Expectations
import NodeProtocol
import Primitives
import Testing

@testable import ControlPlane
@testable import Replication

@Suite("Slow disks") struct SlowDiskTests {
    private struct Rig {
        var nodes = SlowNodes()
        var now = Instant.zero

        /// Returns the nodes that count as slow afterwards. Node 0 answers `lateness` milliseconds late.
        mutating func run(seconds: Int, disks: [Int], lateness: Int = 0) -> [Int] {
            let ids = disks.indices.map { NodeID(UInt64($0) + 1) }
            for _ in 0..<seconds {
                now = now.advanced(milliseconds: 1000)
                for (sender, disk) in zip(ids, disks) {
                    let delays = ids.map {
                        NodeDelay(
                            node: $0,
                            milliseconds: $0 == sender ? disk : $0 == ids[0] ? lateness : 0)
                    }
                    nodes.learn(delays, isSlow: false, from: sender, now: now)
                }
                _ = nodes.compare(now: now) { "\($0)" }
            }
            return ids.indices.filter { nodes.finds(ids[$0]) }
        }
    }

    @Test(
        "count after ten seconds, and until they have been fast for twenty",
        arguments: [[160, 40, 40], [25, 1, 2]])
    func staysSlow(disks: [Int]) {
        var rig = Rig()
        expect(rig.run(seconds: 9, disks: disks), equals: [])
        expect(rig.run(seconds: 3, disks: disks), equals: [0])
        expect(rig.run(seconds: 19, disks: [2, 2, 2]), equals: [0])
        expect(rig.run(seconds: 3, disks: [2, 2, 2]), equals: [])
    }

    @Test(
        "don't count without a fast quorum, or if the difference is small",
        arguments: [
            [200, 200, 200], [200, 150, 90], [160, 160, 1], [50, 0, 0], [50, 1], [12, 1, 1],
        ])
    func noneStandsOut(disks: [Int]) {
        var rig = Rig()
        expect(rig.run(seconds: 60, disks: disks), equals: [])
    }

    @Test("are told from a busy event loop") func busyLoop() {
        var rig = Rig()
        expect(rig.run(seconds: 60, disks: [30, 1, 1], lateness: 25), equals: [])
    }

    @Test("are measured though they complete few fsyncs") func fewSamples() {
        var (watch, now) = (DiskWatch(now: .zero), Instant.zero)
        for count in 1...10 {
            expect(watch.usualMilliseconds(now: now), equals: 0, "before fsync \(count)")
            now = now.advanced(milliseconds: 250)
            watch.noteCompletion(syncNanoseconds: 250_000_000, now: now)
        }
        expect(watch.usualMilliseconds(now: now), equals: 250)
        expect(watch.usualMilliseconds(now: now.advanced(milliseconds: 10_000)), equals: 0)
    }
}
