import ArgumentParser
import Backup
import CommandLineSupport
import Primitives

/// The options of `martlet restore` for keys that exist.
struct KeptKeyOptions: ParsableArguments {
    @Flag(help: "Put the old entries of lists and streams in front of the new ones, once.")
    var mergeQueues = false

    @Option(
        help: ArgumentHelp(
            "The end from which workers pop lists: right for Sidekiq, Celery and BullMQ, left for RQ.",
            valueName: "end"))
    var popFrom: KeptKeyPlan.ListEnd?

    @Option(
        help: ArgumentHelp(
            "Restore the old versions of kept keys under this prefix.", valueName: "prefix"))
    var keptPrefix: String?

    @Option(
        help: ArgumentHelp(
            "Restore the old versions of kept keys into this database.", valueName: "database"))
    var keptDb: String?

    @Flag(help: "Name all kept keys, not only the first 20.")
    var listKept = false

    var isGiven: Bool { mergeQueues || keptPrefix != nil || keptDb != nil || listKept }

    func plan() throws -> KeptKeyPlan {
        guard popFrom == nil || mergeQueues else {
            throw CommandFailure(.usage, "--pop-from needs --merge-queues")
        }
        guard keptPrefix?.isEmpty != true else {
            throw CommandFailure(.usage, "--kept-prefix is empty")
        }
        var plan = KeptKeyPlan()
        plan.mergesQueues = mergeQueues
        plan.listFront = popFrom
        plan.prefix = Array((keptPrefix ?? "").utf8)
        plan.database = try keptDb.map { try DatabaseID(argument: $0, of: "--kept-db") }
        return plan
    }
}

extension DatabaseID {
    init(argument word: String, of option: String) throws {
        if word.lowercased() == "sharded" {
            self = .sharded
        } else if let number = Int(word), 0..<DatabaseID.wholeCount ~= number {
            self = .whole(number)
        } else {
            throw CommandFailure(
                .usage,
                "\(option) \(word.escapedForTerminal): expected a number from 0 to 15, or 'sharded'"
            )
        }
    }
}
