package import Primitives

/// The metadata of a cluster: its nodes, shards, slots, parameters and users. Every replica of group 0 reaches
/// the same state by applying its log.
package struct ClusterMetadata: Equatable, Sendable {
    /// 0 until the cluster is created.
    package private(set) var clusterID = ClusterID(0)
    package private(set) var name = ""
    /// Raised by each change; 0 while the metadata is empty.
    package private(set) var epoch: UInt64 = 0
    /// The key of the hash of every table.
    package private(set) var hashSecret: UInt64 = 0
    package private(set) var replicationFactor = 0
    /// What database 0 of the plain listener is, on every node.
    package private(set) var plainDatabaseZero = DatabaseID.whole(0)
    /// The first voters of group 0; sorted by replica.
    package private(set) var initialMembers: [Member] = []
    package internal(set) var nodes = SortedMap<NodeID, NodeRecord>()
    package internal(set) var shards = SortedMap<GroupID, ShardRecord>()
    package internal(set) var slotTable = SlotTable()
    /// Those that are planned and not confirmed yet, by the shard that splits.
    package internal(set) var splits = SortedMap<GroupID, ShardSplit>()
    /// The ``FeatureVersion`` that the cluster has reached: every node knew it at some time. It never falls, so no node can go
    /// back to a release without it.
    package private(set) var featureVersion = FeatureVersion.first
    /// The next replica id that is free in every group.
    package private(set) var nextReplica: UInt64 = 1
    /// Nodes that were removed; their ids never come back. Sorted.
    package internal(set) var removedNodes: [NodeID] = []
    /// Nodes that are leaving the cluster.
    package internal(set) var departures = SortedMap<NodeID, NodeDeparture>()
    /// What `CONFIG SET` has set, by name.
    package internal(set) var parameters = SortedMap<String, String>()
    package internal(set) var users = SortedMap<UserName, UserRecord>()
    /// The last change of ``parameters`` or ``users`` that each node asked for.
    package internal(set) var parameterChanges = SortedMap<NodeID, ParameterChangeMark>()
    package internal(set) var sentinels = SentinelRoster()

    package init() {}

    package var isCreated: Bool { clusterID.rawValue != 0 }
    /// Whether the shards exist.
    package var isFormed: Bool { !shards.isEmpty }
    package var bootstrapVoterCount: Int { initialMembers.count }
    /// The ``FeatureVersion`` of a release that can read this state.
    package var formatFeatureVersion: UInt16 {
        if !sentinels.replicaPorts.isEmpty {
            return max(featureVersion, FeatureVersion.listedReplicas)
        }
        if !sentinels.isUnused { return max(featureVersion, FeatureVersion.failover) }
        if !users.isEmpty { return max(featureVersion, FeatureVersion.users) }
        if !splits.isEmpty { return max(featureVersion, FeatureVersion.splits) }
        if hasGrowth { return max(featureVersion, FeatureVersion.growth) }
        let hasFeatureVersions = nodes.values.contains { $0.featureVersion != FeatureVersion.first }
        return max(
            featureVersion, hasFeatureVersions ? FeatureVersion.negotiated : FeatureVersion.first)
    }
    /// The membership that group 0's log begins with.
    package var bootstrapConfiguration: Configuration { Configuration(voters: initialMembers) }

    /// The shard that serves `slot`.
    ///
    /// - Complexity: O(1).
    package func shard(of slot: SlotID) -> GroupID? { slotTable.range(of: slot)?.shard }

    /// The epoch at which `slot` got its shard; 0 while it has none.
    package func slotEpoch(of slot: SlotID) -> UInt64 { slotTable.range(of: slot)?.epoch ?? 0 }

    /// The slots of `shard`, sorted; neighbours are joined.
    package func slots(of shard: GroupID) -> [ClosedRange<UInt16>] { slotTable.slots(of: shard) }

    /// Equal for equal states, on every machine.
    package func stateHash() -> UInt64 { stableHash(encode()) }

    // MARK: Applying

    /// Applies the payload of an entry of group 0.
    package mutating func apply(_ payload: [UInt8]) -> MetadataOutcome {
        do throws(DecodingFailure) {
            return apply(try MetadataCommand(decoding: payload))
        } catch {
            return .unknown("no \(error.what) that this release knows, at byte \(error.offset)")
        }
    }

    package mutating func apply(_ command: MetadataCommand) -> MetadataOutcome {
        if case .createCluster(let bootstrap) = command { return create(bootstrap) }
        guard isCreated else { return .refused("the cluster is not created yet") }
        switch command {
        case .createCluster(let bootstrap): return create(bootstrap)
        case .registerNode(let node, let addresses): return register(node, addresses)
        case .updateAddresses(let node, let addresses): return update(node, addresses)
        case .createShards(let plans): return createShards(plans)
        case .setPreferredLeaders(let leaders): return setPreferredLeaders(leaders)
        case .removeNode(let node): return remove(node)
        case .moveReplica(let shard, let leaving, let node):
            return move(shard, leaving: leaving, to: node)
        case .confirmReplicas(let shard, let replicas): return confirm(shard, replicas)
        case .replaceNode(let node, let successor): return replace(node, by: successor)
        case .forgetNode(let node): return forget(node)
        case .replaceMetadataReplica(let node, let leaving):
            return replaceMetadataReplica(of: node, leaving: leaving)
        case .setParameters(let change): return set(change)
        case .setFeatureVersions(let featureVersions): return set(featureVersions)
        case .giveUpNode(let node): return giveUp(node)
        case .describeNode(let node, let labels): return describe(node, labels)
        case .leaveNode(let node, let successor): return leave(node, successor: successor)
        case .keepNode(let node): return keep(node)
        case .cancelMove(let shard, let coming): return cancelMove(of: shard, coming: coming)
        case .addReplica(let shard, let node): return addReplica(of: shard, to: node)
        case .splitShard(let shard, let slot): return split(shard, at: slot)
        case .confirmSplit(let child): return confirmSplit(into: child)
        case .changeUsers(let users): return change(users)
        case .setReplicaPort(let node, let address): return setReplicaPort(address, of: node)
        case .setSentinel(let node, let address): return setSentinel(address, of: node)
        case .switchMaster(let node, let epoch): return switchMaster(to: node, after: epoch)
        }
    }

    private mutating func create(_ bootstrap: ClusterBootstrap) -> MetadataOutcome {
        guard !isCreated else {
            return bootstrap.clusterID == clusterID && bootstrap.initialMembers == initialMembers
                ? .unchanged : .refused("cluster \(clusterID) exists already")
        }
        let count = bootstrap.initialMembers.count
        guard bootstrap.clusterID.rawValue != 0 else { return .refused("cluster id 0") }
        guard bootstrap.replicationFactor > 0 else { return .refused("replication factor 0") }
        guard count > 0, isDistinct(bootstrap.initialMembers.map(\.node)),
            bootstrap.initialMembers.map(\.replica.rawValue) == Array(1...UInt64(count))
        else { return .refused("founders are not distinct nodes with replicas 1 to \(count)") }
        clusterID = bootstrap.clusterID
        name = bootstrap.name
        hashSecret = bootstrap.hashSecret
        replicationFactor = Int(bootstrap.replicationFactor)
        plainDatabaseZero = bootstrap.plainDatabaseZero
        initialMembers = bootstrap.initialMembers
        nextReplica = UInt64(count) + 1
        return changed()
    }

    private mutating func register(
        _ node: NodeID, _ addresses: AdvertisedAddresses
    ) -> MetadataOutcome {
        if let known = nodes[node] {
            return known.addresses == addresses
                ? .unchanged : .refused("node \(node) is registered with other addresses")
        }
        guard node.rawValue != 0 else { return .refused("node id 0") }
        guard !removedNodes.contains(node) else {
            return .refused("node \(node) was removed; start it with an empty data directory")
        }
        let initialMember = initialMembers.first { $0.node == node }
        let replica = initialMember?.replica ?? allocateReplica()
        nodes[node] = NodeRecord(
            id: node, addresses: addresses, metadataReplica: replica, joinedEpoch: epoch + 1)
        return changed()
    }

    private mutating func update(
        _ node: NodeID, _ addresses: AdvertisedAddresses
    ) -> MetadataOutcome {
        guard var record = nodes[node] else { return .refused("node \(node) is not registered") }
        guard record.addresses != addresses else { return .unchanged }
        record.addresses = addresses
        nodes[node] = record
        return changed()
    }

    private mutating func createShards(_ plans: [ShardPlan]) -> MetadataOutcome {
        guard !isFormed else { return .refused("the shards exist already") }
        if let reason = objection(to: plans) { return .refused(reason) }
        for plan in plans {
            let replicas = plan.nodes.map { Member(replica: allocateReplica(), node: $0) }
            shards[plan.id] = ShardRecord(
                id: plan.id, replicas: replicas, preferredLeader: plan.preferredLeader,
                createdEpoch: epoch + 1)
            for slots in plan.slots {
                slotTable.assign(
                    SlotRange(
                        first: slots.lowerBound, last: slots.upperBound, shard: plan.id,
                        epoch: epoch + 1))
            }
        }
        return changed()
    }

    private func objection(to plans: [ShardPlan]) -> String? {
        var covered: [ClosedRange<UInt16>] = []
        for plan in plans {
            guard plan.id != .metadata else { return "shard 0 is the directory" }
            guard !plan.id.isChild else { return "shard \(plan.id) can only come from a split" }
            guard !plan.nodes.isEmpty, isDistinct(plan.nodes) else {
                return "shard \(plan.id) needs distinct nodes"
            }
            if let stranger = plan.nodes.first(where: { nodes[$0] == nil }) {
                return "shard \(plan.id) is placed on node \(stranger), which is not registered"
            }
            guard plan.nodes.contains(plan.preferredLeader) else {
                return "shard \(plan.id) prefers a leader that has no replica of it"
            }
            covered += plan.slots
        }
        guard isDistinct(plans.map(\.id)) else { return "two shards have the same number" }
        var next = 0
        for slots in covered.sorted(by: { $0.lowerBound < $1.lowerBound }) {
            guard Int(slots.lowerBound) == next else { return "slot \(next) is not in one shard" }
            next = Int(slots.upperBound) + 1
        }
        return next == SlotID.count ? nil : "slot \(next) is not in one shard"
    }

    private mutating func setPreferredLeaders(_ leaders: [PreferredLeader]) -> MetadataOutcome {
        for leader in leaders {
            guard let shard = shards[leader.shard] else {
                return .refused("shard \(leader.shard) does not exist")
            }
            guard shard.replica(on: leader.node) != nil else {
                return .refused("node \(leader.node) has no replica of shard \(leader.shard)")
            }
        }
        var isChanged = false
        for leader in leaders {
            guard var shard = shards[leader.shard], shard.preferredLeader != leader.node else {
                continue
            }
            shard.preferredLeader = leader.node
            shards[leader.shard] = shard
            isChanged = true
        }
        return isChanged ? changed() : .unchanged
    }

    private mutating func set(_ featureVersions: [NodeFeatureVersion]) -> MetadataOutcome {
        let former = nodes
        for featureVersion in featureVersions {
            nodes[featureVersion.node]?.featureVersion = featureVersion.featureVersion
        }
        guard nodes != former else { return .unchanged }
        featureVersion = max(
            featureVersion, nodes.values.map(\.featureVersion).min() ?? featureVersion)
        return changed()
    }

    mutating func allocateReplica() -> ReplicaID {
        defer { nextReplica += 1 }
        return ReplicaID(nextReplica)
    }

    mutating func changed() -> MetadataOutcome {
        epoch += 1
        return .applied
    }

    private func isDistinct(_ ids: [some Comparable]) -> Bool {
        let sorted = ids.sorted()
        return zip(sorted, sorted.dropFirst()).allSatisfy { $0 != $1 }
    }

    // MARK: Snapshots

    /// The version of ``encode()``'s bytes, and those before: of metadata without replica ports, of one without sentinels either, of one without users either, of one without planned splits either, of one without labels and
    /// orderly departures either, of one without feature versions, and of one without parameters. Each directory has the oldest that can
    /// hold it.
    private static let formatVersion: UInt8 = 9
    private static let formatWithoutReplicaPorts: UInt8 = 8
    private static let formatWithoutSentinels: UInt8 = 7
    private static let formatWithoutUsers: UInt8 = 6
    private static let formatWithoutSplits: UInt8 = 5
    private static let formatWithoutGrowth: UInt8 = 4
    private static let formatWithoutFeatureVersions: UInt8 = 3
    private static let formatWithoutParameters: UInt8 = 2

    /// The whole state, for a snapshot of group 0. Equal states have equal bytes.
    package func encode() -> [UInt8] {
        let version =
            if !sentinels.replicaPorts.isEmpty {
                Self.formatVersion
            } else if !sentinels.isUnused {
                Self.formatWithoutReplicaPorts
            } else if !users.isEmpty {
                Self.formatWithoutSentinels
            } else if !splits.isEmpty {
                Self.formatWithoutUsers
            } else if hasGrowth {
                Self.formatWithoutSplits
            } else if formatFeatureVersion != FeatureVersion.first {
                Self.formatWithoutGrowth
            } else {
                hasParameters ? Self.formatWithoutFeatureVersions : Self.formatWithoutParameters
            }
        var bytes = [version]
        bytes.append(littleEndian: clusterID.rawValue)
        bytes.append(sized: name)
        bytes.append(littleEndian: epoch)
        bytes.append(littleEndian: hashSecret)
        bytes.append(ReplicationByte.encode(UInt8(replicationFactor), plainDatabaseZero))
        bootstrapConfiguration.encode(into: &bytes)
        bytes.append(littleEndian: nextReplica)
        bytes.append(littleEndian: UInt32(nodes.count))
        for node in nodes.values { node.encode(into: &bytes) }
        bytes.append(littleEndian: UInt32(shards.count))
        for shard in shards.values { shard.encode(into: &bytes) }
        slotTable.encode(into: &bytes)
        bytes.append(littleEndian: UInt32(removedNodes.count))
        for node in removedNodes { bytes.append(littleEndian: node.rawValue) }
        bytes.append(littleEndian: UInt32(departures.count))
        for (node, departure) in departures {
            bytes.append(littleEndian: node.rawValue)
            departure.encode(into: &bytes)
        }
        if version >= Self.formatWithoutFeatureVersions { encodeParameters(into: &bytes) }
        if version >= Self.formatWithoutGrowth {
            bytes.append(littleEndian: featureVersion)
            for node in nodes.values { bytes.append(littleEndian: node.featureVersion) }
        }
        if version >= Self.formatWithoutSplits { encodeGrowth(into: &bytes) }
        if version >= Self.formatWithoutUsers { encodeSplits(into: &bytes) }
        if version >= Self.formatWithoutSentinels { encodeUsers(into: &bytes) }
        if version >= Self.formatWithoutReplicaPorts { sentinels.encode(into: &bytes) }
        return bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        let version = try reader.read(UInt8.self, "directory version")
        guard Self.formatWithoutParameters...Self.formatVersion ~= version else {
            throw DecodingFailure(what: "directory version", offset: 0)
        }
        clusterID = ClusterID(try reader.read(UInt64.self, "cluster"))
        name = try reader.readText("cluster name")
        epoch = try reader.read(UInt64.self, "epoch")
        hashSecret = try reader.read(UInt64.self, "hash secret")
        let choices = ReplicationByte.decode(try reader.read(UInt8.self, "replication factor"))
        replicationFactor = Int(choices.factor)
        plainDatabaseZero = choices.plainDatabaseZero
        initialMembers = try Configuration(reading: &reader).voters
        nextReplica = try reader.read(UInt64.self, "next replica")
        for _ in 0..<(try reader.read(UInt32.self, "nodes")) {
            let node = try NodeRecord(reading: &reader)
            nodes[node.id] = node
        }
        for _ in 0..<(try reader.read(UInt32.self, "shards")) {
            let shard = try ShardRecord(reading: &reader)
            shards[shard.id] = shard
        }
        slotTable = try SlotTable(reading: &reader)
        for _ in 0..<(try reader.read(UInt32.self, "removed nodes")) {
            removedNodes.append(NodeID(try reader.read(UInt64.self, "removed node")))
        }
        for _ in 0..<(try reader.read(UInt32.self, "departures")) {
            let node = NodeID(try reader.read(UInt64.self, "leaving node"))
            departures[node] = try NodeDeparture(reading: &reader)
        }
        if version >= Self.formatWithoutFeatureVersions { try decodeParameters(&reader) }
        if version >= Self.formatWithoutGrowth {
            featureVersion = try reader.read(UInt16.self, "the cluster's apply level")
            for node in nodes.keys {
                nodes[node]?.featureVersion = try reader.read(UInt16.self, "apply level")
            }
        }
        if version >= Self.formatWithoutSplits { try decodeGrowth(&reader) }
        if version >= Self.formatWithoutUsers { try decodeSplits(&reader) }
        if version >= Self.formatWithoutSentinels { try decodeUsers(&reader) }
        if version >= Self.formatWithoutReplicaPorts {
            sentinels = try SentinelRoster(
                reading: &reader, hasReplicaPorts: version == Self.formatVersion)
        }
        try reader.expectEnd("end of directory")
    }
}
