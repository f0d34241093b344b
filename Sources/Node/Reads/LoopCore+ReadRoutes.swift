import Primitives
import Replication
import Sessions
import ShardState

extension LoopCore {
    /// False only if the ``ReadRoute`` of any input, or with `isAlone` of any single request, is ``ReadRoute/leaders``.
    @inline(always)
    func mayRouteReads(of index: SessionIndex, isAlone: Bool, now: Moment) -> Bool {
        let database = services.connections[index].database
        return services.connections.mayReadStale
            || services.statistics.forwards >= batcher.leastForwardCount
            || (services.cluster.routesByRules(database)
                ? !replicas.shardIndexes.isEmpty
                : followerReads.follower(of: database, replicas) != nil)
            || !isAlone
                && ReadRoute.unconfirmedLeader(for: index, now: now, replicas, services) != nil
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
        var followerReadCount: Int?
        switch ReadRoute(
            of: bytes, from: index, bound: bound, mayBatch: knowsUsers, now: now, followerReads,
            &staleReads, &batcher, replicas, subscribers, &services)
        {
        case .leaders: break
        case .confirmedLeader(let shard):
            if replicas.holdInput(of: index, forRoundOf: shard, now: now, using: &services) {
                return 0
            }
        case .follower(let shard):
            if followerReads.suspend(index, byteCount: bytes.count, on: shard, now: now, &services)
            {
                return 0
            }
        case .batchToFollower(let follower, let staleness):
            if batcher.add(
                bytes, of: index, to: follower, staleness, now: now, &replicas, &services)
            {
                return 0
            }
        case .batchToLeaders:
            if batcher.add(bytes, of: index, to: nil, nil, now: now, &replicas, &services) {
                return 0
            }
        case .staleFollower(let shard):
            followerReadCount = services.statistics.followerReads
            followerReads.admit(index, to: shard, now: now, replicas, services)
        }
        let writeCount = services.connections.possibleWriteCount
        let used = executeRequests(in: bytes, of: index, after: arrival, now: now)
        if let followerReadCount {
            followerReads.endStaleReads()
            services.statistics.staleReads += services.statistics.followerReads - followerReadCount
        }
        if tracksWrites, bound == 0 || services.connections.possibleWriteCount != writeCount {
            services.connections[index].noteUnfinishedWrites()
        }
        return used
    }
}
