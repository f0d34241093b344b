import Primitives

/// The requests of `martlet spread`; docs/internals/spread.md has their protocol.
package enum SpreadCommands {
    package static let rows: [Command] = [
        Command(
            "SPREAD.CHECK slot:integer [probe: cursor prefixes]",
            "For `martlet spread`: returns a shard's rules, and the progress of a move; with a cursor, what new rules would match.",
            since: "0.4.0", group: .server, complexity: "O(1)", flags: [.admin, .noScript],
            featureVersion: FeatureVersion.spreadRules, does: .server(.long),
            permissions: .readsAll,
            body: .session(.spreadCheck)),
        Command(
            "SPREAD.SET rules", "For `martlet spread`: stores the next version of the rules.",
            since: "0.4.0", group: .server, complexity: "O(1)", flags: [.admin, .noScript],
            featureVersion: FeatureVersion.spreadRules, does: .server(.long),
            body: .session(.spreadSet)),
    ]
}
