package import Primitives

/// What the directory knows of a node.
package struct NodeRecord: Equatable, Sendable {
    package var id: NodeID
    package var addresses: AdvertisedAddresses
    /// The node's replica of group 0.
    package var directoryReplica: ReplicaID
    /// The directory's epoch at which the node was registered.
    package var joinedEpoch: UInt64
    /// The highest ``ApplyLevel`` that the node is known to have.
    package var level = ApplyLevel.first
    package var labels = NodeLabels()

    package init(
        id: NodeID, addresses: AdvertisedAddresses, directoryReplica: ReplicaID,
        joinedEpoch: UInt64
    ) {
        self.id = id
        self.addresses = addresses
        self.directoryReplica = directoryReplica
        self.joinedEpoch = joinedEpoch
    }

    package var peer: Address { addresses.peer }
    package var cluster: Address { addresses.cluster }
    package var plain: Address { addresses.plain }
    package var admin: Address { addresses.admin }

    /// The node's member of group 0.
    package var directoryMember: Member { Member(replica: directoryReplica, node: id) }

    /// Without the level and the labels, which the first release doesn't know.
    func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: id.rawValue)
        addresses.encode(into: &bytes)
        bytes.append(littleEndian: directoryReplica.rawValue)
        bytes.append(littleEndian: joinedEpoch)
    }

    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        id = NodeID(try reader.read(UInt64.self, "node"))
        addresses = try AdvertisedAddresses(reading: &reader)
        directoryReplica = ReplicaID(try reader.read(UInt64.self, "directory replica"))
        joinedEpoch = try reader.read(UInt64.self, "joined epoch")
    }
}

/// The highest ``ApplyLevel`` of a node.
package struct NodeLevel: Equatable, Sendable {
    package var node: NodeID
    package var level: UInt16

    package init(node: NodeID, level: UInt16) {
        self.node = node
        self.level = level
    }

    func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: node.rawValue)
        bytes.append(littleEndian: level)
    }

    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        node = NodeID(try reader.read(UInt64.self, "node"))
        level = try reader.read(UInt16.self, "apply level")
    }
}

/// How a node leaves the cluster for good.
package struct NodeDeparture: Equatable, Sendable {
    /// Who takes its place in every group; `nil` where any other nodes do.
    package var successor: NodeID?
    /// Whether an operator has it emptied (`martlet cluster remove`). Such a node may be told to stay after all; one that was
    /// given up must not come back.
    package var isOrderly = false

    package init(successor: NodeID?, isOrderly: Bool = false) {
        self.successor = successor
        self.isOrderly = isOrderly
    }

    /// Without ``isOrderly``, which the first release doesn't know.
    func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: successor?.rawValue ?? 0)
    }

    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        let node = NodeID(try reader.read(UInt64.self, "successor"))
        successor = node.rawValue == 0 ? nil : node
    }
}
