import Commands
import Keyspace
import NodeProtocol
import Primitives
import RESP
import Topology

/// The state that a shard's log determines. Logged commands, the encoding and loading of snapshots, and state checksums get
/// this type, and can't name the replica's own members, which are in the subclass ``StateMachine``.
///
/// Invariants:
/// - Replicas that have applied the same entries agree on the durable fields. A new one must be added to ``snapshotHead(missesParts:)``,
///   ``SnapshotFileReader/finish(into:)``, ``stateHashBesideKeys`` and ``removeAll()``, and be considered in a split.
/// - Execution reaches the replica only through ``ReplicaObserver`` and ``GarbageAccount``, whose fields it can't read.
/// - Of the replica it can read two flags, ``isHeard`` and ``mayBeInSnapshot``. Each selects a slower path to the same command body.
/// - No code casts it to ``StateMachine``; `tools/purity` checks that.
///
/// The compiler doesn't guard the local data within fields: a ``Keyspace``'s memory use and access times, and what ``KeyLedger`` and
/// ``ScriptStore`` mark as not replicated.
///
/// A class so that a loop can hold many in an array though a ``Keyspace`` can't be copied. Members are `final` or in extensions, so
/// the subclass can't override them and calls are direct.
package class ReplicatedState {
    package enum Kind: Sendable {
        case metadata
        case shard
    }

    package final let kind: Kind
    /// The planted bug.
    package final let fault: NodeFault?

    // MARK: Durable: in snapshots and checksums

    package final var metadata = ClusterMetadata()
    /// The shard's part of the sharded keyspace.
    package final var keyspace: Keyspace
    /// The databases 0 to 15, by number; those that other shards hold are empty.
    package final let numberedDatabases: [NumberedDatabase]
    /// The slots that this shard serves, with their epochs.
    package final var slots = ServedSlots() { didSet { findHeldDatabases() } }
    package internal(set) final var spreadRules = SpreadRules() {
        didSet {
            checksOwnership = spreadRules.version > 0
            findHeldDatabases()
        }
    }
    package internal(set) final var ledger = KeyLedger()
    /// The highest ``FeatureVersion`` that an entry had.
    package final var featureVersion = FeatureVersion.first
    /// Blocked writes.
    package final var blockedClients: BlockedClientQueue {
        @inline(__always) _read { yield storedBlockedClients }
        @inline(__always) _modify {
            defer { noteListeners() }
            yield &storedBlockedClients
        }
    }
    private final var storedBlockedClients = BlockedClientQueue()
    /// See ``ExecutionContext/nextToken()``.
    final var lastToken: UInt64 = 0
    package final var durability = ShardDurability()
    /// What has come of a request that is too long for one entry.
    package final var requestInParts = RequestInParts()
    package final var scripts = ScriptStore()
    package final var scriptClock = ScriptClock()
    package final var outbox = MessageOutbox()
    final var relayMarks = RelayMarks()
    /// Valid until the term ends.
    package final var subscriberCounts = SubscriberCounts()
    package internal(set) final var captureOutbox = CaptureOutbox()

    // MARK: Transient: of the entry or request that is running

    // They are here, and not in the executor, because a request may finish on a worker thread.

    package final var budget = EntryBudget()
    /// With the entry's ``ExecutionContext/grownByteCount`` at its start.
    package final var grant: (terms: ScriptGrant, grownBefore: Int)?
    /// Whether the entry's ``EntryCommandKind/chained`` requests are dropped, up to its next ``EntryCommandKind/chainHead``.
    package final var isChainBroken = false
    package final var discovery = KeyDiscovery()
    package internal(set) final var transactionUndo: TransactionUndo?
    final var trial: PartExecution.Trial?
    /// Why ``KeyOwnership`` last ended a script.
    final var scriptRefusal: CommandError?
    /// What the transaction or script has published.
    package final var loggedMessages: [LoggedMessage] {
        @inline(__always) _read { yield storedLoggedMessages }
        @inline(__always) _modify {
            defer { noteListeners() }
            yield &storedLoggedMessages
        }
    }
    private final var storedLoggedMessages: [LoggedMessage] = []

    // MARK: Derived from the durable fields

    /// It stays on after the last rule is removed, because some node may still route by that rule.
    package private(set) final var checksOwnership = false

    // The others are upper bounds, and replicas may differ in their excess. They only allow skipping an exact check.

    /// Those of ``numberedDatabases`` that can have anything: memory is counted in each tick.
    private(set) final var heldDatabases: [NumberedDatabase]
    /// False if no database has the name of a sharded stream, which ordinary requests then needn't look for.
    package private(set) final var mayHaveShardedStreams = false
    /// False if no database has a search index.
    package private(set) final var mayHaveIndexes = false
    /// Never less than the databases' rules need.
    package internal(set) final var captureUse = CaptureUse.none { didSet { noteListeners() } }
    /// False if the shard has neither an outbox nor a relayed stream, so that its leader has nothing to send.
    package internal(set) final var relaysCaptures = false

    // MARK: The interface to the replica

    final var observer = ReplicaObserver()
    final var garbage = GarbageAccount()
    /// False if nobody has to learn what a write does, so that it needn't record its ``KeyChanges``.
    package private(set) final var isHeard = false
    /// False if no snapshot is under way. Otherwise a write counts the snapshot's copies as work, which only decides the thread that
    /// runs it.
    final var mayBeInSnapshot = false

    init(kind: Kind, fault: NodeFault?) {
        (self.kind, self.fault) = (kind, fault)
        keyspace = Keyspace(hashSecret: 0)
        numberedDatabases = kind == .metadata ? [] : NumberedDatabase.all
        heldDatabases = numberedDatabases
    }
}

extension ReplicatedState {
    /// Takes over the feature version of an entry.
    ///
    /// - Returns: The shard's from then on.
    package func raiseFeatureVersion(to featureVersion: UInt16) -> UInt16 {
        guard featureVersion > self.featureVersion else { return self.featureVersion }
        let hadRemovedKeys = self.featureVersion >= FeatureVersion.removedKeys
        self.featureVersion = featureVersion
        if !hadRemovedKeys { setRemovedKeys(RemovedKeysByDatabase()) }
        return featureVersion
    }

    /// What a release must know to go on from the present state.
    package var requiredFeatureVersion: UInt16 {
        kind == .metadata ? metadata.formatFeatureVersion : featureVersion
    }

    /// Raises the fencing tokens above those that may be lost before the first entry of a term.
    ///
    /// After a forced recovery they rise to the wall time, because the lost ones can stem from another leader's or another shard's
    /// clock. Lost periodic entries were stamped within their horizon, and a power failure may have preceded the recovery.
    package func skipLostTokens(before entry: LogEntry) {
        let payload = entry.payload
        guard kind == .shard, featureVersion >= FeatureVersion.risingValues else { return }
        if entry.beginsForcedTerm {
            let lead = durability.epoch == 0 ? 0 : UInt64(ShardDurability.tokenLeadMilliseconds)
            let time = payload.span.littleEndian(UInt64.self, at: 0) &+ lead
            if featureVersion >= FeatureVersion.clockCorrections {
                skipTokens(beyondWallTime: time, stamp: entry.stamp)
            }
            lastToken = max(lastToken, time &* 1000)
        } else if entry.followsPowerFailure, fault != .tokensFallWithPeriodicEntries {
            let lead = UInt64(ShardDurability.horizonMilliseconds) * 1000
            lastToken = max(lastToken, UInt64(max(0, entry.stamp)) &* 1000) &+ lead
        }
    }

    /// Empties the state; the memory is freed later, in slices.
    func removeAll() {
        metadata = ClusterMetadata()
        slots = ServedSlots()
        (spreadRules, ledger) = (SpreadRules(), KeyLedger())
        blockedClients = BlockedClientQueue()
        (lastToken, durability) = (0, ShardDurability())
        featureVersion = FeatureVersion.first
        requestInParts = RequestInParts()
        scripts = ScriptStore()
        subscriberCounts = SubscriberCounts()
        (outbox, relayMarks) = (MessageOutbox(), RelayMarks())
        captureOutbox = CaptureOutbox()
        (budget, grant, scriptClock) = (EntryBudget(), nil, ScriptClock())
        var nothing = Keyspace(hashSecret: 0)
        keyspace.replaceContents(with: &nothing)
        for database in numberedDatabases { database.empty(hashSecret: 0) }
        setRemovedKeys(RemovedKeysByDatabase())
        restore(ClockCorrection.none)
    }

    // MARK: Derived fields

    func noteListeners() {
        isHeard =
            !blockedClients.isEmpty || observer.isListening || !loggedMessages.isEmpty
            || captureUse != .none
    }

    private func findHeldDatabases() {
        // A replica that is given up serves none, and still has their memory to free.
        guard !slots.ranges.isEmpty else { return }
        heldDatabases = numberedDatabases.indices.filter {
            DatabaseID.whole($0).slot.map(slots.serves) == true || $0 == 0 && checksOwnership
                || numberedDatabases[$0].keyspace.partitionCount > 0
        }
        .map { numberedDatabases[$0] }
    }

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
}
