import Commands
import Keyspace
import Lua
import Primitives
import RESP
import Telemetry

/// Samples the keys and requests of database 0 on one event loop, while `martlet cluster prefixes` polls for them.
///
/// Invariants:
/// - Without an observer it holds nothing. A window closes with its last poll, or when polls stop.
/// - Its memory depends on neither the number of keys nor the request rate.
/// - It changes no replicated state, access time or work accounting.
package struct KeySampler {
    package static var database: DatabaseID { .whole(0) }

    private static let observerLimit = 4
    private static let idleMilliseconds = 10_000
    private static let transactionLimit = 4096
    private static let blockedClientLimit = 512
    private static let sourceLimit = 1024
    private static let elementLimit = 10_000

    package private(set) var isActive = false
    private var windows = SortedMap<UInt64, SamplingWindow>()
    /// The keys since `WATCH` or `MULTI`, by connection.
    private var transactions = SortedMap<UInt64, SampledKeys>()
    private var hasDroppedTransactions = false
    private var possibleCalls = SortedMap<ScriptID, PossibleCalls>()

    package init() {}

    /// The samples since the observer's previous poll. Its first poll opens a window.
    package mutating func poll(by observer: UInt64, isLast: Bool, now: Instant) -> KeySamples {
        var samples = KeySamples()
        if let index = windows.index(of: observer) {
            samples = windows[valueAt: index].take(now: now)
            samples.hasGaps =
                hasDroppedTransactions || isLast && windows[valueAt: index].hasUnreadScripts
        } else if windows.count < Self.observerLimit {
            windows[observer] = SamplingWindow(seed: observer, now: now)
            (isActive, samples.isFirst) = (true, true)
        } else {
            samples.hasGaps = true
        }
        if isLast { windows[observer] = nil }
        closeIdleWindows(now: now)
        return samples
    }

    package mutating func closeIdleWindows(now: Instant) {
        windows.removeAll { now.milliseconds(since: $1.polledAt) >= Self.idleMilliseconds }
        if windows.isEmpty { self = KeySampler() }
    }

    /// Samples a client's request after its dispatch. Scripts are sampled where they run.
    package mutating func add(
        _ request: borrowing Request, row: Int, _ command: Command, mayBlock: Bool,
        connection: UInt64, isQueued: Bool
    ) {
        switch command.sessionCommand {
        case .exec?:
            if let keys = transactions[connection] {
                add(
                    keys, keys.needsLoan ? .borrowingTransaction : .transaction,
                    width: keys.useCount)
            }
            transactions[connection] = nil
        case .discard?, .reset?, .unwatch?: if !isQueued { transactions[connection] = nil }
        default: break
        }
        if isQueued, SampledPattern.concernsDatabase(command) {
            add([SampledPattern(command: command.fullName, start: [])], .queuedPattern)
        }
        guard command.keys.positions.first > 0, !command.categories.contains(.pubsub) else {
            return
        }
        if isQueued || command.sessionCommand == .watch {
            if transactions.count >= Self.transactionLimit {
                transactions.removeAll()
                hasDroppedTransactions = true
            }
            transactions[connection, default: SampledKeys()].add(keysOf: request, command)
        }
        guard !command.categories.contains(.scripting) else { return }
        // Outside a transaction, the elements decide what a leading `*` reaches, and their shard samples them.
        add(
            SampledPattern.all(in: request, command).filter { isQueued || !$0.start.isEmpty },
            .pattern)
        let isSplittable =
            command.splitting != nil || !isQueued && PatternSort(request, command) != nil
        let usage: KeySamples.Usage =
            mayBlock && !isQueued ? .blocking : isSplittable ? .splittable : .command
        for index in 0..<windows.count { add(request, row: row, command, usage, to: index) }
    }

    /// Samples the ``ElementKeys`` of a `SORT` that has reached its shard's leader. Ignores other requests.
    package mutating func addElementKeys(
        of request: borrowing Request, _ command: Command, on machine: StateMachine
    ) {
        guard command.isSort else { return }
        var requests = RefusableRequests()
        for pattern in SampledPattern.sortPatterns(in: request)
        where pattern.first == UInt8(ascii: "*") {
            let suffix = Array(pattern.dropFirst())
            var count = 0
            ElementKeys.forEach(
                of: request[1], suffix: suffix.span, in: machine.numberedDatabases[0].keyspace
            ) { name in
                let key = Array(name.prefix(KeySamples.nameByteLimit))
                requests.add(SampledPattern(command: command.fullName, key: key), .pattern)
                count += 1
                return count < Self.elementLimit
            }
        }
        add(requests)
    }

    mutating func add(_ script: SampledScript) {
        guard isActive else { return }
        if possibleCalls.count >= Self.sourceLimit { possibleCalls.removeAll() }
        let calls = possibleCalls[script.source.id] ?? PossibleCalls(in: script.source.text)
        possibleCalls[script.source.id] = calls
        for index in 0..<windows.count where !calls.isEmpty {
            windows[valueAt: index].noteRun(of: script.source.id)
        }
        guard script.database == Self.database else { return }
        add(calls.requests(using: script.keys.names))
        add(script.keys.patterns)
        add(script.keys, script.usage, width: script.width)
    }

    mutating func add(_ keys: SampledKeys, _ usage: KeySamples.Usage, width: Int = 0) {
        let keyCount = keys.names.count > 1 ? max(keys.names.count, width) : 1
        for index in 0..<windows.count where !keys.names.isEmpty {
            windows[valueAt: index].add(usage, row: 0, command: "", keyCount: keyCount) {
                (keys.names, max(keys.names.count, width))
            }
        }
    }

    /// Continues each window's scan of one of the shards that this loop leads. A scan begins with the search indexes, the blocked clients and the cached scripts.
    package mutating func scan(_ machines: [StateMachine]) {
        let shards = machines.compactMap {
            machine -> (machine: StateMachine, slots: ClosedRange<UInt16>)? in
            guard machine.isHome || machine.checksOwnership,
                let low = machine.slots.ranges.first, let high = machine.slots.ranges.last
            else { return nil }
            return (machine, low.first.rawValue...high.last.rawValue)
        }
        for index in 0..<windows.count {
            windows[valueAt: index].continueScripts()
            guard let next = windows[valueAt: index].nextToScan(among: shards.map { $0.slots })
            else { continue }
            let (machine, slots) = shards[next]
            if !windows[valueAt: index].hasBegunScan(of: slots) {
                let indexed = machine.numberedDatabases[0].keyspace.indexedPrefixes
                add(
                    indexed.map {
                        SampledPattern(
                            command: "ft.search",
                            start: Array($0.prefix.prefix(KeySamples.nameByteLimit)))
                    }, .pattern)
                windows[valueAt: index].addCached(machine.scripts.sources)
                add(machine.blockedClients, to: index)
                if let local = machine.local { add(local.waitingReads, to: index) }
            }
            machine.withKeyspace(of: Self.database) {
                windows[valueAt: index].continueScan(of: $0, slots: slots)
            }
        }
    }

    private mutating func add(_ patterns: [SampledPattern], _ usage: KeySamples.Usage) {
        var requests = RefusableRequests()
        for pattern in patterns { requests.add(pattern, usage) }
        add(requests)
    }

    private mutating func add(_ requests: RefusableRequests) {
        for index in 0..<windows.count { windows[valueAt: index].add(requests) }
    }

    private mutating func add(_ blockedClients: borrowing BlockedClientQueue, to index: Int) {
        blockedClients.forEachSample(limit: Self.blockedClientLimit) { request, row in
            add(request, row: row, CommandTable.standard.rows[row], .blocked, to: index)
        }
    }

    private mutating func add(
        _ request: borrowing Request, row: Int, _ command: Command, _ usage: KeySamples.Usage,
        to index: Int
    ) {
        let keyCount = command.keys.positions.onlyIndex(in: request) == nil ? 2 : 1
        if keyCount > 1, usage == .blocking || usage == .blocked {
            var keys = SampledKeys()
            keys.add(keysOf: request, command)
            let slots = keys.names.map { SlotID(key: $0.span) }
            if slots.contains(where: { $0 != slots[0] }) {
                add(
                    keys.names.map { SampledPattern(command: command.fullName, key: $0) },
                    .blockingAcrossSlots)
            }
        }
        windows[valueAt: index].add(usage, row: row, command: command.fullName, keyCount: keyCount)
        {
            var keys = SampledKeys()
            keys.add(keysOf: request, command)
            return (keys.names, keys.distinctCount)
        }
    }
}
