import NodeProtocol
import Primitives
import Topology

/// The nodes that this node's forced recoveries have abandoned, and whether a peer's recovery has abandoned this node.
///
/// Invariants: ``peers`` is sorted, never shrinks, and never contains this node. A node that was abandoned stops exactly once.
struct Abandonment: Sendable {
    /// A refused node dials again at least once a second.
    private static let mutualMilliseconds = 3_000

    private enum Phase {
        case running
        case stopping(survivor: NodeID, at: Instant)
        case stopped
    }

    private let node: NodeID
    private(set) var peers: [NodeID] = []
    private var phase = Phase.running

    init(node: NodeID, peers: [NodeID]) {
        self.node = node
        _ = insert(peers)
    }

    /// Abandons the lost nodes, and returns those that are new.
    ///
    /// The nodes of a shard without a usable survivor are exempt: only their return can restore that shard. If the
    /// metadata is too old to name them, all are.
    mutating func abandon(
        _ lost: [NodeID], in metadata: ClusterMetadata, _ logs: SurvivingLogs,
        unusable: [QuarantinedReplica]
    ) -> [NodeID] {
        let stranded = metadata.shards.values.filter { shard in
            shard.replicas.allSatisfy { member in
                lost.contains(member.node)
                    || unusable.contains { $0.group == shard.id && $0.replica == member.replica }
            }
        }
        guard
            metadata.shards.keys.allSatisfy({ group in
                logs.hasEntries(of: group) || stranded.contains { $0.id == group }
            })
        else { return [] }
        let needed = stranded.flatMap { $0.replicas.map(\.node) }
        return insert(lost.filter { !needed.contains($0) })
    }

    /// Notes that `survivor` has abandoned this node, and returns whether that is new.
    ///
    /// If both sides have forced a recovery, this node stays long enough to refuse the survivor too, so that both stop.
    mutating func noteAbandoned(by survivor: NodeID, now: Instant) -> Bool {
        guard case .running = phase else { return false }
        let delay = peers.contains(survivor) ? Self.mutualMilliseconds : 0
        phase = .stopping(survivor: survivor, at: now.advanced(milliseconds: delay))
        return true
    }

    /// Returns the survivor once, when this node must stop.
    mutating func takeDueStop(now: Instant) -> NodeID? {
        guard case .stopping(let survivor, let at) = phase, now >= at else { return nil }
        phase = .stopped
        return survivor
    }

    private mutating func insert(_ nodes: [NodeID]) -> [NodeID] {
        var added: [NodeID] = []
        for peer in nodes where peer != node && !peers.contains(peer) {
            added.append(peer)
            peers.append(peer)
        }
        peers.sort()
        return added
    }
}
