import Primitives

/// What a command may know besides its arguments and the keyspace, and what it reports besides its reply.
package struct ExecutionContext: Sendable {
    /// The time that decides expiry, in milliseconds since the epoch: a write's stamp; for a read
    /// the stamp of the last applied entry.
    package var now: Int64
    /// The leader's clock at present; equal to ``now`` for a write.
    package var present: Int64
    /// The index of a write's entry in the log; for a read, that of the last entry which is applied as a whole.
    package var index: UInt64
    /// The entry's seed, for commands that draw at random.
    package var seed: UInt64
    /// The shard's feature version: within one, what a write does never changes.
    package var featureVersion: UInt16
    /// The database of the request's keys.
    package var database: DatabaseID
    /// The slot of the request's keys, if the caller has worked it out; saves doing it again.
    package var slot: SlotID?
    /// Whether a blocking command may wait. If not, it answers as after its time-out.
    package var mayWait = false
    /// The command's number in the queue, if it has waited and is run again; `nil` for a new command.
    package var blockedClient: UInt64?
    /// Only for ``CommandFlags/coordinates``, and for a command that has waited.
    package var shard = ShardContext()
    package var report = CommandReport()
    package var scriptTerms = ScriptTerms()
    /// Whether looking a key up counts as a use of it: not after `CLIENT NO-TOUCH ON`.
    package var touchesKeys = true
    /// How many lookups have counted as uses of existing keys, and the hash of the last such key.
    package var uses = (count: 0, lastHash: UInt64(0))
    /// Whether a read has a position in the log, so that an uncertain deadline doesn't make it run again.
    package var isBound = false
    /// Whether the command runs while an entry is applied, as a write or as a read.
    package var isOfEntry = false
    /// Whether a script has called the command.
    package var isInScript = false
    /// Whether all replicas keep the command's reply: after `ONCE`.
    package var isReplyKept = false
    /// Whether the shard has ever had spread rules, so that a value of database 0 may have times of another shard's clock.
    package var hasHadRules = false
    /// Set while an owner runs a command of a transaction across shards.
    package var shipping: ShippedRun?
    /// Of the request's scripts. Only the leader reads and resets it.
    package var scriptEffects = ScriptEffects()
    package var streamNodeSize = StreamNodeSize.standard
    /// What the entry's writes have made so far beside what their requests bring, in bytes; see
    /// ``willMake(_:)``.
    package private(set) var madeByteCount = 0
    /// ``madeByteCount`` at the start of the running transaction; `nil` outside one.
    package var madeBeforeTransaction: Int?
    /// Bytes of the requests by which the entry's scripts have stored something.
    package var storedByteCount = 0
    /// The most ``CommandReport/work`` that a command may do on the event loop. It never changes a result, so replicas needn't
    /// agree on it.
    package var inlineWork = Int.max
    /// What the running script may still allocate, from ``FeatureVersion/longCommands`` on.
    package var scriptMemoryLeft = Int.max
    /// A bug for the simulator to find; `nil` outside it.
    package var fault: KeyspaceFault?

    package init(
        now: Int64, present: Int64? = nil, index: UInt64 = 0, seed: UInt64 = 0,
        featureVersion: UInt16 = 1,
        database: DatabaseID = .sharded, slot: SlotID? = nil, fault: KeyspaceFault? = nil
    ) {
        self.now = now
        self.present = present ?? now
        self.index = index
        self.seed = seed
        self.featureVersion = featureVersion
        self.database = database
        self.slot = slot
        self.fault = fault
    }

    /// Gets ready for another command: of an entry, those before it have used the same context.
    package mutating func begin(in database: DatabaseID, slot: SlotID, seed: UInt64) {
        self.database = database
        self.slot = slot
        self.seed = seed
        blockedClient = nil
        shard.blockedClientsAhead = 0
        report.begin()
    }

    /// A number that is greater than any before it in the shard's log, and at least the time in microseconds: so it
    /// is greater even than those of a state that was lost.
    package mutating func nextToken() -> UInt64 {
        shard.lastToken = max(shard.lastToken + 1, UInt64(max(0, now)) * 1000)
        return shard.lastToken
    }

    /// A counter whose increase during a write is charged to the entry's memory budget.
    package var grownByteCount: Int { madeByteCount + storedByteCount }

    /// Forgets what an aborted script has added to the counters; the arguments are their values at its start.
    package mutating func resetGrowth(made: Int, stored: Int) {
        (madeByteCount, storedByteCount) = (made, stored)
    }

    /// Announces about how much ``CommandReport/work`` follows, without counting it. The command must not have changed anything
    /// yet.
    ///
    /// - Throws: When that is too much for the event loop. The command is then run again on a worker thread.
    @inline(__always)
    package mutating func willWork(_ work: Int) throws(CommandError) {
        if work > inlineWork { throw suspend() }
    }

    @inline(never)
    private mutating func suspend() -> CommandError {
        madeByteCount -= report.madeByteCount
        report.begin()
        report.isSuspended = true
        return CommandError("ERR the command was suspended")
    }

    /// The most that the writes of an entry may make below ``FeatureVersion/longCommands``.
    package static let madeByteLimit = 512 << 20

    /// The most bytes that a request may create in ways that admission can't foresee. The minimum covers whatever fit
    /// ``madeByteLimit``, for which members of sorted sets counted less.
    package var expansionByteLimit: Int {
        max(Self.madeByteLimit + 64 << 20, scriptTerms.memoryLimit)
    }

    /// Announces and counts bytes that a write is about to make and that are not in its request, as a copy's are. The command
    /// must not have changed anything yet.
    ///
    /// - Throws: A suspension, or a refusal. Refusals are the same on all replicas, since they depend only on the entry and
    ///   the state before it.
    package mutating func willMake(_ byteCount: Int) throws(CommandError) {
        try willWork(byteCount)
        if hasElementLimits {
            guard byteCount <= Self.madeByteLimit else { throw .makesTooMuch }
            guard madeByteCount + byteCount <= Self.madeByteLimit else {
                // A client would send the script again, with what it has written before.
                throw isInScript ? .makesTooMuchInScript : .makesTooMuchAtOnce
            }
        } else if let madeBeforeTransaction, byteCount > 0, !isInScript {
            // Admission has seen the sources, except for the part that the transaction itself has made.
            let made = madeByteCount - madeBeforeTransaction
            guard made + min(made, byteCount) <= expansionByteLimit else {
                throw .expandsTooMuch("the transaction", byteLimit: expansionByteLimit)
            }
        }
        guard report.madeByteCount + byteCount <= scriptMemoryLeft else {
            // The script is aborted.
            scriptMemoryLeft = -1
            throw .outOfMemory
        }
        madeByteCount += byteCount
        report.madeByteCount += byteCount
        report.work += byteCount
    }
}

/// What scripts have done, as far as it tells a scheduler's from others.
package struct ScriptEffects: OptionSet, Sendable {
    package let rawValue: UInt8

    package init(rawValue: UInt8) { self.rawValue = rawValue }

    package static var removedElements: Self { Self(rawValue: 1) }
    package static var stored: Self { Self(rawValue: 2) }
}

/// The two runs of a shipped command. Neither checks the custody of its keys, which the loan has settled.
package enum ShippedRun: Sendable {
    /// For its reply. A write is rolled back, so nobody hears of it.
    case trial
    case commit
}

/// What a command may know of its shard beside the database.
package struct ShardContext: Sendable {
    /// How many requests have waited longer for the command's key.
    package var blockedClientsAhead = 0
    /// For a request that has waited: the hash of the key whose line is being served; `nil` when any key will do.
    package var servedKey: UInt64?
    /// The last token that the shard has given out; see ``ExecutionContext/nextToken()``.
    package var lastToken: UInt64 = 0
}

/// What a command reports besides its reply.
package struct CommandReport: Sendable {
    /// Set when the command met a deadline after ``ExecutionContext/now`` that has passed at
    /// ``ExecutionContext/present``: a read's reply may only leave once an entry has been applied that is stamped later.
    package var sawUncertainDeadline = false
    /// Set instead of a reply when the request must continue on a worker thread.
    package var isSuspended = false
    /// Keys that were looked up and found, and those that were not.
    package var hits = 0
    package var misses = 0
    /// What the command had to do beside writing its reply, in bytes worked on, of which 256 take about as long
    /// as a small command: much of it ends the loop's turn. Of a write it may differ from replica to replica.
    package var work = 0
    /// The largest part of ``work`` that is the same on all replicas. By it scripts, and a transaction's writes, are limited.
    package var commonWork = 0
    /// The command's part of ``ExecutionContext/madeByteCount``.
    fileprivate var madeByteCount = 0
    /// Set by a blocking command that can't be served yet, instead of a reply.
    package var wait: Wait?

    /// Whether the reply of a request that ran outside the log may be sent.
    package var isFinal: Bool { !sawUncertainDeadline && !isSuspended && wait == nil }

    /// How a blocking command waits: it is run again when one of its keys has changed, until it is served.
    package struct Wait: Equatable, Sendable {
        /// For how long, in milliseconds; 0: for as long as it takes.
        package var milliseconds: Int64
        /// The request to run again, where it isn't the same: `XREAD … $` becomes one with the ID that `$`
        /// stood for.
        package var request: [UInt8]?
        /// See ``BlockedClientQueue/BlockedClient/line``.
        package var line: UInt64

        package init(milliseconds: Int64, request: [UInt8]? = nil, line: UInt64) {
            (self.milliseconds, self.request, self.line) = (milliseconds, request, line)
        }

        /// Not a wait: a script was rolled back for keys that its shard lacks, and its request must be sent again.
        package static var detour: Self { Self(milliseconds: -1, request: nil, line: 0) }
        package var isDetour: Bool { milliseconds < 0 }
    }

    /// Counts work that is the same on all replicas.
    package mutating func add(commonWork byteCount: Int) {
        work += byteCount
        commonWork = max(commonWork, byteCount)
    }

    /// An uncertain deadline of one command counts for those behind it too.
    fileprivate mutating func begin() {
        hits = 0
        misses = 0
        work = 0
        commonWork = 0
        madeByteCount = 0
        if wait != nil { wait = nil }
    }
}

extension CommandError {
    package static func expandsTooMuch(_ subject: String, byteLimit: Int) -> CommandError {
        CommandError(
            "OOM \(subject) would allocate more than \(byteLimit >> 20) MiB. This command was not executed"
        )
    }

    static let makesTooMuch = CommandError(
        "ERR the value is too large to be copied: more than 512 MiB, with 512 bytes for each field")
    static let makesTooMuchAtOnce = CommandError(
        "TRYAGAIN too much is being copied at the same time; nothing was done")
    static let makesTooMuchInScript = CommandError(
        "ERR too much is being copied at the same time; this command of the script was not done.")
}

/// A bug that the simulator plants to prove that its checkers see it.
package enum KeyspaceFault: UInt8, Sendable {
    /// Reads judge expiry by the leader's present clock instead of the last applied stamp.
    case expiryByPresentClock = 1
    /// What `RATE.LIMIT` allows is answered at once, and taken of no limit.
    case rateTakenUnlogged = 2
    /// `DEL` of a missing key doesn't void the token of who computes its value.
    case leaseOutlivesDelete = 3
    /// The delay of a stream's entry is a second shorter.
    case delayCutShort = 4
    /// Who asks for a lock gets it though others wait for it.
    case lockWaitersPassed = 5
    /// An entry that is given back to its work queue comes again at once.
    case returnWithoutWait = 6
    /// `PERKEY` of a work queue lets one entry more through.
    case oneMoreOfKey = 7
    /// Who reads all partitions of a sharded stream doesn't keep them from giving lower IDs later.
    case partitionsNotRaised = 8
    /// `RATE` of a work queue lets one entry more through.
    case oneMoreInPeriod = 9
    /// `STREAM.EVERY` with a period of 0 stops nothing.
    case stoppedComesAgain = 10
    /// An element that a waiting pop is given stays where it is.
    case servedElementStays = 11
    /// An element that a waiting `BLMOVE` takes never reaches the other list.
    case movedElementLost = 12
    /// `SMOVE` leaves the member in its source too.
    case movedMemberStays = 13
    /// A member of a sorted set keeps its score when it is given a lower one.
    case lowerScoreIgnored = 14
    /// A script's tables lie elsewhere on each replica, and `pairs` goes by their addresses.
    case scriptOrderByAddress = 15
    /// How much a script may do depends on the replica's clock.
    case scriptLimitByClock = 16
    /// The worker executes a suspended script's last command again.
    case resumedScriptRepeatsCall = 17
    /// An aborted script keeps its writes.
    case abortedScriptKeepsWrites = 18
    /// `INFO` in a script counts TTLs that were removed, until the replica loads a snapshot.
    case scriptInfoCountsHeap = 19
    /// All scripts of a millisecond get the same `TIME`.
    case scriptTimeOfEntry = 20
    /// A script's trial run acknowledges a write instead of giving up.
    case scriptTakenForRead = 21
    /// A search drops the changes that its index has yet to follow.
    case searchSkipsChanges = 22
    /// A search treats a partly built index as complete.
    case searchSkipsBuild = 23
}
