import Admin
import ArgumentParser
import Backup
import Client
import CommandLineSupport
import FoundationEssentials
import Glibc
import Primitives
import Settings

/// How `backup`, `restore`, `import` and `export` reach a cluster.
struct ClusterAccessOptions: ParsableArguments {
    static let defaultAddress = "127.0.0.1:7000"

    @Option(help: ArgumentHelp("Address of a node's cluster port.", valueName: "host:port"))
    var connect = ClusterAccessOptions.defaultAddress

    @Option(
        help: ArgumentHelp(
            "File containing the password (default: the REDISCLI_AUTH variable).",
            valueName: "file"), completion: .file())
    var passwordFile: String?

    @Option(help: "ACL user name.")
    var user: String?

    @OptionGroup(title: "TLS") var tls: TLSOptions

    @Option(
        help: ArgumentHelp(
            "Bandwidth limit per second, such as 50mb (default: unlimited).",
            valueName: "size"))
    var rate: String?

    @Flag(help: "Suppress progress output.")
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
            server: ServerAccess(
                user: user, password: try Self.password(file: passwordFile), tls: try tls.client()),
            byteCountPerSecond: byteCount)
    }

    /// The contents of `--password-file`, or else `REDISCLI_AUTH`.
    static func password(file passwordFile: String?) throws -> String? {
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

    func reporter<Progress>(_ text: @escaping (Progress) -> String) -> (Progress) -> Void {
        progressReporter(isQuiet: quiet, text)
    }
}

/// Writes a line a second to standard error.
func progressReporter<Progress>(isQuiet: Bool, _ text: @escaping (Progress) -> String) -> (Progress)
    -> Void
{
    var last = Date()
    return { progress in
        guard !isQuiet, Date().timeIntervalSince(last) >= 1 else { return }
        last = Date()
        Console.error(text(progress))
    }
}

/// `martlet backup`: a file with all that a running cluster holds.
struct BackupCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup", abstract: "Back up a running cluster to a file.",
        discussion: """
            The backup contains every write acknowledged before the command started. The cluster remains \
            available. Each shard is a point-in-time snapshot, but shards are captured at different times.

            With --out - the backup is written to standard output, staging one shard at a time in TMPDIR. \
            Without a writable temporary directory it is streamed directly, and the loss of a node can fail it.
            """)

    @OptionGroup var options: ClusterAccessOptions

    @Option(
        help: ArgumentHelp(
            "Output file, which must not exist, or - for standard output.", valueName: "file"),
        completion: .file())
    var out: String?

    @Option(
        help: ArgumentHelp(
            "Instead of taking a backup, verify this one (- for standard input) and record it as the cluster's last good backup.",
            valueName: "file"), completion: .file())
    var record: String?

    func run() throws {
        switch (out, record) {
        case (let out?, nil): try take(to: out)
        case (nil, let file?): try verifyAndRecord(file)
        case (nil, nil), (_?, _?):
            throw CommandFailure(.usage, "expected either --out <file> or --record <file>")
        }
    }

    private func verifyAndRecord(_ file: String) throws {
        guard file != "-" || isatty(STDIN_FILENO) == 0 else {
            throw CommandFailure(.usage, "standard input is a terminal; give it a file or a pipe")
        }
        try refuseURL(
            file, advice: "Use a pipe: rclone cat REMOTE:BUCKET/NAME | martlet backup --record -")
        let time = try BackupRecorder.run(BackupInput(file), options.access())
        Console.print("recorded the backup of \(timestampText(time))")
    }

    private func take(to out: String) throws {
        try refuseRemoteOutput(
            out, advice: "martlet backup --out - | rclone rcat REMOTE:BUCKET/NAME")
        let access = try options.access()
        guard out != "-" || isatty(STDOUT_FILENO) == 0 else {
            throw CommandFailure(
                .usage, "--out -: standard output is a terminal; give it a file or a pipe")
        }
        let show = options.reporter { (progress: BackupProgress) in
            "backed up \(counted(progress.shardCount, "shard")), \(sizeText(progress.byteCount))"
        }
        let done = try BackupStallWatch.watching(access, isQuiet: options.quiet) { noteProgress in
            let report = { (progress: BackupProgress) in
                noteProgress()
                show(progress)
            }
            return out == "-"
                ? try BackupTaker.stream(
                    access, directory: diskSpoolDirectory, version: Program.version, report: report)
                : try BackupTaker.run(access, to: out, version: Program.version, report: report)
        }
        guard out == "-" else { return Console.print("\(out): \(text(of: done))") }
        if !options.quiet { Console.error("the backup is complete: \(text(of: done))") }
    }

    private func text(of done: BackupProgress) -> String {
        "\(counted(done.shardCount, "shard")), \(sizeText(done.byteCount))"
    }
}

/// `martlet restore`: writes what a backup holds to a cluster.
struct RestoreCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore", abstract: "Restore a backup into a cluster, or verify it.",
        discussion: """
            By default the cluster must be empty, and may have any number of nodes and shards. Keep clients \
            disconnected until the restore finishes. After an interruption, rerun with --replace.

            With --keep-existing, clients may keep writing. That option, --db and --match restore keys only: \
            no parameters, users, scripts or functions. The options for existing keys imply --keep-existing.

            A pipe is copied to TMPDIR, because the whole backup is verified before anything is written.
            """)

    @Argument(
        help: "A file that 'martlet backup' or 'martlet recover' wrote, or - for standard input.",
        completion: .file())
    var file: String

    @OptionGroup var options: ClusterAccessOptions

    @Flag(help: "Verify the file and summarize its contents, without a cluster.")
    var verify = false

    @Flag(
        help: """
            Restore into a non-empty cluster, overwriting keys and function libraries of the same name.
            """)
    var replace = false

    @Flag(
        help:
            "Restore only the keys that the cluster lacks, and name the others. Locks are not restored."
    )
    var keepExisting = false

    @OptionGroup(title: "Existing keys") var kept: KeptKeyOptions

    @Option(
        help: ArgumentHelp(
            "Restore only this database: 0 to 15, or 'sharded'. Repeatable.", valueName: "database")
    )
    var db: [String] = []

    @Option(
        help: ArgumentHelp(
            "Restore only keys that match this pattern, as in SCAN. Repeatable.",
            valueName: "pattern"))
    var match: [String] = []

    @Flag(help: "Extend the TTLs of keys, hash fields and set members by the backup's age.")
    var extendTtls = false

    @Flag(
        help: """
            Restore all users and their passwords, overwriting existing ones. By default only missing users are \
            restored, and only into an empty cluster.
            """)
    var replaceUsers = false

    @Flag(help: "Restore database 0 into the sharded keyspace.")
    var sharded = false

    @Flag(help: "Start even if the keys can't all fit in the cluster's memory.")
    var skipMemoryCheck = false

    private var keepsExisting: Bool { keepExisting || kept.isGiven }

    func run() throws {
        guard file != "-" || isatty(STDIN_FILENO) == 0 else {
            throw CommandFailure(.usage, "standard input is a terminal; give it a file or a pipe")
        }
        try refuseURL(
            file,
            advice:
                "'martlet import' copies a running server. For remote storage, use a pipe: rclone cat REMOTE:BUCKET/NAME | martlet restore -"
        )
        let messages = kept.mergeQueues ? match.map { $0 + KeptKeyPlan.messagesSuffix } : []
        var selection = try KeySelection(databases: try databases(), patterns: match + messages)
        let choices = try choices(selection)
        if verify {
            let summary = try selection.survey(BackupInput(file))
            warn(of: summary)
            return Console.print(text(of: summary))
        }
        let access = try options.access()
        let outcome = try Restorer.run(
            BackupInput(file, spoolingIn: spoolDirectory), to: access, options: choices,
            willBegin: warn, warn: { Console.error("martlet: \($0)") },
            report: options.reporter { progress in
                "restored \(counted(progress.keyCount, "key")), \(sizeText(progress.byteCount))"
            })
        for refusal in outcome.refusedParameters {
            Console.error("martlet: not restored: parameter \(refusal)")
        }
        Console.print(text(of: outcome.summary))
        if sharded { Console.print("database 0 was restored into the sharded keyspace") }
        if outcome.minReplicaCount > 0 {
            Console.error(
                "martlet: the backup sets min-replicas-to-write to \(outcome.minReplicaCount): shards with fewer followers "
                    + "refuse writes until you lower it with CONFIG SET")
        }
        tell(of: outcome.users)
        let report = KeptKeysReport(
            outcome: outcome, plan: choices.keptKeys, listsAll: kept.listKept)
        if keepsExisting {
            report.print()
            tellOfSkippedKeys(outcome)
        }
        if outcome.skippedLockCount > 0 {
            Console.print(
                "skipped \(counted(outcome.skippedLockCount, "lock")): old fencing tokens must stay invalid"
            )
        }
        if choices.isKeysOnly {
            Console.print("parameters, users, scripts and functions were left unchanged")
        }
        guard outcome.evictedKeyCount == 0 || keepsExisting else {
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
        guard report.failedCount == 0 else {
            throw CommandFailure(
                .badData,
                "the old versions of \(counted(report.failedCount, "key")) were neither merged nor copied. All other keys are restored"
                    + (choices.keptKeys.copies ? "" : ": --kept-prefix or --kept-db copies these"))
        }
        Console.print("restore complete")
    }

    private func databases() throws -> [DatabaseID] {
        try db.flatMap { $0.split(separator: ",", omittingEmptySubsequences: false) }.map {
            try DatabaseID(argument: String($0), of: "--db")
        }
    }

    private func choices(_ selection: KeySelection) throws -> Restorer.Options {
        guard !replace || !keepsExisting else {
            throw CommandFailure(
                .usage,
                "--replace and \(keepExisting ? "--keep-existing" : "the options for existing keys") exclude each other"
            )
        }
        var choices = Restorer.Options(
            existing: replace ? .replace : keepsExisting ? .keep : .refuse, selection: selection)
        guard !replaceUsers || !choices.isKeysOnly else {
            throw CommandFailure(
                .usage,
                "--replace-users cannot be combined with --keep-existing, --db or --match, which restore keys only"
            )
        }
        choices.replacesUsers = replaceUsers
        choices.isSharded = sharded
        choices.extendsTTLs = extendTtls
        choices.keptKeys = try kept.plan()
        choices.checksMemory = !skipMemoryCheck
        return choices
    }

    private func tellOfSkippedKeys(_ outcome: Restorer.Outcome) {
        if outcome.expiredKeyCount > 0 {
            Console.print(
                "skipped \(counted(outcome.expiredKeyCount, "expired key"))"
                    + (extendTtls ? "" : ": see --extend-ttls"))
        }
        if outcome.evictedKeyCount > 0 {
            Console.error(
                "martlet: warning: the cluster evicted \(counted(outcome.evictedKeyCount, "key")) during the restore, by its maxmemory-policy"
            )
        }
    }

    private func tell(of users: UserRestorer.Outcome) {
        func list(_ names: [UserName]) -> String { names.map { "\($0)" }.joined(separator: ", ") }
        if !users.restored.isEmpty { Console.print("restored users: \(list(users.restored))") }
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
        let libraries = counted(
            summary.libraryCount, "function library", plural: "function libraries")
        let scripts =
            summary.scripts.isEmpty && summary.libraryCount == 0
            ? ""
            : ", \(counted(summary.scripts.count, "script")), \(libraries)"
        let time = Date(timeIntervalSince1970: Double(header.time) / 1000)
        return """
            \(file == "-" ? "standard input" : file): cluster '\(header.clusterName)', \(time.formatted(.iso8601)), by Martlet \(header.version)
            \(counted(summary.shards.count, "shard")), \(counted(summary.keyCount, db.isEmpty && match.isEmpty ? "key" : "selected key"))\(scripts)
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

/// Fails if `--out` is a URL, such as `s3://bucket/name`. `advice` is a command that uploads the output.
func refuseRemoteOutput(_ path: String, advice: String) throws {
    guard let end = path.firstRange(of: "://")?.lowerBound, !path[..<end].contains("/" as Character)
    else { return }
    throw CommandFailure(
        .usage,
        "--out \(redacted(path).escapedForTerminal): expected a local file, not a URL. For remote storage, use a tool such as rclone: \(advice)"
    )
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
