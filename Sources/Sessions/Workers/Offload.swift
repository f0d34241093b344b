import Commands
import Primitives
import ShardState

/// What the event loop keeps while a worker thread has a shard's state. The replica still appends, votes and sends heartbeats,
/// but applies and reads nothing.
package final class Offload {
    /// What the worker runs.
    package enum Kind {
        case command
        /// It changes nothing, so this replica alone may stop it.
        case readOnlyScript
        case loggedScript
    }

    /// That of the ``WorkerJob``.
    package let number: UInt64
    package let summary: StateSummary
    package let kind: Kind
    private let database: DatabaseID
    private var since: Instant
    private var hasWarned = false
    /// While no worker has the job.
    package var waiting: WaitingScript?
    /// To be freed by the state when it is back.
    package var abandonedReaders: [SnapshotFileReader] = []

    package init(
        number: UInt64, kind: Kind, database: DatabaseID, summary: StateSummary, since: Instant
    ) {
        self.number = number
        self.kind = kind
        self.database = database
        self.summary = summary
        self.since = since
    }

    /// The script has its grant, and starts again.
    package func endWaiting(now: Instant) { (waiting, since, hasWarned) = (nil, now, false) }

    /// Whether new requests get `-BUSY` instead of waiting. As in Redis only a running script causes that, and 0 turns it off.
    package func refusesRequests(afterMilliseconds threshold: Int, now: Instant) -> Bool {
        waiting == nil && isOverdue(afterMilliseconds: threshold, now: now)
    }

    /// For the log, once.
    package func takeBusyWarning(afterMilliseconds threshold: Int, now: Instant) -> String? {
        guard isOverdue(afterMilliseconds: threshold, now: now),
            !exchange(&hasWarned, with: true)
        else { return nil }
        guard waiting == nil else {
            return
                "a script in \(database.prose) is waiting for other large scripts, and its shard's clients with it"
        }
        return
            "a script in \(database.prose) has been running for \(Double(threshold) / 1000) s: clients of its shard get BUSY"
            + (kind == .readOnlyScript ? " (SCRIPT KILL stops it)" : "")
    }

    private func isOverdue(afterMilliseconds threshold: Int, now: Instant) -> Bool {
        kind != .command && threshold > 0 && now.milliseconds(since: since) >= threshold
    }
}

extension CommandError {
    /// Clients recognize it by Redis's first sentence.
    package static let busy = CommandError(
        "BUSY Redis is busy running a script. Nothing was done. Try again, or stop a read-only script with SCRIPT KILL."
    )
    package static let unkillable = CommandError(
        "UNKILLABLE The script is allowed to write, so all replicas run it. It ends at script-work-limit at the latest, "
            + "and then changes nothing.")
}
