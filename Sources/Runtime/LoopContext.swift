import EventLoop
import NodeProtocol
import Primitives
import ShardState
import Synchronization
import Telemetry

/// What all loops of a node share, fixed before the first of them starts.
struct LoopContext: Sendable {
    let configuration: NodeConfiguration
    /// `nil` in a proxy.
    let dataDirectory: DataDirectory?
    let state: RunState
    /// Those of the start; never none.
    let secrets: [ClusterSecret]
    let bootID: UInt64
    /// Drawn at random at each start of the node.
    let processID: UInt64
    /// `nil` when its file can't be used.
    let crashRecorder: CrashRecorder?
    /// How many file descriptors the process can have.
    let descriptorCount: Int
    let shortage: DescriptorShortage
    var archive: Archive?
    /// Taken before any loop has read its data.
    let host = HostFacts.current()
    let trimmer = HeapTrimmer()
    let workers = WorkerPool()
    let recoveryMeter = RecoveryMeter()
    let clients = ConnectionPlaces()
    let rdbTransfers = ConnectionPlaces()
    /// Connections to the peer listener that haven't proven the secret yet.
    let unprovenLinks = ConnectionPlaces()

    var loopCount: Int { dataDirectory?.walCount ?? 1 }

    /// For code that only nodes run.
    var directory: DataDirectory {
        guard let dataDirectory else { preconditionFailure("a proxy has no data directory") }
        return dataDirectory
    }

    func log(_ level: LogLevel, _ text: String) { configuration.log(level, text) }
}

/// Whether and why the node ends.
///
/// Sendable: `reason` is only touched under the lock.
final class RunState: @unchecked Sendable {
    private let lock = Lock()
    private var reason: ExitReason?

    /// Only the first reason counts.
    func end(_ reason: ExitReason) {
        lock.withLock {
            if self.reason == nil { self.reason = reason }
        }
    }

    /// Replaces a reason that was asked for by a worse one.
    func worsen(to reason: ExitReason) { lock.withLock { self.reason = reason } }

    var exitReason: ExitReason? { lock.withLock { reason } }
}

extension CrashRecorder {
    /// What earlier processes were applying when they died.
    var marks: [CrashMark] {
        records.map { record in
            CrashMark(
                group: GroupID(UInt32(truncatingIfNeeded: record.group)),
                replica: ReplicaID(record.replica), index: LogIndex(record.index))
        }
    }
}

/// Counts the node's connections of one kind, over all its loops.
final class ConnectionPlaces: Sendable {
    /// Counts as one connection as long as it exists.
    final class Place: Sendable {
        private let places: ConnectionPlaces

        fileprivate init(in places: ConnectionPlaces) {
            self.places = places
            places.taken.add(1, ordering: .relaxed)
        }

        deinit { places.taken.subtract(1, ordering: .relaxed) }
    }

    private let taken = Atomic(0)

    var takenCount: Int { taken.load(ordering: .relaxed) }

    func take() -> Place { Place(in: self) }
}
