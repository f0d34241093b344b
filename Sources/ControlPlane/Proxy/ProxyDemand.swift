import Primitives
import Topology

/// The round trips of a proxy's clients since its last report, for ``LeaderAffinity``.
///
/// ```
/// sized zone; UInt32 count; a UInt32 for each numbered database
/// ```
struct ProxyDemand: Equatable, Sendable {
    /// The proxy's `node.zone`.
    var zone: String
    /// By database number.
    var roundTrips: [Int]

    /// Where a leader would be nearest to these clients; `nil` if nothing tells.
    ///
    /// The node is the only one at the proxy's address. Without such a node it is the proxy itself, which leads nothing but
    /// outweighs the clients of nodes.
    func origin(of proxy: NodeID, at host: String, in metadata: ClusterMetadata) -> (
        node: NodeID, zone: String
    )? {
        let neighbors = metadata.nodes.values.filter { $0.peer.host == host }
        if neighbors.count == 1, zone.isEmpty || zone == neighbors[0].labels.zone {
            return (neighbors[0].id, neighbors[0].labels.zone)
        }
        return zone.isEmpty ? nil : (proxy, zone)
    }

    var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(sized: zone)
        bytes.append(littleEndian: UInt32(roundTrips.count))
        for count in roundTrips { bytes.append(littleEndian: UInt32(clamping: count)) }
        return bytes
    }
}

extension ProxyDemand {
    init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        (zone, roundTrips) = (try reader.readText("zone"), [])
        for _ in 0..<min(Int(try reader.read(UInt32.self, "databases")), DatabaseID.wholeCount) {
            roundTrips.append(Int(try reader.read(UInt32.self, "round trips")))
        }
    }
}
