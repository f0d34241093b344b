import ArgumentParser
import Backup
import Client
import FoundationEssentials
import Glibc
import Primitives
import Settings

/// How `backup`, `restore` and `import` reach a cluster.
struct ClusterAccessOptions: ParsableArguments {
    @Option(help: ArgumentHelp("A node's cluster listener.", valueName: "host:port"))
    var connect = "127.0.0.1:7000"

    @Option(
        help: ArgumentHelp(
            "A file with the cluster's password. Without it, REDISCLI_AUTH of the environment counts.",
            valueName: "file"), completion: .file())
    var passwordFile: String?

    @Option(help: "Whose password that is, if not the default user's.")
    var user: String?

    @OptionGroup(title: "TLS") var tls: TLSOptions

    @Option(
        help: ArgumentHelp(
            "How much to copy a second at most, as 50mb. Without it: as much as goes.",
            valueName: "size"))
    var rate: String?

    @Flag(help: "Say nothing of the progress.")
    var quiet = false

    func access() throws -> ClusterAccess {
        guard !connect.contains("@" as Character), let address = Address(connect) else {
            throw CommandFailure(.usage, "--connect \(redacted(connect)): expected host:port")
        }
        var byteCount: Int?
        if let rate {
            byteCount = parseByteCount(rate)
            guard byteCount ?? 0 > 0 else {
                throw CommandFailure(.usage, "--rate \(rate): expected a size such as 50mb")
            }
        }
        return ClusterAccess(
            addresses: [address],
            server: ServerAccess(user: user, password: try password(), tls: try tls.client()),
            byteCountPerSecond: byteCount)
    }

    private func password() throws -> String? {
        guard let passwordFile else {
            return ProcessInfo.processInfo.environment["REDISCLI_AUTH"]
        }
        return try Self.password(in: passwordFile, option: "--password-file")
    }

    /// Reads a password file as a node does.
    static func password(in path: String, option: String) throws -> String {
        do throws(FileFailure) {
            let file = try SecretFile(path, lengths: 0...Int.max)
            if let warning = file.warning {
                Console.error("martlet: warning: \(option): \(warning)")
            }
            return String(file.first.trimmingPrefix("\u{FEFF}"))
        } catch {
            throw CommandFailure(.usage, "\(option) names \(error.reason)")
        }
    }

    /// Writes a line a second to standard error.
    func reporter<Progress>(_ text: @escaping (Progress) -> String) -> (Progress) -> Void {
        var last = Date()
        return { progress in
            guard !quiet, Date().timeIntervalSince(last) >= 1 else { return }
            last = Date()
            Console.error(text(progress))
        }
    }
}

/// `martlet backup`: a file with all that a running cluster holds.
struct BackupCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup", abstract: "Back up a running cluster to a file.",
        discussion: """
            The file holds every write that was acknowledged before the command began. The cluster goes on \
            meanwhile. Each shard is copied as it was at one moment; the shards' moments differ.

            With --out - the backup goes to standard output, for example through a pipe to another machine. One shard \
            at a time is kept in the folder of TMPDIR meanwhile.
            """)

    @OptionGroup var options: ClusterAccessOptions

    @Option(
        help: ArgumentHelp(
            "The file to write; it must not exist. Standard output: -", valueName: "file"),
        completion: .file())
    var out: String

    func run() throws {
        try reportingFailures {
            let access = try options.access()
            let report = options.reporter { (progress: BackupProgress) in
                "\(progress.shardCount) shards are copied, \(sizeText(progress.byteCount))"
            }
            guard out == "-" else {
                let done = try backingUp { () throws(BackupFailure) in
                    try BackupTaker.run(access, to: out, version: Martlet.version, report: report)
                }
                return Console.print("\(out): \(text(of: done))")
            }
            guard isatty(STDOUT_FILENO) == 0 else {
                throw CommandFailure(
                    .usage, "--out -: standard output is a terminal; give it a file or a pipe")
            }
            let folder = ProcessInfo.processInfo.environment["TMPDIR"] ?? "/tmp"
            let done = try backingUp { () throws(BackupFailure) in
                try BackupTaker.stream(
                    access, folder: folder, version: Martlet.version, report: report)
            }
            if !options.quiet { Console.error("the backup is whole: \(text(of: done))") }
        }
    }

    private func text(of done: BackupProgress) -> String {
        "\(done.shardCount) shards, \(sizeText(done.byteCount))"
    }
}

/// `martlet restore`: writes what a backup holds to a cluster.
struct RestoreCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore", abstract: "Restore a backup into a cluster, or check it.",
        discussion: """
            The cluster may have any number of nodes and shards, and must have no keys. Let clients use it \
            when the command has ended. If it was interrupted, run it again with --replace.
            """)

    @Argument(help: "A file that 'martlet backup' wrote.", completion: .file())
    var file: String

    @OptionGroup var options: ClusterAccessOptions

    @Flag(help: "Check the whole file and show what it holds; no cluster is needed.")
    var verify = false

    @Flag(
        help: """
            Restore though the cluster has keys. Those that the backup has too are replaced, the others stay. \
            The same holds for libraries of functions.
            """)
    var replace = false

    @Flag(
        help: """
            Restore the backup's users with the passwords that they had, also in the place of others. Without it only a \
            cluster without keys gets those that it lacks.
            """)
    var replaceUsers = false

    func run() throws {
        try reportingFailures {
            guard file != "-" else {
                throw CommandFailure(
                    .usage,
                    "a backup is read twice, and so can't come through a pipe: write it to a file first"
                )
            }
            try refuseURL(file, advice: "'martlet import' copies a running server")
            if verify {
                let summary = try backingUp { () throws(BackupFailure) in
                    try BackupContents.read(file)
                }
                warn(of: summary)
                return Console.print(text(of: summary))
            }
            let access = try options.access()
            let outcome = try backingUp { () throws(BackupFailure) in
                try Restorer.run(
                    file, to: access, replacesKeys: replace, replacesUsers: replaceUsers,
                    willBegin: warn,
                    report: options.reporter { progress in
                        "\(progress.keyCount) keys are restored, \(sizeText(progress.byteCount))"
                    })
            }
            for refusal in outcome.refusedParameters {
                Console.error("martlet: not restored: parameter \(refusal)")
            }
            Console.print(text(of: outcome.summary))
            tell(of: outcome.users)
            guard outcome.evictedKeyCount == 0 else {
                throw CommandFailure(
                    .badData,
                    "the cluster has evicted \(outcome.evictedKeyCount) keys meanwhile, by its own policy. Give it more memory, "
                        + "or noeviction for what must stay, and restore again with --replace")
            }
            let count = outcome.summary.tooLarge.count
            guard count == 0 else {
                throw CommandFailure(.badData, "\(count) keys are too large and were not restored")
            }
            guard outcome.users.refused.isEmpty else {
                throw CommandFailure(
                    .unavailable,
                    "the keys are restored, but \(outcome.users.refused.count) users are not")
            }
        }
    }

    private func tell(of users: UserRestorer.Outcome) {
        func list(_ names: [UserName]) -> String { names.map { "\($0)" }.joined(separator: ", ") }
        if !users.restored.isEmpty { Console.print("users: \(list(users.restored))") }
        if !users.leftOut.isEmpty {
            Console.error(
                "martlet: not restored: users \(list(users.leftOut)): they may have been changed or removed since. "
                    + "--replace-users restores them")
        }
        for (name, rules) in users.kept {
            Console.error(
                "martlet: not restored: user \(name): it stays as it is, so that nobody is locked out. "
                    + "Beside its passwords it had: \(rules)")
        }
        for (name, error) in users.refused {
            Console.error("martlet: not restored: user \(name): \(error)")
        }
    }

    private func warn(of summary: BackupSummary) {
        for key in summary.tooLarge {
            let database = key.database.number.map { "database \($0)" } ?? "the sharded database"
            Console.error(
                "martlet: too large to be restored: key '\(String(decoding: key.name, as: UTF8.self).escapedForTerminal)' of "
                    + database)
        }
        for name in summary.incompleteStreams {
            Console.error(
                "martlet: the backup lacks partitions of the sharded stream '\(String(decoding: name, as: UTF8.self).escapedForTerminal)'"
            )
        }
        if summary.leftoverPartitionCount > 0 {
            Console.error(
                "martlet: the backup has \(summary.leftoverPartitionCount) partitions of sharded streams that were "
                    + "made or deleted while it was taken")
        }
    }

    private func text(of summary: BackupSummary) -> String {
        let header = summary.header
        let scripts =
            summary.scripts.isEmpty && summary.libraryCount == 0
            ? ""
            : ", \(summary.scripts.count) scripts, \(summary.libraryCount) libraries of functions"
        let time = Date(timeIntervalSince1970: Double(header.time) / 1000)
        return """
            \(file): cluster '\(header.clusterName)', \(time.formatted(.iso8601)), by Martlet \(header.version)
            \(summary.shards.count) shards, \(summary.keyCount) keys\(scripts)
            \(tableText(summary.rows))
            """
    }
}

/// Fails if a file argument names no file and looks like a URL, before another error can print its password.
func refuseURL(_ path: String, advice: String) throws {
    guard path.contains("@" as Character) || path.firstRange(of: "://") != nil,
        !FileManager.default.fileExists(atPath: path)
    else { return }
    // A path may contain "@" too.
    guard !path.hasPrefix("/"), !path.hasPrefix(".") else { return }
    throw CommandFailure(.disk, "there is no file \(redacted(path)). \(advice)")
}

/// A URL without the parts that can hold a password: the credentials and the query.
private func redacted(_ url: String) -> String {
    let visible = url.lastIndex(of: "@").map { "***\(url[$0...])" } ?? url
    return String(visible.prefix { $0 != "?" })
}

func tableText(_ rows: [BackupSummary.Row]) -> String {
    var table = TextTable(["DATABASE", "TYPE", "KEYS"])
    for row in rows {
        table.add([row.database.number.map(String.init) ?? "sharded", row.type, "\(row.keyCount)"])
    }
    return table.text
}

func sizeText(_ byteCount: Int) -> String {
    "\((Double(byteCount) / 1e5).rounded() / 10) MB"
}

func backingUp<Result>(
    _ body: () throws(BackupFailure) -> Result
) throws -> Result {
    do throws(BackupFailure) {
        return try body()
    } catch {
        switch error {
        case .unavailable, .sourceLost: throw CommandFailure(.unavailable, error.description)
        case .file: throw CommandFailure(.disk, error.description)
        case .damaged, .badImport: throw CommandFailure(.badData, error.description)
        case .refused: throw CommandFailure(.usage, error.description)
        }
    }
}
