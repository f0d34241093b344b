/// How a cluster splits its shards and spreads them over its nodes.
package struct GrowthSettings: Equatable, Sendable {
    package var shardsPerNode: Int
    package var splitByteCount: Int
    package var splitRequestRate: Int
    package var isBalancing: Bool
    package var moveByteCount: Int
    package var absenceMilliseconds: Int
    package var joinMilliseconds: Int
    package var leaveMilliseconds: Int
    package var periodMilliseconds: Int

    package init() { self = NodeSettings.standard.cluster.growth }

    init(_ table: inout SettingsTable) {
        shardsPerNode = table.declare(
            "cluster.shards-per-node", .integer(0...64), default: 3,
            """
            Shards split until there are this many per node, up to 1024 in total; 0 disables it. Applies \
            with more nodes than cluster.replicas, or with many event loops. See docs/capacity.md.
            """)
        splitByteCount = table.declare(
            "cluster.split-size", .byteCount((1 << 20)...(1 << 40)), default: 512 << 20,
            "Memory size above which a shard splits, if its data can be divided.")
        splitRequestRate = table.declare(
            "cluster.split-requests", .integer(100...100_000_000), default: 50_000,
            """
            Requests per second above which a shard splits, if the load can be divided, lasts for \
            cluster.balance-period and exceeds half an average node's.
            """)
        isBalancing = table.declare(
            "cluster.balance", .flag, default: true,
            """
            Automatically split shards, rebalance replicas and leaders, and rebuild the replicas of unreachable \
            nodes. `martlet cluster remove` and `replace` work regardless. See docs/capacity.md.
            """)
        moveByteCount = table.declare(
            "cluster.move-rate", .byteCount((1 << 20)...(1 << 30)), default: 32 << 20,
            """
            Outgoing rebalancing bandwidth per second. Rebuilds of lost replicas, and moves that would fall \
            behind writes, are limited only by journal.snapshot-bandwidth.
            """)
        absenceMilliseconds = table.declare(
            "cluster.replace-after", .milliseconds(1000...2_592_000_000), default: 900_000,
            """
            Time before the replicas of an unreachable node, or one with a full or stalled disk, are rebuilt \
            elsewhere. The node remains a member.
            """)
        joinMilliseconds = table.declare(
            "cluster.join-delay", .milliseconds(0...86_400_000), default: 60_000,
            "Time a node must be continuously reachable before it receives replicas.")
        leaveMilliseconds = table.declare(
            "cluster.leave-delay", .milliseconds(0...86_400_000), default: 70_000,
            "Time a removed node keeps redirecting clients after its last leadership transfer.")
        periodMilliseconds = table.declare(
            "cluster.balance-period", .milliseconds(1000...86_400_000), default: 600_000,
            """
            Load measurement window for leader rebalancing, and the minimum time between moves of a replica.
            """)
    }

    /// These settings, with what `CONFIG SET` has set in their place.
    package func overridden(by parameters: SortedMap<String, String>) -> Self {
        var settings = self
        if let word = parameters["cluster-balance"] { settings.isBalancing = word == "yes" }
        if let count = parameters["cluster-move-rate"].flatMap({ Int32($0) }) {
            settings.moveByteCount = max(1, Int(count))
        }
        if let seconds = parameters["cluster-replace-after"].flatMap({ Int32($0) }) {
            settings.absenceMilliseconds = Int(seconds) * 1000
        }
        if let count = parameters["cluster-shards-per-node"].flatMap({ Int($0) }) {
            settings.shardsPerNode = count
        }
        if let count = parameters["cluster-split-size"].flatMap({ Int($0) }) {
            settings.splitByteCount = count
        }
        if let rate = parameters["cluster-split-requests"].flatMap({ Int($0) }) {
            settings.splitRequestRate = rate
        }
        return settings
    }
}

/// What an operator says of a node, for the placement of copies.
package struct NodeLabels: Equatable, Sendable {
    /// Nodes of one zone may fail together; empty for a node that shares its fate with none.
    package var zone: String
    /// The node's share, compared with the weights of the others. With 0 it gets only copies that no other node can take.
    package var weight: Int

    package init(zone: String = "", weight: Int = 1) {
        self.zone = zone
        self.weight = weight
    }

    /// Whether the two nodes may fail together.
    package func sharesZone(with other: Self) -> Bool { !zone.isEmpty && zone == other.zone }

    package func encode(into bytes: inout [UInt8]) {
        bytes.append(sized: zone)
        bytes.append(littleEndian: UInt16(clamping: weight))
    }

    package init(reading reader: inout ByteReader) throws(DecodingFailure) {
        zone = try reader.readText("zone")
        weight = Int(try reader.read(UInt16.self, "weight"))
    }
}
