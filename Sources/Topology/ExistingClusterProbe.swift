import Primitives

/// Detects that the nodes which contact an empty node already have a cluster. Its own seeds can't tell: the first node of a
/// grown cluster lists none, or only itself.
struct ExistingClusterProbe: Sendable {
    private static let memoryMilliseconds = 3_000

    private var nonce: UInt64?
    private var members = SortedMap<NodeID, (cluster: ClusterID, address: Address, at: Instant)>()

    /// The nonce for questions to such nodes.
    mutating func questionNonce(using generator: inout SeededGenerator) -> UInt64 {
        let drawn = nonce ?? generator.next()
        nonce = drawn
        return drawn
    }

    mutating func take(_ answer: FoundingMessage.Answer, from source: Address, now: Instant) {
        guard answer.nonce == nonce, let cluster = answer.clusterID else { return }
        members[answer.sender] = (cluster, source, now)
    }

    /// Forgets members that have stopped answering.
    mutating func expire(now: Instant) {
        members.removeAll { now.milliseconds(since: $1.at) >= Self.memoryMilliseconds }
    }

    /// Why this node must not bootstrap.
    var obstacle: Obstacle? {
        guard let found = members.values.first else { return nil }
        return Obstacle(
            "this node has no data, but \(found.address) lists it as a seed of existing cluster \(found.cluster)",
            remedy:
                "Check that the data volume is mounted. If the data is lost, add \(found.address) to cluster.seeds "
                + "and restart this node. To bootstrap a new cluster instead, stop the old nodes first."
        )
    }
}
