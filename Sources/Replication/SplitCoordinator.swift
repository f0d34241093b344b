import Primitives
import ShardState
import Topology

/// Decides which of an event loop's shards should split and when their leaders propose it, and tracks which children still
/// depend on a parent's log.
///
/// Invariants: a shard starts draining only while it is active, and at most once per tick. No replica is its own parent.
package struct SplitCoordinator: ~Copyable {
    private var limits = (byteCount: Int.max, requestRate: Int.max)
    private var rates = SortedMap<ShardIndex, HalfRates>()
    /// Leaders that accept no requests until the next tick, so that the accepted ones finish ahead of the split entry.
    private var draining: [ShardIndex] = []
    /// For each child without a snapshot, the replica whose log has its initial state.
    private var parents = SortedMap<ShardIndex, ShardIndex>()
    /// Whether the metadata wants a child's replica here that its parent has yet to create.
    private(set) var awaitsChildren = false

    // MARK: Size and load

    /// Sets when a shard is too large or too hot. See ``GrowthSettings/splitByteCount``.
    package mutating func setLimits(byteCount: Int, requestRate: Int) {
        limits = (byteCount, requestRate)
    }

    /// Called about ten times a second; `milliseconds` have passed since the last call.
    mutating func sampleLoad(of index: ShardIndex, _ machine: StateMachine?, milliseconds: Int) {
        guard let machine, let middle = Self.middle(of: machine) else { return }
        // Commands on all shards ask for the last slot.
        let slot = machine.lastSlot == machine.slots.ranges.last?.last ? nil : machine.lastSlot
        rates[index, default: HalfRates()].look(
            requestCount: machine.readCount &+ machine.writeCount,
            isUpper: slot.map { $0 >= middle }, milliseconds: milliseconds)
    }

    mutating func resetLoad(of index: ShardIndex) { rates[index] = nil }

    /// The split to request; `nil` within the limits, or if the excess is one key, hash tag or numbered database.
    func halves(of index: ShardIndex, _ machine: StateMachine, byteCount: Int, seed: UInt64)
        -> ShardHalves?
    {
        guard let middle = Self.middle(of: machine) else { return nil }
        var generator = SeededGenerator(seed: seed)
        let areLarge =
            byteCount > limits.byteCount
            && machine.lesserByteCount(ofSplitAt: middle, from: &generator) > limits.byteCount
                / leastPart
        let areBusy = rates[index]?.lesser ?? 0 > limits.requestRate / leastPart
        return areLarge || areBusy
            ? ShardHalves(middle: middle, areLarge: areLarge, areBusy: areBusy) : nil
    }

    private static func middle(of machine: StateMachine) -> SlotID? {
        machine.slots.ranges.last.flatMap { ShardSplit.middle(of: $0.slots) }
    }

    // MARK: Proposals

    /// Whether nothing would hold up the split entry. Clients wait from its proposal on.
    static func mayPropose(_ plan: ShardSplit, to shard: borrowing Shard, now: Moment) -> Bool {
        guard let machine = shard.machine else { return false }
        return shard.lifecycle == .active && shard.canPropose(now: now) && !shard.isHalted
            && machine.featureVersion >= FeatureVersion.splits
            && machine.slots.serves(plan.firstSlot)
            && shard.longRequest == nil && !machine.isSnapshotUnderWay
            && !shard.raft.isChangingConfiguration
            && shard.raft.configuration.voters.allSatisfy { plan.replica(on: $0.node) != nil }
    }

    /// Returns the split to log now, or `nil` after it has started to drain the shard.
    mutating func proposeOrDrain(_ plan: ShardSplit, of index: ShardIndex, _ shard: borrowing Shard)
        -> ShardSplit?
    {
        assert(shard.lifecycle == .active && !isDraining(index), "the shard is already paused")
        guard shard.roundReads.isEmpty, shard.open.isEmpty else {
            draining.append(index)
            return nil
        }
        // After a recovery the shard has fewer voters than were planned, and the child must do without the others too.
        var split = plan
        let voters = shard.raft.configuration.voters.map(\.node)
        split.replicas.removeAll { !voters.contains($0.node) }
        return split
    }

    @inline(__always)
    func isDraining(_ index: ShardIndex) -> Bool { draining.contains(index) }

    /// Returns the shards that were draining. Each tick decides anew, since a leader or a plan may be gone.
    mutating func endDraining() -> [ShardIndex] { exchange(&draining, with: []) }

    // MARK: Children without a snapshot

    mutating func noteAwaitedChild() { awaitsChildren = true }
    mutating func forgetAwaitedChildren() { awaitsChildren = false }

    mutating func link(_ child: ShardIndex, toParent parent: ShardIndex) {
        assert(child != parent, "a replica is its own parent")
        parents[child] = parent
    }

    /// Records that `child` has a snapshot of its own.
    mutating func unlink(_ child: ShardIndex) { parents[child] = nil }

    func hasParent(_ index: ShardIndex) -> Bool { parents[index] != nil }
    func isParent(_ index: ShardIndex) -> Bool { parents.values.contains(index) }

    /// Forgets a retired replica, and returns the children that depended on it.
    mutating func remove(_ index: ShardIndex) -> [ShardIndex] {
        resetLoad(of: index)
        defer { parents.removeAll { $0 == index || $1 == index } }
        return parents.keys.filter { parents[$0] == index }
    }
}

/// Requests a second to each half of a shard's slots, over the last few seconds. All requests since the last look count for
/// the half of the latest one, so a request costs no more than to note its slot.
struct HalfRates: Sendable {
    private var lower = 0.0
    private var upper = 0.0
    private var requestCount: Int?

    /// That of the half with fewer; 0 where it has so little of all that chance may have brought it there.
    var lesser: Int { 5 * min(lower, upper) > lower + upper ? Int(min(lower, upper)) : 0 }

    /// `isUpper` is `nil` where the latest request tells nothing of the others.
    mutating func look(requestCount count: Int, isUpper: Bool?, milliseconds: Int) {
        let rate = Double(count - (requestCount ?? count)) * 1000 / Double(milliseconds)
        requestCount = count
        lower += ((isUpper == false ? rate : 0) - lower) / Self.lookCount
        upper += ((isUpper == true ? rate : 0) - upper) / Self.lookCount
    }

    /// About how many looks count.
    private static let lookCount = 50.0
}

/// Each half must have this part of the limit.
private let leastPart = 4
