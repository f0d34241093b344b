import Commands
import Keyspace
import Primitives
import RESP
import Replication
import Sessions
import ShardState

/// Runs consecutive ``DispatchTable/Row/isPlainRead`` requests on applied state, with one context for all. The caller has established that
/// the state is current, and has prepared the reply writer.
struct PlainReader: ~Copyable {
    /// What consecutive reads of one command share. As a local value of the caller, its body isn't retained for each read.
    struct Command {
        let row: Int
        fileprivate let body: ReadBody
        fileprivate let isBrief: Bool

        @inline(always)
        init(_ row: Int, _ services: borrowing LoopServices) {
            guard let body = services.executor.table.bodies[row].read else {
                preconditionFailure("a plain read without a body")
            }
            (self.row, self.body, isBrief) = (row, body, services.executor.table.rows[row].isBrief)
        }
    }

    private let session: SessionIndex?
    private var context: ExecutionContext
    private(set) var shard = ShardIndex(-1)

    @inline(always)
    init(for session: SessionIndex?, touchesKeys: Bool, _ services: borrowing LoopServices) {
        self.session = session
        context = services.executor.plainReadContext()
        context.touchesKeys = touchesKeys
    }

    @inline(always)
    init(for session: SessionIndex, _ services: borrowing LoopServices) {
        self.init(for: session, touchesKeys: services.touchesKeys(session), services)
    }

    /// Whether a request is a valid plain read.
    @inline(always)
    static func accepts(
        _ request: borrowing Request, _ hints: RequestHints, _ services: borrowing LoopServices
    ) -> Bool {
        if hints.path.isSimple || hints.row < 0 { return hints.path == .read }
        let row = services.executor.table.rows[Int(hints.row)]
        return row.isPlainRead && row.subcommands.isEmpty && row.acceptsCount(request.count)
            && request.count > 1 && !PartitionKey.isOne(request[1])
    }

    /// How many keys the last read has used.
    var usedKeyCount: Int { context.uses.count }
    /// The last of them.
    var usedKeyHash: UInt64? { context.uses.count > 0 ? context.uses.lastHash : nil }

    /// Returns the state to run the next reads of `database` on. `present` is the leader's clock.
    @inline(always)
    mutating func select(
        _ shard: ShardIndex, in database: DatabaseID, present: Int64, _ replicas: borrowing Replicas
    ) -> StateMachine? {
        self.shard = shard
        let point = replicas.shards[shard].readPoint(in: database)
        (context.now, context.present, context.index) = (point.stamp, present, point.index.rawValue)
        return replicas.shards[shard].machine
    }

    /// - Returns: `false`, with nothing written, if the read needs a log entry or a worker thread. That ends the reader's use.
    @inline(always)
    mutating func run(
        _ request: borrowing Request, _ command: Command, at location: KeyLocation,
        on machine: StateMachine, _ services: inout LoopServices
    ) -> Bool {
        if !command.isBrief { services.executor.beginCall(command.row) }
        context.uses.count = 0
        let isFinal = services.executor.read(
            plain: command.row, command.body, request, at: location, on: machine, &context,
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
        _ request: borrowing Request, _ command: Command, isFollowed: Bool,
        _ services: inout LoopServices
    ) {
        services.countCall(
            command.row, request.bytes, of: session, hasFailed: services.connections.writer.isError,
            sharesReading: isFollowed && command.isBrief && !services.executor.calls.timesEach
                && request.bytes.count <= briefByteCount)
        services.connections.continueReplies()
    }
}
