package import EventLoop
import Primitives
package import Telemetry

/// Measures the data directory for the metrics, on a thread of its own: a disk that hangs stops nobody else.
///
/// Sendable: all that changes is under the lock.
package final class DirectoryMeter: @unchecked Sendable {
    private static let freshMilliseconds = 500
    /// The directory's size is measured only this often: that looks at every file. What is free on the disk is asked each time.
    private static let sizeMilliseconds = 10_000

    private let path: String
    private let onMeasured: @Sendable (DirectoryMeasures) -> Void
    private let lock = Lock()
    private var isWanted = true
    private var isEnded = false
    private var measuredAt: Instant?
    private var measures: DirectoryMeasures?

    /// - Parameters:
    ///   - path: The data directory, which exists.
    ///   - onMeasured: Called on the thread of the meter with each result.
    /// - Throws: The system's error when there can be no more threads.
    package init(
        path: String, onMeasured: @escaping @Sendable (DirectoryMeasures) -> Void
    ) throws(SystemError) {
        self.path = path
        self.onMeasured = onMeasured
        _ = try WorkerThread(name: "folder", isInBackground: true) { [self] in run() }
    }

    /// What was measured last. If that was a while ago, it is measured again for the next call.
    package func latest() -> DirectoryMeasures? {
        let now = SystemClock.now().boot
        return lock.withLock {
            if let measuredAt, now.milliseconds(since: measuredAt) >= Self.freshMilliseconds {
                isWanted = true
                lock.signal()
            }
            return measures
        }
    }

    /// Lets the thread end. Nobody waits for it, as its disk may hang.
    package func end() {
        lock.withLock {
            isEnded = true
            lock.signal()
        }
    }

    private func run() {
        var size: (byteCount: Int, measuredAt: Instant)?
        while true {
            let isOver = lock.withLock {
                while !isWanted, !isEnded { lock.wait() }
                isWanted = false
                return isEnded
            }
            if isOver { return }
            let found = measure(&size)
            lock.withLock {
                measuredAt = SystemClock.now().boot
                measures = found ?? measures
            }
            if let found { onMeasured(found) }
        }
    }

    /// - Parameter size: What the directory had when that was measured last.
    /// - Returns: The measures; `nil` if the system doesn't give them.
    private func measure(_ size: inout (byteCount: Int, measuredAt: Instant)?) -> DirectoryMeasures?
    {
        do throws(SystemError) {
            let room = try FileSystem.room(at: path)
            let now = SystemClock.now().boot
            let byteCount: Int
            if let size, now.milliseconds(since: size.measuredAt) < Self.sizeMilliseconds {
                byteCount = size.byteCount
            } else {
                byteCount = try FileSystem.occupiedByteCount(of: path)
                size = (byteCount, now)
            }
            return DirectoryMeasures(
                byteCount: byteCount, freeByteCount: room.availableByteCount,
                diskByteCount: room.byteCount)
        } catch {
            return nil
        }
    }
}
