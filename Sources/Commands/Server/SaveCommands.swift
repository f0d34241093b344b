import Primitives

/// RDB files and snapshots on request, and stopping the node.
package enum SaveCommands {
    package static let rows: [Command] = [
        Command(
            "SAVE", "Writes this node's RDB file, or takes a snapshot of its replicas.",
            since: "1.0.0", group: .server, complexity: "O(N) for N keys.",
            flags: [.admin, .noScript, .noAsyncLoading, .noMulti],
            featureVersion: FeatureVersion.saves,
            differs: """
                Blocks only its own connection. Writes no RDB file if `CONFIG GET dbfilename` is \
                empty, and only takes snapshots then. A proxy refuses it.
                """,
            does: .server(.long), body: .session(.save)),
        Command(
            "BGSAVE [SCHEDULE@3.2.2]", "Starts a save in the background.",
            since: "1.0.0", group: .server, complexity: "O(1)",
            flags: [.admin, .noScript, .noAsyncLoading], featureVersion: FeatureVersion.saves,
            differs: "See `SAVE`. `SCHEDULE` queues it behind a save in progress.",
            does: .server(.brief), body: .session(.bgsave)),
        Command(
            "BGREWRITEAOF", "Compacts this node's write-ahead log in the background.",
            since: "1.0.0", group: .server, complexity: "O(1)",
            flags: [.admin, .noScript, .noAsyncLoading], featureVersion: FeatureVersion.shutdown,
            differs: """
                Takes a snapshot of each replica, and writes no file that Redis can read; \
                `martlet hand-back` does. A second call is queued. A proxy refuses it.
                """,
            does: .server(.brief), body: .session(.bgrewriteaof)),
        Command(
            "LASTSAVE", "Returns the Unix time of this node's last completed save.",
            since: "1.0.0", group: .server, complexity: "O(1)", flags: [.loading, .stale, .fast],
            tips: "nondeterministic_output", categories: [.admin, .dangerous],
            featureVersion: FeatureVersion.saves,
            differs: """
                Without an RDB file, the time at which that save began. Every successful \
                `BGSAVE` raises it; automatic snapshots don't. Not available in scripts.
                """,
            does: .server(.brief), body: .session(.lastsave)),
        Command(
            "SHUTDOWN [nosave_save: NOSAVE | SAVE] [NOW@7.0.0] [FORCE@7.0.0] [ABORT@7.0.0]",
            "Stops this node.",
            since: "1.0.0", group: .server, complexity: "O(N) for N keys with SAVE, else O(1).",
            flags: [.admin, .noScript, .loading, .stale, .noMulti, .allowBusy],
            featureVersion: FeatureVersion.shutdown,
            differs: """
                Writes the RDB file only with `SAVE`. `NOSAVE` discards no write, `NOW` has no \
                effect, and `ABORT` finds nothing to cancel. A proxy refuses it.
                """,
            does: .server(.long), body: .session(.shutdown)),
    ]
}
