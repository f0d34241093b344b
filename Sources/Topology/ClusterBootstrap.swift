package import Primitives

/// What is decided once, when a cluster is bootstrapped.
package struct ClusterBootstrap: Equatable, Sendable {
    package var clusterID: ClusterID
    package var name: String
    /// The key of the hash function of every table, so that scan cursors survive a failover.
    package var hashSecret: UInt64
    /// How many replicas a shard should have, nodes permitting.
    package var replicationFactor: UInt8
    /// The first voters of group 0, replicas 1…n; sorted by replica.
    package var initialMembers: [Member]
    /// What database 0 of the plain listener is: a database of its own, or the sharded keyspace.
    package var plainDatabaseZero: DatabaseID

    package init(
        clusterID: ClusterID, name: String, hashSecret: UInt64, replicationFactor: UInt8,
        initialMembers: [Member], plainDatabaseZero: DatabaseID = .whole(0)
    ) {
        self.plainDatabaseZero = plainDatabaseZero
        self.clusterID = clusterID
        self.name = name
        self.hashSecret = hashSecret
        self.replicationFactor = replicationFactor
        self.initialMembers = initialMembers.sorted()
    }

    func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: clusterID.rawValue)
        bytes.append(sized: name)
        bytes.append(littleEndian: hashSecret)
        bytes.append(ReplicationByte.encode(replicationFactor, plainDatabaseZero))
        Configuration(voters: initialMembers).encode(into: &bytes)
    }

    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        clusterID = ClusterID(try reader.read(UInt64.self, "cluster"))
        name = try reader.readText("cluster name")
        hashSecret = try reader.read(UInt64.self, "hash secret")
        let byte = try reader.read(UInt8.self, "replication factor")
        (replicationFactor, plainDatabaseZero) = ReplicationByte.decode(byte)
        initialMembers = try Configuration(reading: &reader).voters
    }
}

/// One byte for two choices of the initial members: the replication factor, and in its highest bit whether database 0 of the
/// plain listener is the sharded keyspace.
enum ReplicationByte {
    private static let shardedBit: UInt8 = 0x80

    static func encode(_ factor: UInt8, _ plainDatabaseZero: DatabaseID) -> UInt8 {
        min(factor, shardedBit - 1) | (plainDatabaseZero.isSharded ? shardedBit : 0)
    }

    static func decode(_ byte: UInt8) -> (factor: UInt8, plainDatabaseZero: DatabaseID) {
        (byte & (shardedBit - 1), byte & shardedBit == 0 ? .whole(0) : .sharded)
    }
}
