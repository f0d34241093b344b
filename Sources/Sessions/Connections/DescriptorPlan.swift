/// How a node divides the file descriptors that its process may have between clients and itself.
///
/// Some are reserved for the log, snapshots, links between nodes and the admin listener: none of these fails because
/// there are many clients.
package struct DescriptorPlan: Equatable, Sendable {
    /// Connections beyond `maxclients`, through which an operator can still get in. They use the slack of ``reservedCount``,
    /// so that a descriptor limit allows as many clients as without them.
    package static var spareClientCount: Int { 16 }

    /// How many file descriptors the process can have.
    package var count: Int
    package var loopCount: Int
    /// Nodes of the cluster, with this one.
    package var nodeCount: Int

    package init(count: Int, loopCount: Int, nodeCount: Int) {
        self.count = count
        self.loopCount = loopCount
        self.nodeCount = nodeCount
    }

    /// How many are reserved for the node itself.
    package var reservedCount: Int {
        processCount + loopCount * filesOfLoop + 2 * linkCount + unprovenCount
    }

    /// How many clients can connect at a time if `wanted` are to be allowed. Never 0: an operator must be able to
    /// look after the node.
    package func clientCount(of wanted: Int) -> Int { max(1, min(wanted, count - reservedCount)) }

    /// Links that this node makes. The others make as many to it, if they have as many loops.
    private var linkCount: Int { loopCount * linksFromNode * (nodeCount - 1) }

    // MARK: Connections to the peer listener

    /// How many connections of one loop may not have proven the cluster's secret yet. All links from other
    /// nodes may be made at the same moment, and strangers may connect too.
    package var unprovenCountOfLoop: Int { linksFromNode * (nodeCount - 1) + strangerCount }

    /// The same for the whole node, with some that are on their way to a loop.
    package var unprovenCount: Int { loopCount * unprovenCountOfLoop + unprovenOnWayCount }
}

/// One for consensus, one for bulk.
private let linksFromNode = 2
private let strangerCount = 16
private let unprovenOnWayCount = 16
/// 64 connections to the admin listener, and 36 for listeners, files of the whole node and name lookups.
private let processCount = 64 + 36
/// For the log, snapshots that are written or read, and the event loop itself.
private let filesOfLoop = 24
