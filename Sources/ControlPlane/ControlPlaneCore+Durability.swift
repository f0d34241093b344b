import NodeProtocol
import Primitives
import Topology

/// Reports which writes are acknowledged before the fsync.
extension ControlPlaneCore {
    /// Every database, as soon as one node is periodic: its acknowledgement can complete any majority.
    var periodicDatabases: DatabaseMask {
        guard !members(with: .periodic).isEmpty else { return metadata.periodicDatabases }
        var all = DatabaseMask()
        for database in DatabaseID.all { all.insert(database) }
        return all
    }

    var mixedDurabilityWarning: String? {
        let (periodic, sync) = (members(with: .periodic), members(with: .sync))
        guard !periodic.isEmpty, !sync.isEmpty else { return nil }
        func names(_ nodes: [NodeID]) -> String {
            nodes.map { shownName($0) }.joined(separator: ", ")
        }
        return
            "durability is \"periodic\" on \(names(periodic)), but \"sync\" on \(names(sync)): a power failure can lose "
            + "acknowledged writes of every database. Set the same durability (Redis: appendfsync) on all nodes"
    }

    func logPeriodicDatabases(
        since former: ClusterMetadata, into effects: inout [ControlPlaneEffect]
    ) {
        guard settings.durability == .sync, metadata.periodicDatabases != former.periodicDatabases
        else { return }
        let names = DurabilityRules.names(of: metadata.periodicDatabases).joined(separator: ", ")
        effects.append(
            .log(
                .info,
                "periodic databases (acknowledged before the fsync): \(names.isEmpty ? "none" : names), by "
                    + DurabilityRules.parameterName))
    }

    /// Nodes of releases that don't report their durability are omitted.
    private func members(with durability: Durability) -> [NodeID] {
        (settings.durability == durability ? [nodeID] : [])
            + metadata.nodes.keys.filter { $0 != nodeID && peers.durabilities[$0] == durability }
    }
}
