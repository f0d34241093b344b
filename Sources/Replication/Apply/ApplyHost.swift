import Commands
import Keyspace
import Primitives
import Sessions
import ShardState

/// What an ``EntryApplier`` leaves to its caller: reads, clients' timeouts and proposals. A host must not change replicated state.
///
/// Calls are synchronous, because a read must see the state between two writes. Those on the request path have their own methods.
protocol ApplyHost: ~Copyable {
    mutating func add(_ event: ReplicaEvent)
    mutating func handle(
        _ event: ApplyEvent, on shard: ShardIndex, now: Moment, using services: inout LoopServices)
    mutating func runBound(
        _ read: PendingOperation, _ bytes: [UInt8], on shard: ShardIndex, context: ExecutionContext,
        present: Int64, isLast: Bool, isFollowed: Bool, now: Moment,
        using services: inout LoopServices
    ) -> Bool
    mutating func wakeReads(
        for changed: ChangedKeys, on shard: ShardIndex, context: ExecutionContext, now: Moment,
        using services: inout LoopServices)
    mutating func noteStart(
        of wait: CommandReport.Wait, at place: WaitingPlace, for ticket: ReplyTicket?, now: Moment,
        using services: inout LoopServices)
    mutating func noteEnd(
        of place: WaitingPlace, for ticket: ReplyTicket?, using services: inout LoopServices)
}

typealias Host = ApplyHost & ~Copyable

/// An infrequent step of an entry. A blocked write is identified by its number in ``StateMachine/waiters``.
enum ApplyEvent {
    case stateCheck
    case slotsChanged
    case expired(reachedLimit: Bool)
    case evicted(DatabaseID, byteCount: Int, [AppliedEviction])
    indirect case emptied(DatabaseID, ExecutionContext)
    /// The key has more blocked writes than one command may serve.
    case blockedClientsLeft(key: UInt64)
    case unblocked(UInt64, BlockedClientQueue.BlockedClient?, ReplyTicket?, WaitEnding)
    /// A new term, a split or a change of custody has ended the wait.
    case dropped(UInt64, SlotID, ReplyTicket?)
}
