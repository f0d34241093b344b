import Commands
import Keyspace
import Primitives
import RESP

/// How much of the ``QueueReserve`` a write may use.
package enum ReserveClaim: Comparable, Sendable {
    /// None: it adds to a long queue.
    case producer
    /// The first half.
    case other
    /// All of it: a queue drains by it.
    case worker
}

extension CommandExecutor {
    /// Classifies a write or a transaction by the applied state. A script's claim holds unless its ``QueueTally`` contradicts it.
    ///
    /// Rolling back a script would leave a transaction that also has a plain write half done. Such scripts are not tallied, so
    /// they get only the first half of the reserve.
    ///
    /// - Returns: `nil` if such a transaction may add to a long queue.
    @inline(never)
    package func reserveClaim(
        of row: Int, _ request: borrowing Request, on machine: StateMachine,
        in database: DatabaseID, now: Int64
    ) -> (claim: ReserveClaim, talliesScripts: Bool)? {
        var (hasScript, hasPlainWrite, scriptNamesQueue) = (false, false, false)
        var (writeCount, hasDeclaredScript, acknowledges) = (0, false, false)
        var (least, requeuing) = (ReserveClaim.worker, ReserveClaim.producer)
        func add(_ row: Int, _ command: borrowing Request) {
            let keys = table.rows[row].keys
            var isBookkeeping = keys.areNamed(in: command)
            var (addsToQueue, isPresent) = (false, false)
            machine.withKeyspace(of: database) { keyspace in
                for index in keys.indices(in: command) ?? [] {
                    let key = command[index]
                    let size = keyspace.queueSize(of: key, now: now)
                    if size.count > 0 { isPresent = true }
                    if size.isLongQueue, !JobKeys.holdsTakenJobs(key) { addsToQueue = true }
                    if !JobKeys.isBookkeeping(key) || size.count == 0 && JobKeys.isJob(key) {
                        isBookkeeping = false
                    }
                }
            }
            let usual: ReserveClaim = isBookkeeping ? .worker : .other
            if table.rows[row].mayRunScript {
                (least, hasScript) = (min(least, usual), true)
                if addsToQueue { scriptNamesQueue = true }
            } else if table.rows[row].needsMemory {
                hasPlainWrite = true
                if !servesWorkers(row) { least = min(least, addsToQueue ? .producer : usual) }
            } else if isPresent, removesElements(row) {
                requeuing = max(requeuing, usual)
            } else if isPresent, table.commands[row].categories.contains(.stream) {
                acknowledges = true
            }
        }
        guard table.isTransaction(row) else {
            add(row, request)
            return (least, true)
        }
        var frame = RequestFrame()
        for position in TransactionRequest.queued(in: request) ?? 0..<0 {
            let word = request[position]
            // It would keep a rolled-back script's `-OOM` as the reply to every retry.
            if case .once? = TransactionRequest.Queued(word) { hasPlainWrite = true }
            guard case .command? = TransactionRequest.Queued(word),
                case let bytes = word.extracting(1..<word.count),
                let row = parseKept(bytes, into: &frame), !table.isTransaction(row),
                table.rows[row].acceptsCount(frame.count),
                table.rows[row].kind(onOneShard: true).isWrite
            else { continue }
            add(row, Request(bytes: bytes, frame: frame))
            writeCount += 1
            if declaresNeedOfMemory(row, Request(bytes: bytes, frame: frame), on: machine) {
                hasDeclaredScript = true
            }
        }
        if hasScript, hasPlainWrite {
            return least == .producer || scriptNamesQueue ? nil : (.other, false)
        }
        // As in Redis, such a script never fails for lack of memory once its transaction has begun.
        if hasDeclaredScript, writeCount > 1 {
            if requeuing > .producer { return (requeuing, false) }
            return scriptNamesQueue && !acknowledges ? nil : (.other, false)
        }
        // A transaction that also removes an element puts a job back, or caps its list.
        return (max(least, requeuing), true)
    }

    /// Whether a write takes due jobs from a schedule, which its client will then push to their queues.
    @inline(never)
    package func takesScheduledJobs(_ row: Int, _ request: borrowing Request) -> Bool {
        guard !table.isTransaction(row), table.rows[row].mayRunScript || removesElements(row),
            let first = table.rows[row].keys.indices(in: request)?.first
        else { return false }
        return JobKeys.isSchedule(request[first])
    }

    /// Whether the command gives its client a job from a list, a sorted set or a stream.
    @inline(never)
    package func takesJob(_ row: Int) -> Bool {
        table.rows[row].handsOut && !table.rows[row].needsMemory && isOfQueues(row)
    }

    /// Whether the command, or one of the transaction's, adds to a list, a sorted set or a stream.
    package func mayAddJob(_ row: Int, _ request: borrowing Request) -> Bool {
        guard table.isTransaction(row) else {
            return table.rows[row].needsMemory && isOfQueues(row)
        }
        return containsQueued(in: request) { mayAddJob($0, $1) }
    }

    private func isOfQueues(_ row: Int) -> Bool {
        !table.commands[row].categories.isDisjoint(with: [.list, .sortedSet, .stream])
    }

    /// Whether the command moves jobs, or sets up a stream's consumer.
    private func servesWorkers(_ row: Int) -> Bool {
        [.groupCreate, .groupCreateConsumer, .streamRedrive].contains(table.rows[row].shardedUse)
            || table.rows[row].handsOut
                && !table.commands[row].categories.isDisjoint(with: [.list, .sortedSet])
    }

    private func removesElements(_ row: Int) -> Bool {
        !table.rows[row].needsMemory
            && !table.commands[row].categories.isDisjoint(with: [.list, .set, .sortedSet, .hash])
    }
}
