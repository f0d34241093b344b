@testable import Journal
import Expectations
import Testing

@Suite("When writes of the WAL overlap")
struct OverlapPolicyTests {
    /// Keeps a disk busy, overlapping whenever that is allowed, and returns how many of the writes overlapped.
    private func overlapCount(
        _ policy: inout OverlapPolicy, lone: UInt64, overlapping: UInt64, writeCount: Int = 20_000
    ) -> Int {
        var count = 0
        for _ in 0..<writeCount {
            if policy.allowsOverlap {
                policy.noteOverlappingWrite(nanoseconds: overlapping * 1000)
                count += 1
            } else {
                policy.noteLoneWrite(nanoseconds: lone * 1000)
            }
        }
        return count
    }

    @Test("nearly always on a slow disk that serves two at once")
    func parallelDisk() {
        var policy = OverlapPolicy()
        expect(overlapCount(&policy, lone: 1000, overlapping: 1200), above: 19_800)
    }

    @Test("never on a fast disk, however slow some of its fsyncs are")
    func fastDisk() {
        var policy = OverlapPolicy()
        for number in 0..<1000 {
            policy.noteLoneWrite(nanoseconds: number % 10 == 0 ? 100_000 : 5_000_000)
            expect(!policy.allowsOverlap)
        }
    }

    @Test("hardly ever on a disk that serves one at a time, and again once it has improved")
    func serialDisk() {
        var policy = OverlapPolicy()
        expect(overlapCount(&policy, lone: 1000, overlapping: 2000), below: 100)
        expect(overlapCount(&policy, lone: 1000, overlapping: 1000), above: 15_000)
    }

    @Test("a slow period doesn't hide a serial disk for good")
    func staleSamples() {
        var policy = OverlapPolicy()
        _ = overlapCount(&policy, lone: 50_000, overlapping: 2000, writeCount: 15)
        expect(overlapCount(&policy, lone: 1000, overlapping: 2000), below: 4200)
    }
}
