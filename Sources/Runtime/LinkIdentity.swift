package import NodeProtocol
package import Primitives
package import Topology

/// What one end of a link says of itself when it is made.
package struct LinkIdentity: Equatable, Sendable {
    /// The versions of the frames' format that it speaks.
    package var protocols: ClosedRange<UInt16>
    /// The feature versions that it can run.
    package var featureVersions: ClosedRange<UInt16>
    /// `nil` before it has joined a cluster.
    package var cluster: ClusterID?
    package var node: NodeID
    /// Of its process; empty on the end that is connected to, which needn't show them.
    package var starts: StartHistory
    package var loop: UInt16
    package var kind: LinkKind
    /// Tells whether two nodes want the same password of their clients, and not which one. 0: of an older version, or on
    /// the end that is connected to.
    package var passwordMark: UInt64 = 0
    /// `nil` from an earlier release, and on the end that is connected to.
    package var architecture: Architecture?
    /// Whether it is a proxy, which proves `proxy.secret` instead of the cluster's.
    package var isProxy = false

    /// Sent in the link kind, so that releases without proxies refuse the hello.
    private static let proxyBit: UInt8 = 0x80

    package init(
        protocols: ClosedRange<UInt16>, featureVersions: ClosedRange<UInt16>, cluster: ClusterID?,
        node: NodeID, starts: StartHistory, loop: UInt16, kind: LinkKind
    ) {
        self.protocols = protocols
        self.featureVersions = featureVersions
        self.cluster = cluster
        self.node = node
        self.starts = starts
        self.loop = loop
        self.kind = kind
    }

    func encode(into bytes: inout [UInt8]) {
        for number in [protocols.lowerBound, protocols.upperBound] {
            bytes.append(littleEndian: number)
        }
        for number in [featureVersions.lowerBound, featureVersions.upperBound] {
            bytes.append(littleEndian: number)
        }
        bytes.append(littleEndian: cluster?.rawValue ?? 0)
        bytes.append(littleEndian: node.rawValue)
        starts.encode(into: &bytes)
        bytes.append(littleEndian: loop)
        bytes.append(kind.rawValue | (isProxy ? Self.proxyBit : 0))
    }

    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        protocols = try Self.readRange(&reader, "protocol versions")
        featureVersions = try Self.readRange(&reader, "apply levels")
        let cluster = try reader.read(UInt64.self, "cluster id")
        self.cluster = cluster == 0 ? nil : ClusterID(cluster)
        node = NodeID(try reader.read(UInt64.self, "node id"))
        starts = try StartHistory(reading: &reader)
        loop = try reader.read(UInt16.self, "loop")
        let offset = reader.offset
        let byte = try reader.read(UInt8.self, "link kind")
        isProxy = byte & Self.proxyBit != 0
        guard let kind = LinkKind(rawValue: byte & ~Self.proxyBit) else {
            throw DecodingFailure(what: "link kind", offset: offset)
        }
        self.kind = kind
    }

    private static func readRange(_ reader: inout ByteReader, _ what: String)
        throws(DecodingFailure) -> ClosedRange<UInt16>
    {
        let offset = reader.offset
        let lower = try reader.read(UInt16.self, what)
        let upper = try reader.read(UInt16.self, what)
        guard lower <= upper else { throw DecodingFailure(what: what, offset: offset) }
        return lower...upper
    }
}
