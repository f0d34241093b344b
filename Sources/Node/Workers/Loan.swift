import Commands
import Primitives

/// What the event loop keeps while a worker thread has a shard's state. The replica still appends, votes and sends heartbeats,
/// but applies and reads nothing.
final class Loan {
    /// What the worker runs.
    enum Kind {
        case command
        /// It changes nothing, so this replica alone may stop it.
        case readOnlyScript
        case loggedScript
    }

    /// That of the ``WorkerJob``.
    let number: UInt64
    let summary: StateSummary
    let kind: Kind
    private let database: DatabaseID
    private let since: Instant
    private var hasWarned = false
    /// To be freed by the state when it is back.
    var abandonedReaders: [SnapshotFileReader] = []

    init(number: UInt64, kind: Kind, database: DatabaseID, summary: StateSummary, since: Instant) {
        self.number = number
        self.kind = kind
        self.database = database
        self.summary = summary
        self.since = since
    }

    /// Whether new requests get `-BUSY` instead of waiting. As in Redis only a script causes that, and 0 turns it off.
    func refusesRequests(afterMilliseconds threshold: Int, now: Instant) -> Bool {
        kind != .command && threshold > 0 && now.milliseconds(since: since) >= threshold
    }

    /// For the log, once.
    func takeBusyWarning(afterMilliseconds threshold: Int, now: Instant) -> String? {
        guard refusesRequests(afterMilliseconds: threshold, now: now),
            !exchange(&hasWarned, with: true)
        else { return nil }
        return
            "a script in \(database.prose) has been running for \(Double(threshold) / 1000) s: clients of its shard get BUSY"
            + (kind == .readOnlyScript ? " (SCRIPT KILL stops it)" : "")
    }
}

extension CommandError {
    /// Clients recognize it by Redis's first sentence.
    static let busy = CommandError(
        "BUSY Redis is busy running a script. Nothing was done. Try again, or stop a read-only script with SCRIPT KILL."
    )
    static let unkillable = CommandError(
        "UNKILLABLE The script is allowed to write, so all replicas run it. It ends at script-work-limit at the latest, "
            + "and then changes nothing.")
}
