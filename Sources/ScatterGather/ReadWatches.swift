import Commands
import Primitives
import RESP
import Sessions
import ShardState
import Topology

/// Watches the spread keys that a command reads in many rounds, as a client's `WATCH` does, and finally checks them.
///
/// Invariant: if every key is watched before it is read, and no check fails, all values were current when the last read was answered.
struct ReadWatches {
    /// Keys of one shard.
    private struct Group {
        let slot: SlotID
        var keys: [[UInt8]] = []
    }

    private static let checkKeyCount = 4096

    /// Of the round in flight.
    private var asked: [Group] = []
    /// An `EXEC` without commands for each answered group.
    private var checks: [(slot: SlotID, keyCount: Int, request: [UInt8])] = []

    /// The round that watches the keys. With `isEachAlone`, a key that can't be watched spoils no other.
    mutating func round(
        watching keys: [[UInt8]], isEachAlone: Bool, _ cluster: borrowing ClusterView
    )
        -> ScatterPlan
    {
        var groups = SortedMap<Int, Group>()
        for (position, key) in keys.enumerated() {
            let slot = cluster.spreadRules.slot(of: key.span)
            let shard = cluster.metadata.shard(of: slot) ?? .metadata
            let number = isEachAlone ? position : Int(shard.rawValue)
            groups[number, default: Group(slot: slot)].keys.append(key)
        }
        asked = groups.values
        var round = ScatterPlan([], .concatenation)
        for group in asked { round.add(watching: group.keys, at: Self.location(of: group.slot)) }
        return round.reusingCarrier()
    }

    /// Takes the replies to that round. Returns the keys of the groups that have the name of a sharded stream, and are not watched.
    mutating func receive(_ replies: some Sequence<Reply>) throws(CommandError) -> [[[UInt8]]] {
        var refused: [[[UInt8]]] = []
        for (group, reply) in zip(exchange(&asked, with: []), replies) {
            if case .error(let text) = reply {
                guard CommandError(text).isOfShardedStream else { throw CommandError(text) }
                refused.append(group.keys)
            }
            guard case .bulk(let answer) = reply else { continue }
            var request: [UInt8] = []
            request.append(.read, slot: group.slot, watchedCount: group.keys.count, queuedCount: 0)
            request.append(watched: group.keys, answer: answer.span)
            checks.append((group.slot, group.keys.count, request))
        }
        return refused
    }

    /// The next round of checks; `nil` after the last.
    mutating func nextChecks() -> ScatterPlan? {
        var (round, keyCount) = (ScatterPlan([], .concatenation), 0)
        while keyCount < Self.checkKeyCount, let check = checks.popLast() {
            round.add(encoded: check.request, at: Self.location(of: check.slot))
            keyCount += check.keyCount
        }
        return keyCount > 0 ? round.reusingCarrier() : nil
    }

    /// Whether the replies to a round of checks say that no key has changed.
    static func areUnchanged(_ replies: SubrequestReplies) throws(CommandError) -> Bool {
        if let error = replies.errors.first { throw CommandError(error) }
        return ReplyMerger.decode(replies.output).allSatisfy { $0.elements != nil }
    }

    private static func location(of slot: SlotID) -> KeyLocation {
        KeyLocation(slot: slot, database: SpreadRules.database)
    }
}
