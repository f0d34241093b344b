import Keyspace
import Commands
import Primitives
import RESP

/// A request that has outgrown its turn on the event loop, with the state that it runs on.
///
/// Sendable because one thread has it at a time: the loop keeps no reference to it or to ``machine`` from
/// ``LoopEffect/work(_:)`` until ``LoopCore/jobFinished(_:now:)``.
package final class WorkerJob: @unchecked Sendable {
    /// Unique within its loop.
    package let number: UInt64
    let shard: ShardIndex
    /// The entry that is being applied.
    let entry: CrashMark
    var request: SuspendedRequest
    var machine: StateMachine?
    var outcome: Outcome?

    struct Outcome {
        var reply: [UInt8]
        var nanoseconds: UInt64
        /// All of the request's ``CommandReport/work``.
        var work: Int
        var records: CommandExecutor.Records
    }

    init(
        number: UInt64, shard: ShardIndex, entry: CrashMark, _ request: SuspendedRequest,
        on machine: StateMachine
    ) {
        self.number = number
        self.shard = shard
        self.entry = entry
        self.request = request
        self.machine = machine
    }
}

/// All that a worker must know of a request.
struct SuspendedRequest {
    let row: Int
    let bytes: [UInt8]
    let isRead: Bool
    /// `nil` on a replica without the client.
    let ticket: ReplyTicket?
    let tag: RequestTag
    let version: RESPVersion
    let isDiscarding: Bool
    let present: Moment
    let dataByteCount: Int
    var context: ExecutionContext
    var continuation: Continuation
    /// Whether the node has a `MONITOR` client.
    var isTraced = false

    var kind: Loan.Kind {
        guard let script = continuation.script else { return .command }
        return isRead || !script.run.mayWrite && continuation.transaction == nil
            ? .readOnlyScript : .loggedScript
    }
}
