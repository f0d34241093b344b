import Primitives
import Replication
import Sessions
import ShardState

extension LoopCore {
    /// False only if the ``ReadRoute`` of any input is ``ReadRoute/leaders``.
    @inline(always)
    func mayRouteReads(of index: SessionIndex) -> Bool {
        let database = services.connections[index].database
        return services.connections.mayReadStale
            || services.statistics.forwards >= batcher.leastForwardCount
            || (services.cluster.routesByRules(database)
                ? !replicas.shardIndexes.isEmpty
                : followerReads.follower(of: database, replicas) != nil)
    }

    /// Sends the leading reads along their ``ReadRoute``, and executes the rest unless the session has to wait for them.
    @inline(never)
    mutating func routeReads(
        in bytes: Span<UInt8>, of index: SessionIndex, after arrival: Arrival?, now: Moment
    ) -> Int {
        let tracksWrites =
            services.connections.mayReadStale && services.connections[index].hasSocket
        let bound = tracksWrites ? staleReads.bound(of: index, services) : 0
        let knowsUsers = if case .current = access.knowledge { true } else { false }
        var (used, mayBeStale) = (0, true)
        while true {
            let (rest, arrival) = (bytes.extracting(droppingFirst: used), used == 0 ? arrival : nil)
            let isSuspended: Bool
            switch ReadRoute(
                of: rest, from: index, bound: mayBeStale ? bound : 0, mayBatch: knowsUsers,
                now: now,
                followerReads, &staleReads, &batcher, replicas, subscribers, &services)
            {
            case .leaders: isSuspended = false
            case .follower(let shard):
                isSuspended = followerReads.suspend(
                    index, byteCount: rest.count, on: shard, now: now, &services)
            case .batchToFollower(let follower, let staleness):
                isSuspended = batcher.add(
                    rest, of: index, to: follower, staleness, now: now, &replicas, &services)
            case .batchToLeaders:
                isSuspended = batcher.add(
                    rest, of: index, to: nil, nil, now: now, &replicas, &services)
            case .staleFollower(let shard, let byteCount):
                let before = services.statistics.followerReads
                followerReads.admit(index, to: shard, now: now, replicas, services)
                let count = executeRequests(
                    in: rest.extracting(first: byteCount), of: index, after: arrival, now: now)
                followerReads.revoke()
                services.statistics.staleReads += services.statistics.followerReads - before
                (used, mayBeStale) = (used + count, count == byteCount)
                guard used < bytes.count, services.connections[index].takesRequests,
                    services.connections[index].waitReason == nil
                else { return used }
                continue
            }
            if isSuspended { return used }
            let count = executeRequests(in: rest, of: index, after: arrival, now: now)
            if tracksWrites,
                bound == 0 || !StaleReads.areHarmless(rest.extracting(first: count), services)
            {
                services.connections[index].noteUnfinishedWrites()
            }
            return used + count
        }
    }
}
