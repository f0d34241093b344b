import EventLoop
import NodeProtocol
import Primitives
import Synchronization
import Telemetry

/// Gives free memory back to the system (`MEMORY PURGE`, or a drained backlog), on a thread of its own.
///
/// A loop goes on meanwhile, until it needs a block from the heap that the allocator has locked for this. So the thread
/// has the usual priority.
final class HeapTrimmer: Sendable {
    private let isRunning = Atomic(false)

    /// Begins, unless it is under way. Logs the outcome if it is a megabyte or more.
    func start(log: @escaping @Sendable (LogLevel, String) -> Void) {
        guard !isRunning.exchange(true, ordering: .relaxed) else { return }
        do throws(SystemError) {
            try WorkerThread(name: "trim") {
                self.trim(log: log)
                self.isRunning.store(false, ordering: .relaxed)
            }.detach()
        } catch {
            isRunning.store(false, ordering: .relaxed)
            log(.warning, "can't return free memory to the system: \(error)")
        }
    }

    private func trim(log: (LogLevel, String) -> Void) {
        let (before, start) = (ProcessUsage.current(), SystemClock.now().boot)
        Heap.releaseFreeMemory()
        let milliseconds = SystemClock.now().boot.milliseconds(since: start)
        guard let before, let after = ProcessUsage.current() else { return }
        let megabytes = (before.residentByteCount - after.residentByteCount) >> 20
        guard megabytes > 0 else { return }
        log(.info, "returned \(megabytes) MB of free memory to the system in \(milliseconds) ms")
    }
}
