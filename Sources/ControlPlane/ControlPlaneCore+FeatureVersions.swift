package import Primitives
import Topology

/// Which releases the nodes run, by their feature versions (docs/upgrades.md).
extension ControlPlaneCore {
    /// The highest feature version that both this node and another one know, by the last link to it; `nil` before there was one.
    func commonFeatureVersion(with node: NodeID) -> UInt16? {
        node == nodeID || isBlind ? settings.featureVersion : peers.featureVersions[node]
    }

    /// Who says that it is this node has a release that is too old for the cluster, so that there can't be a link to it. Nobody can
    /// say so of a node that is let in.
    package mutating func noteOldRelease(of node: NodeID, featureVersion: UInt16) {
        if !admission.isConnected(node) { peers.record(featureVersion: featureVersion, of: node) }
    }

    func isOutdated(_ node: NodeID) -> Bool {
        commonFeatureVersion(with: node).map { $0 < metadata.featureVersion } ?? false
    }

    /// Notes a proxy's request. `featureVersion` is the highest that it and this node both know.
    package mutating func noteProxy(at host: String, featureVersion: UInt16, now: Instant) {
        if featureVersion < settings.featureVersion { outdatedProxies.note(host: host, now: now) }
    }

    func outdatedProxyWarning(now: Instant) -> String? {
        let hosts = outdatedProxies.hosts(now: now)
        guard !hosts.isEmpty else { return nil }
        return
            "the feature version stays at \(metadata.featureVersion) while proxies of an older release are connected, from "
            + "\(hosts.joined(separator: ", ")): upgrade or stop them"
    }

    /// Every proxy polls every node, so the metadata leader knows them all.
    private func awaitsProxies(now: Instant) -> Bool {
        // No proxy can connect below this feature version, at which a new cluster starts.
        guard settings.acceptsProxies, metadata.featureVersion >= FeatureVersion.failover,
            metadata.featureVersion < settings.featureVersion
        else { return false }
        return OutdatedProxies.mayBeIncomplete(since: startedAt, now: now)
            || !outdatedProxies.hosts(now: now).isEmpty
    }

    private var isBlind: Bool {
        settings.fault == .levelRaisedEarly || settings.fault == .laterEntriesSkipped
    }

    /// Tells the metadata what each node knows: once that is the same, the cluster's feature version rises, and with it that of the
    /// shards.
    ///
    /// Not while a node runs the first release, or one that is about to join. It would skip the entry, and so have another
    /// directory.
    mutating func noteFeatureVersions(now: Instant, into effects: inout [ControlPlaneEffect]) {
        // Metadata that is still being read may lack the nodes that matter.
        guard groups.isMetadataCurrent, isDue(proposals.featureVersionsAt, now: now),
            !peers.links.contains(where: {
                commonFeatureVersion(with: $0.node) == FeatureVersion.first
            })
        else { return }
        let isHeld =
            settings.holdsFeatureVersion || metadata.parameters["hold-level"] == "yes"
            || awaitsProxies(now: now)
        var changes: [NodeFeatureVersion] = []
        for (node, record) in metadata.nodes {
            guard let featureVersion = commonFeatureVersion(with: node),
                featureVersion >= FeatureVersion.negotiated
            else {
                return
            }
            // Of a node that knows as much as this one, or more, nothing is known beyond that.
            let isLower =
                featureVersion < record.featureVersion
                && (node == nodeID || featureVersion < settings.featureVersion)
            if isLower || featureVersion > record.featureVersion && !isHeld {
                changes.append(NodeFeatureVersion(node: node, featureVersion: featureVersion))
            }
        }
        guard !changes.isEmpty else { return }
        proposals.featureVersionsAt = now
        propose(.setFeatureVersions(changes), into: &effects)
    }
}
