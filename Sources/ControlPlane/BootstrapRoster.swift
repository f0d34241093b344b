import Primitives
import Topology

/// Decides when the metadata leader of a new cluster knows enough to create the shards, and which nodes hold them.
///
/// Nodes report their zones and weights to the leader, which keeps them in memory: a new leader starts over. The
/// result is one metadata entry that lists the placement, so nodes of different releases cannot disagree about it.
struct BootstrapRoster: Sendable {
    /// How long the leader waits for a node that has stopped during bootstrap.
    static let patienceMilliseconds = 10_000
    /// How long seeds that lack a zone wait for other nodes to appear.
    static let graceMilliseconds = 2_000

    private var reported = SortedMap<NodeID, NodeLabels>()
    /// When the seeds were first all registered.
    private var waitingSince: Instant?

    mutating func note(_ labels: NodeLabels, of node: NodeID) { reported[node] = labels }

    func isOverdue(now: Instant) -> Bool {
        waitingSince.map { now.milliseconds(since: $0) >= Self.patienceMilliseconds } ?? false
    }

    /// The commands that bring the metadata up to date with the reports; none below ``FeatureVersion/growth``.
    func descriptions(missingFrom metadata: ClusterMetadata) -> [MetadataCommand] {
        guard metadata.featureVersion >= FeatureVersion.growth else { return [] }
        return reported.compactMap { node, labels in
            metadata.nodes[node].flatMap {
                $0.labels == labels ? nil : .describeNode(node, labels)
            }
        }
    }

    /// The nodes that get the first shards; `nil` while the leader should wait.
    ///
    /// They are the seeds, unless the seeds have too few zones and other running nodes have more.
    ///
    /// - Parameters:
    ///   - seeds: The registered initial members.
    ///   - joining: Nodes that have contacted the leader lately, registered or not.
    ///   - featureVersions: The feature version that the leader shares with each node that it has a link to.
    ///   - metadata: As far as the leader has applied it.
    ///   - now: The time.
    /// - Returns: The nodes with their labels; the default labels for a node that has reported none.
    mutating func holders(
        seeds: [NodeID], joining: [NodeID], featureVersions: SortedMap<NodeID, UInt16>,
        metadata: ClusterMetadata, now: Instant
    ) -> SortedMap<NodeID, NodeLabels>? {
        let since = waitingSince ?? now
        waitingSince = since
        let isPatient = !isOverdue(now: now)
        func isComplete(_ nodes: [NodeID]) -> Bool {
            nodes.allSatisfy { isKnown($0, featureVersions: featureVersions, metadata: metadata) }
        }
        if isPatient, !isComplete(seeds) { return nil }
        let ofSeeds = labels(of: seeds, metadata)
        guard Self.lacksZones(ofSeeds, replicationFactor: metadata.replicationFactor) else {
            return ofSeeds
        }
        if isPatient,
            now.milliseconds(since: since) < Self.graceMilliseconds
                || !isComplete(joining + metadata.nodes.keys)
        {
            return nil
        }
        let others = metadata.nodes.keys.filter { reported[$0]?.zone.isEmpty == false }
        let ofAll = labels(of: seeds + others, metadata)
        let addsZones = [false, true].contains { withSpares in
            Self.spread(ofAll, withSpares: withSpares).zoneCount
                > Self.spread(ofSeeds, withSpares: withSpares).zoneCount
        }
        return addsZones ? ofAll : ofSeeds
    }

    /// Whether the metadata has all that it will learn about the node before the shards exist.
    private func isKnown(
        _ node: NodeID, featureVersions: SortedMap<NodeID, UInt16>, metadata: ClusterMetadata
    ) -> Bool {
        guard let record = metadata.nodes[node] else { return false }
        if let labels = reported[node] {
            return labels == record.labels
                || featureVersions.values.contains { $0 < FeatureVersion.growth }
        }
        if let featureVersion = featureVersions[node] {
            return featureVersion < FeatureVersion.bootstrapLabels
        }
        // An unreachable node delays only a cluster that uses labels.
        return reported.values.allSatisfy { $0 == NodeLabels() }
    }

    private func labels(
        of nodes: [NodeID], _ metadata: ClusterMetadata
    ) -> SortedMap<NodeID, NodeLabels> {
        var labels = SortedMap<NodeID, NodeLabels>()
        for node in nodes {
            labels[node] = reported[node] ?? metadata.nodes[node]?.labels ?? NodeLabels()
        }
        return labels
    }

    /// Whether a shard on these nodes, or a metadata group of three, would have two replicas in one zone.
    private static func lacksZones(
        _ labels: SortedMap<NodeID, NodeLabels>, replicationFactor: Int
    ) -> Bool {
        [false, true].contains { withSpares in
            let nodeCount = labels.values.count { withSpares || $0.weight > 0 }
            return spread(labels, withSpares: withSpares).zoneCount
                < min(max(replicationFactor, 3), nodeCount)
        }
    }

    /// Spares vote in the metadata group, but hold shards only as a last resort.
    private static func spread(
        _ labels: SortedMap<NodeID, NodeLabels>, withSpares: Bool
    ) -> ZoneSpread {
        var labels = labels
        labels.removeAll { !withSpares && $1.weight == 0 }
        return ZoneSpread(labels)
    }
}
