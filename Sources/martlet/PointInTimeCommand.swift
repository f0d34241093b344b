import Admin
import ArgumentParser
import Backup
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
            the recoverable times. Load the result with 'martlet restore'.

            After a permanent loss of quorum, see 'martlet cluster recover' instead.
            """)

    @Argument(help: "Data directories of one cluster.", completion: .directory)
    var directories: [String]

    @Option(
        help: ArgumentHelp(
            "Recover the state at a time, such as 2026-03-01T09:30:00.250Z, or 'latest'.",
            valueName: "time"))
    var to: String?

    @Option(
        help: ArgumentHelp(
            "Recover the state just before the flush that a node logged with this recovery point.",
            valueName: "point"))
    var beforeFlush: String?

    @Option(
        help: ArgumentHelp("Output file, which must not exist.", valueName: "file"),
        completion: .file())
    var out: String?

    @Flag(help: "Suppress progress output.")
    var quiet = false

    func run() throws {
        let requested = try requestedPoint()
        let report = progressReporter(isQuiet: quiet) { (byteCount: Int) in
            "scanned \(sizeText(byteCount)) of WAL"
        }
        let history = try ClusterHistory(directories: directories, report: report)
        for warning in history.warnings { Console.error("martlet: warning: \(warning)") }
        guard
            let point = requested ?? history.recoverableTimes.last.map({ .time($0.upperBound) })
        else {
            throw CommandFailure(.badData, history.summary)
        }
        guard let out else { return Console.print(history.summary) }
        try recover(history, at: point, to: out)
    }

    /// Checks the options. `nil` stands for the latest time.
    private func requestedPoint() throws -> RecoveryPlan.Point? {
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
        if to == "latest" { return nil }
        let words = text.split(
            separator: "/", maxSplits: to == nil ? 1 : 0, omittingEmptySubsequences: false)
        guard let time = parseTimestamp(String(words[0])) else {
            throw CommandFailure(
                .usage,
                "\(text): expected a time with its zone, such as 2026-03-01T09:30:00.250Z or "
                    + "2026-03-01T10:30:00+01:00")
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
            plan, to: out, version: Martlet.version, report: report)
        let point =
            plan.excludedFlush.map { "before the flush at \(timestampText($0))" }
            ?? "at \(timestampText(plan.time))"
        Console.print(
            "\(out): the state \(point), \(counted(done.shardCount, "shard")), \(sizeText(done.byteCount))"
        )
    }
}
