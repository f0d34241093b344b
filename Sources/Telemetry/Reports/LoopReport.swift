import Consensus
import Keyspace
import Primitives

/// A loop's part of what `INFO` says of the node.
package struct LoopReport: Sendable {
    package var statistics = LoopStatistics()
    package var errorCount = 0
    package var commandsPerSecond = 0
    package var inputBytesPerSecond = 0
    package var outputBytesPerSecond = 0
    package var clientCount = 0
    package var tlsClientCount = 0
    /// See ``CommandExecutor/denialCounts``.
    package var denialCounts = AccessLog.Reason.allCases.map { _ in 0 }
    /// The limit of the whole node; every loop reports the same.
    package var clientLimit = 0
    package var blockedClientCount = 0
    package var listeners = ListenerCounts()
    package var clientByteCount = 0
    package var largestInputByteCount = 0
    package var largestOutputByteCount = 0
    package var hostedGroupCount = 0
    package var ledGroupCount = 0
    /// Replicas that don't apply their log any further.
    package var haltedGroupCount = 0
    /// Replicas of sleeping groups.
    package var idleGroupCount = 0
    package var isLoading = false
    /// The keys of the shards that this node leads: of the sharded keyspace, and of the databases 0 to 15.
    package var sharded = DatabaseCounts()
    package var numberedDatabases = [DatabaseCounts](
        repeating: DatabaseCounts(), count: DatabaseID.wholeCount)
    /// For ``InfoOptions/countsAllShards``.
    package var keyspace = KeyspaceCounts()
    /// Of all replicas.
    package var keyspaceByteCount = 0
    /// The same, and what they take in tables: what ``memoryLimit`` is for.
    package var memoryByteCount = 0
    /// See ``LoopAdministration/peakByteCount``.
    package var peakByteCount = 0
    /// Of all replicas: their keys, their scripts, and the entries that their logs hold in memory.
    package var (replicaKeyCount, scriptByteCount, entryByteCount) = (0, 0, 0)
    /// Of the whole node, see ``MemoryWatch/limit``; every loop reports the same.
    package var memoryLimit = 0
    /// See ``MemoryUse/obtainableByteCount``.
    package var obtainableByteCount = 0
    /// The node's reserve above ``memoryLimit``; 0 while it has no long queue.
    package var queueReserveByteCount = 0
    package var backlog: Backlog?
    /// See ``SpreadMeter/totals``.
    package var spreadCosts = SpreadCosts()
    /// What of ``memoryByteCount`` was removed and is still to be freed, and how many values and tables that is.
    package var garbageByteCount = 0
    package var garbageCount = 0
    /// Of captured events that are on their way to their streams.
    package var queuedEventByteCount = 0
    /// What each database takes, by its raw value.
    package var databaseByteCounts = [Int](repeating: 0, count: DatabaseID.all.count)
    /// Of the replica that has most.
    package var (scriptCount, functionCount, libraryCount) = (0, 0, 0)
    package var segmentCount = 0
    /// What is wrong with the disk; of several loops, the worst.
    package var impairment = ReplicaImpairment.none
    /// Snapshots that are being taken.
    package var takingSnapshotCount = 0
    package var saves = SaveStatus(lastSecond: 0)
    /// Snapshots on request. They are also the ``saves`` of a node without an RDB file.
    package var compactions = SaveStatus(lastSecond: 0)
    /// Whether the disk had no space for the last snapshot.
    package var isSnapshotRefused = false
    /// How much of the disk is reserved for snapshots, and how much should be.
    package var reservedByteCount = 0
    package var wantedReserveByteCount = 0
    /// Snapshots on their way to followers.
    package var outgoingSnapshotCount = 0
    /// Error replies, by their first words.
    package var errors = SortedMap<String, Int>()
    /// Only where they are asked for.
    package var calls: CommandCalls?
    package var commitLatency = LatencyHistogram()
    package var diskLatency = LatencyHistogram()
    package var queues = QueueLengths()
    package var lags: [ReplicationLag] = []
    /// Writes of the shards that the node leads since their last snapshots.
    package var changeCount = 0
    /// Of the process.
    package var usage: ProcessUsage?
    /// See ``HostFacts``; 0 where there is no process to measure.
    package var (systemByteCount, startupByteCount) = (0, 0)
    /// On a proxy: the fullest of the nodes that have answered.
    package var fullestNode: NodeMemory?

    package init() {}

    package mutating func add(_ caught: CaughtErrors) {
        for (code, count) in caught.counts {
            errors[code, default: 0] += count
            errorCount += count
        }
    }

    package mutating func noteScripts(_ scripts: Int, _ functions: Int, _ libraries: Int) {
        scriptCount = max(scriptCount, scripts)
        functionCount = max(functionCount, functions)
        libraryCount = max(libraryCount, libraries)
    }

    package mutating func add(_ other: Self) {
        statistics.connections += other.statistics.connections
        statistics.refusedConnections += other.statistics.refusedConnections
        statistics.commands += other.statistics.commands
        statistics.inputByteCount += other.statistics.inputByteCount
        statistics.outputByteCount += other.statistics.outputByteCount
        statistics.entriesApplied += other.statistics.entriesApplied
        statistics.elections += other.statistics.elections
        statistics.redirections += other.statistics.redirections
        statistics.unknownOutcomes += other.statistics.unknownOutcomes
        statistics.stalledClients += other.statistics.stalledClients
        statistics.clientMigrations += other.statistics.clientMigrations
        statistics.relayedFrames += other.statistics.relayedFrames
        statistics.snapshotsTaken += other.statistics.snapshotsTaken
        statistics.snapshotsInstalled += other.statistics.snapshotsInstalled
        statistics.entriesReadBack += other.statistics.entriesReadBack
        statistics.splits += other.statistics.splits
        statistics.longestTurn = max(statistics.longestTurn, other.statistics.longestTurn)
        statistics.longestProcessorTurn = max(
            statistics.longestProcessorTurn, other.statistics.longestProcessorTurn)
        statistics.longTurns += other.statistics.longTurns
        statistics.longProcessorTurns += other.statistics.longProcessorTurns
        errorCount += other.errorCount
        commandsPerSecond += other.commandsPerSecond
        inputBytesPerSecond += other.inputBytesPerSecond
        outputBytesPerSecond += other.outputBytesPerSecond
        clientCount += other.clientCount
        clientLimit = max(clientLimit, other.clientLimit)
        blockedClientCount += other.blockedClientCount
        clientByteCount += other.clientByteCount
        largestInputByteCount = max(largestInputByteCount, other.largestInputByteCount)
        largestOutputByteCount = max(largestOutputByteCount, other.largestOutputByteCount)
        hostedGroupCount += other.hostedGroupCount
        ledGroupCount += other.ledGroupCount
        haltedGroupCount += other.haltedGroupCount
        idleGroupCount += other.idleGroupCount
        statistics.stateChecks += other.statistics.stateChecks
        statistics.stateDifferences += other.statistics.stateDifferences
        isLoading = isLoading || other.isLoading
        sharded.add(other.sharded)
        for number in numberedDatabases.indices {
            numberedDatabases[number].add(other.numberedDatabases[number])
        }
        statistics.forwards += other.statistics.forwards
        statistics.followerReads += other.statistics.followerReads
        statistics.staleReads += other.statistics.staleReads
        statistics.delegatedReads += other.statistics.delegatedReads
        statistics.pooledReads += other.statistics.pooledReads
        statistics.readIndexRequests += other.statistics.readIndexRequests
        statistics.forwardRefusals += other.statistics.forwardRefusals
        statistics.recoveredReplies += other.statistics.recoveredReplies
        keyspaceByteCount += other.keyspaceByteCount
        memoryByteCount += other.memoryByteCount
        replicaKeyCount += other.replicaKeyCount
        scriptByteCount += other.scriptByteCount
        entryByteCount += other.entryByteCount
        obtainableByteCount = max(obtainableByteCount, other.obtainableByteCount)
        memoryLimit = max(memoryLimit, other.memoryLimit)
        queueReserveByteCount = max(queueReserveByteCount, other.queueReserveByteCount)
        backlog = Backlog.worse(backlog, other.backlog)
        spreadCosts.add(other.spreadCosts)
        garbageByteCount += other.garbageByteCount
        garbageCount += other.garbageCount
        queuedEventByteCount += other.queuedEventByteCount
        databaseByteCounts = zip(databaseByteCounts, other.databaseByteCounts).map(+)
        noteScripts(other.scriptCount, other.functionCount, other.libraryCount)
        segmentCount += other.segmentCount
        if other.impairment.rawValue > impairment.rawValue { impairment = other.impairment }
        statistics.fullDisks += other.statistics.fullDisks
        statistics.hungDisks += other.statistics.hungDisks
        statistics.overlappingWrites += other.statistics.overlappingWrites
        statistics.missedHeartbeats += other.statistics.missedHeartbeats
        statistics.diskRefusals += other.statistics.diskRefusals
        statistics.abortedScripts += other.statistics.abortedScripts
        statistics.busyShards += other.statistics.busyShards
        statistics.memoryRefusals += other.statistics.memoryRefusals
        statistics.handovers += other.statistics.handovers
        takingSnapshotCount += other.takingSnapshotCount
        reservedByteCount += other.reservedByteCount
        wantedReserveByteCount += other.wantedReserveByteCount
        outgoingSnapshotCount += other.outgoingSnapshotCount
        addMeasured(other)
    }

    private mutating func addMeasured(_ other: Self) {
        statistics.keyspaceHits += other.statistics.keyspaceHits
        statistics.keyspaceMisses += other.statistics.keyspaceMisses
        statistics.receivedMessages += other.statistics.receivedMessages
        statistics.gapDisconnections += other.statistics.gapDisconnections
        listeners.add(other.listeners)
        statistics.expiredKeys += other.statistics.expiredKeys
        statistics.expiredFields += other.statistics.expiredFields
        statistics.evictedKeys += other.statistics.evictedKeys
        statistics.evictedClients += other.statistics.evictedClients
        statistics.abandonedClients += other.statistics.abandonedClients
        statistics.evictedByteCount += other.statistics.evictedByteCount
        statistics.memoryWaits += other.statistics.memoryWaits
        statistics.leadershipsLost += other.statistics.leadershipsLost
        statistics.proposalsLost += other.statistics.proposalsLost
        statistics.refusals += other.statistics.refusals
        statistics.tlsFailures += other.statistics.tlsFailures
        tlsClientCount += other.tlsClientCount
        denialCounts = zip(denialCounts, other.denialCounts).map(+)
        for (code, count) in other.errors { errors[code, default: 0] += count }
        if let part = other.calls { calls == nil ? (calls = part) : calls?.add(part) }
        commitLatency.add(other.commitLatency)
        diskLatency.add(other.diskLatency)
        queues.add(other.queues)
        lags += other.lags
        changeCount += other.changeCount
        keyspace.add(other.keyspace)
        peakByteCount = max(peakByteCount, other.peakByteCount)
        saves.add(other.saves)
        compactions.add(other.compactions)
        isSnapshotRefused = isSnapshotRefused || other.isSnapshotRefused
        usage = usage ?? other.usage
        systemByteCount = max(systemByteCount, other.systemByteCount)
        startupByteCount = max(startupByteCount, other.startupByteCount)
    }
}

/// What clients listen to. What clients of several loops do is counted for each loop.
package struct ListenerCounts: Sendable {
    package var (subscribers, channels, patterns, shardChannels) = (0, 0, 0, 0)
    package var (trackedClients, trackedKeys, trackedReads, prefixes) = (0, 0, 0, 0)

    package init() {}

    package mutating func add(_ other: Self) {
        subscribers += other.subscribers
        channels += other.channels
        patterns += other.patterns
        shardChannels += other.shardChannels
        trackedClients += other.trackedClients
        trackedKeys += other.trackedKeys
        trackedReads += other.trackedReads
        prefixes += other.prefixes
    }
}

/// How many keys a database has, and how many of them have a deadline.
package struct DatabaseCounts: Sendable {
    package var keys = 0
    package var deadlines = 0
    /// About the mean of these, in milliseconds since 1970.
    var meanDeadline = 0.0
    /// Hashes with field TTLs.
    package var timedHashes = 0

    package init() {}

    package init(_ keyspace: borrowing Keyspace, countsTimedHashes: Bool) {
        if countsTimedHashes { timedHashes = keyspace.estimateTimedHashCount() }
        keys = keyspace.shownKeyCount
        deadlines = keyspace.expiringKeyCount
        meanDeadline = keyspace.meanDeadline ?? 0
    }

    /// How long keys with a deadline still live, on average; 0 where there are none.
    package func meanMilliseconds(now: Int64) -> Int64 {
        deadlines > 0 ? Int64(max(0, (meanDeadline - Double(now)).rounded())) : 0
    }

    package mutating func add(_ other: Self) {
        keys += other.keys
        timedHashes += other.timedHashes
        if other.deadlines > 0 {
            let share = Double(other.deadlines) / Double(deadlines + other.deadlines)
            meanDeadline += (other.meanDeadline - meanDeadline) * share
        }
        deadlines += other.deadlines
    }
}

/// How far a follower of a shard that this node leads is behind.
package struct ReplicationLag: Sendable {
    package var shard: GroupID
    package var node: NodeID
    package var entryCount: UInt64

    package init(shard: GroupID, node: NodeID, entryCount: UInt64) {
        self.shard = shard
        self.node = node
        self.entryCount = entryCount
    }
}

/// Requests and bytes that wait in a loop.
package struct QueueLengths: Sendable {
    /// Proposed to shards, or about to be, and not applied.
    package var proposalByteCount = 0
    /// Replies that clients have not taken.
    package var outputByteCount = 0
    /// Clients whose next request waits.
    package var waitingClientCount = 0
    /// Requests to the disk that are not complete.
    package var diskRequestCount = 0

    package mutating func add(_ other: Self) {
        proposalByteCount += other.proposalByteCount
        outputByteCount += other.outputByteCount
        waitingClientCount += other.waitingClientCount
        diskRequestCount += other.diskRequestCount
    }
}
