import Sessions
import ShardState
import Topology

/// Shows StackExchange.Redis a change of role as Redis does: the replica port disconnects it, and has the new role when it reconnects.
///
/// That library finds a new master quickly only among the endpoints that it is connected to. Asking the sentinels takes 5 s a question
/// while one of them is down, and a master's sentinel stops with it. Other clients keep a read-only replica port on every node.
enum PromotedReplicaClients {
    /// Called when the Sentinel master has changed.
    static func disconnect(_ services: inout LoopServices) {
        for index in services.connections.indices where services.connections[index].takesRequests {
            let isOutdated =
                isMaster(services)
                ? awaitsPromotion(index, services)
                : services.connections[index].client?.isPromoted == true
            if isOutdated { services.connections.doom(index) }
        }
    }

    /// Called when a client has named its library, which it does before it sends `INFO` to learn the role.
    static func admit(_ index: SessionIndex, _ services: inout LoopServices) {
        guard isMaster(services), awaitsPromotion(index, services) else { return }
        services.connections.treatAsStandalonePort(index)
    }

    private static func isMaster(_ services: borrowing LoopServices) -> Bool {
        services.cluster.metadata.sentinels.master == services.settings.nodeID
    }

    private static func awaitsPromotion(_ index: SessionIndex, _ services: borrowing LoopServices)
        -> Bool
    {
        services.connections[index].isOnReplicaPort
            && ClientLibrary(services.connections[index].client) == .stackExchange
    }
}
