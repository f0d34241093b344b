package import Primitives

/// A change of the metadata: the payload of one entry of group 0.
package enum MetadataCommand: Equatable, Sendable {
    /// Once, as the first.
    case createCluster(ClusterBootstrap)
    case registerNode(NodeID, AdvertisedAddresses)
    case updateAddresses(NodeID, AdvertisedAddresses)
    /// Once: together the plans cover every slot.
    case createShards([ShardPlan])
    case setPreferredLeaders([PreferredLeader])
    /// Only of a node without replicas of shards. Its id never comes back.
    case removeNode(NodeID)
    /// Replaces one replica of the shard by a new one on `to`.
    case moveReplica(GroupID, leaving: ReplicaID, to: NodeID)
    /// The shard has the voters that were planned. They are named, so that no later plan is confirmed by
    /// mistake.
    case confirmReplicas(GroupID, [ReplicaID])
    /// `by` takes the other node's place in every group. The other one is removed at the end.
    case replaceNode(NodeID, by: NodeID)
    /// A node without replicas of shards leaves.
    case forgetNode(NodeID)
    /// Gives the node a new replica of group 0, because the old one can't be trusted any more.
    case replaceMetadataReplica(NodeID, leaving: ReplicaID)
    /// What `CONFIG SET` sets for the whole cluster.
    case setParameters(ParameterChange)
    /// The node is gone for good, and another one is to take its place (docs/decisions/0044). Proposed only while every node
    /// knows ``FeatureVersion/negotiated``.
    case giveUpNode(NodeID)
    /// Nodes run another release than before. Proposed only while every node knows ``FeatureVersion/negotiated``: the first release
    /// would skip it.
    case setFeatureVersions([NodeFeatureVersion])
    // These are proposed only at the feature version ``FeatureVersion/growth``.

    case describeNode(NodeID, NodeLabels)
    /// The node is emptied, and removed at the end. Its successor gets the replicas of those shards that it has none of.
    case leaveNode(NodeID, successor: NodeID?)
    /// Takes back a ``leaveNode(_:successor:)`` without a successor.
    case keepNode(NodeID)
    /// Takes back the plan for a replica that isn't confirmed yet. The one that was to leave for it stays.
    case cancelMove(GroupID, coming: ReplicaID)
    /// Plans one replica more for a shard that has fewer than the replication factor.
    case addReplica(GroupID, to: NodeID)
    // And these only at the feature version ``FeatureVersion/splits``.

    /// Plans a new shard on the same nodes, for the slots from `at` on.
    case splitShard(GroupID, at: SlotID)
    /// The planned child has a leader, and gets its slots.
    case confirmSplit(child: GroupID)
    /// What `ACL SETUSER` and `DELUSER` do. Proposed only at the feature version ``FeatureVersion/users``.
    case changeUsers(UserChange)
    // These need ``FeatureVersion/failover``.

    /// Records a node's Sentinel port, or that it has none.
    case setSentinel(NodeID, Address?)
    /// Names a new Sentinel master, unless ``SentinelRoster/epoch`` has moved on.
    case switchMaster(to: NodeID, after: UInt64)
    /// Records a node's replica port, or that it has none. Needs ``FeatureVersion/listedReplicas``.
    case setReplicaPort(NodeID, Address?)

    /// The ``FeatureVersion`` that brought the command.
    package var featureVersion: UInt16 {
        switch self {
        case .setFeatureVersions, .giveUpNode: FeatureVersion.negotiated
        case .describeNode, .leaveNode, .keepNode, .cancelMove, .addReplica: FeatureVersion.growth
        case .splitShard, .confirmSplit: FeatureVersion.splits
        case .changeUsers: FeatureVersion.users
        case .setSentinel, .switchMaster: FeatureVersion.failover
        case .setReplicaPort: FeatureVersion.listedReplicas
        default: FeatureVersion.first
        }
    }

    /// Whether replicas are made or dropped, or keys moved, because of it. That can't be undone, so no power cut may undo the command.
    package var changesReplicas: Bool {
        switch self {
        case .moveReplica, .confirmReplicas, .cancelMove, .addReplica, .splitShard, .confirmSplit:
            true
        case .setParameters(let change): change.values.contains { $0.name == SpreadRules.parameter }
        default: false
        }
    }

    /// The numbers are in the log: append only.
    private enum Kind: UInt8 {
        case createCluster = 1
        case registerNode = 2
        case updateAddresses = 3
        case createShards = 4
        case setPreferredLeaders = 5
        case removeNode = 6
        case moveReplica = 7
        case confirmReplicas = 8
        case replaceNode = 9
        case forgetNode = 10
        case replaceMetadataReplica = 11
        case setParameters = 12
        case setFeatureVersions = 13
        case giveUpNode = 14
        case describeNode = 15
        case leaveNode = 16
        case keepNode = 17
        case cancelMove = 18
        case addReplica = 19
        case splitShard = 20
        case confirmSplit = 21
        case changeUsers = 22
        case setSentinel = 23
        case switchMaster = 24
        case setReplicaPort = 25
    }

    private var kind: Kind {
        switch self {
        case .createCluster: .createCluster
        case .registerNode: .registerNode
        case .updateAddresses: .updateAddresses
        case .createShards: .createShards
        case .setPreferredLeaders: .setPreferredLeaders
        case .removeNode: .removeNode
        case .moveReplica: .moveReplica
        case .confirmReplicas: .confirmReplicas
        case .replaceNode: .replaceNode
        case .forgetNode: .forgetNode
        case .replaceMetadataReplica: .replaceMetadataReplica
        case .setParameters: .setParameters
        case .setFeatureVersions: .setFeatureVersions
        case .giveUpNode: .giveUpNode
        case .describeNode: .describeNode
        case .leaveNode: .leaveNode
        case .keepNode: .keepNode
        case .cancelMove: .cancelMove
        case .addReplica: .addReplica
        case .splitShard: .splitShard
        case .confirmSplit: .confirmSplit
        case .changeUsers: .changeUsers
        case .setSentinel: .setSentinel
        case .switchMaster: .switchMaster
        case .setReplicaPort: .setReplicaPort
        }
    }

    package func encode() -> [UInt8] {
        var bytes = [kind.rawValue]
        switch self {
        case .createCluster(let bootstrap): bootstrap.encode(into: &bytes)
        case .registerNode(let node, let addresses), .updateAddresses(let node, let addresses):
            bytes.append(littleEndian: node.rawValue)
            addresses.encode(into: &bytes)
        case .createShards(let plans):
            bytes.append(littleEndian: UInt32(plans.count))
            for plan in plans { plan.encode(into: &bytes) }
        case .setPreferredLeaders(let leaders):
            bytes.append(littleEndian: UInt32(leaders.count))
            for leader in leaders {
                bytes.append(littleEndian: leader.shard.rawValue)
                bytes.append(littleEndian: leader.node.rawValue)
            }
        case .removeNode(let node), .forgetNode(let node), .giveUpNode(let node),
            .keepNode(let node):
            bytes.append(littleEndian: node.rawValue)
        case .moveReplica(let shard, let leaving, let node):
            bytes.append(littleEndian: shard.rawValue)
            bytes.append(littleEndian: leaving.rawValue)
            bytes.append(littleEndian: node.rawValue)
        case .confirmReplicas(let shard, let replicas):
            bytes.append(littleEndian: shard.rawValue)
            bytes.append(littleEndian: UInt16(replicas.count))
            for replica in replicas { bytes.append(littleEndian: replica.rawValue) }
        case .replaceNode(let node, let successor):
            bytes.append(littleEndian: node.rawValue)
            bytes.append(littleEndian: successor.rawValue)
        case .replaceMetadataReplica(let node, let leaving):
            bytes.append(littleEndian: node.rawValue)
            bytes.append(littleEndian: leaving.rawValue)
        case .setParameters(let change): change.encode(into: &bytes)
        case .setFeatureVersions(let featureVersions):
            bytes.append(littleEndian: UInt32(featureVersions.count))
            for featureVersion in featureVersions { featureVersion.encode(into: &bytes) }
        case .describeNode(let node, let labels):
            bytes.append(littleEndian: node.rawValue)
            labels.encode(into: &bytes)
        case .leaveNode(let node, let successor):
            bytes.append(littleEndian: node.rawValue)
            NodeDeparture(successor: successor).encode(into: &bytes)
        case .cancelMove(let shard, let coming):
            bytes.append(littleEndian: shard.rawValue)
            bytes.append(littleEndian: coming.rawValue)
        case .addReplica(let shard, let node):
            bytes.append(littleEndian: shard.rawValue)
            bytes.append(littleEndian: node.rawValue)
        case .splitShard(let shard, let slot):
            bytes.append(littleEndian: shard.rawValue)
            bytes.append(littleEndian: slot.rawValue)
        case .confirmSplit(let child): bytes.append(littleEndian: child.rawValue)
        case .changeUsers(let change): change.encode(into: &bytes)
        case .setSentinel(let node, let address), .setReplicaPort(let node, let address):
            bytes.append(littleEndian: node.rawValue)
            bytes.append(address == nil ? 0 : 1)
            if let address { bytes.append(address) }
        case .switchMaster(let node, let epoch):
            bytes.append(littleEndian: node.rawValue)
            bytes.append(littleEndian: epoch)
        }
        return bytes
    }

    package init(decoding payload: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(payload)
        guard let kind = Kind(rawValue: try reader.read(UInt8.self, "directory command")) else {
            throw DecodingFailure(what: "directory command", offset: 0)
        }
        switch kind {
        case .createCluster: self = .createCluster(try ClusterBootstrap(reading: &reader))
        case .registerNode:
            let node = NodeID(try reader.read(UInt64.self, "node"))
            self = .registerNode(node, try AdvertisedAddresses(reading: &reader))
        case .updateAddresses:
            let node = NodeID(try reader.read(UInt64.self, "node"))
            self = .updateAddresses(node, try AdvertisedAddresses(reading: &reader))
        case .createShards:
            self = .createShards(
                try reader.readList(UInt32.self, "shard plans", of: ShardPlan.init(reading:)))
        case .setPreferredLeaders:
            var leaders: [PreferredLeader] = []
            for _ in 0..<(try reader.read(UInt32.self, "preferred leaders")) {
                let shard = GroupID(try reader.read(UInt32.self, "shard"))
                let node = NodeID(try reader.read(UInt64.self, "preferred leader"))
                leaders.append(PreferredLeader(shard: shard, node: node))
            }
            self = .setPreferredLeaders(leaders)
        case .removeNode: self = .removeNode(NodeID(try reader.read(UInt64.self, "node")))
        case .moveReplica:
            let shard = GroupID(try reader.read(UInt32.self, "shard"))
            let leaving = ReplicaID(try reader.read(UInt64.self, "leaving replica"))
            self = .moveReplica(
                shard, leaving: leaving, to: NodeID(try reader.read(UInt64.self, "node")))
        case .confirmReplicas:
            let shard = GroupID(try reader.read(UInt32.self, "shard"))
            var replicas: [ReplicaID] = []
            for _ in 0..<(try reader.read(UInt16.self, "replicas")) {
                replicas.append(ReplicaID(try reader.read(UInt64.self, "replica")))
            }
            self = .confirmReplicas(shard, replicas)
        case .replaceNode:
            let node = NodeID(try reader.read(UInt64.self, "node"))
            self = .replaceNode(node, by: NodeID(try reader.read(UInt64.self, "successor")))
        case .forgetNode: self = .forgetNode(NodeID(try reader.read(UInt64.self, "node")))
        case .replaceMetadataReplica:
            let node = NodeID(try reader.read(UInt64.self, "node"))
            self = .replaceMetadataReplica(
                node, leaving: ReplicaID(try reader.read(UInt64.self, "leaving replica")))
        case .setParameters: self = .setParameters(try ParameterChange(reading: &reader))
        case .setFeatureVersions:
            self = .setFeatureVersions(
                try reader.readList(
                    UInt32.self, "apply levels", of: NodeFeatureVersion.init(reading:)))
        case .giveUpNode: self = .giveUpNode(NodeID(try reader.read(UInt64.self, "node")))
        case .describeNode:
            let node = NodeID(try reader.read(UInt64.self, "node"))
            self = .describeNode(node, try NodeLabels(reading: &reader))
        case .leaveNode:
            let node = NodeID(try reader.read(UInt64.self, "node"))
            self = .leaveNode(node, successor: try NodeDeparture(reading: &reader).successor)
        case .keepNode: self = .keepNode(NodeID(try reader.read(UInt64.self, "node")))
        case .cancelMove:
            let shard = GroupID(try reader.read(UInt32.self, "shard"))
            self = .cancelMove(shard, coming: ReplicaID(try reader.read(UInt64.self, "replica")))
        case .addReplica:
            let shard = GroupID(try reader.read(UInt32.self, "shard"))
            self = .addReplica(shard, to: NodeID(try reader.read(UInt64.self, "node")))
        case .splitShard:
            let shard = GroupID(try reader.read(UInt32.self, "shard"))
            self = .splitShard(shard, at: try reader.readSlot())
        case .confirmSplit:
            self = .confirmSplit(child: GroupID(try reader.read(UInt32.self, "shard")))
        case .changeUsers: self = .changeUsers(try UserChange(reading: &reader))
        case .setSentinel:
            let node = NodeID(try reader.read(UInt64.self, "node"))
            self = .setSentinel(node, try Self.readOptionalAddress(&reader))
        case .setReplicaPort:
            let node = NodeID(try reader.read(UInt64.self, "node"))
            self = .setReplicaPort(node, try Self.readOptionalAddress(&reader))
        case .switchMaster:
            let node = NodeID(try reader.read(UInt64.self, "node"))
            self = .switchMaster(to: node, after: try reader.read(UInt64.self, "Sentinel epoch"))
        }
        try reader.expectEnd("end of directory command")
    }

    private static func readOptionalAddress(_ reader: inout ByteReader) throws(DecodingFailure)
        -> Address?
    {
        switch try reader.read(UInt8.self, "address flag") {
        case 0: return nil
        case 1: return try reader.readAddress("address")
        default: throw DecodingFailure(what: "address flag", offset: reader.offset)
        }
    }
}

/// The result of a command of the metadata.
package enum MetadataOutcome: Equatable, Sendable {
    /// The metadata changed, and its epoch with it.
    case applied
    /// There was nothing to change.
    case unchanged
    /// Nothing changed; the reason, for the log.
    case refused(String)
    /// A later release may know the command: a replica that can't read it must not go on without it.
    case unknown(String)
}
