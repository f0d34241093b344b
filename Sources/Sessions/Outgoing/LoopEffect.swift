import Journal
import NodeProtocol
import Primitives
import Topology

/// What a loop core asks of its shell, in the order in which it must happen.
package enum LoopEffect: Sendable {
    /// The connection has output; the shell calls ``LoopCore/sendOutput(of:_:)``.
    case clientOutput(ConnectionID)
    /// Close the connection once its output is sent.
    case closeClient(ConnectionID)
    /// Close the connection at once; the core has forgotten it already.
    case dropClient(ConnectionID)
    case pauseClient(ConnectionID)
    case resumeClient(ConnectionID)
    /// Call ``LoopCore/migrateClients(now:detach:)``, and post the clients to their loops ahead of later effects.
    case migrateClients
    /// Best effort: dropped while there is no link.
    case frame(to: NodeID, PeerFrame, LinkKind)
    /// Call ``LoopCore/linkIsFree(to:now:)`` once the bulk link to the node has taken all frames.
    case tellWhenSent(NodeID)
    /// Completed, in order, by ``LoopCore/diskCompleted(_:now:)``. Whether a new segment could be made is
    /// reported separately, by ``LoopCore/segmentMade(_:now:)``.
    case disk(DiskRequest)
    /// Completed, in the order of the snapshot requests, by ``LoopCore/snapshotCompleted(_:now:)``.
    case snapshot(SnapshotRequest)
    /// Kept apart: a message is large, and every effect would be as large as it, to be copied in every turn.
    indirect case post(CoreMessage, to: CoreID)
    /// For another event loop, in order with ``post(_:to:)``.
    indirect case relay(RelayedWork, to: Int)
    /// Use these `tls-…` parameters, then call ``LoopCore/tlsChanged(ticket:_:failure:now:)``.
    case changeTLS(ticket: UInt64, [ParameterValue])
    /// The client has sent `SYNC`: call ``LoopCore/beginExport(_:)``, and send it an RDB file.
    case exportRDB(ConnectionID)
    /// Write the node's RDB file, between ``LoopCore/rdbSaveStarted()`` and ``LoopCore/rdbSaveEnded(_:now:)`` on every event loop.
    case saveRDB(delayMilliseconds: Int)
    /// Stop the node cleanly. The client that asked, if it is still there, gets no reply: its connection ends with the process.
    case shutDown(ConnectionID?)
    /// Sync a segment of the WAL without delaying its ``DiskRequest``s, then call ``LoopCore/segmentSynced(_:now:)``.
    case syncSegment(SegmentSync)
    /// Give the memory that the process has freed back to the system.
    case releaseFreeMemory
    /// Have a ``JobRunner`` run it on another thread, then call ``LoopCore/jobFinished(_:now:)``.
    case work(WorkerJob)
    /// Stop the scripts of that job early. It is finished as usual.
    case interrupt(job: UInt64)
    case log(LogLevel, String)
    case stop(StopReason)
}
