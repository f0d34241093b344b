import Primitives

/// The rows of pub/sub (Redis: "Pub/Sub"), and what nodes ask each other for it.
package enum MessageCommands {
    package static let rows: [Command] = [
        row(
            "PUBLISH channel message", "Sends a message to the subscribers of a channel.",
            complexity: "O(N+M) for N subscribers, and M patterns that begin like the channel.",
            flags: .fast,
            differs: "Counts subscribers on all nodes and both ports. " + inTransactions,
            .brief, permissions: .publishes, .message(.publish)),
        row(
            "SPUBLISH shardchannel:key message",
            "Sends a message to the subscribers of a sharded channel.", since: "7.0.0",
            complexity: "O(N) for N subscribers.", flags: .fast, keys: "not_key",
            differs: inTransactions, .brief, permissions: .publishes, .message(.publishSharded)),
        subscription(
            "SUBSCRIBE channel [channel ...]", "Listens to channels.", permissions: .subscribes,
            .subscribe),
        subscription(
            "UNSUBSCRIBE [channel [channel ...]]", "Stops listening to channels, or to all.",
            .unsubscribe),
        subscription(
            "PSUBSCRIBE pattern [pattern ...]", "Listens to the channels that match patterns.",
            permissions: .subscribesToPatterns, .psubscribe),
        subscription(
            "PUNSUBSCRIBE [pattern [pattern ...]]", "Stops listening to patterns, or to all.",
            .punsubscribe),
        subscription(
            "SSUBSCRIBE shardchannel:key [shardchannel ...]", "Listens to sharded channels.",
            since: "7.0.0", keys: "not_key", permissions: .subscribes, .ssubscribe),
        subscription(
            "SUNSUBSCRIBE [shardchannel:key [shardchannel ...]]",
            "Stops listening to sharded channels, or to all.", since: "7.0.0", keys: "not_key",
            .sunsubscribe),
        .container(
            "PUBSUB", "Commands about subscriptions.", since: "2.8.0", group: .pubsub,
            body: .pubsub,
            [
                census("CHANNELS [pattern]", "Lists the channels that have subscribers."),
                .help(of: "PUBSUB", since: "6.2.0", .pubsub),
                census("NUMPAT", "Counts the different patterns that have subscribers."),
                census("NUMSUB [channel [channel ...]]", "Counts the subscribers of channels."),
                census(
                    "SHARDCHANNELS [pattern]", "Lists the sharded channels that have subscribers.",
                    since: "7.0.0"),
                census(
                    "SHARDNUMSUB [shardchannel [shardchannel ...]]",
                    "Counts the subscribers of sharded channels.", since: "7.0.0"),
            ]),
        Command(
            "MONITOR", "Shows each command that a client sends.", since: "1.0.0", group: .server,
            complexity: "O(1)", flags: [.admin, .noScript, .loading, .stale],
            featureVersion: FeatureVersion.messages,
            differs: """
                On the standalone port it shows the clients of all reachable nodes and proxies; lines \
                from other ones arrive about 0.1 s later. On the cluster port it shows this node's clients. Commands in a \
                transaction appear when queued. Commands that scripts call appear only if this node runs the script: \
                the leader for a read-only script, else all replicas. Calls beyond 4 MiB at a time are only counted.
                """,
            does: .server(.brief), body: .session(.monitor)),
    ]

    /// Clients can't send these: they are in no command table.
    package static let nodeRows: [Command] = [
        row("PUBLISH-DOUBT key", "", keys: "not_key", .long, .message(.doubt)),
        row("SPUBLISH-DOUBT key", "", keys: "not_key", .long, .message(.doubtSharded)),
        row("PUBLISH-SENT term:integer", "", .long, .message(.termSent)),
        Command(
            "PUBLISH-RELAY messages", "", since: "2.0.0", group: .pubsub, complexity: "O(N)",
            flags: [.pubsub, .loading, .stale], featureVersion: FeatureVersion.loggedMessages,
            does: .server(.long), body: .message(.relay)),
        row(
            "\(Census.requestName) subcommand [argument [argument ...]]", "", flags: .readonly,
            .long, .message(.count)),
    ]

    /// The request that has a channel's owner send a message.
    package static func request(
        publishing text: [UInt8], to channel: [UInt8], _ kind: TopicKind
    ) -> [[UInt8]] {
        [Array((kind == .channel ? "PUBLISH" : "SPUBLISH").utf8), channel, text]
    }

    /// The request that has a channel's owner disconnect its subscribers.
    package static func request(doubting channel: [UInt8], _ kind: TopicKind) -> [[UInt8]] {
        [Array((kind == .channel ? "PUBLISH-DOUBT" : "SPUBLISH-DOUBT").utf8), channel]
    }

    /// The request that tells a shard that all messages of a term's entries are sent.
    package static func request(ending term: Term) -> [[UInt8]] {
        [Array("PUBLISH-SENT".utf8), Array("\(term)".utf8)]
    }

    /// The request that passes encoded messages of other shards to their channels' owner.
    package static func request(relaying messages: [UInt8]) -> [[UInt8]] {
        [Array("PUBLISH-RELAY".utf8), messages]
    }

    private static let inTransactions = """
        In a transaction or script the message is published after the commit.
        """

    private static func row(
        _ line: String, _ summary: String, since: String = "2.0.0",
        complexity: String = "O(N) for N names.", flags: CommandFlags = [], keys: String = "",
        differs: String? = nil, _ duration: CommandBehavior.Duration,
        permissions: CommandNeeds.Peculiarity = .none, _ body: Command.Body
    ) -> Command {
        Command(
            line, summary, since: since, group: .pubsub, complexity: complexity,
            flags: flags.union([.pubsub, .loading, .stale]), keys: keys,
            differs: differs, does: .server(duration), permissions: permissions, body: body)
    }

    private static func subscription(
        _ line: String, _ summary: String, since: String = "2.0.0", keys: String = "",
        permissions: CommandNeeds.Peculiarity = .none, _ command: SessionCommand
    ) -> Command {
        row(
            line, summary, since: since, flags: .noScript, keys: keys,
            differs: "Not allowed in a transaction.", .long, permissions: permissions,
            .session(command))
    }

    private static func census(_ line: String, _ summary: String, since: String = "2.8.0")
        -> Command
    {
        row(
            "PUBSUB " + line, summary, since: since,
            differs: """
                Covers the whole cluster on the standalone port, and only this node on the cluster \
                port. In a script, which must not be read-only, it covers the cluster.
                """, .long, .session(.pubsub))
    }
}
