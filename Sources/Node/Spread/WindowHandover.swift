import Primitives
import ShardState
import Topology

/// The `handover` steps that precede the advance of a move's window: the home shard, each owner of the window's slots, and the
/// home shard again.
///
/// A key that doesn't exist, such as a free lock, changes shards without a loan. So nothing else tells its destination what the
/// source has issued.
///
/// Invariant: once it is complete, the home shard and those owners have each other's last fencing tokens, script times and feed positions,
/// as of a time when the window's keys needed loans.
struct WindowHandover {
    private enum Phase {
        case first
        case owner(SlotID)
        case last
        case complete
    }

    private let window: Range<Int>
    private var phase: Phase
    private var token: UInt64 = 0
    private var scriptTime: UInt64 = 0
    private var home: [FeedDependency] = []
    private var owners: [FeedDependency] = []

    init(window: Range<Int>) {
        self.window = window
        phase = window.isEmpty ? .complete : .first
    }

    /// The next step and a slot of its shard; `nil` once it is complete.
    var nextStep: (request: KeyLoanRequest, slot: SlotID)? {
        func request(after sources: [FeedDependency]) -> KeyLoanRequest {
            KeyLoanRequest(.handover, id: scriptTime, number: token, names: sources.map(\.bytes))
        }
        return switch phase {
        case .first, .last: (request(after: owners), SpreadRules.homeSlot)
        case .owner(let slot): (request(after: home), slot)
        case .complete: nil
        }
    }

    /// Takes the reply to ``nextStep``. Each shard names its own last slot, so a split can't hide an owner.
    mutating func receive(_ reply: KeyListing) {
        token = max(token, reply.head)
        scriptTime = max(scriptTime, reply.items.dropFirst().first?.number ?? 0)
        let index = LogIndex(reply.items.first?.number ?? 0)
        let next = max(Int(reply.lastSlot) + 1, window.lowerBound)
        let owner: Phase? = next < window.upperBound ? .owner(SlotID(UInt16(next))) : nil
        switch phase {
        case .first:
            home = [FeedDependency(slot: SpreadRules.homeSlot, index: index)]
            phase = owner ?? .complete
        case .owner(let slot):
            owners.append(FeedDependency(slot: slot, index: index))
            phase = owner ?? .last
        case .last: phase = .complete
        case .complete: assertionFailure("a reply after the last step of a handover")
        }
    }
}
