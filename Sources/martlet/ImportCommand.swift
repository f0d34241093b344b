import Admin
import ArgumentParser
import Backup
import CommandLineSupport
import FoundationEssentials
import Primitives

/// `martlet import`: writes what a file of Redis holds to a cluster, or what a running Redis does.
struct ImportCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import",
        abstract: "Import a Redis or Valkey RDB file or AOF, or migrate from a live server.",
        discussion: """
            A file is validated, its keys and functions are written, and each key is then verified. Unsupported \
            keys are reported and skipped.

            A live server, or each primary of a Redis Cluster, is replicated while it serves clients: a full \
            sync, then every change. Type cutover to finish: all keys are compared, the source and its replicas \
            stop accepting writes, and the command exits when both sides match.

            The cluster must be empty, and clients must not write to it until the import finishes. After an \
            interruption, rerun with --replace for a file or --overwrite for a server.
            """)

    @Argument(
        help: ArgumentHelp(
            "An RDB file, an AOF or its directory, or redis://[user:password@]host:port; rediss:// for TLS. valkey:// and valkeys:// are synonyms.",
            valueName: "file-or-server"), completion: .file())
    var file: String

    @OptionGroup var options: ClusterAccessOptions

    @Flag(help: "Verify the file and summarize its contents, without a cluster.")
    var verify = false

    @Flag(
        help: """
            Import a file into a non-empty cluster, overwriting keys and function libraries of the same name.
            """)
    var replace = false

    @Flag(
        help: """
            Replicate into a non-empty cluster, deleting keys that the source lacks.
            """)
    var overwrite = false

    @Option(
        help: ArgumentHelp(
            "File containing the source's password.", valueName: "file"),
        completion: .file())
    var sourcePasswordFile: String?

    @Option(
        help: ArgumentHelp(
            "File containing the password of the source's sentinels, if it is not the source's.",
            valueName: "file"),
        completion: .file())
    var sourceSentinelPasswordFile: String?

    @Option(
        help: ArgumentHelp(
            "Like --cacert, for a rediss:// source.", valueName: "file"),
        completion: .file())
    var sourceCacert: String?

    @Option(
        help: ArgumentHelp("Like --cert, for a rediss:// source.", valueName: "file"),
        completion: .file())
    var sourceCert: String?

    @Option(
        help: ArgumentHelp("Like --key, for a rediss:// source.", valueName: "file"),
        completion: .file())
    var sourceKey: String?

    @Option(help: ArgumentHelp("Like --sni, for a rediss:// source.", valueName: "name"))
    var sourceSni: String?

    @Flag(help: "Like --insecure, for a rediss:// source.")
    var sourceInsecure = false

    @Flag(help: "Import database 0 into the sharded keyspace, for Redis Cluster clients.")
    var sharded = false

    private var scheme: String? {
        file.firstRange(of: "://").map { file[..<$0.lowerBound].lowercased() }
    }
    var namesTLSServer: Bool { scheme == "rediss" || scheme == "valkeys" }

    func run() throws {
        let hasTLS =
            sourceInsecure
            || [sourceCacert, sourceCert, sourceKey, sourceSni].contains { $0 != nil }
        guard !hasTLS || namesTLSServer else {
            throw CommandFailure(
                .usage,
                "the --source- options of TLS are for a server named as rediss://host:port")
        }
        if scheme == "redis" || scheme == "valkey" || namesTLSServer { return try follow() }
        try refuseURL(
            file, advice: "Name a server with redis://, rediss://, valkey:// or valkeys://")
        guard file != "-" else {
            throw CommandFailure(
                .usage, "import reads no pipe: 'redis-cli --rdb dump.rdb' fetches a file")
        }
        guard Address(file) == nil || FileManager.default.fileExists(atPath: file) else {
            throw CommandFailure(
                .disk, "there is no file \(file). A server is named as redis://\(file)")
        }
        guard !overwrite, sourcePasswordFile == nil, sourceSentinelPasswordFile == nil else {
            throw CommandFailure(
                .usage,
                "--overwrite and the --source- password files are for a server, named as redis://host:port"
            )
        }
        let importer = Importer(file, isSharded: sharded, report: options.reporter(Self.text))
        guard !verify else {
            let summary = try importer.check(temporaryDirectory: spoolDirectory)
            show(summary, of: file)
            return try failIfIncomplete(summary.leftOut, libraryCount: 0, "not importable")
        }
        let access = try options.access()
        let outcome = try importer.run(
            to: access, replacesKeys: replace, temporaryDirectory: spoolDirectory
        ) { show($0, of: file) }
        // Also after skipped keys, which have been reported, and which no later import could add.
        if outcome.differing.count == 0 {
            KnownRedisFiles.add(imported: file, into: outcome.clusterID)
        }
        try show(outcome)
    }

    static func text(of progress: Importer.Progress) -> String {
        switch progress {
        case .receiving(0): "waiting for the source's snapshot"
        case .receiving(let byteCount):
            "receiving the source's snapshot: \(sizeText(byteCount))"
        case .checking(let percent): "checking the file: \(percent) %"
        case .writing(let percent, let keyCount):
            "writing: \(percent) %, \(counted(keyCount, "key"))"
        case .readingBack(let byteCount): "reading the cluster's keys back: \(sizeText(byteCount))"
        case .comparing(let percent): "comparing: \(percent) %"
        }
    }

    func show(_ summary: ImportSummary, of name: String) {
        var counts = [counted(summary.keyCount, "key")]
        if !summary.libraries.isEmpty {
            counts.append(
                counted(summary.libraries.count, "function library", plural: "function libraries"))
        }
        if summary.endedCount > 0 {
            counts.append(
                counted(
                    summary.endedCount, "key that has expired", plural: "keys that have expired"))
        }
        Console.print("\(name): \(counts.joined(separator: ", "))\n\(tableText(summary.rows))")
        for group in summary.leftOut { warn(of: group, "left out, since") }
        for text in summary.omissions(of: name) { Console.error("martlet: warning: \(text)") }
    }

    private func show(_ outcome: Importer.Outcome) throws {
        if let failure = outcome.spillFailure {
            Console.error(
                "martlet: warning: verification used memory instead of TMPDIR: \(failure)")
        }
        for refusal in outcome.refusedLibraries {
            Console.error("martlet: left out: the library \(refusal)")
        }
        Console.print(
            counted(
                outcome.equalCount, "key is imported, and equal to the one",
                plural: "keys are imported, and equal to those") + " in the file."
                + (outcome.expiredCount > 0
                    ? " \(outcome.expiredCount) more expired meanwhile, or fields of them."
                    : ""))
        if outcome.evictedKeyCount > 0 {
            Console.error(
                "martlet: warning: the cluster evicted \(counted(outcome.evictedKeyCount, "key")) during the import, by its maxmemory-policy"
            )
        }
        if outcome.differing.count > 0 {
            warn(of: outcome.differing, "written, but")
            Console.error(
                "martlet: clients may have changed them, or they were evicted: see evicted_keys in INFO stats"
            )
        }
        try failIfIncomplete(
            outcome.summary.leftOut + [outcome.differing],
            libraryCount: outcome.refusedLibraries.count, "not in the cluster as in the file")
    }

    func warn(of group: ImportSummary.KeyGroup, _ fate: String? = nil) {
        let words = [counted(group.count, "key is", plural: "keys are"), fate, group.reason]
        let more = group.count > group.examples.count ? ["and others"] : []
        Console.error(
            "martlet: \(words.compactMap { $0 }.joined(separator: " ")):"
                + (group.examples + more).map { "\n    \($0)" }.joined())
    }

    func failIfIncomplete(
        _ groups: [ImportSummary.KeyGroup], libraryCount: Int, _ fate: String
    ) throws {
        let keyCount = groups.reduce(0) { $0 + $1.count }
        let counts = [(keyCount, "key", "keys"), (libraryCount, "library", "libraries")]
        let texts = counts.filter { $0.0 > 0 }.map { counted($0, $1, plural: $2) }
        let verb = keyCount + libraryCount == 1 ? "is" : "are"
        guard texts.isEmpty else {
            throw CommandFailure(.badData, "\(texts.joined(separator: " and ")) \(verb) \(fate)")
        }
    }
}
