import NodeProtocol
import Primitives
import PubSub
import Replication
import Sessions
import ShardState
import Topology

/// Where the reads at the start of a client's input are served (docs/internals/architecture.md). It is decided once for that input.
/// A route that fails falls back to ``leaders``.
enum ReadRoute {
    /// Each request is executed on its shard's leader: here, or by forwarding.
    case leaders
    /// A pipeline waits for the heartbeat round of this event loop's leader before it is parsed, so that its keys are prefetched in time.
    case confirmedLeader(ShardIndex)
    /// The input waits for a read index, and is then executed on this event loop's follower.
    case follower(ShardIndex)
    /// This event loop's follower is fresh enough for the client, and serves the leading plain reads at once.
    case staleFollower(ShardIndex)
    /// The input is copied into a batch for another node's follower.
    case batchToFollower(RemoteFollowers.Follower, ReadBatch.Staleness?)
    /// The input is copied into batches for the leaders of its spread keys.
    case batchToLeaders

    /// `bound` is the staleness that the client allows, in milliseconds.
    @inline(always)
    init(
        of input: Span<UInt8>, from index: SessionIndex, bound: Int, mayBatch: Bool, now: Moment,
        _ followerReads: borrowing FollowerReads, _ staleReads: inout StaleReads,
        _ batcher: inout ReadBatcher, _ replicas: borrowing Replicas,
        _ subscribers: borrowing Subscribers, _ services: inout LoopServices
    ) {
        self = .leaders
        guard !followerReads.isServing, Self.mayLeaveLeaders(index, services),
            let first = FirstRead(keeping: input, of: index, &services)
        else { return }
        let staleness =
            bound > 0
            ? StaleReads.staleness(of: index, bound: bound, now: now.boot, &services) : nil
        let follower = followerReads.follower(of: first.slot, replicas)
        if let follower, let staleness,
            staleReads.isFresh(follower, for: staleness, now: now.boot, replicas, services)
        {
            self = .staleFollower(follower)
            return
        }
        let (database, isPipelined) = (
            services.connections[index].database, first.byteCount < input.count
        )
        if isPipelined, let shard = Self.unconfirmedLeader(for: index, now: now, replicas, services)
        {
            self = .confirmedLeader(shard)
            return
        }
        // A pipeline of spread keys seldom stays on its first shard, and then misses its client's next batches too.
        if follower == nil || isPipelined && first.slot != database.slot, mayBatch,
            Self.onlyForwards(for: index, subscribers, services)
        {
            self = batcher.route(
                of: first, isPipelined: isPipelined, staleness, from: index, now: now.boot,
                replicas,
                services)
        }
        if case .leaders = self, let follower,
            Self.stays(on: follower, input, after: first, of: index, replicas, &services)
        {
            self = .follower(follower)
        }
        // The client's recent input has taken two round trips.
        if case .leaders = self { return }
        if services.connections[index].skippedFollowerReadCount > 0 {
            services.connections[index].skippedFollowerReadCount -= 1
            self = .leaders
        }
    }

    /// This event loop's replica of the client's whole database, if it leads and has no lease. The view may be outdated, which only costs time.
    @inline(always)
    static func unconfirmedLeader(
        for index: SessionIndex, now: Moment, _ replicas: borrowing Replicas,
        _ services: borrowing LoopServices
    ) -> ShardIndex? {
        let database = services.connections[index].database
        guard let slot = database.slot, let shard = replicas.shard(of: slot),
            now.boot >= replicas.shards[shard].view.readableUntil,
            replicas.shards[shard].view.isLeader, !services.cluster.routesByRules(database)
        else { return nil }
        return shard
    }

    /// Whether it is a standalone client that has nothing in progress.
    @inline(always)
    private static func mayLeaveLeaders(_ index: SessionIndex, _ services: borrowing LoopServices)
        -> Bool
    {
        services.settings.raft.servesFollowerReads && services.connections[index].isOrdinary
            && services.connections[index].isStandaloneClient
            && services.connections[index].hasNoPendingReplies
            && services.connections[index].heldInput == nil
            && !services.connections[index].hasInputEnded
            && !services.connections[index].transaction.isExecuting
            && services.connections.replyWaitReason(of: index) == nil
            && !services.connections.budget.holdsReplies
    }

    /// Whether the second request, if any, reads the same shard. A pipeline over many shards gains nothing from one follower.
    @inline(always)
    private static func stays(
        on shard: ShardIndex, _ input: Span<UInt8>, after first: FirstRead, of index: SessionIndex,
        _ replicas: borrowing Replicas, _ services: inout LoopServices
    ) -> Bool {
        guard services.cluster.routesByRules(services.connections[index].database),
            first.byteCount < input.count
        else { return true }
        let second = FirstRead(at: first.byteCount, of: input, of: index, &services)
        return second.flatMap { replicas.shard(of: $0.slot) } == shard
    }

    /// Whether routing would do nothing with the session's permitted reads but forward them.
    private static func onlyForwards(
        for index: SessionIndex, _ subscribers: borrowing Subscribers,
        _ services: borrowing LoopServices
    ) -> Bool {
        services.connections[index].muting.isIdle && services.connections[index].partial.isEmpty
            && !services.isTurnSpent && services.cluster.standing == .serves
            && !services.connections.mayBePaused && !services.isCutOff
            && !subscribers.listens(index)
            && !(services.connections.hasSpareClients
                && services.connections[index].client?.isSpare == true)
            && !subscribers.monitors.areThere && !services.executor.keySampler.isActive
    }
}
