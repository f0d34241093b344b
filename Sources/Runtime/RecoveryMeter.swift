import ControlPlane
import EventLoop
import Glibc
import Journal
import Primitives
import Telemetry

/// Counts the bytes that the event loops read before they start.
///
/// Sendable: all mutable state is under the lock.
final class RecoveryMeter: @unchecked Sendable {
    private let lock = Lock()
    private var identity: (node: NodeID, cluster: ClusterID?)?
    /// By path, because recovery may read a file more than once.
    private var readByteCounts: [String: Int] = [:]
    private var totalByteCount: Int?
    private var estimator = CompletionEstimator()

    func identify(_ node: NodeID, cluster: ClusterID?) {
        lock.withLock { identity = (node, cluster) }
    }

    /// Records that the first `byteCount` bytes of a file have been read.
    func record(path: String, byteCount: Int) {
        lock.withLock { readByteCounts[path] = max(byteCount, readByteCounts[path] ?? 0) }
    }

    /// Takes a periodic sample; `nil` until the node's listeners are open and its identity is known.
    func sample(_ directory: DataDirectory) -> RecoveryStatus? {
        let total = lock.withLock { totalByteCount } ?? Self.byteCount(of: directory)
        let now = SystemClock.now().boot
        return lock.withLock {
            totalByteCount = total
            guard let identity else { return nil }
            let done = min(total, readByteCounts.values.reduce(0, +))
            estimator.record(remainder: total - done, now: now)
            return RecoveryStatus(
                nodeID: identity.node, clusterID: identity.cluster,
                progress: CatchUpProgress(
                    .readingWAL, done: done, total: total, seconds: estimator.seconds(now: now)))
        }
    }

    /// The size of all segments and snapshots. Errors are left for recovery to report.
    private static func byteCount(of directory: DataDirectory) -> Int {
        var total = 0
        for path in (0..<directory.walCount).map(directory.walPath) {
            for name in (try? FileSystem.names(in: path)) ?? [] {
                switch WALFile(name: name) {
                case .segment, .snapshot:
                    total += (try? File(path + "/" + name, O_RDONLY).byteCount()) ?? 0
                default: break
                }
            }
        }
        return total
    }
}
