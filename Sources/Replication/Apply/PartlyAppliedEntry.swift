import Commands
import Keyspace
import Primitives
import Sessions
import ShardState

/// How far an entry is applied. One whose commands take long is applied in several turns: heartbeats, and
/// what other shards have to do, come in between.
struct PartlyAppliedEntry: Sendable {
    /// The index of its shard in ``Replicas/shards``.
    let shard: ShardIndex
    let entry: LogEntry
    /// The batch that became the entry, if this replica has proposed it.
    var batch: Batch?
    let commandCount: Int
    let seed: UInt64
    var context: ExecutionContext
    /// The number of the next command, and where it is in the payload.
    var number = 0
    var offset = EntryPayload.headerByteCount
    /// Which of the batch's operations is next.
    var operation = 0
    private var lastTag = RequestTag.none
    /// Why this release can't apply the rest.
    var unknown: String?

    @inline(always)
    init(_ entry: LogEntry, of shard: ShardIndex, kind: StateMachine.Kind, batch: consuming Batch?)
    {
        let header =
            entry.kind == .command && kind == .shard
            ? try? EntryPayload.header(of: entry.payload.span) : nil
        // Changing a field afterwards would copy the whole value.
        var context = ExecutionContext(
            now: entry.stamp, index: entry.index.rawValue,
            featureVersion: header?.featureVersion ?? 0)
        context.isOfEntry = true
        self.shard = shard
        self.entry = entry
        self.batch = consume batch
        commandCount = header?.commandCount ?? 0
        seed = header?.seed ?? 0
        self.context = context
    }

    var isDone: Bool {
        number == commandCount && operation == batch?.operations.count ?? 0 && unknown == nil
    }

    /// Goes on to the next command.
    @inline(__always)
    mutating func begin(_ command: EntryPayload.Command) {
        offset = command.request.upperBound
        context.begin(
            in: command.location.database, slot: command.location.slot,
            seed: seed &+ UInt64(truncatingIfNeeded: number))
        number &+= 1
    }

    /// The tag of the present command. To be called once for each.
    @inline(__always)
    mutating func takeTag(of command: EntryPayload.Command, in payload: Span<UInt8>) -> RequestTag {
        switch command.tagging {
        case .none: return .none
        case .explicit:
            lastTag = RequestTag(in: payload, at: command.request.lowerBound - RequestTag.byteCount)
        case .next: lastTag = lastTag.next
        }
        return lastTag
    }

    /// The operation of the present write, if the batch is this replica's; `operations` are the batch's.
    @inline(__always)
    mutating func takeOperation(of operations: Span<PendingOperation>) -> PendingOperation? {
        guard batch != nil else { return nil }
        defer { operation &+= 1 }
        return operations[operation]
    }

    /// Continues after a request that a worker has run. A read had a context of its own.
    mutating func resume(after request: SuspendedRequest, context: ExecutionContext) {
        if !request.isRead { self.context = context }
        self.context.report.isSuspended = false
    }

    /// Goes back before the present write, whose command this release doesn't know.
    @inline(never)
    mutating func stopBeforeUnknown(hadOperation: Bool) {
        number -= 1
        if hadOperation { operation -= 1 }
        unknown = "its command \(number) is unknown"
    }

    /// Goes back before the present command, which can't be read.
    ///
    /// - Returns: `false`.
    mutating func stopBeforeUnreadable() -> Bool {
        number -= 1
        unknown = "its command \(number) can't be read"
        return false
    }

    /// Whether a shard's operation `number`, which is not decided yet, is one of the batch's.
    func holds(_ number: UInt64, of shard: ShardIndex) -> Bool {
        shard == self.shard && number <= batch?.lastOperation ?? 0
    }
}

extension Replicas {
    package func isPartlyApplied(_ index: ShardIndex) -> Bool {
        scheduler.isPartlyApplied(index)
    }

    /// Gives up the rest of an entry, since the state that it was being applied to is replaced or dropped.
    /// Its clients are told that the outcome is unknown.
    mutating func dropPartlyApplied(
        of index: ShardIndex, using services: inout LoopServices
    ) {
        guard isPartlyApplied(index) else { return }
        let part = scheduler.takePartial(of: index)
        guard var batch = part.batch else { return }
        batch.operations.removeFirst(part.operation)
        giveUp(on: batch, of: index, using: &services)
    }
}
