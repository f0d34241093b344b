import Primitives
import Topology

/// What a node remembers to plan moves by. Every node does, since any may lead the metadata next.
struct GrowthWatch: Sendable {
    /// For how long a node has been as it is. Only time in which the metadata had a leader counts: a node that is cut off
    /// itself learns nothing of the others.
    struct Node: Sendable {
        /// `nil` while it answers.
        var unreachableMilliseconds: Int?
        /// `nil` while its disk works.
        var impairedMilliseconds: Int?
        /// Since it was away or hindered.
        var wellMilliseconds = 0
        /// When it last led a shard, or may have.
        var ledAt: Instant?

        /// For how long it has been of no use; `nil` while it is.
        var troubleMilliseconds: Int? {
            [unreachableMilliseconds, impairedMilliseconds].compactMap { $0 }.max()
        }

        mutating func add(milliseconds: Int, isUnreachable: Bool, isImpaired: Bool) {
            unreachableMilliseconds =
                isUnreachable ? (unreachableMilliseconds ?? 0) + milliseconds : nil
            impairedMilliseconds = isImpaired ? (impairedMilliseconds ?? 0) + milliseconds : nil
            wellMilliseconds = isUnreachable || isImpaired ? 0 : wellMilliseconds + milliseconds
        }
    }

    var nodes = SortedMap<NodeID, Node>()
    /// When each replica that has moved in the last period was last seen on its way.
    var arrivals = SortedMap<ReplicaID, Instant>()
    var loads = ShardLoads()
    var affinity = ClientOrigins()
    var windowBeganAt: Instant
    /// When each planned split was first seen, by its child.
    var splitsSince = SortedMap<GroupID, Instant>()
    var periodBeganAt: Instant
    var lookedAt: Instant
    /// Whether the last metadata that had this node had it emptied by `martlet cluster remove`.
    var leavesInOrder = false

    init(now: Instant) {
        periodBeganAt = now
        windowBeganAt = now
        lookedAt = now
    }

    /// Whether the split that makes this child has been planned for much longer than one takes.
    func takesLong(_ child: GroupID, now: Instant) -> Bool {
        now.milliseconds(since: splitsSince[child] ?? now) >= 20_000
    }
}
