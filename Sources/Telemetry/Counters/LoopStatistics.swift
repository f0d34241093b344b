import Primitives

/// What a loop has counted since it started.
package struct LoopStatistics: Equatable, Sendable {
    package var connections = 0
    /// Connections of clients that were refused because there were too many.
    package var refusedConnections = 0
    /// Connections that have ended because of TLS, or because they had none.
    package var tlsFailures = 0
    /// Requests of clients, without those that still wait or were refused before they began.
    package var commands = 0
    package var inputByteCount = 0
    package var outputByteCount = 0
    package var redirections = 0
    package var parked = 0
    /// Clients closed because they took none of their output, though there was much of it.
    package var stalledClients = 0
    /// Clients closed because all clients' buffers together exceeded `maxmemory-clients`.
    package var evictedClients = 0
    /// Clients that left before their reply during an overload, and whose waiting requests were dropped.
    package var abandonedClients = 0
    /// Clients that have moved here from another event loop.
    package var clientMigrations = 0
    /// Frames of peers and proxies that another event loop received for this one.
    package var relayedFrames = 0
    package var refusals = 0
    /// Requests of clients that were answered `-UNCERTAIN`.
    package var unknownOutcomes = 0
    /// Requests of standalone clients that were sent to the leaders of their shards, and requests that were
    /// refused and had to be sent again.
    package var forwards = 0
    package var forwardRefusals = 0
    /// Reads served as a follower, and requests for their read indexes.
    package var followerReads = 0
    package var readIndexRequests = 0
    /// Those of ``followerReads`` that did not wait for the leader, because their clients allow staleness.
    package var staleReads = 0
    /// Those of ``forwards`` that followers have answered.
    package var delegatedReads = 0
    package var pooledReads = 0
    /// Replies that were lost with a leader or a link, and delivered from receipts.
    package var recoveredReplies = 0
    /// Attempts (see ``ForwardFrame``) of other loops and nodes that were refused here.
    package var flowRefusals = 0
    package var dryRuns = 0
    package var leaseReads = 0
    package var roundReads = 0
    package var boundReads = 0
    package var tickReads = 0
    /// Messages and events that homes have sent to this loop.
    package var receivedMessages = 0
    /// Subscribers that were disconnected because they may have missed a message.
    package var gapDisconnections = 0
    /// Keys that reads looked up: found, and not found.
    package var keyspaceHits = 0
    package var keyspaceMisses = 0
    /// The hash fields among ``expiredKeys``.
    package var expiredFields = 0
    /// Keys that expired in shards that this node led at that time.
    package var expiredKeys = 0
    /// The same for keys that were evicted, and what they took.
    package var evictedKeys = 0
    package var evictedByteCount = 0
    /// How often a connection had to wait for memory.
    package var memoryWaits = 0
    /// How often a request that had to wait was tried again, and how often a `WAIT` was checked.
    package var resumptions = 0
    package var waitChecks = 0
    /// Scripts of this leader's clients that a limit or `SCRIPT KILL` has stopped.
    package var abortedScripts = 0
    /// Replicas that a worker thread had at the last tick.
    package var busyShards = 0
    package var entriesApplied = 0
    package var commandsApplied = 0
    package var snapshotsTaken = 0
    package var snapshotsInstalled = 0
    /// Replicas that a split has made here.
    package var splits = 0
    /// Files of snapshots that were found corrupt when they were to be sent.
    package var corruptSnapshots = 0
    /// Entries read from the WAL for followers, and reads that met a corrupt segment.
    package var entriesReadBack = 0
    package var corruptLogReads = 0
    package var outdatedLogReads = 0
    package var truncations = 0
    package var elections = 0
    package var leadershipsLost = 0
    package var proposalsLost = 0
    /// How often the disk became full, and hung.
    package var fullDisks = 0
    package var hungDisks = 0
    /// Writes of the WAL that began while another was in flight.
    package var overlappingWrites = 0
    /// How often a peer's silence woke sleeping shards.
    package var missedHeartbeats = 0
    /// Writes, and reads that need an entry, refused because there was no room on the disk.
    package var diskRefusals = 0
    /// Writes refused because a node with the shard has too little memory left.
    package var memoryRefusals = 0
    /// Leaderships offered to others because of the disk.
    package var handovers = 0
    /// Comparisons of states in which a majority agreed with this node's, and replicas found to differ.
    package var stateChecks = 0
    package var stateDifferences = 0
    /// The loop's longest turn in microseconds, and the most processor time that one took.
    package var longestTurn = 0
    package var longestProcessorTurn = 0
    /// Turns over ``longTurnMicroseconds``.
    package var longTurns = 0
    package var longProcessorTurns = 0

    package static let longTurnMicroseconds = 5000

    /// Requests answered with an error because of the cluster, and not because of what they ask for.
    var failures: Int { refusals + diskRefusals + memoryRefusals + unknownOutcomes }

    package init() {}

    /// These counts, with those that `CONFIG RESETSTAT` sets to 0 counted from `baseline` on.
    package func since(_ baseline: Self) -> Self {
        var rest = self
        rest.connections -= baseline.connections
        rest.refusedConnections -= baseline.refusedConnections
        rest.commands -= baseline.commands
        rest.inputByteCount -= baseline.inputByteCount
        rest.outputByteCount -= baseline.outputByteCount
        rest.redirections -= baseline.redirections
        rest.forwards -= baseline.forwards
        rest.followerReads -= baseline.followerReads
        rest.staleReads -= baseline.staleReads
        rest.delegatedReads -= baseline.delegatedReads
        rest.pooledReads -= baseline.pooledReads
        rest.readIndexRequests -= baseline.readIndexRequests
        rest.forwardRefusals -= baseline.forwardRefusals
        rest.recoveredReplies -= baseline.recoveredReplies
        rest.unknownOutcomes -= baseline.unknownOutcomes
        rest.stalledClients -= baseline.stalledClients
        rest.evictedClients -= baseline.evictedClients
        rest.abandonedClients -= baseline.abandonedClients
        rest.clientMigrations -= baseline.clientMigrations
        rest.relayedFrames -= baseline.relayedFrames
        rest.keyspaceHits -= baseline.keyspaceHits
        rest.keyspaceMisses -= baseline.keyspaceMisses
        rest.receivedMessages -= baseline.receivedMessages
        rest.gapDisconnections -= baseline.gapDisconnections
        rest.expiredKeys -= baseline.expiredKeys
        rest.expiredFields -= baseline.expiredFields
        rest.evictedKeys -= baseline.evictedKeys
        return rest
    }
}

/// How much a loop does in a second, measured over about the last one.
package struct ServiceRates: Sendable {
    private var measuredAt = Instant.zero
    /// The counts at that time.
    private var last = LoopStatistics()
    package private(set) var commandsPerSecond = 0
    /// Rounded up, so that none is lost.
    package private(set) var failuresPerSecond = 0
    package private(set) var inputBytesPerSecond = 0
    package private(set) var outputBytesPerSecond = 0
    package private(set) var hitsPerSecond = 0
    package private(set) var missesPerSecond = 0
    package private(set) var evictionsPerSecond = 0

    package init() {}

    /// - Returns: Whether a second was over, and has been measured.
    package mutating func measure(_ statistics: LoopStatistics, now: Instant) -> Bool {
        let elapsed = now.milliseconds(since: measuredAt)
        guard elapsed >= 1000 else { return false }
        let isFirst = measuredAt == .zero
        func rate(_ present: Int, _ past: Int) -> Int {
            isFirst ? 0 : (present - past) * 1000 / elapsed
        }
        commandsPerSecond = rate(statistics.commands, last.commands)
        let newFailures = statistics.failures - last.failures
        failuresPerSecond = isFirst ? 0 : (newFailures * 1000 + elapsed - 1) / elapsed
        inputBytesPerSecond = rate(statistics.inputByteCount, last.inputByteCount)
        outputBytesPerSecond = rate(statistics.outputByteCount, last.outputByteCount)
        hitsPerSecond = rate(statistics.keyspaceHits, last.keyspaceHits)
        missesPerSecond = rate(statistics.keyspaceMisses, last.keyspaceMisses)
        evictionsPerSecond = rate(statistics.evictedKeys, last.evictedKeys)
        measuredAt = now
        last = statistics
        return true
    }
}
