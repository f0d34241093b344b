/// `CLUSTER`: the nodes, the slots and who serves them.
enum ClusterCommands {
    static let cluster = Command.container(
        "CLUSTER", "Commands about the cluster.",
        since: "3.0.0", group: .cluster, body: .cluster,
        [
            Command(
                "CLUSTER SLOTS", "Answers which node serves which slots.",
                since: "3.0.0", group: .cluster, complexity: "O(N) for N nodes.", flags: [.stale],
                tips: "nondeterministic_output", deprecatedSince: "7.0.0",
                replacedBy: "`CLUSTER SHARDS`",
                differs: """
                    Waits up to 1 s for an election, then names the last known leader. For \
                    replicas, see `READONLY`. Ranges of different shards are never merged.
                    """,
                does: .server(.long), body: .session(.cluster)),
            Command(
                "CLUSTER SHARDS", "Answers which nodes serve which slots, with their state.",
                since: "7.0.0", group: .cluster, complexity: "O(N) for N nodes.", flags: [.stale],
                tips: "nondeterministic_output",
                differs: """
                    Lists each shard's current or last known leader. For replicas, see `READONLY`. \
                    `replication-offset` is 0.
                    """,
                does: .server(.long), body: .session(.cluster)),
            Command(
                "CLUSTER NODES", "Describes the nodes, a line each.",
                since: "3.0.0", group: .cluster, complexity: "O(N) for N nodes.", flags: [.stale],
                tips: "nondeterministic_output",
                differs: """
                    Every node is a `master`, except after `READONLY` in a single-shard cluster. \
                    The port after `@` is the peer port, and the epoch \
                    is the cluster metadata epoch.
                    """,
                does: .server(.long), body: .session(.cluster)),
            Command(
                "CLUSTER INFO", "Describes the cluster.",
                since: "3.0.0", group: .cluster, complexity: "O(1)", flags: [.stale],
                tips: "nondeterministic_output",
                differs: """
                    `cluster_state` is `fail` while a shard has no leader. Message counters are 0, \
                    and both epochs rise with each election and each change of the cluster metadata.
                    """,
                does: .server(.brief), body: .session(.cluster)),
            Command(
                "CLUSTER MYID", "Answers this node's id.",
                since: "3.0.0", group: .cluster, complexity: "O(1)", flags: [.stale],
                does: .server(.brief), body: .session(.cluster)),
            Command(
                "CLUSTER KEYSLOT key:string", "Answers the slot of a key.",
                since: "3.0.0", group: .cluster, complexity: "O(N) for a key of N bytes.",
                flags: [.stale], does: .server(.long), body: .session(.cluster)),
            Command(
                "CLUSTER COUNTKEYSINSLOT slot:integer",
                "Counts the keys that this node has in a slot.",
                since: "3.0.0", group: .cluster, complexity: "O(1)", flags: [.stale],
                differs: """
                    A follower of the slot's shard reads its local replica, which may be stale.
                    """,
                does: .server(.brief), body: .session(.cluster)),
            Command(
                "CLUSTER GETKEYSINSLOT slot:integer count",
                "Answers keys that this node has in a slot.",
                since: "3.0.0", group: .cluster, complexity: "O(N) for N keys.", flags: [.stale],
                tips: "nondeterministic_output",
                differs: """
                    A follower of the slot's shard reads its local replica, which may be stale.
                    """,
                does: .server(.long), body: .session(.cluster)),
            Command(
                "CLUSTER LINKS", "Answers the links to other nodes that are up.",
                since: "7.0.0", group: .cluster, complexity: "O(N) for N nodes.", flags: [.stale],
                tips: "nondeterministic_output",
                differs: "Lists only some of the connections between nodes. Buffer sizes are 0.",
                does: .server(.long), body: .session(.cluster)),
            Command(
                "CLUSTER REPLICAS node-id", "Lists the replicas of a master.",
                since: "5.0.0", group: .cluster, complexity: "O(N) for N nodes.",
                flags: [.admin, .stale], tips: "nondeterministic_output",
                differs: "Empty, except after `READONLY` in a single-shard cluster.",
                does: .server(.long), body: .session(.cluster)),
            Command(
                "CLUSTER SLAVES node-id", "Lists the replicas of a master.",
                since: "3.0.0", group: .cluster, complexity: "O(N) for N nodes.",
                flags: [.admin, .stale], tips: "nondeterministic_output", deprecatedSince: "5.0.0",
                replacedBy: "`CLUSTER REPLICAS`",
                differs: "Empty, except after `READONLY` in a single-shard cluster.",
                does: .server(.long), body: .session(.cluster)),
            Command(
                "CLUSTER MYSHARDID",
                "Answers the ID of this node's shard.",
                since: "7.2.0", group: .cluster, complexity: "O(1)", flags: [.stale],
                differs: "Returns the node ID, or that of its master in `CLUSTER NODES`.",
                does: .server(.brief), body: .session(.cluster)),
            .help(of: "CLUSTER", .cluster, body: .cluster),
        ])
}
