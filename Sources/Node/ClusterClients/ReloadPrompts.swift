import Commands
import Primitives
import RESP
import Sessions
import ShardState

/// Makes go-redis reload its slot map after a node has stopped or lost all its shards, by redirecting one request per connection to this very node.
///
/// A failed node can't redirect, and go-redis would keep dialing it until its periodic reload. Only a request that came alone is
/// redirected, so pipelines keep their order.
struct ReloadPrompts {
    /// go-redis's default `ClusterStateReloadInterval`.
    private static let durationMilliseconds = 60_000
    /// A request has four attempts, each on any pooled connection. So that prompts can't use them up, a slot is prompted once in this
    /// time, and at first only by its shard's event loop.
    private static let spacingMilliseconds = 250
    /// A shard that left a node longer than this before its departure was moved for another reason.
    private static let failoverMilliseconds = 3000

    private var seenChangeCount = 0
    private var leaders = SortedMap<GroupID, (present: NodeID, former: NodeID?, since: Instant)>()
    /// The nodes that have stopped, or lead nothing any more.
    private var departed: [NodeID] = []
    private var departedAt = Instant.zero
    private var recentSlots = SortedMap<UInt16, Instant>()

    var isActive: Bool { !departed.isEmpty }

    mutating func tick(now: Instant, _ cluster: borrowing ClusterView) {
        if isActive, now.milliseconds(since: departedAt) >= Self.durationMilliseconds {
            (departed, recentSlots) = ([], SortedMap())
        }
        guard seenChangeCount != cluster.leaders.changeCount else { return }
        seenChangeCount = cluster.leaders.changeCount
        var deposed: [NodeID] = []
        for group in cluster.metadata.shards.keys {
            let former = leaders[group]?.present
            guard let leader = cluster.leaders[group]?.leader, leader != former else { continue }
            leaders[group] = (leader, former, now)
            if let former { deposed.append(former) }
        }
        let leading = leaders.values.map(\.present)
        departed.removeAll { leading.contains($0) }
        for node in deposed where !leading.contains(node) { depart(node, now: now) }
    }

    /// Prompts ahead of the election, before all of a client's workers are stuck dialing. The reload then waits for the new leaders.
    mutating func noteStop(of node: NodeID, now: Instant) {
        if leaders.values.contains(where: { $0.present == node }) { depart(node, now: now) }
    }

    /// Redirects the request that has arrived, if its client may still have a departed node in its slot map.
    mutating func prompt(_ arrival: Arrival, now: Instant, _ services: inout LoopServices) {
        guard let index = services.connections.session(arrival.session), let slot = arrival.slot,
            !services.connections[index].isStandaloneClient,
            services.connections[index].client?.reloadPromptedFor != departedAt,
            ClientLibrary(services.connections[index].client) == .goRedis,
            let group = services.cluster.metadata.shard(of: slot), let leader = leaders[group],
            leader.present == services.settings.nodeID,
            // A client that has found the new leader has reloaded, and this may be its request's last attempt.
            departedAt.milliseconds(since: leader.since) >= Self.failoverMilliseconds
                || !departed.contains(where: { $0 == leader.former }),
            services.cluster.loop(of: group) == services.settings.loopIndex
                || now.milliseconds(since: departedAt) >= 4 * Self.spacingMilliseconds,
            recentSlots[slot.rawValue].map({
                now.milliseconds(since: $0) >= Self.spacingMilliseconds
            }) ?? true,
            Self.hasLoneKeyedRequest(index, services),
            let text = services.cluster.movedError(slot, to: leader.present)
        else { return }
        recentSlots[slot.rawValue] = now
        services.connections[index].changeClient { $0.reloadPromptedFor = departedAt }
        services.connections[index].input.removeAll(keepingCapacity: true)
        services.connections[index].hasArrived = false
        services.connections[index].firstRequest.forget()
        services.statistics.redirections += 1
        _ = services.refuse(Requester(index), CommandError(text))
    }

    private mutating func depart(_ node: NodeID, now: Instant) {
        if !departed.contains(node) { departed.append(node) }
        departedAt = now
    }

    private static func hasLoneKeyedRequest(
        _ index: SessionIndex, _ services: borrowing LoopServices
    ) -> Bool {
        guard services.connections[index].hasArrived, services.connections[index].takesRequests,
            services.connections[index].isOrdinary, services.connections[index].waitReason == nil,
            services.connections[index].hasNoPendingReplies,
            services.connections[index].muting.isIdle,
            services.connections[index].transaction.watchedCount == 0
        else { return false }
        let input = services.connections[index].input
        var frame = RequestFrame()
        guard
            case .complete(input.count)? = try? services.connections.parser(for: index).parse(
                input.span, into: &frame),
            let row = services.executor.table.find(Request(bytes: input.span, frame: frame))
        else { return false }
        return services.executor.table.rows[row].isSimple
    }
}
