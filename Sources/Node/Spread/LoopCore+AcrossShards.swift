import Commands
import NodeProtocol
import Primitives
import PubSub
import RESP
import ScatterGather
import Sessions
import ShardState
import Topology

/// Begins a standalone client's commands and transactions whose keys lie in several slots.
extension LoopCore {
    /// Runs a command that proxies for Redis split by slot. With spread keys it is atomic.
    mutating func runAcrossSlots(
        _ request: borrowing Request, row: Int, from index: SessionIndex, now: Moment
    ) -> Disposition {
        let command = services.executor.table.rows[row]
        guard command.splitting != nil else {
            return services.refuse(Requester(index), services.crossSlot(for: index))
        }
        guard (request.count - 1) % command.keys.step == 0 else {
            return services.refuse(Requester(index), services.wrongArgumentCount(of: row))
        }
        guard services.connections[index].hasNoPendingReplies else { return .wait(.replies) }
        let isSharded = services.connections[index].database.isSharded
        if !isSharded, services.sizeError(request, row: row, isQueued: true) == nil,
            services.settings.fault != .multiKeyCommandTorn
        {
            return readHere(request, row: row, from: index, now: now)
                ?? runAsTransaction(request, row: row, from: index, now: now)
        }
        let rules = isSharded ? nil : services.cluster.spreadRules
        return scatter(
            ScatterPlan(bySlot: request, command, rules: rules), row: row, for: index, now: now)
    }

    /// Whether a read of several slots may bypass its keys' owners, so that the home shard must track it.
    var mayBorrowToRead: Bool {
        services.cluster.spreadRules.isChanging
            || services.cluster.metadata.featureVersion < FeatureVersion.shippedCommands
    }

    /// - Returns: `nil` unless it is a read that this event loop's replicas can serve.
    private mutating func readHere(
        _ request: borrowing Request, row: Int, from index: SessionIndex, now: Moment
    ) -> Disposition? {
        // Only leaders track keys.
        guard !subscribers.listens(index),
            spreadReads.begin(
                request, row: row, of: index, now: now, &followerReads, &replicas, &services)
        else { return nil }
        followerReads.noteRequest(to: nil)
        if !spreadReads.isIdle { restartFailedReads(now: now) }
        return services.connections[index].hasNoPendingReplies ? .accepted : .acceptedThenWait
    }

    @inline(never)
    mutating func continueSpreadReads(now: Moment) {
        spreadReads.serveLeaders(now: now, &replicas, &services)
        restartFailedReads(now: now)
    }

    private mutating func restartFailedReads(now: Moment) {
        for failure in spreadReads.takeFailures() {
            var frame = RequestFrame()
            let bytes = failure.request
            guard let index = services.connections.session(failure.ticket.session),
                services.executor.parseKept(bytes.span, into: &frame) != nil
            else { continue }
            let disposition = runAsTransaction(
                Request(bytes: bytes.span, frame: frame), row: failure.row, from: index,
                ticket: failure.ticket, now: now)
            if case .wait = disposition {
                preconditionFailure("a read of \(frame.count) words needs several slices")
            }
        }
    }

    /// `ticket` is set if the reply is reserved already.
    private mutating func runAsTransaction(
        _ request: borrowing Request, row: Int, from index: SessionIndex,
        ticket: ReplyTicket? = nil, now: Moment
    ) -> Disposition {
        let command = services.executor.table.rows[row]
        let isWrite = command.kind.isWrite
        // A tracking client's invalidations must come with the reply to its write.
        let isTrackedAtHome = subscribers.isTracked(index) && (isWrite || mayBorrowToRead)
        var made = MultiKeyCommand.transaction(of: request, command)
        var read: ValidatedRead?
        if !isTrackedAtHome,
            services.cluster.metadata.featureVersion >= FeatureVersion.shippedCommands
        {
            switch prepare(&made, isWrite: isWrite, countsCalls: false, of: index, now: now) {
            case .needsHome: break
            case .incomplete: return .wait(.turn)
            case .complete(let plan):
                read = ValidatedRead(made, plan, version: services.connections[index].version)
            }
        }
        let whole = MultiKeyCommand(made, read: read, mayRunBySlot: isWrite || !isTrackedAtHome)
        return scatter(
            whole.firstRound, row: row, retry: .asTransaction(whole), for: index, ticket: ticket,
            now: now)
    }

    /// Allows the commands of a transaction with spread keys to be shipped, and runs a read-only one from here.
    ///
    /// - Returns: `nil` if the request must go to the home shard.
    @inline(never)
    mutating func execAcrossShards(row: Int, of index: SessionIndex, now: Moment)
        -> Disposition?
    {
        // A tracking client's reads are registered on the home shard, and its invalidations must come with its reply.
        guard services.cluster.metadata.featureVersion >= FeatureVersion.shippedCommands,
            !services.connections[index].transaction.hasScript, !subscribers.isTracked(index)
        else { return nil }
        let isWrite = services.connections[index].transaction.isWrite
        guard isWrite || services.connections[index].hasNoPendingReplies else {
            return .wait(.replies)
        }
        var made = services.connections[index].transaction.takeRequest()
        let progress = prepare(&made, isWrite: isWrite, countsCalls: true, of: index, now: now)
        services.connections[index].transaction.putBack(made)
        switch progress {
        case .needsHome: return nil
        case .incomplete: return .wait(.turn)
        case .complete(let plan):
            let read = ValidatedRead(made, plan, version: services.connections[index].version)
            services.connections[index].transaction.end()
            return scatter(
                read.nextReads, row: row, retry: .afterConflict(read), for: index, now: now)
        }
    }

    private enum ReadProgress {
        case incomplete
        case complete(TransactionPlan)
        case needsHome
    }

    /// Takes a slice of planning if the transaction only reads, and finally allows its commands to be shipped.
    private mutating func prepare(
        _ made: inout [UInt8], isWrite: Bool, countsCalls: Bool, of index: SessionIndex, now: Moment
    ) -> ReadProgress {
        let progress =
            isWrite ? .needsHome : planRead(made, countsCalls: countsCalls, of: index, now: now)
        if case .incomplete = progress {
            services.executor.workInTurn += services.settings.turnWorkByteCount
        } else {
            TransactionRequest.allowShipping(&made)
        }
        return progress
    }

    private mutating func planRead(
        _ made: [UInt8], countsCalls: Bool, of index: SessionIndex, now: Moment
    ) -> ReadProgress {
        var frame = RequestFrame()
        guard services.executor.parseKept(made.span, into: &frame) != nil else { return .needsHome }
        let request = Request(bytes: made.span, frame: frame)
        // An earlier attempt has set the flag, and then had to wait for the home shard.
        guard !TransactionRequest.allowsShipping(request) else { return .needsHome }
        let version = services.connections[index].version
        let (rules, table) = (services.cluster.spreadRules, services.cluster.metadata.slotTable)
        let plan = readPlans.advance(
            TransactionPlan(
                of: request, isWrite: false, version: version, by: rules, table,
                countsCalls: countsCalls),
            through: request, of: index,
            fingerprint: KeyGate.fingerprint(of: request, isExact: true, version), now: now.boot,
            services.executor)
        guard let plan else { return .incomplete }
        return plan.parts.isEmpty || plan.keepsWords ? .needsHome : .complete(plan)
    }
}
