import Commands
package import Primitives

/// What a node currently tells Sentinel clients.
package struct SentinelView: Equatable, Sendable {
    /// A master, a replica or a sentinel.
    package struct Instance: Equatable, Sendable {
        package var node: NodeID
        package var address: Address
        package var isDown = false
    }

    package var node: NodeID
    /// With its standalone port; `nil` if there is none to name.
    package var master: Instance?
    /// The master's replica port, if it serves StackExchange.Redis as a master.
    var masterReplicaPort: Address?
    /// Whether the master is due for replacement, and not merely late.
    var hasMasterFailed = false
    var hasSuccessor = false
    /// The other nodes that have a replica port, with that port.
    var replicas: [Instance] = []
    /// The replicas that events name. These include nodes with only a standalone port, because node-redis needs `+slave` to notice a switch.
    var standbys: [Instance] = []
    /// The other sentinels.
    package var peers: [Instance] = []
    package var epoch: UInt64 = 0
    package var downAfterMilliseconds = 0
    /// The size of a majority of the metadata voters, which a change of master needs.
    package var quorum = 1
    package var hasQuorum = true
    var redisVersion = ParameterTable.redisVersion.standard

    var isMasterUp: Bool { master?.isDown == false }
}
