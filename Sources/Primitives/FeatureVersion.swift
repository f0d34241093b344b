/// What builds understand, by number: entries of the log, the state that they lead to, and what nodes tell each other.
///
/// Within one feature version the effect of an entry never changes. A shard, and the metadata, use a feature version once each node that has a
/// replica knows it (docs/upgrades.md).
package enum FeatureVersion {
    /// That of the first release, d4810a9.
    package static let first: UInt16 = 1
    /// A long request may come in parts (`RequestInParts`), in the log and in frames.
    package static let parts: UInt16 = 2
    /// Requests that wait are tried again once one of their keys has changed; before, whenever a write had named one.
    package static let changes: UInt16 = 2
    /// The metadata has the feature version of each node (``MetadataCommand/setFeatureVersions(_:)``), and each message of Raft comes with its
    /// length.
    package static let negotiated: UInt16 = 2
    /// Lists, sets and sorted sets, in the log and in snapshots; the commands on bitmaps, HyperLogLogs and places,
    /// `SORT`, `DUMP` and `RESTORE`.
    package static let collections: UInt16 = 3
    /// Scripts and functions, in the log and in snapshots. What a script's work counts for belongs to the feature version too.
    package static let scripts: UInt16 = 4
    /// `PUBLISH` in the log, and the feeds by which nodes hear of messages, events and changed keys.
    package static let messages: UInt16 = 5
    /// Evictions in the log, and what replicas tell each other of memory and of the use of keys.
    package static let eviction: UInt16 = 6
    /// The metadata has zones and weights, and plans for nodes that join, leave or stay away. Leaders report bytes and requests.
    package static let growth: UInt16 = 7
    /// Shards split: the plan in the metadata, the entry in a shard's log, and its record in feeds.
    package static let splits: UInt16 = 8
    /// Users in the metadata, and scripts with their user's permissions in the log. No node is left whose links aren't encrypted.
    package static let users: UInt16 = 9
    /// Growth that is unknown at admission is bounded by a memory budget in the log.
    package static let budgets: UInt16 = 10
    /// A node sends keepalives for its blocked clients, and a leader answers a cancelled wait with a refusal.
    package static let keepalives: UInt16 = 10
    /// `ONCE` recognizes a transaction by the client's own commands, whatever its user's permissions are.
    package static let onceWithoutPermissions: UInt16 = 10
    /// `EXPIRETIME` rounds the largest deadlines without overflow. Scripts can store its reply.
    package static let largestExpireTime: UInt16 = 10
    /// Commands have no element limits. Scripts run to far higher limits, change nothing when they meet one, and page their scans.
    package static let longCommands: UInt16 = 11
    /// Forwarded commands are tagged in the log and leave receipts, so that their outcome is known after a leader change.
    package static let failover: UInt16 = 12
    /// `DELIFEQ`, `HSETEX NX|XX` and `ZSCAN NOSCORES`, and server commands that scripts must not know earlier.
    package static let valkeyCommands: UInt16 = 13
    /// Nodes and proxies answer each other's queries about keys, clients and fsyncs.
    package static let peerQueries: UInt16 = 13
    /// `SYNC`, `PSYNC` and `REPLCONF`, which scripts must not know earlier.
    package static let rdbTransfers: UInt16 = 14
    /// Nodes answer queries about their command statistics, slow logs and the denials of scripts.
    package static let statisticsQueries: UInt16 = 14
    /// An entry can name the node size by which `~` trims streams.
    package static let streamNodeSize: UInt16 = 14
    /// A script gets Redis's error for a `SELECT` out of range.
    package static let selectRange: UInt16 = 14
    /// `SAVE`, `BGSAVE` and `LASTSAVE`, which scripts must not know earlier.
    package static let saves: UInt16 = 14
    /// One shard owns all ordinary channels, and the log has the subscriber counts that scripts and transactions read.
    package static let channelHub: UInt16 = 14
    /// Scripts may call `INFO`, and `OBJECT` unless they write.
    package static let scriptInfo: UInt16 = 14
    /// `CLIENT TRACKING` may redirect to a client of another node.
    package static let remoteRedirects: UInt16 = 14
    /// Leaders give read indexes to followers, which report the keys that they have read.
    package static let followerReads: UInt16 = 14
    /// A run of forwarded requests or replies shares one header.
    package static let compactRuns: UInt16 = 14
    /// `TIME` in a script has microseconds, and is later for each script of a shard.
    package static let scriptClock: UInt16 = 15
    /// No reply that a script receives depends on whether its replica has loaded a snapshot.
    package static let equalReplies: UInt16 = 15
    /// Lua collects garbage.
    package static let garbageCollection: UInt16 = 15
    /// Scripts that change nothing skip the log.
    package static let scriptTrials: UInt16 = 15
    /// A script waits for the memory that other scripts hold, instead of getting a share.
    package static let scriptAdmission: UInt16 = 15
    /// `CLIENT PAUSE`, `CLIENT KILL` and `min-replicas-to-write` act on all nodes and proxies.
    package static let clusterWideControls: UInt16 = 15
    /// Nodes report their zones and weights to the metadata leader before the first shards are placed.
    package static let bootstrapLabels: UInt16 = 15
    /// Each transaction of an entry draws its own random numbers.
    package static let transactionSeeds: UInt16 = 15
    /// Heartbeats carry the applied index.
    package static let appliedIndexes: UInt16 = 15
    /// `BACKUP.WRITE … NX` restores a key only if it is absent.
    package static let conditionalRestore: UInt16 = 15
    /// `XSETID` refuses an ID below a deleted entry's.
    package static let deletedStreamIDs: UInt16 = 15
    /// Messages are logged, every replica retains them, and a feed resumes at its position in the log.
    package static let loggedMessages: UInt16 = 15
    /// Followers are listed as replicas, and serve the reads of Sentinel and cluster clients.
    package static let listedReplicas: UInt16 = 15
    /// `BACKUP.RECORD`. Older nodes would copy its record into backups.
    package static let backupRecords: UInt16 = 15
    /// Rules spread key prefixes of database 0 over the shards.
    package static let spreadRules: UInt16 = 15
    /// Peers answer polls for key samples, and the leader of database 0 reports its load.
    package static let keySamples: UInt16 = 15
    /// Nodes report their round trips, replicas gather on few sets of nodes, and clients may allow stale reads.
    package static let proximity: UInt16 = 15
    /// Idle shards sleep, and nodes abbreviate the reports that they repeat.
    package static let idleShards: UInt16 = 15
    /// Leaders report their shards' sizes to followers that lag.
    package static let shardSizes: UInt16 = 15
    /// `LMOVEM`, `ZMOVE` and their variants, `SUNIONCARD`, `SDIFFCARD`, and `MAXCOUNT` and `MAXSIZE` of stream reads.
    package static let batchCommands: UInt16 = 15
    /// `CAPTURE`, `FAIR` and `PAUSE` of `STREAM.SET`. From here on, the names and the order of keyspace events belong to the feature version.
    package static let streamOptions: UInt16 = 15
    /// Set members have deadlines, in the log, in snapshots and in the payloads of `RESTORE`.
    package static let memberDeadlines: UInt16 = 15
    /// JSON documents, in the log, in snapshots and in the payloads of `RESTORE`.
    package static let json: UInt16 = 15
    /// Search indexes: the `FT.*` commands, and their definitions in snapshots.
    package static let search: UInt16 = 15
    /// A capture stream that returns to an earlier state skips `seq` ahead, and gets the event `capture-gap`.
    package static let captureGaps: UInt16 = 16
    /// A capture rule with `VALUES` needs the permissions to read those values, so `STREAM.SET` carries its user's.
    package static let capturePermissions: UInt16 = 16
    /// Captured `hexpired` and `sexpired` events name the expired fields and members.
    package static let capturedElements: UInt16 = 16
    /// A script call says whether it came through the replica port, where its writes get `-READONLY`.
    package static let replicaScripts: UInt16 = 16
    /// Event loops announce waiting subscription changes to all replicas, and a leader without leases dates them by that.
    package static let announcedChanges: UInt16 = 16
    /// Shards exchange their last fencing tokens before a move's window advances.
    package static let windowHandover: UInt16 = 16
    /// Eviction spares lent and borrowed keys.
    package static let loanedKeysStay: UInt16 = 16
    /// Loan steps mark the feeds, so that a spread key's notifications arrive in order.
    package static let orderedEvents: UInt16 = 16
    /// A script on spread keys carries the seed of its random numbers.
    package static let scriptSeeds: UInt16 = 16
    /// The home shard borrows the keys that `SORT` reads through a pattern within its key's hash slot.
    package static let borrowedSortKeys: UInt16 = 16
    /// Searches follow Redis in dialect 1's negations, `AND`, escapes in tag parameters, null members and the order of `FT.INFO`.
    package static let searchCompatibility: UInt16 = 16
    /// Paths have `=~`, `!=` holds for a missing value, and limits are checked before the work that they bound.
    package static let pathFilters: UInt16 = 16
    /// A read of a stream needs no custody of its dead letters, which a read-only script could not declare.
    package static let streamReadsAlone: UInt16 = 16
    /// Fencing tokens skip ahead in a forced recovery, and a script's `TIME` travels with spread keys.
    package static let risingValues: UInt16 = 16
    /// Writes other than a long queue's producers may use a reserve above the memory limit.
    package static let queueReserve: UInt16 = 16
    /// A node whose clients' buffers are full asks leaders to hold large replies.
    package static let heldReplies: UInt16 = 16
    /// Nodes report their top users, client addresses and keys.
    package static let loadSources: UInt16 = 16
    /// Nodes report what spread rules cost, and their key samples have cached scripts and the width of requests.
    package static let spreadCosts: UInt16 = 16
    /// A fair queue's due retries wait for their lane's turn, and keep that lane in snapshots.
    package static let fairRetries: UInt16 = 16
    /// A node closes a client's channel with requests pending only if those need not run.
    package static let abandonedRequests: UInt16 = 16
    /// A pending entry that was delivered by another shard's faster clock has an idle time of 0, not less.
    package static let idleFromZero: UInt16 = 16
    /// A lock's leases stand still while it travels between shards.
    package static let pausedLeases: UInt16 = 16
    /// Large values change shards in slices, which snapshots keep until the last one.
    package static let slicedLoans: UInt16 = 16
    /// The error of a script's or transaction's `COPY` to another database says that the plain command works.
    package static let databaseCopies: UInt16 = 16
    /// Followers take read batches in the format of those for spread keys.
    package static let followerBatches: UInt16 = 16
    /// `SHUTDOWN` and `BGREWRITEAOF`, which scripts must not know earlier.
    package static let shutdown: UInt16 = 16
    /// All nodes refuse the commands that one of them disables with `rename-command`.
    package static let disabledCommands: UInt16 = 16
    /// `BACKUP.WRITE … MODE` leaves receipts, and merges lists and streams.
    package static let queueRestore: UInt16 = 16
    /// The owners of spread keys execute their own commands of a transaction across shards.
    package static let shippedCommands: UInt16 = 16
    /// Entries of periodic databases commit before their fsync, and the WAL marks the groups that have some.
    package static let periodicDatabases: UInt16 = 16
    /// The WAL keeps copies of overlapping batches at the end of a segment, where older releases would miss them.
    package static let overlappingWrites: UInt16 = 16
    /// Shards keep the versions of removed keys, so that `WATCH` notices a key that was created and deleted again.
    package static let removedKeys: UInt16 = 16
    /// Forwarded requests carry the term of their node's replica.
    package static let readVotes: UInt16 = 17
    /// Every node announces a waiting subscription change at once, whatever its `raft.reads` is.
    package static let promptAnnouncements: UInt16 = 17
    /// Every start is on probation, and nodes exchange liveness reports.
    package static let livenessReports: UInt16 = 17
    /// Nodes tell each other their `durability`.
    package static let reportedDurability: UInt16 = 17
    /// Absolute times follow the nodes' wall clocks by a logged correction.
    package static let clockCorrections: UInt16 = 17
    /// `STREAM.REDRIVE` stops before `MAXLEN` would remove a job.
    package static let losslessRedrive: UInt16 = 17
    /// `OWNER` and `DELIVERY` of `XACK` and its relatives, `WITHDELIVERY`, and pending entries that remember a late worker.
    package static let deliveryOwners: UInt16 = 17
    /// A transaction whose script declares a need of memory is refused whole.
    package static let wholeScriptRefusals: UInt16 = 17
    /// As in Redis 8, a claim that gets nothing creates its consumer, and `XDELEX … ACKED` judges a missing ID like any other.
    package static let emptyClaims: UInt16 = 17
    /// An event loop answers a leader that asks whether its blocked clients are still there.
    package static let rollCalls: UInt16 = 17
    /// A script that adds to a stream with many dead letters counts as a producer in the queue reserve.
    package static let deadLetterBacklog: UInt16 = 17
    /// A sorted set is a queue by its scores instead of its name. Requeue credit and the room of closed reserves travel between nodes.
    package static let namelessReserve: UInt16 = 17
    /// `WATCH` of an absent key fails where its shard can't prove that the key has stayed absent.
    package static let exactWatches: UInt16 = 17
    /// A leader holds back the writes of database 0 for a `SORT` across shards.
    package static let writeFences: UInt16 = 17
    /// The highest of any client command. From here on, the fast paths need no check of a command's feature version.
    package static let newestCommand: UInt16 = 16
    /// The highest that this build knows.
    package static let newest: UInt16 = 17
}
