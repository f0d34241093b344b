import Primitives

/// Separates the fsyncs of a `sync` WAL from its writes while it gets periodic entries, so that those never queue behind an fsync.
///
/// Batches are then only written. One fsync at a time runs on another thread, and covers what was written when it began.
///
/// Invariants:
/// - A group's periodic entry counts only once all of that group's earlier records that aren't periodic are synced.
/// - No further batch is written while an fsync is overdue, which bounds what a power failure can take.
struct BackgroundSync: Sendable {
    /// The end of a written batch.
    struct Position: Sendable {
        var flush: UInt64 = 0
        var segment: UInt64 = 0
        var end = 0
    }

    /// After so long without a periodic entry, the WAL syncs each write again.
    private static let idleMilliseconds = 600_000

    private(set) var isActive = false
    private(set) var isOverdue = false
    private(set) var running: (position: Position, since: Instant)?
    private var wasUsed = false
    private var lastUse = Instant.zero
    private var written = Position()
    /// The last batch that must be synced as soon as it is written.
    private var wanted: UInt64 = 0
    /// By group, the last batch with a record that isn't periodic.
    private var awaited = SortedMap<GroupID, UInt64>()

    mutating func notePeriodicEntry() { (isActive, wasUsed) = (true, true) }

    /// Notes any other record of the batch that will get the number `flush`.
    mutating func noteRecord(of group: GroupID?, in flush: UInt64) {
        if let group { awaited[group] = flush }
        request(through: flush)
    }

    mutating func request(through flush: UInt64) { wanted = max(wanted, flush) }

    mutating func noteWritten(_ position: Position) { written = position }

    func awaitedBatch(of group: GroupID) -> UInt64 { awaited[group] ?? 0 }

    /// Starts an fsync if one is wanted for a written batch after `requested`, the last one that another fsync covers.
    mutating func begin(after requested: UInt64, now: Instant) -> Position? {
        guard running == nil, wanted > requested, written.flush > requested else { return nil }
        running = (written, now)
        return written
    }

    /// Returns what the finished fsync has made durable.
    mutating func end() -> Position {
        guard let finished = running.take() else {
            preconditionFailure("an fsync has ended that was not begun")
        }
        isOverdue = false
        return finished.position
    }

    /// `copyingSince`: when the copy of an overlapping batch was begun, if the next fsync has to wait for one.
    mutating func tick(isSynced: Bool, copyingSince: Instant?, now: Instant) {
        if exchange(&wasUsed, with: false) { lastUse = now }
        isOverdue = false
        if let since = running?.since ?? copyingSince {
            isOverdue = now.milliseconds(since: since) >= WALLimits.syncIntervalMilliseconds
        } else if isSynced, now.milliseconds(since: lastUse) >= Self.idleMilliseconds {
            self = BackgroundSync()
        }
    }
}
