import Commands
import Consensus
import Keyspace
import Primitives

/// A loop's part of what `INFO` says of the node.
package struct LoopReport: Sendable {
    var statistics = LoopStatistics()
    var errorCount = 0
    var commandsPerSecond = 0
    var inputBytesPerSecond = 0
    var outputBytesPerSecond = 0
    var clientCount = 0
    var tlsClientCount = 0
    /// See ``CommandExecutor/denialCounts``.
    var denialCounts = AccessLog.Reason.allCases.map { _ in 0 }
    /// The limit of the whole node; every loop reports the same.
    var clientLimit = 0
    var blockedClientCount = 0
    var listeners = ListenerCounts()
    var clientByteCount = 0
    var largestInputByteCount = 0
    var largestOutputByteCount = 0
    var hostedGroupCount = 0
    var ledGroupCount = 0
    /// Replicas that don't apply their log any further.
    var haltedGroupCount = 0
    var isLoading = false
    /// The keys of the shards that this node leads: of the sharded keyspace, and of the databases 0 to 15.
    var sharded = DatabaseCounts()
    var numberedDatabases = [DatabaseCounts](
        repeating: DatabaseCounts(), count: DatabaseID.wholeCount)
    /// For ``InfoWish/countsAllShards``.
    var keyspace = KeyspaceCounts()
    /// Of all replicas.
    var keyspaceByteCount = 0
    /// The same, and what they take in tables: what ``memoryLimit`` is for.
    var memoryByteCount = 0
    /// See ``LoopAdministration/peakByteCount``.
    var peakByteCount = 0
    /// Of all replicas: their keys, their scripts, and the entries that their logs hold in memory.
    var (replicaKeyCount, scriptByteCount, entryByteCount) = (0, 0, 0)
    /// Of the whole node, see ``MemoryWatch/limit``; every loop reports the same.
    var memoryLimit = 0
    /// See ``MemoryUse/obtainableByteCount``.
    var obtainableByteCount = 0
    /// What of ``memoryByteCount`` was removed and is still to be freed, and how many values and tables that is.
    var garbageByteCount = 0
    var garbageCount = 0
    /// What each database takes, by its raw value.
    var databaseByteCounts = [Int](repeating: 0, count: DatabaseID.all.count)
    /// Of the replica that has most.
    var (scriptCount, functionCount, libraryCount) = (0, 0, 0)
    var segmentCount = 0
    /// What is wrong with the disk; of several loops, the worst.
    var hindrance = Hindrance.none
    /// Snapshots that are being taken.
    var takingSnapshotCount = 0
    var saves = Saves.Status(lastSecond: 0)
    /// Whether the disk had no space for the last snapshot.
    var isSnapshotRefused = false
    /// How much of the disk is reserved for snapshots, and how much should be.
    var reservedByteCount = 0
    var wantedReserveByteCount = 0
    /// Snapshots on their way to followers.
    var outgoingSnapshotCount = 0
    /// Error replies, by their first words.
    var errors = SortedMap<String, Int>()
    /// Only where they are asked for.
    var calls: CommandCalls?
    var commitLatency = LatencyHistogram()
    var diskLatency = LatencyHistogram()
    var queues = QueueLengths()
    var lags: [ReplicationLag] = []
    /// Writes of the shards that the node leads since their last snapshots.
    var changeCount = 0
    /// Of the process.
    var usage: ProcessUsage?

    mutating func add(_ caught: CaughtErrors) {
        for (code, count) in caught.counts {
            errors[code, default: 0] += count
            errorCount += count
        }
    }

    mutating func noteScripts(_ scripts: Int, _ functions: Int, _ libraries: Int) {
        scriptCount = max(scriptCount, scripts)
        functionCount = max(functionCount, functions)
        libraryCount = max(libraryCount, libraries)
    }

    mutating func add(_ other: Self) {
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
        statistics.stateChecks += other.statistics.stateChecks
        statistics.stateDifferences += other.statistics.stateDifferences
        isLoading = isLoading || other.isLoading
        sharded.add(other.sharded)
        for number in numberedDatabases.indices {
            numberedDatabases[number].add(other.numberedDatabases[number])
        }
        statistics.forwards += other.statistics.forwards
        statistics.forwardRefusals += other.statistics.forwardRefusals
        statistics.recoveredReplies += other.statistics.recoveredReplies
        keyspaceByteCount += other.keyspaceByteCount
        memoryByteCount += other.memoryByteCount
        replicaKeyCount += other.replicaKeyCount
        scriptByteCount += other.scriptByteCount
        entryByteCount += other.entryByteCount
        obtainableByteCount = max(obtainableByteCount, other.obtainableByteCount)
        memoryLimit = max(memoryLimit, other.memoryLimit)
        garbageByteCount += other.garbageByteCount
        garbageCount += other.garbageCount
        databaseByteCounts = zip(databaseByteCounts, other.databaseByteCounts).map(+)
        noteScripts(other.scriptCount, other.functionCount, other.libraryCount)
        segmentCount += other.segmentCount
        if other.hindrance.rawValue > hindrance.rawValue { hindrance = other.hindrance }
        statistics.fullDisks += other.statistics.fullDisks
        statistics.hungDisks += other.statistics.hungDisks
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
        statistics.evictedKeys += other.statistics.evictedKeys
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
        isSnapshotRefused = isSnapshotRefused || other.isSnapshotRefused
        usage = usage ?? other.usage
    }
}

/// What clients listen to. What clients of several loops do is counted for each loop.
struct ListenerCounts: Sendable {
    var (subscribers, channels, patterns, shardChannels) = (0, 0, 0, 0)
    var (trackedClients, trackedKeys, trackedReads, prefixes) = (0, 0, 0, 0)

    init() {}

    init(_ all: borrowing Subscribers) {
        for index in all.clients.indices where all.isSubscribed(index) { subscribers += 1 }
        channels = all.topics[.channel].count
        patterns = all.topics[.pattern].count
        shardChannels = all.topics[.shardChannel].count
        trackedClients = all.trackedKeys.clients.count
        trackedKeys = all.trackedKeys.keyCount
        trackedReads = all.trackedKeys.readerCount
        prefixes = all.topics[.prefix].count
    }

    mutating func add(_ other: Self) {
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
struct DatabaseCounts: Sendable {
    var keys = 0
    var deadlines = 0
    /// About the mean of these, in milliseconds since 1970.
    var meanDeadline = 0.0

    init() {}

    init(_ keyspace: borrowing Keyspace) {
        keys = keyspace.shownKeyCount
        deadlines = keyspace.deadlineCount
        meanDeadline = keyspace.meanDeadline ?? 0
    }

    /// How long keys with a deadline still live, on average; 0 where there are none.
    func meanMilliseconds(now: Int64) -> Int64 {
        deadlines > 0 ? Int64(max(0, (meanDeadline - Double(now)).rounded())) : 0
    }

    mutating func add(_ other: Self) {
        keys += other.keys
        if other.deadlines > 0 {
            let share = Double(other.deadlines) / Double(deadlines + other.deadlines)
            meanDeadline += (other.meanDeadline - meanDeadline) * share
        }
        deadlines += other.deadlines
    }
}
