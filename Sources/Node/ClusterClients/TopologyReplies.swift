import Commands
import Primitives
import RESP
import Sessions

/// The topology that one connection sees, as `CLUSTER SLOTS`, `SHARDS`, `NODES`, `REPLICAS` and `INFO`.
///
/// It covers every slot. A shard without a leader is shown at its last one, or at ``FailoverRouting/detour(for:_:)``.
struct TopologyReplies {
    /// A range of slots, and where clients are sent for it.
    private struct ServedRange {
        var slots: ClosedRange<UInt16>
        var group: GroupID
        var primary: Primary
        /// The reachable ones.
        var followers: [Primary]
    }

    private let cluster: ClusterView
    private let listing: ReplicaListing
    /// In slot order.
    private let ranges: [ServedRange]

    init(_ listing: ReplicaListing, _ routing: FailoverRouting, _ services: borrowing LoopServices)
    {
        let cluster = services.cluster
        var ranges: [ServedRange] = []
        for (group, record) in cluster.metadata.shards {
            let leader =
                routing.detour(for: group, services) ?? cluster.leaders[group]?.lastLeader
                ?? record.preferredLeader
            guard let primary = cluster.primary(of: group, on: leader) else { continue }
            var followers: [Primary] = []
            for node in record.replicas.map(\.node) where listing != .leadersOnly && node != leader
            {
                // A node that is cut off can vouch only for its own failure.
                let isReachable =
                    services.isCutOff
                    ? node != cluster.nodeID
                    : services.isLinked(to: node) && !cluster.absentNodes.contains(node)
                if isReachable, let follower = cluster.primary(of: group, on: node) {
                    followers.append(follower)
                }
            }
            for slots in cluster.metadata.slots(of: group) {
                ranges.append(
                    ServedRange(slots: slots, group: group, primary: primary, followers: followers))
            }
        }
        (self.cluster, self.listing) = (cluster, listing)
        self.ranges = ranges.sorted { $0.slots.lowerBound < $1.slots.lowerBound }
    }

    func writeSlots(into writer: inout ReplyWriter) {
        var rows = ranges.map { (slots: $0.slots, nodes: listedNodes(of: $0)) }
        if case .contacts(let slot) = listing, let last = ranges.last, !last.followers.isEmpty,
            ranges.allSatisfy({ $0.primary.node.id == last.primary.node.id })
        {
            rows.append((slot...slot, [last.primary] + last.followers))
        }
        writer.array(rows.count)
        for (slots, nodes) in rows {
            writer.array(2 + nodes.count)
            writer.integer(Int(slots.lowerBound))
            writer.integer(Int(slots.upperBound))
            for node in nodes {
                writer.array(4)
                writer.bulk(node.address.host)
                writer.integer(Int(node.address.port))
                writer.bulk(node.id.clusterName)
                writer.map(0)
            }
        }
    }

    func writeShards(into writer: inout ReplyWriter) {
        writer.array(cluster.metadata.shards.count)
        for group in cluster.metadata.shards.keys {
            let own = ranges.filter { $0.group == group }
            writer.map(2)
            writer.bulk("slots")
            writer.array(own.count * 2)
            for range in own {
                writer.integer(Int(range.slots.lowerBound))
                writer.integer(Int(range.slots.upperBound))
            }
            let nodes = own.first.map(listedNodes) ?? []
            writer.bulk("nodes")
            writer.array(nodes.count)
            for (position, node) in nodes.enumerated() {
                write(node, role: position == 0 ? "master" : "replica", into: &writer)
            }
        }
    }

    /// `own` is what the client takes the other end of its connection for.
    func nodeLines(as own: NodeID, now: Moment) -> String {
        var lines = endpoints.map { line(of: $0, as: own, now: now) + "\n" }.joined()
        // The cluster port has the keys of all loops. As a replica, tools don't count them twice.
        if let first = cluster.primaries(on: own).first, first.id != own {
            lines +=
                "\(own.clusterName) \(first.node.cluster.host):\(first.node.cluster.port)@\(first.node.peer.port) "
                + "myself,slave \((master(of: first.id) ?? first.id).clusterName) 0 0 \(cluster.metadata.epoch) connected\n"
        }
        return lines
    }

    func writeReplicas(
        of name: String, as own: NodeID, now: Moment, into writer: inout ReplyWriter
    ) throws(CommandError) {
        guard let id = endpoints.first(where: { $0.id.clusterName == name })?.id else {
            throw CommandError("ERR Unknown node \(name)")
        }
        let replicas = endpoints.filter { master(of: $0.id) == id }
        writer.array(replicas.count)
        for replica in replicas { writer.bulk(line(of: replica, as: own, now: now)) }
    }

    /// The leader that an endpoint is a replica of, where nodes have one role.
    func master(of id: NodeID) -> NodeID? {
        guard listing == .perNode else { return nil }
        return ranges.first { $0.followers.contains { $0.id == id } }?.primary.id
    }

    var info: String {
        let ledCount = cluster.metadata.shards.keys.count {
            cluster.leaders[$0]?.leader != nil
        }
        let hasAllLeaders =
            cluster.metadata.isFormed
            && ledCount == cluster.metadata.shards.count
        let served = ranges.reduce(0) { $0 + $1.slots.count }
        let okay = ranges.reduce(0) {
            $0 + (cluster.leaders[$1.group]?.leader == nil ? 0 : $1.slots.count)
        }
        var leading: [NodeID] = []
        for range in ranges where !leading.contains(range.primary.id) {
            leading.append(range.primary.id)
        }
        // Valkey GLIDE scans a node again if its epoch has changed. Otherwise it takes the slots that the node has gained for scanned.
        let epoch = cluster.metadata.shards.keys.reduce(cluster.metadata.epoch) {
            $0 &+ (cluster.leaders[$1]?.term.rawValue ?? 0)
        }
        let lines = [
            "cluster_state:\(hasAllLeaders ? "ok" : "fail")", "cluster_slots_assigned:\(served)",
            "cluster_slots_ok:\(okay)", "cluster_slots_pfail:0",
            "cluster_slots_fail:\(served - okay)",
            "cluster_known_nodes:\(endpoints.count)",
            "cluster_size:\(leading.count)",
            "cluster_current_epoch:\(epoch)",
            "cluster_my_epoch:\(epoch)",
            "cluster_stats_messages_sent:0", "cluster_stats_messages_received:0",
            "total_cluster_links_buffer_limit_exceeded:0",
        ]
        return lines.joined(separator: "\r\n") + "\r\n"
    }

    private var endpoints: [Primary] {
        cluster.metadata.nodes.keys.flatMap { cluster.primaries(on: $0) }
    }

    private func listedNodes(of range: ServedRange) -> [Primary] {
        [range.primary] + (listing.coversAllSlots ? range.followers : [])
    }

    private func write(_ node: Primary, role: String, into writer: inout ReplyWriter) {
        writer.map(7)
        writer.pair("id", node.id.clusterName)
        writer.pair("port", node.address.port)
        writer.pair("ip", node.address.host)
        writer.pair("endpoint", node.address.host)
        writer.pair("role", role)
        writer.pair("replication-offset", 0)
        writer.pair("health", cluster.absentNodes.contains(node.node.id) ? "fail" : "online")
    }

    private func line(of node: Primary, as own: NodeID, now: Moment) -> String {
        let (isSelf, isAbsent) = (node.id == own, cluster.absentNodes.contains(node.node.id))
        let master = master(of: node.id)
        let role = master == nil ? "master" : "slave"
        let flags = isSelf ? "myself,\(role)" : isAbsent ? "\(role),fail" : role
        let heardAt = isSelf || isAbsent ? 0 : now.wallMilliseconds
        var line =
            "\(node.id.clusterName) \(node.address.host):\(node.address.port)@\(node.node.peer.port) \(flags) "
            + "\(master?.clusterName ?? "-") 0 \(heardAt) \(cluster.metadata.epoch) "
            + (isAbsent ? "disconnected" : "connected")
        for range in ranges where range.primary.id == node.id {
            let slots = range.slots
            line +=
                slots.count == 1
                ? " \(slots.lowerBound)" : " \(slots.lowerBound)-\(slots.upperBound)"
        }
        return line
    }
}
