import Primitives

/// Detects that the nodes which contact an empty node already have a cluster. Its own seeds can't tell: the first node of a
/// grown cluster lists none, or only itself.
///
/// Invariant: ``isComplete`` and ``hasFoundCluster`` never turn false again.
struct ExistingClusterProbe: Sendable {
    private static let memoryMilliseconds = 3_000
    /// Members ask their seeds once a second, so each asks twice meanwhile. Counting rounds instead of time keeps a stall of
    /// this process from ending the probe before it has read their datagrams.
    private static let leastRoundCount = 13

    private var nonce: UInt64?
    private var roundCount = 0
    private var members = SortedMap<NodeID, (cluster: ClusterID, address: Address, at: Instant)>()
    /// Whether a member has ever answered. Its later silence proves nothing, so only an operator may approve a bootstrap then.
    private(set) var hasFoundCluster = false

    /// Whether every running member that lists this node has had time to answer.
    var isComplete: Bool { roundCount >= Self.leastRoundCount }

    /// Forgets members that have stopped answering, and returns the nonce for the next questions.
    mutating func beginRound(now: Instant, using generator: inout SeededGenerator) -> UInt64 {
        roundCount += 1
        members.removeAll { now.milliseconds(since: $1.at) >= Self.memoryMilliseconds }
        let drawn = nonce ?? generator.next()
        nonce = drawn
        return drawn
    }

    mutating func take(_ answer: BootstrapMessage.Answer, from source: Address, now: Instant) {
        guard answer.nonce == nonce, let cluster = answer.clusterID else { return }
        members[answer.sender] = (cluster, source, now)
        hasFoundCluster = true
    }

    /// Why this node must not bootstrap.
    var obstacle: Obstacle? {
        guard let found = members.values.first else { return nil }
        return Obstacle(
            "this node has no data, but \(found.address) expects it to be a member of existing cluster \(found.cluster)",
            remedy:
                "Check that the data volume is mounted. If the data is lost, run martlet cluster join \(found.address), "
                + "or add \(found.address) to cluster.seeds and restart this node. To bootstrap a new cluster instead, stop "
                + "the old nodes and run martlet cluster init."
        )
    }
}
