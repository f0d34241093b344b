package import Consensus
package import Journal
package import NodeProtocol

/// A bug that a run plants in every node, to show that the same faults and workloads find it.
package enum PlantedBug: String, CaseIterable, Sendable {
    case acknowledgeBeforeSync = "acknowledge-before-sync"
    case leaderCountsUnsyncedLog = "leader-counts-unsynced-log"
    case voteNotPersisted = "vote-not-persisted"
    case voteLostOnRecycle = "vote-lost-on-recycle"
    case leaseKeptAfterTransfer = "lease-kept-after-transfer"
    case commitOlderTermByCounting = "commit-older-term-by-counting"
    case notDoneForCommitted = "not-done-for-committed"
    case readBeforeOwnWrite = "read-before-own-write"
    case runWakesNobody = "run-wakes-nobody"
    case expiryByPresentClock = "expiry-by-present-clock"
    case snapshotWithoutClock = "snapshot-without-clock"
    case snapshotMissesChangedKey = "snapshot-misses-changed-key"
    case snapshotMissesParts = "snapshot-misses-parts"
    case jointCountsOneMajority = "joint-counts-one-majority"
    case periodicWithoutAmnesia = "periodic-without-amnesia"
    case replacementRemovesFirst = "replacement-removes-first"
    case retiredReplicaVotes = "wiped-node-votes"
    case differingReplicaStays = "differing-replica-stays"
    case rottenTakenForTorn = "rotten-taken-for-torn"
    case checkpointForgetsTruncation = "checkpoint-forgets-truncation"
    case unknownForwardSentAgain = "unknown-forward-sent-again"
    case lostReadSentAgain = "lost-read-sent-again"
    case watchedKeysComparedEarly = "watched-keys-compared-early"
    case onceLookedUpEarly = "once-looked-up-early"
    case waitersOutliveTerm = "waiters-outlive-term"
    case oneWaitingReadServed = "one-waiting-read-served"
    case waitEndsUnlogged = "wait-ends-unlogged"
    case rateTakenUnlogged = "rate-taken-unlogged"
    case leaseOutlivesDelete = "lease-outlives-delete"
    case delayCutShort = "delay-cut-short"
    case lockWaitersPassed = "lock-waiters-passed"
    case returnWithoutWait = "return-without-wait"
    case oneMoreOfKey = "one-more-of-key"
    case partitionsNotRaised = "partitions-not-raised"
    case oneMoreInPeriod = "one-more-in-period"
    case stoppedComesAgain = "stopped-comes-again"
    case rollbackTrusted = "rollback-trusted"
    case droppedTailTrusted = "dropped-tail-trusted"
    case levelRaisedEarly = "level-raised-early"
    case laterEntriesSkipped = "later-entries-skipped"
    case leaseOfStoppedMachine = "lease-of-stopped-machine"
    case committedNotCompared = "committed-not-compared"
    case lostNodesAwaited = "lost-nodes-awaited"
    case snapshotTermNotSaved = "snapshot-term-not-saved"
    case noRaftDatagrams = "no-raft-datagrams"
    case servedElementStays = "served-element-stays"
    case movedElementLost = "moved-element-lost"
    case movedMemberStays = "moved-member-stays"
    case lowerScoreIgnored = "lower-score-ignored"
    case scriptOrderByAddress = "script-order-by-address"
    case scriptLimitByClock = "script-limit-by-clock"
    case silentGap = "silent-gap"
    case channelsWithoutHub = "channels-without-hub"
    case messagesReplayedTwice = "messages-replayed-twice"
    case followerRetainsNothing = "follower-retains-nothing"
    case relayNotDeduplicated = "relay-not-deduplicated"
    case outboxNotResumed = "outbox-not-resumed"
    case feedNotResumed = "feed-not-resumed"
    case trackedKeysSurviveLeader = "tracked-keys-survive-leader"
    case eventLeftOut = "event-left-out"
    case protectedKeyEvicted = "protected-key-evicted"
    case rewrittenKeyEvicted = "rewritten-key-evicted"
    case followerMemoryIgnored = "follower-memory-ignored"
    case evictedByLeaderAlone = "evicted-by-leader-alone"
    case liveVoterRetired = "live-voter-retired"
    case plannerForgetsMoves = "planner-forgets-moves"
    case zoneIgnored = "zone-ignored"
    case childFromDirectory = "child-from-directory"
    case parentSnapshotEarly = "parent-snapshot-early"
    case waitersStayWithParent = "waiters-stay-with-parent"
    case spreadKeysStayWithParent = "spread-keys-stay-with-parent"
    case lentKeyServed = "lent-key-served"
    case voidReleasesLiveLoan = "void-releases-live-loan"
    case snapshotMissesLedger = "snapshot-misses-ledger"
    case childMissesLedger = "child-misses-ledger"
    case chainOutlivesDetour = "chain-outlives-detour"
    case windowAdvancesEarly = "window-advances-early"
    case watchIgnoresOwner = "watch-ignores-owner"
    case predecessorIgnored = "predecessor-ignored"
    case decisionLostInFailover = "decision-lost-in-failover"
    case readNotValidated = "read-not-validated"
    case multiKeyCommandTorn = "multi-key-command-torn"
    case childHeardLate = "child-heard-late"
    case closedWaiterServed = "closed-waiter-served"
    case unappliedWaiterServed = "unapplied-waiter-served"
    case hungNodeServed = "hung-node-served"
    case rollCallSkipped = "roll-call-skipped"
    case attemptNotPinned = "attempt-not-pinned"
    case attemptNotFenced = "attempt-not-fenced"
    case settledEarly = "settled-early"
    case receiptFloorIgnored = "receipt-floor-ignored"
    case noShadowReads = "no-shadow-reads"
    case noLiteralReceipts = "no-literal-receipts"
    case dryRunPassesShadow = "dry-run-passes-shadow"
    case servedWithoutReceipt = "served-without-receipt"
    case waiterOutlivesSettle = "waiter-outlives-settle"
    case resumedScriptRepeatsCall = "resumed-script-repeats-call"
    case promiseWaived = "promise-waived"
    case abortedScriptKeepsWrites = "aborted-script-keeps-writes"
    case workerWakesNobody = "worker-wakes-nobody"
    case leaseIgnoresPromises = "lease-ignores-promises"
    case followerAheadOfLeader = "follower-ahead-of-leader"
    case followerBehindReadIndex = "follower-behind-read-index"
    case staleViewKept = "stale-view-kept"
    case suspendedSessionForgotten = "suspended-session-forgotten"
    case refusedRequestForgotten = "refused-request-forgotten"
    case closedSubscriberStays = "closed-subscriber-stays"
    case scriptTimeOfEntry = "script-time-of-entry"
    case scriptInfoCountsHeap = "script-info-counts-heap"
    case scriptTakenForRead = "script-taken-for-read"
    case freshnessUnanswered = "freshness-unanswered"
    case freshnessUnapplied = "freshness-unapplied"
    case staleReadMissesOwnWrite = "stale-read-misses-own-write"
    case wakingRenewsLease = "waking-renews-lease"
    case sleepsThroughSilence = "sleeps-through-silence"
    case capturedEventLost = "captured-event-lost"
    case capturedEventRepeated = "captured-event-repeated"
    case loanWithoutBarrier = "loan-without-barrier"
    case snapshotMissesEvents = "snapshot-misses-events"
    case childMissesCaptures = "child-misses-captures"
    case indexMissesRollback = "index-misses-rollback"
    case indexMissesExpiry = "index-misses-expiry"
    case indexMissesEviction = "index-misses-eviction"
    case searchSkipsChanges = "search-skips-changes"
    case searchSkipsBuild = "search-skips-build"
    case moveDropsTokens = "move-drops-tokens"
    case eventsOvertakeCustody = "events-overtake-custody"
    case loanedKeyEvicted = "loaned-key-evicted"
    case readScriptOvertaken = "read-script-overtaken"
    case reserveStaysClosed = "reserve-stays-closed"
    case producersUseReserve = "producers-use-reserve"
    case syncWriteInPeriodicEntry = "sync-write-in-periodic-entry"
    case periodicEntryOvertakesSync = "periodic-entry-overtakes-sync"
    case syncReadSeesPeriodicEntry = "sync-read-sees-periodic-entry"
    case tokensFallWithPeriodicEntries = "tokens-fall-with-periodic-entries"
    case periodicEntriesWithoutAmnesia = "periodic-entries-without-amnesia"
    case batchKeptBehindTornOne = "batch-kept-behind-torn-one"
    case overlapSlotsIgnored = "overlap-slots-ignored"
    case dryRunUnconfirmed = "dry-run-unconfirmed"
    case forwardedReadUnconfirmed = "forwarded-read-unconfirmed"
    case clockStepIgnored = "clock-step-ignored"
    case leaderClockTrusted = "leader-clock-trusted"

    /// Whether only `raft.reads = "lease"` has the code that it spoils.
    var needsLeases: Bool {
        [
            .leaseKeptAfterTransfer, .leaseOfStoppedMachine, .leaseIgnoresPromises, .promiseWaived,
            .wakingRenewsLease,
        ].contains(self)
    }

    /// The first of the seeds whose clients can show it.
    package var firstSeed: UInt64 {
        let ofMessages: [Self] = [
            .silentGap, .channelsWithoutHub, .messagesReplayedTwice, .trackedKeysSurviveLeader,
            .eventLeftOut, .closedSubscriberStays, .followerRetainsNothing, .relayNotDeduplicated,
            .outboxNotResumed, .feedNotResumed,
        ]
        let ofEviction: [Self] = [
            .protectedKeyEvicted, .rewrittenKeyEvicted, .followerMemoryIgnored,
            .evictedByLeaderAlone,
        ]
        if [.liveVoterRetired, .plannerForgetsMoves, .zoneIgnored].contains(self) {
            return SimulationPlan.firstGrowthSeed
        }
        let ofSplits: [Self] = [
            .childFromDirectory, .parentSnapshotEarly, .waitersStayWithParent,
            .childHeardLate,
            // Each child begins with a snapshot of a term that it has not seen.
            .snapshotTermNotSaved,
        ]
        let ofDrills: [Self] = [
            .promiseWaived, .clockStepIgnored, .leaderClockTrusted,
            .closedWaiterServed, .unappliedWaiterServed, .hungNodeServed, .rollCallSkipped,
            .leaseIgnoresPromises,
            .leaseKeptAfterTransfer, .abortedScriptKeepsWrites, .workerWakesNobody,
            .followerAheadOfLeader, .followerBehindReadIndex, .freshnessUnanswered,
            .freshnessUnapplied, .staleReadMissesOwnWrite, .wakingRenewsLease,
            .sleepsThroughSilence, .capturedEventLost, .capturedEventRepeated,
            .reserveStaysClosed, .producersUseReserve,
        ]
        let ofFailovers: [Self] = [
            .attemptNotPinned, .attemptNotFenced, .settledEarly, .receiptFloorIgnored,
            .noShadowReads, .noLiteralReceipts, .dryRunPassesShadow, .servedWithoutReceipt,
            .waiterOutlivesSettle,
        ]
        if [.scriptTimeOfEntry, .scriptInfoCountsHeap].contains(self) {
            return SimulationPlan.firstScriptSeed
        }
        if ofDrills.contains(self) || ofFailovers.contains(self) {
            return SimulationPlan.firstDrillSeed
        }
        let ofSpreadKeys: [Self] = [
            .spreadKeysStayWithParent, .lentKeyServed, .voidReleasesLiveLoan, .snapshotMissesLedger,
            .childMissesLedger, .chainOutlivesDetour, .windowAdvancesEarly, .watchIgnoresOwner,
            .scriptTakenForRead, .predecessorIgnored, .decisionLostInFailover, .readNotValidated,
            .multiKeyCommandTorn,
        ]
        if [.loanWithoutBarrier, .snapshotMissesEvents, .childMissesCaptures].contains(self) {
            return SimulationPlan.firstCaptureSeed
        }
        let ofSearch: [Self] = [
            .indexMissesRollback, .indexMissesExpiry, .indexMissesEviction, .searchSkipsChanges,
            .searchSkipsBuild,
        ]
        let ofMixed: [Self] = [
            .moveDropsTokens, .eventsOvertakeCustody, .loanedKeyEvicted, .readScriptOvertaken,
        ]
        let ofDurability: [Self] = [
            .syncWriteInPeriodicEntry, .periodicEntryOvertakesSync, .syncReadSeesPeriodicEntry,
            .tokensFallWithPeriodicEntries, .periodicEntriesWithoutAmnesia,
        ]
        if ofDurability.contains(self) { return SimulationPlan.firstDurabilitySeed }
        if ofMixed.contains(self) { return SimulationPlan.firstMixedSeed }
        if ofSearch.contains(self) { return SimulationPlan.firstSearchSeed }
        if ofSpreadKeys.contains(self) { return SimulationPlan.firstSpreadSeed }
        if ofSplits.contains(self) { return SimulationPlan.firstSplitSeed }
        if ofEviction.contains(self) { return SimulationPlan.firstEvictionSeed }
        return ofMessages.contains(self) ? SimulationPlan.firstMessageSeed : 1
    }

    /// What the bug does, in one line.
    package var summary: String {
        switch self {
        case .acknowledgeBeforeSync: "entries are acknowledged before they are on disk"
        case .leaderCountsUnsyncedLog: "a leader counts its own entries before they are on disk"
        case .voteNotPersisted: "a vote is sent that is never written"
        case .voteLostOnRecycle: "a vote is lost when its segment of the journal is recycled"
        case .leaseKeptAfterTransfer: "lease reads go on after a transfer of leadership began"
        case .commitOlderTermByCounting: "an older term's entry commits once a majority has it"
        case .notDoneForCommitted: "\"not done\" is answered for an entry that commits"
        case .readBeforeOwnWrite: "a read is served before its own connection's write"
        case .runWakesNobody: "equal writes are run as one though others wait for their keys"
        case .expiryByPresentClock: "expiry is judged by the leader's present clock"
        case .snapshotWithoutClock: "snapshots leave out the shard clock"
        case .snapshotMissesChangedKey:
            "snapshots leave out keys that change while they are taken"
        case .snapshotMissesParts: "snapshots leave out the parts of a long request"
        case .jointCountsOneMajority: "a joint configuration needs one majority alone"
        case .periodicWithoutAmnesia: "a replica that may have forgotten votes as if it had not"
        case .replacementRemovesFirst:
            "a replacement takes the old replica out before the new one is in"
        case .retiredReplicaVotes: "a replica that lost everything votes again under its id"
        case .differingReplicaStays: "a replica that differs from the majority is not given up"
        case .batchKeptBehindTornOne: "recovery keeps an overlapping batch behind a torn one"
        case .overlapSlotsIgnored: "recovery misses a batch that is only in an overlap slot"
        case .rottenTakenForTorn: "what rotted in the journal is taken for an interrupted write"
        case .checkpointForgetsTruncation:
            "a checkpoint says that a log is as long as before it was cut"
        case .unknownForwardSentAgain: "a forwarded write whose fate is unknown is sent again"
        case .lostReadSentAgain:
            "a forwarded read is sent again though a later write of its connection is done"
        case .watchedKeysComparedEarly:
            "EXEC compares its watched keys when it is proposed, not when it is applied"
        case .onceLookedUpEarly:
            "whether a transaction was done under its ONCE is looked up when it is proposed"
        case .waitersOutliveTerm: "requests that wait stay when the leader changes"
        case .oneWaitingReadServed: "of the reads that wait for a key only the first is served"
        case .waitEndsUnlogged:
            "a request whose time is over goes on waiting on all replicas but the leader"
        case .rateTakenUnlogged: "what a rate limit allows is answered at once, and not counted"
        case .leaseOutlivesDelete: "a DEL of a missing key leaves it to who computes its value"
        case .delayCutShort: "entries with a delay enter their streams a second too early"
        case .lockWaitersPassed: "who asks for a lock gets it though others wait for it"
        case .returnWithoutWait: "an entry that is given back to its work queue comes again at once"
        case .oneMoreOfKey: "PERKEY of a work queue lets one entry more through"
        case .partitionsNotRaised:
            "who reads on in a sharded stream misses entries of partitions whose clocks are behind"
        case .oneMoreInPeriod: "RATE of a work queue lets one entry more through"
        case .rollbackTrusted: "a node votes as usual on a disk that was rolled back"
        case .droppedTailTrusted: "a node votes as usual after dropping a corrupt last write"
        case .stoppedComesAgain: "STREAM.EVERY with a period of 0 stops nothing"
        case .levelRaisedEarly: "nodes write what others of an earlier release can't read"
        case .laterEntriesSkipped: "a node leaves out entries that its release can't read"
        case .dryRunUnconfirmed: "a deposed leader answers writes that change nothing"
        case .forwardedReadUnconfirmed: "a deposed leader answers forwarded reads"
        case .clockStepIgnored: "absolute times don't follow corrected clocks"
        case .leaderClockTrusted: "absolute times follow the leader's wrong clock"
        case .leaseOfStoppedMachine: "a leader goes by its clock though its machine is paused"
        case .committedNotCompared: "a follower acknowledges what it has committed otherwise"
        case .lostNodesAwaited: "shards wait for nodes that an operator has given up"
        case .snapshotTermNotSaved: "a replica takes a snapshot and not its newer term"
        case .noRaftDatagrams: "messages of Raft wait for links that are silent"
        case .servedElementStays: "an element that a waiting pop is given stays where it is"
        case .movedElementLost: "an element that a waiting BLMOVE takes is lost"
        case .movedMemberStays: "SMOVE leaves the member in its source too"
        case .lowerScoreIgnored: "a member keeps its score when it is given a lower one"
        case .scriptOrderByAddress: "the order of a script's table goes by addresses that differ"
        case .scriptLimitByClock: "how much a script may do depends on the replica's clock"
        case .channelsWithoutHub: "messages of different channels overtake each other"
        case .silentGap: "subscribers stay connected when their channel's home is lost"
        case .messagesReplayedTwice: "after a hand-over the new home repeats its first messages"
        case .followerRetainsNothing:
            "a new leader resumes feeds without the messages that it applied as a follower"
        case .relayNotDeduplicated:
            "a script's message is published again when its relay is retried"
        case .outboxNotResumed:
            "a new leader drops the messages that its predecessor had not relayed"
        case .feedNotResumed: "a failover disconnects the subscribers of other nodes"
        case .trackedKeysSurviveLeader: "tracked keys are not invalidated when their leader changes"
        case .eventLeftOut: "the keyspace event del is not told"
        case .protectedKeyEvicted:
            "locks, rate limits, leases and streams are evicted like other keys"
        case .rewrittenKeyEvicted: "a key is evicted though it was written after it was chosen"
        case .followerMemoryIgnored: "leaders go by the memory of their own nodes alone"
        case .evictedByLeaderAlone: "followers keep the keys that their leader evicts"
        case .liveVoterRetired:
            "a move is taken back by another move, and a node drops a voter for it"
        case .plannerForgetsMoves: "the planner doesn't count the copies that are on their way"
        case .zoneIgnored: "copies are placed as if no node had a zone"
        case .childFromDirectory: "a shard's old log is applied to the slots that it has today"
        case .parentSnapshotEarly: "a shard drops its log before its child has a snapshot"
        case .spreadKeysStayWithParent: "a split leaves the spread keys in the parent"
        case .lentKeyServed: "an owner serves a key that it has lent"
        case .voidReleasesLiveLoan: "a void releases the keys of loans in progress"
        case .snapshotMissesLedger: "snapshots leave out the lent and borrowed keys"
        case .childMissesLedger: "a split's child forgets which of its keys are lent"
        case .chainOutlivesDetour: "a chained request runs although its head took a detour"
        case .windowAdvancesEarly: "a move's window advances before its last key has moved"
        case .watchIgnoresOwner: "WATCH across shards ignores a key's version at its owner"
        case .predecessorIgnored: "a shipped transaction commits without one that it has seen"
        case .decisionLostInFailover:
            "a new home leader aborts committed transactions at their owners"
        case .multiKeyCommandTorn: "MGET and MSET of spread keys run shard by shard"
        case .readNotValidated: "a read-only transaction across shards accepts changed keys"
        case .moveDropsTokens: "a free lock moves to a shard with lower fencing tokens"
        case .eventsOvertakeCustody: "a key's notifications from two shards overtake each other"
        case .loanedKeyEvicted: "eviction takes lent and borrowed keys"
        case .readScriptOvertaken: "a write overtakes a read-only transaction with a script"
        case .reserveStaysClosed: "the consumers of a full queue get no reserve"
        case .producersUseReserve: "the producers of a full queue use up the reserve"
        case .waitersStayWithParent: "requests go on waiting in a shard whose child has their keys"
        case .childHeardLate: "subscribers miss the first messages of a child"
        case .closedWaiterServed: "a blocked client takes an element after it has disconnected"
        case .unappliedWaiterServed: "the same, if it disconnects before its request is applied"
        case .rollCallSkipped:
            "a push serves a blocked client whose node has just stopped or lost it"
        case .hungNodeServed: "the blocked clients of a node that hangs take elements"
        case .attemptNotPinned:
            "a re-elected leader executes forwarded requests of its earlier term"
        case .attemptNotFenced: "forwarded requests are still executed after their settlement"
        case .settledEarly: "a settlement ignores entries that are not applied yet"
        case .receiptFloorIgnored: "a write whose receipt has expired is sent again"
        case .noShadowReads: "reads before a forwarded write are not logged"
        case .noLiteralReceipts: "replies to writes without an entry are not logged"
        case .followerAheadOfLeader:
            "a follower serves reads from entries that its leader has not applied"
        case .followerBehindReadIndex:
            "a follower serves reads before it has applied their read index"
        case .dryRunPassesShadow: "a write without an entry overtakes a shadow read"
        case .servedWithoutReceipt: "a blocked request that is served leaves no receipt"
        case .waiterOutlivesSettle: "a blocked request stays queued after its settlement"
        case .resumedScriptRepeatsCall:
            "a worker thread repeats the last command of a suspended script"
        case .promiseWaived: "a refused connection releases a vote that a lease relies on"
        case .abortedScriptKeepsWrites: "a script that meets a limit keeps its writes"
        case .workerWakesNobody: "a write that a worker thread finishes serves no blocked client"
        case .leaseIgnoresPromises: "a leader's lease follows its own election timeout"
        case .staleViewKept: "a shard's cached view is kept when a long request begins"
        case .suspendedSessionForgotten: "a session that has to wait again is never retried"
        case .refusedRequestForgotten: "a refused request is retried only once"
        case .closedSubscriberStays: "a closed connection keeps its subscriptions"
        case .scriptTakenForRead: "a script that writes is answered without the log"
        case .freshnessUnanswered:
            "a follower that is cut off serves reads beyond their staleness bound"
        case .freshnessUnapplied:
            "a follower with a backlog serves reads beyond their staleness bound"
        case .staleReadMissesOwnWrite: "a stale read misses its own connection's write"
        case .wakingRenewsLease: "an idle shard's leader takes its lease for renewed when it wakes"
        case .sleepsThroughSilence: "an idle shard doesn't wake when its leader falls silent"
        case .capturedEventLost: "the expiry of a key is not captured if a write finds it expired"
        case .capturedEventRepeated: "an expiry step captures an event twice"
        case .loanWithoutBarrier: "the events of a lent key overtake its earlier ones"
        case .snapshotMissesEvents: "a snapshot lacks the captured events that are not delivered"
        case .childMissesCaptures: "a split's child captures no events for other shards"
        case .indexMissesRollback: "a search index keeps the writes of an aborted script"
        case .indexMissesExpiry: "a search index keeps expired keys"
        case .indexMissesEviction: "a search index keeps evicted keys"
        case .searchSkipsChanges: "a search drops the changes that its index has yet to follow"
        case .searchSkipsBuild: "a search treats a partly built index as complete"
        case .syncWriteInPeriodicEntry:
            "a write of a sync database is acknowledged before its fsync"
        case .periodicEntryOvertakesSync: "a periodic entry commits the unsynced entries before it"
        case .syncReadSeesPeriodicEntry:
            "a key of a sync database expires by the time of a periodic entry"
        case .tokensFallWithPeriodicEntries:
            "fencing tokens of lost periodic entries are issued again"
        case .periodicEntriesWithoutAmnesia:
            "a replica that has lost periodic entries votes as if it had not"
        case .scriptTimeOfEntry: "scripts of one millisecond see the same TIME"
        case .scriptInfoCountsHeap:
            "INFO in a script counts removed TTLs until a snapshot is loaded"
        }
    }

    /// What has the bug.
    private enum Place {
        case raft(RaftFault)
        case wal(WALFault)
        case node(NodeFault)
        /// ``SimulationPlan`` gives the nodes a setting that their machines don't allow.
        case settings
    }

    private var place: Place {
        switch self {
        case .acknowledgeBeforeSync: .raft(.acknowledgeBeforeSync)
        case .leaderCountsUnsyncedLog: .raft(.leaderCountsUnsyncedLog)
        case .voteNotPersisted: .raft(.voteNotPersisted)
        case .leaseKeptAfterTransfer: .raft(.leaseKeptAfterTransfer)
        case .commitOlderTermByCounting: .raft(.commitOlderTermByCounting)
        case .jointCountsOneMajority: .raft(.jointCountsOneMajority)
        case .voteLostOnRecycle: .wal(.voteLostOnRecycle)
        case .batchKeptBehindTornOne: .wal(.batchKeptBehindTornOne)
        case .overlapSlotsIgnored: .wal(.overlapSlotsIgnored)
        case .rottenTakenForTorn: .wal(.rottenTakenForTorn)
        case .checkpointForgetsTruncation: .wal(.checkpointForgetsTruncation)
        case .notDoneForCommitted: .node(.notDoneForCommitted)
        case .readBeforeOwnWrite: .node(.readBeforeOwnWrite)
        case .runWakesNobody: .node(.runWakesNobody)
        case .expiryByPresentClock: .node(.expiryByPresentClock)
        case .snapshotWithoutClock: .node(.snapshotWithoutClock)
        case .snapshotMissesChangedKey: .node(.snapshotMissesChangedKey)
        case .snapshotMissesParts: .node(.snapshotMissesParts)
        case .periodicWithoutAmnesia: .node(.periodicWithoutAmnesia)
        case .replacementRemovesFirst: .node(.replacementRemovesFirst)
        case .retiredReplicaVotes: .node(.retiredReplicaVotes)
        case .differingReplicaStays: .node(.differingReplicaStays)
        case .unknownForwardSentAgain: .node(.unknownForwardSentAgain)
        case .lostReadSentAgain: .node(.lostReadSentAgain)
        case .watchedKeysComparedEarly: .node(.watchedKeysComparedEarly)
        case .onceLookedUpEarly: .node(.onceLookedUpEarly)
        case .waitersOutliveTerm: .node(.waitersOutliveTerm)
        case .oneWaitingReadServed: .node(.oneWaitingReadServed)
        case .waitEndsUnlogged: .node(.waitEndsUnlogged)
        case .rateTakenUnlogged: .node(.rateTakenUnlogged)
        case .leaseOutlivesDelete: .node(.leaseOutlivesDelete)
        case .delayCutShort: .node(.delayCutShort)
        case .lockWaitersPassed: .node(.lockWaitersPassed)
        case .returnWithoutWait: .node(.returnWithoutWait)
        case .oneMoreOfKey: .node(.oneMoreOfKey)
        case .partitionsNotRaised: .node(.partitionsNotRaised)
        case .oneMoreInPeriod: .node(.oneMoreInPeriod)
        case .stoppedComesAgain: .node(.stoppedComesAgain)
        case .rollbackTrusted: .node(.rollbackTrusted)
        case .droppedTailTrusted: .node(.droppedTailTrusted)
        case .levelRaisedEarly: .node(.levelRaisedEarly)
        case .laterEntriesSkipped: .node(.laterEntriesSkipped)
        case .leaseOfStoppedMachine: .settings
        case .dryRunUnconfirmed: .node(.dryRunUnconfirmed)
        case .forwardedReadUnconfirmed: .node(.forwardedReadUnconfirmed)
        case .clockStepIgnored: .node(.clockStepIgnored)
        case .leaderClockTrusted: .node(.leaderClockTrusted)
        case .committedNotCompared: .raft(.committedNotCompared)
        case .lostNodesAwaited: .node(.lostNodesAwaited)
        case .snapshotTermNotSaved: .raft(.snapshotTermNotSaved)
        case .noRaftDatagrams: .node(.noRaftDatagrams)
        case .servedElementStays: .node(.servedElementStays)
        case .movedElementLost: .node(.movedElementLost)
        case .movedMemberStays: .node(.movedMemberStays)
        case .lowerScoreIgnored: .node(.lowerScoreIgnored)
        case .scriptOrderByAddress: .node(.scriptOrderByAddress)
        case .scriptLimitByClock: .node(.scriptLimitByClock)
        case .silentGap: .node(.silentGap)
        case .channelsWithoutHub: .node(.channelsWithoutHub)
        case .messagesReplayedTwice: .node(.messagesReplayedTwice)
        case .followerRetainsNothing: .node(.followerRetainsNothing)
        case .relayNotDeduplicated: .node(.relayNotDeduplicated)
        case .outboxNotResumed: .node(.outboxNotResumed)
        case .feedNotResumed: .node(.feedNotResumed)
        case .trackedKeysSurviveLeader: .node(.trackedKeysSurviveLeader)
        case .eventLeftOut: .node(.eventLeftOut)
        case .protectedKeyEvicted: .node(.protectedKeyEvicted)
        case .rewrittenKeyEvicted: .node(.rewrittenKeyEvicted)
        case .followerMemoryIgnored: .node(.followerMemoryIgnored)
        case .evictedByLeaderAlone: .node(.evictedByLeaderAlone)
        case .liveVoterRetired: .node(.liveVoterRetired)
        case .plannerForgetsMoves: .node(.plannerForgetsMoves)
        case .zoneIgnored: .node(.zoneIgnored)
        case .childFromDirectory: .node(.childFromDirectory)
        case .parentSnapshotEarly: .node(.parentSnapshotEarly)
        case .spreadKeysStayWithParent: .node(.spreadKeysStayWithParent)
        case .lentKeyServed: .node(.lentKeyServed)
        case .voidReleasesLiveLoan: .node(.voidReleasesLiveLoan)
        case .snapshotMissesLedger: .node(.snapshotMissesLedger)
        case .childMissesLedger: .node(.childMissesLedger)
        case .chainOutlivesDetour: .node(.chainOutlivesDetour)
        case .windowAdvancesEarly: .node(.windowAdvancesEarly)
        case .watchIgnoresOwner: .node(.watchIgnoresOwner)
        case .predecessorIgnored: .node(.predecessorIgnored)
        case .decisionLostInFailover: .node(.decisionLostInFailover)
        case .readNotValidated: .node(.readNotValidated)
        case .multiKeyCommandTorn: .node(.multiKeyCommandTorn)
        case .moveDropsTokens: .node(.moveDropsTokens)
        case .eventsOvertakeCustody: .node(.eventsOvertakeCustody)
        case .loanedKeyEvicted: .node(.loanedKeyEvicted)
        case .readScriptOvertaken: .node(.readScriptOvertaken)
        case .reserveStaysClosed: .node(.reserveStaysClosed)
        case .producersUseReserve: .node(.producersUseReserve)
        case .waitersStayWithParent: .node(.waitersStayWithParent)
        case .childHeardLate: .node(.childHeardLate)
        case .closedWaiterServed: .node(.closedWaiterServed)
        case .unappliedWaiterServed: .node(.unappliedWaiterServed)
        case .hungNodeServed: .node(.hungNodeServed)
        case .rollCallSkipped: .node(.rollCallSkipped)
        case .attemptNotPinned: .node(.attemptNotPinned)
        case .attemptNotFenced: .node(.attemptNotFenced)
        case .settledEarly: .node(.settledEarly)
        case .receiptFloorIgnored: .node(.receiptFloorIgnored)
        case .noShadowReads: .node(.noShadowReads)
        case .noLiteralReceipts: .node(.noLiteralReceipts)
        case .followerAheadOfLeader: .node(.followerAheadOfLeader)
        case .followerBehindReadIndex: .node(.followerBehindReadIndex)
        case .dryRunPassesShadow: .node(.dryRunPassesShadow)
        case .servedWithoutReceipt: .node(.servedWithoutReceipt)
        case .waiterOutlivesSettle: .node(.waiterOutlivesSettle)
        case .resumedScriptRepeatsCall: .node(.resumedScriptRepeatsCall)
        case .promiseWaived: .raft(.promiseWaived)
        case .abortedScriptKeepsWrites: .node(.abortedScriptKeepsWrites)
        case .workerWakesNobody: .node(.workerWakesNobody)
        case .leaseIgnoresPromises: .raft(.leaseIgnoresPromises)
        case .staleViewKept: .node(.staleViewKept)
        case .suspendedSessionForgotten: .node(.suspendedSessionForgotten)
        case .refusedRequestForgotten: .node(.refusedRequestForgotten)
        case .closedSubscriberStays: .node(.closedSubscriberStays)
        case .scriptTakenForRead: .node(.scriptTakenForRead)
        case .freshnessUnanswered: .node(.freshnessUnanswered)
        case .freshnessUnapplied: .node(.freshnessUnapplied)
        case .staleReadMissesOwnWrite: .node(.staleReadMissesOwnWrite)
        case .wakingRenewsLease: .raft(.wakingRenewsLease)
        case .sleepsThroughSilence: .node(.sleepsThroughSilence)
        case .capturedEventLost: .node(.capturedEventLost)
        case .capturedEventRepeated: .node(.capturedEventRepeated)
        case .loanWithoutBarrier: .node(.loanWithoutBarrier)
        case .snapshotMissesEvents: .node(.snapshotMissesEvents)
        case .childMissesCaptures: .node(.childMissesCaptures)
        case .indexMissesRollback: .node(.indexMissesRollback)
        case .indexMissesExpiry: .node(.indexMissesExpiry)
        case .indexMissesEviction: .node(.indexMissesEviction)
        case .searchSkipsChanges: .node(.searchSkipsChanges)
        case .searchSkipsBuild: .node(.searchSkipsBuild)
        case .syncWriteInPeriodicEntry: .node(.syncWriteInPeriodicEntry)
        case .periodicEntryOvertakesSync: .node(.periodicEntryOvertakesSync)
        case .syncReadSeesPeriodicEntry: .node(.syncReadSeesPeriodicEntry)
        case .tokensFallWithPeriodicEntries: .node(.tokensFallWithPeriodicEntries)
        case .periodicEntriesWithoutAmnesia: .node(.periodicEntriesWithoutAmnesia)
        case .scriptTimeOfEntry: .node(.scriptTimeOfEntry)
        case .scriptInfoCountsHeap: .node(.scriptInfoCountsHeap)
        }
    }

    package var raftFault: RaftFault? {
        if case .raft(let fault) = place { fault } else { nil }
    }

    package var walFault: WALFault? {
        if case .wal(let fault) = place { fault } else { nil }
    }

    package var nodeFault: NodeFault? {
        if case .node(let fault) = place { fault } else { nil }
    }
}
