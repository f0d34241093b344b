import EventLoop
import Primitives

/// Measures an event loop's iterations, which bound how long its clients and peers wait.
///
/// libuv's own idle-time metric would poll the kernel twice per iteration.
struct TurnMeter {
    /// Reading the thread's CPU clock is a system call, so it is read at most this often.
    private static let samplingNanoseconds: UInt64 = 1_000_000
    private static let usageNanoseconds: UInt64 = 10_000_000_000

    /// When the iteration's first event came.
    private var start: Instant?
    private var sample: (at: Instant, processor: UInt64)?
    private var periodStart: (at: Instant, processor: UInt64)?

    /// Every ten seconds, the thread's CPU usage in that period, in percent of a core. The first result is an immediate 0.
    mutating func takeUsage() -> Int? {
        guard let sample else { return nil }
        guard let first = periodStart else {
            periodStart = sample
            return 0
        }
        let elapsed = sample.at.nanoseconds(since: first.at)
        guard elapsed >= Self.usageNanoseconds else { return nil }
        periodStart = sample
        return Int(min(100, (sample.processor - first.processor) * 100 / elapsed))
    }

    mutating func eventCame(at now: Instant) {
        if start == nil { start = now }
    }

    /// Ends an iteration; called on the loop's thread.
    ///
    /// - Returns: The wall time since its first event and its CPU time, in nanoseconds; `nil` for the first iteration. The CPU
    ///   time is accurate to one sampling interval.
    mutating func turnEnded(
        at now: Instant, processorClock: () -> UInt64 = SystemClock.threadNanoseconds
    ) -> (time: UInt64, processor: UInt64)? {
        let time = now.nanoseconds(since: start.take() ?? now)
        let last = sample
        if let last, now.nanoseconds(since: last.at) < Self.samplingNanoseconds { return (time, 0) }
        let processor = processorClock()
        sample = (now, processor)
        return last.map { (time, min(time, processor - $0.processor)) }
    }
}
