/// What a client can listen to. The numbers go over the wire: append only.
package enum TopicKind: UInt8, CaseIterable, Sendable {
    case channel = 0
    /// Of `SSUBSCRIBE`. Such a channel has nothing to do with another of its name.
    case shardChannel = 1
    /// All channels whose names match.
    case pattern = 2
    /// All keys that begin with it, for `CLIENT TRACKING … BCAST`.
    case prefix = 3
}

/// A command that the owner of a channel does: the leader of the shard that owns it.
package enum MessageCommand: Sendable {
    case publish
    case publishSharded
    /// Tells that a message may be lost: the channel's subscribers are disconnected.
    case doubt
    case doubtSharded
    /// Tells the replicas of a shard that all messages of a term's entries are sent.
    case termSent
    /// Publishes the messages of other shards' transactions and scripts, except those that it has published before.
    case relay
    /// A shard's part of `PUBSUB`; see ``Census``.
    case count

    /// Which kind of channel the first argument names.
    package var kind: TopicKind {
        self == .publishSharded || self == .doubtSharded ? .shardChannel : .channel
    }

    /// Whether a client may ask for it.
    package var isPublishing: Bool { self == .publish || self == .publishSharded }
}
