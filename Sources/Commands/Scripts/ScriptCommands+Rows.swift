import Primitives

/// The rows of `EVAL`, `FCALL`, `SCRIPT` and `FUNCTION`.
package enum ScriptCommands {
    package static let rows: [Command] = [
        run(
            "EVAL script", .text, "Runs a Lua script, with no other command in between.",
            since: "2.6.0",
            differs: limit),
        run("EVALSHA sha1", .id, "Runs a script that is loaded.", since: "2.6.0"),
        run("EVAL_RO script", .text, "Runs a Lua script that only reads.", isRead: true),
        run("EVALSHA_RO sha1", .id, "Runs a script that is loaded and only reads.", isRead: true),
        run(
            "FCALL function", .function, "Runs a function of a library.",
            differs: limit + " A library's local variables are reinitialized on each call."),
        run(
            "FCALL_RO function", .function, "Runs a function that has the flag no-writes.",
            isRead: true),
        .container(
            "SCRIPT", "Commands about the scripts that are kept.", since: "2.6.0",
            group: .scripting, body: .scripts,
            [
                subcommand(
                    "SCRIPT EXISTS sha1 [sha1 ...]", .findScripts,
                    "Answers which scripts EVALSHA would find.",
                    since: "2.6.0",
                    tips: "request_policy:all_shards response_policy:agg_logical_and",
                    differs: "May return 0 for a script that was sent to another node with `EVAL`."),
                subcommand(
                    "SCRIPT FLUSH [sync: ASYNC | SYNC]@6.2.0", .flushScripts,
                    "Removes all scripts.",
                    since: "2.6.0", tips: allNodes, traits: [.clusterWide]),
                .help(of: "SCRIPT", since: "5.0.0", .scripting),
                subcommand(
                    "SCRIPT KILL", .killScript, kill, since: "2.6.0", flags: .allowBusy,
                    tips: oneShard,
                    differs: unkillable),
                subcommand(
                    "SCRIPT LOAD script", .loadScript, "Keeps a script, and answers its SHA-1.",
                    since: "2.6.0",
                    flags: .stale, tips: allNodes,
                    differs: """
                        The script is replicated to all nodes, persists across restarts, and is \
                        included in backups.
                        """),
            ]),
        .container(
            "FUNCTION", "Commands about libraries of functions.", since: "7.0.0", group: .scripting,
            body: .scripts,
            [
                subcommand(
                    "FUNCTION DELETE library-name", .changeFunctions, "Removes a library.",
                    flags: .write,
                    tips: allShards),
                subcommand(
                    "FUNCTION DUMP", .readFunctions, "Answers all libraries, for FUNCTION RESTORE."),
                subcommand(
                    "FUNCTION FLUSH [async: ASYNC | SYNC]", .flushFunctions,
                    "Removes all libraries.", flags: .write,
                    tips: allShards, featureVersion: FeatureVersion.first),
                .help(of: "FUNCTION", since: "7.0.0", .scripting),
                subcommand(
                    "FUNCTION KILL", .killFunction, kill, flags: .allowBusy, tips: oneShard,
                    differs: unkillable),
                subcommand(
                    "FUNCTION LIST [LIBRARYNAME library-name-pattern] [WITHCODE]", .readFunctions,
                    "Describes libraries and their functions.",
                    tips: "nondeterministic_output_order", featureVersion: FeatureVersion.first),
                subcommand(
                    "FUNCTION LOAD [REPLACE] function-code", .changeFunctions,
                    "Adds a library, and answers its name.",
                    flags: [.write, .denyOOM], tips: allShards,
                    differs: "Loading a library on one node loads it cluster-wide."),
                subcommand(
                    "FUNCTION RESTORE serialized-value [policy: FLUSH | APPEND | REPLACE]",
                    .changeFunctions,
                    "Adds the libraries that FUNCTION DUMP has answered.",
                    flags: [.write, .denyOOM], tips: allShards),
                subcommand(
                    "FUNCTION STATS", .countFunctions, "Counts libraries and functions.",
                    flags: .allowBusy,
                    tips:
                        "nondeterministic_output request_policy:all_shards response_policy:special"
                ),
            ]),
    ]

    private static let limit = """
        A script that reaches `script-work-limit` or its memory limit is aborted and rolled back.
        """
    private static let kill = "Stops running read-only scripts."
    private static let unkillable =
        "A script that is allowed to write is `UNKILLABLE` even before its first write, since all replicas run it."
    private static let allNodes = "request_policy:all_nodes response_policy:all_succeeded"
    private static let allShards = "request_policy:all_shards response_policy:all_succeeded"
    private static let oneShard = "request_policy:all_shards response_policy:one_succeeded"

    private static func run(
        _ beginning: String, _ form: ScriptCommand.Form, _ summary: String, since: String = "7.0.0",
        isRead: Bool = false, differs: String? = nil
    ) -> Command {
        let flags: CommandFlags = [.noScript, .stale, .skipMonitor, .noMandatoryKeys, .movableKeys]
        return Command(
            beginning + " numkeys [key [key ...]] [arg [arg ...]]", summary, since: since,
            group: .scripting, complexity: "Depends on the script.",
            flags: flags.union(isRead ? .readonly : []),
            keys: isRead ? "RO access" : "RW access update", featureVersion: FeatureVersion.scripts,
            differs: differs,
            does: isRead
                ? .read(.long, .anyKeys, .leader, misses: .none) : .write(.long, .anyKeys, .none),
            body: .script(.run(form)))
    }

    private static func subcommand(
        _ line: String, _ operation: StorePlan.Operation, _ summary: String,
        since: String = "7.0.0", flags: CommandFlags = [], tips: String = "",
        featureVersion: UInt16 = FeatureVersion.scripts, differs: String? = nil,
        traits: [CommandTrait] = []
    ) -> Command {
        Command(
            line, summary, since: since, group: .scripting,
            complexity: "O(N) for N bytes of scripts.", flags: flags.union(.noScript), tips: tips,
            featureVersion: featureVersion, differs: differs, does: .server(.long), traits: traits,
            store: operation,
            body: .session(.scripts))
    }
}
