import Primitives
import ShardState
import Topology

/// From when on a shard is too large or too hot. See ``GrowthSettings/splitByteCount``.
package struct SplitLimits: Sendable {
    package var byteCount = Int.max
    package var requestRate = Int.max

    package init(byteCount: Int = Int.max, requestRate: Int = Int.max) {
        self.byteCount = byteCount
        self.requestRate = requestRate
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

/// Tells whether a split would help a shard. It doesn't where one key, one hash tag or one whole database is all that is too much.
extension Replicas {
    /// Called about ten times a second; `milliseconds` have passed since the last time.
    mutating func watchHalves(of index: ShardIndex, milliseconds: Int) {
        guard let middle = middle(of: index), let machine = shards[index].machine else { return }
        // Commands on all shards ask for the last slot.
        let slot = machine.lastSlot == machine.slots.ranges.last?.last ? nil : machine.lastSlot
        shards[index].halfRates.look(
            requestCount: machine.readCount &+ machine.writeCount,
            isUpper: slot.map { $0 >= middle }, milliseconds: milliseconds)
    }

    /// What the leader tells the directory's; `nil` where no split is wanted.
    func halves(of index: ShardIndex, byteCount: Int) -> ShardHalves? {
        guard shards[index].isLeader, !isSplitting(index), let middle = middle(of: index),
            let machine = shards[index].machine
        else { return nil }
        var generator = SeededGenerator(seed: turn)
        let areLarge =
            byteCount > splitLimits.byteCount
            && machine.lesserByteCount(ofSplitAt: middle, from: &generator)
                > splitLimits.byteCount / leastPart
        let areBusy =
            shards[index].halfRates.lesser > splitLimits.requestRate / leastPart
        return areLarge || areBusy
            ? ShardHalves(middle: middle, areLarge: areLarge, areBusy: areBusy) : nil
    }

    private func middle(of index: ShardIndex) -> SlotID? {
        shards[index].slots.ranges.last.flatMap { ShardSplit.middle(of: $0.slots) }
    }
}

/// Each half must have this part of the limit.
private let leastPart = 4
