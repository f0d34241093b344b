import Primitives

/// The requests of `martlet spread`; docs/internals/requests.md has their protocol.
enum SpreadCommands {
    static let rows: [Command] = [
        Command(
            "SPREAD.CHECK slot:integer cursor:integer rules",
            "For `martlet spread`: searches a shard for keys that changing rules would relocate.",
            since: "0.4.0", group: .server, complexity: "O(1)", flags: [.admin, .noScript],
            level: ApplyLevel.spreadRules, does: .server(.long), rights: .readsAll,
            body: .session(.spreadCheck)),
        Command(
            "SPREAD.SET rules", "For `martlet spread`: stores the next version of the rules.",
            since: "0.4.0", group: .server, complexity: "O(1)", flags: [.admin, .noScript],
            level: ApplyLevel.spreadRules, does: .server(.long), body: .session(.spreadSet)),
    ]
}
