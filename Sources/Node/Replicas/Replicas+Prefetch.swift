import Keyspace
import Primitives
import RESP

/// Prefetches keys: it asks memory for them before they are needed. That takes three steps, each of which
/// needs what the one before has brought: the slot's table, the key's bucket in it, and the entry. Only the
/// last step makes a look-up faster; the others are there so that no step has to wait.
extension Replicas {
    /// Parses the first requests in `bytes`, finds their commands and slots, and prefetches their keys, so that serving them
    /// need not wait for each in turn. It assumes that the first argument is the key, as it nearly always is.
    ///
    /// The key of a write that only the log can answer is prefetched when that is applied: else it would be out of the
    /// processor's reach again by then.
    func prefetchKeys(
        of bytes: Span<UInt8>, by parser: RequestParser, database: DatabaseID,
        into ahead: inout RequestsAhead<RequestHints>, using services: borrowing LoopServices
    ) {
        var keys = KeysAhead()
        var used = 0
        var isQueued = false
        var last = LastCommand()
        ahead.removeAll()
        while !ahead.isFull, used < bytes.count {
            let rest = bytes.extracting(droppingFirst: used)
            let parsed = ahead.parse(rest, by: parser)
            var hints = RequestHints()
            var isOnlyLogged = false
            let outline: Outline
            if parsed.isKept {
                let request = ahead.request(parsed, in: rest)
                outline = Outline(request, findsStream: false)
                if !last.isOf(request) {
                    last = LastCommand(of: request, in: services.executor.table)
                }
                hints.row = last.row
                isOnlyLogged = request.count < last.onlyLoggedCount
            } else {
                outline = Outline(of: rest, by: parser)
                if outline.byteCount == 0 { break }
            }
            used &+= outline.byteCount
            if let key = outline.key {
                let name = rest.extracting(Int(key.offset)..<Int(key.offset) + Int(key.byteCount))
                let slot = database.slot ?? SlotID(key: name)
                // The slot of a numbered database is no hint, whatever the connection selects meanwhile.
                if database.isSharded { hints.slot = slot }
                if !isQueued, !isOnlyLogged {
                    keys.append(
                        prefetchTable(of: name, at: KeyLocation(slot: slot, database: database)))
                }
            } else {
                // It may be `MULTI`. What that queues is looked up much later.
                isQueued = true
            }
            ahead.append(parsed, hints)
        }
        keys.prefetch()
    }

    /// Prefetches the key of a write that came outside a pipeline, long before it is applied.
    @inline(__always)
    mutating func prefetchKey(
        of request: borrowing Request, at location: KeyLocation, _ services: borrowing LoopServices
    ) {
        guard !services.connections.areKeysPrefetched, request.count > 1 else { return }
        awaitKey(request[1], at: location)
    }

    /// Prefetches the key of a request that came outside a pipeline. The next steps are taken when another
    /// such request comes, or the turn ends.
    mutating func awaitKey(_ name: Span<UInt8>, at location: KeyLocation) {
        prefetchAwaitedKeys()
        awaitedTable = KeyHint(location: location, hash: prefetchTable(of: name, at: location).hash)
    }

    /// Takes the next step for keys of requests that came one by one.
    mutating func prefetchAwaitedKeys() {
        if let key = awaitedBucket, let shard = readyShard(of: key.location.slot) {
            shards[shard].machine.prefetchEntry(of: key)
        }
        if let key = awaitedTable, let shard = readyShard(of: key.location.slot) {
            shards[shard].machine.prefetchBucket(of: key)
        }
        awaitedBucket = awaitedTable
        awaitedTable = nil
    }

    /// Parses the next commands of an entry, and prefetches their keys. It ends before one of an unknown kind.
    ///
    /// - Parameters:
    ///   - payload: The entry's.
    ///   - offset: Where the commands begin.
    ///   - count: How many there are.
    ///   - machine: The state that they are for.
    ///   - ahead: Gets them.
    @inline(never)
    func prefetchCommands(
        of payload: Span<UInt8>, from offset: Int, count: Int, on machine: StateMachine,
        into ahead: inout RequestsAhead<EntryPayload.Command>
    ) {
        var keys = KeysAhead()
        var (offset, left, hasStreams) = (offset, count, false)
        let parser = RequestParser(limits: .unlimited)
        ahead.removeAll()
        while left > 0, !ahead.isFull,
            let command = try? EntryPayload.command(of: payload, at: &offset)
        {
            left &-= 1
            let bytes = payload.extracting(command.request)
            let parsed = command.kind == .request ? ahead.parse(bytes, by: parser) : .none
            ahead.append(parsed, command)
            guard count > 1, command.kind == .request else { continue }
            let outline =
                parsed.isKept
                ? Outline(ahead.request(parsed, in: bytes)) : Outline(of: bytes, by: parser)
            guard let key = outline.stream ?? outline.key else { continue }
            if outline.stream != nil { hasStreams = true }
            let name = bytes.extracting(Int(key.offset)..<Int(key.offset) + Int(key.byteCount))
            keys.append(machine.prefetchTable(of: name, at: command.location))
        }
        keys.prefetch()
        if hasStreams { keys.prefetchStreams() }
    }

    @inline(__always)
    private func prefetchTable(of name: Span<UInt8>, at location: KeyLocation) -> KeyAhead {
        guard let shard = readyShard(of: location.slot) else { return KeyAhead() }
        return shards[shard].withMachine { $0.prefetchTable(of: name, at: location) }
    }

    @inline(__always)
    private func readyShard(of slot: SlotID) -> ShardIndex? {
        guard let shard = shard(of: slot), shards[shard].machine.isReady else { return nil }
        return shard
    }
}

/// A key that is being prefetched. It is looked for again in each step, since anything may happen in between.
struct KeyHint: Sendable {
    var location: KeyLocation
    var hash: UInt64
}

/// The command of the request before, which the next one of a pipeline mostly has too.
private struct LastCommand {
    /// The first 16 bytes of a request: its count of arguments, and a name of up to 8 letters.
    private var beginning: (UInt64, UInt64) = (0, 0)
    private var mask: UInt64 = 0
    /// See ``RequestHints/row``.
    private(set) var row: Int16 = -1
    private(set) var onlyLoggedCount: Int16 = 0

    init() {}

    @inline(never)
    init(of request: borrowing Request, in table: borrowing DispatchTable) {
        guard let found = table.names.find(request[0]) else { return }
        (row, onlyLoggedCount) = (Int16(found), table.rows[found].onlyLoggedCount)
        let name = request.arguments[0]
        guard name.offset == 8, name.byteCount <= 8, request.bytes.count >= 16 else { return }
        mask = .max >> (64 - 8 * UInt64(name.byteCount))
        beginning = Self.beginning(of: request, mask)
    }

    @inline(__always)
    func isOf(_ request: borrowing Request) -> Bool {
        request.bytes.count >= 16 && Self.beginning(of: request, mask) == beginning
    }

    @inline(__always)
    private static func beginning(of request: borrowing Request, _ mask: UInt64) -> (UInt64, UInt64)
    {
        (
            request.bytes.littleEndian(UInt64.self, at: 0),
            request.bytes.littleEndian(UInt64.self, at: 8) & mask
        )
    }
}

/// How long a request is, and where its first argument.
private struct Outline {
    /// 0 when the bytes are no whole request.
    var byteCount = 0
    var key: Argument?
    /// Of a command of streams, the key: that of `XREADGROUP GROUP group consumer … STREAMS key id` isn't first.
    var stream: Argument?

    @inline(__always)
    init(_ request: borrowing Request, findsStream: Bool = true) {
        byteCount = request.bytes.count
        guard request.count > 1 else { return }
        key = request.arguments[1]
        guard findsStream, !request[0].isEmpty, request[0][0] | 0x20 == UInt8(ascii: "x") else {
            return
        }
        let isReader = request.count > 6 && request[1].count == 5
        stream =
            request.arguments[
                isReader && request[1].equalsIgnoringCase(text: "group") ? request.count - 2 : 1]
    }

    @inline(never)
    init(of bytes: Span<UInt8>, by parser: RequestParser) {
        var frame = RequestFrame()
        guard case .complete(let byteCount)? = try? parser.parse(bytes, into: &frame) else {
            return
        }
        self = Outline(Request(bytes: bytes.extracting(0..<byteCount), frame: frame))
    }
}

/// As many keys as are worth prefetching together.
private struct KeysAhead: ~Copyable {
    private let addressOnly = OwnedAddressOnly()
    private var keys = InlineArray<16, KeyAhead>(repeating: KeyAhead())
    private var count = 0

    @inline(__always)
    mutating func append(_ key: KeyAhead) {
        keys[count] = key
        count &+= 1
    }

    /// Takes the second and the third step.
    func prefetch() {
        for index in 0..<count { keys[index].prefetchBucket() }
        for index in 0..<count { keys[index].prefetchEntry() }
    }

    /// Takes the steps that streams need besides.
    func prefetchStreams() {
        var (step, hasMore) = (0, true)
        while hasMore {
            hasMore = false
            // Often a client does several things with one stream.
            for index in 0..<count where index == 0 || keys[index].hash != keys[index - 1].hash {
                if keys[index].prefetchStream(step: step) { hasMore = true }
            }
            step += 1
        }
    }
}
