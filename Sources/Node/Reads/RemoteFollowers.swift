import NodeProtocol
import Primitives
import Sessions
import Topology

/// Chooses the follower for a ``ReadBatch``, and keeps track of those that fail.
///
/// Invariant: no client waits for a follower that is closed. It gets only probes, at growing intervals, until one succeeds.
struct RemoteFollowers {
    struct Follower: Equatable {
        let group: GroupID
        let node: NodeID
        /// Stale reads don't wait for a distant leader, so they may work where others time out.
        let isForStaleReads: Bool
    }

    struct Health {
        let follower: Follower
        var isOpen = false
        var nextProbeAt = Instant.zero
        var backoffMilliseconds = 0
    }

    private static var backoffLimitMilliseconds: Int { 2000 }

    private var known: [Health] = []
    /// All input of a turn goes to the same replica, and so shares a frame.
    private var rotation = (turn: UInt64(0), count: 0)

    /// The follower whose turn it is; `nil` if the leader is to be asked. A proxy prefers its own zone.
    mutating func next(
        of group: GroupID, turn: UInt64, now: Instant, _ services: borrowing LoopServices
    ) -> Follower? {
        guard var members = services.cluster.metadata.shards[group]?.replicas, !members.isEmpty,
            !members.contains(where: { [own = services.settings.nodeID] in $0.node == own }),
            let leader = services.cluster.leaders[group]?.leader
        else { return nil }
        if services.settings.proxyListener != nil,
            case let nearby = Self.replicasInOwnZone(of: group, services), !nearby.isEmpty
        {
            members.removeAll { !nearby.contains($0.node) }
        }
        if rotation.turn != turn {
            rotation = (turn, rotation.count + 1)
            // The leader also answers read indexes and counts the followers' accesses, so it sits out every third lap.
            let (lap, place) = rotation.count.quotientAndRemainder(dividingBy: members.count)
            if members[place].node == leader, lap % 3 == 0 { rotation.count += 1 }
        }
        let node = members[rotation.count % members.count].node
        guard node != leader, services.outbox.bulkLinks[node] != nil else { return nil }
        return ifUsable(Follower(group: group, node: node, isForStaleReads: false), now: now)
    }

    /// The follower for stale reads, if this zone has one and not the leader.
    func nearby(of group: GroupID, now: Instant, _ services: borrowing LoopServices) -> Follower? {
        guard !services.cluster.isReplicatedHere(group),
            let leader = services.cluster.leaders[group]?.lastLeader,
            case let nearby = Self.replicasInOwnZone(of: group, services), !nearby.contains(leader),
            let node = nearby.first(where: { services.outbox.bulkLinks[$0] != nil })
        else { return nil }
        return ifUsable(Follower(group: group, node: node, isForStaleReads: true), now: now)
    }

    /// Whether the follower may get reads. If not, the caller sends it a probe.
    mutating func opens(_ follower: Follower, now: Instant) -> Bool {
        if position(of: follower) == nil { known.append(Health(follower: follower)) }
        guard let position = position(of: follower), !known[position].isOpen else { return true }
        assert(now >= known[position].nextProbeAt, "a probe is sent early")
        known[position].nextProbeAt = now.advanced(milliseconds: Self.backoffLimitMilliseconds)
        return false
    }

    mutating func noteReply(of follower: Follower, isProbe: Bool) {
        guard let position = position(of: follower) else { return }
        if isProbe {
            known[position].isOpen = true
        } else if known[position].backoffMilliseconds > 0 {
            known[position].backoffMilliseconds -= 1
        }
    }

    /// Closes the follower for at least the given time.
    mutating func noteFailure(
        of follower: Follower, isProbe: Bool, pauseMilliseconds: Int, now: Instant
    ) {
        guard let position = position(of: follower), known[position].isOpen || isProbe else {
            return
        }
        let backoff = min(
            max(pauseMilliseconds, 2 * known[position].backoffMilliseconds),
            Self.backoffLimitMilliseconds)
        known[position] = Health(
            follower: follower, nextProbeAt: now.advanced(milliseconds: backoff),
            backoffMilliseconds: backoff)
    }

    mutating func forget(_ node: NodeID) { known.removeAll { $0.follower.node == node } }

    private func position(of follower: Follower) -> Int? {
        known.firstIndex { $0.follower == follower }
    }

    private func ifUsable(_ follower: Follower, now: Instant) -> Follower? {
        guard let position = position(of: follower) else { return follower }
        return known[position].isOpen || now >= known[position].nextProbeAt ? follower : nil
    }

    private static func replicasInOwnZone(of group: GroupID, _ services: borrowing LoopServices)
        -> [NodeID]
    {
        let (zone, nodes) = (services.settings.zone, services.cluster.metadata.nodes)
        guard !zone.isEmpty, let members = services.cluster.metadata.shards[group]?.replicas else {
            return []
        }
        return members.map(\.node).filter { nodes[$0]?.labels.zone == zone }
    }
}
