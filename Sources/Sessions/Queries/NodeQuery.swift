import Commands
import Primitives
import Telemetry

/// What a client asks of all loops of the node. Each loop answers for itself and for the shards that it leads.
package enum NodeQuery: Sendable {
    /// Count their keys.
    case keyCount
    /// Remove every key.
    case flush
    /// Snapshot every replica; `second` becomes the reply to `LASTSAVE`.
    case save(second: Int64)
    case backgroundSave(second: Int64, isQueued: Bool)
    /// The same for `BGREWRITEAOF`.
    case compaction(second: Int64, isQueued: Bool)
    /// Write the node's RDB file instead. The result counts the saves that a `BGSAVE` is queued behind.
    case saveRDB(RDBSaveMode)
    case lastSave
    case shutdown(ShutdownStep)
    /// Wait for followers to have what the connection wrote.
    case replicas(WaitOptions)
    /// `WAITAOF` or a polling `WAIT`, which only the client's loop handles (``FsyncWaits``).
    case fsyncs(FsyncOptions)
    /// For a peer: the state of each replica's log, and its key counts.
    case logSyncs
    case keyspace
    /// For a peer, from the home shard's leader.
    case loans
    /// For a peer: what this node has recorded as it executed commands.
    case executionCounts(withCalls: Bool)
    case counterSamples(withCalls: Bool)
    case scriptDenials
    case resetScriptDenials
    /// For a proxy: the figures of `INFO memory`.
    case nodeMemory
    /// What `INFO` tells.
    case report(InfoOptions)
    /// The same figures, for `MEMORY STATS` and `MEMORY DOCTOR`.
    case memoryStatistics
    case memoryFindings
    /// Set the counts of `INFO` to 0.
    case resetStatistics
    case clientList(ClientFilter)
    /// The old form names one address, and answers whether there was such a client.
    case killClients(ClientFilter, isOldForm: Bool)
    case unblock(id: UInt64, isError: Bool)
    case pause(PauseKind, until: Instant)
    case unpause
    case clusterPause(PauseNotice)
    /// Adopt the policy. The result counts the processes that have not.
    case tlsPolicy(TLSPolicy)
    case slowLog(count: Int, isClusterWide: Bool)
    case slowLogCount
    case resetSlowLog
    case accessLog(count: Int, at: Instant)
    case resetAccessLog
    /// The same for the logs of all nodes and proxies.
    case clusterAccessLog(count: Int, at: Instant)
    case resetClusterAccessLog
    case latency(LatencyQuestion)
    case resetLatency([String])
    /// The latency histograms of these commands; without any names, of all.
    case histograms([String], isClusterWide: Bool)
    case keyCountInSlot(SlotID)
    case keysInSlot(SlotID, count: Int)
    /// `PUBSUB` on the cluster listener.
    case census(Census)
    /// Find the client that `CLIENT TRACKING` redirects to.
    case redirect(TrackingOptions)
    /// For a peer: find that client, and send it invalidations.
    case invalidate(RedirectNotice)
    /// Show all requests to a loop, which has a monitor.
    case monitor(loop: Int)
    /// For a peer with a monitor: the commands since its last poll.
    case monitorLines(poller: UInt64)
    /// For a node that observes key prefixes: the samples since its last poll.
    case keySamples(observer: UInt64, isLast: Bool)
    /// For a node whose console is open.
    case inventory(InventoryQuery)

    /// Whether its client counts as blocked.
    package var isWait: Bool {
        switch self {
        case .replicas, .fsyncs: true
        default: false
        }
    }

    /// Whether it reads or resets the counters that this process has collected from other nodes.
    package var usesPeerCounters: Bool {
        switch self {
        case .report(let options): options.isStandaloneClient && options.takesExecutionCounts
        case .histograms(_, let isClusterWide): isClusterWide
        case .resetStatistics: true
        default: false
        }
    }

    package var isClusterPause: Bool { if case .clusterPause = self { true } else { false } }

    /// Whether clients of a cluster ask each primary, and take the answers for parts of a whole.
    package var isOfEachPrimary: Bool {
        switch self {
        case .keyCount, .flush, .census: true
        default: false
        }
    }
}

/// One loop's answer to a query, or that of several loops together.
package enum QueryResult: Sendable {
    case done
    /// To be added up.
    case count(Int)
    /// The smallest answer of all loops counts.
    case least(Int64)
    case report(LoopReport)
    case keyspace(KeyspaceCounts)
    case logSyncs([LogSync])
    case loans([LoanProgress])
    case clients([ClientLine])
    case slowEntries(SlowLogExcerpt)
    case denials(AccessLog)
    case latency(LatencyMonitor)
    case names([String])
    case executionCounts(ExecutionCounts)
    case counterSamples([CounterSample])
    case nodeMemory(NodeMemory)
    /// Records in the wire format, for a peer.
    case encoded([UInt8])
    case keys([[UInt8]])
    case subscriptions([Census.Count])
    case client(NodeConnection)
    case pause(PauseReport)
    /// The slots of the flushed shards that had parts of sharded streams.
    case flushedStreams([ClosedRange<UInt16>])

    /// Adds another loop's answer to the same query.
    package mutating func add(_ other: Self) {
        switch (self, other) {
        case (.done, _): self = other
        case (_, .done): break
        case (.client, .count): break
        case (.count, .client): self = other
        case (.count(let left), .count(let right)): self = .count(left + right)
        case (.least(let left), .least(let right)): self = .least(min(left, right))
        case (.report(var sum), .report(let part)):
            sum.add(part)
            self = .report(sum)
        case (.report(var sum), .keyspace(let part)), (.keyspace(let part), .report(var sum)):
            sum.keyspace.add(part)
            self = .report(sum)
        case (.keyspace(var sum), .keyspace(let part)):
            sum.add(part)
            self = .keyspace(sum)
        case (.pause(var sum), .pause(let part)):
            sum.add(part)
            self = .pause(sum)
        case (.logSyncs(let left), .logSyncs(let right)): self = .logSyncs(left + right)
        case (.loans(let left), .loans(let right)): self = .loans(left + right)
        case (.flushedStreams(let left), .flushedStreams(let right)):
            self = .flushedStreams(left + right)
        case (.clients(let left), .clients(let right)): self = .clients(left + right)
        case (.slowEntries(var sum), .slowEntries(let part)):
            sum.add(part)
            self = .slowEntries(sum)
        case (.denials(var sum), .denials(let part)):
            sum.add(part)
            self = .denials(sum)
        case (.latency(var sum), .latency(let part)):
            sum.add(part)
            self = .latency(sum)
        case (.names(let left), .names(let right)):
            self = .names(left + right.filter { !left.contains($0) })
        case (.report(var sum), .executionCounts(let part)):
            part.add(to: &sum)
            self = .report(sum)
        case (.counterSamples(let left), .counterSamples(let right)):
            self = .counterSamples(left + right)
        case (.report(var sum), .nodeMemory(let part)):
            sum.fullestNode = part.fuller(sum.fullestNode)
            self = .report(sum)
        case (.encoded(let left), .encoded(let right)): self = .encoded(left + right)
        case (.keys(let left), .keys(let right)): self = .keys(left + right)
        case (.subscriptions(let left), .subscriptions(let right)):
            self = .subscriptions(left + right)
        default: preconditionFailure("answers to one query: \(self) and \(other)")
        }
    }
}

/// What is asked of the samples of all loops.
package enum LatencyQuestion: Sendable {
    case latest
    case history(String)
    case graph(String, seconds: Int64)
    case doctor(seconds: Int64)
}

/// What `WAIT` asks for.
package struct WaitOptions: Sendable {
    /// The connection whose writes are meant.
    package var connection: NodeConnection
    /// The shards to which it has written through other loops of the node.
    package var groups: [GroupID] = []
    /// How many followers.
    package var count: Int64
    /// For how long to wait; 0: for as long as it takes.
    package var milliseconds: Int64
    /// How many followers can be confirmed at most: of shards that are led elsewhere it is only known that a
    /// majority has the writes.
    package var limit = Int64.max

    package init(
        connection: NodeConnection, groups: [GroupID] = [], count: Int64, milliseconds: Int64,
        limit: Int64 = Int64.max
    ) {
        self.connection = connection
        self.groups = groups
        self.count = count
        self.milliseconds = milliseconds
        self.limit = limit
    }
}

extension QueryResult {
    /// Half of what a link carries in one frame: the lines of about 200,000 clients.
    package static let byteLimit = 64 << 20
}
