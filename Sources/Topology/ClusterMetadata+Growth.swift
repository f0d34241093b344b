package import Primitives

/// What the metadata needs so that a cluster can grow and shrink (docs/decisions/0051). ``Balance`` says what is to move.
extension ClusterMetadata {
    /// The nodes that stay if `node` leaves.
    package func staying(without node: NodeID) -> [NodeID] {
        nodes.keys.filter { $0 != node && departures[$0] == nil }
    }

    /// How many nodes the shard with the most replicas needs.
    package var neededNodeCount: Int { shards.values.map(\.target.count).max() ?? 1 }

    mutating func describe(_ node: NodeID, _ labels: NodeLabels) -> MetadataOutcome {
        guard let record = nodes[node] else { return .refused("node \(node) is not registered") }
        guard record.labels != labels else { return .unchanged }
        nodes[node]?.labels = labels
        return changed()
    }

    mutating func leave(_ node: NodeID, successor: NodeID?) -> MetadataOutcome {
        if removedNodes.contains(node), successor == nil { return .unchanged }
        if let reason = objection(toLeaving: node, for: successor) { return .refused(reason) }
        let former = departures[node]
        if let former, former.successor == successor { return .unchanged }
        let count = staying(without: node).count
        guard count >= neededNodeCount else {
            return .refused(
                count == 0
                    ? "node \(label(node)) is the last one"
                    : "only \(count) \(count == 1 ? "node" : "nodes") would be left, and each shard has "
                        + "\(neededNodeCount) replicas on different nodes. Start another node first"
            )
        }
        // A node that was being replaced may have been given up before.
        departures[node] = NodeDeparture(
            successor: successor, isOrderly: successor == nil && former == nil)
        return changed()
    }

    mutating func keep(_ node: NodeID) -> MetadataOutcome {
        guard nodes[node] != nil else { return .refused("node \(node) is not a member") }
        guard let departure = departures[node] else { return .unchanged }
        guard departure.isOrderly else {
            return .refused("node \(label(node)) was replaced or abandoned, which can't be undone")
        }
        departures[node] = nil
        return changed()
    }

    /// Not by another move: that would give the old replica's node a new one, and it would drop a voter for it.
    mutating func cancelMove(of shard: GroupID, coming: ReplicaID) -> MetadataOutcome {
        guard var record = shards[shard] else { return .refused("shard \(shard) does not exist") }
        guard let member = record.coming.first(where: { $0.replica == coming }) else {
            return .refused("replica \(coming) of shard \(shard) is not being moved")
        }
        guard !record.isRebuilt(member) else {
            return .refused(
                "node \(label(member.node)) has dropped its old replica of shard \(shard)")
        }
        let others = record.target.filter { $0 != member }
        let staying = record.replicas.filter { old in !others.contains { $0.node == old.node } }
        record.target = (others + staying.prefix(1)).sorted()
        shards[shard] = record
        return changed()
    }

    mutating func addReplica(of shard: GroupID, to node: NodeID) -> MetadataOutcome {
        guard var record = shards[shard] else { return .refused("shard \(shard) does not exist") }
        guard nodes[node] != nil else { return .refused("node \(node) is not registered") }
        if let reason = splitObjection(toChanging: shard) { return .refused(reason) }
        guard record.replica(on: node) == nil else {
            return .refused("node \(label(node)) has another replica of shard \(shard)")
        }
        guard record.target.count < replicationFactor else {
            return .refused("shard \(shard) has all its replicas")
        }
        record.target = (record.target + [Member(replica: allocateReplica(), node: node)]).sorted()
        shards[shard] = record
        return changed()
    }

    // MARK: Snapshots

    /// Whether there is something to ``encodeGrowth(into:)``.
    var hasGrowth: Bool {
        nodes.values.contains { $0.labels != NodeLabels() }
            || departures.values.contains(where: \.isOrderly)
    }

    func encodeGrowth(into bytes: inout [UInt8]) {
        for node in nodes.values { node.labels.encode(into: &bytes) }
        for departure in departures.values { bytes.append(departure.isOrderly ? 1 : 0) }
    }

    mutating func decodeGrowth(_ reader: inout ByteReader) throws(DecodingFailure) {
        for node in nodes.keys { nodes[node]?.labels = try NodeLabels(reading: &reader) }
        for node in departures.keys {
            departures[node]?.isOrderly = try reader.read(UInt8.self, "kind of departure") != 0
        }
    }
}
