import Primitives

/// The key counts of each shard, from the most advanced replica that has reported.
package struct KeyspaceCounts: Sendable {
    package struct Replica: Sendable {
        package var appliedIndex: LogIndex
        /// Breaks ties, because a leader replies to commands of an entry that it has applied only in part.
        package var isLeader: Bool
        /// By the raw value of each ``DatabaseID``.
        package var databases: [DatabaseCounts]

        package init(appliedIndex: LogIndex, isLeader: Bool, databases: [DatabaseCounts]) {
            self.appliedIndex = appliedIndex
            self.isLeader = isLeader
            self.databases = databases
        }

        /// On the wire, the numbers of hashes with field TTLs follow as the key counts of further databases, which older releases ignore.
        fileprivate var wireRows: [DatabaseCounts] {
            guard databases.contains(where: { $0.timedHashes > 0 }) else { return databases }
            var rows = databases + repeatElement(DatabaseCounts(), count: DatabaseID.all.count)
            for (position, counts) in databases.enumerated() {
                rows[DatabaseID.all.count + position].keys = counts.timedHashes
            }
            return rows
        }

        fileprivate mutating func foldWireRows() {
            let extra = databases.dropFirst(DatabaseID.all.count)
            databases.removeLast(extra.count)
            for (position, row) in zip(databases.indices, extra) {
                databases[position].timedHashes = row.keys
            }
        }
    }

    private var shards = SortedMap<GroupID, Replica>()

    package init() {}

    package mutating func add(_ replica: Replica, of group: GroupID) {
        if let known = shards[group]?.appliedIndex,
            replica.isLeader ? known > replica.appliedIndex : known >= replica.appliedIndex
        {
            return
        }
        shards[group] = replica
    }

    package mutating func add(_ other: Self) {
        for (group, replica) in other.shards { add(replica, of: group) }
    }

    /// The sum over all shards.
    package func total(of database: DatabaseID) -> DatabaseCounts {
        var total = DatabaseCounts()
        let position = Int(database.rawValue)
        for replica in shards.values where position < replica.databases.count {
            total.add(replica.databases[position])
        }
        return total
    }

    package func encode(into bytes: inout [UInt8]) {
        for (group, replica) in shards {
            bytes.append(littleEndian: group.rawValue)
            bytes.append(littleEndian: replica.appliedIndex.rawValue)
            bytes.append(replica.isLeader ? 1 : 0)
            let rows = replica.wireRows
            bytes.append(UInt8(rows.count))
            for counts in rows {
                bytes.append(littleEndian: UInt64(clamping: counts.keys))
                guard counts.keys > 0 else { continue }
                bytes.append(littleEndian: UInt64(clamping: counts.deadlines))
                bytes.append(littleEndian: counts.meanDeadline.bitPattern)
            }
        }
    }

    /// Reads to the end.
    package init(reading reader: inout ByteReader) throws(DecodingFailure) {
        while !reader.isAtEnd {
            let group = GroupID(try reader.read(UInt32.self, "group"))
            var replica = Replica(
                appliedIndex: try reader.readIndex("applied index"),
                isLeader: try reader.read(UInt8.self, "role") != 0, databases: [])
            for _ in 0..<(try reader.read(UInt8.self, "database count")) {
                var counts = DatabaseCounts()
                counts.keys = try reader.readQuantity("key count")
                if counts.keys > 0 {
                    counts.deadlines = try reader.readQuantity("deadline count")
                    let mean = Double(bitPattern: try reader.read(UInt64.self, "mean deadline"))
                    counts.meanDeadline = mean > 0 ? min(mean, Double(Int64.max)) : 0
                }
                replica.databases.append(counts)
            }
            replica.foldWireRows()
            add(replica, of: group)
        }
    }
}
