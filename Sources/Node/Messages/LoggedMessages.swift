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
        /// What ``RecentChannels/ledMilliseconds`` was then.
        var ledMilliseconds: Int
    }

    /// By ``TopicKind``, term and channel.
    private var uses = NameTable<Use>()
    /// When the term that is being applied began, by the shard's clock and by this node's.
    private var term = (stamp: Int64(0), appliedAt: Instant.zero)
    /// Whether this replica has had to send messages in that term.
    var hasSent = false
    /// For how long others have led the shard, all terms together, without the beginning of each, in which nothing is doubted.
    private var ledMilliseconds = 0
    private var sweptAt = Instant.zero
    private var sweptCount = 0

    var isEmpty: Bool { uses.isEmpty }

    mutating func add(_ message: LoggedMessage, term: Term, stamp: Int64) {
        var name = [message.kind.rawValue]
        name.append(littleEndian: term.rawValue)
        name += message.channel
        let use = Use(term: term, stamp: stamp, ledMilliseconds: ledMilliseconds)
        uses[valueAt: uses.insert(name.span, use).index] = use
        // A long log is applied at once after a start.
        guard uses.count > 2 * sweptCount + 1000 else { return }
        let termStamp = self.term.stamp
        uses.removeAll { stamp - max($0.value.stamp, termStamp) > Int64(keptMilliseconds) }
        sweptCount = uses.count
    }

    mutating func beginTerm(stamp: Int64, now: Instant) {
        (term, hasSent) = ((stamp, now), false)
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

    /// Forgets what leaders have had time for. Called often while this replica follows and has channels.
    mutating func sweep(hasLeader: Bool, now: Instant) {
        guard now.milliseconds(since: sweptAt) >= sweepMilliseconds else { return }
        sweptAt = now
        guard hasLeader,
            now.milliseconds(since: term.appliedAt) >= awaitedMilliseconds + sweepMilliseconds
        else { return }
        ledMilliseconds += sweepMilliseconds
        let oldest = ledMilliseconds - keptMilliseconds
        uses.removeAll { $0.value.ledMilliseconds < oldest }
        sweptCount = uses.count
    }
}

private let sweepMilliseconds = 500
/// Longer than a sender waits for a channel's home.
private let keptMilliseconds = 7000
/// How long a new leader waits for the word of the one before.
private let awaitedMilliseconds = 1000
