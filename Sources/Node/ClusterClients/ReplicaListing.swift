import Primitives
import PubSub
import Sessions
import ShardState

/// Which followers a connection sees as replicas (docs/internals/requests.md, "Cluster topology replies").
///
/// A follower answers `READONLY` reads only if it is listed. Otherwise a client with an outdated slot map would never be corrected.
enum ReplicaListing: Equatable {
    case leadersOnly
    /// In an extra row, while one node leads all shards. The client then knows whom to ask if that node fails.
    case contacts(slot: UInt16)
    /// Those of every shard, so a node appears in both roles.
    case perShard
    /// Those of the cluster's only shard. Each node has one role, as in Redis Cluster.
    case perNode

    init(
        for index: SessionIndex, _ subscribers: borrowing Subscribers,
        _ services: borrowing LoopServices
    ) {
        let library = ClientLibrary(services.connections[index].client)
        // redis-py must not route by that row: after a MOVED to one of its replicas, it would demote the leader of all shards.
        // It routes a repeated slot by its first row. Version 5.0 ignores the second row entirely, so it gets a slot that no key has.
        let ignoresRepeats =
            services.connections[index].client?.libraryVersion.starts(with: "5.0.".utf8) == true
        let contacts = Self.contacts(slot: UInt16(SlotID.count - (ignoresRepeats ? 0 : 1)))
        if services.connections[index].client?.isReadOnly != true {
            self = library == .redisPy ? contacts : .leadersOnly
        } else if subscribers.listens(index)
            || services.cluster.metadata.featureVersion < FeatureVersion.listedReplicas
        {
            // Only a leader tracks a cluster client's keys.
            self = .leadersOnly
        } else {
            let isSingleShard = services.cluster.metadata.shards.count == 1
            switch library {
            case .goRedis: self = isSingleShard ? .perNode : .perShard
            // Even a single shard may split.
            case .redisPy: self = contacts
            case .glide: self = .leadersOnly
            case .stackExchange, .other: self = isSingleShard ? .perNode : .leadersOnly
            }
        }
    }

    var coversAllSlots: Bool { self == .perShard || self == .perNode }
}
