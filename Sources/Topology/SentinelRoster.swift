package import Primitives

/// The nodes that serve the Sentinel protocol, and the one that they all name as the master.
package struct SentinelRoster: Equatable, Sendable {
    /// The advertised Sentinel ports.
    package private(set) var addresses = SortedMap<NodeID, Address>()
    /// The advertised replica ports.
    package internal(set) var replicaPorts = SortedMap<NodeID, Address>()
    /// One of ``addresses``.
    package private(set) var master: NodeID?
    /// The number of masters chosen so far: Sentinel's `config-epoch`.
    package private(set) var epoch: UInt64 = 0

    init() {}

    /// Whether the metadata fits a format without a roster.
    var isUnused: Bool { addresses.isEmpty && replicaPorts.isEmpty && epoch == 0 }

    mutating func setAddress(_ address: Address?, of node: NodeID) {
        addresses[node] = address
        if address == nil, master == node { master = nil }
    }

    fileprivate mutating func promote(_ node: NodeID) {
        master = node
        epoch += 1
    }

    func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: epoch)
        bytes.append(littleEndian: master?.rawValue ?? 0)
        Self.encode(addresses, into: &bytes)
        if !replicaPorts.isEmpty { Self.encode(replicaPorts, into: &bytes) }
    }

    private static func encode(_ addresses: SortedMap<NodeID, Address>, into bytes: inout [UInt8]) {
        bytes.append(littleEndian: UInt32(addresses.count))
        for (node, address) in addresses {
            bytes.append(littleEndian: node.rawValue)
            bytes.append(address)
        }
    }

    init(reading reader: inout ByteReader, hasReplicaPorts: Bool) throws(DecodingFailure) {
        epoch = try reader.read(UInt64.self, "Sentinel epoch")
        let id = try reader.read(UInt64.self, "Sentinel master")
        master = id == 0 ? nil : NodeID(id)
        addresses = try Self.readAddresses(&reader)
        if hasReplicaPorts { replicaPorts = try Self.readAddresses(&reader) }
    }

    private static func readAddresses(_ reader: inout ByteReader) throws(DecodingFailure)
        -> SortedMap<NodeID, Address>
    {
        var addresses = SortedMap<NodeID, Address>()
        for _ in 0..<(try reader.read(UInt32.self, "sentinels")) {
            let node = NodeID(try reader.read(UInt64.self, "node"))
            addresses[node] = try reader.readAddress("Sentinel address")
        }
        return addresses
    }
}

extension ClusterMetadata {
    /// The shard that holds database 0 of the standalone port; `nil` if that database is sharded.
    package var databaseZeroShard: GroupID? { plainDatabaseZero.slot.flatMap { shard(of: $0) } }

    mutating func setSentinel(_ address: Address?, of node: NodeID) -> MetadataOutcome {
        guard nodes[node] != nil else { return .refused("node \(node) is not registered") }
        guard sentinels.addresses[node] != address else { return .unchanged }
        sentinels.setAddress(address, of: node)
        return changed()
    }

    mutating func setReplicaPort(_ address: Address?, of node: NodeID) -> MetadataOutcome {
        guard nodes[node] != nil else { return .refused("node \(node) is not registered") }
        guard sentinels.replicaPorts[node] != address else { return .unchanged }
        sentinels.replicaPorts[node] = address
        return changed()
    }

    mutating func switchMaster(to node: NodeID, after epoch: UInt64) -> MetadataOutcome {
        guard sentinels.epoch == epoch, epoch < .max, sentinels.master != node else {
            return .unchanged
        }
        guard sentinels.addresses[node] != nil else {
            return .refused("node \(node) has no Sentinel port")
        }
        sentinels.promote(node)
        return changed()
    }
}
