import Commands
import Keyspace
import Primitives
import RESP

/// What a write or a transaction does to queues, as far as that can be told before it runs (docs/internals/memory.md).
package struct ReserveDemand {
    package enum Role: Comparable, Sendable {
        /// It adds to a long list or stream.
        case producer
        /// It adds to a short one. Workers may empty that at once and keep the jobs elsewhere, so it has no share.
        case pusher
        /// It adds a job to a sorted set, which workers empty in the same way. But they also put their failed jobs there.
        case scheduler
        case other
        /// It takes single elements from a collection, and stores what has become of them.
        case finisher
        /// It stores nothing, except for captured events.
        case remover
        /// It only moves jobs, or sets up a consumer.
        case mover
    }

    /// What the classification needs to know of a key.
    package enum Standing: UInt8 {
        case absent
        case withoutElements
        case collection
        /// A list or a stream.
        case longQueue
        case longSortedSet

        fileprivate var hasElements: Bool { rawValue >= Self.collection.rawValue }
        package var isLong: Bool { rawValue >= Self.longQueue.rawValue }
    }

    package fileprivate(set) var role = Role.remover
    /// The keys that may grow.
    package fileprivate(set) var keys: [[UInt8]] = []
    /// Whether its scripts are judged by a ``QueueTally``. Rolling one back would leave a transaction with a plain write half done.
    fileprivate var talliesScripts = true
    /// Whether a plain command adds to a list, a sorted set or a stream.
    fileprivate var mayAddJob = false
    /// Whether one puts a whole job into a sorted set.
    fileprivate var schedulesJob = false
    /// Whether only scripts store something.
    fileprivate var isScriptOnly = false

    /// The claims to try, in order.
    ///
    /// `hasTakenJob` says whether the connection has just done so. The reserve is then open to it.
    /// `hasCredit` says whether it may push a job.
    package func claims(hasTakenJob: Bool, hasCredit: (ReserveClaim.Credit) -> Bool)
        -> [ReserveClaim]
    {
        let (needsBacklog, memory): (_, ScriptTerms.Memory) = (
            !hasTakenJob, talliesScripts ? .reserve : .available
        )
        var claims: [ReserveClaim] = []
        switch role {
        case .mover: return [ReserveClaim(.whole, memory: memory)]
        case .remover: return [ReserveClaim(.whole, needsBacklog: true, memory: memory)]
        case .finisher: claims = [ReserveClaim(.most, needsBacklog: needsBacklog, memory: memory)]
        case .producer: break
        case .pusher, .scheduler, .other:
            claims = [ReserveClaim(.firstHalf, needsBacklog: needsBacklog, memory: memory)]
            if schedulesJob, hasTakenJob {
                // Its credit may be on another connection of the pool.
                claims.append(ReserveClaim(.most, memory: memory))
            } else if role == .other, !keys.isEmpty {
                claims.append(ReserveClaim(.share, needsBacklog: needsBacklog, memory: memory))
            }
        }
        let credit: ReserveClaim.Credit = role == .producer ? .longQueue : .shortQueue
        if mayAddJob, talliesScripts, hasCredit(credit) {
            claims.append(ReserveClaim(.whole, memory: memory, credit: credit))
        }
        // A script may still prove to be a worker's.
        if isScriptOnly, talliesScripts {
            claims.append(ReserveClaim(.whole, needsBacklog: needsBacklog, memory: .workersReserve))
        }
        return claims
    }
}

extension CommandExecutor {
    /// A longer member of a sorted set is a job. Workers keep the IDs of running jobs in such sets too.
    private static var longestIDByteCount: Int { 128 }

    /// The commands of a write, added up.
    private struct Survey {
        var demand = ReserveDemand()
        var (hasScript, hasPlainWrite, scriptNamesQueue) = (false, false, false)
        var (moves, removes, acknowledges, takes) = (false, false, false, false)
        var (addsToIndex, createsKey) = (false, false)
    }

    /// Classifies a write or a transaction. `standing` describes its keys, which may be on other shards.
    ///
    /// - Returns: `nil` if it has a script that may add to a long queue, and can't be rolled back.
    @inline(never)
    package func reserveDemand(
        of row: Int, _ request: borrowing Request, on machine: StateMachine,
        standing: (Span<UInt8>) -> ReserveDemand.Standing
    ) -> ReserveDemand? {
        var survey = Survey()
        var (writeCount, hasDeclaredScript) = (0, false)
        if table.isTransaction(row) {
            // It would keep a rolled-back script's `-OOM` as the reply to every retry.
            survey.hasPlainWrite = beginsWithOnce(row, request)
            _ = containsQueued(in: request) { row, command in
                guard !table.isTransaction(row), !table.rows[row].isOnce,
                    table.rows[row].acceptsCount(command.count),
                    table.rows[row].kind(onOneShard: true).isWrite
                else { return false }
                add(row, command, to: &survey, standing)
                writeCount += 1
                if declaresNeedOfMemory(row, command, on: machine) { hasDeclaredScript = true }
                return false
            }
        } else {
            add(row, request, to: &survey, standing)
        }
        var demand = survey.demand
        demand.isScriptOnly = survey.hasScript && !survey.hasPlainWrite
        if demand.role == .remover, survey.moves { demand.role = .mover }
        // The new key is the job, and the sorted set gets its ID.
        if survey.addsToIndex, survey.createsKey { demand.role = min(demand.role, .scheduler) }
        if survey.hasScript, survey.hasPlainWrite {
            demand.talliesScripts = false
            return demand.role == .producer || survey.scriptNamesQueue ? nil : demand
        }
        // As in Redis, such a script never fails for lack of memory once its transaction has begun.
        if hasDeclaredScript, writeCount > 1 {
            demand.talliesScripts = false
            return survey.scriptNamesQueue && !survey.removes && !survey.acknowledges ? nil : demand
        }
        if survey.takes, demand.role != .producer, !survey.hasScript {
            demand.role = max(demand.role, .finisher)
        } else if survey.removes {
            // It puts a job back, or caps its list.
            demand.role = max(demand.role, .other)
        }
        return demand
    }

    private func add(
        _ index: Int, _ command: borrowing Request, to survey: inout Survey,
        _ standing: (Span<UInt8>) -> ReserveDemand.Standing
    ) {
        let (row, categories) = (table.rows[index], table.commands[index].categories)
        let positions = row.keys.indices(in: command) ?? []
        let keys = positions.map { standing(command[$0]) }
        var role = ReserveDemand.Role.other
        if row.mayRunScript {
            survey.hasScript = true
            if keys.contains(where: \.isLong) { survey.scriptNamesQueue = true }
        } else if !row.needsMemory {
            guard keys.contains(where: \.hasElements) else { return }
            if !categories.isDisjoint(with: [.list, .set, .sortedSet, .hash]) {
                survey.removes = true
            }
            if row.isOfStreams { survey.acknowledges = true }
            // A slow command removes a range, as a rate limiter does.
            if row.takesJobs || row.isOfStreams, table.commands[index].flags.contains(.fast) {
                survey.takes = true
            }
            return
        } else if movesJobs(index) {
            return (survey.hasPlainWrite, survey.moves) = (true, true)
        } else {
            survey.hasPlainWrite = true
            if !categories.isDisjoint(with: [.list, .stream]) { role = .pusher }
            if role == .pusher || categories.contains(.sortedSet) { survey.demand.mayAddJob = true }
            if categories.contains(.sortedSet),
                (2..<command.count).contains(where: { command[$0].count > Self.longestIDByteCount })
            {
                (role, survey.demand.schedulesJob) = (.scheduler, true)
            }
            if keys.contains(.longQueue) { role = .producer }
            if keys.contains(.longSortedSet) { survey.addsToIndex = true }
            if keys.contains(.absent) { survey.createsKey = true }
        }
        survey.demand.role = min(survey.demand.role, role)
        survey.demand.keys += positions.map { command.copy($0) }
    }

    /// Whether the command moves jobs, or sets up a stream's consumer.
    package func movesJobs(_ row: Int) -> Bool {
        [.groupCreate, .groupCreateConsumer, .streamRedrive].contains(table.rows[row].shardedUse)
            || table.rows[row].handsOut
                && !table.commands[row].categories.isDisjoint(with: [.list, .sortedSet])
    }
}

extension StateMachine {
    /// The standing of a key that this shard has, by its applied state.
    package func standing(of key: Span<UInt8>, in database: DatabaseID, now: Int64)
        -> ReserveDemand.Standing
    {
        var standing = ReserveDemand.Standing.absent
        withKeyspace(of: database) { keyspace in
            let size = keyspace.queueSize(of: key, now: now)
            guard let type = size.type else { return }
            if size.isLongQueue {
                standing = type == .sortedSet ? .longSortedSet : .longQueue
            } else {
                standing = size.count > 0 ? .collection : .withoutElements
            }
        }
        return standing
    }
}
