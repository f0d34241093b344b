import Primitives

/// The rows of `ACL`.
package enum UserCommands {
    private static let everywhere = """
        The change is cluster-wide and persists across restarts. The reply waits up to a second \
        for all nodes to apply it.
        """

    package static let rows: [Command] = [
        Command(
            "ACL", "Commands about users and their rights.", since: "6.0.0", group: .server,
            complexity: "Depends on the subcommand.", flags: [], arity: -2,
            featureVersion: FeatureVersion.users,
            does: .server(.long), body: .session(.acl),
            subcommands: [
                row(
                    "CAT [categoryname]", "Lists the categories, or the commands of one.",
                    flags: [],
                    differs: "Adds the categories `lock`, `rate`, `cache` and `once`."),
                row(
                    "DELUSER username [username ...]",
                    "Removes users, and closes their connections.",
                    differs: everywhere, traits: [.deletesUsers]),
                row(
                    "DRYRUN username command [arg [arg ...]]",
                    "Answers whether a user may send a request.", since: "7.0.0"),
                row("GENPASS [bits:integer]", "Answers a random password.", flags: []),
                row("GETUSER username", "Describes a user.", differs: givenOrder),
                .help(of: "ACL", since: "6.0.0"),
                row("LIST", "Describes all users, a line each.", differs: givenOrder),
                row(
                    "LOAD", "Is refused: the cluster keeps its users, and no file does.",
                    differs: "Always returns an error."),
                row(
                    "LOG [operation: count:integer | RESET]",
                    "Returns recent denials and failed logins.",
                    differs: """
                        The standalone port merges the logs of all reachable nodes and proxies. Denials inside a script are logged on the shard's leader, without \
                        `client-info`.
                        """),
                row(
                    "SAVE", "Answers OK: every change is on disk already.",
                    differs:
                        "Writes no file. Refused while directives declare users, which a restart would restore."
                ),
                row(
                    "SETUSER username [rule [rule ...]]", "Makes or changes a user.",
                    differs: everywhere),
                row("USERS", "Lists the names of all users."),
                row("WHOAMI", "Answers who the connection is.", flags: []),
            ])
    ]

    private static let givenOrder =
        "Command rules are listed in the order in which they were given."

    private static func row(
        _ line: String, _ summary: String, since: String = "6.0.0", flags: CommandFlags = .admin,
        differs: String? = nil, traits: [CommandTrait] = []
    ) -> Command {
        Command(
            "ACL " + line, summary, since: since, group: .server,
            complexity: "O(N) for N bytes of rules, or of the reply.",
            flags: flags.union([.noScript, .loading, .stale]), featureVersion: FeatureVersion.users,
            differs: differs, does: .server(.long), traits: traits, body: .session(.acl))
    }
}
