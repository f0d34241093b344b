import Commands
import Keyspace
import Primitives
import RESP

/// What a write will add to memory beyond its request, as far as that can be told at admission.
package struct GrowthEstimate {
    /// According to the applied state. The write is refused if this doesn't fit.
    package var byteCount = 0
    /// The ``ScriptForecast`` of its scripts, and by how much writes in flight may enlarge the values that it captures.
    package var scriptByteCount = 0
    /// How many of its commands copy from keys, which writes in flight may still enlarge.
    package var copyCount = 0
    /// Whether it may read the ``SubscriberCounts``.
    package var countsSubscribers = false
}

extension CommandExecutor {
    /// Estimates a write; for a transaction, the sum of its writes.
    @inline(__always)
    package func estimateGrowth(
        _ row: Int, _ request: borrowing Request, on machine: StateMachine,
        at location: KeyLocation, appliedStamp: Int64, present: Int64
    ) -> GrowthEstimate {
        guard table.rows[row].mayGrow else { return GrowthEstimate() }
        var context = ExecutionContext(
            now: appliedStamp, present: present, featureVersion: machine.featureVersion,
            database: location.database, slot: location.slot)
        // The write itself will count as a use.
        context.touchesKeys = false
        return table.isTransaction(row)
            ? estimate(transaction: request, on: machine, &context)
            : estimate(row, request, on: machine, &context)
    }

    private func estimate(
        _ row: Int, _ request: borrowing Request, on machine: StateMachine,
        _ context: inout ExecutionContext
    ) -> GrowthEstimate {
        guard table.rows[row].mayGrow else { return GrowthEstimate() }
        guard let body = table.bodies[row].growthEstimate else {
            return GrowthEstimate(
                scriptByteCount: scriptForecast.byteCount(of: request[1], now: present.boot),
                countsSubscribers: mayPublish(row, request, on: machine))
        }
        return GrowthEstimate(
            byteCount: machine.estimateGrowth(body, request, &context),
            copyCount: table.rows[row].isBudgeted && !table.rows[row].isSimple ? 1 : 0)
    }

    /// Adds the events that a write or transaction will append to capture streams. A script's are part of its forecast.
    ///
    /// - Returns: Whether the write must be refused while memory is full, because it could grow a stream without bound.
    @inline(never)
    package func addCapturedEvents(
        of row: Int, _ request: borrowing Request, on machine: StateMachine,
        in database: DatabaseID, now: Int64, pendingByteCount: Int,
        to estimate: inout GrowthEstimate
    ) -> Bool {
        let pendingByteCount = pendingByteCount + estimate.byteCount
        func add(_ row: Int, _ command: borrowing Request, pendingByteCount: Int) -> Bool {
            var events = (known: 0, possible: 0)
            machine.withKeyspace(of: database) { keyspace in
                if keyspace.captures.isEmpty { return }
                events = ChangeCapture.estimate(
                    command, table.rows[row].keys, table.heard[row].events, in: keyspace, now: now,
                    pendingByteCount: pendingByteCount)
            }
            estimate.byteCount += events.known
            estimate.scriptByteCount += events.possible
            return events.known > 0
        }
        guard table.isTransaction(row) else {
            return add(row, request, pendingByteCount: pendingByteCount)
        }
        var frame = RequestFrame()
        var needsMemory = false
        for position in TransactionRequest.queued(in: request) ?? 0..<0 {
            let word = request[position]
            guard case .command? = TransactionRequest.Queued(word),
                case let bytes = word.extracting(1..<word.count),
                let row = parseKept(bytes, into: &frame), !table.isTransaction(row),
                table.rows[row].acceptsCount(frame.count)
            else { continue }
            let pending = pendingByteCount + request.bytes.count
            if add(row, Request(bytes: bytes, frame: frame), pendingByteCount: pending) {
                needsMemory = true
            }
        }
        return needsMemory
    }

    /// Whether the request is needed to free memory, and so must run while memory is full: a `STREAM.SET` of an existing stream, or a
    /// delivery of queued events that consumers are ready for.
    package func helpsDrainStream(
        _ row: Int, _ request: borrowing Request, on machine: StateMachine, in database: DatabaseID,
        now: Int64
    ) -> Bool {
        let isDelivery = table.deliversEvents(row)
        guard isDelivery || table.rows[row].shardedUse == .streamSet else { return false }
        var helps = false
        machine.withKeyspace(of: database) { keyspace in
            let place = keyspace.locate(request[1], now: now)
            helps =
                isDelivery
                ? place.type != .stream || keyspace.staysSmall(keyspace.findStream(at: place))
                : place.isPresent
        }
        return helps
    }

    private func mayPublish(_ row: Int, _ request: borrowing Request, on machine: StateMachine)
        -> Bool
    {
        guard case .run(let form)? = table.rows[row].script else { return false }
        if machine.scripts.mayPublish { return true }
        return PublishingScripts.isNamed(in: request, form)
    }

    private func estimate(
        transaction request: borrowing Request, on machine: StateMachine,
        _ context: inout ExecutionContext
    ) -> GrowthEstimate {
        var sum = GrowthEstimate()
        var frame = RequestFrame()
        // Large values that the transaction itself creates, by the hashes of their keys.
        var created = SortedMap<UInt64, Int>()
        var extended = ExtendedStrings()
        for position in TransactionRequest.queued(in: request) ?? 0..<0 {
            let word = request[position]
            guard case .command? = TransactionRequest.Queued(word),
                case let bytes = word.extracting(1..<word.count),
                let row = parseKept(bytes, into: &frame), !table.isTransaction(row),
                table.rows[row].acceptsCount(frame.count)
            else { continue }
            let command = Request(bytes: bytes, frame: frame)
            var one = estimate(row, command, on: machine, &context)
            let isCopy = one.copyCount > 0 && !created.isEmpty
            if isCopy || bytes.count + one.byteCount >= largeByteCount, table.rows[row].needsMemory,
                let keys = keyHashes(of: command, row: row, in: context.database), !keys.isEmpty
            {
                let copiesFirst = table.commands[row].traits.contains(.copiesFirstKey)
                if isCopy, copiesFirst || table.commands[row].traits.contains(.unitesSources) {
                    let sources = copiesFirst ? keys.prefix(1) : keys.dropFirst()
                    one.byteCount = sources.reduce(one.byteCount) { max($0, created[$1] ?? 0) }
                }
                if created.count < trackedKeyLimit {
                    let target = keys[copiesFirst ? keys.count - 1 : 0]
                    created[target] = bytes.count / keys.count + one.byteCount
                }
            }
            if one.byteCount > 0, table.commands[row].traits.contains(.extendsString),
                let key = keyHashes(of: command, row: row, in: context.database)?.first
            {
                one.byteCount = extended.add(one.byteCount, to: key)
            } else if !extended.isEmpty, table.rows[row].kind.isWrite,
                table.rows[row].mayRunScript || table.rows[row].keys.onlyIndex(in: command) == nil
            {
                // It may rename one of them.
                extended = ExtendedStrings()
            }
            sum.byteCount += one.byteCount
            sum.scriptByteCount += one.scriptByteCount
            sum.copyCount += one.copyCount
            if one.countsSubscribers || table.heard[row].message != nil {
                sum.countsSubscribers = true
            }
        }
        return sum
    }
}

/// What a transaction's commands were charged for extending each string. All are weighed against the state before the transaction.
private struct ExtendedStrings {
    private var charged = SortedMap<UInt64, Int>()

    var isEmpty: Bool { charged.isEmpty }

    /// Returns the part of `byteCount` that no earlier command on this key has been charged.
    mutating func add(_ byteCount: Int, to keyHash: UInt64) -> Int {
        guard let earlier = charged[keyHash] ?? (charged.count < trackedKeyLimit ? 0 : nil) else {
            return byteCount
        }
        charged[keyHash] = max(earlier, byteCount)
        return max(0, byteCount - earlier)
    }
}

private let largeByteCount = 16 << 10
private let trackedKeyLimit = 4096
