import ArgumentParser
import Backup

/// `martlet spread`: lists and changes the spread rules of database 0.
struct SpreadCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "spread", abstract: "Spread key prefixes of database 0 over all nodes.",
        discussion: """
            Without --add or --remove, it lists the prefixes. A rule can change only while its prefix has no keys. \
            A transaction or script can use several spread keys only if they share a hash tag; \
            martlet cluster prefixes shows which prefixes are suitable.
            """)

    @Option(
        help: ArgumentHelp(
            "Spread the keys that begin with this text; repeatable.", valueName: "prefix"))
    var add: [String] = []

    @Option(help: ArgumentHelp("Remove a rule; repeatable.", valueName: "prefix"))
    var remove: [String] = []

    @OptionGroup var options: ClusterAccessOptions

    func run() throws {
        guard !add.contains(where: remove.contains) else {
            throw CommandFailure(.usage, "--add and --remove name the same prefix")
        }
        guard let rules = try SpreadEditor.run(options.access(), adding: add, removing: remove)
        else {
            let text = "every key of database 0 is spread, because plain.database0 is \"sharded\""
            guard remove.isEmpty else { throw CommandFailure(.usage, text) }
            return Console.print(text)
        }
        Console.print("spread prefixes: \(text(of: rules.prefixes))")
        guard let goal = rules.unfinished else { return }
        Console.print(
            "unfinished change to: \(text(of: goal))\nIts prefixes answer TRYAGAIN. If its command has ended, "
                + "run that again, or the opposite one to cancel it.")
    }

    private func text(of prefixes: [String]) -> String {
        prefixes.isEmpty ? "(none)" : prefixes.joined(separator: " ")
    }
}
