import EventLoop
import Primitives

/// Measures an event loop's iterations, which bound how long its clients and peers wait.
///
/// libuv's own idle-time metric would poll the kernel twice per iteration.
struct TurnMeter {
    /// Reading the thread's CPU clock is a system call, so it is read at most this often.
    private static let samplingNanoseconds: UInt64 = 1_000_000

    /// When the iteration's first event came.
    private var start: Instant?
    private var sample: (at: Instant, processor: UInt64)?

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
