import Commands
import Keyspace
import NodeProtocol
import Primitives
import RESP

/// Receives what execution hands to its replica: notifications, traced calls and read statistics.
///
/// It can't influence the ``ReplicatedState``, because only this file can read its fields, and code that has no ``StateMachine``
/// gets only these outputs from it:
/// - Work, which decides when the event loop yields and which thread runs a command. A script's work limit doesn't count it.
/// - The reply to a pub/sub command outside a transaction or script, which is never stored.
/// - ``isListening``, ``KeyChanges`` and ``ChangedKeys``. They always cover the blocked writes; listeners only add to them.
///
/// `writeHeard` and `tellOwnChanges` share one list of events between listeners and capture rules. They must capture the same
/// events whoever listens.
///
/// The functions are not its own, because a call into the ``Audience`` may set `interest`, and so must not hold an access to it.
struct ReplicaObserver {
    fileprivate var local: LocalShardState?
    /// That of `local`; on a worker thread, as it was at the hand-over.
    fileprivate var interest = LocalShardState.Interest()
    fileprivate var held = HeldNotifications()
    /// The calls of the running request's scripts, while a detour may still undo them.
    fileprivate var heldCalls = ScriptTrace()
    /// The loan whose prepared writes are running, or 0.
    fileprivate var committingLoan: UInt64 = 0
    fileprivate var readCount = 0
    fileprivate var lastSlot: SlotID?

    /// An opaque position among the held keyspace events.
    struct EventMark {
        fileprivate let count: Int

        static var start: Self { Self(count: 0) }
    }

    /// The replica's part of ``ReplicatedState/isHeard``.
    var isListening: Bool { interest.hasWaitingReads || interest.wantsKeys || interest.wantsEvents }
}

// MARK: The replica's side

extension StateMachine {
    /// `nil` on a worker thread.
    package var local: LocalShardState? {
        @inline(__always) get { observer.local }
        set { observer.local = newValue }
    }

    var interest: LocalShardState.Interest {
        get { observer.interest }
        set {
            observer.interest = newValue
            noteListeners()
        }
    }

    /// The reads that this replica has served since it was started.
    package var readCount: Int {
        @inline(__always) get { observer.readCount }
        @inline(__always) set { observer.readCount = newValue }
    }

    /// That of the last request.
    package var lastSlot: SlotID? {
        @inline(__always) get { observer.lastSlot }
        @inline(__always) set { observer.lastSlot = newValue }
    }

    /// Whether a write or a read is blocked.
    package var hasBlockedClients: Bool { @inline(__always) get { isAwaited } }

    package func mayWait(for key: UInt64) -> Bool { mayBeAwaited(key) }

    /// Whoever has changed something while there were blocked clients takes the changes at once, or forgets them: others would take
    /// them for theirs.
    package func takeChanges(in database: DatabaseID) -> ChangedKeys {
        guard let number = database.number else { return takeChanges(of: &keyspace, in: database) }
        return takeChanges(of: &numberedDatabases[number].keyspace, in: database)
    }

    package func forgetChanges(in database: DatabaseID) {
        guard let number = database.number else { return keyspace.changes.end() }
        numberedDatabases[number].keyspace.changes.end()
    }
}

// MARK: Execution's side

extension ReplicatedState {
    @inline(__always)
    func countRead() { observer.readCount &+= 1 }

    @inline(__always)
    func countRead(at slot: SlotID?) {
        countRead()
        observer.lastSlot = slot
    }

    // MARK: Traced calls

    func holdCall(_ request: Span<UInt8>, in database: DatabaseID) {
        observer.heldCalls.add(request, in: database)
    }

    func dropHeldCalls() { observer.heldCalls = ScriptTrace() }

    func releaseHeldCalls(to trace: inout ScriptTrace, isFinal: Bool) {
        trace.release(&observer.heldCalls, isFinal: isFinal)
    }

    // MARK: Notifications

    var eventMark: ReplicaObserver.EventMark { .init(count: observer.held.eventCount) }

    func dropEvents(from mark: ReplicaObserver.EventMark) {
        observer.held.dropEvents(from: mark.count)
    }

    /// Sends the held notifications, unless a worker thread has the state or a transaction may still roll back.
    @inline(never)
    func releaseNotifications(in database: DatabaseID, work: inout Int) {
        guard let local = observer.local, transactionUndo == nil,
            observer.interest.wantsEvents || observer.interest.wantsKeys
        else { return }
        releaseNotifications(to: local, in: database, work: &work)
    }

    package func releaseNotifications(
        to local: LocalShardState, in database: DatabaseID, work: inout Int
    ) {
        exchange(&observer.held, with: HeldNotifications())
            .release(to: &local.audience, in: database, work: &work)
    }

    /// Records changes for the clients that track their keys.
    func noteChanges(_ changes: borrowing KeyChanges, in database: DatabaseID) {
        observer.local?.audience.note(changes, in: database)
    }

    /// Makes tracking clients drop their cached keys.
    func invalidateCaches(of database: DatabaseID) {
        if observer.interest.wantsKeys { observer.local?.audience.tellFlush(of: database) }
    }

    /// Makes subscribers get the following events after those of other shards' feeds.
    func orderEvents(after dependencies: [FeedDependency]) {
        if observer.interest.wantsEvents { observer.held.add(dependencies) }
    }

    /// Another shard is about to depend on this one's feeds.
    func announcePosition() {
        if observer.interest.wantsEvents { observer.held.announcePosition() }
    }

    /// Wakes the clients that are blocked on the keys of a loan, and notifies those that track them.
    func announce(_ notices: [(key: [UInt8], notice: LoanNotice)], of loan: UInt64) {
        if observer.interest.wantsKeys { observer.held.add(loanNotices: notices, of: loan) }
        guard isAwaited else { return }
        let database = numberedDatabases[0]
        for (key, _) in notices { database.keyspace.changes.append(.value, of: key.span) }
    }

    /// Attributes the following changes to a loan's `commit`, or to no loan if it is 0.
    func attributeChanges(to loan: UInt64) { observer.committingLoan = loan }

    /// Tells who listens of changes that no client has asked for.
    ///
    /// - Returns: Those that requests may wait for.
    func tellOwnChanges(
        of keyspace: inout Keyspace, in database: DatabaseID, isMemoryFull: Bool, now: Int64,
        work: inout Int
    ) -> ChangedKeys {
        if observer.interest.wantsEvents || !keyspace.captures.isEmpty {
            let events = KeyEvents.events(ofExpiry: keyspace.changes)
            if observer.interest.wantsEvents {
                observer.local?.audience.tell(events, in: database, work: &work)
            }
            var capture = ChangeCapture(after: keyspace.changes)
            for _ in 0..<(fault == .capturedEventRepeated ? 2 : 1) {
                work += capture.append(events, to: &keyspace, isMemoryFull: isMemoryFull, now: now)
            }
            enqueue(capture.queued, now: now)
        }
        observer.local?.audience.note(keyspace.changes, in: database)
        observer.local?.audience.tellChangedKeys(by: nil, on: self)
        return takeChanges(of: &keyspace, in: database)
    }

    // MARK: Blocked clients

    /// Runs a write that causes no notification, and keeps its changes if a client is blocked.
    package func writeForBlockedClients(
        _ body: WriteBody, _ request: borrowing Request, _ context: inout ExecutionContext,
        _ writer: inout ReplyWriter
    ) throws(CommandError) {
        try write(body, request, isHeard: isAwaited, &context, &writer)
    }

    @inline(__always)
    fileprivate var isAwaited: Bool { !blockedClients.isEmpty || observer.interest.hasWaitingReads }

    fileprivate func mayBeAwaited(_ key: UInt64) -> Bool {
        blockedClients.mayWait(for: key) || observer.local?.waitingReads.mayWait(for: key) == true
    }

    fileprivate func takeChanges(of keyspace: inout Keyspace, in database: DatabaseID)
        -> ChangedKeys
    {
        defer { keyspace.changes.end() }
        return keyspace.changes.isEmpty
            ? ChangedKeys() : ChangedKeys(keyspace.changes, in: database, where: mayBeAwaited)
    }

    // MARK: Pub/sub outside transactions and scripts

    /// Executes a `PUBLISH` or `SPUBLISH`.
    @inline(__always)
    func publish(
        _ request: borrowing Request, _ kind: TopicKind, isForReceiptOnly: Bool, work: inout Int,
        into reply: inout ReplyWriter
    ) {
        let local = publisher
        let count = local.send(.message, kind, channel: request[1], text: request[2], work: &work)
        local.answer(
            count, kind, channel: request[1], isForReceiptOnly: isForReceiptOnly, into: &reply)
    }

    func publishDoubt(
        of channel: Span<UInt8>, _ kind: TopicKind, work: inout Int, into reply: inout ReplyWriter
    ) {
        reply.integer(publisher.send(.doubt, kind, channel: channel, text: Span(), work: &work))
    }

    func forgetChannels(of term: Term) { publisher.recentChannels.forget(term) }

    /// Whether a relayed message is new. Only a planted bug makes that depend on the replica.
    func admit(_ message: RelayedMessage) -> Bool {
        relayMarks.admit(message) || publisher.audience.fault == .relayNotDeduplicated
    }

    /// Answers a shard's part of `PUBSUB`. It is a request between nodes, which no transaction or script can contain.
    @inline(never)
    func answerCensus(_ request: borrowing Request, into reply: inout ReplyWriter)
        throws(CommandError)
    {
        let census = try Census(request)
        // Every shard knows the channels of events, and the hub all channels.
        let ownsAll =
            census.kind == .pattern
            || census.kind == .channel && slots.serves(ChannelOwners.hubSlot)
        let counts = (observer.local?.audience.counts(for: census) ?? []).filter {
            ownsAll || slots.serves(SlotID(key: $0.name.span))
        }
        Census.write(counts, into: &reply)
    }

    @inline(__always)
    private var publisher: LocalShardState {
        guard let local = observer.local else { preconditionFailure("a worker publishes") }
        return local
    }
}

// MARK: Commands that somebody listens to

extension CommandExecutor {
    /// Runs a write while somebody listens to the shard's changes.
    @inline(never)
    mutating func writeHeard(
        _ row: Int, _ request: borrowing Request, on machine: ReplicatedState,
        _ context: inout ExecutionContext, into reply: inout ReplyWriter
    ) throws(CommandError) {
        // Not an argument: the caller would retain it for every write.
        guard let body = table.bodies[row].write else {
            preconditionFailure("a write without a body")
        }
        guard context.shipping != .trial else {
            return try machine.write(body, request, isHeard: false, &context, &reply)
        }
        let (database, inlineWork) = (context.database, context.inlineWork)
        defer { context.inlineWork = inlineWork }
        if table.rows[row].indexUse == .drops {
            try deleteIndexedKeys(of: request, on: machine, &context)
        }
        var wantsEvents = machine.observer.interest.wantsEvents
        // Replicas build events without subscribers too. With these classes, only a write to an expired key causes one.
        if wantsEvents, machine.observer.interest.eventClasses.areOnlyRemovals,
            let key = table.rows[row].keys.onlyIndex(in: request)
        {
            machine.withKeyspace(of: database) {
                wantsEvents = $0.locate(request[key], now: context.now).hasEnded
            }
        }
        var capture: ChangeCapture?
        if machine.captureUse != .none {
            machine.withKeyspace(of: database) { keyspace in
                if keyspace.captures.isEmpty { return }
                capture = ChangeCapture(
                    before: request, table.rows[row].keys, table.heard[row].events, in: keyspace,
                    slot: context.slot, now: context.now)
            }
        }
        guard wantsEvents || machine.observer.interest.wantsKeys || capture != nil else {
            return try machine.write(body, request, isHeard: machine.isAwaited, &context, &reply)
        }
        let misses = misses(of: row, request, on: machine, context)
        let listener =
            context.isInScript || machine.transactionUndo != nil ? nil : machine.observer.local
        // What earlier commands of a transaction have changed is kept for those who wait.
        var earlier: KeyChanges?
        let makesEvents = wantsEvents || capture != nil
        machine.withKeyspace(of: database) { keyspace in
            if !keyspace.changes.isEmpty {
                earlier = exchange(&keyspace.changes, with: KeyChanges())
            }
            guard makesEvents else { return }
            keyEvents.begin(
                request, table.rows[row].keys, table.heard[row].events, in: keyspace,
                slot: context.slot, now: context.now)
        }
        defer {
            if makesEvents { keyEvents.reset() }
            machine.withKeyspace(of: database) { keyspace in
                if !machine.isAwaited { keyspace.changes.removeAll() }
                if var all = earlier.take() {
                    all.append(keyspace.changes)
                    keyspace.changes = all
                }
                keyspace.changes.areHeard = machine.isAwaited
            }
        }
        do {
            defer {
                if !context.report.isSuspended {
                    tell(misses, to: listener, of: machine, in: database)
                }
            }
            try machine.write(body, request, isHeard: true, &context, &reply)
        }
        machine.withKeyspace(of: database) { keyspace in
            if makesEvents { keyEvents.finish(request, in: keyspace) }
            let told = keyEvents.events
            if wantsEvents { tell(told, to: listener, of: machine, in: database) }
            capture?.append(machine.captured(told), to: &keyspace, &context)
            if let queued = capture?.queued, !queued.isEmpty {
                machine.enqueue(queued, now: context.now)
            }
            guard machine.observer.interest.wantsKeys else { return }
            if let listener {
                listener.audience.note(
                    keyspace.changes, in: database, by: machine.observer.committingLoan)
            } else {
                machine.observer.held.add(keyspace.changes)
            }
        }
    }

    /// Tells of the keys that a command reads and that are absent.
    @inline(never)
    mutating func tellMisses(
        of row: Int, _ request: borrowing Request, on machine: ReplicatedState,
        _ context: borrowing ExecutionContext
    ) {
        let events = misses(of: row, request, on: machine, context)
        tell(
            events,
            to: context.isInScript || machine.transactionUndo != nil ? nil : machine.observer.local,
            of: machine, in: context.database)
    }

    /// Without a listener the events are held.
    private mutating func tell(
        _ events: [KeyEvents.Event], to listener: LocalShardState?, of machine: ReplicatedState,
        in database: DatabaseID
    ) {
        if events.isEmpty { return }
        guard let listener else {
            return machine.observer.held.add(events, of: machine.observer.interest.eventClasses)
        }
        listener.tell(events, in: database, work: &workInTurn)
    }

    private func misses(
        of row: Int, _ request: borrowing Request, on machine: ReplicatedState,
        _ context: borrowing ExecutionContext
    ) -> [KeyEvents.Event] {
        // A read that met such a deadline is done again.
        guard machine.observer.interest.eventClasses.contains(.miss),
            machine.observer.interest.wantsEvents,
            !context.report.sawUncertainDeadline, !context.report.isSuspended,
            context.blockedClient == nil, !isForReceiptOnly
        else { return [] }
        var events: [KeyEvents.Event] = []
        let (database, now) = (context.database, context.now)
        machine.withKeyspace(of: database) { keyspace in
            events = KeyEvents.events(
                ofMisses: request, table.rows[row].keys, table.heard[row].misses, in: keyspace,
                now: now)
        }
        return events
    }
}
