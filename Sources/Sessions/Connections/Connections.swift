import Commands
import NodeProtocol
import Primitives
import RESP
import ShardState

/// The connections of a loop: what clients have sent and is not used yet, and the replies to each client in
/// the order of its requests.
package struct Connections: ~Copyable {
    private let addressOnly = AddressOnly()
    private let settings: LoopSettings
    /// Other components use the subscript.
    package var sessions = TypedArray<SessionIndex, Session>()
    private var freeSessions: [SessionIndex] = []
    private var lastClientID: UInt64 = 0
    /// Writes the present reply, see ``OpenReply``.
    package var writer = ReplyWriter()
    /// Bytes of replies written in this turn.
    package var replyByteCountInTurn = 0
    /// Sessions with output that the shell has not been told of.
    private var listedForOutput: [SessionIndex] = []
    /// The same of sessions that carry subrequests.
    private var answered: [SessionIndex] = []
    /// Sessions whose next request waits and is to be tried again, in this order.
    private(set) var suspended: [SessionIndex] = []
    /// Those that are closed at the end of the turn.
    private var doomed: [SessionReference] = []
    /// Whether the keys of the requests that are being served are prefetched already.
    package var areKeysPrefetched = false
    /// What `CLIENT PAUSE` on this node's cluster port holds back.
    package var pause = ClientPause() { didSet { noteScreening() } }
    /// The same for any node's standalone port.
    package var clusterPause = ClusterPause() { didSet { noteScreening() } }
    /// Whether a client is subscribed or tracked, or the node has a monitor.
    package var hasListeners = false { didSet { noteScreening() } }
    /// Whether a user's own rules deny something, or the users aren't known yet.
    package var hasRestrictions = false { didSet { noteScreening() } }
    /// Set while the node is cut off from its cluster.
    package var isolation: Isolation? { didSet { noteScreening() } }
    private var replicaPortClientCount = 0 { didSet { noteScreening() } }
    /// Whether the replica port serves StackExchange.Redis as a master.
    package var promotesReplicaClients = false
    /// Whether a client has connected beyond `maxclients`.
    package var hasSpareClients = false { didSet { noteScreening() } }
    /// Whether one of these concerns requests: looked at with each one.
    package private(set) var needsScreening = false
    /// If so, general routing screens each request. The fast paths never get one of these commands.
    package var hasDisabledCommands = false
    /// Parameters that `CONFIG SET` changes.
    package var requestLimits: RequestLimits
    package var queryBufferByteCount: Int
    package var replyLimits = OutputLimits()
    package var budget = ClientBudget()
    /// The time of the budget's last review.
    var budgetTime = Instant.zero
    /// Unread output at which a client's requests wait. It is lower while the budget holds replies.
    var outputPauseByteCount: Int
    /// Whether some large replies must wait, so that reads take the general path.
    package var probesReplies = false
    /// `failover-errors close`.
    package var closesOnFailover = false
    /// Whether any client may allow stale reads. It stays set, so that no write goes unnoticed afterwards.
    package var mayReadStale = false
    /// Advances with each request, or run of requests, that may write. Stale reads must not overtake those.
    package var possibleWriteCount = 0
    private var cancelledWaits: [CancelledWait] = []
    /// The time of the last tick.
    package var tickedAt = Instant.zero
    private var lastOutputCheckAt = Instant.zero
    /// Requests of clients that were answered `-UNCERTAIN`.
    package var unknownOutcomeCount = 0
    /// How often a request had to wait.
    package private(set) var suspensionCount = 0

    package init(_ settings: LoopSettings) {
        self.settings = settings
        requestLimits = settings.limits.requests
        queryBufferByteCount = settings.limits.queryBufferByteCount
        writer.byteLimit = settings.replyByteCount
        outputPauseByteCount = settings.limits.outputPauseByteCount
    }

    var usualPauseByteCount: Int { settings.limits.outputPauseByteCount }

    private mutating func noteScreening() {
        needsScreening =
            hasListeners || hasRestrictions || mayBePaused || mayActAsReplica || hasSpareClients
    }

    /// Whether any client is told another role than `master`.
    package var mayActAsReplica: Bool { replicaPortClientCount > 0 || isolation != nil }

    package var mayBePaused: Bool { pause.isActive || clusterPause.isActive }

    /// Whether either pause is of the kind `least`, or a wider one.
    package func isPaused(_ least: PauseKind, now: Instant) -> Bool {
        pause.holdsBack(least, now: now) || clusterPause.holdsBack(least, now: now)
    }

    // MARK: Sessions

    /// The indices of all sessions; some are not open.
    package var indices: Range<SessionIndex> { sessions.indices }

    package subscript(index: SessionIndex) -> Session {
        @inline(__always) _read { yield sessions[index] }
        @inline(__always) _modify { yield &sessions[index] }
    }

    package mutating func open(_ origin: SessionOrigin, now: Moment) -> SessionIndex {
        if case .client(.replica, _) = origin { replicaPortClientCount += 1 }
        lastClientID += 1
        let clientID = lastClientID * UInt64(settings.loopCount) + UInt64(settings.loopIndex)
        if let index = freeSessions.popLast() {
            sessions[index] = Session(
                origin: origin, generation: sessions[index].generation &+ 1, clientID: clientID,
                loopCount: settings.loopCount, now: now.boot)
            return index
        }
        sessions.append(
            Session(
                origin: origin, generation: 0, clientID: clientID, loopCount: settings.loopCount,
                now: now.boot))
        return sessions.lastIndex
    }

    /// From now on, serves a client of the replica port like one of the standalone port.
    package mutating func treatAsStandalonePort(_ index: SessionIndex) {
        sessions[index].leaveReplicaPort()
        replicaPortClientCount -= 1
    }

    /// Forgets a session. What it asked for may still be done.
    package mutating func remove(_ index: SessionIndex) {
        if sessions[index].isOpen, sessions[index].isOnReplicaPort { replicaPortClientCount -= 1 }
        sessions[index].isOpen = false
        if sessions[index].isBudgeted { recount(index) }
        sessions[index].input = []
        sessions[index].output = ByteBuffer()
        sessions[index].sentByteCount = 0
        sessions[index].begin(subrequestsAt: [])
        sessions[index].waitReason = nil
        sessions[index].replies = ReplyQueue()
        cancelWait(of: index, before: .max)
        sessions[index].blocking.end()
        sessions[index].transaction = Transaction()
        freeSessions.append(index)
    }

    /// Cancels the session's blocking request, if its reply has a lower number than `sequence`.
    package mutating func cancelWait(
        of index: SessionIndex, before sequence: UInt64, denial: String? = nil
    ) {
        sessions[index].blocking.cancel(before: sequence, denial: denial)
        if let place = sessions[index].waitingPlace.take() {
            cancelledWaits.append(.queued(place))
        } else if let write = sessions[index].blocking.lastWrite {
            cancelledWaits.append(.logged(write.shard, operation: write.operation))
        }
    }

    package var hasCancelledWaits: Bool { !cancelledWaits.isEmpty }

    package mutating func takeCancelledWaits() -> [CancelledWait] {
        var taken: [CancelledWait] = []
        swap(&taken, &cancelledWaits)
        return taken
    }

    /// Whether a request must not block: it is cancelled, or its session is gone.
    package func isCancelled(_ ticket: ReplyTicket) -> Bool {
        guard let index = session(ticket.session) else { return true }
        return sessions[index].blocking.isCancelled(ticket.sequence)
    }

    package func session(_ id: ConnectionID) -> SessionIndex? {
        let index = SessionIndex(Int(id.index))
        guard index < sessions.endIndex, sessions[index].generation == id.generation,
            sessions[index].isOpen
        else { return nil }
        return index
    }

    package func session(_ reference: SessionReference) -> SessionIndex? {
        let index = reference.index
        return sessions[index].isOpen && sessions[index].generation == reference.generation
            ? index : nil
    }

    package func id(of index: SessionIndex) -> ConnectionID {
        ConnectionID(index: UInt32(index.rawValue), generation: sessions[index].generation)
    }

    package func reference(to index: SessionIndex) -> SessionReference {
        SessionReference(index: index, generation: sessions[index].generation)
    }

    package func address(of index: SessionIndex) -> String {
        if case .client(_, let remote) = sessions[index].origin { return remote.description }
        return "?:0"
    }

    // MARK: Input

    package func parser(for index: SessionIndex) -> RequestParser {
        RequestParser(limits: requestLimits, isAuthenticated: sessions[index].isAuthenticated)
    }

    /// Adds bytes to the input that isn't used yet. Once a sixteenth of a long request has come, there is room for all of it,
    /// so that it isn't copied again and again as it grows.
    package mutating func append(_ bytes: Span<UInt8>, toInputOf index: SessionIndex) {
        let count = sessions[index].input.count
        if count > longInputByteCount, !sessions[index].partial.isEmpty {
            let awaited = awaitedByteCount(of: index)
            if awaited > sessions[index].input.capacity, awaited <= 16 * count {
                sessions[index].input.reserveCapacity(awaited)
            }
        }
        if budget.isExceeded, count + bytes.count > sessions[index].input.capacity {
            // Doubling would take up to twice what the budget counts.
            sessions[index].input.reserveCapacity(count + max(bytes.count, count / 4))
        }
        sessions[index].input.append(copying: bytes)
    }

    func awaitedByteCount(of index: SessionIndex) -> Int {
        let input = sessions[index].input
        return parser(for: index).awaitedByteCount(input.span, sessions[index].partial)
    }

    /// Stops reading from a client whose requests wait, so that its end is seen after they are done, and closes one
    /// that has sent too much.
    package mutating func limitInput(of index: SessionIndex, into outbox: inout Outbox) {
        guard sessions[index].isOpen, !sessions[index].isClosing else { return }
        if sessions[index].input.count > ClientBudget.smallByteCount
            || sessions[index].transaction.isOpen
        {
            budgetInput(of: index)
        }
        if sessions[index].input.count > queryBufferByteCount {
            outbox.log(.warning, "closing a client whose query buffer is full")
            close(index, into: &outbox)
        } else if sessions[index].waitReason == .output, !sessions[index].readsLate,
            !mayStillSend(index)
        {
            sessions[index].readsLate = true
            wake(index)
        } else if sessions[index].waitReason != nil, !sessions[index].isPaused,
            !mustSeeEnd(of: index), !mayStillSend(index)
        {
            sessions[index].isPaused = true
            outbox.add(.pauseClient(id(of: index)))
        }
    }

    /// Counts a client's input, and suspends the client if more of it would not fit.
    @inline(never)
    private mutating func budgetInput(of index: SessionIndex) {
        guard
            sessions[index].input.count &+ sessions[index].transaction.byteCount
                > ClientBudget.smallByteCount
        else { return }
        recount(index)
        guard budget.holdsInput(of: index), sessions[index].waitReason == nil,
            !sessions[index].hasArrived, !sessions[index].hasInputEnded
        else { return }
        sessions[index].waitReason = .requestMemory
        resumeLater(index)
    }

    /// Whether a client may wait for ever, so that nothing may be kept for it once it is gone.
    private func mustSeeEnd(of index: SessionIndex) -> Bool {
        let byteCount = sessions[index].input.count
        if budget.holdsRequests, byteCount > ClientBudget.smallByteCount { return false }
        if sessions[index].waitsToBeServed { return byteCount < heldInputByteCount }
        if sessions[index].waitNumber != nil || mayBePaused
            || sessions[index].waitReason == .admission
        {
            return byteCount < pausedInputByteCount
        }
        return !sessions[index].blocking.request.isEmpty && byteCount < blockingInputByteCount
    }

    /// Whether a client may send on while its unread replies hold its requests back: many read only when they have sent all.
    /// A wait for a read index or a round is too short to be worth two system calls.
    private func mayStillSend(_ index: SessionIndex) -> Bool {
        if budget.isExceeded, sessions[index].isBudgeted {
            // Its replies may not pile up now, so the rest of its pipeline must.
            if sessions[index].unsentByteCount > 0 { return !budget.holdsInput(of: index) }
            if budget.holdsRequests, sessions[index].input.count > ClientBudget.smallByteCount {
                return false
            }
        }
        if sessions[index].waitReason == .readIndex || sessions[index].waitReason == .confirmation {
            return sessions[index].input.count < longInputByteCount
        }
        return sessions[index].waitReason == .output
            && sessions[index].input.count < heldInputByteCount
    }

    /// Takes note that the request whose reply is `sequence` waits to be served.
    package mutating func noteWaiting(
        _ index: SessionIndex, for sequence: UInt64, into outbox: inout Outbox
    ) {
        sessions[index].waitingSequence = sequence
        if sessions[index].isPaused, mustSeeEnd(of: index) { unpause(index, into: &outbox) }
    }

    /// Reads from the clients in a long queue again, to see which of them leave.
    package mutating func watchQueuedClients(into outbox: inout Outbox) {
        guard suspended.count >= longQueueCount else { return }
        for index in suspended
        where sessions[index].isPaused && sessions[index].isCongested
            && sessions[index].takesRequests && !sessions[index].hasInputEnded
            && sessions[index].input.count < blockingInputByteCount
        {
            unpause(index, into: &outbox)
        }
    }

    /// Once the line of reads that wait for the ``ClientBudget`` is long, lets the smallest go first, and among equals the newest.
    package mutating func reorderHeldReads(now: Instant) {
        guard probesReplies else { return }
        let positions = suspended.indices.filter { sessions[suspended[$0]].isReplyHeld }
        let held = positions.map { suspended[$0] }
        let since = held.map { sessions[$0].waitsSince }.min() ?? now
        guard now.milliseconds(since: since) >= ClientBudget.longWaitMilliseconds else { return }
        let ordered = held.sorted {
            (sessions[$0].heldReplyByteCount, sessions[$1].waitsSince)
                < (sessions[$1].heldReplyByteCount, sessions[$0].waitsSince)
        }
        for (position, index) in zip(positions, ordered) { suspended[position] = index }
    }

    private mutating func unpause(_ index: SessionIndex, into outbox: inout Outbox) {
        (sessions[index].isPaused, sessions[index].resumedAt) = (false, tickedAt)
        outbox.add(.resumeClient(id(of: index)))
    }

    /// Closes the connection once its replies are out.
    package mutating func close(_ index: SessionIndex, into outbox: inout Outbox) {
        sessions[index].isClosing = true
        sessions[index].input = []
        if sessions[index].hasNoPendingReplies { finishClosing(index, into: &outbox) }
    }

    /// Has a client's connection closed at the end of the turn, whatever it is owed.
    package mutating func doom(_ index: SessionIndex) {
        sessions[index].isClosing = true
        sessions[index].input = []
        doomed.append(reference(to: index))
    }

    package mutating func takeDoomed() -> SessionIndex? {
        while let reference = doomed.popLast() {
            if let index = session(reference) { return index }
        }
        return nil
    }

    mutating func finishClosing(_ index: SessionIndex, into outbox: inout Outbox) {
        guard sessions[index].hasSocket else { return }
        listForOutput(index)
        outbox.add(.closeClient(id(of: index)))
    }

    // MARK: Waiting

    /// Why the session's next request must wait, if that is for replies: for pending ones to come, or for the
    /// client to take them.
    @inline(__always)
    package func replyWaitReason(of index: SessionIndex) -> WaitReason? {
        if sessions[index].unsentByteCount > outputPauseByteCount,
            sessions[index].hasSocket, sessions[index].unsentByteCount > outputLimit(of: index)
        {
            return .output
        }
        if sessions[index].pendingReplyCount >= settings.pendingReplyCount
            || sessions[index].replies.readyByteCount > settings.limits.outputPauseByteCount
        {
            return .pendingReplies
        }
        if sessions[index].hasRefusedRequests { return .replies }
        if sessions[index].forwardedByteCount > settings.forwardedByteCount,
            !sessions[index].hasNoPendingReplies
        {
            return .replies
        }
        return nil
    }

    private func outputLimit(of index: SessionIndex) -> Int {
        if outputPauseByteCount < usualPauseByteCount, sessions[index].isBudgeted {
            return outputPauseByteCount
        }
        return max(
            usualPauseByteCount,
            sessions[index].readsLate ? settings.limits.outputCloseByteCount : 0)
    }

    package mutating func suspend(_ index: SessionIndex, until reason: WaitReason, now: Moment) {
        if sessions[index].lastWaitReason != reason {
            sessions[index].lastWaitReason = reason
            sessions[index].waitsSince = now.boot
            suspensionCount += 1
        }
        sessions[index].waitReason = reason
        if case .replies = reason { sessions[index].releaseInput() }
        if reason.isPolled || isOver(reason, for: index, now: now) { resumeLater(index) }
    }

    private mutating func resumeLater(_ index: SessionIndex) {
        guard !sessions[index].isListedAsSuspended else { return }
        sessions[index].isListedAsSuspended = true
        suspended.append(index)
    }

    /// Lists a session to be tried again if it has waited for replies and need not wait any more.
    mutating func wake(_ index: SessionIndex) {
        guard let reason = sessions[index].waitReason, !reason.isPolled,
            areRepliesDone(reason, for: index)
        else { return }
        resumeLater(index)
    }

    /// A read of the session that waited for a round of heartbeats is answered or given up.
    package mutating func endRoundRead(of index: SessionIndex) {
        sessions[index].roundReadCount -= 1
        wake(index)
    }

    /// Lets a session continue in this turn, if it still waits for a heartbeat round.
    package mutating func endConfirmationWait(of reference: SessionReference) {
        guard let index = session(reference), case .confirmation? = sessions[index].waitReason
        else { return }
        sessions[index].waitReason = .turn
        resumeLater(index)
    }

    package var hasSuspended: Bool { !suspended.isEmpty }

    /// Hands out the suspended sessions that may continue. Those that can't yet are given back by ``keepSuspended(_:)``.
    package mutating func takeSuspended() -> [SessionIndex] {
        var taken: [SessionIndex] = []
        swap(&taken, &suspended)
        // About as many will follow.
        if taken.count > 1 { suspended.reserveCapacity(taken.count) }
        for index in taken { sessions[index].isListedAsSuspended = false }
        return taken
    }

    /// Gives back sessions that still have to wait. They come before those that were tried and have to wait
    /// again.
    package mutating func keepSuspended(_ waiting: [SessionIndex]) {
        if waiting.isEmpty || settings.fault == .suspendedSessionForgotten { return }
        for index in waiting { sessions[index].isListedAsSuspended = true }
        suspended = waiting + suspended
    }

    /// Reads again from a client whose requests don't wait any more, or wait only until it reads their replies.
    package mutating func resumeInput(of index: SessionIndex, into outbox: inout Outbox) {
        guard sessions[index].isOpen,
            sessions[index].waitReason == nil || mayStillSend(index) || mustSeeEnd(of: index)
        else { return }
        if sessions[index].waitReason == nil { sessions[index].lastWaitReason = nil }
        if sessions[index].isPaused { unpause(index, into: &outbox) }
    }

    /// Whether a suspended session need not wait any more for replies, or for the end of a pause; `true` for
    /// every other reason.
    package func isOver(_ reason: WaitReason, for index: SessionIndex, now: Moment) -> Bool {
        // A pause that began when the one before was over may be narrower.
        if case .pause(let least) = reason {
            return least == .unknownScript || !isPaused(least, now: now.boot)
        }
        return areRepliesDone(reason, for: index)
    }

    func areRepliesDone(_ reason: WaitReason, for index: SessionIndex) -> Bool {
        switch reason {
        case .output: sessions[index].unsentByteCount <= outputLimit(of: index) / 2
        case .round: sessions[index].roundReadCount == 0
        case .confirmation, .readIndex, .admission: false
        case .replies: sessions[index].hasNoPendingReplies
        case .pendingReplies:
            sessions[index].pendingReplyCount <= settings.pendingReplyCount / 2
                && sessions[index].replies.readyByteCount <= settings.limits.outputPauseByteCount
                    / 2
        case .requestMemory: !budget.holdsInput(of: index)
        case .backlog, .window, .longRequest, .busy, .memory, .longReply, .replyMemory, .leader,
            .pause,
            .turn, .migration, .masterCheck, .rollCall:
            true
        }
    }

    /// For how long the session has waited for `reason`, and for nothing else.
    package func waitedMilliseconds(_ index: SessionIndex, for reason: WaitReason, now: Moment)
        -> Int
    {
        now.boot.milliseconds(since: arrival(index, waitingFor: reason, now: now))
    }

    /// Since when the session's next request is known to be there, if it has waited for nothing but `reason`.
    package func arrival(_ index: SessionIndex, waitingFor reason: WaitReason, now: Moment)
        -> Instant
    {
        sessions[index].lastWaitReason == reason ? sessions[index].waitsSince : now.boot
    }

    package var isMemoryAwaited: Bool { suspended.contains { sessions[$0].waitReason == .memory } }

    /// The shards that hold large replies to other event loops' clients.
    package var groupsHoldingReplies: [GroupID] {
        guard probesReplies else { return [] }
        var groups: [GroupID] = []
        for index in suspended where sessions[index].waitReason == .replyMemory {
            guard case .flow(let address) = sessions[index].origin else { continue }
            if !groups.contains(address.key.group) { groups.append(address.key.group) }
        }
        return groups
    }

    /// Whether a client's next request waits for the group.
    package func isAwaited(_ group: GroupID) -> Bool {
        suspended.contains { index in
            switch sessions[index].waitReason {
            case .leader(let awaited), .backlog(let awaited), .window(let awaited),
                .longRequest(let awaited),
                .busy(let awaited), .round(let awaited), .rollCall(let awaited):
                awaited == group
            case .memory, .longReply, .replyMemory, .requestMemory, .replies, .output,
                .pendingReplies, .pause, .turn, .migration, .masterCheck, .confirmation, .readIndex,
                .admission,
                nil:
                false
            }
        }
    }

    // MARK: Output

    @inline(__always)
    mutating func listForOutput(_ index: SessionIndex) {
        if !sessions[index].isListedForOutput { list(index) }
    }

    @inline(never)
    private mutating func list(_ index: SessionIndex) {
        sessions[index].isListedForOutput = true
        if sessions[index].hasSocket {
            listedForOutput.append(index)
        } else {
            answered.append(index)
        }
    }

    /// Hands out the sessions with subrequests of which one was answered.
    package mutating func takeAnswered() -> [SessionIndex] {
        var taken: [SessionIndex] = []
        swap(&taken, &answered)
        for index in taken { sessions[index].isListedForOutput = false }
        return taken
    }

    /// Adds the connections that have output to `effects`, the last one first: who waited for an entry gets it before
    /// the writer gets its reply.
    package mutating func takeListed(into effects: inout [LoopEffect]) {
        while let index = listedForOutput.popLast() {
            sessions[index].isListedForOutput = false
            guard sessions[index].isOpen, sessions[index].hasSocket else { continue }
            if sessions[index].unsentByteCount > ClientBudget.smallByteCount { recount(index) }
            effects.append(.clientOutput(id(of: index)))
        }
    }

    /// The clients that have taken none of their output for too long, though there is much of it, and for how
    /// many milliseconds. Looks for them about once a second, and finds none in between.
    package mutating func stalledSessions(now: Moment, overSoftLimit: inout [SessionIndex]) -> [(
        SessionIndex, milliseconds: Int
    )] {
        guard now.boot.milliseconds(since: lastOutputCheckAt) >= 1000 else { return [] }
        lastOutputCheckAt = now.boot
        var stalled: [(SessionIndex, milliseconds: Int)] = []
        for index in sessions.indices where sessions[index].isOpen {
            guard let client = sessions[index].client else { continue }
            let isOver = sessions[index].unsentByteCount > replyLimits.softByteCount
            if isOver != (client.overLimitSince != nil) {
                sessions[index].changeClient { $0.overLimitSince = isOver ? now.boot : nil }
            }
            if isOver,
                now.boot.milliseconds(since: client.overLimitSince ?? now.boot) / 1000
                    > replyLimits.softSeconds
            {
                overSoftLimit.append(index)
            }
            if client.hasTakenOutput
                || sessions[index].unsentByteCount < settings.limits.outputCloseByteCount
            {
                sessions[index].changeClient {
                    $0.hasTakenOutput = false
                    $0.stalledSince = now.boot
                }
                continue
            }
            let milliseconds = now.boot.milliseconds(since: client.stalledSince)
            if milliseconds >= settings.limits.outputCloseMilliseconds {
                stalled.append((index, milliseconds))
            }
        }
        return stalled
    }
}

/// Shorter input grows as arrays do.
private let longInputByteCount = 1 << 20
/// How much is read behind a blocking request that is not known to block yet.
private let blockingInputByteCount = 16 << 10
/// From how many suspended sessions on their clients may time out in numbers.
private let longQueueCount = 32
/// How much is read from a client in a `WAIT`, a pause or an overload, in order to see it leave.
private let pausedInputByteCount = 1 << 20
/// How much is taken of what a client sends while it is blocked or reads nothing.
private let heldInputByteCount = 64 << 20
