import Commands
import Keyspace
import Primitives

/// The channels on which entries of other nodes have published lately, as a replica knows them. Only used below
/// ``FeatureVersion/loggedMessages``, where there is no ``MessageOutbox``.
///
/// The leader of a term sends the messages of its entries. When its term is over, it says by an entry that it has. If it
/// doesn't, nobody knows: so the next leader has the subscribers of these channels disconnected.
package struct RecentChannels {
    private struct Use {
        var term: Term
        var stamp: Int64
        /// What ``RecentChannels/ledMilliseconds`` was then.
        var ledMilliseconds: Int
    }

    /// By ``TopicKind``, term and channel.
    private var uses = NameTable<Use>()
    /// The channels of requests with so many messages that indexing them would stall the event loop.
    private var unindexed: [(channels: [(kind: TopicKind, channel: [UInt8])], use: Use)] = []
    /// When the term that is being applied began, by the shard's clock and by this node's.
    private var term = (stamp: Int64(0), appliedAt: Instant.zero)
    /// Whether this replica has had to send messages in that term.
    package var hasSent = false
    /// For how long others have led the shard, all terms together, without the beginning of each, in which nothing is doubted.
    private var ledMilliseconds = 0
    private var sweptAt = Instant.zero
    private var sweptCount = 0

    package init() {}

    package var isEmpty: Bool { uses.isEmpty && unindexed.isEmpty }

    package mutating func add(_ messages: [LoggedMessage], term: Term, stamp: Int64) {
        guard messages.count > indexedCount else {
            for message in messages { add(message, term: term, stamp: stamp) }
            return
        }
        var channels: [(kind: TopicKind, channel: [UInt8])] = []
        for message in messages
        where message.kind != channels.last?.kind || message.channel != channels.last?.channel {
            channels.append((message.kind, message.channel))
        }
        let termStamp = self.term.stamp
        unindexed.removeAll { stamp - max($0.use.stamp, termStamp) > Int64(keptMilliseconds) }
        unindexed.append(
            (channels, Use(term: term, stamp: stamp, ledMilliseconds: ledMilliseconds)))
    }

    package mutating func add(_ message: LoggedMessage, term: Term, stamp: Int64) {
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

    package mutating func beginTerm(stamp: Int64, now: Instant) {
        (term, hasSent) = ((stamp, now), false)
    }

    /// All messages of a term are sent.
    package mutating func forget(_ term: Term) {
        uses.removeAll { $0.value.term == term }
        unindexed.removeAll { $0.use.term == term }
    }

    /// Hands out the channels whose messages may be lost, and their terms, once the leader before has had time to say that none is. Called
    /// while this replica leads.
    package mutating func takeDoubtful(now: Instant) -> (
        channels: [(kind: TopicKind, channel: [UInt8])], terms: [Term]
    )? {
        guard !isEmpty, now.milliseconds(since: term.appliedAt) >= awaitedMilliseconds else {
            return nil
        }
        defer { (uses, unindexed) = (NameTable(), []) }
        var terms: [Term] = []
        for item in uses.items where !terms.contains(item.value.term) {
            terms.append(item.value.term)
        }
        var channels = uses.items.map {
            (kind: TopicKind(rawValue: $0.name[0]) ?? .channel, channel: Array($0.name[9...]))
        }
        for (more, use) in unindexed {
            channels += more
            if !terms.contains(use.term) { terms.append(use.term) }
        }
        return (channels, terms)
    }

    /// Forgets what leaders have had time for. Called often while this replica follows and has channels.
    package mutating func sweep(hasLeader: Bool, now: Instant) {
        guard now.milliseconds(since: sweptAt) >= sweepMilliseconds else { return }
        sweptAt = now
        guard hasLeader,
            now.milliseconds(since: term.appliedAt) >= awaitedMilliseconds + sweepMilliseconds
        else { return }
        ledMilliseconds += sweepMilliseconds
        let oldest = ledMilliseconds - keptMilliseconds
        uses.removeAll { $0.value.ledMilliseconds < oldest }
        unindexed.removeAll { $0.use.ledMilliseconds < oldest }
        sweptCount = uses.count
    }
}

private let indexedCount = 1000
private let sweepMilliseconds = 500
/// Longer than a sender waits for a channel's owner.
private let keptMilliseconds = 7000
/// How long a new leader waits for the word of the one before.
private let awaitedMilliseconds = 1000
