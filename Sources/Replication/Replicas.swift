import CatchUp
import Commands
import Consensus
import Journal
import NodeProtocol
import Primitives
import Sessions
import ShardState
import Telemetry

/// The replicas that a loop hosts: their Raft groups, their states, and the WAL that keeps them on disk.
///
/// Its methods are in the files of this directory and of `Snapshots`. They take the loop's services for the
/// length of a call. What forwarding or gathers must know is handed out by ``takeEvents()``.
package struct Replicas: ~Copyable {
    private let addressOnly = AddressOnly()
    let bootID: UInt64
    /// Which entry is being applied: a handler of fatal signals reads it, to tell which entry ended the
    /// process.
    package let applyMark = ApplyMark()
    package var views: ViewCache

    package var shards = TypedArray<ShardIndex, Shard>()
    package internal(set) var shardIndexes = SortedMap<GroupID, ShardIndex>()
    /// The index in ``shards`` of each slot's shard; -1 where it is not hosted here.
    private var shardOfSlot = [Int16](repeating: -1, count: SlotID.count)
    /// What a Raft group has asked for in the call that is being carried out.
    var raftEffects: [RaftEffect] = []
    var retired = RetiredReplicas()
    /// `WAIT`s of this node's clients.
    var waits = ReplicaWaits()
    package var formerSlots = FormerSlots()
    var blocked = BlockedClients()
    /// Read index requests and responses, which the event loop handles at the end of the turn.
    package var readIndexMessages: [RaftMessage] = []
    /// For the requests that arrive until the next heartbeat rounds are sent.
    package internal(set) var readTicket = ReadTicket.first
    /// Includes all shards that need a round for reads.
    package internal(set) var unconfirmedShards: [ShardIndex] = []
    /// The followers whose leaders may get requests in this turn.
    package internal(set) var forwardingShards: [ShardIndex] = []
    /// See ``ReplicaEvent``.
    private(set) var events: [ReplicaEvent] = []
    /// Up to which size hashes are kept in one block (`CONFIG SET hash-max-listpack-…`).
    var compactLimits = LoopParameters().compactLimits

    /// `notify-keyspace-events`.
    package var eventClasses = EventClasses()
    /// Whether a shard may have something for its ``Audience``.
    package internal(set) var hasAudience = false

    // Applying.

    package internal(set) var scheduler = ApplyScheduler()
    /// Entries applied since ``takeApplied()``; only while the settings ask for it.
    private var applied: [AppliedEntry] = []
    /// Empty arrays, whose memory is used for the operations of the next batches.
    var spareOperations: [[PendingOperation]] = []
    /// Keys of the last requests that came one by one: one whose table is being prefetched, and one whose
    /// bucket is.
    var awaitedTable: KeyHint?
    var awaitedBucket: KeyHint?

    // Disk.

    package var wal: WriteAheadLog
    package internal(set) var diskQueue = DiskQueue()
    package var diskWatch: DiskWatch
    var clockWatch = ClockWatch()
    package var memory = MemoryWatch()
    package var evictor = Evictor()
    package var writeGate = WriteGate() {
        didSet { for index in shards.indices { shards[index].viewTurn = 0 } }
    }
    package internal(set) var scriptHeadroom = ScriptHeadroom()
    package var scriptAdmission = ScriptAdmission()
    package var runState = RunState()

    // Snapshots.

    package var snapshots: SnapshotManager
    var snapshotEffects: [SnapshotEffect] = []
    var copies = SnapshotCopies()
    package var saves: Saves

    // Lagging replicas.
    var logLoader: LogLoader
    var logReader = LogReader()
    private var catchUpWindow: CatchUpWindow

    // Splits.

    package var splits = SplitCoordinator()

    // What is done now and then.

    package internal(set) var roster = TickRoster()
    var sharedHeartbeats: SharedHeartbeats
    var background = BackgroundSchedule()
    var timers: PeriodicTimers

    package private(set) var busyKeySearch = BusyKeySearch()
    package internal(set) var commitLatency = LatencyHistogram()

    /// Restores the replicas from their WAL. See
    /// ``LoopCore/init(settings:recovery:disk:crashes:bootID:seed:now:)``.
    package init(
        _ recovery: consuming WriteAheadLog.Recovery, disk: some WALDisk, crashes: [CrashMark],
        bootID: UInt64, now: Moment, using services: inout LoopServices
    ) throws(LoopStartFailure) {
        self.bootID = bootID
        views = ViewCache(audits: services.settings.tracksHistory)
        timers = PeriodicTimers(now: now.boot)
        sharedHeartbeats = SharedHeartbeats(
            electionMilliseconds: services.settings.raft.electionMilliseconds)
        saves = Saves(now: now)
        diskWatch = DiskWatch(now: now.boot)
        catchUpWindow = CatchUpWindow(
            limit: services.settings.limits.entryCacheByteCount,
            leastByteCount: 2 * services.settings.raft.maxStoredInflightByteCount)
        wal = recovery.wal
        snapshots = SnapshotManager(services.settings)
        logLoader = LogLoader(cacheByteCount: services.settings.limits.entryCacheByteCount)
        distrustTail(of: recovery, using: &services)
        for group in recovery.groups { try host(group, disk: disk, now: now, using: &services) }
        for line in recovery.report.lines where services.settings.proxyListener == nil {
            services.outbox.log(.info, line)
        }
        for line in recovery.report.corruptionLines { services.outbox.log(.error, line) }
        if wal.mayHaveLostGroups, !recovery.report.corruptions.isEmpty {
            loseChildrenToCorruption(using: &services)
        }
        haltBeforeCrashedEntries(crashes, using: &services)
    }

    // MARK: Time and turns

    /// Lets time pass for the WAL and the disk.
    ///
    /// - Returns: Whether the WAL is open: before, nothing may rely on what was recovered.
    package mutating func tickDisk(now: Moment, using services: inout LoopServices) -> Bool {
        background.checkAllShards()
        if impairment != .none { roster.sweepSoon() }
        roster.beginTick(now: now.boot)
        wal.allowsOverlap =
            services.cluster.metadata.featureVersion >= FeatureVersion.overlappingWrites
        diskQueue.enqueue { wal.tick(now: now, into: &$0) }
        if wal.syncsInBackground { continueBackgroundSync(now: now, using: &services) }
        watchDisk(now: now, using: &services)
        return wal.isOpen
    }

    /// Lets time pass for the Raft groups, and answers what has waited too long for them.
    package mutating func tick(now: Moment, using services: inout LoopServices) {
        for alarm in sharedHeartbeats.tick(now: now.boot) {
            raise(alarm, now: now, using: &services)
        }
        for index in roster.due {
            guard !shards[index].isRetired else {
                if hasBackgroundWork(of: index) {
                    roster.activate(index)
                } else {
                    roster.makeDormant(index)
                }
                continue
            }
            noteBacklog(of: index, now: now, using: &services)
            if shards[index].isReady {
                // A dormant shard is visited only by sweeps.
                shards[index].machine?.continueResizes(stepCount: roster.isDormant(index) ? 16 : 1)
            }
            tickGroup(index, now: now, using: &services)
        }
        trimCache(using: &services)
        retainLogs(now: now, absentNodes: services.cluster.absentNodes)
        makeRoom(now: now, using: &services)
        sendUses(now: now, using: &services)
        shareScriptHeadroom(now: now, using: &services)
        continueTransfers(now: now, using: &services)
        continueMoves(now: now, using: &services)
        continueSplits(now: now, using: &services)
        failOverdue(now: now, using: &services)
        dropWaitingReads(now: now, using: &services)
        endOverdueWaits(now: now, using: &services)
        tickAudiences(now: now, using: &services)
        busyKeySearch.tick(shards, now: now)
        if saves.status.isRunning { events += saves.advance(shards, now: now) }
    }

    /// Proposes what no client has asked for: the removal of expired keys, and comparisons of states.
    package mutating func proposeOwnEntries(now: Moment, using services: inout LoopServices) {
        refuseStuckBatches(using: &services)
        logSpreadRules(now: now, using: &services)
        logDurability(now: now, using: &services)
        logClockCorrections(now: now, using: &services)
        proposeExpiry(now: now, using: &services)
        proposeStateChecks(now: now, using: &services)
        raiseFeatureVersions(now: now, using: &services)
        trimOutboxes(now: now, using: &services)
        dropUnusedParts(now: now, using: &services)
        quarantineDiffering(now: now, using: &services)
    }

    /// Takes snapshots where a log has grown long, and keeps room on the disk for them.
    package mutating func keepSnapshots(now: Moment, using services: inout LoopServices) {
        snapshotLongLogs(now: now, using: &services)
        keepSnapshotReserve(now: now, using: &services)
    }

    package mutating func beginTurn() {
        views.beginTurn()
        // A lone key's cache misses would overlap with no others.
        guard awaitedBucket != nil else { return awaitedTable = nil }
        // The last two steps for keys behind which no other request came.
        prefetchAwaitedKeys()
        prefetchAwaitedKeys()
    }

    /// Whether the disk is free for what has reached the shards.
    package var canFlush: Bool { (wal.canFlush || wal.canOverlap) && !runState.isWALEnded }

    /// Makes entries of what has reached the shards, and writes them.
    package mutating func closeBatches(now: Moment, using services: inout LoopServices) {
        if !roster.isAllDormant {
            for index in shards.indices where shards[index].hasToPropose {
                closePacedBatch(of: index, now: now, using: &services)
            }
        }
        flushWAL(now: now, using: &services)
    }

    /// While the disk is busy, makes entries for the shards whose followers have nothing to do. They join the WAL's next batch.
    ///
    /// - Returns: Whether there was such a shard.
    package mutating func closeBatchesAheadOfDisk(now: Moment, using services: inout LoopServices)
        -> Bool
    {
        guard services.cluster.metadata.nodes.count > 2, !runState.isWALEnded else { return false }
        var hasClosed = false
        for index in shards.indices
        where shards[index].hasToPropose && shards[index].raft.hasIdleFollowerQuorum() {
            guard wal.mayQueueEntries else { break }
            closePacedBatch(of: index, now: now, using: &services)
            hasClosed = true
        }
        return hasClosed
    }

    @inline(__always)
    private mutating func closePacedBatch(
        of index: ShardIndex, now: Moment, using services: inout LoopServices
    ) {
        if shards[index].expiryPacer.hasBacklog {
            paceExpiry(of: index, now: now, using: &services)
        }
        closeBatch(of: index, now: now, using: &services)
    }

    /// Writes the WAL's open batch ahead of the end of the turn, if there are entries to apply first. Not if a shard has
    /// something to propose, which would then miss this fsync.
    ///
    /// - Returns: Whether it has asked the disk for something.
    package mutating func flushBeforeApplying(now: Moment, using services: inout LoopServices)
        -> Bool
    {
        guard wal.hasOpenRecords, canFlush, !runState.hasFailed else { return false }
        var isBehind = false
        for index in shards.indices {
            if shards[index].hasToPropose { return false }
            if shards[index].appliedIndex < shards[index].raft.commitIndex { isBehind = true }
        }
        guard isBehind else { return false }
        services.executor.present = now
        flushWAL(now: now, using: &services)
        diskQueue.submit(using: &services)
        return true
    }

    /// Ends the WAL of a loop that is to stop once nothing waits to be written to it; nothing is taken in from
    /// then on.
    package mutating func endWAL(now: Moment, using services: inout LoopServices) {
        guard runState.isStopping, !runState.isWALEnded, wal.isOpen, wal.canFlush,
            !wal.hasOpenRecords,
            !shards.indices.contains(where: { shards[$0].hasToPropose })
        else { return }
        runState.endWAL()
        wal.append(.cleanStop)
        flushWAL(now: now, using: &services)
    }

    package mutating func endTurn(using services: inout LoopServices) {
        memory.isJustCounted = false
        if logLoader.isActive { loadLogs(using: &services) }
        if sharedHeartbeats.isAnyDue { sendSharedHeartbeats(using: &services) }
        diskQueue.submit(using: &services)
        postBackgroundTurn(using: &services)
    }

    // MARK: Frames

    /// Takes a frame for the replicas of this node; one for another loop is passed on.
    package mutating func receive(
        _ frame: PeerFrame, from node: NodeID, now: Moment, using services: inout LoopServices
    ) throws(DecodingFailure) {
        switch frame.type {
        case .consensus, .sizedConsensus, .datagram:
            receiveMessages(frame, from: node, now: now, using: &services)
        case .snapshotChunk:
            let decoded = try SnapshotFrame(decoding: frame.body)
            if handOn(frame, from: node, ifElsewhere: decoded.group, using: &services) { return }
            if services.probation.isActive,
                isEmbargoed(decoded.group, from: node, now: now, using: &services)
            {
                return
            }
            receive(decoded, from: node, now: now, using: &services)
        case .stateReport:
            let report = try StateReport(decoding: frame.body)
            guard report.from.node == node else { return }
            if handOn(frame, from: node, ifElsewhere: report.group, using: &services) { return }
            receive(report, now: now, using: &services)
        case .memory:
            let notice = try MemoryNotice(decoding: frame.body)
            if handOn(frame, from: node, ifElsewhere: notice.group, using: &services) { return }
            try receive(notice, from: node, now: now, using: &services)
        case .sharedHeartbeat:
            let heartbeat = try SharedHeartbeat(decoding: frame.body)
            // The node may have restarted with fewer event loops.
            let loop = Int(heartbeat.toLoop) % services.settings.loopCount
            guard loop == services.settings.loopIndex else {
                return services.outbox.post(.frame(from: node, frame), to: loop)
            }
            receive(heartbeat, from: node, now: now, using: &services)
        case .forward, .forwarded, .controlPlane, .query:
            preconditionFailure("\(frame.type) is for no replica")
        }
    }

    private func handOn(
        _ frame: PeerFrame, from node: NodeID, ifElsewhere group: GroupID,
        using services: inout LoopServices
    ) -> Bool {
        let loop = services.cluster.loop(of: group)
        guard loop != services.settings.loopIndex else { return false }
        services.outbox.post(.frame(from: node, frame), to: loop)
        return true
    }

    private mutating func receiveMessages(
        _ frame: PeerFrame, from node: NodeID, now: Moment, using services: inout LoopServices
    ) {
        var reader = RaftMessageReader(frame)
        var elsewhere = SortedMap<Int, [UInt8]>()
        while let message = reader.next(keep: { keep(payload: $1, of: $0) }) {
            guard message.from.node == node, message.to.node == services.settings.nodeID else {
                continue
            }
            let loop = services.cluster.loop(of: message.group)
            if loop != services.settings.loopIndex {
                message.encodeSized(into: &elsewhere[loop, default: []])
            } else if services.probation.isActive,
                isEmbargoed(message.group, from: node, now: now, using: &services)
            {
                continue
            } else if let index = shardIndexes[message.group],
                shards[index].replica == message.to.replica,
                !hasNoRoom(for: message, index, using: services)
            {
                switch message.body {
                case .append(let append) where append.previousIndex < append.commitIndex:
                    catchUp(index, by: message, now: now, using: &services)
                    continue
                case .readIndexRequest, .readIndexResponse: readIndexMessages.append(message)
                default: break
                }
                shards[index].raft.receive(message, now: now, into: &raftEffects)
                handleRaftEffects(of: index, now: now, using: &services)
            }
        }
        let type: FrameType = frame.type == .datagram ? .datagram : .sizedConsensus
        for (loop, bytes) in elsewhere {
            services.outbox.post(.frame(from: node, PeerFrame(type: type, body: bytes)), to: loop)
        }
    }

    /// Takes an append whose entries were committed without this replica.
    @inline(never)
    private mutating func catchUp(
        _ index: ShardIndex, by message: RaftMessage, now: Moment,
        using services: inout LoopServices
    ) {
        // A waiting script needs later entries.
        guard !catchUpWindow.isClosed(for: message.group) || shards[index].offload?.waiting != nil
        else { return }
        let before = shards[index].heldByteCount
        shards[index].raft.receive(message, now: now, into: &raftEffects)
        handleRaftEffects(of: index, now: now, using: &services)
        guard shards[index].heldByteCount > before else { return }
        catchUpWindow.add(
            byteCount: shards[index].heldByteCount - before,
            through: shards[index].raft.commitIndex,
            of: message.group)
    }

    /// Frees the part of the ``CatchUpWindow`` that applied entries occupied.
    mutating func releaseCatchUpWindow() {
        for group in catchUpWindow.groups {
            let index = shardIndexes[group]
            let isBehind = index.map { shards[$0].appliedIndex < shards[$0].raft.commitIndex }
            let applied = isBehind == true ? index.map { shards[$0].appliedIndex } : nil
            catchUpWindow.release(through: applied, of: group)
        }
    }

    private mutating func keep(payload: Span<UInt8>, of group: GroupID) -> SharedBytes {
        guard let index = shardIndexes[group] else { return SharedBytes(copying: payload) }
        return shards[index].payloads.keep(payload)
    }

    // MARK: Slots

    /// The shard of this loop that has a slot.
    package func shard(of slot: SlotID) -> ShardIndex? {
        let index = shardOfSlot[Int(slot.rawValue)]
        return index < 0 ? nil : ShardIndex(Int(index))
    }

    /// The state that holds a whole database, if this event loop leads it and no worker thread has it.
    package func ledMachine(of database: DatabaseID) -> StateMachine? {
        guard let slot = database.slot, let index = shard(of: slot), shards[index].isLeader else {
            return nil
        }
        return shards[index].machine
    }

    /// Works out again which shard of this loop serves which slot. A replica may know of a split before the metadata does.
    mutating func indexSlots(by cluster: borrowing ClusterView) {
        shardOfSlot = Array(repeating: -1, count: SlotID.count)
        for range in cluster.metadata.slotTable.ranges {
            guard let index = shardIndexes[range.shard] else { continue }
            let (isReady, served) = (shards[index].isReady, shards[index].slots)
            for slot in range.slots where !isReady || served.serves(SlotID(slot)) {
                shardOfSlot[Int(slot)] = Int16(index.rawValue)
            }
        }
    }

    // MARK: Events

    package var hasEvents: Bool { !events.isEmpty }

    package mutating func add(_ event: ReplicaEvent) { events.append(event) }

    package mutating func takeEvents() -> [ReplicaEvent] { exchange(&events, with: []) }

    /// Keeps the memory of taken events, which are all removed, for the next ones.
    package mutating func keepForReuse(_ taken: inout [ReplicaEvent]) {
        if events.isEmpty, taken.capacity <= 1024 { swap(&events, &taken) }
    }

    package mutating func noteApplied(_ entry: LogEntry, of group: GroupID) {
        applied.append(AppliedEntry(entry, of: group))
    }

    package mutating func takeApplied() -> [AppliedEntry] { exchange(&applied, with: []) }

    /// The first stale ``RaftView`` that was used; only while the settings ask for the history.
    package var staleView: String? { views.finding }

    /// The first invariant of a replica that does not hold. The simulator asks between turns.
    package func brokenInvariant(of index: ShardIndex) -> String? {
        let isRetired = shards[index].isRetired
        if isRetired == (shardIndexes[shards[index].group] == index) {
            return "a replica is either retired or indexed by its group"
        }
        if isRetired, splits.hasParent(index) || splits.isParent(index) {
            return "a retired replica has neither parent nor child"
        }
        if shards[index].raft.isAsleep != sharedHeartbeats.contains(index) {
            return "exactly the sleeping replicas share heartbeats"
        }
        if !isRetired, !shards[index].raft.isAsleep, !roster.due.contains(index) {
            return "a replica that is awake is ticked"
        }
        if roster.isDormant(index), shards[index].hasToPropose {
            return "a dormant replica has nothing to propose"
        }
        return shards[index].brokenInvariant
    }
}

/// What the loop's other components have to learn from the replicas. Rare: a request that is served at once causes
/// none.
package enum ReplicaEvent: Sendable {
    /// A forwarded request was certainly not done, and may be sent again.
    case notDone(ReplyTicket, isDetour: Bool = false)
    /// The same for a request that needs keys of other shards. `dropsChain`: whether the requests chained to it are dropped too.
    indirect case detour(ReplyTicket, ShardIndex, keys: [[UInt8]], dropsChain: Bool)
    /// A request waits until it can be served. If it must be asked again, then as `request`, or as it came.
    case waits(ReplyTicket, request: [UInt8]?, number: UInt64?)
    /// A shard has done its part of a gather.
    case shardDone(gather: UInt64)
    /// The same for a flush that has met sharded streams, with the shard's slots.
    indirect case streamsFlushed(gather: UInt64, in: [ClosedRange<UInt16>])
    /// A `WAIT` is over on this loop: so many followers have what was written; `nil` when that can't be learned any
    /// more.
    case waited(gather: UInt64, followerCount: Int64?)
    /// A shard has not done its part, or may not have.
    case shardFailed(gather: UInt64, String, mayBeDone: Bool)
    /// The owners of channels, or the next leader, must learn something of the messages of entries.
    case announces(Announcement)
    case relays(RelayOrder)
    /// The leader of a shard that ``StateMachine/relaysCaptures`` has applied an entry.
    case capturesChanged(GroupID)
    /// Nothing more of these attempts can take effect.
    case settled([UInt64])
    /// This loop's part of a `SAVE` is done.
    case saved(gather: UInt64)
}
