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
/// The leader of a term sends the messages of its entries. When its term is over, it says by an entry that it has. If it
/// doesn't, nobody knows: so the next leader has the subscribers of these channels disconnected.
struct RecentChannels {
    private struct Use {
        var term: Term
        var stamp: Int64
        var appliedAt: Instant
    }

    /// By ``TopicKind``, term and channel.
    private var uses = NameTable<Use>()
    /// When the term that is being applied began, by the shard's clock and by this node's.
    private var term = (stamp: Int64(0), appliedAt: Instant.zero)
    /// Whether this replica has had to send messages in that term.
    var hasSent = false
    /// When the shard was last seen to have no leader.
    private var leaderlessAt = Instant.zero
    private var sweptAt = Instant.zero
    private var sweptCount = 0

    var isEmpty: Bool { uses.isEmpty }

    mutating func add(_ message: LoggedMessage, term: Term, stamp: Int64, now: Instant) {
        var name = [message.kind.rawValue]
        name.append(littleEndian: term.rawValue)
        name += message.channel
        let use = Use(term: term, stamp: stamp, appliedAt: now)
        uses[valueAt: uses.insert(name.span, use).index] = use
        // A long log is applied at once after a start.
        guard uses.count > 2 * sweptCount + 1000 else { return }
        let recent = self
        uses.removeAll { recent.isOld($0.value, stamp: stamp) }
        sweptCount = uses.count
    }

    mutating func beginTerm(stamp: Int64, now: Instant) {
        (term, leaderlessAt, hasSent) = ((stamp, now), now, false)
    }

    /// All messages of a term are sent.
    mutating func forget(_ term: Term) { uses.removeAll { $0.value.term == term } }

    /// Hands out the channels whose messages may be lost, and their terms, once the leader before has had time to say that none is. Called
    /// while this replica leads.
    mutating func takeDoubtful(now: Instant) -> (
        channels: [(kind: TopicKind, channel: [UInt8])], terms: [Term]
    )? {
        guard !isEmpty, now.milliseconds(since: term.appliedAt) >= awaitedMilliseconds else {
            return nil
        }
        defer { uses = NameTable() }
        var terms: [Term] = []
        for item in uses.items where !terms.contains(item.value.term) {
            terms.append(item.value.term)
        }
        return (
            uses.items.map { (TopicKind(rawValue: $0.name[0]) ?? .channel, Array($0.name[9...])) },
            terms
        )
    }

    /// Forgets what a leader has had time for; `stamp` is that of the last applied entry. Called while this replica follows.
    mutating func sweep(hasLeader: Bool, stamp: Int64, now: Instant) {
        if !hasLeader { leaderlessAt = now }
        guard now.milliseconds(since: sweptAt) >= 1000 else { return }
        sweptAt = now
        let recent = self
        uses.removeAll { item in
            let since = max(item.value.appliedAt, recent.leaderlessAt)
            return recent.isOld(item.value, stamp: stamp)
                || now.milliseconds(since: since) > keptMilliseconds
        }
        sweptCount = uses.count
    }

    private func isOld(_ use: Use, stamp: Int64) -> Bool {
        stamp - max(use.stamp, term.stamp) > Int64(keptMilliseconds)
    }
}

/// Longer than a sender waits for a channel's home.
private let keptMilliseconds = 7000
/// How long a new leader waits for the word of the one before.
private let awaitedMilliseconds = 1000
