import EventLoop
import Glibc
import Journal
import Primitives
import Telemetry

/// Retention for point-in-time recovery: stores the commit marks, and deletes the files that ``WALDirectory`` has archived once
/// they expire or the disk runs low.
///
/// A file's age counts from its archiving. The files that were live at any instant suffice to rebuild that instant's state, so
/// expiry needs no knowledge of their contents.
///
/// Sendable: `reported`, `cutByteCount`, `historyStart`, `isEnded` and `thread` are guarded by the lock, and only the archive's thread uses the other variables.
final class Archive: @unchecked Sendable {
    private struct Item {
        let path: String
        let byteCount: Int
        let archivedAt: Int64
    }

    private static let intervalMilliseconds = 500
    private static let warningMilliseconds = 60_000

    private let configuration: NodeConfiguration
    private let directories: [String]
    private let marksPath: String
    private let startPath: String
    private let lock = Lock()
    private var reported = SortedMap<GroupID, CommitMark>()
    private var cutByteCount = 0
    private var historyStart: HistoryStart?
    private var isEnded = false
    private var thread: WorkerThread?
    private var marks = CommitMarks()
    private var storedStart: HistoryStart?
    private var nextExpiry = Int64.min
    private var nextWarningAt: [String: Instant] = [:]

    /// `nil` if retention is off and has left no files.
    init?(_ configuration: NodeConfiguration, _ directory: DataDirectory) {
        self.configuration = configuration
        directories = (0..<directory.walCount).map {
            directory.walPath($0) + "/" + WALFile.archiveName
        }
        marksPath = directory.path + "/" + CommitMarks.fileName
        startPath = directory.path + "/" + HistoryStart.fileName
        loadStart()
        guard configuration.settings.retentionMilliseconds == 0 else { return }
        guard (try? items().isEmpty) == false else { return nil }
        configuration.log(
            .warning,
            "journal.retention is off, but \(directory.path)/journal-*/\(WALFile.archiveName) still has files. "
                + "They stay until you delete them or the disk runs low")
    }

    /// Moves a file that the WAL no longer needs into its archive.
    ///
    /// - Returns: `false` if it holds no history, or is gone.
    static func keep(_ file: WALFile, of wal: String) throws(SystemError) -> Bool {
        let (path, directory) = (wal + "/" + file.name, wal + "/" + WALFile.archiveName)
        guard try FileSystem.exists(path) else { return false }
        switch file {
        case .segment(let sequence):
            let header = try File(path, O_RDONLY).read(HistoryScan.headerByteCount, at: 0)
            guard HistoryScan.isUsed(sequence, header: header) else { return false }
        case .snapshot: break
        case .partialSnapshot, .suspect, .head: return false
        }
        try FileSystem.makeDirectory(directory)
        try FileSystem.touch(path)
        try FileSystem.rename(path, to: directory + "/" + file.name)
        return true
    }

    func start() throws(SystemError) {
        let started = try WorkerThread(name: "archive") { [self] in run() }
        lock.withLock { thread = started }
    }

    func report(_ marks: [CommitMark]) {
        lock.withLock { for mark in marks { reported[mark.group] = mark } }
    }

    /// How much history was deleted before it expired.
    var droppedByteCount: Int { lock.withLock { cutByteCount } }

    var window: RecoveryWindow? {
        lock.withLock { historyStart?.window(now: SystemClock.now().wallMilliseconds) }
    }

    /// Records that a file which was live until `time` is missing from the archive.
    func noteLoss(through time: Int64) { lock.withLock { historyStart?.noteLoss(through: time) } }

    /// Stores the last marks, and waits for the thread.
    func finish() {
        let running = lock.withLock {
            isEnded = true
            lock.signal()
            return thread.take()
        }
        running?.join()
    }

    private func run() {
        if let stored = try? CommitMarks(decoding: FileSystem.read(marksPath)) { marks = stored }
        while true {
            let (news, isLast) = lock.withLock {
                if !isEnded { lock.wait(milliseconds: Self.intervalMilliseconds) }
                return (exchange(&reported, with: SortedMap()).values, isEnded)
            }
            do { try prune() } catch { warn("archived files can't be deleted", "\(error)") }
            do { try store(news) } catch {
                warn("point-in-time recovery can't reach the latest writes", "\(error)")
            }
            storeStart()
            if isLast { return }
        }
    }

    private func loadStart() {
        let now = SystemClock.now().wallMilliseconds
        let retention = Int64(configuration.settings.retentionMilliseconds)
        storedStart = HistoryStart(path: startPath)
        historyStart = storedStart
        historyStart?.adopt(retention: retention, now: now)
        // Without retention, the thread may never run.
        guard retention > 0 else { return storeStart() }
        guard historyStart == nil else { return }
        // Releases before 0.4.0 kept an archive without this file.
        historyStart = HistoryStart(
            time: (try? items())?.first?.archivedAt ?? now, retention: retention)
    }

    private func storeStart() {
        guard let start = lock.withLock({ historyStart }), start != storedStart else { return }
        do {
            try start.store(at: startPath)
            storedStart = start
        } catch {
            warn("the recovery window may be overstated after a restart", "\(error)")
        }
    }

    private func store(_ news: [CommitMark]) throws(SystemError) {
        guard !news.isEmpty, configuration.settings.retentionMilliseconds > 0 else { return }
        for mark in news { marks.add(mark) }
        marks.expire(afterMilliseconds: configuration.settings.retentionMilliseconds)
        try FileSystem.replace(marksPath, with: marks.encode())
    }

    private func prune() throws(SystemError) {
        let now = SystemClock.now().wallMilliseconds
        let retention = Int64(configuration.settings.retentionMilliseconds)
        let room = try FileSystem.room(at: configuration.settings.dataDirectory)
        let wanted = leastFreeByteCount(ofDisk: room.byteCount)
        // Some file systems report freed space late, so the shortfall is counted down instead of measured again.
        var shortfall = room.byteCount == 0 ? 0 : wanted - room.availableByteCount
        guard shortfall > 0 || retention > 0 && now >= nextExpiry else { return }
        var next = now + retention
        for item in try items() {
            if retention == 0 || item.archivedAt + retention > now {
                guard shortfall > 0 else {
                    next = min(next, item.archivedAt + retention)
                    break
                }
                warn(
                    "journal.retention is not met",
                    "deleting history archived \((now - item.archivedAt) / 1000) s ago, because only "
                        + "\(room.availableByteCount >> 20) MB of disk space are free and "
                        + "journal.retention-min-free requires \(wanted >> 20) MB")
                lock.withLock { cutByteCount += item.byteCount }
                noteLoss(through: item.archivedAt)
            }
            try FileSystem.remove(item.path)
            shortfall -= item.byteCount
        }
        nextExpiry = next
        // Without space for a new segment, the WAL recycles old ones instead of archiving them.
        if shortfall > wanted - configuration.settings.segmentByteCount { noteLoss(through: now) }
    }

    private func leastFreeByteCount(ofDisk size: Int) -> Int {
        let chosen = configuration.settings.retentionFreeByteCount
        return max(
            chosen > 0 ? chosen : min(size / 4, 10 << 30),
            2 * directories.count * configuration.settings.segmentByteCount)
    }

    /// Oldest first.
    private func items() throws(SystemError) -> [Item] {
        var items: [Item] = []
        for directory in directories where try FileSystem.exists(directory) {
            for name in try FileSystem.names(in: directory) where WALFile(name: name) != nil {
                let path = directory + "/" + name
                let usage = try FileSystem.usage(of: path)
                items.append(
                    Item(path: path, byteCount: usage.byteCount, archivedAt: usage.modifiedAt))
            }
        }
        return items.sorted { ($0.archivedAt, $0.path) < ($1.archivedAt, $1.path) }
    }

    private func warn(_ subject: String, _ cause: String) {
        let now = SystemClock.sinceBoot()
        guard now >= nextWarningAt[subject, default: .zero] else { return }
        nextWarningAt[subject] = now.advanced(milliseconds: Self.warningMilliseconds)
        configuration.log(.warning, "\(subject): \(cause)")
    }
}
