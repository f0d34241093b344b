import Commands
import Keyspace
import Primitives
import RESP
import ShardState

/// A request that has outgrown its turn on the event loop, with the state that it runs on.
///
/// Sendable because one thread has it at a time: the loop keeps no reference to it or to ``machine`` from
/// ``LoopEffect/work(_:)`` until ``LoopCore/jobFinished(_:now:)``.
package final class WorkerJob: @unchecked Sendable {
    /// Unique within its loop.
    package let number: UInt64
    package let shard: ShardIndex
    /// The entry that is being applied.
    package let entry: CrashMark
    package var request: SuspendedRequest
    package var machine: StateMachine?
    package var outcome: Outcome?

    /// `work` is all of the request's ``CommandReport/work``.
    package typealias Outcome = (
        reply: [UInt8], nanoseconds: UInt64, work: Int, records: CommandExecutor.Records
    )

    package init(
        number: UInt64, shard: ShardIndex, entry: CrashMark, _ request: SuspendedRequest,
        on machine: StateMachine
    ) {
        self.number = number
        self.shard = shard
        self.entry = entry
        self.request = request
        self.machine = machine
    }

    /// Whether it must run again, after ``resume(under:)``.
    package var awaitsGrant: Bool { request.continuation.awaitsGrant }

    package func resume(under grant: ScriptGrant) {
        precondition(
            awaitsGrant && grant.index == entry.index,
            "job \(number) of entry \(entry.index) gets the grant for \(grant.index)")
        machine?.grant = (grant, request.context.grownByteCount)
        (request.continuation.awaitsGrant, request.continuation.isGranted) = (false, true)
    }
}

/// All that a worker must know of a request.
package struct SuspendedRequest {
    package let row: Int
    package let bytes: [UInt8]
    package let isRead: Bool
    /// `nil` on a replica without the client.
    package let ticket: ReplyTicket?
    package let tag: RequestTag
    package let version: RESPVersion
    package let isDiscarding: Bool
    package let present: Moment
    package let dataByteCount: Int
    package var context: ExecutionContext
    package var continuation: Continuation
    /// Whether the node has a `MONITOR` client, or samples keys.
    package var isTraced = false

    package init(
        _ row: Int, _ bytes: [UInt8], isRead: Bool, _ context: ExecutionContext,
        for ticket: ReplyTicket?, tag: RequestTag, _ executor: borrowing CommandExecutor,
        _ writer: borrowing ReplyWriter
    ) {
        (self.row, self.bytes, self.isRead, self.context) = (row, bytes, isRead, context)
        (self.ticket, self.tag, continuation) = (ticket, tag, executor.continuation)
        (version, isDiscarding) = (writer.version, writer.isDiscarding)
        (present, dataByteCount) = (executor.present, executor.dataByteCount)
    }

    package var kind: Offload.Kind {
        guard let script = continuation.script else {
            return continuation.awaitsGrant ? .loggedScript : .command
        }
        return isRead || !script.run.mayWrite && continuation.transaction == nil
            ? .readOnlyScript : .loggedScript
    }
}
