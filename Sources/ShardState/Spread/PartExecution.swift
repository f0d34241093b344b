import Commands
import Keyspace
import Primitives
import RESP
import Topology

/// Executes the steps in which an owner runs shipped commands (docs/internals/spread.md).
///
/// Invariant: a write has the same result in its trial run and at `commit`. Its keys are frozen in between, and it gets the same time
/// and seed. The trial run is rolled back, so only the replica that has the request's client performs it.
struct PartExecution {
    /// A trial run that is suspended with its undo log open.
    enum Trial {
        case interrupted
        case finished(PartVotes)
    }

    /// Past these, the home shard borrows the keys instead. Admission can't weigh shipped commands, their replies enter the home
    /// shard's log, and a slow owner is taken for a failed one.
    private static let trialLimit = (
        madeByteCount: 4 << 20, replyByteCount: PartVotes.replyByteLimit, work: 256 << 20
    )
    private static let workOfKey = 512
    private static let workOfRemovedByte = 8
    private static let workOfCommand = 512

    private let machine: ReplicatedState
    private let database: NumberedDatabase

    init(on machine: ReplicatedState) {
        (self.machine, database) = (machine, machine.numberedDatabases[0])
    }

    func run(
        _ step: KeyLoanStep, _ request: borrowing Request, _ context: inout ExecutionContext,
        _ executor: inout CommandExecutor, into reply: inout ReplyWriter
    ) throws(CommandError) {
        guard let loan = KeyLoanRequest(step, request, readsNames: step == .prepare) else {
            throw .syntax
        }
        try charge(request.bytes.count + loan.names.count * Self.workOfKey, to: &context)
        let payload = request.copy(3)
        if step == .commit {
            guard let (slots, outcome) = try? LoanDecisions.Outcome.decode(payload: payload) else {
                throw .syntax
            }
            guard machine.slots.serves(all: slots) else { throw .loanRefusal("has split") }
            machine.ledger.prepared.end(loan.id, oldest: loan.number)
            try commit(loan.id, in: slots, outcome, &context, &executor, reply: &reply)
            return reply.bulk([])
        }
        guard let keys = NameList(encoded: request[2]), hasCustody(of: keys) else {
            throw .loanRefusal("has no custody of the keys")
        }
        if step == .validate {
            try validate(keys, for: loan, &context)
            return reply.bulk([])
        }
        guard let transactions = try? ShippedTransaction.all(in: payload) else { throw .syntax }
        if step == .peek {
            guard !machine.mayBeInFlush(at: context.present) else {
                throw .loanRefusal("has just been flushed")
            }
            guard machine.featureVersion >= FeatureVersion.removedKeys else {
                throw .loanRefusal("has an older feature version")
            }
            let storedCount = storedCount(of: keys)
            var votes = try vote(
                on: transactions, in: payload, mayWrite: false, &context, &executor)
            votes.storedCount = storedCount
            return reply.bulk(votes.encoded)
        }
        guard !machine.isHome, machine.ledger.mayPrepare(loan.id) else {
            throw .loanRefusal("can't prepare the keys")
        }
        let hasClient = machine.trial != nil || Self.hasClient(executor, reply)
        let votes =
            hasClient ? try runTrial(of: transactions, in: payload, &context, &executor) : nil
        prepare(transactions, in: payload, for: loan, context, executor)
        guard let votes else { throw .loanRefusal("has another leader") }
        reply.bulk(votes.encoded)
    }

    private static func hasClient(
        _ executor: borrowing CommandExecutor, _ reply: borrowing ReplyWriter
    ) -> Bool {
        !reply.isDiscarding && !executor.isForReceiptOnly
    }

    private func charge(_ work: Int, to context: inout ExecutionContext) throws(CommandError) {
        context.report.work += work
        try context.willWork(context.report.work)
    }

    /// Each command of a step draws other numbers.
    private static func seed(
        of command: ShippedTransaction.Command, _ context: borrowing ExecutionContext
    ) -> UInt64 {
        SplitMix64.mix(SplitMix64.mix(~context.seed) &+ UInt64(command.bytes.lowerBound))
    }

    // MARK: Votes

    /// - Throws: A suspension leaves the writes for the worker thread to roll back.
    private func runTrial(
        of transactions: [ShippedTransaction], in payload: [UInt8],
        _ context: inout ExecutionContext,
        _ executor: inout CommandExecutor
    ) throws(CommandError) -> PartVotes {
        if let earlier = machine.trial.take() {
            database.keyspace.rollBack()
            if case .finished(let votes) = earlier { return votes }
        }
        let byteCount = database.keyspace.byteCount
        database.keyspace.beginUndo()
        var progress = Trial.interrupted
        defer {
            if context.report.isSuspended {
                machine.trial = progress
            } else {
                database.keyspace.rollBack()
            }
        }
        let votes = try vote(on: transactions, in: payload, mayWrite: true, &context, &executor)
        progress = .finished(votes)
        // Removing a range is quick, but the rollback inserts each of its elements.
        let removedByteCount = max(0, byteCount - database.keyspace.byteCount)
        try charge(removedByteCount * Self.workOfRemovedByte, to: &context)
        return votes
    }

    private func vote(
        on transactions: [ShippedTransaction], in payload: [UInt8], mayWrite: Bool,
        _ context: inout ExecutionContext, _ executor: inout CommandExecutor
    ) throws(CommandError) -> PartVotes {
        var votes = PartVotes()
        (votes.index, votes.rulesVersion) = (context.index, machine.spreadRules.version)
        var inner = context
        (inner.shipping, inner.mayWait) = (.trial, false)
        var writer = ReplyWriter()
        var frame = RequestFrame()
        var replyByteCount = 0
        var reads: [(row: Int?, hasFailed: Bool, hits: Int, misses: Int)] = []
        for transaction in transactions where !votes.isTooLarge {
            guard !hasChanged(transaction.watched, in: payload, &inner) else {
                votes.replies.append(nil)
                continue
            }
            var replies: [UInt8] = []
            writer.begin(version: transaction.version, countsErrors: false)
            for command in transaction.commands where !votes.isTooLarge {
                let bytes = payload.span.extracting(command.bytes)
                guard let row = executor.parseKept(bytes, into: &frame),
                    case let isWrite = executor.table.rows[row].kind.isWrite, mayWrite || !isWrite
                else { throw .unreadableTransaction }
                let request = Request(bytes: bytes, frame: frame)
                inner.begin(
                    in: SpreadRules.database, slot: command.slot,
                    seed: Self.seed(of: command, context))
                inner.touchesKeys = context.touchesKeys && !isWrite
                inner.scriptMemoryLeft =
                    Self.trialLimit.madeByteCount - (inner.madeByteCount - context.madeByteCount)
                writer.byteLimit = Self.trialLimit.replyByteCount - replyByteCount
                let workLeft = mayWrite ? Self.trialLimit.work - context.report.work : .max
                inner.inlineWork = min(context.inlineWork, workLeft)
                if isWrite {
                    executor.write(row, request, on: machine, &inner, into: &writer)
                } else {
                    executor.read(row, request, on: machine, &inner, into: &writer)
                    reads.append(
                        (
                            command.isCounted ? row : nil, writer.isError, inner.report.hits,
                            inner.report.misses
                        ))
                }
                try context.willWork(inner.report.isSuspended ? .max : 0)
                try charge(
                    Self.workOfCommand + inner.report.work + writer.replyByteCount, to: &context)
                replyByteCount += writer.replyByteCount
                votes.isTooLarge =
                    inner.report.isSuspended || workLeft < 0 || writer.isTooLong
                    || inner.scriptMemoryLeft < 0
                    || replyByteCount > Self.trialLimit.replyByteCount
                replies.append(littleEndian: UInt32(writer.replyByteCount))
                replies.append(copying: writer.buffer.span)
                writer.dropReply()
            }
            votes.replies.append(replies)
        }
        if votes.isTooLarge { votes.replies = [] }
        context.report.sawUncertainDeadline = inner.report.sawUncertainDeadline
        // Such a read runs again. Writes are counted at `commit`.
        for read in reads where context.isBound || !inner.report.sawUncertainDeadline {
            if let row = read.row { executor.calls.count(row, failed: read.hasFailed) }
            executor.calls.scriptLookups.hits += read.hits
            executor.calls.scriptLookups.misses += read.misses
        }
        return votes
    }

    private func hasChanged(
        _ watched: [Range<Int>], in payload: [UInt8], _ context: inout ExecutionContext
    ) -> Bool {
        for word in watched where machine.fault != .watchIgnoresOwner {
            guard word.count >= TransactionRequest.watchedHeaderByteCount,
                !SpreadWatch.hasChanged(payload.span.extracting(word), machine, &context)
            else { return true }
        }
        return false
    }

    /// Also prefetches the keys, so that their look-ups needn't wait for memory one by one.
    private func hasCustody(of keys: NameList) -> Bool {
        let table = database.keyspace.prefetchTable(of: SpreadRules.homeSlot)
        var ahead = KeysAhead()
        defer { ahead.prefetch() }
        return keys.allSatisfy { key in
            if ahead.isFull {
                ahead.prefetch()
                ahead.removeAll()
            }
            ahead.append(table.key(key))
            return machine.custody(of: key) == .own
        }
    }

    private func storedCount(of keys: NameList) -> UInt64 {
        var count: UInt64 = 0
        keys.visit { key in
            let place = database.keyspace.locate(key, now: .min)
            if database.keyspace.storedVersion(at: place) != nil { count += 1 }
        }
        return count
    }

    /// Fails unless the keys are as a `peek` has found them. Under the same rules, none can have been on another shard meanwhile.
    private func validate(
        _ keys: NameList, for loan: KeyLoanRequest, _ context: inout ExecutionContext
    ) throws(CommandError) {
        defer { (context.report.hits, context.report.misses) = (0, 0) }
        guard machine.spreadRules.version == loan.rulesVersion else {
            throw .loanRefusal("has other rules")
        }
        let hasForgotten = database.keyspace.hasForgottenRemovals(
            after: loan.number, through: context.index + 1)
        var storedCount: UInt64 = 0
        let isUnchanged = keys.allSatisfy { key in
            let place = context.inspect(key, in: database.keyspace)
            if database.keyspace.storedVersion(at: place) != nil { storedCount += 1 }
            return (place.isPresent || !hasForgotten)
                && !database.keyspace.hasChangedUnseen(at: place)
                && !database.keyspace.mayHaveChanged(
                    at: place, after: loan.number, through: context.index + 1)
        }
        // No key was written, so an equal count proves that none was removed.
        guard isUnchanged && storedCount == loan.id || machine.fault == .readNotValidated else {
            throw .loanRefusal("has changed a key")
        }
    }

    // MARK: Prepared writes

    private func prepare(
        _ transactions: [ShippedTransaction], in payload: [UInt8], for loan: KeyLoanRequest,
        _ context: borrowing ExecutionContext, _ executor: borrowing CommandExecutor
    ) {
        var (writes, storedByteCount) = ([PreparedParts.Write](), 0)
        var frame = RequestFrame()
        for transaction in transactions {
            for command in transaction.commands {
                let bytes = payload.span.extracting(command.bytes)
                guard let row = executor.parseKept(bytes, into: &frame),
                    executor.table.rows[row].kind.isWrite
                else { continue }
                if executor.table.rows[row].needsMemory { storedByteCount += bytes.count }
                writes.append(
                    PreparedParts.Write(
                        number: transaction.number, slot: command.slot,
                        seed: Self.seed(of: command, context), isCounted: command.isCounted,
                        request: [UInt8](copying: bytes)))
            }
        }
        let slots = loan.names.map { SlotID(key: $0.span) }
        guard let first = slots.min(), let last = slots.max() else { return }
        machine.ledger.prepare(
            PreparedParts.Part(
                loan: loan.id, time: context.now, featureVersion: context.featureVersion,
                streamNodeSize: context.streamNodeSize, slots: first...last,
                storedByteCount: storedByteCount, keys: loan.names,
                writes: writes))
        for key in loan.names { database.keyspace.suspendExpiry(of: key.span) }
    }

    /// Releases a loan's keys in these slots, and executes the writes of its committed transactions.
    ///
    /// - Throws: A suspension. The writes that remain are put back, so the step continues with them on the worker thread.
    func commit(
        _ loan: UInt64, in slots: ClosedRange<SlotID>, _ outcome: LoanDecisions.Outcome,
        _ context: inout ExecutionContext, _ executor: inout CommandExecutor,
        reply: inout ReplyWriter
    ) throws(CommandError) {
        var parts = machine.ledger.prepared.remove(of: loan, in: slots)
        defer { for part in parts { machine.ledger.prepared.add(part) } }
        try charge(parts.reduce(0) { $0 + $1.keys.count } * Self.workOfKey, to: &context)
        for index in parts.indices {
            for key in exchange(&parts[index].keys, with: []) {
                machine.ledger.release(key.span)
                database.keyspace.resumeExpiry(of: key.span)
            }
        }
        machine.attributeChanges(to: loan)
        defer { machine.attributeChanges(to: 0) }
        while let part = parts.first {
            var inner = context
            (inner.now, inner.present, inner.mayWait) = (part.time, part.time, false)
            (inner.featureVersion, inner.streamNodeSize) = (
                part.featureVersion, part.streamNodeSize
            )
            inner.shipping = .commit
            var doneCount = 0
            defer {
                parts[0].writes.removeFirst(doneCount)
                if parts[0].writes.isEmpty { parts.removeFirst() }
                context.storedByteCount = inner.storedByteCount
            }
            for write in part.writes {
                if outcome.hasCommitted(write.number) {
                    try charge(Self.workOfCommand + write.request.count, to: &context)
                    run(write, &inner, &executor, reply: &reply)
                    try context.willWork(inner.report.isSuspended ? .max : 0)
                    context.report.work += inner.report.work
                }
                doneCount += 1
            }
        }
    }

    /// The client has the reply of the trial run. This one is written only for the statistics.
    private func run(
        _ write: PreparedParts.Write, _ context: inout ExecutionContext,
        _ executor: inout CommandExecutor, reply: inout ReplyWriter
    ) {
        var frame = RequestFrame()
        guard let row = executor.parseKept(write.request.span, into: &frame) else {
            preconditionFailure("a prepared write can't be read")
        }
        context.begin(in: SpreadRules.database, slot: write.slot, seed: write.seed)
        let start = reply.beginElement()
        executor.write(
            row, Request(bytes: write.request.span, frame: frame), on: machine, &context,
            into: &reply)
        if write.isCounted, Self.hasClient(executor, reply), !context.report.isSuspended {
            executor.calls.count(row, failed: reply.isError)
        }
        reply.dropReply()
        reply.endElements(of: start)
    }
}

extension ServedSlots {
    fileprivate func serves(all slots: ClosedRange<SlotID>) -> Bool {
        var next = slots.lowerBound
        for range in ranges where range.first <= next && next <= range.last {
            if range.last >= slots.upperBound { return true }
            next = SlotID(range.last.rawValue + 1)
        }
        return false
    }
}
