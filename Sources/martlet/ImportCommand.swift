import ArgumentParser
import Backup
import Primitives

/// `martlet import`: writes what a file of Redis holds to a cluster.
struct ImportCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import", abstract: "Import an RDB file of Redis or Valkey, or check it.",
        discussion: """
            The whole file is checked first. Then its keys and functions are written, and at the end each key is \
            compared with what the cluster holds. Keys that Martlet can't take are named, and the others are imported.

            The cluster must have no keys. Let clients use it when the command has ended. If it was interrupted, \
            run it again with --replace.
            """)

    @Argument(help: "A dump.rdb, or what 'redis-cli --rdb' has written.", completion: .file())
    var file: String

    @OptionGroup var options: ClusterAccessOptions

    @Flag(help: "Check the whole file and show what it holds; no cluster is needed.")
    var verify = false

    @Flag(
        help: """
            Import though the cluster has keys. Those that the file has too are replaced, the others stay. \
            The same holds for libraries of functions.
            """)
    var replace = false

    @Flag(help: "Put database 0 where clients of Redis Cluster find it: on the cluster listener.")
    var sharded = false

    func run() throws {
        try reportingFailures {
            guard file != "-", !file.hasPrefix("redis://"), !file.hasPrefix("rediss://") else {
                throw CommandFailure(
                    .usage,
                    "import reads only a file, no pipe and no running server: 'redis-cli --rdb dump.rdb' fetches one"
                )
            }
            let importer = Importer(file, isSharded: sharded, report: options.reporter(Self.text))
            guard !verify else {
                let summary = try backingUp { () throws(BackupFailure) in try importer.check() }
                show(summary)
                return try failIfIncomplete(summary.leftOut, libraryCount: 0, "can't be imported")
            }
            let access = try options.access()
            let outcome = try backingUp { () throws(BackupFailure) in
                try importer.run(to: access, replacesKeys: replace, willBegin: show)
            }
            try show(outcome)
        }
    }

    private static func text(of progress: Importer.Progress) -> String {
        switch progress {
        case .checking(let percent): "checking the file: \(percent) %"
        case .writing(let percent, let keyCount): "writing: \(percent) %, \(keyCount) keys"
        case .readingBack(let byteCount): "reading the cluster's keys back: \(sizeText(byteCount))"
        case .comparing(let percent): "comparing: \(percent) %"
        }
    }

    private func show(_ summary: ImportSummary) {
        var counts = ["\(summary.keyCount) keys"]
        if !summary.libraries.isEmpty {
            counts.append("\(summary.libraries.count) libraries of functions")
        }
        if summary.endedCount > 0 { counts.append("\(summary.endedCount) keys that have expired") }
        Console.print("\(file): \(counts.joined(separator: ", "))\n\(tableText(summary.rows))")
        for group in summary.leftOut { warn(of: group, "are left out, since") }
        for name in summary.modules {
            Console.error("martlet: left out: what the module \(name) has saved beside its keys")
        }
    }

    private func show(_ outcome: Importer.Outcome) throws {
        for refusal in outcome.refusedLibraries {
            Console.error("martlet: left out: the library \(refusal)")
        }
        Console.print(
            "\(outcome.equalCount) keys are imported, and equal to those in the file."
                + (outcome.expiredCount > 0
                    ? " \(outcome.expiredCount) more have expired meanwhile, or fields of them."
                    : ""))
        if outcome.differing.count > 0 {
            warn(of: outcome.differing, "were written, but")
            Console.error(
                "martlet: clients may have changed them, or they were evicted: see evicted_keys in INFO stats"
            )
        }
        try failIfIncomplete(
            outcome.summary.leftOut + [outcome.differing],
            libraryCount: outcome.refusedLibraries.count, "are not in the cluster as in the file")
    }

    private func warn(of group: ImportSummary.KeyGroup, _ fate: String) {
        let more = group.count > group.examples.count ? ["and others"] : []
        Console.error(
            "martlet: \(group.count) keys \(fate) \(group.reason):"
                + (group.examples + more).map { "\n    \($0)" }.joined())
    }

    private func failIfIncomplete(
        _ groups: [ImportSummary.KeyGroup], libraryCount: Int, _ fate: String
    ) throws {
        let counts = [(groups.reduce(0) { $0 + $1.count }, "keys"), (libraryCount, "libraries")]
        let texts = counts.filter { $0.0 > 0 }.map { "\($0) \($1)" }
        guard texts.isEmpty else {
            throw CommandFailure(.badData, "\(texts.joined(separator: " and ")) \(fate)")
        }
    }
}
