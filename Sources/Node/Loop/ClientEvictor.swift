import Commands
import NodeProtocol
import Primitives
import PubSub
import Sessions
import ShardState

/// Enforces the ``ClientBudget``: it has the leaders hold large replies, and closes stalled clients.
struct ClientEvictor {
    /// Most clients share the event loop of database 0, which a node with many cores must not starve.
    private static var leastAutomaticShare: Int { 32 << 20 }
    /// The automatic budget of a small node while its data leaves room.
    private static var roomyByteCount: Int { 64 << 20 }
    private static var linesPerSecond: Int { 10 }
    private static var releaseMilliseconds: Int { 1000 }
    /// A larger node has enough headroom, and trimming its heap could stall the event loop.
    private static var smallMemoryLimit: Int { 1 << 30 }

    private var releasedAt: Instant?
    private var logged = (since: Instant.zero, count: 0)

    /// Sets this event loop's share of `maxmemory-clients`, for buffers and for topics. `memoryLimit` is `maxmemory`.
    static func adopt(
        _ text: String, memoryLimit: Int, _ topics: inout TopicBudget,
        _ services: inout LoopServices
    ) {
        let loopCount = services.settings.loopCount
        let percent = text.hasSuffix("%") ? Int(text.dropLast()) : nil
        guard
            let byteCount = percent.map({ memoryLimit / 100 * min(max(0, $0), 100) })
                ?? UInt64(text).map({ Int(clamping: $0) })
        else {
            let memory = memoryLimit > 0 ? memoryLimit : services.settings.processByteLimit ?? 0
            // Admitted requests, replies on their way and messages can double this, which the sizing rule must still cover.
            let share = memory / 16 / loopCount
            // A server for pub/sub alone may have millions of channels, all on one event loop, and a low `maxmemory`.
            topics.limit = max(
                (services.settings.processByteLimit ?? 0) / 16, leastAutomaticShare)
            return services.connections.budget.setLimit(
                max(share, leastAutomaticShare), sparesLargest: true)
        }
        topics.limit = byteCount > 0 ? byteCount / loopCount : .max
        services.connections.budget.setLimit(topics.limit, sparesLargest: false)
    }

    /// Called with each tick, and with each turn while ``Connections/probesReplies`` or the budget is exceeded.
    @inline(never)
    mutating func review(now: Instant, _ services: inout LoopServices) {
        services.connections.reviewBudget(now: now, into: &services.outbox)
        if services.connections.budget.isExceeded, !services.stalls.isRecovering(now: now) {
            closeStalled(now: now, &services)
        }
        let wantsHold = services.connections.budget.holdsReplies
        if services.outbox.replyHolds.update(wantsHold: wantsHold, now: now) {
            let nodes = services.cluster.metadata.nodes.keys.filter {
                $0 != services.settings.nodeID
                    && services.cluster.knows(FeatureVersion.heldReplies, $0)
            }
            services.outbox.askToHoldReplies(wantsHold, of: nodes)
        }
        services.connections.probesReplies = wantsHold || services.outbox.mayHoldReplies
    }

    /// Fits the buffers of a small node into the memory that its data leaves. Called with each tick.
    mutating func followData(
        used: Int, of memoryLimit: Int, now: Instant, _ services: inout LoopServices
    ) {
        services.connections.budget.borrow(
            freeByteCount: memoryLimit > 0 ? memoryLimit - used : .max,
            upTo: Self.roomyByteCount / services.settings.loopCount)
        // The caches have shrunk, but their pages lie between the data, in gaps too small for large buffers.
        guard services.connections.budget.isExceeded, memoryLimit > 0,
            memoryLimit <= Self.smallMemoryLimit, used > memoryLimit / 2,
            releasedAt.map({ now.milliseconds(since: $0) >= Self.releaseMilliseconds }) ?? true
        else { return }
        releasedAt = now
        services.outbox.releaseFreeMemory()
    }

    private mutating func closeStalled(now: Instant, _ services: inout LoopServices) {
        let (rows, commands) = (services.executor.table.rows, services.executor.table.commands)
        // The unsent reply to a pop is the only copy of its job.
        let stalled = services.connections.takeStalledHolders {
            $0 >= 0
                && (rows[$0].handsOut || rows[$0].mayRunScript
                    || commands[$0].sessionCommand == .exec)
        }
        for (index, byteCount) in stalled {
            services.statistics.evictedClients += 1
            if now.milliseconds(since: logged.since) >= 1000 { logged = (now, 0) }
            logged.count += 1
            if logged.count <= Self.linesPerSecond,
                let user = services.connections[index].client?.login.user
            {
                services.outbox.log(
                    .warning,
                    "the client of user \(user) at \(services.connections.address(of: index)) is closed: it has stalled "
                        + "with \(byteCount) bytes in its buffers, and all clients together exceed maxmemory-clients"
                )
            }
            services.connections.doom(index)
        }
    }
}
