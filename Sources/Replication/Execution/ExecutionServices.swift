import Keyspace
import NodeProtocol
import RESP
import Sessions
import ShardState

/// What a shard's requests need in order to run: on an event loop (``LoopServices``), or without clients (``DetachedServices``).
///
/// All generic code over it is in this target, so that the compiler specializes it.
protocol ExecutionServices: ~Copyable {
    /// A plain getter would copy them.
    @_borrowed var settings: LoopSettings { get }
    var executor: CommandExecutor { get set }
    var writer: ReplyWriter { get set }
    var suspended: SuspendedRequest? { get set }
    var longInput: [UInt8] { get set }
    var workInTurn: Int { get }
    /// Whether the request's client is on the event loop that has handed it to this worker.
    var worksForClient: Bool { get }

    /// Lends both parts at once, which two properties of a protocol can't. Outside it, passing on `executor.table` may copy the table.
    mutating func execute(_ body: (inout CommandExecutor, inout ReplyWriter) -> Void)
    /// Runs `body` only on an event loop. It must not change replicated state.
    mutating func onLoop(_ body: (inout LoopServices) -> Void)
    /// With a tag, the reply is written even if no client here gets it.
    mutating func beginReplyInPlace(_ ticket: ReplyTicket?, tag: RequestTag) -> OpenReply
    mutating func endReplyInPlace(_ reply: consuming OpenReply)
    mutating func endReply(_ reply: consuming OpenReply)
    mutating func cancelReply(_ reply: consuming OpenReply)
    func touchesKeys(_ session: SessionIndex?) -> Bool
    mutating func countCall(
        _ row: Int, _ request: Span<UInt8>, of: SessionIndex?, hasFailed: Bool, sharesReading: Bool)
}

typealias Services = ExecutionServices & ~Copyable

extension LoopServices: ExecutionServices {
    var writer: ReplyWriter {
        @inline(always) _read { yield connections.writer }
        @inline(always) _modify { yield &connections.writer }
    }
    var worksForClient: Bool { false }

    @inline(always)
    mutating func execute(_ body: (inout CommandExecutor, inout ReplyWriter) -> Void) {
        body(&executor, &connections.writer)
    }

    @inline(always)
    mutating func onLoop(_ body: (inout LoopServices) -> Void) { body(&self) }

    @inline(always)
    mutating func beginReplyInPlace(_ ticket: ReplyTicket?, tag: RequestTag) -> OpenReply {
        guard tag.isSet, ticket.flatMap({ connections.session($0.session) }) == nil else {
            return connections.beginReplyInPlace(ticket)
        }
        writer.begin(version: tag.version, countsErrors: false)
        return OpenReply(.receipt, of: SessionIndex(0))
    }

    @inline(always)
    mutating func endReplyInPlace(_ reply: consuming OpenReply) {
        connections.endReplyInPlace(reply, into: &outbox)
    }

    mutating func cancelReply(_ reply: consuming OpenReply) { connections.cancelReply(reply) }
}

/// The services of a worker thread or a replay, which have no connections or peers.
struct DetachedServices: ExecutionServices, ~Copyable {
    let settings: LoopSettings
    var executor: CommandExecutor
    var writer = ReplyWriter()
    var suspended: SuspendedRequest?
    var longInput: [UInt8] = []
    var worksForClient = false
    var workInTurn: Int { executor.workInTurn }

    init(_ settings: LoopSettings) {
        self.settings = settings
        executor = CommandExecutor(settings, seed: 0)
        writer.byteLimit = settings.replyByteCount
    }

    mutating func execute(_ body: (inout CommandExecutor, inout ReplyWriter) -> Void) {
        body(&executor, &writer)
    }

    func onLoop(_: (inout LoopServices) -> Void) {}
    func touchesKeys(_: SessionIndex?) -> Bool { true }
    mutating func endTurn() { (executor.workInTurn, executor.lua.messages) = (0, []) }

    mutating func beginReplyInPlace(_ ticket: ReplyTicket?, tag: RequestTag) -> OpenReply {
        precondition(ticket == nil, "a reply to a client outside an event loop")
        writer.begin(version: tag.isSet ? tag.version : .two, isDiscarding: !tag.isSet)
        return OpenReply(.receipt, of: SessionIndex(0))
    }

    mutating func endReplyInPlace(_ reply: consuming OpenReply) { cancelReply(reply) }
    mutating func endReply(_ reply: consuming OpenReply) { cancelReply(reply) }
    mutating func cancelReply(_ reply: consuming OpenReply) {
        _ = reply.end()
        writer.dropReply()
    }

    mutating func countCall(
        _ row: Int, _: Span<UInt8>, of _: SessionIndex?, hasFailed: Bool, sharesReading: Bool
    ) { _ = executor.calls.executed(row, failed: hasFailed, endsRun: !sharesReading) }
}
