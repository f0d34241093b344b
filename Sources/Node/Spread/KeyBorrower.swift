import Commands
import Keyspace
import NodeProtocol
import Primitives
import ScatterGather
import Sessions
import ShardState
import Topology

/// Runs the loans of the home shard's leader (docs/internals/spread.md). It is lost with the leadership: the ledgers have what matters.
///
/// Invariants:
/// - A key is in at most one loan that is not yet returned.
/// - Once `take` is sent, only the closed ledger decides what the owners get back.
/// - A key's `forget` follows its acknowledged `return`, and precedes its next `take`.
/// - The same holds for `open`, `commit` and the loan's decisions.
struct KeyBorrower {
    enum Call {
        case begin
        case lend(UInt64, keys: [[UInt8]], owner: GroupID, homeTime: Int64)
        case roomForMove(UInt64, in: GroupID?)
        case prepare(UInt64, part: Int, SlotID, keys: NameList)
        case open(UInt64)
        case commit(UInt64, ClosedRange<SlotID>)
        case relay(UInt64)
        case announceRelay
        case take(UInt64)
        case close(UInt64)
        case collect(UInt64, keys: [[UInt8]])
        case giveBack(UInt64, keys: [[UInt8]], count: Int)
        case forget(UInt64)
        case forgetReturned(UInt64, keys: [[UInt8]])
        case void(GroupID)
        case scan(round: Int)
        case handover(round: Int)
        case publish(round: Int)
    }

    /// What the event loop knows of the home shard.
    struct Home {
        let rules: SpreadRules
        let slots: ServedSlots
        let decisions: LoanDecisions
        let time: Int64
        /// 0 while some node can't send values in slices.
        let sliceWork: ClosedRange<Int>
        let isPaused: Bool
        /// Whether `min-replicas-to-write` is set.
        let requiresReplicas: Bool
        let fault: NodeFault?
    }

    typealias Courier = ShardCourier<Call>

    private struct Loan {
        enum Phase { case lending, opening, taking, open, closing, returning, forgetting }

        /// The borrowed keys that no other loan may have.
        var keys: NameTable<Void>
        var round = ShippedRound()
        /// Zero makes it overdue.
        var startedAt: Instant
        var phase = Phase.lending
        /// The phase's unanswered calls.
        var callCount = 0
        /// When the phase's next call may be sent, or an open loan is closed at the latest.
        var dueAt = Instant.zero
        /// The ``KeyMover``'s part of the keys.
        var batch: (round: Int, count: Int)?
        var parcels: [(keys: [[UInt8]], parcel: KeyParcel)] = []
        var byteCount = 0
        var relay = SliceRelay()
        /// When its last slice was answered.
        var relayedAt = Instant.zero
        /// Whether it carries so many slices that other loans don't wait for it.
        var isBulky = false
        /// Whether it started although a holder was waiting for a bulky loan. It must then not become one.
        var hasPassedHolder = false
        /// The keys that are still to be read from their owners, or returned to them.
        var remaining: [[UInt8]] = []
        var mayBeTaken = false
        var returned: [[UInt8]] = []
        /// Whether all owners have lent, and large values are on their way.
        var isReadingPages = false
        /// The keys whose owners have no memory left, or too few replicas.
        var ownerErrors = NameTable<CommandError>()
        /// The borrowed and shipped keys whose owners are full.
        var reserves = NameTable<ReserveReport>()

        var graceMilliseconds: Int {
            KeyWants.graceMilliseconds(keys.count + round.keyCount) + round.byteCount / 20_000
        }

        func holds(_ key: Span<UInt8>) -> Bool { keys.index(of: key) != nil || round.holds(key) }
    }

    /// The next loan starts when this one is returned, or after this time.
    private static let overlapMilliseconds = 200
    private static let openMilliseconds = 50
    private static let patience = 500...4000
    private static let retryMilliseconds = 50
    private static let voidMilliseconds = 5000
    private static let takeByteCount = 4 << 20
    /// How many loans may have a slice on its way. More would lengthen the event loops' turns.
    private static let relayLimit = 2
    private static let announceMilliseconds = 250

    let term: Term
    var wants = KeyWants()
    private(set) var mover = KeyMover()
    private var holds = LoanHolds()
    private var clocks = OwnerClocks()
    private var rulesHeldUntil = Instant.zero
    private var loans = SortedMap<UInt64, Loan>()
    /// `nil` until `begin` is answered.
    private var lastID: UInt64?
    /// `nil` while the call is unanswered.
    private var beginAt: Instant? = .zero
    private var voidAt = SortedMap<GroupID, Instant>()
    private var nextCheckAt = Instant.zero
    private var announcedAt = Instant.zero
    /// How long owners may take to lend. It grows while they miss it, as they do with slow disks.
    private var patienceMilliseconds = Self.patience.lowerBound
    /// The owners that an overdue loan is waiting for. No new loan involves them.
    private var lateOwners: [GroupID] = []
    private var home: Home
    private var outgoing: [(requests: [[[UInt8]]], slot: SlotID, call: Call)] = []

    init(term: Term, _ home: Home) { (self.term, self.home) = (term, home) }

    /// Whether the generation has no ID left. A new borrower then begins the next one.
    var isExhausted: Bool {
        lastID.map { ($0 + 1).trailingZeroBitCount >= KeyLedger.numberBitCount } ?? false
    }

    /// `nil` until the loans of earlier leaders are known.
    var progress: LoanProgress? {
        guard let lastID else { return nil }
        let oldest = loans.filter { $1.mayBeTaken && $1.phase != .forgetting }.map(\.0).min()
        return LoanProgress(term: term, lastID: lastID, returnedID: oldest.map { $0 - 1 } ?? lastID)
    }

    /// What the owners of borrowed keys lack. It also holds for a request that finds them here without having asked for them.
    func ownerError(ofKeys keys: [[UInt8]]) -> CommandError? {
        var found: CommandError?
        for loan in loans.values where !loan.ownerErrors.isEmpty {
            for key in keys where found != .noReplicas {
                if let index = loan.ownerErrors.index(of: key.span) {
                    found = loan.ownerErrors[valueAt: index]
                }
            }
        }
        return found
    }

    /// What the reserve of a key's owner offers; `nil` unless that owner was full when it froze the key.
    func reserve(of key: Span<UInt8>) -> ReserveReport? {
        for position in 0..<loans.count where loans[valueAt: position].phase == .open {
            if let index = loans[valueAt: position].reserves.index(of: key) {
                return loans[valueAt: position].reserves[valueAt: index]
            }
        }
        return nil
    }

    /// The distinct reports on all keys of the open loans.
    var reserves: [ReserveReport] {
        var reports: [ReserveReport] = []
        for loan in loans.values where loan.phase == .open {
            for item in loan.reserves.items where !reports.contains(item.value) {
                reports.append(item.value)
            }
        }
        return reports
    }

    func round(of loan: UInt64) -> ShippedRound? { loans[loan]?.round }

    mutating func noteLogged(_ decision: TransactionDecision, as operation: UInt64) {
        changeRound(of: decision.loan) { $0.noteLogged(decision.number, as: operation) }
    }

    /// Through the optional subscript, each change would copy all of the round's transactions.
    private mutating func changeRound(of id: UInt64, _ body: (inout ShippedRound) -> Void) {
        if let index = loans.index(of: id) { body(&loans[valueAt: index].round) }
    }

    /// The loan's `open` is in the log, so its transactions and its `close` may follow in the same entry.
    mutating func noteOpened(_ id: UInt64, now: Instant) {
        guard loans[id]?.phase == .opening else { return }
        if loans[id]?.parcels.isEmpty == true, loans[id]?.relay.isEmpty == true {
            return endTaking(of: id, isTaken: true, now: now)
        }
        loans[id]?.phase = .taking
        endCall(of: id, dueAt: now)
    }

    mutating func takeCalls() -> [(requests: [[[UInt8]]], slot: SlotID, call: Call)] {
        exchange(&outgoing, with: [])
    }

    /// Whether a `hold` may be answered.
    mutating func hold(_ request: KeyLoanRequest, now: Instant) -> Bool {
        holds.request(
            request.id, milliseconds: Int(min(request.number, 60_000)),
            isDrained: lastID != nil && loans.isEmpty,
            isLoanWanted: isLoanWanted(now: now), now: now)
    }

    /// Like ``hold(_:now:)``, but a move's window stands still too.
    mutating func holdWithRules(_ request: KeyLoanRequest, now: Instant) -> Bool {
        rulesHeldUntil = now.advanced(milliseconds: Int(request.number))
        return (request.number == 0 || !mover.isPublishing) && hold(request, now: now)
    }

    private func isLoanWanted(now: Instant) -> Bool {
        !wants.isEmpty || !home.isPaused && !mover.batch(now: now).isEmpty
    }

    // MARK: Steps

    mutating func advance(
        _ home: Home, _ cluster: borrowing ClusterView, unanswered: @autoclosure () -> [Call],
        now: Instant,
        isReachable: (SlotID) -> Bool
    ) {
        self.home = home
        guard let lastID else {
            guard let due = beginAt, now >= due else { return }
            beginAt = nil
            return send([KeyLoanRequest(.begin)], .begin)
        }
        mover.follow(home.rules, now: now)
        if now >= nextCheckAt {
            nextCheckAt = now.advanced(milliseconds: Self.retryMilliseconds)
            wants.removeSilent(now: now)
            sendVoids(through: lastID, cluster, now: now)
            announceRelays(cluster, now: now)
            isolateLateOwners(unanswered(), cluster, now: now, isReachable: isReachable)
        }
        for id in loans.keys { advance(id, cluster, now: now) }
        let isFree = loans.allSatisfy {
            $1.phase == .forgetting || $1.isBulky
                || now.milliseconds(since: $1.startedAt) >= Self.overlapMilliseconds
        }
        if isFree, isLoanWanted(now: now) {
            // A holder has to wait for a bulky loan anyway, and must not stop other requests meanwhile.
            let hasTurn = holds.takeTurn(now: now)
            if hasTurn || loans.contains(where: { $1.isBulky }) {
                start(lastID + 1, hasTurn: hasTurn, cluster, now: now, isReachable: isReachable)
            }
        }
        guard !home.isPaused, now >= rulesHeldUntil else { return }
        switch mover.nextStep(featureVersion: cluster.metadata.featureVersion, now: now) {
        case .handover(let request, let slot):
            send([request], to: slot, .handover(round: mover.round))
        case .scan(let slot, let cursor):
            send([KeyLoanRequest(.scan, number: cursor)], to: slot, .scan(round: mover.round))
        case .publish(let rules):
            let words = ["SPREAD.SET", rules.text].map { Array($0.utf8) }
            outgoing.append(([words], SpreadRules.homeSlot, .publish(round: mover.round)))
        case nil: break
        }
    }

    /// Keeps an owner that doesn't answer from blocking the keys of the others.
    private mutating func isolateLateOwners(
        _ unanswered: [Call], _ cluster: borrowing ClusterView, now: Instant,
        isReachable: (SlotID) -> Bool
    ) {
        let overdue = loans.filter {
            now.milliseconds(since: max($1.startedAt, $1.relayedAt))
                >= patienceMilliseconds + $1.graceMilliseconds
        }
        .map(\.0)
        var late: [SlotID] = []
        for call in unanswered {
            let (id, slot): (UInt64, SlotID)
            switch call {
            case .giveBack(let id, let keys, _) where overdue.contains(id):
                late.append(Self.slot(of: keys[0]))
                continue
            case .commit(let id, let slots) where overdue.contains(id):
                late.append(slots.lowerBound)
                continue
            case .lend(let loan, let keys, _, _): (id, slot) = (loan, Self.slot(of: keys[0]))
            case .prepare(let loan, _, let owner, _): (id, slot) = (loan, owner)
            default: continue
            }
            guard let loan = loans[id], loan.phase == .lending else { continue }
            if overdue.contains(id), !loan.isReadingPages {
                patienceMilliseconds = min(2 * patienceMilliseconds, Self.patience.upperBound)
            } else if isReachable(slot) {
                continue
            }
            late.append(slot)
            beginReturn(of: id, now: now)
            loans[id]?.startedAt = .zero
        }
        for (id, loan) in loans where loan.phase == .returning {
            if overdue.contains(id) {
                late += loan.remaining.map(Self.slot)
            } else if !loan.isBulky {
                continue
            }
            guard !loan.returned.isEmpty else { continue }
            loans[id]?.returned = []
            loans[id]?.callCount += 1
            send(
                [KeyLoanRequest(.forget, id: id, names: loan.returned)],
                .forgetReturned(id, keys: loan.returned))
        }
        lateOwners = []
        for slot in late {
            guard let owner = cluster.metadata.shard(of: slot),
                !lateOwners.contains(owner)
            else { continue }
            lateOwners.append(owner)
        }
    }

    private mutating func start(
        _ id: UInt64, hasTurn: Bool, _ cluster: borrowing ClusterView, now: Instant,
        isReachable: (SlotID) -> Bool
    ) {
        var (keys, round) = (NameTable<Void>(), ShippedRound())
        let busy = loans.values.filter { $0.phase != .forgetting }
        let (lateOwners, table) = (lateOwners, cluster.metadata.slotTable)
        func isFree(_ key: Span<UInt8>) -> Bool { !busy.contains { $0.holds(key) } }
        func isPrompt(_ slot: SlotID) -> Bool {
            isReachable(slot) && !lateOwners.contains(table.range(of: slot)?.shard ?? .metadata)
        }
        func isAvailable(_ key: [UInt8]) -> Bool {
            isFree(key.span) && isPrompt(Self.slot(of: key))
        }
        var batch = hasTurn && !home.isPaused ? mover.batch(now: now) : []
        if !batch.allSatisfy(isAvailable) { batch = [] }
        // A large key moves alone. The requests follow at once, in the next loan.
        let isBulky = !batch.isEmpty && isBulky(byteCount: mover.nextByteCount)
        let bulkyKeys = busy.filter(\.isBulky).map(\.keys)
        let takesMore = wants.assign(
            to: id, keys: &keys, round: &round, bulkyKeys: bulkyKeys, now: now
        ) { want in
            !isBulky && (hasTurn || !want.isBulky) && want.keys.allSatisfy(isAvailable)
                && (want.plan?.parts ?? []).allSatisfy {
                    isPrompt($0.slots.lowerBound) && (busy.isEmpty || $0.keys.allSatisfy(isFree))
                }
        }
        if !keys.isEmpty || !round.isEmpty { mover.noteLoanForClient(now: now) }
        if !isBulky {
            // Requests make batches smaller.
            batch = takesMore && hasTurn && !home.isPaused ? mover.batch(now: now) : []
            if !batch.allSatisfy({ isAvailable($0) && !round.holds($0.span) }) { batch = [] }
        }
        for key in batch { keys.insert(key.span, ()) }
        guard !keys.isEmpty || !round.isEmpty else { return }
        lastID = id
        round.seal()
        var loan = Loan(keys: keys, round: round, startedAt: now)
        (loan.isBulky, loan.hasPassedHolder) = (isBulky, !hasTurn)
        let sentBefore = outgoing.count
        sendParts(of: &loan.round, in: id)
        loan.callCount = outgoing.count - sentBefore
        if !batch.isEmpty {
            mover.beginBatch()
            loan.batch = (mover.round, batch.count)
        }
        for part in Self.parts(of: batch, cluster) {
            let owner = Self.slot(of: part[0])
            let (source, target) =
                part.contains(where: goesHome)
                ? (owner, SpreadRules.homeSlot) : (SpreadRules.homeSlot, owner)
            send(
                [KeyLoanRequest(.room, number: UInt64(source.rawValue) + 1)], to: target,
                .roomForMove(id, in: cluster.metadata.shard(of: target)))
            loan.callCount += 1
        }
        for part in Self.parts(of: keys.items.map(\.name), cluster) {
            let list = NameList(part)
            let steps = [
                words(KeyLoanRequest(.room), list.bytes),
                words(KeyLoanRequest(.lend, id: id), names: list),
                words(read([], in: id, returnsFirst: false), names: list),
            ]
            outgoing.append(
                (steps, Self.slot(of: part[0]), lending(part, in: id, cluster)))
            loan.callCount += 1
        }
        loans[id] = loan
    }

    private mutating func advance(_ id: UInt64, _ cluster: borrowing ClusterView, now: Instant) {
        guard var loan = loans[id], loan.callCount == 0 || loan.phase == .returning else { return }
        let sentBefore = outgoing.count
        switch loan.phase {
        case .lending
        where loan.byteCount > KeyLoanRequest.byteLimit
            && (loan.batch == nil || wants.contains(loan: id)):
            wants.noteTooLarge(id)
            return beginReturn(of: id, keepsPlans: true, now: now)
        case .lending where !loan.remaining.isEmpty:
            loan.isReadingPages = true
            for part in Self.parts(of: exchange(&loan.remaining, with: []), cluster) {
                send(
                    [read(part, in: id, returnsFirst: true)],
                    to: Self.slot(of: part[0]), lending(part, in: id, cluster))
            }
        case .lending where loan.round.hasUnsentParts:
            loan.isReadingPages = true
            sendParts(of: &loan.round, in: id)
        case .lending
        where !loan.isBulky && !loan.relay.isEmpty && isBulky(byteCount: loan.byteCount):
            // The loan starts again without the large values if they would delay other keys.
            let found = wants.markBulky(in: id, needing: NameTable(loan.relay.largeKeys))
            if loan.hasPassedHolder || found.isNew && (found.hasOthers || loan.batch != nil) {
                return beginReturn(of: id, keepsPlans: true, now: now)
            }
            loans[id]?.isBulky = true
            return advance(id, cluster, now: now)
        case .lending:
            guard loan.keys.isEmpty || !loans.contains(where: { $1.phase == .forgetting }) else {
                return
            }
            (loan.phase, loan.mayBeTaken) = (loan.round.isEmpty ? .taking : .opening, true)
            if now.milliseconds(since: loan.startedAt) < Self.patience.lowerBound {
                patienceMilliseconds = Self.patience.lowerBound
            }
            if loan.round.isEmpty {
                sendToHome(&loan, id: id, now: now)
            } else {
                let open = words(KeyLoanRequest(.open, id: id), loan.round.preparedRanges)
                outgoing.append(([open], SpreadRules.homeSlot, .open(id)))
            }
        case .taking where loan.relay.hasStep && loan.batch == nil && !wants.contains(loan: id):
            // Its clients have left.
            (loan.phase, loan.dueAt) = (.open, now)
        case .taking: sendToHome(&loan, id: id, now: now)
        case .open where !wants.contains(loan: id) || now >= loan.dueAt,
            .closing where now >= loan.dueAt:
            wants.release(id)
            loan.phase = .closing
            send([KeyLoanRequest(.close, id: id)], .close(id))
        case .returning where !loan.remaining.isEmpty || loan.round.hasUncommittedParts:
            guard now >= loan.dueAt else { return }
            sendCommits(of: &loan.round, in: id, cluster)
            for part in Self.parts(of: exchange(&loan.remaining, with: []), cluster) {
                if loan.mayBeTaken {
                    send([read(part, in: id, returnsFirst: true)], .collect(id, keys: part))
                } else {
                    giveBack(KeyParcel(unchangedCount: part.count), of: part, in: id)
                }
            }
        case .returning where !loan.relay.isEmpty: sendSlice(of: &loan, id: id, now: now)
        case .returning where loan.callCount == 0, .forgetting where now >= loan.dueAt:
            guard loan.mayBeTaken else { return loans[id] = nil }
            if let batch = loan.batch.take(), batch.round == mover.round {
                mover.endBatch(of: batch.count)
            }
            loan.phase = .forgetting
            send([KeyLoanRequest(.forget, id: id)], .forget(id))
        case .opening, .open, .closing, .returning, .forgetting: return
        }
        loan.callCount += outgoing.count - sentBefore
        loans[id] = loan
    }

    /// Whether so many bytes take several slices.
    private func isBulky(byteCount: Int) -> Bool {
        home.sliceWork.lowerBound > 0
            && byteCount * Keyspace.transferWorkOfByte > home.sliceWork.lowerBound
    }

    /// With `keepsPlans`, shipped requests keep what the loan has shown of their size.
    private mutating func beginReturn(
        of id: UInt64, obstacle: String? = nil, keepsPlans: Bool = false, now: Instant
    ) {
        if loans[id]?.mayBeTaken == false {
            failBatch(of: id, obstacle, now: now)
            if !keepsPlans { wants.removePlans(in: id) }
        }
        guard var loan = loans[id] else { return }
        assert(
            loan.phase == (loan.mayBeTaken ? .closing : .lending),
            "loan \(id) is returned while \(loan.phase)")
        wants.release(id)
        (loan.phase, loan.callCount, loan.dueAt) = (.returning, 0, now)
        (loan.remaining, loan.parcels, loan.relay) = (loan.keys.items.map(\.name), [], SliceRelay())
        loan.round.beginEnding()
        loans[id] = loan
    }

    private mutating func failBatch(of id: UInt64, _ obstacle: String? = nil, now: Instant) {
        if loans[id]?.batch.take()?.round == mover.round { mover.fail(obstacle, now: now) }
    }

    private mutating func sendVoids(
        through id: UInt64, _ cluster: borrowing ClusterView, now: Instant
    ) {
        let spared = home.fault == .voidReleasesLiveLoan ? [] : loans.keys
        for group in cluster.metadata.shards.keys where now >= voidAt[group] ?? .zero {
            guard let last = cluster.metadata.slots(of: group).last?.upperBound,
                !home.slots.serves(SlotID(last))
            else { continue }
            voidAt[group] = Instant(nanoseconds: .max)
            send(
                [KeyLoanRequest(.void, id: id, names: spared.map(KeyLoanRequest.name))],
                to: SlotID(last), .void(group))
        }
    }

    /// While slices keep passing, tells the shards with frozen keys that their requests should keep waiting.
    private mutating func announceRelays(_ cluster: borrowing ClusterView, now: Instant) {
        guard now.milliseconds(since: announcedAt) >= Self.announceMilliseconds,
            loans.contains(where: { $1.relayedAt > announcedAt })
        else { return }
        var slots = SortedMap<GroupID, SlotID>()
        for loan in loans.values
        where !loan.relay.isEmpty
            && now.milliseconds(since: loan.startedAt) >= Self.announceMilliseconds
        {
            let owners =
                loan.round.isEmpty
                ? loan.keys.items.map { Self.slot(of: $0.name) } : cluster.shardSlots
            for slot in owners + [SpreadRules.homeSlot] {
                slots[cluster.metadata.shard(of: slot) ?? .metadata] = slot
            }
        }
        if !slots.isEmpty { announcedAt = now }
        for slot in slots.values { send([KeyLoanRequest(.slice)], to: slot, .announceRelay) }
    }

    // MARK: Replies

    /// `time` is the home shard's clock, and `decisions` are its ledger's, unless a worker thread has them.
    mutating func receive(
        _ answers: [Courier.Answer], to call: Call, time: Int64, decisions: LoanDecisions?,
        now: Instant
    ) {
        let retryAt = now.advanced(milliseconds: Self.retryMilliseconds)
        let bytes = answers.last?.bytes
        switch call {
        case .begin:
            guard let listing = bytes.flatMap({ try? KeyListing(decoding: $0) }), let decisions
            else {
                return beginAt = retryAt
            }
            resume(listing, decisions)
        case .prepare(let id, let part, _, let keys):
            guard loans[id]?.phase == .lending else { return }
            guard let votes = bytes.flatMap({ try? PartVotes(decoding: $0) }) else {
                return beginReturn(of: id, now: now)
            }
            let ownerError = Self.ownerError(in: answers).map { note($0, ofKeys: keys, in: id) }
            changeRound(of: id) { $0.receive(votes, ownerError: ownerError, forPart: part) }
            loans[id]?.callCount -= 1
        case .open(let id):
            if bytes != nil { noteOpened(id, now: now) }
            if loans[id]?.phase == .opening { endTaking(of: id, isTaken: false, now: now) }
        case .commit(let id, let slots):
            changeRound(of: id) { $0.endCommit(of: slots, isDone: bytes != nil) }
            endCall(of: id, dueAt: bytes == nil ? retryAt : now)
        case .lend(let id, let keys, let owner, let sentAt):
            guard loans[id]?.phase == .lending else { return }
            receive(
                answers, of: keys, from: owner, in: id, between: sentAt...max(sentAt, time),
                now: now)
        case .roomForMove(let id, let group):
            guard loans[id]?.phase == .lending else { return }
            loans[id]?.callCount -= 1
            if let error = Self.ownerError(in: answers) {
                beginReturn(
                    of: id, obstacle: "\(error) Shard \(group ?? .metadata) has no room", now: now)
            }
        case .announceRelay: break
        case .relay(let id): receive(relayed: bytes, in: id, now: now)
        case .take(let id):
            let isTaken = answers.allSatisfy { $0.error == nil }
            if isTaken, loans[id]?.parcels.isEmpty == false {
                wants.noteTransfer(of: id, now: now)
                return endCall(of: id, dueAt: now)
            }
            endTaking(of: id, isTaken: isTaken, now: now)
        case .close(let id):
            // A key has stayed for its size, or may have, so the scan must find it again.
            if bytes?.isEmpty != true { mover.restartScan() }
            if bytes == nil {
                endCall(of: id, dueAt: retryAt)
            } else {
                beginReturn(of: id, now: now)
            }
        case .collect(let id, let keys):
            if let parcel = bytes.flatMap({ try? KeyParcel(decoding: $0) }) {
                return receive(collected: parcel, of: keys, in: id, now: now)
            }
            loans[id]?.remaining += keys
            endCall(of: id, dueAt: retryAt)
        case .giveBack(let id, let keys, let count):
            loans[id]?.remaining += keys.dropFirst(bytes == nil ? 0 : count)
            if bytes != nil { loans[id]?.returned += keys.prefix(count) }
            endCall(of: id, dueAt: bytes == nil ? retryAt : now)
        case .forgetReturned(let id, let keys):
            loans[id]?.callCount -= 1
            guard bytes != nil else { return _ = loans[id]?.returned.append(contentsOf: keys) }
            let forgotten = NameTable(keys)
            loans[id]?.keys.removeAll { forgotten.index(of: $0.name.span) != nil }
        case .forget(let id):
            if bytes == nil { endCall(of: id, dueAt: retryAt) } else { loans[id] = nil }
        case .void(let group):
            voidAt[group] =
                bytes == nil ? retryAt : now.advanced(milliseconds: Self.voidMilliseconds)
        case .scan(let round):
            guard round == mover.round else { return }
            guard var page = bytes.flatMap({ try? KeyListing(decoding: $0) }) else {
                let error = answers.last?.error
                return mover.fail(error == KeyMover.captureObstacle ? error : nil, now: now)
            }
            if home.fault == .windowAdvancesEarly { _ = page.items.popLast() }
            mover.receive(page, now: now)
        case .handover(let round):
            guard round == mover.round else { return }
            guard let reply = bytes.flatMap({ try? KeyListing(decoding: $0) }) else {
                return mover.fail(now: now)
            }
            mover.receive(handover: reply)
        case .publish(let round):
            if bytes == nil, round == mover.round { mover.fail(now: now) }
        }
    }

    private mutating func receive(
        collected parcel: KeyParcel, of keys: [[UInt8]], in id: UInt64, now: Instant
    ) {
        guard parcel.items.contains(where: \.isSliced) else {
            return giveBack(parcel, of: keys, in: id)
        }
        if isBulky(byteCount: parcel.totalByteCount) { loans[id]?.isBulky = true }
        loans[id]?.remaining += keys.dropFirst(parcel.items.count)
        guard let rest = loans[id]?.relay.add(parcel, of: Array(keys.prefix(parcel.items.count)))
        else { return endCall(of: id, dueAt: now) }
        giveBack(rest.parcel, of: rest.keys, in: id)
    }

    private mutating func receive(relayed reply: [UInt8]?, in id: UInt64, now: Instant) {
        guard let outcome = loans[id]?.relay.receive(reply), let phase = loans[id]?.phase else {
            return
        }
        if reply != nil { loans[id]?.relayedAt = now }
        switch outcome {
        case .underWay: loans[id]?.callCount -= 1
        case .staged(let shipment) where phase == .returning:
            giveBack(shipment.parcel, of: shipment.keys, in: id)
        case .staged(let shipment):
            loans[id]?.parcels.append(shipment)
            loans[id]?.callCount -= 1
        case .failed(let keys) where phase == .returning:
            loans[id]?.remaining += keys
            endCall(of: id, dueAt: now.advanced(milliseconds: Self.retryMilliseconds))
        case .failed: endTaking(of: id, isTaken: false, now: now)
        }
    }

    /// Lets the loan's requests run. If it wasn't taken, it closes at once.
    private mutating func endTaking(of id: UInt64, isTaken: Bool, now: Instant) {
        if isTaken { wants.open(id) } else { failBatch(of: id, now: now) }
        let open = Self.openMilliseconds + (loans[id]?.graceMilliseconds ?? 0)
        endCall(of: id, dueAt: isTaken ? now.advanced(milliseconds: open) : now)
        loans[id]?.phase = .open
    }

    /// Takes over the loans of earlier leaders, which `begin` has closed.
    private mutating func resume(_ listing: KeyListing, _ decisions: LoanDecisions) {
        lastID = listing.head << KeyLedger.numberBitCount
        var closed = SortedMap<UInt64, [[UInt8]]>()
        for (key, id) in listing.items { closed[id, default: []].append(key) }
        for id in decisions.loans where closed[id] == nil { closed[id] = [] }
        for (id, keys) in closed {
            loans[id] = Loan(
                keys: NameTable(keys), round: ShippedRound(ending: decisions.ranges(of: id)),
                startedAt: .zero, phase: .returning, remaining: keys,
                mayBeTaken: true)
        }
    }

    /// Takes an owner's replies to `room`, `lend` and `read`, or to a later `read`.
    private mutating func receive(
        _ answers: [Courier.Answer], of keys: [[UInt8]], from owner: GroupID, in id: UInt64,
        between times: ClosedRange<Int64>, now: Instant
    ) {
        guard var parcel = answers.last?.bytes.flatMap({ try? KeyParcel(decoding: $0) }) else {
            return beginReturn(of: id, now: now)
        }
        if let text = Self.ownerError(in: answers) {
            let error = note(text, ofKeys: NameList(keys), in: id)
            for key in keys { loans[id]?.ownerErrors.insert(key.span, error) }
            let affected = NameTable(keys)
            wants.note(error, in: id) { affected.index(of: $0.span) != nil }
        }
        // The home shard's clock is ahead by at most this, so no deadline comes early.
        let shift = times.upperBound - parcel.time
        switch clocks.note(times.lowerBound - parcel.time...shift, of: owner, now: now) {
        // A slow `lend` hides the difference of the clocks. A `read` alone measures it again.
        case .uncertain where answers.count > 1 && parcel.hasValues: parcel.items = []
        case .different: for index in parcel.items.indices { parcel.items[index].shift = shift }
        case .equal, .uncertain: break
        }
        if answers.count > 1 { loans[id]?.byteCount += parcel.totalByteCount }
        if !parcel.items.isEmpty,
            let whole = loans[id]?.relay.add(parcel, of: Array(keys.prefix(parcel.items.count)))
        {
            loans[id]?.parcels.append(whole)
        }
        if loans[id]?.byteCount ?? 0 > Self.takeByteCount { wants.noteTransfer(of: id, now: now) }
        loans[id]?.remaining += keys.dropFirst(parcel.items.count)
        loans[id]?.callCount -= 1
    }

    /// Keeps the ``ReserveReport``s in an owner's refusal of `room`, and returns its cause.
    private mutating func note(_ error: String, ofKeys keys: NameList, in id: UInt64)
        -> CommandError
    {
        guard let index = loans.index(of: id) else { return CommandError(error) }
        let (cause, reports) = ReserveReport.read(error, keyCount: keys.count)
        var position = 0
        keys.visit { key in
            loans[valueAt: index].reserves.insert(key, reports[position])
            position += 1
        }
        return cause
    }

    private mutating func endCall(of id: UInt64, dueAt: Instant) {
        assert(loans[id]?.callCount ?? 0 > 0, "loan \(id) has no call")
        loans[id]?.callCount -= 1
        loans[id]?.dueAt = dueAt
    }

    // MARK: Requests

    private mutating func sendParts(of round: inout ShippedRound, in id: UInt64) {
        for shipment in round.takeShipments() {
            let room = KeyLoanRequest(.room, id: UInt64(shipment.storedByteCount))
            let prepare = words(
                KeyLoanRequest(.prepare, id: id), names: shipment.keys, shipment.payload)
            let needsRoom = room.id > 0 || home.requiresReplicas
            let steps = (needsRoom ? [words(room, shipment.keys.bytes)] : []) + [prepare]
            let call = Call.prepare(id, part: shipment.part, shipment.slot, keys: shipment.keys)
            outgoing.append((steps, shipment.slot, call))
        }
    }

    private mutating func sendCommits(
        of round: inout ShippedRound, in id: UInt64, _ cluster: borrowing ClusterView
    ) {
        var outcome = home.decisions.outcome(of: id)
        precondition(outcome?.closedAt != 0, "the open loan \(id) is committed")
        if home.fault == .decisionLostInFailover, round.isEmpty { outcome = nil }
        let oldest = loans.first { $1.phase == .lending }?.0 ?? (lastID ?? id) + 1
        for slots in round.takeRanges(by: cluster.metadata.slotTable) {
            let payload = (outcome ?? LoanDecisions.Outcome()).payload(for: slots)
            let commit = words(KeyLoanRequest(.commit, id: id, number: oldest), payload)
            outgoing.append(([commit], slots.lowerBound, .commit(id, slots)))
        }
    }

    /// The large values are staged first, so that all keys are taken at about the same time.
    private mutating func sendToHome(_ loan: inout Loan, id: UInt64, now: Instant) {
        guard loan.relay.isEmpty else { return sendSlice(of: &loan, id: id, now: now) }
        sendTakes(of: &loan.parcels, in: id)
    }

    /// Older loans go first.
    private mutating func sendSlice(of loan: inout Loan, id: UInt64, now: Instant) {
        guard loan.relay.hasStep,
            loans.count(where: { $1.relay.isBusy(now: now) }) < Self.relayLimit
        else { return }
        let isReturning = loan.phase == .returning
        switch loan.relay.nextStep(now: now) {
        case .read(let key, let position, let number):
            var payload: [UInt8] = []
            position.encode(into: &payload)
            let work = min(home.sliceWork.lowerBound << min(number, 16), home.sliceWork.upperBound)
            let terms = KeyLoanRequest.ReadTerms(returnsFirst: true, sliceWork: work)
            let request = KeyLoanRequest(.slice, id: id, number: terms.number, names: [key])
            let source = isReturning ? SpreadRules.homeSlot : Self.slot(of: key)
            outgoing.append(([words(request, payload)], source, .relay(id)))
        case .stage(let key, let slice):
            let request = KeyLoanRequest(.stage, id: id, names: [key])
            let target = isReturning ? Self.slot(of: key) : SpreadRules.homeSlot
            outgoing.append(([words(request, slice.bytes)], target, .relay(id)))
        }
    }

    private func lending(_ keys: [[UInt8]], in id: UInt64, _ cluster: borrowing ClusterView) -> Call
    {
        let owner = cluster.metadata.shard(of: Self.slot(of: keys[0])) ?? .metadata
        return .lend(id, keys: keys, owner: owner, homeTime: home.time)
    }

    private func read(_ keys: [[UInt8]], in id: UInt64, returnsFirst: Bool) -> KeyLoanRequest {
        let terms = KeyLoanRequest.ReadTerms(
            returnsFirst: returnsFirst, sliceWork: home.sliceWork.lowerBound)
        return KeyLoanRequest(.read, id: id, number: terms.number, names: keys)
    }

    /// Sends the first parcels to the home shard. Copying all of a large loan at once would stall the event loop.
    private mutating func sendTakes(
        of parcels: inout [(keys: [[UInt8]], parcel: KeyParcel)], in id: UInt64
    ) {
        var (requests, byteCount): ([[[UInt8]]], Int) = ([], 0)
        for (keys, parcel) in parcels {
            guard byteCount < Self.takeByteCount else { break }
            requests.append(words(KeyLoanRequest(.take, id: id, names: keys), parcel.encoded))
            byteCount += requests[requests.count - 1].reduce(0) { $0 + $1.count }
        }
        parcels.removeFirst(requests.count)
        outgoing.append((requests, SpreadRules.homeSlot, .take(id)))
    }

    private mutating func giveBack(_ parcel: KeyParcel, of keys: [[UInt8]], in id: UInt64) {
        let request = KeyLoanRequest(.return, id: id, names: Array(keys.prefix(parcel.items.count)))
        outgoing.append(
            (
                [words(request, parcel.encoded)], Self.slot(of: keys[0]),
                .giveBack(id, keys: keys, count: parcel.items.count)
            ))
    }

    private mutating func send(
        _ requests: [KeyLoanRequest], to slot: SlotID = SpreadRules.homeSlot, _ call: Call
    ) {
        outgoing.append((requests.map { words($0) }, slot, call))
    }

    private func words(_ request: KeyLoanRequest, names: NameList? = nil, _ payload: [UInt8] = [])
        -> [[UInt8]]
    {
        var request = request
        (request.term, request.rulesVersion) = (term, home.rules.version)
        return request.words(names: names, payload: payload)
    }

    private func goesHome(_ key: [UInt8]) -> Bool {
        if case .moving(_, toHome: true) = home.rules.placement(of: key.span) {
            true
        } else {
            false
        }
    }

    private static func slot(of key: [UInt8]) -> SlotID { SlotID(key: key.span) }

    /// The keys by owner.
    private static func parts(of keys: [[UInt8]], _ cluster: borrowing ClusterView) -> [[[UInt8]]] {
        var parts = SortedMap<GroupID, [[UInt8]]>()
        for key in keys {
            parts[cluster.metadata.shard(of: SlotID(key: key.span)) ?? .metadata, default: []]
                .append(key)
        }
        return parts.values.map(KeyFamily.ordered)
    }

    private static func ownerError(in answers: [Courier.Answer]) -> String? {
        answers.first?.error.flatMap {
            $0.hasPrefix("OOM") || $0 == CommandError.noReplicas.text ? $0 : nil
        }
    }
}
