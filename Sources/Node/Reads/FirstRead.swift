import Commands
import Primitives
import RESP
import Sessions
import ShardState

/// A plain read of one slot of a numbered database, at the start of some input. The initializers fail for any other input.
struct FirstRead {
    let slot: SlotID
    let byteCount: Int

    /// Shares the parse of a session's first request, whatever its command, with the code that executes it.
    @inline(always)
    init?(keeping input: Span<UInt8>, of index: SessionIndex, _ services: inout LoopServices) {
        let database = services.connections[index].database
        guard !database.isSharded else { return nil }
        guard services.connections[index].firstRequest.isKept else {
            self.init(at: 0, of: input, of: index, &services)
            return
        }
        let kept = services.connections[index].firstRequest
        self.init(kept.request(in: input), kept.hints, in: database, services)
    }

    /// The same for the first or second request, which begins at `offset`.
    @inline(never)
    init?(
        at offset: Int, of input: Span<UInt8>, of index: SessionIndex,
        _ services: inout LoopServices
    ) {
        let (database, rest) = (
            services.connections[index].database, input.extracting(droppingFirst: offset)
        )
        if services.connections[index].firstRequest.isContinued {
            var ahead = RequestsAhead(blank: RequestHints())
            ahead.append(keptOf: input, of: index, &services)
            if let (parsed, hints) = ahead.peek(after: offset > 0 ? 1 : 0) {
                self.init(ahead.request(parsed, in: rest), hints, in: database, services)
                return
            }
        }
        var frame = RequestFrame()
        guard let (byteCount, hints) = Self.parse(rest, of: index, into: &frame, services) else {
            return nil
        }
        let request = Request(bytes: rest.extracting(first: byteCount), frame: frame)
        if offset == 0, services.connections[index].partial.isEmpty {
            services.connections[index].firstRequest.keep(request, hints)
        }
        if offset > 0 || !services.connections[index].firstRequest.isKept {
            services.keepParsed(request, hints, at: offset, of: index)
        }
        self.init(request, hints, in: database, services)
    }

    @inline(always)
    private init?(
        _ request: borrowing Request, _ hints: RequestHints, in database: DatabaseID,
        _ services: borrowing LoopServices
    ) {
        guard let row = Self.row(of: request, hints, services), var slot = database.slot else {
            return nil
        }
        if services.cluster.spreads(database) {
            guard
                case .one(let spread) = (hints.path.isSimple ? hints.slot : nil).map(
                    SlotVerdict.one)
                    ?? services.executor.table.rows[row].slot(
                        of: request, by: services.cluster.spreadRules, else: nil)
            else { return nil }
            slot = spread
        }
        (self.slot, byteCount) = (slot, request.bytes.count)
    }

    @inline(always)
    private static func row(
        of request: borrowing Request, _ hints: RequestHints, _ services: borrowing LoopServices
    ) -> Int? {
        if hints.path.isSimple || hints.row < 0 {
            return hints.path == .read ? Int(hints.row) : nil
        }
        guard request.count > 1,
            let row = services.executor.table.rows[Int(hints.row)].subcommands.isEmpty
                ? Int(hints.row)
                : services.executor.table.subcommand(request[1], of: Int(hints.row)),
            services.executor.table.rows[row].isPlainRead,
            services.executor.table.rows[row].acceptsCount(request.count)
        else { return nil }
        return row
    }

    @inline(always)
    private static func parse(
        _ input: Span<UInt8>, of index: SessionIndex, into frame: inout RequestFrame,
        _ services: borrowing LoopServices
    ) -> (byteCount: Int, RequestHints)? {
        // A request that arrives in many pieces must not be parsed from its start each time.
        let bytes = input.extracting(
            first: services.connections[index].partial.isEmpty ? 64 << 10 : 512)
        guard
            case .complete(let byteCount)? = try? services.connections.parser(for: index).parse(
                bytes, into: &frame)
        else { return nil }
        let request = Request(bytes: bytes.extracting(first: byteCount), frame: frame)
        var hints = RequestHints()
        services.executor.classify(
            request, byteLimit: services.settings.limits.writeByteCount, &hints)
        if hints.path.isSimple, services.cluster.routesByRules(services.connections[index].database)
        {
            hints.slot = services.cluster.slot(byRules: request[1])
        }
        return (byteCount, hints)
    }
}
