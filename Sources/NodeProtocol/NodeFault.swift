/// Bugs of the loop core that the simulator must be able to find.
package enum NodeFault: String, CaseIterable, Sendable {
    /// A restarted node trusts its data directory without a peer's word.
    case rollbackTrusted
    /// A node votes as usual after it has dropped an invalid last write of its WAL.
    case droppedTailTrusted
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
    /// The cluster's feature version rises though some nodes don't know the next one.
    case levelRaisedEarly
    /// The same, and a replica leaves out entries of a feature version that it doesn't know.
    case laterEntriesSkipped
    /// Shards without a leader wait for nodes that an operator has given up.
    case lostNodesAwaited
    /// Messages of Raft take the link alone, however long it is silent.
    case noRaftDatagrams
    /// Subscribers stay connected when the owner of their channel is lost.
    case silentGap
    /// Each channel is ordered by its hash slot.
    case channelsWithoutHub
    /// A new leader sends its first messages twice to the loops that come from the last one.
    case messagesReplayedTwice
    /// Followers retain no messages, but resume feeds once they lead.
    case followerRetainsNothing
    /// A channel's owner publishes a relayed message again when it is retried.
    case relayNotDeduplicated
    /// A new leader does not relay the messages that its predecessor left in the outbox.
    case outboxNotResumed
    /// An interrupted feed disconnects its subscribers instead of resuming.
    case feedNotResumed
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
    /// A bootstrapped shard's log is applied to the slots that the metadata gives it today.
    case childFromDirectory
    /// A shard takes a snapshot, and drops its log, before its child has a snapshot.
    case parentSnapshotEarly

    /// Subscribers hear a child from when their node comes to it, and not from its first term.
    case childHeardLate
    /// Requests go on waiting in a shard whose child has their keys.
    case waitersStayWithParent
    /// A split leaves the spread keys of database 0 in the parent.
    case spreadKeysStayWithParent
    /// An owner serves a key that it has lent.
    case lentKeyServed
    /// A void releases the keys of loans in progress.
    case voidReleasesLiveLoan
    /// Snapshots leave out the lent and borrowed keys.
    case snapshotMissesLedger
    /// A split's child forgets which of its keys are lent.
    case childMissesLedger
    /// A chained request runs although its head took a detour.
    case chainOutlivesDetour
    /// A move's window advances before its last key has moved.
    case windowAdvancesEarly
    /// WATCH across shards ignores a key's version at its owner.
    case watchIgnoresOwner
    /// A shipped transaction commits although one whose trial run it has seen does not.
    case predecessorIgnored
    /// A new leader of the home shard aborts the shipped transactions that its predecessor has committed.
    case decisionLostInFailover
    /// A read-only transaction across shards accepts keys that have changed since it read them.
    case readNotValidated
    /// `MGET`, `MSET` and their like run slot by slot on spread keys.
    case multiKeyCommandTorn
    /// A move's destination doesn't continue the source's fencing tokens.
    case moveDropsTokens
    /// A key's notifications don't wait for those of the shard that had it before.
    case eventsOvertakeCustody
    /// Eviction takes lent and borrowed keys.
    case loanedKeyEvicted
    /// A pipeline doesn't wait for a read-only transaction with a script.
    case readScriptOvertaken
    /// No write is admitted to the queue reserve.
    case reserveStaysClosed
    /// Producers are admitted to the queue reserve like workers.
    case producersUseReserve
    /// The wait of a closed connection ends with the next tick, behind later writes.
    case closedWaiterServed
    /// Writes are not held for a cancelled blocking request that isn't applied yet.
    case unappliedWaiterServed
    /// The blocked clients of a silent node keep their waits.
    case hungNodeServed
    /// A write serves the blocked pops of other event loops without a roll call.
    case rollCallSkipped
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
    /// A follower serves reads from entries that its leader has committed but not applied.
    case followerAheadOfLeader
    /// A follower serves reads before it has applied their read index.
    case followerBehindReadIndex
    /// A shard's cached view is kept when a long request begins.
    case staleViewKept
    /// A suspended session that has to wait again is never retried.
    case suspendedSessionForgotten
    /// A refused request that can't be sent again at once is never retried.
    case refusedRequestForgotten
    /// A closed connection keeps its subscriptions.
    case closedSubscriberStays
    /// `TIME` in a script has whole milliseconds, as before feature version 15.
    case scriptTimeOfEntry
    /// `INFO` in a script counts removed TTLs until a snapshot is loaded, as before feature version 15.
    case scriptInfoCountsHeap
    /// A script's trial run acknowledges a write instead of giving up.
    case scriptTakenForRead
    /// A follower counts as fresh as soon as it has asked its leader.
    case freshnessUnanswered
    /// A follower counts as fresh before it has applied the read index.
    case freshnessUnapplied
    /// A stale read may predate its connection's own write.
    case staleReadMissesOwnWrite
    /// Sleeping shards don't wake when their peer falls silent.
    case sleepsThroughSilence
    /// The expiry of a key is not captured if a write finds the key expired.
    case capturedEventLost
    /// An expiry step captures its last event twice.
    case capturedEventRepeated
    /// The events of lent or returned keys may overtake those that their former shard still has.
    case loanWithoutBarrier
    /// A snapshot lacks the queued events.
    case snapshotMissesEvents
    /// A split's child has none of the relayed capture rules.
    case childMissesCaptures
    /// A search index keeps the writes of an aborted script.
    case indexMissesRollback
    /// A search index keeps expired keys.
    case indexMissesExpiry
    /// A search index keeps evicted keys.
    case indexMissesEviction
    /// A search drops the changes that its index has yet to follow.
    case searchSkipsChanges
    /// A search treats a partly built index as complete.
    case searchSkipsBuild
    /// A write of a `sync` database is acknowledged with a periodic entry.
    case syncWriteInPeriodicEntry
    /// A periodic entry is acknowledged before the entries ahead of it are synced.
    case periodicEntryOvertakesSync
    /// A read of a `sync` database goes by the time and index of a periodic entry.
    case syncReadSeesPeriodicEntry
    /// Fencing tokens don't skip those of lost periodic entries.
    case tokensFallWithPeriodicEntries
    /// A replica that may have lost periodic entries votes as if it had not.
    case periodicEntriesWithoutAmnesia
    /// A write that changes nothing is answered without confirmed leadership.
    case dryRunUnconfirmed
    /// A forwarded request counts as confirmed without its sender's vote.
    case forwardedReadUnconfirmed
    /// Absolute times don't follow a step of the nodes' clocks.
    case clockStepIgnored
    /// A leader goes by its own wall clock, whatever the majority's say.
    case leaderClockTrusted
}
