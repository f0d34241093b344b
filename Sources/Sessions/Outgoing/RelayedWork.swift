import NodeProtocol
import Primitives
import ShardState

/// What one loop hands to another of the same node.
package enum RelayedWork: Sendable {
    /// A frame whose groups live on the other loop.
    case frame(from: NodeID, PeerFrame)
    /// The answer to a walk over keys that a connection of the other loop has asked for.
    case reply(ConnectionID, sequence: UInt64, bytes: [UInt8])
    /// The connection is gone.
    case closed(ConnectionID)
    /// `CLIENT UNBLOCK`: the connection's `WAIT` is over.
    case unblocked(ConnectionID)
    /// A query that every loop of the node answers for itself.
    case query(UInt64, NodeQuery)
    /// The answer to a query; if it failed, the reason, and whether some of it may have been done.
    case answer(UInt64, QueryResult, failure: String?, mayBeDone: Bool)
    /// A walk over keys that has come to a shard of the other loop.
    case scan(ScanWalk)
    /// A page of `SCAN` that its client's loop must fetch from a shard's leader.
    case forwardScan(ScanWalk)
    /// The node no longer leads these hash slots, which have keys.
    case lostSlots([ClosedRange<UInt16>])
    /// What the sending loop has of the node's memory; only while there is a limit.
    case memory(LoopMemory)
    /// Keys that a tracked client of the sending loop must drop, for the client that gets its invalidations; `nil`: all.
    case invalidation([[UInt8]]?, to: ConnectionID, of: ConnectionID)
    /// The client is gone that got the invalidations of this one.
    case redirectBroken(ConnectionID)
    /// What `MONITOR` shows of a request.
    case monitorLine([UInt8])
    case lastMonitorGone
    case script(ScriptNotice)
    case migration(MigrationBarrier.Message)
    case scriptMemory(LockMessage)
}

/// Between a loop and the first one, which keeps the node's lock on the memory for large scripts. The numbers are the loop's tickets.
package enum LockMessage: Sendable {
    case acquire(UInt64)
    case acquired(UInt64)
    case release(UInt64)
}

/// Names a connection of this node.
package struct NodeConnection: Comparable, Sendable {
    package var loop: Int
    package var connection: ConnectionID

    package init(loop: Int, connection: ConnectionID) {
        self.loop = loop
        self.connection = connection
    }

    package static func < (left: Self, right: Self) -> Bool {
        left.loop == right.loop ? left.connection < right.connection : left.loop < right.loop
    }
}
