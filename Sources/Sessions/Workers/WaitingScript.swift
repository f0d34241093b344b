import Primitives
import ShardState

/// A job whose script was rolled back at its allowance, and starts again when the log has a ``ScriptGrant`` for its entry.
package struct WaitingScript {
    package let job: WorkerJob
    /// The first later entry that has not been examined.
    package var cursor: LogIndex
    /// The last term in which this replica has proposed the grant.
    package var proposedTerm: Term?

    package init(_ job: WorkerJob) {
        precondition(job.awaitsGrant, "job \(job.number) needs no grant")
        self.job = job
        cursor = job.entry.index.next
    }
}
