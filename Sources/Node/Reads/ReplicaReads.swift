import Forwarding
import Primitives
import PubSub
import Replication
import Sessions
import ShardState

/// Decides which reads of a `READONLY` cluster client a follower accepts. It forwards them to the leader, so they are linearizable.
enum ReplicaReads {
    /// How long reads follow a redirected write. A read that is pipelined behind the write must not run before the client resends it.
    private static let redirectedMilliseconds = 1000

    static func accepts(
        _ group: GroupID, from index: SessionIndex, now: Instant,
        _ subscribers: borrowing Subscribers, _ services: borrowing LoopServices
    ) -> Bool {
        guard services.connections[index].client?.isReadOnly == true,
            ReplicaListing(for: index, subscribers, services).coversAllSlots,
            services.cluster.isReplicatedHere(group)
        else { return false }
        guard let since = services.connections[index].client?.writeRedirectedAt else { return true }
        return now.milliseconds(since: since) >= redirectedMilliseconds
    }

    /// Whether `DBSIZE`, `SCAN` and their like must cover the leader's keys, because the client takes this port for its replica.
    static func mirrorsLeader(
        for index: SessionIndex, _ subscribers: borrowing Subscribers,
        _ services: borrowing LoopServices
    ) -> Bool {
        guard ReplicaListing(for: index, subscribers, services) == .perNode,
            let group = services.cluster.metadata.shards.keys.first
        else { return false }
        return services.cluster.isReplicatedHere(group)
            && services.cluster.leaders[group]?.leader != services.settings.nodeID
            && (!services.connections[index].seesOneLoop
                || services.cluster.loop(of: group) == services.settings.loopIndex)
    }

    /// Prepares a session without pending replies for its first forwarded read.
    static func begin(
        _ group: GroupID, for index: SessionIndex, now: Instant, _ replicas: borrowing Replicas,
        _ forwarding: inout Forwarding, _ services: inout LoopServices
    ) {
        if !services.connections[index].usesForwarding { forwarding.open(index) }
        services.connections[index].beginForwardingToPeers()
        // A deposed leader may have just redirected writes that it had accepted.
        if let shard = replicas.shardIndexes[group],
            services.connections[index].lastWrite(to: shard) > 0
        {
            services.connections[index].changeClient { $0.writeRedirectedAt = now }
        }
    }
}
