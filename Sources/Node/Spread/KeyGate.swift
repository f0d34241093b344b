import Consensus
import Commands
import Keyspace
import NodeProtocol
import Primitives
import RESP
import Replication
import Sessions
import ShardState
import Topology

/// Decides when a leader may admit a request, once database 0 has had rules (docs/internals/spread.md).
///
/// Invariant: an admitted request has custody of its named keys at its place in the log. So the gate counts the keys of unapplied
/// loan steps as frozen, and admits nothing while rules or an earlier term's entries are unapplied.
struct KeyGate {
    enum Verdict {
        /// ``KeyGate/noteAdmitted(of:on:_:_:)`` must follow, unless the request then has to wait.
        case admit(WriteTerms)
        /// The same for the remainder of a transaction with shipped commands, which replaces the request.
        case admitRemainder([UInt8], WriteTerms)
        /// For a request that goes first, or a large loan, without a timeout.
        case giveWay
        case wait
        case detour
        case refuse(CommandError)
        /// A step that would change nothing.
        case acknowledge
    }

    private struct UnappliedStep {
        let shard: ShardIndex
        let keys: NameTable<Void>
        /// `nil` while it is logged in parts.
        var operation: UInt64?
    }

    /// What to record if the request that has just passed is admitted.
    private enum Note {
        case nothing
        case step([[UInt8]])
        case link(sequence: UInt64, fingerprint: UInt64, mayGrow: Bool)
        case open(loan: UInt64)
        case decision(TransactionDecision, sequence: UInt64, fingerprint: UInt64)
    }

    /// Paces the detours of a command on all keys, or of a `SORT`, while two nodes have different rules.
    private static let misroutedMilliseconds = 50
    private static let yieldMilliseconds = 15
    /// A wait without a retry for this long has ended.
    private static let lagMilliseconds = 500

    private var steps: [UnappliedStep] = []
    private var chains = RequestChains()
    private var shipping = ShippingGate()
    private(set) var fences = WriteFences()
    private var note = Note.nothing
    private var waits = SortedMap<SessionIndex, (since: Instant, seenAt: Instant)>()
    /// The sessions in ``KeyWants``, with the home shard. A want outlives a forwarded request that timed out, and the session's next
    /// request must pass the gate to cancel it.
    private var borrowers = SortedMap<SessionIndex, ShardIndex>()
    private var nextSweepAt = Instant.zero
    /// By shard: until when no client may begin a long request, because a step waits for the present one.
    private var longRequestsYieldUntil = SortedMap<ShardIndex, Instant>()
    /// By shard: until when requests may wait longer, because a loan of its keys is busy with a large value.
    private var transfersUntil = SortedMap<ShardIndex, Instant>()

    /// Whether a simple request may skip ``verdict(on:_:at:on:for:_:now:_:_:)``.
    @inline(never)
    mutating func isClear(
        _ request: borrowing Request, in database: DatabaseID, of session: SessionIndex,
        on shard: ShardIndex,
        _ replicas: borrowing Replicas, _ services: borrowing LoopServices
    ) -> Bool {
        guard !holds(session, on: shard) else { return false }
        guard database == SpreadRules.database else { return true }
        guard !fences.holds(shard) else { return false }
        let key = request[1]
        // A long request may have to give way to a loan.
        guard Self.isCurrent(shard, replicas, services),
            !replicas.isSentInParts(request.bytes.count, to: shard, using: services),
            replicas.shards[shard].ownedMachine.custody(of: key) == .own
        else { return false }
        if steps.isEmpty { return true }
        removeAppliedSteps(replicas)
        return !steps.contains { $0.shard == shard && $0.keys.index(of: key) != nil }
    }

    /// The same for all simple requests that this event loop's rules route to the shard.
    @inline(never)
    mutating func isOpen(
        in database: DatabaseID, to session: SessionIndex, on shard: ShardIndex,
        _ replicas: borrowing Replicas, _ services: borrowing LoopServices
    ) -> Bool {
        guard !holds(session, on: shard) else { return false }
        guard database == SpreadRules.database else { return true }
        guard !fences.holds(shard) else { return false }
        let machine = replicas.shards[shard].ownedMachine
        guard Self.isCurrent(shard, replicas, services), machine.ledger.isEmpty,
            machine.spreadRules.version == services.cluster.spreadRules.version,
            !services.cluster.spreadRules.isChanging
        else { return false }
        if steps.isEmpty { return true }
        removeAppliedSteps(replicas)
        return !steps.contains { $0.shard == shard }
    }

    @inline(always)
    private func holds(_ session: SessionIndex, on shard: ShardIndex) -> Bool {
        !chains.isEmpty && chains.chain(of: session, on: shard) != nil
            || !waits.isEmpty && waits.index(of: session) != nil
            || !borrowers.isEmpty && borrowers[session] == shard
    }

    /// The shard must be led here, and have its state.
    mutating func verdict(
        on request: borrowing Request, _ row: Int, at location: KeyLocation, on shard: ShardIndex,
        for requester: Requester,
        _ borrower: inout KeyBorrower?, now: Instant, _ replicas: borrowing Replicas,
        _ services: borrowing LoopServices
    ) -> Verdict {
        let (session, command) = (requester.session, services.executor.table.rows[row])
        let isLong = replicas.isSentInParts(request.bytes.count, to: shard, using: services)
        let isChainable =
            command.kind(onOneShard: true).isWrite && location.database == SpreadRules.database
            && !command.isBlocking && !isLong
        let isBehind =
            replicas.isBehindOwnWrite(session, shard, services)
            || replicas.mustWaitForLongRequest(session, isLong: false, on: shard)
            || services.connections[session].roundReadCount > 0
        var terms = WriteTerms()
        note = .nothing
        if !isBehind {
            chains.end(of: session, on: shard)
        } else if let chain = chains.chain(of: session, on: shard) {
            guard chain.mayGrow, isChainable,
                replicas.shards[shard].open.chainSession == session.rawValue
            else { return .giveWay }
            terms.kind = .chained
        }
        guard location.database == SpreadRules.database else { return .admit(terms) }
        guard Self.isCurrent(shard, replicas, services) else { return .wait }
        removeAppliedSteps(replicas)
        let changing = steps.filter { $0.shard == shard }.map(\.keys)
        if let step = command.loanStep {
            return verdict(
                onStep: step, request, hasUnappliedStep: !changing.isEmpty, on: shard, for: session,
                &borrower, now: now, replicas, services)
        }
        if isLong, now < longRequestsYieldUntil[shard] ?? .zero { return .giveWay }

        let machine = replicas.shards[shard].ownedMachine
        let reference = services.connections.reference(to: session)
        let mayShip = ShippingGate.applies(to: request, row, on: machine, services.executor)
        let fingerprint = Self.fingerprint(
            of: request, isExact: mayShip, services.connections[session].version)
        let want =
            machine.isHome
            ? borrower?.wants.retry(reference, fingerprint: fingerprint, now: now) : nil
        if let want, !want.isReady {
            if want.isTooLarge { return .refuse(.loanTooLarge) }
            return now < want.transfersUntil ? .giveWay : .wait
        }
        if mayShip {
            guard terms.kind != .chained else { return .giveWay }
            if let verdict = verdict(
                onShippable: request, row, want, fingerprint: fingerprint, changing: changing,
                on: shard, for: requester, &borrower, now: now, replicas, services)
            {
                return verdict
            }
        }
        var ownership = KeyOwnership(
            request, row: row, at: location.slot, on: machine, changing: changing, services.executor
        )
        if machine.isHome, terms.kind != .chained,
            let lesson = chains.lesson(of: session, fingerprint: fingerprint, now: now)
        {
            guard lesson.runCount < RequestChains.runLimit else {
                return .refuse(Self.endlessScript(lesson.keys, machine.spreadRules))
            }
            ownership.add(lesson.keys)
        }
        if ownership.refusal != nil || ownership.followsElements || ownership.usesAllKeys,
            machine.featureVersion >= FeatureVersion.borrowedSortKeys,
            let sort = PatternSort(request, services.executor.table.commands[row]),
            !sort.staysOnOneShard(by: machine.spreadRules)
        {
            return verdict(onScatteredSortOf: session, isBehind: isBehind, now: now, services)
        }
        if let verdict = obstacle(
            to: ownership, of: command, on: shard, machine, for: reference,
            fingerprint: fingerprint, isBehind: isBehind, hasUnappliedStep: !changing.isEmpty,
            &borrower, now: now)
        {
            return verdict
        }
        if ownership.hasBorrowedKey, chains.hasOlderRival(session, now: now) { return .giveWay }
        terms.hasBorrowedKey = ownership.hasBorrowedKey
        let ownerError =
            ownership.hasBorrowedKey ? borrower?.ownerError(ofKeys: ownership.otherKeys) : nil
        if let cause = ownerError ?? want?.ownerError {
            terms.claim = OwnerShortage.claim(
                of: request, row, despite: cause, by: session, on: shard, borrower, now: now,
                replicas, services)
        }
        if let cause = ownerError ?? want?.ownerError, terms.claim == nil {
            if let error = OwnerShortage.refusal(
                of: request, row, for: cause, on: shard, replicas, services)
            {
                return .refuse(error)
            }
            if cause == .noReplicas {
                terms.lacksReplicas = true
            } else {
                terms.isMemoryFull = true
            }
        }

        guard terms.kind == .chained || ownership.hasScript && machine.mayLackKeys else {
            return .admit(terms)
        }
        // A read behind the session's write gets no number of its own, by which its end could be awaited.
        if isBehind, !command.kind(onOneShard: true).isWrite { return .giveWay }
        if isChainable, terms.kind == .request { terms.kind = .chainHead }
        note = .link(
            sequence: requester.sequence ?? services.connections[session].replies.next,
            fingerprint: fingerprint,
            mayGrow: isChainable && !services.executor.isReadOnlyScript(row, request, on: machine))
        return .admit(terms)
    }

    /// - Returns: `nil` if no command of the transaction is shipped.
    private mutating func verdict(
        onShippable request: borrowing Request, _ row: Int, _ want: KeyWants.Want?,
        fingerprint: UInt64, changing: [NameTable<Void>], on shard: ShardIndex,
        for requester: Requester, _ borrower: inout KeyBorrower?, now: Instant,
        _ replicas: borrowing Replicas, _ services: borrowing LoopServices
    ) -> Verdict? {
        let (session, machine) = (requester.session, replicas.shards[shard].ownedMachine)
        let step: ShippingGate.Step
        if let want, let borrower {
            step = ShippingGate.step(
                for: request, row, want, on: shard, borrower, replicas, services)
        } else {
            step = shipping.plan(
                request, row, of: session, fingerprint: fingerprint, on: machine, now: now, services
            )
        }
        switch step {
        case .borrow: return nil
        case .giveWay: return .giveWay
        case .requeue(let goesAlone):
            borrower?.wants.release(session, goesAlone: goesAlone)
            return .wait
        case .request(let plan):
            let ownership = KeyOwnership(
                request, row: row, at: nil, on: machine, plan: plan, services.executor)
            if let refusal = ownership.refusal { return .refuse(refusal) }
            if let cause = ShippingGate.sizeError(of: plan, replicas, services),
                let error = OwnerShortage.refusal(
                    of: request, row, for: cause, on: shard, replicas, services)
            {
                return .refuse(error)
            }
            guard let keys = Self.keysToBorrow(ownership.otherKeys, machine) else {
                return .refuse(.loanTooLarge)
            }
            borrower?.wants.add(
                keys, plan: plan, for: services.connections.reference(to: session),
                fingerprint: fingerprint, now: now)
            borrowers[session] = shard
            return .wait
        case .admit(let admission):
            let ownership = KeyOwnership(
                request, row: row, at: nil, on: machine, changing: changing, plan: admission.plan,
                services.executor)
            guard !ownership.lacksKeys else {
                borrower?.wants.remove(session)
                return .wait
            }
            var terms = WriteTerms()
            (terms.hasBorrowedKey, terms.extraByteCount) = (true, -admission.replyByteCount)
            if let cause = admission.ownerError ?? want?.ownerError {
                terms.claim = OwnerShortage.claim(
                    of: request, row, despite: cause, by: session, on: shard, borrower, now: now,
                    replicas, services)
                if terms.claim == nil,
                    let error = OwnerShortage.refusal(
                        of: request, row, for: cause, on: shard, replicas, services)
                {
                    return .refuse(error)
                }
            } else if admission.plan.isWrite {
                terms.claim = OwnerShortage.claimOfRemainder(
                    of: request, row, by: session, on: shard, borrower, now: now, replicas, services
                )
            }
            if admission.plan.isWrite {
                note = .decision(
                    admission.decision,
                    sequence: requester.sequence ?? services.connections[session].replies.next,
                    fingerprint: fingerprint)
            }
            return .admitRemainder(admission.remainder, terms)
        }
    }

    /// Leaves a `SORT` to its client's node.
    private mutating func verdict(
        onScatteredSortOf session: SessionIndex, isBehind: Bool, now: Instant,
        _ services: borrowing LoopServices
    ) -> Verdict {
        // That node's first try. This error doesn't count as a rule's refusal.
        if services.connections[session].carriesSubrequests { return .refuse(.outOfCustody) }
        // It has yet to learn the rules.
        if waitedMilliseconds(session, now: now) < Self.misroutedMilliseconds { return .wait }
        return isBehind ? .giveWay : .detour
    }

    /// Why a request with these keys can't be admitted now. Keys that are missing on the home shard are requested.
    private mutating func obstacle(
        to ownership: borrowing KeyOwnership, of command: DispatchTable.Row, on shard: ShardIndex,
        _ machine: StateMachine, for reference: SessionReference, fingerprint: UInt64,
        isBehind: Bool, hasUnappliedStep: Bool, _ borrower: inout KeyBorrower?, now: Instant
    ) -> Verdict? {
        let session = reference.index
        if ownership.hasForeignKey, !machine.isHome { return isBehind ? .giveWay : .detour }
        if let refusal = ownership.refusal { return .refuse(refusal) }
        if ownership.lacksKeys {
            guard machine.isHome else { return .wait }
            guard let keys = Self.keysToBorrow(ownership.otherKeys, machine) else {
                return .refuse(.loanTooLarge)
            }
            if !keys.isEmpty {
                borrower?.wants.add(keys, for: reference, fingerprint: fingerprint, now: now)
                borrowers[session] = shard
            }
            return .wait
        }
        if ownership.followsElements, isBehind { return .giveWay }
        if ownership.usesAllKeys, ownership.hasBorrowedKey {
            return .refuse(
                .unservable(
                    "a pattern of SORT can't be used with keys of other shards",
                    rules: machine.spreadRules.prefixes))
        }
        if ownership.usesAllKeys, hasUnappliedStep || !machine.ledger.isEmpty { return .wait }
        if ownership.isMisrouted {
            // Either this shard or the client's node has yet to learn the rules. The node then asks all shards.
            if waitedMilliseconds(session, now: now) < Self.misroutedMilliseconds { return .wait }
            if case .session(let name) = command.kind, name.concernsAllKeys {
                return isBehind ? .giveWay : .detour
            }
        }
        return nil
    }

    private mutating func verdict(
        onStep step: KeyLoanStep, _ request: borrowing Request, hasUnappliedStep: Bool,
        on shard: ShardIndex,
        for session: SessionIndex, _ borrower: inout KeyBorrower?, now: Instant,
        _ replicas: borrowing Replicas, _ services: borrowing LoopServices
    ) -> Verdict {
        if replicas.shards[shard].hasLongSpreadRequest {
            longRequestsYieldUntil[shard] = now.advanced(milliseconds: Self.yieldMilliseconds)
        }
        let isRead = step == .peek || step == .validate
        guard let loan = KeyLoanRequest(step, request, readsNames: !isRead) else {
            return .refuse(.syntax)
        }
        if isRead, case let machine = replicas.shards[shard].ownedMachine,
            !machine.ledger.isEmpty,
            NameList(encoded: request[2])?.allSatisfy({ machine.custody(of: $0) != .frozen })
                == false
        {
            return .wait
        }
        return verdict(onMove: loan, step, on: shard, for: session, now: now, replicas, services)
            ?? verdict(
                on: loan, on: shard, hasUnappliedStep: hasUnappliedStep, &borrower, now: now,
                replicas)
    }

    /// The verdict on a step of a move that needs no log entry, or must wait for captured events.
    private mutating func verdict(
        onMove loan: KeyLoanRequest, _ step: KeyLoanStep, on shard: ShardIndex,
        for session: SessionIndex, now: Instant, _ replicas: borrowing Replicas,
        _ services: borrowing LoopServices
    ) -> Verdict? {
        if step == .room, loan.number > 0,
            Self.hasRoomForMove(
                from: SlotID(UInt16(truncatingIfNeeded: loan.number - 1)), to: shard, replicas,
                services)
        {
            return .acknowledge
        }
        if step == .scan, replicas.shards[shard].ownedMachine.capturesDelayScan(at: loan.number) {
            let isStalled = waitedMilliseconds(session, now: now) >= Self.lagMilliseconds
            return isStalled ? .refuse(CommandError(KeyMover.captureObstacle)) : .wait
        }
        return nil
    }

    private mutating func verdict(
        on loan: KeyLoanRequest, on shard: ShardIndex, hasUnappliedStep: Bool,
        _ borrower: inout KeyBorrower?, now: Instant,
        _ replicas: borrowing Replicas
    ) -> Verdict {
        let machine = replicas.shards[shard].ownedMachine
        guard
            !machine.isHome || !loan.step.isOfLeader
                || loan.term == replicas.shards[shard].view.term
        else {
            return .refuse(CommandError("TRYAGAIN the home shard has another leader"))
        }
        guard machine.spreadRules.version >= loan.rulesVersion else { return .wait }
        switch loan.step {
        case .lend, .prepare, .take, .begin, .close:
            guard !replicas.shards[shard].hasLongSpreadRequest else { return .wait }
            note = .step(
                loan.step == .begin
                    ? machine.ledger.keys(of: nil)
                    : loan.step == .close ? machine.ledger.keys(of: loan.id) : loan.names)
        case .void:
            if !hasUnappliedStep, !machine.ledger.isAffected(by: loan) { return .acknowledge }
        case .scan:
            if loan.number == 0, hasUnappliedStep || !machine.ledger.isEmpty { return .wait }
        case .hold:
            // Without disk space no loan can start, and reads must still be served.
            let isStopped = replicas.shards[shard].view.lacksRoom && machine.ledger.isEmpty
            guard borrower?.hold(loan, now: now) == true || isStopped else { return .wait }
        case .return: guard !replicas.shards[shard].hasLongSpreadRequest else { return .wait }
        case .fence:
            let operations = (
                replicas.shards[shard].resolvedOperation, replicas.shards[shard].lastOperation
            )
            return fences.request(loan, on: shard, operations: operations, now: now)
                ? .acknowledge : .wait
        case .open: note = .open(loan: loan.id)
        case .slice where loan.names.isEmpty:
            transfersUntil[shard] = now.advanced(milliseconds: KeyWants.transferMilliseconds.step)
            return .acknowledge
        case .room, .read, .slice, .stage, .forget, .handover, .commit, .peek, .validate: break
        }
        var terms = WriteTerms()
        terms.kind = .keyLoan
        if loan.step == .room { terms.extraByteCount = Int(clamping: loan.id) }
        return .admit(terms)
    }

    /// The request of the last verdict was accepted.
    mutating func noteAdmitted(
        of session: SessionIndex, on shard: ShardIndex, _ borrower: inout KeyBorrower?,
        _ replicas: borrowing Replicas, _ services: borrowing LoopServices
    ) {
        switch exchange(&note, with: .nothing) {
        case .nothing: break
        case .step(let keys):
            let table = NameTable(keys)
            let isInParts = replicas.shards[shard].hasLongSpreadRequest
            steps.append(
                UnappliedStep(
                    shard: shard, keys: table,
                    operation: isInParts ? nil : replicas.shards[shard].lastOperation))
        case .link(let sequence, let fingerprint, let mayGrow):
            chains.add(
                sequence, fingerprint: fingerprint, mayGrow: mayGrow,
                of: services.connections.reference(to: session), on: shard)
        case .open(let loan): borrower?.noteOpened(loan, now: services.executor.present.boot)
        case .decision(let decision, let sequence, let fingerprint):
            borrower?.noteLogged(decision, as: replicas.shards[shard].lastOperation)
            // It takes a detour if a predecessor fails.
            chains.add(
                sequence, fingerprint: fingerprint, mayGrow: false,
                of: services.connections.reference(to: session), on: shard)
        }
    }

    /// Whether a request that its shard has dropped can be resent. The home shard remembers the keys that it needs.
    mutating func allowsDetour(
        of ticket: ReplyTicket, on shard: ShardIndex, keys: [[UInt8]], dropsChain: Bool,
        now: Instant
    ) -> Bool {
        guard chains.allowsDetour(of: ticket, on: shard, dropsChain: dropsChain) else {
            return false
        }
        if !keys.isEmpty { chains.learn(keys, of: ticket, on: shard, now: now) }
        return true
    }

    /// Whether the session's request is a large transaction that has had its slice of planning in this turn.
    func hasPlanned(_ session: SessionIndex, now: Instant) -> Bool {
        shipping.drafts.hasAdvanced(session, now: now)
    }

    var isPlanning: Bool { !shipping.drafts.isEmpty }

    /// How much longer than usual a request may wait at the shard's gate.
    func extraPatienceMilliseconds(on shard: ShardIndex, now: Instant) -> Int {
        now < transfersUntil[shard] ?? .zero ? KeyWants.transferMilliseconds.total : 0
    }

    /// The shards whose requests may be waiting for a large value.
    func transferringShards(now: Instant) -> [ShardIndex] {
        transfersUntil.filter { now < $1 }.map(\.0)
    }

    /// For how long the session's request has waited at the gate.
    mutating func waitedMilliseconds(_ session: SessionIndex, now: Instant) -> Int {
        let since =
            waits[session].flatMap {
                now.milliseconds(since: $0.seenAt) < Self.lagMilliseconds ? $0.since : nil
            } ?? now
        waits[session] = (since, now)
        return now.milliseconds(since: since)
    }

    /// The session's request has left the gate. With `isResent`, it will come again.
    mutating func endWait(of session: SessionIndex, isResent: Bool = false) {
        waits[session] = nil
        if !isResent { chains.spendLesson(of: session) }
    }

    /// A request of the session has left the home shard's gate.
    mutating func endWant(of session: SessionIndex, _ borrower: inout KeyBorrower?) {
        borrower?.wants.remove(session)
        borrowers[session] = nil
    }

    /// Reopens the fast paths to sessions whose wants have expired.
    mutating func keepBorrowers(in wants: KeyWants?) {
        guard !borrowers.isEmpty else { return }
        borrowers.removeAll { session, _ in wants?.contains(session: session) != true }
    }

    mutating func sweep(
        now: Instant, _ replicas: borrowing Replicas, _ services: borrowing LoopServices
    ) {
        fences.removeEnded(now: now)
        guard now >= nextSweepAt else { return }
        nextSweepAt = now.advanced(milliseconds: 1000)
        removeAppliedSteps(replicas)
        waits.removeAll { now.milliseconds(since: $1.seenAt) >= Self.lagMilliseconds }
        transfersUntil.removeAll { $1 <= now }
        shipping.drafts.removeOld(now: now)
        chains.removeOld(now: now) { services.connections.session($0) != nil }
    }

    private mutating func removeAppliedSteps(_ replicas: borrowing Replicas) {
        for index in steps.indices.reversed() {
            let shard = steps[index].shard
            if steps[index].operation == nil, !replicas.shards[shard].hasLongSpreadRequest {
                steps[index].operation = replicas.shards[shard].lastOperation
            }
            if !replicas.shards[shard].isLeader
                || steps[index].operation ?? .max <= replicas.shards[shard].resolvedOperation
            {
                steps.remove(at: index)
            }
        }
    }

    /// Without disk space nothing more is applied, and reads must still be served.
    private static func isCurrent(
        _ shard: ShardIndex, _ replicas: borrowing Replicas, _ services: borrowing LoopServices
    ) -> Bool {
        replicas.shards[shard].appliedTerm == replicas.shards[shard].view.term
            && replicas.shards[shard].ownedMachine.spreadRules.version
                >= services.cluster.spreadRules.version
            || replicas.shards[shard].view.lacksRoom
    }

    /// A node with replicas of both shards gains nothing from a move, so it may be full. Otherwise a full cluster couldn't scale out.
    private static func hasRoomForMove(
        from source: SlotID, to shard: ShardIndex, _ replicas: borrowing Replicas,
        _ services: borrowing LoopServices
    ) -> Bool {
        let batch = Int(KeyMover.batchByteCount)
        guard replicas.shards[shard].ownedMachine.quota(of: SpreadRules.database)?.free != 0,
            let group = services.cluster.metadata.shard(of: source),
            let record = services.cluster.metadata.shards[group]
        else { return false }
        var full = replicas.shards[shard].raft.followerNodes(
            withMemoryBelow: batch, now: services.executor.present)
        if replicas.shards[shard].raft.memoryLeft < batch { full.append(services.settings.nodeID) }
        return full.allSatisfy { record.replica(on: $0) != nil }
    }

    /// A collision only borrows the wrong keys first. But a plan fits only the request and the protocol that it was made for.
    static func fingerprint(
        of request: borrowing Request, isExact: Bool, _ version: RESPVersion
    ) -> UInt64 {
        Keyspace.hash(of: request.bytes.extracting(last: isExact ? .max : 512))
            &+ UInt64(request.bytes.count) &+ UInt64(version.rawValue) << 56
    }

    /// - Returns: `nil` if there are too many.
    private static func keysToBorrow(_ keys: [[UInt8]], _ machine: StateMachine) -> [[UInt8]]? {
        var (distinct, wanted): (NameTable<Void>, [[UInt8]]) = (NameTable(), [])
        for key in keys where distinct.insert(key.span, ()).isNew {
            guard distinct.count <= KeyLoanRequest.keyLimit else { return nil }
            let placement = machine.spreadRules.placement(of: key.span)
            if machine.owns(placement) { continue }
            // A key can begin to move while its loan is under way.
            wanted += KeyFamily.members(
                of: key, includingDeadLetters: machine.spreadRules.isChanging)
        }
        return wanted
    }

    private static func endlessScript(_ keys: [[UInt8]], _ rules: SpreadRules) -> CommandError {
        .unservable(
            "the script needed other undeclared spread keys in each of \(RequestChains.runLimit) runs",
            rules: keys.last.map { rules.prefixes(matching: $0.span) } ?? [])
    }
}
