import DequeModule
import Journal
import Primitives
import Sessions
import ShardState
import Telemetry

/// Tracks the WAL's disk requests until they complete, and the Raft groups that wait for a batch to become durable.
///
/// Invariants: requests are submitted and completed in the order of their creation. Groups wait in the order of their batches.
package struct DiskQueue {
    /// A Raft group that has records in a batch of the WAL.
    struct BlockedClient {
        let batch: UInt64
        let shard: ShardIndex
        /// The group's ``RaftGroup/persistSequence`` when the batch was closed.
        let sequence: UInt64
    }

    private var unsubmitted: [DiskRequest] = []
    private var inFlight = Deque<(request: DiskRequest, submittedAt: Instant)>()
    private var blockedClients = Deque<BlockedClient>()
    /// The groups that have only periodic entries in their batch, with the earlier batch that must be synced first.
    private var periodicClients: [(client: BlockedClient, awaitedBatch: UInt64)] = []
    private(set) var syncLatency = LatencyHistogram()

    package var inFlightCount: Int { inFlight.count }
    var oldest: DiskRequest? { inFlight.first?.request }

    /// Lets `body` append requests, which the next ``submit(using:)`` sends to the disk.
    @inline(__always)
    mutating func enqueue<Result>(_ body: (inout [DiskRequest]) -> Result) -> Result {
        body(&unsubmitted)
    }

    mutating func submit(using services: inout LoopServices) {
        guard !unsubmitted.isEmpty else { return }
        unsubmitted.reverse()
        while let request = unsubmitted.popLast() {
            inFlight.append((request, services.executor.present.boot))
            services.outbox.add(.disk(request))
        }
    }

    /// Records the duration of the oldest request and returns it in nanoseconds, if the request is a sync.
    mutating func measureSync(now: Instant) -> UInt64? {
        guard let (request, submittedAt) = inFlight.first else { return nil }
        switch request {
        case .write(_, _, _, sync: true), .sync:
            let duration = now.nanoseconds(since: submittedAt)
            syncLatency.add(nanoseconds: duration)
            return duration
        case .write, .createSegment, .recycleSegment, .trim, .writeHead, .remove: return nil
        }
    }

    /// Records the duration of a ``SegmentSync``.
    mutating func noteSync(nanoseconds: UInt64) { syncLatency.add(nanoseconds: nanoseconds) }

    @discardableResult
    mutating func completeOldest() -> DiskRequest { inFlight.removeFirst().request }

    /// Whether a request to remove the snapshot's file is in flight.
    func isRemoving(snapshot index: LogIndex, of group: GroupID) -> Bool {
        inFlight.contains {
            $0.request == .remove(.snapshot(group, index))
                || $0.request == .remove(.partialSnapshot(group, index))
        }
    }

    mutating func add(_ blockedClient: BlockedClient) {
        assert(
            blockedClients.last?.batch ?? 0 <= blockedClient.batch,
            "batch \(blockedClient.batch) is out of order")
        blockedClients.append(blockedClient)
    }

    /// Removes the next group whose records are durable.
    mutating func popBlockedClient(durableBatch: UInt64) -> BlockedClient? {
        guard let first = blockedClients.first, first.batch <= durableBatch else { return nil }
        return blockedClients.removeFirst()
    }

    mutating func add(periodic client: BlockedClient, afterSyncOf awaitedBatch: UInt64) {
        periodicClients.append((client, awaitedBatch))
    }

    /// Removes the next group whose periodic entries count. It may overtake groups that wait for an fsync.
    mutating func popPeriodicClient(writtenBatch: UInt64, syncedBatch: UInt64) -> BlockedClient? {
        periodicClients.firstIndex {
            $0.client.batch <= writtenBatch && $0.awaitedBatch <= syncedBatch
        }
        .map { periodicClients.remove(at: $0).client }
    }

    mutating func removeBlockedClients(of shard: ShardIndex) {
        periodicClients.removeAll { $0.client.shard == shard }
        blockedClients.removeAll { $0.shard == shard }
    }
}
