/// How a cluster spreads its shards over nodes that come and go, as an operator sets it; the settings `cluster.…` say more.
package struct GrowthSettings: Equatable, Sendable {
    /// Whether anything moves that no operator has asked for.
    package var isBalancing = true
    /// Bytes that a node sends a second for copies that move.
    package var moveByteCount = 32 << 20
    /// How long a node must have answered before it gets copies.
    package var joinMilliseconds = 60_000
    /// How long a node may be away before others get its copies.
    package var absenceMilliseconds = 900_000
    /// How long a node that leaves stays after its last leadership.
    package var leaveMilliseconds = 70_000
    /// The time over which requests are counted, and for which a copy that has moved stays.
    package var periodMilliseconds = 600_000
    /// Shards split until there are so many for each node, where there are more nodes than a shard has copies.
    package var shardsPerNode = 3
    /// A shard splits whose data takes more memory, or that gets more requests a second.
    package var splitByteCount = 512 << 20
    package var splitRequestRate = 50_000

    package init() {}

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
