import Primitives
import RESP
import ShardState

/// The parsed requests of clients whose input has to wait, so that none is parsed again. A ``Session`` has room only for a short first one.
///
/// Invariants:
/// - A list is valid only while its session's ``FirstRequest/isContinued``. Whatever takes from the input clears that flag.
/// - Its requests are consecutive. They follow the session's ``FirstRequest``, or begin the input if none is kept there.
/// - Their hints rest on the metadata and on an authenticated client's limits, so the list is ignored once either has changed.
struct WaitingRequests {
    fileprivate struct List {
        var epoch: UInt64 = 0
        /// The offset in the input behind the last request.
        var end = 0
        var requests: [(byteCount: Int, argumentCount: Int, hints: RequestHints)] = []
        var arguments: [Argument] = []
    }

    /// By session. They keep their storage, which holds at most one ``RequestsAhead``.
    fileprivate var lists: [List] = []
}

extension LoopServices {
    /// Keeps the request at `offset` of a session's input, if all before it are kept and there is room.
    @inline(never)
    package mutating func keepParsed(
        _ request: borrowing Request, _ hints: RequestHints, at offset: Int, of index: SessionIndex
    ) {
        guard connections[index].hasSocket, connections[index].isAuthenticated,
            connections[index].partial.isEmpty
        else { return }
        while waiting.lists.count <= index.rawValue { waiting.lists.append(.init()) }
        var list = WaitingRequests.List()
        let isValid = hasParsed(index)
        swap(&list, &waiting.lists[index.rawValue])
        defer { swap(&list, &waiting.lists[index.rawValue]) }
        if !isValid {
            let first = connections[index].firstRequest
            (list.epoch, list.end) = (cluster.metadata.epoch, first.isKept ? first.byteCount : 0)
            list.requests.removeAll(keepingCapacity: true)
            list.arguments.removeAll(keepingCapacity: true)
        }
        guard offset == list.end,
            list.arguments.count + request.count <= RequestsAhead<RequestHints>.argumentLimit
        else { return }
        connections[index].firstRequest.isContinued = true
        list.end += request.bytes.count
        list.requests.append((request.bytes.count, request.count, hints))
        for number in 0..<request.count { list.arguments.append(request.arguments[number]) }
    }

    /// Keeps the unused requests of `ahead`, with which `input` begins.
    @inline(never)
    package mutating func keepParsed(
        _ ahead: inout RequestsAhead<RequestHints>, in input: Span<UInt8>, of index: SessionIndex
    ) {
        var offset = 0
        while let (parsed, hints) = ahead.next(), parsed.isKept {
            let request = ahead.request(parsed, in: input.extracting(droppingFirst: offset))
            keepParsed(request, hints, at: offset, of: index)
            offset += Int(parsed.byteCount)
        }
    }

    /// Appends the session's list to `ahead`, as far as it fits there and into `byteCount` bytes of input.
    @inline(never)
    package func appendParsed(
        of index: SessionIndex, byteCount: Int, to ahead: inout RequestsAhead<RequestHints>
    ) {
        guard hasParsed(index) else { return }
        let list = waiting.lists[index.rawValue]
        let arguments = list.arguments
        var (used, first) = (0, 0)
        for request in list.requests {
            guard used + request.byteCount <= byteCount,
                ahead.append(
                    arguments.span.extracting(first..<first + request.argumentCount),
                    byteCount: request.byteCount, request.hints)
            else { break }
            (used, first) = (used + request.byteCount, first + request.argumentCount)
        }
    }

    private func hasParsed(_ index: SessionIndex) -> Bool {
        connections[index].firstRequest.isContinued && connections[index].isAuthenticated
            && waiting.lists[index.rawValue].epoch == cluster.metadata.epoch
    }
}
