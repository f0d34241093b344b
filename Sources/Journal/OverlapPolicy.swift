/// Decides from the durations of fsyncs whether a second write in flight shortens the wait for the disk.
///
/// It doesn't on a fast disk, where smaller batches only cost CPU time. On a disk that serves one request at a time, or has reached
/// its limit of IOPS, it even lengthens the wait; there an overlapping write takes much longer than a lone one.
///
/// Invariant: overlapping is allowed only while ``usual`` is known, and that is measured again after ``periodCount`` overlapping writes.
struct OverlapPolicy: Sendable {
    /// One fsync that is faster than this ends the overlapping.
    private static let slowNanoseconds: UInt64 = 500_000
    private static let sampleCount = 15
    private static let strikeLimit = 8
    /// Also the longest pause, in lone writes.
    private static let periodCount = 4096
    private static let firstPauseCount = 64

    /// The median duration of a lone write.
    private var usual: UInt64?
    private var samples: [UInt64] = []
    /// Rises with each overlapping write that takes half as long again as ``usual``, and falls with the others.
    private var strikes = 0
    private var overlapCount = 0
    /// How many lone writes are ignored before the next sample, and after the next failure.
    private var pauseCount = 0
    private var nextPauseCount = firstPauseCount

    var allowsOverlap: Bool { usual != nil }

    /// Notes a synced write that had the disk to itself.
    @inline(__always)
    mutating func noteLoneWrite(nanoseconds: UInt64) {
        if nanoseconds >= Self.slowNanoseconds {
            addSample(nanoseconds)
        } else if usual != nil || !samples.isEmpty {
            forgetUsual()
        }
    }

    mutating func noteOverlappingWrite(nanoseconds: UInt64) {
        guard let usual else { return }
        strikes = nanoseconds > usual + usual / 2 ? strikes + 1 : max(0, strikes - 1)
        overlapCount += 1
        if strikes == Self.strikeLimit {
            pauseCount = nextPauseCount
            nextPauseCount = min(4 * nextPauseCount, Self.periodCount)
            forgetUsual()
        } else if overlapCount == Self.periodCount {
            nextPauseCount = Self.firstPauseCount
            forgetUsual()
        } else if nanoseconds < Self.slowNanoseconds {
            forgetUsual()
        }
    }

    @inline(never)
    private mutating func addSample(_ nanoseconds: UInt64) {
        guard pauseCount == 0 else { return pauseCount -= 1 }
        assert(samples.count < Self.sampleCount, "\(samples.count) samples")
        samples.append(nanoseconds)
        guard samples.count == Self.sampleCount else { return }
        samples.sort()
        usual = samples[Self.sampleCount / 2]
        samples.removeAll(keepingCapacity: true)
    }

    private mutating func forgetUsual() {
        (usual, strikes, overlapCount) = (nil, 0, 0)
        samples.removeAll(keepingCapacity: true)
    }
}
