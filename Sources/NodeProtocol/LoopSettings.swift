import Commands
import Consensus
import Journal
import Primitives
import Telemetry

/// The settings of a loop core. Every limit is in the unit that its name ends with.
package struct LoopSettings: Sendable {
    package var loopIndex = 0
    package var loopCount: Int
    /// Whether the shell moves connections to the loop that holds their data.
    package var hasLoopAffinity: Bool
    package var nodeID: NodeID
    /// `node.zone`; empty without one.
    package var zone: String
    package var durability: Durability
    package var raft: RaftSettings
    package var wal: WALSettings
    package var limits: NodeLimits
    package var growth: GrowthSettings
    /// How many file descriptors the process can have.
    package var descriptorCount = Int.max
    /// Nodes that found the cluster; 0 for a node of its own.
    package var initialMemberCount: Int
    /// The client address of a proxy, which is not in the metadata; `nil` on a node.
    package var proxyListener: Address?
    /// Empty on a node.
    package var lossyChannels = LossyChannels([])
    /// `nil` if the node has never had a peer.
    package var startDoubt: StartDoubt?
    /// Requests that are longer than two parts of this size reach the log in parts, and replies that are longer than one
    /// reach other nodes so.
    package var partByteCount = 128 << 10
    /// The longest reply, counted with the unsent output before it; a longer one is replaced by an error.
    package var replyByteCount = 1 << 30
    /// Past this many pending replies, a connection's requests wait.
    package var pendingReplyCount = 16_384
    /// The same for the bytes of requests that other loops have not answered.
    package var forwardedByteCount = 4 << 20
    /// Requests wait once a shard has this much proposed and not yet applied.
    package var proposalByteCount = 32 << 20
    /// The ``CommandReport/work`` of one round of a shard's ``WorkWindow``: about 20 ms.
    package var roundWork = 16 << 20
    /// Whether the memory for scripts is acquired at the start. Simulated loops wait for their first script.
    package var preparesScripts = false
    /// Snapshot chunk size: how much is written at a time, and how much is sent.
    package var snapshotChunkByteCount = 256 << 10
    /// About how much one turn adds to a snapshot; each key counts a little more than its bytes.
    package var snapshotSliceByteCount = 64 << 10
    /// How often the states of a shard's replicas are compared; 0 for never.
    package var stateCheckMilliseconds: Int
    /// How long a shard must be unused before it sleeps, if its replicas are near each other; `nil`: it never does.
    package var idleMilliseconds: Int?
    /// Whether clients may use `DEBUG`.
    package var allowsDebug: Bool
    /// How many commands one turn may apply, for all shards together, so that heartbeats are not delayed; 256
    /// bytes of an entry count as one command.
    package var applyBatchCommandCount = 8_000
    /// How much work requests may cause in one turn (``LoopServices/workInTurn``); then the others wait for
    /// the next turn.
    package var turnWorkByteCount = 4 << 20
    /// The ``CommandReport/work`` after which a request continues on a worker thread.
    package var inlineWork = ExecutionContext.standardInlineWork
    /// The work of the first slice of a large value that changes shards, and the most to which later ones double. The
    /// simulator begins low, so that values of any size take a few slices.
    package var loanSliceWork =
        ExecutionContext.standardInlineWork / 2...ExecutionContext.standardInlineWork / 2
    /// The memory that the process can have (``ScriptHeadroom``); `nil`: scripts get the least limit.
    package var processByteLimit: Int?
    /// For the simulator: a fixed allowance of scripts in bytes, instead of one by free memory.
    package var scriptAllowance: Int?
    /// Whether to note each applied entry, for the simulator's checkers.
    package var tracksHistory = false
    /// Whether simple requests skip the questions of routing. The simulator compares both ways.
    package var takesFastPath = true
    /// Whether the fast path uses ``FeatureVersion/compactRuns``. Its frames then differ from those of the general path.
    package var compactsRuns = true
    /// From how many forwarded requests, of how many clients, an event loop sends reads in batches; `nil`: never.
    package var batchingLoad: (requestsPerTick: Int, clientCount: Int)? = (200, 8)
    /// For the simulator, whose clients seldom pipeline only reads. Otherwise a single read is forwarded, because a batch gains nothing.
    package var batchesSingleReads = false
    /// For the simulator: the node applies nothing for this long, a quarter of the time, as if other shards had a backlog.
    package var applyPauseMilliseconds = 0
    /// What database 0 of standalone clients is until the cluster's metadata is known, which decides it.
    package var plainDatabaseZero: DatabaseID
    package var password: Explicit<[UInt8]?>
    /// Whether the user `default` goes by the settings, whatever the metadata has.
    package var unlocksDefaultUser: Bool
    /// Parameters for which the settings or defaults apply, whatever the metadata has.
    package var ignoredParameters: [String] = []
    /// Whether clients may use the commands that `rename-command` has disabled.
    package var ignoresDisabledCommands = false
    /// How long requests wait after the start for the metadata to catch up (``UserKnowledge``).
    package var userPatienceMilliseconds = 0
    /// Gives so many bytes that nobody can guess, for `ACL GENPASS` alone.
    package var drawSecret: (@Sendable (Int) -> [UInt8])?
    /// A clock that measures how long commands take, in nanoseconds; nothing else depends on it. `nil`: they
    /// are counted and not timed.
    package var stopwatch: (@Sendable () -> UInt64)?
    package var serverVersion = "0.6.0"
    package var serverCommit = "unknown"
    /// What `INFO` says of the process and its machine; `nil`: nothing.
    package var host: HostFacts?
    /// `nil`: `SAVE` only takes snapshots.
    package var rdbLocation: RDBLocation?
    /// How long a request waits for a leader to be known.
    package var parkMilliseconds = 1000
    /// The same on the standalone port, once the shard has had a leader.
    package var standaloneParkMilliseconds = shortestLeaderWaitMilliseconds
    /// How long a proposal's fate is followed before its client is told that it is unknown.
    package var unknownMilliseconds = shortestLeaderWaitMilliseconds
    /// The highest feature version that the node knows. The simulator has older releases.
    package var featureVersion = FeatureVersion.newest
    /// A bug planted to see the simulator find it; never set outside it.
    package var fault: NodeFault?

    package static let standardIdleMilliseconds = 2_000

    /// Derives one event loop's settings from the node's. The properties set here have no initial value, so that none is forgotten.
    package init(nodeID: NodeID, _ node: NodeSettings, loopCount: Int) {
        self.nodeID = nodeID
        self.loopCount = loopCount
        hasLoopAffinity = node.hasLoopAffinity && loopCount > 1
        zone = node.labels.zone
        durability = node.durability
        raft = RaftSettings(node)
        // Segments consist of 8-byte words.
        wal = WALSettings(
            segmentByteCount: node.segmentByteCount / 8 * 8, durability: durability)
        wal.isArchived = node.retentionMilliseconds > 0
        limits = node.limits
        // The loops share it equally.
        limits.snapshotTransferByteCount /= loopCount
        growth = node.cluster.growth
        initialMemberCount = node.cluster.seeds.count
        plainDatabaseZero = node.cluster.plainDatabaseZero
        stateCheckMilliseconds = node.stateCheckMilliseconds
        // The archive's recovery window advances with the heartbeats.
        idleMilliseconds = wal.isArchived ? nil : Self.standardIdleMilliseconds
        allowsDebug = node.allowsDebug
        password = node.passwordBytes
        unlocksDefaultUser = node.unlocksDefaultUser
        scaleLeaderWaits(electionMilliseconds: node.electionMilliseconds)
    }

    /// The defaults without state checks and sleep, for an event loop outside a running node.
    package init(nodeID: NodeID, wal: WALSettings) {
        self.init(nodeID: nodeID, .standard, loopCount: 1)
        self.wal = wal
        stateCheckMilliseconds = 0
        idleMilliseconds = nil
    }

    /// Lets requests outlast an election with one split vote: each round takes up to two timeouts.
    package mutating func scaleLeaderWaits(electionMilliseconds: Int) {
        unknownMilliseconds = max(shortestLeaderWaitMilliseconds, 5 * electionMilliseconds)
        standaloneParkMilliseconds = unknownMilliseconds
    }
}

private let shortestLeaderWaitMilliseconds = 5000

/// How often replicas repeat a notice about their memory while it holds.
package let noticeMilliseconds = 50
