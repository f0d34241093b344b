import Primitives
import RESP
import ShardState
import Topology

/// What `ROLE`, `HELLO` and `INFO` tell a client. It is unrelated to Raft roles: any node that reaches the leaders accepts writes.
package enum ReportedRole: Sendable {
    case master
    case replica(of: Address, isLinkUp: Bool)

    private static let unknownMaster = Address(host: "?", port: 0)

    /// The role for a session that is about to be told it.
    package static func report(to index: SessionIndex, _ services: inout LoopServices) -> Self {
        guard services.connections[index].isStandaloneClient else { return .master }
        let isOnReplicaPort = services.connections[index].isOnReplicaPort
        guard services.connections.isolation == nil else {
            services.connections[index].changeClient { $0.hasSeenDemotion = !isOnReplicaPort }
            return .replica(of: unknownMaster, isLinkUp: false)
        }
        guard isOnReplicaPort else { return .master }
        let master = services.cluster.metadata.sentinels.master ?? services.cluster.nodeID
        let address = services.cluster.metadata.nodes[master]?.plain
        return .replica(of: address ?? unknownMaster, isLinkUp: address != nil)
    }

    package var nameInHello: String { if case .master = self { "master" } else { "replica" } }

    package var infoFields: [(name: String, value: String)] {
        guard case .replica(let master, let isLinkUp) = self else { return [("role", "master")] }
        return [
            ("role", "slave"), ("master_host", master.host), ("master_port", "\(master.port)"),
            ("master_link_status", isLinkUp ? "up" : "down"), ("master_sync_in_progress", "0"),
            ("slave_repl_offset", "0"), ("slave_read_only", "1"),
        ]
    }

    /// Writes the reply to `ROLE`.
    package func write(into writer: inout ReplyWriter) {
        switch self {
        case .master:
            writer.array(3)
            writer.bulk("master")
            writer.integer(0)
            writer.array(0)
        case .replica(let master, let isLinkUp):
            writer.array(5)
            writer.bulk("slave")
            writer.bulk(master.host)
            writer.integer(Int(master.port))
            writer.bulk(isLinkUp ? "connected" : "connect")
            writer.integer(isLinkUp ? 0 : -1)
        }
    }
}
