import Commands
import NodeProtocol
import Primitives
import PubSub
import RESP
import Replication
import Sessions
import ShardState
import Topology

/// Disconnects the standalone clients of a node that is cut off, so that they find another node.
///
/// Requests that need no shard, or one that still serves, are unaffected. A starting node keeps answering `LOADING`.
enum StrandedClients {
    /// Load balancers keep sending connections until their checks have failed, and libraries retry a disconnect but not an error.
    /// A client that arrives later than this probably has no other node, and is told the reason.
    private static let silentMilliseconds = 10_000

    static func follow(
        _ isolation: Isolation?, _ replicas: borrowing Replicas,
        _ subscribers: borrowing Subscribers, _ services: inout LoopServices
    ) {
        let former = services.connections.isolation
        services.connections.isolation = isolation
        let clients = services.connections.indices.filter {
            services.connections[$0].takesRequests && services.connections[$0].hasSocket
                && services.connections[$0].isStandaloneClient
        }
        guard let isolation else {
            // Libraries remember the role from their handshake, and would send no writes.
            for index in clients
            where services.connections[index].client?.hasSeenDemotion == true
                && services.connections[index].isAnswered && !subscribers.listens(index)
            {
                services.connections.close(index, into: &services.outbox)
            }
            return
        }
        guard !replicas.isStarting(services.cluster) else { return }
        for index in clients {
            let slot = services.connections[index].database.slot
            if former?.serves(slot, services.cluster) ?? true,
                !isolation.serves(slot, services.cluster)
            {
                services.connections.doom(index)
            }
        }
    }

    /// - Returns: `nil` if the request proceeds as usual. Otherwise it was not executed.
    static func sendAway(
        _ request: borrowing Request, row: Int, _ kind: DispatchTable.Kind,
        for requester: Requester, now: Instant, _ replicas: borrowing Replicas,
        _ services: inout LoopServices
    ) -> Disposition? {
        let index = requester.session
        guard let isolation = services.connections.isolation, services.connections[index].hasSocket,
            services.connections[index].isStandaloneClient, requester.sequence == nil,
            !services.connections[index].transaction.isExecuting,
            needsShard(kind), !replicas.isStarting(services.cluster)
        else { return nil }
        let database = services.connections[index].database
        var slot = database.slot
        if case .one(let own) = services.executor.table.rows[row].slot(
            of: request, in: database, else: nil, hint: nil)
        {
            slot = own
        }
        guard !isolation.serves(slot, services.cluster) else { return nil }
        if now.milliseconds(since: isolation.since) >= silentMilliseconds {
            _ = services.refuse(requester, .clusterDown)
        }
        if services.connections[index].takesRequests {
            services.connections.close(index, into: &services.outbox)
        }
        return .close
    }

    private static func needsShard(_ kind: DispatchTable.Kind) -> Bool {
        guard case .session(let command) = kind else { return true }
        return [
            .watch, .dbsize, .keys, .scan, .randomkey, .flushdb, .flushall, .subscribe, .psubscribe,
            .ssubscribe,
        ].contains(command)
    }
}

extension Isolation {
    /// Without a slot: whether any shard serves.
    fileprivate func serves(_ slot: SlotID?, _ cluster: borrowing ClusterView) -> Bool {
        guard let slot, let shard = cluster.metadata.shard(of: slot) else {
            return !servingShards.isEmpty
        }
        return servingShards.contains(shard)
    }
}
