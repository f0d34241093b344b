import Gossip
import Keyspace
import NodeProtocol
import Primitives
import ShardState
import Topology

/// The cluster as far as this loop knows it.
package struct ClusterView: Sendable {
    private let addressOnly = AddressOnly()
    package let nodeID: NodeID
    package let loopCount: Int
    /// The upper part of this node's client IDs; 0 until the metadata has the node.
    package private(set) var nodeNumber: UInt64 = 0
    package private(set) var id: ClusterID?
    /// With the splits that this loop knows to be done; see ``finishSplits()``.
    package private(set) var metadata = ClusterMetadata()
    package private(set) var leaders = LeaderTable()
    /// The leaders of which other nodes have told, also those of groups whose replica here knows better.
    private var hints = SortedMap<GroupID, LeaderHint>()
    package var shardedStreams = ShardedStreamTable()
    /// The highest feature versions of the other nodes, as the last links to them agreed on.
    private var featureVersions = SortedMap<NodeID, UInt16>()
    /// Whether clients are served, or this node may belong to the wrong cluster.
    package var standing = Standing.serves
    /// Those that don't answer.
    package var absentNodes: [NodeID] = []
    package var proximity = Proximity()
    /// On a proxy: those that answer it, but are cut off from their peers.
    package var isolatedNodes: [NodeID] = []
    /// Of the nodes whose loops are known to have ports of their own.
    package var loopPorts = SortedMap<NodeID, [UInt16]>()
    /// What database 0 of standalone clients is: by the settings until the metadata says it.
    package private(set) var plainDatabaseZero: DatabaseID
    /// Those of ``metadata``, parsed.
    package private(set) var spreadRules = SpreadRules()
    /// The databases that `durability-databases` makes periodic.
    package private(set) var periodicDatabases = DatabaseMask()
    /// Whether that parameter has ever been set.
    package private(set) var hasHadPeriodicDatabases = false
    package private(set) var hasSpreadKeys = false
    /// It stays on after the last rule is removed, because some node may still route by that rule.
    package private(set) var hasHadRules = false

    package init(_ settings: LoopSettings) {
        plainDatabaseZero = settings.plainDatabaseZero
        nodeID = settings.nodeID
        loopCount = settings.loopCount
    }

    package mutating func learnNodeNumber() {
        if nodeNumber == 0 { nodeNumber = metadata.nodes[nodeID]?.metadataReplica.rawValue ?? 0 }
    }

    package mutating func learn(_ id: ClusterID) { self.id = id }

    package mutating func learn(featureVersion: UInt16, of node: NodeID) {
        featureVersions[node] = featureVersion
    }

    package mutating func forget(_ proxy: NodeID) { featureVersions[proxy] = nil }

    /// Whether a node is known to be able to apply entries of a feature version.
    package func knows(_ featureVersion: UInt16, _ node: NodeID) -> Bool {
        node == nodeID || featureVersions[node] ?? 0 >= featureVersion
    }

    /// Whether every node is known to support a feature version, which the cluster need not have yet.
    package func allKnow(_ featureVersion: UInt16) -> Bool {
        metadata.featureVersion >= featureVersion
            || metadata.nodes.keys.allSatisfy { knows(featureVersion, $0) }
    }

    package func featureVersionText(_ featureVersion: UInt16, for what: String) -> String {
        "level \(featureVersion) is needed for \(what), and the cluster has level \(metadata.featureVersion): "
            + "it rises once every server runs this release and hold-level is off (see martlet cluster status)"
    }

    /// Whether nothing is known that keeps the cluster below a feature version.
    package func mayRise(to featureVersion: UInt16) -> Bool {
        metadata.parameters["hold-level"] != "yes"
            && metadata.nodes.keys.allSatisfy {
                featureVersions[$0] ?? featureVersion >= featureVersion
            }
    }

    /// Takes over a state of the metadata, unless it is older than the present one.
    ///
    /// - Returns: Whether it did.
    package mutating func follow(_ state: ClusterMetadata) -> Bool {
        guard state.replaces(metadata, on: nodeID) else { return false }
        metadata = state
        id = state.clusterID
        spreadRules = state.spreadRules
        (hasSpreadKeys, hasHadRules) = (spreadRules.isActive, spreadRules.version > 0)
        if state.isCreated { plainDatabaseZero = state.plainDatabaseZero }
        hasHadPeriodicDatabases = state.parameters[DurabilityRules.parameterName] != nil
        periodicDatabases = state.periodicDatabases
        _ = finishSplits()
        return true
    }

    /// Gives their slots to the planned children that have a term: so they serve while the metadata has no leader.
    ///
    /// - Returns: Whether there was one.
    package mutating func finishSplits() -> Bool {
        if metadata.splits.isEmpty { return false }
        var isChanged = false
        for (parent, split) in metadata.splits
        where (hints[split.child]?.term ?? leaders[split.child]?.term ?? .zero) > .zero {
            isChanged = metadata.finishSplit(into: split.child)
            leaders.inherit(split.child, from: parent)
        }
        return isChanged
    }

    /// Takes note of who leads a group; an older term than is known changes nothing.
    ///
    /// - Returns: Whether anything changed.
    @discardableResult
    package mutating func learnLeader(_ leader: NodeID?, of group: GroupID, term: Term) -> Bool {
        leaders.learn(group, term: term, leader: leader)
    }

    package mutating func forgetLeader(of group: GroupID, term: Term) {
        leaders.forgetLeader(of: group, term: term)
    }

    package mutating func note(_ hint: LeaderHint) {
        if hints[hint.group].map({ $0.term <= hint.term }) ?? true { hints[hint.group] = hint }
    }

    /// Goes by what others say of the group's leader, where no replica here knows better.
    package mutating func useHint(of group: GroupID) {
        guard let hint = hints[group], hint.leader != nodeID else { return }
        learnLeader(hint.leader, of: group, term: hint.term)
    }

    /// Whether a leader of the group has been known since the process started.
    package func hasHadLeader(_ group: GroupID) -> Bool { leaders[group]?.lastLeader != nil }

    /// The loop of this node that hosts the group's replica, if the node has one.
    package func loop(of group: GroupID) -> Int { group.loop(of: loopCount) }

    /// The loop of a database's shard; `nil` for the sharded keyspace, and before bootstrap.
    package func loop(ofDatabase database: DatabaseID) -> Int? {
        guard let slot = database.slot, let group = metadata.shard(of: slot) else { return nil }
        return loop(of: group)
    }

    /// Whether ``spreadRules`` decide where the database's keys are.
    @inline(always)
    package func spreads(_ database: DatabaseID) -> Bool { hasSpreadKeys && database == .whole(0) }

    /// Whether the database's requests may go to several shards, or may have done so.
    @inline(always)
    package func routesByRules(_ database: DatabaseID) -> Bool {
        hasHadRules && database == .whole(0)
    }

    /// The slot of a key of database 0. The fast paths stay small if it isn't inlined.
    @inline(never)
    package func slot(byRules key: Span<UInt8>) -> SlotID { spreadRules.slot(of: key) }

    package func slot(of key: Span<UInt8>, in database: DatabaseID) -> SlotID {
        if PartitionKey.isOne(key) { return SlotID(key: key) }
        if spreads(database) { return spreadRules.slot(of: key) }
        return database.slot ?? SlotID(key: key)
    }

    /// The error that sends a client to a node.
    package func movedError(_ slot: SlotID, to node: NodeID) -> String? {
        primary(of: metadata.shard(of: slot) ?? .metadata, on: node).map {
            "MOVED \(slot) \($0.address.host):\($0.address.port)"
        }
    }

    /// What clients of the cluster listener take a node for: itself, or each of its loops.
    package func primaries(on node: NodeID) -> [Primary] {
        guard let record = metadata.nodes[node] else { return [] }
        guard let ports = loopPorts[node] else {
            return [Primary(id: node, address: record.cluster, node: record)]
        }
        return ports.enumerated().map { loop, port in
            Primary(
                id: Primary.id(ofLoop: loop, of: node),
                address: Address(host: record.cluster.host, port: port),
                node: record)
        }
    }

    /// Which of them has a group.
    package func primary(of group: GroupID, on node: NodeID) -> Primary? {
        let all = primaries(on: node)
        return all.isEmpty ? nil : all[group.loop(of: all.count)]
    }

    /// The reachable replicas besides the leader, of the shard that has the fewest.
    package var connectedFollowerCount: Int {
        let counts = metadata.shards.values.map { shard in
            shard.replicas.count {
                !absentNodes.contains($0.node) && !isolatedNodes.contains($0.node)
            }
        }
        return max((counts.min() ?? 0) - 1, 0)
    }

    package func isReplicatedHere(_ group: GroupID) -> Bool {
        metadata.shards[group]?.replica(on: nodeID) != nil
    }
}

/// What clients of the cluster listener take for a master of Redis Cluster: a node, or a loop with a port of its own.
package struct Primary {
    package let id: NodeID
    package let address: Address
    package let node: NodeRecord

    package static func id(ofLoop loop: Int, of node: NodeID) -> NodeID {
        NodeID(SplitMix64.mix(node.rawValue &+ UInt64(loop)))
    }
}

extension ClusterView {
    /// See ``ChannelOwners``; `nil` before bootstrap.
    package var channelHub: GroupID? { metadata.shard(of: ChannelOwners.hubSlot) }
}
