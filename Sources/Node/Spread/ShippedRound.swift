import Commands
import Keyspace
import Primitives
import Sessions
import ShardState
import Topology

/// The transactions of one loan whose commands are shipped to their owners (docs/internals/spread.md).
///
/// Transactions on the same keys share a round. Each owner tries them in the same order, so one's replies can rest on the writes of
/// its *predecessors*.
///
/// Invariants:
/// - A read-only transaction is never logged, so it shares no key with one that writes.
/// - Every part that was sent is held until its owner has acknowledged a `commit`.
struct ShippedRound {
    /// What the owners have answered to one transaction.
    struct Votes {
        fileprivate(set) var replies: [[UInt8]]
        fileprivate(set) var predecessors: [UInt32] = []
        fileprivate var replyByteCount = 0
        fileprivate(set) var isAborted = false
        fileprivate(set) var isTooLarge = false
        /// Set if one of the owners has no memory left, or too few replicas.
        fileprivate(set) var ownerError: CommandError?
        /// Whether another transaction may be the cause of either, so that this one must be tried alone.
        fileprivate(set) var isInDoubt = false
    }

    struct Member {
        let plan: TransactionPlan
        let session: SessionIndex
        fileprivate(set) var votes: Votes
        /// Its operation in the home shard's log, once it is admitted.
        fileprivate(set) var operation: UInt64?
    }

    /// A part on its way to its owner.
    struct Shipment {
        let part: Int
        let slot: SlotID
        fileprivate(set) var keys = NameList()
        fileprivate(set) var payload: [UInt8] = []
        fileprivate(set) var storedByteCount = 0
    }

    private struct Part {
        var slots: ClosedRange<SlotID>
        var entries: [(member: Int, part: Int)] = []
        var preparedAt: UInt64 = 0
    }

    private static let limit = (keyCount: 8192, byteCount: 1 << 20)
    /// Without a larger write, an owner that refuses a part is full for all of its writes.
    private static let smallByteCount = 64 << 10
    /// How many parts are in flight. Sending all of a large transaction at once would stall the event loop.
    private static let windowPartCount = 16

    private(set) var members: [Member] = []
    private var writtenKeys = NameTable<Void>()
    private var readKeys = NameTable<Void>()
    private(set) var byteCount = 0
    private var parts: [Part] = []
    private var sentCount = 0
    /// The ranges that need a `commit`, and those whose `commit` is unanswered.
    private var uncommitted: [ClosedRange<SlotID>] = []
    private var committing: [ClosedRange<SlotID>] = []
    private var isEnding = false

    init() {}

    /// The round of an earlier leader, whose keys are unknown.
    init(ending ranges: [ClosedRange<SlotID>]) { (uncommitted, isEnding) = (ranges, true) }

    var isEmpty: Bool { members.isEmpty }
    var keyCount: Int { writtenKeys.count + readKeys.count }
    var hasUnsentParts: Bool { sentCount < parts.count }
    var hasUncommittedParts: Bool { !uncommitted.isEmpty }

    /// Whether an owner may have frozen the key for this round.
    func holds(_ key: Span<UInt8>) -> Bool {
        guard isEmpty || writtenKeys.index(of: key) != nil || readKeys.index(of: key) != nil
        else { return false }
        guard isEnding else { return !isEmpty }
        let slot = SlotID(key: key)
        return uncommitted.contains { $0.contains(slot) }
            || committing.contains { $0.contains(slot) }
    }

    // MARK: Members

    func hasRoom(for plan: TransactionPlan) -> Bool {
        isEmpty
            || !plan.isLarge && keyCount + plan.keys.count <= Self.limit.keyCount
                && byteCount + plan.byteCount <= Self.limit.byteCount
    }

    func conflicts(with plan: TransactionPlan) -> Bool {
        let others = plan.isWrite ? readKeys : writtenKeys
        return !others.isEmpty && plan.keys.items.contains { others.index(of: $0.name.span) != nil }
    }

    /// Returns the transaction's number.
    mutating func add(_ plan: TransactionPlan, of session: SessionIndex) -> UInt32 {
        assert(parts.isEmpty && !conflicts(with: plan), "a transaction can't join its round")
        func addKeys(to keys: inout NameTable<Void>) {
            guard !keys.isEmpty else { return keys = plan.keys }
            for item in plan.keys.items { keys.insert(item.name.span, ()) }
        }
        if plan.isWrite { addKeys(to: &writtenKeys) } else { addKeys(to: &readKeys) }
        byteCount += plan.byteCount
        members.append(
            Member(plan: plan, session: session, votes: Votes(replies: plan.parts.map { _ in [] })))
        return UInt32(members.count - 1)
    }

    /// Merges the members' parts by owner. Transactions that may abort come last, so that they can't starve the others.
    mutating func seal() {
        var pages = SortedMap<SlotID, Part>()
        for mayAbort in [false, true] {
            for member in members.indices where members[member].plan.mayAbort == mayAbort {
                for (index, part) in members[member].plan.parts.enumerated() {
                    var merged = pages[part.page].take() ?? Part(slots: part.slots)
                    merged.slots = merged.slots.extended(to: part.slots)
                    merged.entries.append((member, index))
                    pages[part.page] = merged
                }
            }
        }
        parts = pages.values
    }

    mutating func noteLogged(_ number: UInt32, as operation: UInt64) {
        members[Int(number)].operation = operation
    }

    // MARK: Votes

    /// The next parts to prepare.
    mutating func takeShipments() -> [Shipment] {
        let indexes = sentCount..<min(parts.count, sentCount + Self.windowPartCount)
        sentCount = indexes.upperBound
        return indexes.map { index in
            var shipment = Shipment(part: index, slot: parts[index].slots.lowerBound)
            let entries = parts[index].entries
            var seen = NameTable<Void>()
            for (member, part) in entries {
                let own = members[member].plan.parts[part]
                own.keys.visit { key in
                    if entries.count == 1 || seen.insert(key, ()).isNew {
                        shipment.keys.append(key)
                    }
                }
                shipment.storedByteCount += own.storedByteCount
                members[member].plan.encode(part: part, as: UInt32(member), into: &shipment.payload)
            }
            return shipment
        }
    }

    mutating func receive(_ votes: PartVotes, ownerError: CommandError?, forPart index: Int) {
        let entries = parts[index].entries
        precondition(
            votes.isTooLarge || votes.replies.count == entries.count,
            "\(votes.replies.count) votes on \(entries.count) transactions")
        parts[index].preparedAt = votes.index
        let sizes = entries.map { members[$0.member].plan.parts[$0.part].storedByteCount }
        let largest = sizes.max() ?? 0
        var lastUsers = NameTable<UInt32>()
        for (position, (member, part)) in entries.enumerated() {
            if ownerError == .noReplicas {
                members[member].votes.ownerError = ownerError
            } else if let ownerError, sizes[position] > 0,
                members[member].votes.ownerError != .noReplicas
            {
                members[member].votes.ownerError = ownerError
                if largest > max(Self.smallByteCount, 2 * sizes[position]) {
                    members[member].votes.isInDoubt = true
                }
            }
            guard !votes.isTooLarge else {
                members[member].votes.isTooLarge = true
                if entries.count > 1 { members[member].votes.isInDoubt = true }
                continue
            }
            let replies = votes.replies[position]
            var predecessors: [UInt32] = []
            if entries.count > 1, members[member].plan.isWrite {
                members[member].plan.parts[part].keys.visit { key in
                    let user = lastUsers.index(of: key).map { lastUsers[valueAt: $0] }
                    if let user, !predecessors.contains(user) { predecessors.append(user) }
                    guard replies != nil else { return }
                    lastUsers[valueAt: lastUsers.insert(key, 0).index] = UInt32(member)
                }
            }
            // An abort needs only the vote that causes it.
            guard !members[member].votes.isAborted else { continue }
            if let replies {
                members[member].votes.replyByteCount += replies.count
                if members[member].votes.replyByteCount > PartVotes.replyByteLimit {
                    members[member].votes.isTooLarge = true
                } else {
                    members[member].votes.replies[part] = replies
                }
                members[member].votes.predecessors += predecessors
            } else {
                members[member].votes.isAborted = true
                members[member].votes.predecessors = predecessors
            }
        }
    }

    /// The payload of `open`.
    var preparedRanges: [UInt8] {
        var bytes: [UInt8] = []
        for part in parts {
            LoanDecisions.PreparedRange(slots: part.slots, index: part.preparedAt)
                .encode(into: &bytes)
        }
        return bytes
    }

    // MARK: Commits

    /// No further part is sent, and those that were sent need a `commit`.
    mutating func beginEnding() {
        guard !exchange(&isEnding, with: true) else { return }
        uncommitted = parts.prefix(sentCount).map(\.slots)
    }

    /// The next ranges to commit. Each is within one shard, which may have split since it prepared them.
    mutating func takeRanges(by table: SlotTable) -> [ClosedRange<SlotID>] {
        var taken: [ClosedRange<SlotID>] = []
        while committing.count < Self.windowPartCount, var range = uncommitted.popLast() {
            if let last = table.range(of: range.lowerBound)?.last, last < range.upperBound.rawValue
            {
                uncommitted.append(SlotID(last + 1)...range.upperBound)
                range = range.lowerBound...SlotID(last)
            }
            committing.append(range)
            taken.append(range)
        }
        return taken
    }

    mutating func endCommit(of range: ClosedRange<SlotID>, isDone: Bool) {
        guard let index = committing.firstIndex(of: range) else {
            preconditionFailure("the slots \(range) have no commit in flight")
        }
        committing.remove(at: index)
        if !isDone { uncommitted.insert(range, at: 0) }
    }
}
