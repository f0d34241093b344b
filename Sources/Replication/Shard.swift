import Commands
import Consensus
import Keyspace
import Primitives
import RESP
import Sessions
import ShardState

/// A request whose reply depends on an entry.
package struct PendingOperation: Sendable {
    package var ticket: ReplyTicket
    package var location: KeyLocation
    /// The bytes of a read, within ``Batch/readBytes``; empty for a write, which is the entry's
    /// next command.
    package var read = 0..<0
    /// The command's row in the ``DispatchTable``, where it is known; -1 where it is to be looked for.
    package var row: Int16 = -1
    /// The gather that this is a part of; 0 for a session's own request.
    package var gather: UInt64 = 0
    /// For a read: see ``ScriptClock/readFloor``.
    var readFloor: Int64 = 0

    package init(ticket: ReplyTicket, location: KeyLocation, row: Int16 = -1, gather: UInt64 = 0) {
        self.ticket = ticket
        self.location = location
        self.row = row
        self.gather = gather
    }

    /// A part of a gather: it answers no session itself.
    static func gatherPart(_ number: UInt64) -> PendingOperation {
        PendingOperation(
            ticket: ReplyTicket(
                session: SessionReference(index: SessionIndex(0), generation: 0), sequence: 0,
                version: .two),
            location: .none, gather: number)
    }

    package var isWrite: Bool { read.isEmpty }
}

/// Writes, and reads bound to positions among them, that share an entry.
package struct Batch: Sendable {
    /// Of its entry; 0 while it is open.
    var payloadByteCount = 0
    package var commandCount = 0
    var operations: [PendingOperation] = []
    var readBytes: [UInt8] = []
    /// About how many bytes the writes will add beyond those of their requests.
    package var growth = 0
    /// The bytes of other shards' values in loan steps and transactions.
    var loanByteCount = 0
    /// The number of the shard's last operation when the batch was closed; a shard numbers its operations from 1.
    package var lastOperation: UInt64 = 0
    /// Whether one of the commands removes expired keys.
    var isExpiring = false
    /// Whether the ``ExpiryPacer`` has counted it. A batch stays open if Raft refuses it.
    var isPaced = false
    /// Whether one of them evicts keys.
    var isEvicting = false
    /// Whether one of the commands is a part of a long request, or has it run.
    var hasPart = false
    /// The session of its last ``EntryCommandKind/chainHead``; -1 for none.
    package var chainSession: Int32 = -1
    /// Whether the growth of one of the writes is only estimated, and which databases have an ``EntryBudget``.
    var hasEstimate = false
    var budgeted = DatabaseMask()
    /// What a script goes by that is added now; `nil` for the defaults of the feature version.
    var scriptTerms: ScriptTerms?
    /// The last time that it has logged for the ``ScriptClock``; 0 for none.
    var scriptTime: Int64 = 0
    var lastTag = RequestTag.none

    package var isEmpty: Bool { commandCount == 0 && operations.isEmpty }

    /// Binds a read to the position behind the batch's present last command.
    mutating func addRead(_ request: Span<UInt8>, _ operation: PendingOperation) {
        let start = readBytes.count
        readBytes.append(copying: request)
        operations.append(operation)
        operations[operations.count - 1].read = start..<readBytes.count
    }

    /// What the batch counts for in limits.
    package var byteCount: Int { payloadByteCount &+ readBytes.count &+ growth }
}

/// A batch that became an entry whose fate is open.
struct ProposedBatch: Sendable {
    var proposal: Proposal
    var batch: Batch
}

/// Which entry a batch became, and when.
struct Proposal: Sendable {
    var index: LogIndex
    var term: Term
    var proposedAt: Instant

    /// Whether `entry` is what the batch became.
    func isEntry(_ entry: LogEntry) -> Bool { index == entry.index && term == entry.term }
}

/// The last try of a blocked read, which waits for a round of heartbeats to confirm this node's leadership.
struct RoundRead: Sendable {
    var round: UInt64
    var ticket: ReplyTicket
    var location: KeyLocation
    var request: [UInt8]
}

/// A request that certainly was not done and is answered once it is known who leads.
struct FailedProposal: Sendable {
    var ticket: ReplyTicket
    var since: Instant
    /// For the redirection.
    var slot: SlotID
}

/// What routing asks of a group again and again, worked out once a turn.
package struct RaftView: Sendable {
    package var isLeader = false
    package var term = Term.zero
    /// Whether requests wait, since the leader hands over or the shard splits.
    package var isPaused = false
    /// See ``Shard/isHalted``.
    package var isHalted = false
    /// Whether no majority has room for new entries.
    package var lacksRoom = false
    /// Bytes that the fullest node with a replica may still keep in memory.
    package var memoryLeft = Int.max
    /// The same, less what followers have probably taken in since they told theirs (``MemoryWatch/rise``).
    var presentMemoryLeft = Int.max
    /// That again; 0 where a database has a quota, since each write has to be looked at then.
    var certainRoom = Int.max
    /// Whether ``Shard/longRequest`` is there.
    var hasLongRequest = false
    /// Whether ``Shard/holdsWrites``, the ``WriteGate`` or ``Audience/awaitsListeners(in:)`` may stop a write.
    package var holdsWrites = false
    /// The shard's feature version.
    package var featureVersion = FeatureVersion.first
    /// For a read that has come before, applied state is new enough.
    package var readableUntil = Instant.zero
    /// The same for a request with a lower ticket.
    package var ticketLimit = ReadTicket.confirmed
    /// The shard clock when the view was made.
    package var present: Int64 = 0

    /// Whether a small write can be taken, whatever its command, if there is memory and the shard isn't busy.
    var takesWrites: Bool {
        !isPaused && !lacksRoom && !hasLongRequest && !holdsWrites
            && featureVersion >= FeatureVersion.newestCommand
    }
}

/// A replica that this loop hosts: its log, its state, and what its clients wait for.
///
/// ``brokenInvariant`` lists its invariants.
package struct Shard: ~Copyable {
    private let addressOnly = AddressOnly()
    package let group: GroupID
    package let replica: ReplicaID
    package var raft: RaftGroup
    var lifecycle = ShardLifecycle.active
    /// `nil` while a worker thread has it; there is an ``offload`` then.
    package private(set) var machine: StateMachine?
    package private(set) var offload: Offload?
    package let local = LocalShardState()
    /// See ``OffloadPacing``.
    var isResting = false
    /// A follower applies no further while it has reads to serve at this index.
    package var applyLimit: LogIndex?
    package var appliedIndex = LogIndex.zero
    package var appliedTerm = Term.zero
    /// The stamp of the last applied entry: what expiry is decided by.
    package var appliedStamp: Int64 = 0
    package var periodicTail = PeriodicTail()
    /// The configuration at ``appliedIndex``.
    var appliedConfiguration: Configuration
    /// The last term in which this replica tried to hand over before it leaves the group.
    var handOverTerm = Term.zero
    /// Whether it waits in the loop's ``BacklogQueue``.
    var isInBacklog = false
    var expiryPacer = ExpiryPacer()
    var window = WorkWindow()

    package var open = Batch()
    /// That of ``open``; empty until its first command.
    var payload = ByteBuffer()
    /// Where the payloads of the log's entries go.
    var payloads = ByteArena()
    var proposed: [ProposedBatch] = []
    private(set) var firstProposed = 0
    var proposedByteCount = 0
    /// A request whose parts are still to be proposed.
    package var longRequest: LongRequest?
    /// The number of the last operation whose reply has been decided.
    package private(set) var resolvedOperation: UInt64 = 0
    /// The entry of the last batch that was decided or given up: an operation whose reply has been
    /// decided is in it or before it, or nowhere.
    var resolvedIndex = LogIndex.zero
    package var lastOperation: UInt64 = 0
    /// The last blocking request that was cancelled, perhaps before it was applied.
    private(set) var cancelledOperation: UInt64 = 0
    /// The last operation of the last batch that was closed.
    private(set) var closedOperation: UInt64 = 0
    var confirmation = ReadConfirmation()
    /// Whether it is in ``Replicas/forwardingShards``.
    var hasForwarded = false
    var roundReads: [RoundRead] = []
    /// The last round of heartbeats that confirmed reads.
    package var confirmedRound: UInt64 = 0
    var failedProposals: [FailedProposal] = []
    /// Bytes of the entries that the log holds in memory.
    package var heldByteCount = 0
    /// Set when the log lost entries other than by ``RaftGroup/evictEntries(through:byteCount:)``.
    var mustCountHeldBytes = false
    /// Whether the record of its own last snapshot is in the WAL's open batch.
    var isSnapshotRecordOpen = false
    /// How much was logged while that snapshot was written.
    var snapshotOverlap: Int?
    /// Whether another replica has led while this one was loading. So this is no restart of the whole group.
    var hasFollowedWhileLoading = false
    /// The last snapshot, own or received.
    var storedSnapshot: StoredSnapshot?
    /// Whether the file of the last snapshot was found corrupt, and there is no other one yet.
    var mustRenewSnapshot = false
    var hasRecordsToFlush = false
    /// The last entry that the WAL held when the node started.
    var recoveredIndex = LogIndex.zero
    package var check = StateCheck()
    /// When a comparison of states was last asked for here, or could have been.
    var stateCheckAt = Instant.zero
    /// The entry after which a majority has another state than this replica.
    var differsAfter: LogIndex?
    /// The entry before which the replica stops applying its log.
    private(set) var haltIndex: LogIndex?
    /// What the replica can't read there; `nil` if the entry has crashed the process.
    private(set) var unknownPart: String?
    /// Noted when a request asks for ``view``.
    var use = ShardUse()
    /// Set when something that `groupStatus` reports has changed.
    package var hasNews = true

    /// The slots have been the same since this entry, at the latest.
    var slotsSince = LogIndex.zero

    /// What routing asks of ``raft``, as of turn ``viewTurn``.
    package var view = RaftView()
    /// 0 when ``view`` has to be made again.
    var viewTurn: UInt64 = 0

    package var isLeader: Bool { raft.role == .leader }
    package var isRetired: Bool { if case .retired = lifecycle { true } else { false } }

    /// The first invariant that does not hold. Takes time in proportion to the batches in flight.
    var brokenInvariant: String? {
        if (machine == nil) == (offload == nil) { return "the state is either owned or lent" }
        if raft.lastTerm > raft.term {
            return "no entry or snapshot is of a later term than its replica"
        }
        if resolvedOperation > lastOperation { return "only accepted operations are resolved" }
        if proposedByteCount != proposed.reduce(0, { $0 + $1.batch.byteCount }) {
            return "proposedByteCount is the size of the batches in flight"
        }
        guard let index = lifecycle.splitIndex else { return nil }
        let split = entry(at: index).flatMap { EntryPayload.split(by: $0) }
        return index > appliedIndex && split != nil
            ? nil : "a splitting replica has an unapplied split entry"
    }

    /// Records that a batch's replies are decided. If the leader was deposed, a later batch may have failed first.
    @inline(__always)
    mutating func resolve(through operation: UInt64) {
        resolvedOperation = max(resolvedOperation, operation)
    }

    /// Whether a request that has waited for the ``WorkWindow`` should be tried again. Behind a worker it may get `-BUSY`.
    package mutating func pollWindow() -> Bool {
        window.poll(resolved: resolvedOperation) || offload != nil
    }

    /// Admits a ``DispatchTable/Row/isMetered`` request to the log, or returns `false` if it must wait.
    @inline(__always)
    mutating func enterWindow(roundWork: Int, now: Instant) -> Bool {
        window.admit(
            after: lastOperation, resolved: resolvedOperation, roundWork: roundWork, now: now)
    }

    @inline(__always)
    mutating func noteWork(_ work: Int) { window.note(work: work, resolved: resolvedOperation) }

    /// Whether writes wait for a cancelled blocking request to be applied. Only then can its end enter the log ahead of them.
    package var holdsWrites: Bool { resolvedOperation < cancelledOperation }

    mutating func holdWrites(until operation: UInt64) {
        cancelledOperation = max(cancelledOperation, operation)
        viewTurn = 0
    }

    /// Whether the replica is stopped before an entry that has crashed this node repeatedly, or that it can't read.
    package var isHalted: Bool { appliedIndex < haltIndex ?? .zero }

    /// Stops applying before `index`, unless an earlier halt is still ahead.
    mutating func halt(before index: LogIndex, unknownPart: String? = nil) {
        assert(appliedIndex < index, "entry \(index) is already applied")
        haltIndex = isHalted ? haltIndex.map { min($0, index) } : index
        (self.unknownPart, viewTurn) = (unknownPart, 0)
    }

    /// Derives ``lifecycle`` from the entries after `last`.
    mutating func findSplit(after last: LogIndex) {
        guard kind == .shard else { return }
        lifecycle.endSplit()
        viewTurn = 0
        var next = last.next
        while let entry = entry(at: next) {
            if EntryPayload.split(by: entry) != nil { return lifecycle.splitAppended(at: next) }
            next = next.next
        }
    }

    /// Whether this leader has applied all earlier terms, and neither a transfer nor full disks would hold up an entry.
    func canPropose(now: Moment) -> Bool {
        raft.hasCommittedOwnTerm && appliedIndex >= raft.readFloor && !raft.isTransferring
            && !raft.lacksRoom(now: now)
    }

    /// Whether this leader has applied every write that it or an earlier leader has accepted.
    var isDrained: Bool {
        raft.hasCommittedOwnTerm && appliedIndex >= raft.lastIndex && !hasToPropose
    }

    /// Whether it is the replica of a shard that exists. One of a child may be hosted while that is only planned.
    package var isOfShard: Bool {
        kind == .shard && !isRetired && !(group.isChild && raft.term == .zero)
    }

    /// Whether an entry that removes expired keys is on its way.
    var isExpiring: Bool {
        open.isExpiring || proposed[firstProposed...].contains { $0.batch.isExpiring }
    }

    /// Whether an entry that evicts keys is on its way.
    var isEvicting: Bool {
        open.isEvicting || proposed[firstProposed...].contains { $0.batch.isEvicting }
    }

    // Asked of ``raft`` from outside, these would copy it (docs/decisions/0016).

    func entry(at index: LogIndex) -> LogEntry? { raft.entry(at: index) }

    package func stamp(now: Moment) -> Int64 { raft.stamp(now: now) }

    package var kind: StateMachine.Kind { group == .metadata ? .metadata : .shard }
    // No command changes these.
    package var isReady: Bool { machine?.isReady ?? true }
    package var featureVersion: UInt16 {
        @inline(__always) get { machine?.featureVersion ?? offload?.summary.featureVersion ?? 0 }
    }
    package var slots: ServedSlots { machine?.slots ?? summary.slots }

    /// The sizes of the state; while it is offloaded, as they were at the hand-over.
    package var summary: StateSummary { offload?.summary ?? StateSummary(of: ownedMachine) }
    /// The same with the figures that are too costly to compute on every tick.
    var detailedSummary: StateSummary {
        offload?.summary ?? StateSummary(of: ownedMachine, countsTimedHashes: true)
    }

    /// ``machine``, for code that applies an entry or serves an admitted request: neither happens while it is offloaded.
    package var ownedMachine: StateMachine {
        @inline(__always) get {
            guard let machine else { preconditionFailure("a lent state is used") }
            return machine
        }
    }

    /// ``ownedMachine`` without counting the reference: it isn't offloaded during `body`.
    @inline(__always)
    func withMachine<Result>(_ body: (StateMachine) -> Result) -> Result {
        unsafe Unmanaged.passUnretained(ownedMachine)._withUnsafeGuaranteedRef(body)
    }

    /// Gives up the state for a worker thread.
    mutating func beginOffload(_ offload: Offload) -> StateMachine {
        defer { (machine, self.offload, viewTurn) = (nil, offload, 0) }
        local.detach()
        return ownedMachine
    }

    /// Ends the offload: with the state that comes back, or with an empty one if that isn't awaited.
    mutating func endOffload(with machine: StateMachine) {
        let readers = offload?.abandonedReaders ?? []
        (self.machine, offload, viewTurn) = (machine, nil, 0)
        local.attach(machine)
        for reader in readers { abandon(reader) }
    }

    /// Has a partly received snapshot freed, in slices.
    func abandon(_ reader: SnapshotFileReader) {
        if let machine {
            machine.excuseGarbage { reader.abandon(to: machine) }
        } else {
            offload?.abandonedReaders.append(reader)
        }
    }

    /// The oldest batch whose fate is open.
    var oldestProposed: Proposal? {
        firstProposed < proposed.count ? proposed[firstProposed].proposal : nil
    }

    /// The state is now that of a snapshot.
    package mutating func noteApplied(through snapshot: SnapshotMetadata) {
        appliedIndex = snapshot.index
        appliedTerm = snapshot.term
        appliedStamp = max(appliedStamp, snapshot.stamp)
        appliedConfiguration = snapshot.configuration
        slotsSince = snapshot.index
        periodicTail.noteSnapshot()
        forgetHistory()
    }

    /// A snapshot has neither receipts nor messages, so no verdict or feed may reach back beyond it.
    func forgetHistory() {
        local.receipts.reset(floor: appliedIndex)
        local.resetMessages(at: FeedPosition(term: appliedTerm, index: appliedIndex))
    }

    /// Counts again what the log holds in memory, after entries were taken away from its end.
    mutating func countHeldBytes() {
        heldByteCount = 0
        var next = raft.firstIndex
        while let entry = raft.entry(at: next) {
            heldByteCount += entry.byteCount
            next = next.next
        }
    }

    mutating func popProposed() -> Batch {
        resolvedIndex = max(resolvedIndex, proposed[firstProposed].proposal.index)
        var batch = Batch()
        swap(&batch, &proposed[firstProposed].batch)
        firstProposed += 1
        if firstProposed == proposed.count {
            proposed.removeAll(keepingCapacity: true)
            firstProposed = 0
        } else if firstProposed > 64, firstProposed * 2 > proposed.count {
            proposed.removeFirst(firstProposed)
            firstProposed = 0
        }
        proposedByteCount -= batch.byteCount
        return batch
    }

    /// The index in ``proposed`` of the batch that holds operation `number`.
    func proposedIndex(holding number: UInt64) -> Int? {
        var index = proposed.count - 1
        var found: Int?
        while index >= firstProposed, proposed[index].batch.lastOperation >= number {
            found = index
            index -= 1
        }
        return found
    }

    /// Whether a request of database 0 is admitted and not yet in the log. Nothing that changes custody may overtake it.
    package var hasLongSpreadRequest: Bool { longRequest?.operation.location.database == .whole(0) }

    /// Whether something is still to become an entry.
    var hasToPropose: Bool { @inline(__always) get { !open.isEmpty || longRequest != nil } }

    /// What the open batch counts for in limits.
    var openByteCount: Int { payload.count &+ open.byteCount }

    /// The same for all batches that are not applied yet.
    var inFlightByteCount: Int { proposedByteCount + openByteCount }

    /// The part of that which is about to become data. The values of a loan count on the shard that has sent them.
    var comingByteCount: Int {
        proposed[firstProposed...].reduce(inFlightByteCount - open.loanByteCount) {
            $0 - $1.batch.loanByteCount
        }
    }

    func openCommands(of kind: EntryCommandKind) -> [[UInt8]] {
        EntryPayload.commands(of: kind, in: payload.span)
    }

    /// The open batch as the payload of an entry.
    mutating func endPayload() -> SharedBytes {
        EntryPayload.end(&payload, commandCount: open.commandCount, into: &payloads)
    }

    /// Hands out the open batch, and begins another one.
    mutating func takeOpen() -> Batch {
        var batch = Batch()
        swap(&batch, &open)
        batch.payloadByteCount = payload.count
        (batch.lastOperation, closedOperation) = (lastOperation, lastOperation)
        payload.removeAll()
        return batch
    }

    /// Adds an operation to the open batch.
    ///
    /// - Returns: Its number.
    @inline(__always)
    package mutating func append(_ operation: PendingOperation) -> UInt64 {
        lastOperation += 1
        open.operations.append(operation)
        return lastOperation
    }

    /// Adds a tagged command to the payload, which has begun.
    @inline(__always)
    package mutating func append(
        _ request: Span<UInt8>, at location: KeyLocation, kind: EntryCommandKind, tag: RequestTag
    ) {
        EntryPayload.append(
            request, at: location, kind: kind, tag: tag, after: open.lastTag, to: &payload)
        open.lastTag = tag
        open.commandCount += 1
    }

    /// While the state is offloaded, a write counts as waiting: to log the end of a wait that is over is harmless.
    func isWaiting(_ place: WaitingPlace) -> Bool {
        place.isRead
            ? local.waitingReads.has(place.number)
            : machine?.blockedClients.has(place.number) ?? true
    }

    /// Adds a read to the open batch.
    ///
    /// - Returns: Its number.
    mutating func appendRead(_ request: Span<UInt8>, _ operation: PendingOperation) -> UInt64 {
        open.addRead(request, operation)
        lastOperation += 1
        return lastOperation
    }
}
