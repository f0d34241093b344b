import Commands
import Keyspace
import Primitives
import RESP
import Replication
import Sessions
import ShardState

/// Runs one session's ``DispatchTable/Row/isPlainRead`` requests on applied state, with one context for all. The caller has established that
/// the state is current, and has prepared the reply writer.
struct PlainReader: ~Copyable {
    private let session: SessionIndex
    private var context: ExecutionContext
    private var machine: StateMachine?
    private(set) var shard = ShardIndex(-1)

    @inline(always)
    init(for session: SessionIndex, _ services: borrowing LoopServices) {
        self.session = session
        context = services.executor.plainReadContext()
        context.touchesKeys = services.touchesKeys(session)
    }

    /// How many keys the last read has used.
    var usedKeyCount: Int { context.uses.count }
    /// The last of them.
    var usedKeyHash: UInt64? { context.uses.count > 0 ? context.uses.lastHash : nil }

    /// `present` is the leader's clock.
    @inline(always)
    mutating func select(_ shard: ShardIndex, present: Int64, _ replicas: borrowing Replicas) {
        (self.shard, machine) = (shard, replicas.shards[shard].machine)
        (context.now, context.present) = (replicas.shards[shard].appliedStamp, present)
        context.index = replicas.shards[shard].appliedIndex.rawValue
    }

    /// - Returns: `false`, with nothing written, if the read needs a log entry or a worker thread. That ends the reader's use.
    @inline(always)
    mutating func run(
        _ request: borrowing Request, _ row: Int, at location: KeyLocation,
        _ services: inout LoopServices
    ) -> Bool {
        guard let machine else { return false }
        services.beginCall(row)
        context.uses.count = 0
        let isFinal = services.executor.read(
            plain: row, request, at: location, on: machine, &context,
            into: &services.connections.writer)
        if isFinal {
            services.countLookups(context)
        } else {
            services.connections.writer.dropReply()
        }
        return isFinal
    }

    /// Counts the call that has just run, and prepares the writer for the next.
    @inline(always)
    func finish(
        _ request: borrowing Request, _ row: Int, isFollowed: Bool, _ services: inout LoopServices
    ) {
        services.countCall(
            row, request.bytes, of: session, hasFailed: services.connections.writer.isError,
            isFollowed: isFollowed)
        services.connections.continueReplies()
    }
}
