import Sessions
import ShardState
import Topology

/// Shows StackExchange.Redis a promotion as Redis does: the replica disconnects it, and is a master when it reconnects.
///
/// That library finds a new master quickly only among the endpoints that it is connected to. Asking the sentinels takes 5 s a question
/// while one of them is down, and a master's sentinel stops with it. Other clients keep a read-only replica port on every node.
enum PromotedReplicaClients {
    /// Called when the Sentinel master has changed.
    static func disconnect(_ services: inout LoopServices) {
        for index in services.connections.indices
        where services.connections[index].takesRequests && isAffected(index, services) {
            services.connections.doom(index)
        }
    }

    /// Called when a client has named its library, which it does before it asks for the role.
    ///
    /// The connection stays writable after a later change of master, as on the standalone port.
    static func admit(_ index: SessionIndex, _ services: inout LoopServices) {
        if isAffected(index, services) { services.connections.treatAsStandalonePort(index) }
    }

    private static func isAffected(_ index: SessionIndex, _ services: borrowing LoopServices)
        -> Bool
    {
        services.connections[index].isOnReplicaPort
            && services.cluster.metadata.sentinels.master == services.settings.nodeID
            && ClientLibrary(services.connections[index].client) == .stackExchange
    }
}
