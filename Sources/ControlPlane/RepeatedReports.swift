import NodeProtocol
import Primitives

/// Abbreviates the leader reports that a node repeats every second: while they stay the same, a checksum stands for them.
///
/// A receiver that lacks the reports with that checksum asks for them, so the sender needs no state per peer.
struct RepeatedReports: Sendable {
    private var sentChecksum: UInt32?
    private var received = SortedMap<NodeID, (checksum: UInt32, reports: [GroupStatus])>()

    /// The abbreviation of this node's reports, if they are those of the last call.
    mutating func abbreviate(_ reports: [GroupStatus]) -> ControlPlaneMessage? {
        let checksum = crc32c(
            ControlPlaneMessage.reports(reports).encode(for: FeatureVersion.idleShards).span)
        return exchange(&sentChecksum, with: checksum) == checksum ? .sameReports(checksum) : nil
    }

    /// Keeps the reports that `node` has sent as `body`.
    mutating func note(_ reports: [GroupStatus], body: [UInt8], from node: NodeID) {
        received[node] = (crc32c(body.span), reports)
    }

    func reports(withChecksum checksum: UInt32, from node: NodeID) -> [GroupStatus]? {
        received[node].flatMap { $0.checksum == checksum ? $0.reports : nil }
    }

    mutating func forget(_ nodes: [NodeID]) {
        for node in nodes { received[node] = nil }
    }
}
