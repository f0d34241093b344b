/// The rows of `MULTI` and what belongs to it. How a transaction runs: docs/decisions/0024.
package enum TransactionCommands {
    package static let rows: [Command] = [
        OnceCommand.row,
        Command(
            "MULTI", "Begins a transaction: what follows is queued until `EXEC`.",
            since: "1.2.0", group: .transactions, complexity: "O(1)", flags: flags,
            differs: """
                All keys of a transaction must be in one database and, on the cluster port, in one \
                slot; otherwise queuing fails with `CROSSSLOT`. Server commands such as `INFO` \
                and `CONFIG` run before or after the atomic part.
                """,
            does: .server(.brief), body: .session(.multi)),
        Command(
            "EXEC", "Runs the queued commands as one: all of them or none.",
            since: "1.2.0", group: .transactions, complexity: "Depends on the queued commands.",
            flags: [.noScript, .loading, .stale, .skipSlowlog],
            differs: """
                After `MOVED`, `TRYAGAIN` or `CLUSTERDOWN`, no command was executed. After \
                `-UNCERTAIN`, the transaction was applied either completely or not at all.
                """,
            does: .server(.long), body: .session(.exec)),
        Command(
            "DISCARD", "Drops the queued commands, and forgets the watched keys.",
            since: "2.0.0", group: .transactions, complexity: "O(N) for N queued commands.",
            flags: flags, does: .server(.brief), body: .session(.discard)),
        Command(
            "WATCH key [key ...]",
            "Makes the next `EXEC` do nothing if one of the keys has changed by then.",
            since: "2.2.0", group: .transactions, complexity: "O(1) for each key.", flags: flags,
            keys: "RO",
            differs: """
                Watched keys must be in one database and, on the cluster port, in one slot. \
                Rarely, `EXEC` aborts although no watched key has changed.
                """,
            does: .server(.brief), body: .session(.watch)),
        Command(
            "UNWATCH", "Forgets the watched keys.",
            since: "2.2.0", group: .transactions, complexity: "O(1)", flags: flags,
            does: .server(.brief), body: .session(.unwatch)),
    ]

    private static let flags: CommandFlags = [.noScript, .loading, .stale, .fast, .allowBusy]
}
