import Keyspace
import Primitives
import ShardState
import Topology

/// Sends one revision of a stream's rule to every shard, and then tells the stream. It repeats that every minute, for shards that were
/// recovered from an outdated replica.
///
/// Invariant: a slot counts as done only once the shard that served it has logged the rule. A later split passes the rule to its child.
struct RuleInstaller {
    enum Request {
        /// ``RuleInstaller/receive(_:from:now:)`` must follow.
        case install(SlotID, in: GroupID)
        /// To the stream. ``RuleInstaller/endConfirmation(hasFailed:now:)`` must follow.
        case confirm(hasGap: Bool)
    }

    private static let allSlots = 0...UInt16(SlotID.count - 1)
    private static let retryMilliseconds = 50

    let rule: RelayedRule
    private var missing = [Self.allSlots]
    private var asked: [GroupID] = []
    private var isConfirming = false
    private var dueAt = Instant.zero
    /// Whether all shards had the rule when this round began.
    private var isRepetition: Bool
    private var hasGap = false

    init(_ rule: RelayedRule, isInstalled: Bool) { (self.rule, isRepetition) = (rule, isInstalled) }

    /// The requests to send now, and when to ask again if no reply comes first.
    mutating func advance(_ table: SlotTable, now: Instant) -> (requests: [Request], dueAt: Instant)
    {
        let later = now.advanced(milliseconds: 1000)
        guard now >= dueAt else { return ([], dueAt) }
        guard !missing.isEmpty else {
            guard asked.isEmpty, !exchange(&isConfirming, with: true) else { return ([], later) }
            return ([.confirm(hasGap: hasGap)], later)
        }
        var requests: [Request] = []
        for range in table.ranges where !asked.contains(range.shard) {
            guard let slots = missing.first(where: { $0.overlaps(range.slots) }) else { continue }
            asked.append(range.shard)
            requests.append(.install(SlotID(max(slots.lowerBound, range.first)), in: range.shard))
        }
        return (requests, later)
    }

    /// Takes a shard's reply; `nil` if the request has failed.
    mutating func receive(_ bytes: [UInt8]?, from group: GroupID, now: Instant) {
        precondition(asked.contains(group), "shard \(group) was not asked")
        asked.removeAll { $0 == group }
        var reader = ByteReader(bytes ?? [])
        guard let isNew = try? reader.read(UInt8.self, "whether the rule is new"),
            let served = try? ServedSlots(reading: &reader)
        else { return dueAt = now.advanced(milliseconds: Self.retryMilliseconds) }
        if isNew != 0, isRepetition { hasGap = true }
        for done in served.ranges.map(\.slots) {
            missing = missing.flatMap { Self.parts(of: $0, outside: done) }
        }
    }

    mutating func endConfirmation(hasFailed: Bool, now: Instant) {
        precondition(isConfirming, "a reply without a confirmation")
        isConfirming = false
        dueAt = now.advanced(
            milliseconds: hasFailed ? Self.retryMilliseconds : EventRelay.probeMilliseconds)
        if !hasFailed { (missing, isRepetition, hasGap) = ([Self.allSlots], true, false) }
    }

    private static func parts(of slots: ClosedRange<UInt16>, outside done: ClosedRange<UInt16>)
        -> [ClosedRange<UInt16>]
    {
        guard slots.overlaps(done) else { return [slots] }
        return (slots.lowerBound < done.lowerBound ? [slots.lowerBound...done.lowerBound - 1] : [])
            + (done.upperBound < slots.upperBound ? [done.upperBound + 1...slots.upperBound] : [])
    }
}
