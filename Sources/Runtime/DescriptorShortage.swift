package import EventLoop
import Glibc
package import NodeProtocol
package import Primitives
import Synchronization

/// Handles the case that the process, or the whole machine, has no file descriptor left: that is logged once, and
/// what needs one is tried again until there is one. Nothing is wrong with the disk then.
///
/// Sendable: what changes is atomic, or only touched under the lock.
package final class DescriptorShortage: @unchecked Sendable {
    private static let retryMicroseconds: UInt32 = 50_000
    /// The shortage is over when nothing has failed for this long.
    private static let endMilliseconds = 1000

    private let log: @Sendable (LogLevel, String) -> Void
    private let lock = Lock()
    private var lastFailureAt = Instant.zero
    private let present = Atomic(false)
    private let isEnding = Atomic(false)

    package init(log: @escaping @Sendable (LogLevel, String) -> Void = { _, _ in }) {
        self.log = log
    }

    /// Whether there is a shortage now.
    var isPresent: Bool { present.load(ordering: .relaxed) }

    /// Something failed because there was no descriptor. Whoever calls this tries it again later.
    package func note(_ error: SystemError, now: Instant) {
        lock.withLock {
            lastFailureAt = now
            guard !present.exchange(true, ordering: .relaxed) else { return }
            log(
                .warning,
                "out of file descriptors: \(error); retrying")
        }
    }

    /// Lets time pass.
    package func tick(now: Instant) {
        guard isPresent else { return }
        lock.withLock {
            guard now.milliseconds(since: lastFailureAt) >= Self.endMilliseconds else { return }
            present.store(false, ordering: .relaxed)
            log(.info, "file descriptors are available again")
        }
    }

    /// Calls `body` until it has the file descriptors that it needs. For threads that may wait.
    ///
    /// - Parameter body: Must get its descriptors before it does anything that can't be done twice.
    /// - Returns: What `body` returns.
    /// - Throws: What `body` throws. That there is no descriptor is thrown only after ``end()``.
    package func waiting<Value>(
        _ body: () throws(SystemError) -> Value
    ) throws(SystemError) -> Value {
        while true {
            do throws(SystemError) {
                return try body()
            } catch {
                guard error.isOutOfDescriptors else { throw error }
                note(error, now: SystemClock.now().boot)
                guard pause() else { throw error }
            }
        }
    }

    /// Waits a little before something is tried again. For threads that may wait.
    ///
    /// - Returns: False after ``end()``: then it must be given up.
    package func pause() -> Bool {
        guard !isEnding.load(ordering: .relaxed) else { return false }
        usleep(Self.retryMicroseconds)
        return true
    }

    /// From now on nothing waits, because the node ends.
    package func end() { isEnding.store(true, ordering: .relaxed) }
}
