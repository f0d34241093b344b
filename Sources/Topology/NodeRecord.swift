package import Primitives

/// What the metadata knows of a node.
package struct NodeRecord: Equatable, Sendable {
    package var id: NodeID
    package var addresses: AdvertisedAddresses
    /// The node's replica of group 0.
    package var metadataReplica: ReplicaID
    /// The metadata's epoch at which the node was registered.
    package var joinedEpoch: UInt64
    /// The highest ``FeatureVersion`` that the node is known to have.
    package var featureVersion = FeatureVersion.first
    package var labels = NodeLabels()

    package init(
        id: NodeID, addresses: AdvertisedAddresses, metadataReplica: ReplicaID,
        joinedEpoch: UInt64
    ) {
        self.id = id
        self.addresses = addresses
        self.metadataReplica = metadataReplica
        self.joinedEpoch = joinedEpoch
    }

    package var peer: Address { addresses.peer }
    package var cluster: Address { addresses.cluster }
    package var plain: Address { addresses.plain }

    /// The node's member of group 0.
    package var metadataMember: Member { Member(replica: metadataReplica, node: id) }

    /// Without the feature version and the labels, which the first release doesn't know.
    func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: id.rawValue)
        addresses.encode(into: &bytes)
        bytes.append(littleEndian: metadataReplica.rawValue)
        bytes.append(littleEndian: joinedEpoch)
    }

    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        id = NodeID(try reader.read(UInt64.self, "node"))
        addresses = try AdvertisedAddresses(reading: &reader)
        metadataReplica = ReplicaID(try reader.read(UInt64.self, "directory replica"))
        joinedEpoch = try reader.read(UInt64.self, "joined epoch")
    }
}

/// The highest ``FeatureVersion`` of a node.
package struct NodeFeatureVersion: Equatable, Sendable {
    package var node: NodeID
    package var featureVersion: UInt16

    package init(node: NodeID, featureVersion: UInt16) {
        self.node = node
        self.featureVersion = featureVersion
    }

    func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: node.rawValue)
        bytes.append(littleEndian: featureVersion)
    }

    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        node = NodeID(try reader.read(UInt64.self, "node"))
        featureVersion = try reader.read(UInt16.self, "apply level")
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
