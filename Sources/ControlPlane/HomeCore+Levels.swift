package import Primitives
import Topology

/// Which releases the nodes run, by their apply levels (docs/upgrades.md).
extension HomeCore {
    /// The highest level that both this node and another one know, by the last link to it; `nil` before there was one.
    func commonLevel(with node: NodeID) -> UInt16? {
        node == nodeID || isBlind ? settings.applyLevel : peers.levels[node]
    }

    /// Who says that it is this node has a release that is too old for the cluster, so that there can't be a link to it. Nobody can
    /// say so of a node that is let in.
    package mutating func noteOldRelease(of node: NodeID, applyLevel: UInt16) {
        if !admission.isConnected(node) { peers.record(level: applyLevel, of: node) }
    }

    func isOutdated(_ node: NodeID) -> Bool {
        commonLevel(with: node).map { $0 < directory.level } ?? false
    }

    private var isBlind: Bool {
        settings.fault == .levelRaisedEarly || settings.fault == .laterEntriesSkipped
    }

    /// Tells the directory what each node knows: once that is the same, the cluster's level rises, and with it that of the
    /// shards.
    ///
    /// Not while a node runs the first release, or one that is about to join. It would skip the entry, and so have another
    /// directory.
    mutating func noteLevels(now: Instant, into effects: inout [HomeEffect]) {
        // A directory that is still being read may lack the nodes that matter.
        guard groups.isDirectoryCurrent, isDue(proposals.levelsAt, now: now),
            !peers.links.contains(where: { commonLevel(with: $0.node) == ApplyLevel.first })
        else { return }
        let isHeld = directory.parameters["hold-level"] == "yes"
        var changes: [NodeLevel] = []
        for (node, record) in directory.nodes {
            guard let level = commonLevel(with: node), level >= ApplyLevel.negotiated else {
                return
            }
            // Of a node that knows as much as this one, or more, nothing is known beyond that.
            let isLower = level < record.level && (node == nodeID || level < settings.applyLevel)
            if isLower || level > record.level && !isHeld {
                changes.append(NodeLevel(node: node, level: level))
            }
        }
        guard !changes.isEmpty else { return }
        proposals.levelsAt = now
        propose(.setLevels(changes), into: &effects)
    }
}
