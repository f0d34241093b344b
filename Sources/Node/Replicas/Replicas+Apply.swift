import Commands
import Consensus
import Keyspace
import Primitives
import RESP

extension Replicas {
    /// Applies what is committed, as far as one turn may go, and serves the reads that waited for it.
    ///
    /// Shards with little to apply share the turn evenly. One that is not finished within its share waits in
    /// ``backlog`` from then on, where shards are applied one after the other. When the turn ends before all
    /// had their share, the next one begins where it ended.
    mutating func applyCommitted(now: Moment, using services: inout LoopServices) {
        serveUnservedReads(now: now, using: &services)
        var budget = services.settings.applyBatchCommandCount
        var waitingCount = shards.indices.count { !shards[$0].isInBacklog && mayApply($0) }
        if !backlog.isEmpty { waitingCount += 1 }
        let first = firstToApply < shards.endIndex ? firstToApply.rawValue : 0
        firstToApply = ShardIndex(0)
        for step in 0..<shards.count {
            let index = ShardIndex(
                first + step < shards.count ? first + step : first + step - shards.count)
            guard !shards[index].isInBacklog, mayApply(index) else { continue }
            if budget > 0 {
                budget -= apply(
                    index, budget: max(1, budget / max(1, waitingCount)), now: now, using: &services
                )
                if mayApply(index) {
                    shards[index].isInBacklog = true
                    backlog.add(index)
                }
            } else if firstToApply == ShardIndex(0) {
                firstToApply = index
            }
            waitingCount -= 1
        }
        applyBacklog(budget: budget, now: now, using: &services)
        hasApplyBacklog = unservedReads.contains { $0.pausedUntil == 0 }
        for index in shards.indices where !shards[index].isRetired {
            if mayApply(index) { hasApplyBacklog = true }
            serveConfirmedReads(of: index, now: now, using: &services)
        }
    }

    private mutating func applyBacklog(budget: Int, now: Moment, using services: inout LoopServices)
    {
        var budget = budget
        while budget > 0 {
            guard let chosen = backlog.current ?? chooseFromBacklog(using: &services) else {
                return
            }
            let cost = apply(chosen, budget: budget, now: now, using: &services)
            budget -= cost
            if mayApply(chosen) {
                backlog.spend(
                    cost, limit: exclusiveTurnCount * services.settings.applyBatchCommandCount)
            } else {
                shards[chosen].isInBacklog = false
                backlog.remove(chosen)
            }
        }
    }

    private mutating func chooseFromBacklog(using services: inout LoopServices) -> ShardIndex? {
        let ranks = backlog.shards.map { index in
            BacklogQueue.Rank(
                isAskedFor: isAskedFor(index, using: &services),
                entryCount: shards[index].raft.commitIndex - shards[index].appliedIndex)
        }
        return backlog.choose(by: ranks)
    }

    /// Whether clients wait for what the shard has yet to apply.
    private func isAskedFor(_ index: ShardIndex, using services: inout LoopServices) -> Bool {
        if !shards[index].roundReads.isEmpty || shards[index].oldestProposed != nil { return true }
        if partlyApplied.contains(where: { $0.shard == index && $0.batch != nil }) { return true }
        return services.connections.isAwaited(shards[index].group)
    }

    private func mayApply(_ index: ShardIndex) -> Bool {
        !shards[index].isRetired && shards[index].appliedIndex < shards[index].raft.commitIndex
            && shards[index].machine.isReady && !hasFailed
            && shards[index].appliedIndex.next != shards[index].haltIndex
            && (shards[index].appliedIndex.next != shards[index].splitIndex || maySplit(index))
    }

    /// Applies entries of one shard until they have cost `budget`.
    ///
    /// - Returns: What they cost: 1 for each, and what ``runCommands(of:budget:now:using:)`` says.
    private mutating func apply(
        _ index: ShardIndex, budget: Int, now: Moment, using services: inout LoopServices
    ) -> Int {
        var cost = 0
        while cost < budget, mayApply(index) {
            let next = shards[index].appliedIndex.next
            guard let entry = shards[index].raft.entry(at: next) else {
                preconditionFailure(
                    "group \(shards[index].group) has committed entry \(next) and lost it")
            }
            if let unknown = Self.unknownPart(
                of: entry, for: shards[index].machine, knowing: services.settings.applyLevel),
                services.settings.fault != .laterEntriesSkipped
            {
                halt(index, before: entry, unknown, using: &services)
                break
            }
            cost += 1 + apply(entry, to: index, budget: budget - cost, now: now, using: &services)
        }
        return cost
    }

    /// Applies one entry, or as much of it as `budget` allows: the next turn goes on with it.
    ///
    /// - Returns: What its commands have cost.
    private mutating func apply(
        _ entry: LogEntry, to index: ShardIndex, budget: Int, now: Moment,
        using services: inout LoopServices
    ) -> Int {
        applyMark.begin(shards[index].group, shards[index].replica, entry.index)
        defer { applyMark.end() }
        var applying =
            takePartlyApplied(of: index) ?? begin(entry, of: index, now: now, using: &services)
        var cost = 0
        switch entry.kind {
        case _
        where services.settings.fault == .laterEntriesSkipped
            && Self.unknownPart(
                of: entry, for: shards[index].machine, knowing: services.settings.applyLevel) != nil:
            applying.number = applying.commandCount
        // The first entry of a term.
        case .noop:
            dropWaiters(of: index, now: now, using: &services)
            beginTerm(of: entry, on: index, now: now, using: &services)
            shards[index].machine.requestInParts = RequestInParts()
            shards[index].machine.memory.beginTerm(
                stamp: entry.stamp,
                isLeader: shards[index].isLeader && shards[index].raft.term == entry.term)
        case .configuration:
            var reader = ByteReader(entry.payload)
            if let configuration = try? Configuration(reading: &reader) {
                shards[index].appliedConfiguration = configuration
            }
            // The home core waits until a configuration is committed.
            shards[index].hasNews = true
        case .command where shards[index].machine.kind == .directory:
            applyToDirectory(entry, index)
        case .command where entry.index == shards[index].splitIndex:
            guard applySplit(entry, to: index, budget: budget, now: now, using: &services) else {
                partlyApplied.append(applying)
                return budget
            }
        case .command:
            cost = runCommands(of: &applying, budget: budget, now: now, using: &services)
            if let unknown = applying.unknown {
                if var batch = applying.batch.take() {
                    batch.operations.removeFirst(applying.operation)
                    giveUp(on: batch, of: index, using: &services)
                }
                halt(index, before: entry, unknown, using: &services)
            }
            guard applying.isDone else {
                partlyApplied.append(applying)
                return cost
            }
        }
        shards[index].appliedIndex = entry.index
        shards[index].appliedTerm = entry.term
        if services.settings.tracksHistory {
            noteApplied(entry, of: shards[index].group)
        }
        if var batch = applying.batch {
            applying.batch = nil
            shards[index].resolvedOperation = batch.lastOperation
            shards[index].resolvedIndex = entry.index
            keepForReuse(&batch.operations)
        }
        if entry.kind == .command, shards[index].machine.kind == .directory {
            publishDirectory(shards[index].machine.directory, using: &services)
            checkDirectoryState(of: index, at: entry.index, using: &services)
        }
        services.statistics.entriesApplied += 1
        if changedShards.last != index { changedShards.append(index) }
        services.statistics.commandsApplied += applying.commandCount
        return cost
    }

    private mutating func begin(
        _ entry: LogEntry, of index: ShardIndex, now: Moment, using services: inout LoopServices
    ) -> PartlyAppliedEntry {
        settleLostBatches(of: index, before: entry, now: now, using: &services)
        var batch: Batch?
        if let oldest = shards[index].oldestProposed, oldest.isEntry(entry) {
            let duration = now.boot.nanoseconds(since: oldest.proposedAt)
            commitLatency.add(nanoseconds: duration)
            services.executor.note(.commit, nanoseconds: duration)
            batch = shards[index].popProposed().batch
        }
        // A read between two of its commands must not use an earlier time than they did.
        shards[index].appliedStamp = max(shards[index].appliedStamp, entry.stamp)
        // Looked up once: the shard would be copied otherwise.
        let machine = shards[index].machine
        var applying = PartlyAppliedEntry(entry, of: index, kind: machine.kind, batch: batch)
        applying.context.fault = services.executor.fault
        applying.context.level = machine.raiseLevel(to: applying.context.level)
        if let first = applying.batch?.operations.first, first.row >= 0,
            services.executor.table.rows[Int(first.row)].isOfStreams
        {
            // Of these no more than the beginning was prefetched when the requests came.
            applying.prefetchedCount = 0
        }
        return applying
    }

    // MARK: Hot path

    /// Runs commands of an entry, and the reads that are bound to positions among them, until all are done or
    /// have cost `budget`. The resulting state doesn't depend on where it stops.
    ///
    /// - Returns: What they cost: 1 for each, and 1 for each 256 bytes of the entry, of replies, or of other
    ///   work (``LoopServices/workInTurn``).
    private mutating func runCommands(
        of applying: inout PartlyAppliedEntry, budget: Int, now: Moment,
        using services: inout LoopServices
    ) -> Int {
        let payload = applying.entry.payload
        let bytes = payload.span
        let machine = shards[applying.shard].machine
        let operations = applying.batch?.operations ?? []
        let reads = applying.batch?.readBytes ?? []
        let (firstOffset, workBefore) = (applying.offset, services.workInTurn)
        var (doneCount, writeCount, cost) = (0, 0, 0)
        var frame = RequestFrame()
        services.executor.calls.pause()
        // The entry may have waited long for its commit: what a read tells of remaining time counts from now.
        let present = operations.isEmpty ? 0 : shards[applying.shard].raft.stamp(now: now)
        commands: while cost < budget {
            let isFollowed =
                applying.number + 1 < applying.commandCount
                || applying.operation + 1 < operations.count
            if applying.operation < operations.count, !operations[applying.operation].isWrite {
                runBound(
                    operations[applying.operation], reads, on: applying.shard,
                    context: applying.context, present: present,
                    isLast: applying.number == applying.commandCount, isFollowed: isFollowed,
                    now: now, using: &services)
                applying.operation += 1
            } else if applying.number < applying.commandCount {
                if applying.number == applying.prefetchedCount,
                    applying.commandCount - applying.number > 1
                {
                    applying.prefetchedCount += prefetchCommands(
                        of: bytes, from: applying.offset,
                        count: applying.commandCount - applying.number)
                }
                guard let command = try? EntryPayload.command(of: bytes, at: &applying.offset)
                else {
                    applying.unknown = "its command \(applying.number) is of an unknown kind"
                    break
                }
                applying.context.begin(
                    in: command.location.database, slot: command.location.slot,
                    seed: applying.seed &+ UInt64(applying.number))
                applying.number += 1
                if command.kind != .request { services.executor.calls.pause() }
                switch command.kind {
                case .expire: expireStep(in: &applying, now: now, using: &services)
                case .evict:
                    guard
                        applyEviction(
                            bytes.extracting(command.request), in: &applying, now: now,
                            using: &services)
                    else {
                        applying.number -= 1
                        applying.unknown = "its command \(applying.number) can't be read"
                        break commands
                    }
                case .checkState:
                    beginStateCheck(of: applying.shard, at: applying.entry.index, now: now)
                case .split:
                    applying.number -= 1
                    applying.unknown = "its command \(applying.number) can't be read"
                    break commands
                case .part: machine.takePart(bytes.extracting(command.request))
                case .scriptTerms:
                    guard let terms = ScriptTerms(bytes.extracting(command.request)) else {
                        applying.number -= 1
                        applying.unknown = "its command \(applying.number) can't be read"
                        break commands
                    }
                    applying.context.scriptTerms = terms
                case .endWait:
                    applyEndOfWait(
                        bytes.extracting(command.request), on: applying.shard,
                        context: &applying.context, now: now, using: &services)
                case .poison where services.settings.allowsDebug:
                    preconditionFailure(
                        "entry \(applying.entry.index) of group \(shards[applying.shard].group) is poison"
                    )
                case .request, .joined, .flushDatabase, .poison:
                    var pending: PendingOperation?
                    if applying.batch != nil {
                        pending = operations[applying.operation]
                        applying.operation += 1
                    }
                    writeCount += 1
                    var isKnown = true
                    if command.kind == .joined {
                        machine.runRequestInParts(on: command.location.database) { whole in
                            services.executor.workInTurn += whole.count
                            isKnown = execute(
                                command, whole, on: applying.shard,
                                context: &applying.context, frame: &frame, for: pending,
                                isFollowed: isFollowed, now: now, using: &services)
                        }
                    } else {
                        isKnown = execute(
                            command, bytes.extracting(command.request), on: applying.shard,
                            context: &applying.context, frame: &frame, for: pending,
                            isFollowed: isFollowed, now: now, using: &services)
                    }
                    guard isKnown else {
                        applying.number -= 1
                        if pending != nil { applying.operation -= 1 }
                        applying.unknown = "its command \(applying.number) is unknown"
                        break commands
                    }
                    services.executor.workInTurn += applying.context.report.work
                }
            } else {
                precondition(
                    applying.operation == operations.count,
                    "entry \(applying.entry.index) answers \(applying.operation) of \(operations.count) operations"
                )
                break
            }
            doneCount += 1
            cost =
                doneCount + (applying.offset - firstOffset + services.workInTurn - workBefore) >> 8
        }
        services.executor.calls.pause()
        machine.changeCount += writeCount
        machine.writeCount += writeCount
        if writeCount > 0 { machine.lastSlot = applying.context.slot }
        machine.writtenByteCount += applying.offset - firstOffset
        machine.mayHaveGarbage = true
        return cost
    }

    /// Removes keys whose time is over, or does what else is due.
    private mutating func expireStep(
        in applying: inout PartlyAppliedEntry, now: Moment, using services: inout LoopServices
    ) {
        let step = shards[applying.shard].machine.expireStep(
            now: applying.entry.stamp, index: applying.entry.index, limit: expiryStepCount)
        services.executor.workInTurn +=
            step.doneCount * workOfExpiry + step.postponedCount * workOfPostponed + step.work
        // There may be more to do: the next tick goes on.
        if step.doneCount >= expiryStepCount { lastExpiryAt = .zero }
        if applying.batch != nil { services.statistics.expiredKeys += step.removedCount }
        serveWaiters(
            for: step.changed, on: applying.shard, context: &applying.context, now: now,
            using: &services)
    }

    /// Runs one write and answers it, if it came from here.
    ///
    /// - Returns: Whether this release knows the command; else nothing was done.
    private mutating func execute(
        _ command: EntryPayload.Command, _ bytes: Span<UInt8>, on shard: ShardIndex,
        context: inout ExecutionContext, frame: inout RequestFrame,
        for operation: PendingOperation?, isFollowed: Bool, now: Moment,
        using services: inout LoopServices
    ) -> Bool {
        let machine = shards[shard].machine
        if command.kind == .flushDatabase {
            machine.flush(command.location.database)
            serveWaiters(
                for: machine.takeChanges(in: command.location.database), on: shard,
                context: &context, now: now, using: &services)
            if let operation { add(.shardDone(gather: operation.gather)) }
            return true
        }
        guard machine.slots.serves(command.location.slot) else {
            if let operation { services.fail(operation.ticket, slotHasLeft(command.location.slot)) }
            return true
        }
        let reply = services.connections.beginReply(operation?.ticket)
        if operation != nil { services.executor.calls.begin() }
        let errorCount = services.connections.writer.errorCount
        let session = operation.flatMap { services.connections.session($0.ticket.session) }
        context.mayWait = true
        let found = runWrite(
            bytes, row: Int(operation?.row ?? -1), on: machine, context: &context, frame: &frame,
            for: session, using: &services)
        guard let row = found else {
            services.connections.cancelReply(reply)
            return false
        }
        if let wait = context.report.wait {
            machine.forgetChanges(in: command.location.database)
            machine.audience.tellChangedKeys(by: nil)
            services.connections.cancelReply(reply)
            beginWait(
                wait, Request(bytes: bytes, frame: frame), row: row, at: command.location,
                on: shard, isRead: false, for: operation?.ticket, now: now, using: &services)
            return true
        }
        if operation != nil {
            services.countCall(
                row, bytes, of: session,
                hasFailed: services.connections.writer.errorCount != errorCount,
                isFollowed: isFollowed)
        }
        guard machine.isHeard else {
            services.endReply(reply)
            return true
        }
        endHeardWrite(
            reply, for: operation?.ticket, stamp: context.now, on: shard, using: &services
        )
        if machine.hasWaiters {
            let changed = changedKeys(
                by: Request(bytes: bytes, frame: frame), row: row, in: command.location.database,
                on: machine, using: &services)
            serveWaiters(for: changed, on: shard, context: &context, now: now, using: &services)
        }
        return true
    }

    /// Runs a write of an entry; `row` is its command's, or -1.
    ///
    /// - Returns: The command's row; `nil` when the request can't be read.
    mutating func runWrite(
        _ bytes: Span<UInt8>, row: Int, on machine: StateMachine,
        context: inout ExecutionContext, frame: inout RequestFrame, for session: SessionIndex?,
        using services: inout LoopServices
    ) -> Int? {
        guard case .complete? = try? RequestParser(limits: .unlimited).parse(bytes, into: &frame),
            let found = row >= 0
                ? row : services.executor.table.find(Request(bytes: bytes, frame: frame)),
            services.executor.table.rows[found].acceptsCount(frame.count)
        else {
            services.connections.writer.error("ERR an entry holds a request that can't be read")
            return nil
        }
        if !services.executor.table.rows[found].isBrief { services.executor.calls.endRunBefore() }
        services.write(
            found, Request(bytes: bytes, frame: frame), on: machine, &context, for: session)
        if services.connections.writer.isTooLong {
            services.connections.replaceTooLongReply(
                by: .replyTooLongOfWrite(services.connections.writer.byteLimit))
        }
        return found
    }
}

/// For how many turns one shard of the backlog is applied alone before another may be chosen.
private let exclusiveTurnCount = 8

/// About how many keys one expiry command removes at most, or entries that it lets enter their streams.
let expiryStepCount = 500
/// What each costs; see ``CommandReport/work``. Other than a request's key, none is in the processor's cache.
private let workOfExpiry = 1024
/// What it costs to find that a key's deadline has moved later.
private let workOfPostponed = 512
