import Commands
import Primitives
import RESP

/// The arguments of `WAITAOF`, or of a `WAIT` that polls. The client's node may hold no replica, so the first replica that has fsynced counts as local.
package struct FsyncOptions: Sendable {
    /// How many replicas must have fsynced, the local one included.
    package let count: Int
    /// How many have fsynced every acknowledged write, by the durability mode alone.
    package let certainCount: Int
    /// 0: no timeout.
    package let timeoutMilliseconds: Int
    private var isPlainWait = false

    /// A `WAIT`, for which a quorum is certain in every durability mode.
    package init(_ options: WaitOptions, certainFollowerCount: Int) {
        count = Int(min(options.count, Int64(largestQuantity))) + 1
        certainCount = certainFollowerCount + 1
        timeoutMilliseconds = Int(options.milliseconds)
        isPlainWait = true
    }

    package init(parsing request: borrowing Request, _ services: borrowing LoopServices)
        throws(CommandError)
    {
        guard let local = request[1].decimalInteger() else { throw .notInteger }
        guard local == 0 || local == 1 else {
            throw CommandError("ERR value is out of range, value must between 0 and 1")
        }
        guard let others = request[2].decimalInteger(), others >= 0 else {
            throw CommandError("ERR value is out of range, must be positive")
        }
        guard let timeout = request[3].decimalInteger() else {
            throw CommandError("ERR timeout is not an integer or out of range")
        }
        guard timeout >= 0 else { throw CommandError("ERR timeout is negative") }
        count = others > 0 ? min(Int(others), largestQuantity) + 1 : Int(local)
        timeoutMilliseconds = Int(timeout)
        // Also a quorum of the configuration before the last replica was added.
        let quorums = services.cluster.metadata.shards.values.map { ($0.replicas.count + 1) / 2 }
        // The connection may have written to any database.
        let isSynced =
            services.settings.durability == .sync && services.cluster.periodicDatabases.isEmpty
        certainCount = isSynced ? quorums.min() ?? 0 : 0
    }

    package func answer(syncedCount: Int, into reply: inout ReplyWriter) {
        if !isPlainWait {
            reply.array(2)
            reply.integer(min(syncedCount, 1))
        }
        reply.integer(max(syncedCount - 1, 0))
    }
}
