package import Primitives

/// What this node believes of another one.
package struct GossipMember: Equatable, Sendable {
    package var id: NodeID
    package var addresses: AdvertisedAddresses
    package var incarnation: UInt64
    package var status: MemberStatus
    /// The highest epoch of the metadata that the node was heard to have applied.
    package var topologyEpoch: UInt64
    /// When ``status`` was last changed here.
    package var since: Instant
    /// `nil`: it belongs to no cluster yet.
    package var clusterID: ClusterID?
}

/// Another node, with what this node keeps about it.
struct Peer: Sendable {
    var record: MemberRecord
    /// When the status was last changed.
    var since: Instant
    /// While the status is suspect.
    var suspicion: Suspicion?

    var isReachable: Bool { record.status <= .suspect }

    var member: GossipMember {
        GossipMember(
            id: record.id, addresses: record.addresses, incarnation: record.incarnation,
            status: record.status, topologyEpoch: record.topologyEpoch, since: since,
            clusterID: record.clusterID)
    }
}
