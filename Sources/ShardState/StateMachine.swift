import Commands
import Keyspace
import NodeProtocol
import Primitives
import RESP
import Topology

/// What a replica's log is applied to: the replicated state, and what executing a command needs besides. One thread has it at a
/// time: the event loop, or a worker (``Loan``).
///
/// A class so that a loop can hold many in an array though a ``Keyspace`` can't be copied.
package final class StateMachine {
    package enum Kind: Sendable {
        case directory
        case shard
    }

    package let kind: Kind
    package var directory = DirectoryState()
    /// The shard's part of the sharded keyspace.
    package var keyspace: Keyspace
    /// The databases 0 to 15, by number; those that other shards hold are empty.
    package let numberedDatabases: [NumberedDatabase]
    /// The slots that this shard serves, with their epochs; part of the replicated state.
    package var slots = ServedSlots() { didSet { findHeldDatabases() } }
    /// Part of the replicated state.
    package internal(set) var spreadRules = SpreadRules() {
        didSet {
            checksOwnership = spreadRules.version > 0
            findHeldDatabases()
        }
    }
    /// It stays on after the last rule is removed, because some node may still route by that rule.
    package private(set) var checksOwnership = false
    /// Why ``KeyOwnership`` last ended a script. It is kept here because the script may finish on a worker thread.
    var scriptRefusal: CommandError?
    /// Part of the replicated state.
    package internal(set) var ledger = KeyLedger()
    /// True while ``isSnapshotUnderWay``, which is too slow to ask for each write.
    package internal(set) var mayBeInSnapshot = false
    /// Of the running request.
    package var discovery = KeyDiscovery()
    /// The calls of the running request's scripts, while a detour may still undo them.
    var heldCalls = ScriptTrace()
    package internal(set) var transactionUndo: TransactionUndo?
    /// Whether the entry's ``EntryCommandKind/chained`` requests are dropped, up to its next ``EntryCommandKind/chainHead``.
    package var isChainBroken = false
    /// The planted bug, for the code of loans.
    let fault: NodeFault?

    private func findHeldDatabases() {
        // A replica that is given up serves none, and still has their memory to free.
        guard !slots.ranges.isEmpty else { return }
        heldDatabases = numberedDatabases.indices.filter {
            DatabaseID.whole($0).slot.map(slots.serves) == true || $0 == 0 && checksOwnership
                || numberedDatabases[$0].keyspace.partitionCount > 0
        }
        .map { numberedDatabases[$0] }
    }

    /// False if no database has the name of a sharded stream, which ordinary requests then needn't look for.
    package private(set) var mayHaveShardedStreams = false

    /// False if no database has a search index.
    package private(set) var mayHaveIndexes = false

    /// Must follow whatever may have added a sharded stream's name, a partition or an index to the database.
    @inline(never)
    func noteHiddenKeys(in database: DatabaseID) {
        guard let number = database.number else {
            if keyspace.shardedStreamCount > 0 { mayHaveShardedStreams = true }
            return
        }
        let numbered = numberedDatabases[number]
        if numbered.keyspace.shardedStreamCount > 0 { mayHaveShardedStreams = true }
        if numbered.keyspace.catalogCount > 0 { mayHaveIndexes = true }
        if numbered.keyspace.partitionCount > 0, !heldDatabases.contains(where: { $0 === numbered })
        {
            findHeldDatabases()
        }
    }

    /// The same after all databases were replaced.
    func noteHiddenKeys() {
        (mayHaveShardedStreams, mayHaveIndexes) = (false, false)
        for database in DatabaseID.all { noteHiddenKeys(in: database) }
    }

    /// Those of ``numberedDatabases`` that can have anything: memory is counted in each tick.
    private(set) var heldDatabases: [NumberedDatabase]
    /// The highest ``ApplyLevel`` that an entry had; part of the replicated state.
    package var level = ApplyLevel.first
    /// Takes over the level of an entry.
    ///
    /// - Returns: The shard's from then on.
    package func raiseLevel(to level: UInt16) -> UInt16 {
        self.level = max(self.level, level)
        return self.level
    }

    /// What a release must know to go on from the present state.
    package var applyLevel: UInt16 { kind == .directory ? directory.formatLevel : level }
    /// Requests that wait to be served; part of the replicated state.
    package var waiters: WaiterQueue {
        @inline(__always) _read { yield storedWaiters }
        @inline(__always) _modify {
            defer { noteListeners() }
            yield &storedWaiters
        }
    }
    private var storedWaiters = WaiterQueue()
    /// See ``ExecutionContext/nextToken()``; part of the replicated state.
    var lastToken: UInt64 = 0
    /// What has come of a request that is too long for one entry; part of the replicated state.
    package var requestInParts = RequestInParts()
    /// Part of the replicated state.
    package var scripts = ScriptStore()
    package var scriptClock = ScriptClock()
    package var outbox = MessageOutbox()
    var relayMarks = RelayMarks()
    /// The same on all replicas while its entry is applied, with the entry's ``ExecutionContext/grownByteCount`` at its start.
    package var grant: (terms: ScriptGrant, grownBefore: Int)?
    /// Part of the replicated state, until the term ends.
    package var subscriberCounts = SubscriberCounts()
    /// The same on all replicas while an entry is applied.
    package var budget = EntryBudget()
    /// See ``excuseGarbage(of:)``; no part of the state.
    var excusedGarbageByteCount = 0
    /// Memory for what that request will store; no part of the state.
    var spare = SpareBlock()
    /// `nil` on a worker thread.
    package var local: LocalShardState?
    /// That of ``local``; on a worker thread, as it was at the hand-over.
    var interest = LocalShardState.Interest() { didSet { noteListeners() } }
    package var heldNotifications = HeldNotifications()
    /// Whether a request or a read is blocked.
    package var hasWaiters: Bool { !waiters.isEmpty || interest.hasWaitingReads }
    /// What the transaction or script that is being applied has published.
    package var loggedMessages: [LoggedMessage] {
        @inline(__always) _read { yield storedLoggedMessages }
        @inline(__always) _modify {
            defer { noteListeners() }
            yield &storedLoggedMessages
        }
    }
    private var storedLoggedMessages: [LoggedMessage] = []

    /// Never less than the databases' rules need. It may be more, which only costs time.
    package internal(set) var captureUse = CaptureUse.none { didSet { noteListeners() } }

    /// Part of the replicated state.
    package internal(set) var captureOutbox = CaptureOutbox()
    /// The outbox's part of the snapshot under way: what is left to write, and the blocks that are not taken yet.
    var outboxSnapshot: (walk: CaptureOutbox.Walk?, blocks: [[UInt8]]) = (nil, [])
    /// False if the shard has neither an outbox nor a relayed stream, so that its leader has nothing to send.
    package internal(set) var relaysCaptures = false

    /// Whether anybody has to learn what a write does: looked at with each one.
    package private(set) var isHeard = false

    private func noteListeners() {
        isHeard =
            hasWaiters || !loggedMessages.isEmpty || interest.wantsKeys || interest.wantsEvents
            || captureUse != .none
    }
    /// Writes applied since the start.
    package var changeCount = 0
    /// Whether the present walk has lost output (``Keyspace/takeSnapshotOverflow()``).
    package var hasWalkOverflowed = false
    /// What this replica has served since it was started; no part of the state.
    package var readCount = 0
    package var writeCount = 0
    package var writtenByteCount = 0
    /// That of the last request.
    package var lastSlot: SlotID?

    /// Up to which size hashes are kept in one block, in every database.
    package var compactLimits = CompactLimits() {
        didSet {
            keyspace.compactLimits = compactLimits
            for database in numberedDatabases { database.keyspace.compactLimits = compactLimits }
        }
    }
    /// Whether ``keyspace`` has its hash secret and the shard's snapshot, if there was one.
    package var isReady: Bool
    /// Whether a database may have something to free: looked for in all of them only after a change.
    package var mayHaveGarbage = true
    /// While the entry is being applied that splits the shard.
    package var heir: Heir?
    /// Whether the state is empty until a snapshot is loaded from disk.
    package private(set) var isLoading = false

    package init(kind: Kind, fault: NodeFault? = nil) {
        self.fault = fault
        self.kind = kind
        keyspace = Keyspace(hashSecret: 0)
        numberedDatabases = kind == .directory ? [] : NumberedDatabase.all
        heldDatabases = numberedDatabases
        isReady = kind == .directory
    }

    // MARK: Starting

    /// Drops the state, to be replaced by ``install(_:)``.
    package func awaitSnapshot() {
        clear()
        (isLoading, isReady) = (true, false)
    }

    /// Makes the shard's keyspace, now that the cluster's hash secret is known, unless a snapshot brings it.
    ///
    /// - Parameters:
    ///   - hashSecret: The directory's.
    ///   - slots: The slots that the shard served when it was created.
    package func makeReady(hashSecret: UInt64, slots: ServedSlots) {
        guard !isLoading else { return }
        keyspace = Keyspace(hashSecret: hashSecret)
        keyspace.compactLimits = compactLimits
        for database in numberedDatabases { database.empty(hashSecret: hashSecret) }
        self.slots = slots
        isReady = true
    }

    /// Replaces the state by what `reader` has read.
    package func install(_ reader: SnapshotFileReader) {
        dropHeir()
        reader.finish(into: self)
        suspendExpiryOfFrozenKeys()
        ledger.keys(of: nil).forEach(measureCopy)
        outboxSnapshot = (nil, [])
        indexOutbox()
        (budget, grant) = (EntryBudget(), nil)
        mayHaveGarbage = true
        (isLoading, isReady) = (false, true)
    }

    /// Drops the whole state; the memory is freed later, in slices.
    package func retire() {
        clear()
        local?.memory = ShardMemory()
        (isLoading, isReady) = (false, true)
    }

    private func clear() {
        dropHeir()
        directory = DirectoryState()
        slots = ServedSlots()
        (spreadRules, ledger) = (SpreadRules(), KeyLedger())
        waiters = WaiterQueue()
        lastToken = 0
        level = ApplyLevel.first
        requestInParts = RequestInParts()
        scripts = ScriptStore()
        subscriberCounts = SubscriberCounts()
        (outbox, relayMarks) = (MessageOutbox(), RelayMarks())
        (captureOutbox, outboxSnapshot) = (CaptureOutbox(), (nil, []))
        (budget, grant, scriptClock) = (EntryBudget(), nil, ScriptClock())
        var nothing = Keyspace(hashSecret: 0)
        keyspace.replaceContents(with: &nothing)
        for database in numberedDatabases { database.empty(hashSecret: 0) }
        mayHaveGarbage = true
    }

    package func stateHash() -> UInt64 {
        switch kind {
        case .directory: directory.stateHash()
        case .shard: stateHash(ofSharded: keyspace.stateHash())
        }
    }

    /// The hash that the state would have without a key of the sharded keyspace.
    package func stateHash(without key: [UInt8]) -> UInt64 {
        stateHash(ofSharded: keyspace.stateHash(without: key))
    }

    /// Of what belongs to a shard's state and is in no database.
    package var stateHashBesideKeys: UInt64 {
        var hash =
            slots.stateHash() ^ waiters.stateHash() ^ requestInParts.stateHash ^ scripts.stateHash
            ^ subscriberCounts.stateHash
        hash ^= outbox.stateHash ^ relayMarks.stateHash ^ captureOutbox.stateHash
        if checksOwnership { hash ^= SplitMix64.mix(spreadRules.version << 16) ^ ledger.stateHash }
        if level != ApplyLevel.first { hash ^= SplitMix64.mix(~UInt64(level)) }
        if scriptClock.lastLogged != 0 {
            hash ^= SplitMix64.mix(~UInt64(bitPattern: scriptClock.lastLogged))
            hash ^= UInt64(bitPattern: scriptClock.leadEnd)
        }
        return lastToken == 0 ? hash : hash ^ SplitMix64.mix(lastToken)
    }

    /// Raises the fencing tokens to the wall time in the first entry of a forced term. The shard's clock may be behind the lost
    /// tokens, which can stem from another leader's or another shard's.
    package func skipLostTokens(before entry: LogEntry) {
        let payload = entry.payload
        guard kind == .shard, level >= ApplyLevel.risingValues, payload.count == 8 else { return }
        lastToken = max(lastToken, payload.span.littleEndian(UInt64.self, at: 0) &* 1000)
    }

    private func stateHash(ofSharded hash: UInt64) -> UInt64 {
        var hash = hash ^ stateHashBesideKeys
        for (number, database) in numberedDatabases.enumerated()
        where database.keyspace.keyCount > 0 {
            hash ^= SplitMix64.mix(database.keyspace.stateHash() &+ UInt64(number))
        }
        return hash
    }

    // MARK: Hot path

    /// Runs a read on the database that the context names.
    ///
    /// Not one generic function with ``dryRun(_:_:_:_:)``: each call would allocate a closure.
    package func read(
        _ body: ReadBody, _ request: borrowing Request, _ context: inout ExecutionContext,
        _ writer: inout ReplyWriter
    ) throws(CommandError) {
        guard let number = context.database.number else {
            return try body(keyspace, request, &context, &writer)
        }
        try body(numberedDatabases[number].keyspace, request, &context, &writer)
    }

    /// Tries a write as a read on the database that the context names.
    package func dryRun(
        _ body: PeekBody, _ request: borrowing Request, _ context: inout ExecutionContext,
        _ writer: inout ReplyWriter
    ) throws(CommandError) -> Bool {
        guard let number = context.database.number else {
            return try body(keyspace, request, &context, &writer)
        }
        return try body(numberedDatabases[number].keyspace, request, &context, &writer)
    }

    /// Estimates how many bytes a write will add to the database that the context names.
    package func estimateGrowth(
        _ body: WeighBody, _ request: borrowing Request, _ context: inout ExecutionContext
    ) -> Int {
        guard let number = context.database.number else {
            return body(keyspace, request, &context)
        }
        return body(numberedDatabases[number].keyspace, request, &context)
    }

    /// Runs a write on the database that the context names.
    ///
    /// `isHeard`: whether the keyspace keeps its ``KeyChanges``, which the caller must take then.
    package func write(
        _ body: WriteBody, _ request: borrowing Request, isHeard: Bool,
        _ context: inout ExecutionContext,
        _ writer: inout ReplyWriter
    ) throws(CommandError) {
        guard let number = context.database.number else {
            return try write(body, request, on: &keyspace, isHeard, &context, &writer)
        }
        try write(
            body, request, on: &numberedDatabases[number].keyspace, isHeard, &context, &writer)
    }

    private func write(
        _ body: WriteBody, _ request: borrowing Request, on keyspace: inout Keyspace,
        _ isHeard: Bool,
        _ context: inout ExecutionContext, _ writer: inout ReplyWriter
    ) throws(CommandError) {
        keyspace.version = UInt32(truncatingIfNeeded: context.index)
        keyspace.changes.areHeard = isHeard
        try body(&keyspace, request, &context, &writer)
    }

    // The steps in which ``Replicas`` prefetches a key; see `Keyspace+Prefetch`.

    @inline(__always)
    package func prefetchTable(of key: Span<UInt8>, at location: KeyLocation) -> KeyAhead {
        guard let number = location.database.number else {
            return keyspace.prefetchTable(of: key, slot: location.slot)
        }
        return numberedDatabases[number].keyspace.prefetchTable(of: key, slot: location.slot)
    }

    package func prefetchBucket(of key: KeyHint) {
        guard let number = key.location.database.number else {
            return keyspace.prefetchBucket(slot: key.location.slot, hash: key.hash)
        }
        numberedDatabases[number].keyspace.prefetchBucket(slot: key.location.slot, hash: key.hash)
    }

    package func prefetchEntry(of key: KeyHint) {
        guard let number = key.location.database.number else {
            return keyspace.prefetchEntry(slot: key.location.slot, hash: key.hash)
        }
        numberedDatabases[number].keyspace.prefetchEntry(slot: key.location.slot, hash: key.hash)
    }
}
