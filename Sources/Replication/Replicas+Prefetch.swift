import Keyspace
import Primitives
import RESP
import Sessions
import ShardState

/// Prefetches keys: it asks memory for them before they are needed. That takes three steps, each of which
/// needs what the one before has brought: the slot's table, the key's bucket in it, and the entry. Only the
/// last step makes a look-up faster; the others are there so that no step has to wait.
extension Replicas {
    /// Appends the first requests in `bytes` to `ahead`, finds their commands and slots, and prefetches their keys, so that serving them
    /// need not wait for each in turn. Only a first argument is prefetched.
    ///
    /// The key of a write that only the log can answer is prefetched when that is applied: else it would be out of the
    /// processor's reach again by then.
    ///
    /// - Returns: Whether there is such a write, or a simple read: both can be taken in runs.
    package func prefetchKeys(
        of bytes: Span<UInt8>, by parser: RequestParser, database: DatabaseID,
        into ahead: inout RequestsAhead<RequestHints>, using services: borrowing LoopServices
    ) -> Bool {
        var keys = KeysAhead()
        var used = 0
        var (isQueued, mayHaveRun) = (false, false)
        var recent = RecentCommands()
        let hasRules = services.cluster.routesByRules(database)
        let fixedSlot = hasRules ? nil : database.slot
        let numbered = hasRules ? nil : prefetchTable(of: database)
        let byteLimit = services.settings.limits.writeByteCount
        while !ahead.isFull, used < bytes.count {
            let rest = bytes.extracting(droppingFirst: used)
            let parsed = recent.parse(rest, into: &ahead, by: parser, services.executor.table)
            var hints = RequestHints()
            let outline: Outline
            var needsKey = !isQueued
            if parsed.isKept {
                do {
                    let request = ahead.request(parsed, in: rest)
                    outline = Outline(request)
                }
                let facts = recent.facts
                (hints.row, hints.path) = (facts.row, facts.path)
                if facts.path == .read {
                    mayHaveRun = true
                } else if facts.path == .write {
                    (mayHaveRun, needsKey) = (true, false)
                } else if !facts.path.isSimple {
                    // The requests behind it would be parsed again after its reply.
                    if facts.alwaysBlocks {
                        ahead.append(parsed, hints)
                        break
                    }
                    if !facts.beginsWithKey { needsKey = false }
                    // A script's text or digest needs no slot.
                    if !facts.beginsWithKey, facts.path == .general, outline.key != nil {
                        used &+= outline.byteCount
                        ahead.append(parsed, hints)
                        continue
                    }
                }
            } else {
                outline = Outline(of: rest, by: parser)
                if outline.byteCount == 0 { break }
            }
            used &+= outline.byteCount
            if let key = outline.key {
                let name = rest.extracting(Int(key.offset)..<Int(key.offset) + Int(key.byteCount))
                hints.path = hints.path.restricted(
                    key: name, byteCount: outline.byteCount, limit: byteLimit)
                let slot =
                    if let fixedSlot { fixedSlot } else if hasRules {
                        services.cluster.slot(byRules: name)
                    } else { SlotID(key: name) }
                // A fixed slot is no hint, because the connection may select another database meanwhile.
                if fixedSlot == nil { hints.slot = slot }
                if needsKey {
                    if let numbered {
                        keys.append(numbered.key(name))
                    } else if fixedSlot == nil {
                        let location = KeyLocation(slot: slot, database: database)
                        keys.append(prefetchTable(of: name, at: location))
                    }
                }
            } else {
                // It may be `MULTI`. What that queues is looked up much later.
                isQueued = true
            }
            ahead.append(parsed, hints)
        }
        keys.prefetch()
        return mayHaveRun
    }

    /// The same for the forwarded requests from `offset` on, of any clients, as far as they are for this event loop.
    package func prefetchKeys(
        ofFrame frame: Span<UInt8>, from offset: Int,
        into ahead: inout RequestsAhead<ForwardedAhead>,
        using services: borrowing LoopServices
    ) {
        var keys = KeysAhead()
        var (offset, recent) = (offset, RecentCommands())
        let parser = RequestParser(limits: .unlimited)
        ahead.removeAll()
        while !ahead.isFull, var item = ForwardFrame.OrdinaryRequest(at: offset, of: frame),
            let shard = readyShard(of: item.location.slot),
            shards[shard].group == item.flow.group
        {
            // Unwrapping an optional for each key would retain it each time.
            let machine = shards[shard].ownedMachine
            let numbered = machine.numberedDatabases[item.location.database.number ?? 0]
            repeat {
                offset = item.bytes.upperBound
                let rest = frame.extracting(droppingFirst: item.bytes.lowerBound)
                let parsed = recent.parse(rest, into: &ahead, by: parser, services.executor.table)
                var note = ForwardedAhead(item)
                if parsed.byteCount == item.bytes.count, recent.facts.path.isSimple {
                    let key = ahead.request(parsed, in: rest)[1]
                    note.simpleRow = recent.facts.row
                    note.path = recent.facts.path.restricted(
                        key: key, byteCount: item.bytes.count,
                        limit: services.settings.limits.writeByteCount)
                    if recent.facts.path != .write {
                        let slot = item.location.slot
                        if item.location.database.isSharded {
                            keys.append(machine.keyspace.prefetchTable(of: key, slot: slot))
                        } else {
                            keys.append(numbered.keyspace.prefetchTable(of: key, slot: slot))
                        }
                    }
                }
                ahead.append(parsed, note)
            } while !ahead.isFull && item.advance(in: frame)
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
    package mutating func awaitKey(_ name: Span<UInt8>, at location: KeyLocation) {
        prefetchAwaitedKeys()
        awaitedTable = KeyHint(location: location, hash: prefetchTable(of: name, at: location).hash)
    }

    /// Takes the next step for keys of requests that came one by one.
    mutating func prefetchAwaitedKeys() {
        if let key = awaitedBucket, let shard = readyShard(of: key.location.slot) {
            shards[shard].withMachine { $0.prefetchEntry(of: key) }
        }
        if let key = awaitedTable, let shard = readyShard(of: key.location.slot) {
            shards[shard].withMachine { $0.prefetchBucket(of: key) }
        }
        awaitedBucket = awaitedTable
        awaitedTable = nil
    }

    @inline(__always)
    private func prefetchTable(of name: Span<UInt8>, at location: KeyLocation) -> KeyAhead {
        // A follower forwards all requests for the sharded keyspace.
        guard let shard = readyShard(of: location.slot),
            shards[shard].view.isLeader || !location.database.isSharded
        else {
            return KeyAhead()
        }
        return shards[shard].withMachine { $0.prefetchTable(of: name, at: location) }
    }

    /// The table of a numbered database, if this event loop has a replica that is ready.
    @inline(always)
    private func prefetchTable(of database: DatabaseID) -> TableAhead? {
        guard let number = database.number, let slot = database.slot,
            let shard = readyShard(of: slot)
        else { return nil }
        return shards[shard].ownedMachine.numberedDatabases[number].keyspace.prefetchTable(of: slot)
    }

    @inline(__always)
    private func readyShard(of slot: SlotID) -> ShardIndex? {
        guard let shard = shard(of: slot), shards[shard].machine?.isReady == true else {
            return nil
        }
        return shard
    }
}

extension CommandAhead {
    /// Parses the next commands of an entry, and prefetches their keys. It ends before one of an unknown kind.
    ///
    /// `count` commands begin at `offset` of `payload`; they are parsed into `ahead`.
    @inline(never)
    static func prefetch(
        of payload: Span<UInt8>, from offset: Int, count: Int, on machine: StateMachine,
        into ahead: inout RequestsAhead<CommandAhead>, by table: borrowing DispatchTable
    ) {
        var keys = KeysAhead()
        var recent = RecentCommands()
        var (offset, left, hasStreams) = (offset, count, false)
        let parser = RequestParser(limits: .unlimited)
        ahead.removeAll()
        while left > 0, !ahead.isFull,
            let command = try? EntryPayload.command(of: payload, at: &offset)
        {
            left &-= 1
            let bytes = payload.extracting(command.request)
            var (parsed, next) = (ParsedRequest.none, CommandAhead(command: command))
            if command.kind == .request, count == 1 {
                parsed = ahead.parse(bytes, by: parser)
            } else if command.kind == .request {
                parsed = recent.parse(bytes, into: &ahead, by: parser, table)
                let key: Argument?
                if parsed.isKept {
                    let request = ahead.request(parsed, in: bytes)
                    let facts = recent.facts
                    if facts.isPlainWrite { next.plainRow = facts.row }
                    key =
                        facts.hasPlainKey
                        ? request.arguments[1]
                        : table.keyToPrefetch(
                            of: request, row: Int(facts.row), &hasStreams)
                } else {
                    key = table.keyToPrefetch(of: bytes, &hasStreams)
                }
                if let key {
                    let name = bytes.extracting(
                        Int(key.offset)..<Int(key.offset) + Int(key.byteCount))
                    keys.append(machine.prefetchTable(of: name, at: command.location))
                }
            }
            ahead.append(parsed, next)
        }
        keys.prefetch()
        if hasStreams { keys.prefetchStreams() }
    }
}

/// A forwarded request that is about to be run.
package struct ForwardedAhead {
    package let item: ForwardFrame.OrdinaryRequest
    /// Its row, if it is parsed and ``DispatchTable/Row/isSimple``; else -1.
    package fileprivate(set) var simpleRow: Int16 = -1
    package fileprivate(set) var path = FastPath.general

    package init(_ item: ForwardFrame.OrdinaryRequest) { self.item = item }
}

/// A command of an entry that is about to be run.
struct CommandAhead {
    var command = EntryPayload.Command(location: .none, kind: .request, request: 0..<0)
    /// Its row, if it is known to be a ``DispatchTable/Row/isPlainWrite`` or a message; else -1.
    var plainRow: Int16 = -1
}

/// How long a request is, and where its first argument.
private struct Outline {
    /// 0 when the bytes are no whole request.
    var byteCount = 0
    var key: Argument?

    @inline(__always)
    init(_ request: borrowing Request) {
        byteCount = request.bytes.count
        if request.count > 1 { key = request.arguments[1] }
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
