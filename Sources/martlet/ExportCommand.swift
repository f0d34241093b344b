import Admin
import ArgumentParser
import Backup
import CommandLineSupport
import Commands
import FoundationEssentials
import Glibc
import Primitives
import RDB

/// `martlet export`: an RDB file for Redis or Valkey.
struct ExportCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "export", abstract: "Export a running cluster or a backup as an RDB file.",
        discussion: """
            The file contains all databases and function libraries. Each shard is a point-in-time snapshot, \
            but shards are captured at different times.

            Whatever the format cannot hold is reported. If keys are affected, the file is still written, and \
            the exit status is 65.

            Sharded streams are staged in TMPDIR, and with --out - so is one shard at a time.
            """)

    private static let formats = RDBFormat.allCases.map(\.rawValue).joined(separator: ", ")

    @Argument(
        help: "A file that 'martlet backup' wrote (default: the cluster at --connect).",
        completion: .file())
    var backup: String?

    @OptionGroup var options: ClusterAccessOptions

    @Option(
        help: ArgumentHelp(
            "Output file, which must not exist, or - for standard output.", valueName: "file"),
        completion: .file())
    var out: String

    @Option(
        help: ArgumentHelp(
            "The oldest server that must load the file: \(ExportCommand.formats). Valkey also loads redis-7.0."
        ))
    var format = RDBFormat.redis70.rawValue

    @Option(
        help: ArgumentHelp(
            "An otherwise empty database that receives the sharded keyspace.", valueName: "number"))
    var shardedDb = 0

    @Flag(
        help:
            "Include JSON documents. Only Redis 8 or a server with a JSON module loads such a file."
    )
    var withJson = false

    @Flag(help: "Exit with status 0 even if keys were omitted or changed.")
    var allowLoss = false

    func run() throws {
        let (source, conversion) = (try source(), try conversion())
        try refuseRemoteOutput(
            out, advice: "martlet export --out - | rclone rcat REMOTE:BUCKET/NAME")
        guard !out.isEmpty else {
            throw CommandFailure(.usage, "--out: expected a file name, or -")
        }
        guard out != "-" || isatty(STDOUT_FILENO) == 0 else {
            throw CommandFailure(
                .usage, "--out -: standard output is a terminal; give it a file or a pipe")
        }
        let report = options.reporter { (progress: ExportSummary) in
            "exported \(counted(progress.keyCount, "key")), \(sizeText(progress.byteCount))"
        }
        let summary = try Exporter.run(
            source, to: out == "-" ? nil : out, options: conversion, report: report)
        if out != "-" {
            Console.print("\(out): \(text(of: summary))")
        } else if !options.quiet {
            Console.error("standard output: \(text(of: summary))")
        }
        Self.warn(of: summary, in: try Self.format(named: format))
        guard summary.losses.isEmpty || allowLoss else {
            throw CommandFailure(
                .badData,
                "the file was written, but does not fully preserve the keys above. --allow-loss accepts that"
            )
        }
    }

    private func source() throws -> Exporter.Source {
        guard let backup else { return .cluster(try options.access()) }
        guard options.connect == ClusterAccessOptions.defaultAddress, options.rate == nil else {
            throw CommandFailure(.usage, "--connect and --rate are for a cluster, not for a backup")
        }
        guard backup != "-" else {
            throw CommandFailure(.usage, "export reads no pipe: write the backup to a file first")
        }
        try refuseURL(backup, advice: "Name a cluster with --connect host:port")
        return .backup(path: backup)
    }

    static func format(named name: String) throws -> RDBFormat {
        guard let format = RDBFormat(rawValue: name) else {
            throw CommandFailure(.usage, "--format \(name): expected one of \(formats)")
        }
        return format
    }

    private func conversion() throws -> Exporter.Options {
        let chosen = try Self.format(named: format)
        guard 0..<Int(Int32.max) ~= shardedDb else {
            throw CommandFailure(.usage, "--sharded-db \(shardedDb): expected a database number")
        }
        var conversion = Exporter.Options(
            format: chosen, shardedDatabase: shardedDb,
            temporaryDirectory: spoolDirectory)
        conversion.stagesShards = diskSpoolDirectory != nil
        conversion.keepsDocuments = withJson
        return conversion
    }

    private func text(of summary: ExportSummary) -> String {
        let counts = [
            format, sizeText(summary.byteCount), counted(summary.keyCount, "key"),
            counted(summary.libraryCount, "function library", plural: "function libraries"),
        ]
        var lines = [counts.joined(separator: ", "), tableText(summary.rows)]
        if summary.rows.contains(where: \.database.isSharded) {
            lines.append("the sharded keyspace is database \(shardedDb) in the file")
            if shardedDb >= DatabaseID.wholeCount {
                lines.append("start the server with --databases \(shardedDb + 1)")
            }
        }
        if summary.expiredCount > 0 {
            lines.append("omitted \(counted(summary.expiredCount, "expired key"))")
        }
        return lines.joined(separator: "\n")
    }

    static func warn(of summary: ExportSummary, in format: RDBFormat) {
        func note(_ text: String) {
            Console.error("martlet: not exported: \(text.escapedForTerminal)")
        }
        if !summary.users.isEmpty {
            note("users (see ACL LIST): " + summary.users.map { "\($0)" }.joined(separator: ", "))
        }
        if !summary.parameters.isEmpty {
            note("parameters (see CONFIG GET): " + summary.parameters.joined(separator: ", "))
        }
        if summary.scriptCount > 0 {
            note(
                "\(counted(summary.scriptCount, "cached script")), which clients reload on NOSCRIPT"
            )
        }
        if format == .redis70,
            summary.rows.contains(where: { $0.type == "stream" })
        {
            note("the 'inactive' times of stream consumers, which other formats keep")
        }
        for (loss, keys) in summary.losses {
            let lines = keys.examples + (keys.count > keys.examples.count ? ["and others"] : [])
            Console.error(
                "martlet: \(counted(keys.count, "key")): \(Self.text(of: loss)):"
                    + lines.map { "\n    \($0)" }.joined())
        }
    }

    static func text(of loss: RDBLoss) -> String {
        switch loss {
        case .lock: "locks are omitted"
        case .rateLimit: "rate limits are omitted"
        case .onceReply: "ONCE replies are omitted"
        case .searchIndex: "search indexes are omitted, with their aliases; create them again"
        case .document:
            "JSON documents are omitted ('martlet export --with-json' keeps them, for a server with a JSON module)"
        case .fieldTTLs:
            "hash field TTLs are dropped, so the fields never expire (every other --format keeps them)"
        case .memberTTLs:
            "set member TTLs are dropped, so the members never expire (--format redis-8.12 keeps them)"
        case .staleTime: "cached values lose their stale time, and stay until the STALE period ends"
        case .scheduledEntries: "delayed and recurring stream entries are omitted"
        case .retention: "the retention settings of STREAM.SET are dropped"
        case .capture: "capture streams keep their events, but receive no new ones"
        case .workQueue: "work queues become ordinary consumer groups, without automatic redelivery"
        case .unownedEntries:
            "returned and held-back entries, and the backlog of fair queues, are pending for the consumer '\(RDBFormat.placeholderConsumer)' (use XAUTOCLAIM)"
        case .redrivenEntries: "redriven entries become visible to every group"
        case .producers: "IDMP and XCFGSET state is dropped (--format redis-8.8 keeps it)"
        case .unportableListpack:
            "Redis 8.8 and Valkey 9.1 misread a stream field of this exact size (use their own --format)"
        case .partitioning:
            "sharded streams are merged without IDMP state, and their groups may receive entries again"
        case .missingPartitions:
            "sharded streams lack partitions, as when created or deleted between snapshots"
        case .orphanedPartition:
            "partitions of sharded streams that were created or deleted between snapshots are omitted"
        }
    }
}
