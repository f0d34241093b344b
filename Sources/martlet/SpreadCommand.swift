import Admin
import ArgumentParser
import Backup
import CommandLineSupport
import Dispatch

/// `martlet spread`: lists and changes the spread rules of database 0.
struct SpreadCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "spread", abstract: "Spread key prefixes of database 0 over all nodes.",
        discussion: """
            Without options, it lists the prefixes. The cluster moves the keys while clients keep working, and continues \
            if this command is interrupted. martlet cluster prefixes shows which prefixes are suitable.
            """)

    @Option(
        help: ArgumentHelp(
            "Spread the keys that begin with this text, or all for '*'; repeatable.",
            valueName: "prefix"))
    var add: [String] = []

    @Option(help: ArgumentHelp("Remove a rule; repeatable.", valueName: "prefix"))
    var remove: [String] = []

    @Flag(help: "Undo the move that is under way.")
    var cancel = false

    @Flag(help: "Return once the move has started.")
    var detach = false

    @OptionGroup var options: ClusterAccessOptions

    func run() throws {
        guard !add.contains(where: remove.contains) else {
            throw CommandFailure(.usage, "--add and --remove name the same prefix")
        }
        let isChange = !add.isEmpty || !remove.isEmpty
        guard !cancel || !isChange else {
            throw CommandFailure(.usage, "--cancel can't be combined with --add or --remove")
        }
        let action: SpreadEditor.Action =
            cancel ? .cancel : isChange ? .change(adding: add, removing: remove) : .list
        let notice = DispatchWorkItem { @Sendable in
            Console.error(
                "martlet: still waiting for the cluster; martlet cluster status shows whether it has a quorum"
            )
        }
        DispatchQueue.global().asyncAfter(deadline: .now() + .seconds(8), execute: notice)
        defer { notice.cancel() }
        var tally = MoveTally()
        let show = options.reporter { (status: SpreadEditor.Status) in Self.progress(status, tally)
        }
        let report = { (status: SpreadEditor.Status) in
            notice.cancel()
            tally.add(status.movedCount, term: status.term, isUndoing: status.isCancelled)
            show(status)
        }
        guard
            let status = try SpreadEditor.run(
                options.access(), action, isOfJobLibrary: isJobLibraryRule,
                warn: { Console.error("martlet: warning: \($0)") },
                report: detach ? nil : report)
        else {
            let text = "every key of database 0 is spread, because plain.database0 is \"sharded\""
            guard remove.isEmpty, !cancel else { throw CommandFailure(.usage, text) }
            return Console.print(text)
        }
        Console.print(
            "spread prefixes: \(status.prefixes.isEmpty ? "(none)" : status.prefixes.joined(separator: " "))"
        )
        if status.percentDone != nil { Console.print(Self.progress(status, nil)) }
    }

    /// A single answer has no `tally`: its count omits what earlier leaders have moved.
    private static func progress(_ status: SpreadEditor.Status, _ tally: MoveTally?) -> String {
        let (action, remedy) =
            status.isCancelled
            ? ("undoing the move", "fix that")
            : ("moving", "fix that, or run martlet spread --cancel")
        let keys = tally.map {
            ", \($0.isLowerBound ? "at least " : "")\(counted($0.count, "key")) so far"
        }
        let text = "\(action): \(status.percentDone ?? 100) % done\(keys ?? "")"
        return status.obstacle.map { "\(text); waiting (\($0)): \(remedy)" } ?? text
    }
}
