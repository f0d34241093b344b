package import Consensus
package import Journal
package import Primitives
import Topology

/// The settings of a loop core. Every limit is in the unit that its name ends with.
package struct LoopSettings: Sendable {
    package var loopIndex = 0
    package var loopCount = 1
    package var nodeID: NodeID
    package var durability = Durability.sync
    package var raft = RaftSettings()
    package var journal: JournalSettings
    package var limits = NodeLimits()
    package var growth = GrowthSettings()
    /// How many file descriptors the process can have.
    package var descriptorCount = Int.max
    /// Nodes that found the cluster; 0 for a node of its own.
    package var founderCount = 0
    /// The client address of a proxy, which is not in the metadata; `nil` on a node.
    package var proxyListener: Address?
    /// Empty on a node.
    package var lossyChannels = LossyChannels([])
    /// Whether the process started on a copy of its data directory.
    package var isDataCopied = false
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
    /// Whether the memory for scripts is acquired at the start. Simulated loops wait for their first script.
    package var preparesScripts = false
    /// Snapshot chunk size: how much is written at a time, and how much is sent.
    package var snapshotChunkByteCount = 256 << 10
    /// About how much one turn adds to a snapshot; each key counts a little more than its bytes.
    package var snapshotSliceByteCount = 64 << 10
    /// How often the states of a shard's replicas are compared; 0 for never.
    package var stateCheckMilliseconds = 0
    /// Whether clients may use `DEBUG`.
    package var allowsDebug = false
    /// How many commands one turn may apply, for all shards together, so that heartbeats are not delayed; 256
    /// bytes of an entry count as one command.
    package var applyBatchCommandCount = 8_000
    /// How much work requests may cause in one turn (``LoopServices/workInTurn``); then the others wait for
    /// the next turn.
    package var turnWorkByteCount = 4 << 20
    /// The ``CommandReport/work`` after which a request continues on a worker thread: about 10 ms.
    package var inlineWork = 8 << 20
    /// The memory that the process can have (``ScriptHeadroom``); `nil`: scripts get the least limit.
    package var processByteLimit: Int?
    /// Whether to note each applied entry, for the simulator's checkers.
    package var tracksHistory = false
    /// Whether simple requests skip the questions of routing. The simulator compares both ways.
    package var takesShortWay = true
    /// What database 0 of standalone clients is until the cluster's directory is known, which decides it.
    package var plainDatabaseZero = DatabaseID.whole(0)
    package var password: [UInt8]?
    /// Whether the user `default` goes by the settings, whatever the directory has.
    package var unlocksDefaultUser = false
    /// How long requests wait after the start for the directory to catch up (``UserKnowledge``).
    package var userPatienceMilliseconds = 0
    /// Gives so many bytes that nobody can guess, for `ACL GENPASS` alone.
    package var drawSecret: (@Sendable (Int) -> [UInt8])?
    /// A clock that measures how long commands take, in nanoseconds; nothing else depends on it. `nil`: they
    /// are counted and not timed.
    package var stopwatch: (@Sendable () -> UInt64)?
    package var serverVersion = "0.3.0"
    package var serverCommit = "unknown"
    /// What `INFO` says of the process and its machine; `nil`: nothing.
    package var host: HostFacts?
    /// How long a request waits for a leader to be known.
    package var parkMilliseconds = 1000
    /// The same on the standalone port, once the shard has had a leader.
    package var standaloneParkMilliseconds = shortestLeaderWaitMilliseconds
    /// How long a proposal's fate is followed before its client is told that it is unknown.
    package var unknownMilliseconds = shortestLeaderWaitMilliseconds
    /// The highest apply level that the node knows. The simulator has older releases.
    package var applyLevel = ApplyLevel.newest
    /// A bug planted to see the simulator find it; never set outside it.
    package var fault: NodeFault?

    package init(nodeID: NodeID, journal: JournalSettings) {
        self.nodeID = nodeID
        self.journal = journal
    }

    /// Lets requests outlast an election with one split vote: each round takes up to two timeouts.
    package mutating func scaleLeaderWaits(electionMilliseconds: Int) {
        unknownMilliseconds = max(shortestLeaderWaitMilliseconds, 5 * electionMilliseconds)
        standaloneParkMilliseconds = unknownMilliseconds
    }
}

private let shortestLeaderWaitMilliseconds = 5000

/// Bugs of the loop core that the simulator must be able to find.
package enum NodeFault: String, CaseIterable, Sendable {
    /// A node is let in though its data folder is an old copy.
    case oldCopyAdmitted
    /// "Not done" is answered for an entry whose fate is open.
    case notDoneForCommitted
    /// A read is served at once though its connection's own write is not applied yet.
    case readBeforeOwnWrite
    /// Equal writes are run as one though others wait for their keys.
    case runWakesNobody
    /// Expiry is judged by the leader's present clock.
    case expiryByPresentClock
    /// A snapshot leaves out the shard clock.
    case snapshotWithoutClock
    /// A snapshot leaves out what has come of a long request.
    case snapshotMissesParts
    /// A snapshot leaves out a key that changes before the walk has come to it.
    case snapshotMissesChangedKey
    /// A leader takes the leaving replica out before the coming one is in.
    case replacementRemovesFirst
    /// A replica that was given up is hosted again, empty.
    case retiredReplicaVotes
    /// A replica that differs from a majority of its group is still used.
    case differingReplicaStays
    /// A forwarded write whose fate is unknown is sent again.
    case unknownForwardSentAgain
    /// Answers to a node without a link are lost, and a forwarded read is sent again though a later write of
    /// its connection is done.
    case lostReadSentAgain
    /// `EXEC` compares its watched keys when it is proposed, and not when it is applied.
    case watchedKeysComparedEarly
    /// Whether a transaction has run under its `ONCE` is looked up when it is proposed, and not when it is applied.
    case onceLookedUpEarly
    /// A replica that may have lost what it promised votes as if it had not.
    case periodicWithoutAmnesia
    /// Requests that wait to be served stay when the leader changes, though their clients ask again.
    case waitersOutliveTerm
    /// Of the reads that wait for a key only the first is served when it changes.
    case oneWaitingReadServed
    /// When the time of a waiting request is over, the leader alone forgets it.
    case waitEndsUnlogged
    /// What `RATE.LIMIT` allows is answered at once, and taken of no limit.
    case rateTakenUnlogged
    /// `DEL` of a missing key is answered without a look at whether somebody computes its value.
    case leaseOutlivesDelete
    /// The delay of a stream's entry is a second shorter.
    case delayCutShort
    /// Who asks for a lock gets it though others wait for it.
    case lockWaitersPassed
    /// An entry that is given back to its work queue comes again at once.
    case returnWithoutWait
    /// `PERKEY` of a work queue lets one entry more through.
    case oneMoreOfKey
    /// Who reads all partitions of a sharded stream doesn't keep them from giving lower IDs later.
    case partitionsNotRaised
    /// `RATE` of a work queue lets one entry more through.
    case oneMoreInPeriod
    /// `STREAM.EVERY` with a period of 0 stops nothing.
    case stoppedComesAgain
    /// An element that a waiting pop is given stays where it is.
    case servedElementStays
    /// An element that a waiting `BLMOVE` takes never reaches the other list.
    case movedElementLost
    /// `SMOVE` leaves the member in its source too.
    case movedMemberStays
    /// A member of a sorted set keeps its score when it is given a lower one.
    case lowerScoreIgnored
    /// A script's tables lie elsewhere on each replica, and `pairs` goes by their addresses.
    case scriptOrderByAddress
    /// How much a script may do depends on the replica's clock.
    case scriptLimitByClock
    /// The cluster's apply level rises though some nodes don't know the next one.
    case levelRaisedEarly
    /// The same, and a replica leaves out entries of a level that it doesn't know.
    case laterEntriesSkipped
    /// Shards without a leader wait for nodes that an operator has given up.
    case lostNodesAwaited
    /// Messages of Raft take the link alone, however long it is silent.
    case noRaftDatagrams
    /// Subscribers stay connected when the home of their channel is lost.
    case silentGap
    /// Each channel is ordered by its hash slot.
    case channelsWithoutHub
    /// A new leader sends its first messages twice to the loops that come from the last one.
    case messagesReplayedTwice
    /// Tracked clients are told nothing when a shard has another leader.
    case trackedKeysSurviveLeader
    /// The keyspace event `del` is not told.
    case eventLeftOut
    /// Locks, rate limits, leases and streams are evicted like other keys.
    case protectedKeyEvicted
    /// A key is evicted though it was written after it was chosen.
    case rewrittenKeyEvicted
    /// Leaders go by the memory of their own nodes alone.
    case followerMemoryIgnored
    /// Followers keep the keys that their leader evicts.
    case evictedByLeaderAlone
    /// A move is taken back by another move, so that the node of the old replica drops it for a new one.
    case liveVoterRetired
    /// The planner doesn't count the copies that are on their way.
    case plannerForgetsMoves
    /// The planner places copies as if no node had a zone.
    case zoneIgnored
    /// A founded shard's log is applied to the slots that the directory gives it today.
    case childFromDirectory
    /// A shard takes a snapshot, and drops its log, before its child has a snapshot.
    case parentSnapshotEarly

    /// Subscribers hear a child from when their node comes to it, and not from its first term.
    case childHeardLate
    /// Requests go on waiting in a shard whose child has their keys.
    case waitersStayWithParent
    /// The wait of a closed connection ends with the next tick, behind later writes.
    case closedWaiterServed
    /// Writes are not held for a cancelled blocking request that isn't applied yet.
    case unappliedWaiterServed
    /// The blocked clients of a silent node keep their waits.
    case hungNodeServed
    /// The worker executes a suspended script's last command again.
    case resumedScriptRepeatsCall
    /// An aborted script keeps its writes.
    case abortedScriptKeepsWrites
    /// A write that a worker has finished serves no blocked client.
    case workerWakesNobody
    /// An attempt takes the term of its first request.
    case attemptNotPinned
    /// Requests of an attempt are still executed after its settlement has begun.
    case attemptNotFenced
    /// A verdict is given from the applied state, whatever the log still holds.
    case settledEarly
    /// A missing receipt always means that the request had no effect.
    case receiptFloorIgnored
    /// Reads before a write are not logged.
    case noShadowReads
    /// Replies to writes without an entry are not logged before the next write.
    case noLiteralReceipts
    /// A write is answered without an entry although its connection's shadow read is not applied yet.
    case dryRunPassesShadow
    /// A blocked request that is served leaves no receipt.
    case servedWithoutReceipt
    /// A blocked request stays in the queue when its link breaks and its attempt is settled.
    case waiterOutlivesSettle
}
