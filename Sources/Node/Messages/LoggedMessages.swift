import Commands
import Primitives

/// A message that a transaction or a script has published.
struct LoggedMessage: Sendable {
    let kind: TopicKind
    let channel: [UInt8]
    let text: [UInt8]
}

/// The channels on which entries of other nodes have published lately, as a replica knows them.
///
/// The node that has proposed an entry sends its messages. If that node is lost, nobody knows whether it has: so the shard's
/// next leader has the subscribers of these channels disconnected.
struct RecentChannels {
    private struct Use {
        /// The node that is to send the message; `nil` where that isn't known.
        var sender: NodeID?
        var stamp: Int64
        var appliedAt: Instant
    }

    /// By ``TopicKind``, sender and channel: an earlier sender may be the one that is lost.
    private var uses = NameTable<Use>()
    /// Who leads in the term that is being applied.
    private var sender: NodeID?
    /// When that term began, by the shard's clock.
    private var termStamp: Int64 = 0
    /// When the shard was last seen to have no leader.
    private var leaderlessAt = Instant.zero
    private var sweptAt = Instant.zero
    private var sweptCount = 0

    var isEmpty: Bool { uses.isEmpty }

    mutating func add(_ message: LoggedMessage, stamp: Int64, now: Instant) {
        var name = [message.kind.rawValue]
        name.append(littleEndian: sender?.rawValue ?? 0)
        name += message.channel
        let use = Use(sender: sender, stamp: stamp, appliedAt: now)
        uses[valueAt: uses.insert(name.span, use).index] = use
        // A long log is applied at once after a start.
        guard uses.count > 2 * sweptCount + 1000 else { return }
        let recent = self
        uses.removeAll { recent.isOld($0.value, stamp: stamp) }
        sweptCount = uses.count
    }

    mutating func beginTerm(of leader: NodeID?, stamp: Int64, now: Instant) {
        (sender, termStamp, leaderlessAt, sweptAt) = (leader, stamp, now, .zero)
    }

    /// Forgets what a leader has had time for, and hands out the channels whose messages may be lost.
    ///
    /// - Parameters:
    ///   - hasLeader: Whether a leader is known.
    ///   - stamp: That of the last applied entry.
    ///   - now: The time.
    ///   - isLost: Whether a node may have failed since a time. `nil` unless this replica leads.
    /// - Returns: The channels; none unless this replica leads.
    mutating func sweep(
        hasLeader: Bool, stamp: Int64, now: Instant, isLost: ((NodeID, Instant) -> Bool)?
    ) -> [(kind: TopicKind, channel: [UInt8])] {
        if !hasLeader { leaderlessAt = now }
        guard now.milliseconds(since: sweptAt) >= (isLost == nil ? 1000 : 200) else { return [] }
        sweptAt = now
        var doubted: [(kind: TopicKind, channel: [UInt8])] = []
        let recent = self
        uses.removeAll { item in
            let use = item.value
            if let isLost, use.sender.map({ isLost($0, use.appliedAt) }) ?? true {
                doubted.append(
                    (TopicKind(rawValue: item.name[0]) ?? .channel, Array(item.name[9...])))
                return true
            }
            return recent.isOld(use, stamp: stamp)
                || now.milliseconds(since: max(use.appliedAt, recent.leaderlessAt))
                    > keptMilliseconds
        }
        sweptCount = uses.count
        return doubted
    }

    private func isOld(_ use: Use, stamp: Int64) -> Bool {
        stamp - max(use.stamp, termStamp) > Int64(keptMilliseconds)
    }
}

/// Longer than a sender waits for a channel's home.
private let keptMilliseconds = 7000
