import Commands
import Forwarding
import Keyspace
import Primitives
import RESP
import Replication
import Sessions
import ShardState

/// Diverts the requests for a sharded stream to its partitions.
extension LoopCore {
    func isToBeSharded(_ request: borrowing Request, _ row: Int) -> Bool {
        guard case .streamSet = services.executor.table.rows[row].shardedUse else { return false }
        return ShardedStream.isToBeMade(request)
    }

    /// Handles a request that a shard's leader can't execute alone, because of a sharded stream. Returns `nil` for any other.
    @inline(never)
    mutating func divertToPartitions(
        _ request: borrowing Request, _ row: Int, at location: KeyLocation, on shard: ShardIndex,
        for requester: Requester, now: Moment
    ) -> Disposition? {
        if let found = replicas.shardedStream(
            in: request, row, at: location, on: shard, using: services)
        {
            return useSharding(
                found.sharding, request, row, keyIndex: found.keyIndex, at: location,
                for: requester, now: now)
        }
        guard services.executor.table.rows[row].isFlush,
            replicas.shards[shard].ownedMachine.flushStrandsPartitions(
                of: location.database, at: location.slot)
        else { return nil }
        guard case .flow(let address) = services.connections[requester.session].origin else {
            return flushPartitions(request, row, of: location.database, for: requester, now: now)
        }
        return handBack(requester, to: address, sharding: [], of: Span(), in: location.database)
    }

    /// Refuses a forwarded request, and tells its client's node to ask the partitions.
    private mutating func handBack(
        _ requester: Requester, to address: FlowAddress, sharding: [UInt8], of key: Span<UInt8>,
        in database: DatabaseID
    ) -> Disposition {
        services.outbox.sendSharding(sharding, of: key, in: database, to: address)
        _ = refuseForwarded(requester)
        return .accepted
    }

    /// The leader of a sharded stream's key has got a request for it. A standalone client's node then asks the partitions
    /// itself, and need not come here again.
    ///
    /// - Returns: `nil` when the key has the answer.
    private mutating func useSharding(
        _ sharding: StreamSharding, _ request: borrowing Request, _ row: Int, keyIndex: Int,
        at location: KeyLocation, for requester: Requester, now: Moment
    ) -> Disposition? {
        let use = services.executor.table.rows[row].shardedUse
        if case .home = use { return nil }
        if use == .xread, !sharding.isReady { return nil }
        // Partitions asked from here would leave no receipt.
        if sharding.isReady
            || use == .delete && services.connections[requester.session].pinnedAttempt != 0,
            case .flow(let address) = services.connections[requester.session].origin
        {
            return handBack(
                requester, to: address, sharding: sharding.bytes, of: request[keyIndex],
                in: location.database)
        }
        if sharding.isReady, services.connections[requester.session].isStandaloneClient {
            services.cluster.shardedStreams.learn(
                request.copy(keyIndex), in: location.database, sharding)
        }
        return askPartitions(
            request, row, of: sharding, keyIndex: keyIndex, at: location, for: requester, now: now)
    }

    /// Has a standalone client's request done by the partitions of a sharded stream, if it is known to be for one.
    mutating func sendToPartitions(
        _ request: borrowing Request, _ row: Int, isWrite: Bool, at location: KeyLocation,
        of group: GroupID, for requester: Requester, now: Moment
    ) -> Disposition? {
        // It is sent again, and what the client has asked before, partitions may still have to do.
        if requester.sequence != nil,
            gathers.hasRound(of: services.connections.reference(to: requester.session))
        {
            return .wait(.turn)
        }
        guard
            services.cluster.shardedStreams.hasAny(in: location.database)
                || isToBeSharded(request, row)
        else { return nil }
        return sendIfSharded(
            request, row, isWrite: isWrite, at: location, of: group, for: requester, now: now)
    }

    @inline(never)
    private mutating func sendIfSharded(
        _ request: borrowing Request, _ row: Int, isWrite: Bool, at location: KeyLocation,
        of group: GroupID, for requester: Requester, now: Moment
    ) -> Disposition? {
        let database = location.database
        var known: (keyIndex: Int, sharding: StreamSharding?)?
        if isToBeSharded(request, row) {
            guard
                database.isSharded
                    || services.cluster.metadata.featureVersion >= FeatureVersion.numberedStreams
            else {
                return waitForFeatureVersion(
                    FeatureVersion.numberedStreams, of: row, for: requester, now: now)
            }
            known = (1, nil)
        } else if !services.executor.table.isOfPartitions(row),
            services.executor.table.rows[row].shardedUse != .home
        {
            for index in services.executor.table.rows[row].keys.indices(in: request) ?? [] {
                guard let sharding = services.cluster.shardedStreams[request[index], in: database],
                    sharding.isReady || services.executor.table.rows[row].shardedUse == .delete
                else {
                    continue
                }
                known = (index, sharding)
            }
        }
        let isFlush =
            services.executor.table.rows[row].isFlush && location.slot == database.slot
            && services.cluster.shardedStreams.mustScatterFlush(of: database)
        guard known != nil || isFlush else {
            // In a numbered database, no request overtakes the client's earlier stream commands.
            guard !database.isSharded,
                gathers.hasFanOut(of: services.connections.reference(to: requester.session))
            else { return nil }
            return .wait(requester.sequence == nil ? .replies : .turn)
        }
        // What the client has sent to the key's leader before the node knew is about to come back, and is done first.
        if requester.sequence == nil,
            forwarding.hasSent(of: requester.session, to: location.slot, using: &services)
        {
            return .wait(.replies)
        }
        let disposition =
            if let known {
                askPartitions(
                    request, row, of: known.sharding, keyIndex: known.keyIndex, at: location,
                    for: requester, now: now)
            } else {
                flushPartitions(request, row, of: database, for: requester, now: now)
            }
        // Those behind it, which were refused too, are sent again after it.
        if case .accepted = disposition, requester.sequence != nil {
            forwarding.noteRequestHere(
                request, services.connections.reserveReply(for: requester),
                isWrite: isWrite, at: location, of: group, using: services)
        }
        return disposition
    }
}
