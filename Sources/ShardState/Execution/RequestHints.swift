import Keyspace
import Primitives
import RESP

/// Which fast paths a request is eligible for. It is computed once, when the request is parsed. The paths themselves check only the
/// session and the shard, whose state may change within a pipeline.
package enum FastPath: UInt8, Sendable {
    /// The request needs general routing.
    case general
    /// `PUBLISH` or `SPUBLISH`.
    case message
    /// A ``DispatchTable/Row/isSimple`` request that its shard takes singly.
    case single
    /// A simple ``DispatchTable/Row/isPlainRead``.
    case read
    /// A simple write that only the log can answer.
    case write

    package var isSimple: Bool { rawValue >= Self.single.rawValue }

    /// The part of the rule that requests with the same command and argument count share.
    @inline(always)
    init(_ row: DispatchTable.Row, argumentCount: Int) {
        if !row.acceptsCount(argumentCount) {
            self = .general
        } else if !row.isSimple {
            self = row.isMessage ? .message : .general
        } else if row.isDisabled {
            self = .general
        } else if row.isPlainRead {
            self = .read
        } else {
            self = argumentCount < row.onlyLoggedCount ? .write : .single
        }
    }

    /// The rest of the rule: oversized requests and the partitions of sharded streams need general routing.
    @inline(always)
    package func restricted(key: Span<UInt8>, byteCount: Int, limit: Int) -> FastPath {
        byteCount > limit || PartitionKey.isOne(key) ? .general : self
    }
}

/// What is known of a client's request before it is routed.
package struct RequestHints: Sendable {
    /// Of its command in the ``DispatchTable``; -1 if it is unknown or not classified yet.
    package var row: Int16 = -1
    /// Of its first argument.
    package var slot: SlotID?
    package var path = FastPath.general

    package init(slot: SlotID? = nil) {
        self.slot = slot
    }
}

extension CommandExecutor {
    /// Sets the row and path of a request outside a pipeline. As an argument, the table would be copied.
    @inline(never)
    package func classify(_ request: borrowing Request, byteLimit: Int, _ hints: inout RequestHints)
    {
        guard let row = table.names.find(request[0]) else { return }
        hints.row = Int16(truncatingIfNeeded: row)
        hints.path = FastPath(table.rows[row], argumentCount: request.count)
        guard hints.path != .general else { return }
        hints.path = hints.path.restricted(
            key: request[1], byteCount: request.bytes.count, limit: byteLimit)
    }
}

/// The parse of the first request of a session's input, kept while it waits for the end of the turn or for a read index.
package struct FirstRequest: Sendable {
    package private(set) var hints = RequestHints()
    /// Whether the event loop has kept further requests of the input, or this one for its length.
    package var isContinued = false
    package private(set) var byteCount = 0
    private(set) var argumentCount = 0
    private(set) var arguments = InlineArray<8, Argument>(
        repeating: Argument(offset: 0, byteCount: 0))

    package init() {}

    package var isKept: Bool { argumentCount > 0 }

    /// Of a request with too many arguments, only the hints are kept.
    @inline(always)
    package mutating func keep(_ request: borrowing Request, _ hints: RequestHints) {
        (self.hints, isContinued, byteCount) = (hints, false, request.bytes.count)
        argumentCount = request.count <= arguments.count ? request.count : 0
        for index in 0..<argumentCount { arguments[index] = request.arguments[index] }
    }

    /// The kept request. `input` must begin with it.
    @_lifetime(copy input, borrow self) @inline(always)
    package borrowing func request(in input: Span<UInt8>) -> Request {
        Request(
            bytes: input.extracting(first: byteCount),
            arguments: arguments.span.extracting(first: argumentCount))
    }

    /// Sets the slot by the current spread rules, or drops it before a wait in which they may change.
    package mutating func setSlot(_ slot: SlotID?) { hints.slot = slot }

    package mutating func forget() {
        (argumentCount, hints, isContinued) = (0, RequestHints(), false)
    }
}
