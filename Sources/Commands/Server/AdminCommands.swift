import Primitives

/// The rows of the commands that operate a node or the cluster (Redis: "Server management").
package enum AdminCommands {
    private static let special =
        "nondeterministic_output request_policy:all_nodes response_policy:special"
    private static let events =
        "The events are `command`, `fast-command`, `commit`, `disk-sync` and `turn`: docs/reference/info.md."

    package static let rows: [Command] = [
        .container(
            "CONFIG", "Commands about parameters.",
            since: "2.0.0", group: .server, body: .config,
            [
                Command(
                    "CONFIG GET <parameter> ...", "Answers the values of parameters.",
                    since: "2.0.0", group: .server, complexity: "O(N) for N parameters.",
                    flags: [.admin, .noScript, .loading, .stale],
                    differs: """
                        Supports the parameters listed in docs/reference/configuration.md and \
                        docs/reference/parameters.md.
                        """,
                    does: .server(.long), body: .session(.config)),
                Command(
                    "CONFIG SET parameter value [parameter value ...]",
                    "Sets parameters for the whole cluster.",
                    since: "2.0.0", group: .server, complexity: "O(N) for N parameters.",
                    flags: [.admin, .noScript, .loading, .stale],
                    tips: "request_policy:all_nodes response_policy:all_succeeded",
                    differs: """
                        Changes are cluster-wide and persist across restarts. \
                        docs/reference/configuration.md lists the parameters that have an effect.
                        """,
                    does: .server(.long), body: .session(.config)),
                Command(
                    "CONFIG RESETSTAT", "Resets the counters of `INFO`.",
                    since: "2.0.0", group: .server, complexity: "O(1)",
                    flags: [.admin, .noScript, .loading, .stale], does: .server(.brief),
                    body: .session(.config)),
                Command(
                    "CONFIG REWRITE", "Is refused: what `CONFIG SET` sets is kept by the cluster.",
                    since: "2.8.0", group: .server, complexity: "O(1)",
                    flags: [.admin, .noScript, .loading, .stale],
                    differs: """
                        Always returns an error: `CONFIG SET` already persists its changes, and no \
                        configuration file is written.
                        """,
                    does: .server(.brief), body: .session(.config)),
                .help(of: "CONFIG"),
            ]),
        .container(
            "SLOWLOG", "Commands about the commands that took long.",
            since: "2.2.12", group: .server, body: .slowlog,
            [
                Command(
                    "SLOWLOG GET [count]", "Returns the newest entries.",
                    since: "2.2.12", group: .server, complexity: "O(N) for N entries.",
                    flags: [.admin, .loading, .stale],
                    tips: "request_policy:all_nodes nondeterministic_output",
                    differs: """
                        The standalone port merges the logs of all nodes, ordered by their clocks. IDs \
                        shift when a node is unreachable or restarts. A forwarded command shows its client's address and name \
                        only on that client's event loop and while it is connected, otherwise `?:0`. \
                        The `CONFIG SET` that enables logging is not logged.
                        """,
                    does: .server(.long), body: .session(.slowlog)),
                Command(
                    "SLOWLOG LEN", "Counts the entries.",
                    since: "2.2.12", group: .server, complexity: "O(1)",
                    flags: [.admin, .loading, .stale],
                    tips:
                        "request_policy:all_nodes response_policy:agg_sum nondeterministic_output",
                    does: .server(.brief), body: .session(.slowlog)),
                Command(
                    "SLOWLOG RESET", "Removes all entries.",
                    since: "2.2.12", group: .server, complexity: "O(N) for N entries.",
                    flags: [.admin, .loading, .stale],
                    tips: "request_policy:all_nodes response_policy:all_succeeded",
                    does: .server(.long), body: .session(.slowlog)),
                .help(of: "SLOWLOG", since: "6.2.0"),
            ]),
        .container(
            "LATENCY", "Commands about how long things take.",
            since: "2.8.13", group: .server, body: .latency,
            [
                Command(
                    "LATENCY DOCTOR", "Says in words what took long on this node.",
                    since: "2.8.13", group: .server, complexity: "O(1)",
                    flags: [.admin, .noScript, .loading, .stale], tips: special,
                    differs: "The report's text is different. " + events, does: .server(.brief),
                    body: .session(.latency)),
                Command(
                    "LATENCY GRAPH event", "Draws the latest samples of an event.",
                    since: "2.8.13", group: .server, complexity: "O(1)",
                    flags: [.admin, .noScript, .loading, .stale], tips: special, differs: events,
                    does: .server(.brief), body: .session(.latency)),
                Command(
                    "LATENCY HISTORY event", "Answers the samples of an event.",
                    since: "2.8.13", group: .server, complexity: "O(1)",
                    flags: [.admin, .noScript, .loading, .stale], tips: special, differs: events,
                    does: .server(.brief), body: .session(.latency)),
                Command(
                    "LATENCY LATEST", "Answers the latest sample of each event.",
                    since: "2.8.13", group: .server, complexity: "O(1)",
                    flags: [.admin, .noScript, .loading, .stale], tips: special, differs: events,
                    does: .server(.brief), body: .session(.latency)),
                Command(
                    "LATENCY RESET [event [event ...]]",
                    "Forgets the samples of some or all events.",
                    since: "2.8.13", group: .server, complexity: "O(1)",
                    flags: [.admin, .noScript, .loading, .stale],
                    tips: "request_policy:all_nodes response_policy:all_succeeded", differs: events,
                    does: .server(.brief), body: .session(.latency)),
                Command(
                    "LATENCY HISTOGRAM [command [command ...]]",
                    "Answers how often commands took how long on this node.",
                    since: "7.0.0", group: .server, complexity: "O(N) for N commands.",
                    flags: [.admin, .noScript, .loading, .stale], tips: special,
                    differs: "Commands are counted on the node that executes them.",
                    does: .server(.long), body: .session(.latency)),
                .help(of: "LATENCY", since: "2.8.13"),
            ]),
        Command(
            "LOLWUT [VERSION version:integer]", "Draws a bird and names the version.",
            since: "5.0.0", group: .server, complexity: "O(1)", flags: [.readonly, .fast],
            differs: "Draws Martlet's bird for every version.", does: .server(.brief),
            body: .session(.lolwut)),
        Command(
            "ROLE", "Returns the replication role.",
            since: "2.8.12", group: .server, complexity: "O(1)",
            flags: [.noScript, .loading, .stale, .fast], categories: [.admin, .dangerous],
            featureVersion: FeatureVersion.failover,
            differs:
                "Every node is a master with offset 0 and no replicas, except on its replica port and while it is cut off.",
            does: .server(.brief), body: .session(.role)),
        Command(
            "MODULE", "Commands about modules.",
            since: "4.0.0", group: .server, complexity: "Depends on the subcommand.", flags: [],
            arity: -2, featureVersion: FeatureVersion.valkeyCommands, does: .server(.long),
            body: .session(.module),
            subcommands: [
                Command(
                    "MODULE LIST", "Lists the loaded modules.",
                    since: "4.0.0", group: .server, complexity: "O(1)", flags: [.admin, .noScript],
                    tips: "nondeterministic_output_order",
                    featureVersion: FeatureVersion.valkeyCommands,
                    differs:
                        "Martlet cannot load modules. It lists `ReJSON` and `search`, whose commands are built in.",
                    does: .server(.brief), body: .session(.module)),
                .help(of: "MODULE", featureVersion: FeatureVersion.valkeyCommands),
            ]),
    ]
}
