import Admin
import ArgumentParser
import Backup
import CommandLineSupport
import FoundationEssentials
import Primitives

/// `martlet recover`: a backup of a past state, from data directories.
struct PointInTimeCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "recover",
        abstract: "Make a backup of an earlier point in time from data directories.",
        discussion: """
            The nodes need journal.retention. The directories must together hold a replica of every shard. \
            They are only read, and may be copies or belong to running nodes. Without a time, the command lists \
            the recoverable times and the flushes. To undo the last flush while clients keep writing:

              martlet recover DIRECTORY --before-flush latest --out FILE
              martlet restore FILE --keep-existing

            This is not 'martlet cluster recover', which forces a quorum after nodes are lost for good, and can \
            lose writes.
            """)

    @Argument(help: "Data directories of one cluster.", completion: .directory)
    var directories: [String] = []

    @Option(
        help: ArgumentHelp(
            "Recover the state at a time, such as 2026-03-01T09:30:00.250Z, '5 minutes ago', a Unix time, or 'latest'.",
            valueName: "time"))
    var to: String?

    @Option(
        help: ArgumentHelp(
            "Recover the state just before a flush: a listed or logged recovery point, or 'latest'.",
            valueName: "point"))
    var beforeFlush: String?

    @Option(
        help: ArgumentHelp("Output file, which must not exist.", valueName: "file"),
        completion: .file())
    var out: String?

    @Flag(
        help:
            "The nodes had stopped or crashed before their directories were read or copied: also recover their last second. Needs a majority of each shard's replicas."
    )
    var stopped = false

    @Flag(help: "Suppress progress output.")
    var quiet = false

    func run() throws {
        guard !directories.isEmpty else {
            throw CommandFailure(
                .usage,
                "expected a data directory. 'martlet recover' makes a backup of an earlier state and changes nothing; "
                    + "after a permanent loss of quorum, see 'martlet cluster recover'")
        }
        let now = Int64(Date().timeIntervalSince1970 * 1000)
        let requested = try requestedPoint(now: now)
        // Otherwise a flush of a moment ago would be missed, and an older one taken for the latest.
        if requested == nil, !stopped { ClusterHistory.wait(for: now, in: directories) }
        let report = progressReporter(isQuiet: quiet) { (byteCount: Int) in
            "scanned \(sizeText(byteCount)) of WAL"
        }
        let history = try ClusterHistory(
            directories: directories, areStopped: stopped, report: report)
        for warning in history.warnings { Console.error("martlet: warning: \(warning)") }
        guard
            let point = requested ?? history.recoverableTimes.last.map({ .time($0.upperBound) })
        else {
            throw CommandFailure(.badData, history.summary)
        }
        guard let out else { return try list(history) }
        guard requested == nil, beforeFlush != nil else {
            if requested == nil, !stopped, case .time(let time) = point, time < now,
                history.lastEntryTime > time
            {
                Console.error(
                    "martlet: warning: the logs have later entries, until \(timestampText(history.lastEntryTime)). "
                        + "If the nodes had stopped before these directories were read or copied, --stopped recovers them"
                )
            }
            return try recover(history, at: point, to: out)
        }
        guard let flush = try history.flushes().last else {
            throw CommandFailure(
                .badData, "no flush was found. \(Self.scriptAdvice)\n\(history.summary)")
        }
        Console.print(
            "the latest flush outside scripts: \(flush.action) at \(timestampText(flush.time))")
        try recover(history, at: .beforeFlush(flush.time, flush.database), to: out)
    }

    private static let scriptAdvice =
        "For a flush in a script, take the recovery point from the log of the shard's leader."

    private func list(_ history: ClusterHistory) throws {
        Console.print(history.summary)
        let times = history.recoverableTimes
        let flushes = try history.flushes().filter { flush in
            times.contains { $0.contains(flush.time) }
        }
        var table = TextTable(["FLUSH", "RECOVERY POINT"])
        for flush in flushes { table.add([flush.action, "--before-flush \(flush.point)"]) }
        Console.print(flushes.isEmpty ? "No flush was found." : table.text)
        Console.print(Self.scriptAdvice)
    }

    /// Checks the options. `nil` stands for the latest time or flush.
    private func requestedPoint(now: Int64) throws -> RecoveryPlan.Point? {
        guard to == nil || beforeFlush == nil else {
            throw CommandFailure(.usage, "--to and --before-flush exclude each other")
        }
        if to == nil, beforeFlush == nil, out == nil { return nil }
        guard let text = to ?? beforeFlush, let out, out != "-", !out.isEmpty else {
            throw CommandFailure(
                .usage, "a recovery needs --out with a file name, and --to or --before-flush")
        }
        guard !FileManager.default.fileExists(atPath: out) else {
            throw CommandFailure(.usage, "\(out) already exists and will not be overwritten")
        }
        try refuseRemoteOutput(out, advice: "rclone copyto FILE REMOTE:BUCKET/NAME")
        let words = text.split(
            separator: "/", maxSplits: to == nil ? 1 : 0, omittingEmptySubsequences: false)
        let expression = TimeExpression(String(words[0]), now: now)
        if expression == .latest, words.count == 1 { return nil }
        guard case .instant(let time)? = expression else {
            throw CommandFailure(
                .usage,
                "\(text.escapedForTerminal): expected a time with its zone, such as 2026-03-01T09:30:00.250Z or "
                    + "'2026-03-01 10:30 +01:00', a Unix time, '5 minutes ago' or 'latest'. No zone is assumed for a local time"
            )
        }
        guard words.count > 1 else { return to == nil ? .beforeFlush(time, nil) : .time(time) }
        if let database = DatabaseID.all.first(where: {
            words[1] == $0.number.map { "db\($0)" } ?? "sharded"
        }) {
            return .beforeFlush(time, database)
        }
        guard words[1].hasPrefix("entry"), let index = UInt64(words[1].dropFirst(5)), index > 0
        else {
            throw CommandFailure(
                .usage,
                "\(text): expected the recovery point of a flush's log line, such as 2026-03-01T09:30:00.250Z/db0"
            )
        }
        return .beforeEntry(LogIndex(index), stamp: time)
    }

    private func recover(_ history: ClusterHistory, at goal: RecoveryPlan.Point, to out: String)
        throws
    {
        let plan = try RecoveryPlan(history, at: goal)
        if let flush = plan.includedFlush {
            Console.error(
                "martlet: warning: this state follows a flush at \(timestampText(flush))")
        }
        let report = progressReporter(isQuiet: quiet) { (progress: BackupProgress) in
            "recovered \(counted(progress.shardCount, "shard")), \(sizeText(progress.byteCount))"
        }
        let done = try RecoveredBackup.write(
            plan, to: out, version: Program.version, report: report)
        let point =
            plan.excludedFlush.map { "before the flush at \(timestampText($0))" }
            ?? "at \(timestampText(plan.time))"
        Console.print(
            "\(out): the state \(point), \(counted(done.shardCount, "shard")), \(sizeText(done.byteCount))"
        )
        var options = "--keep-existing"
        if case .beforeFlush(_, let database?) = goal {
            options += " --db \(database.number.map(String.init) ?? "sharded")"
        }
        Console.print(
            "The cluster is unchanged. 'martlet restore \(options)' adds the keys that it lacks.")
    }
}
