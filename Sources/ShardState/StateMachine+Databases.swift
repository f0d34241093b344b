import Commands
import Keyspace
import NodeProtocol
import Primitives

/// What concerns all databases of a shard.
extension StateMachine {
    package var keyCount: Int {
        numberedDatabases.reduce(keyspace.keyCount) { $0 + $1.keyspace.keyCount }
    }

    package var keyspaceByteCount: Int {
        numberedDatabases.reduce(keyspace.byteCount) { $0 + $1.keyspace.byteCount }
    }

    /// What the data takes in memory: keys, values, their tables and deadlines, and scripts. Borrowed values count for their owners.
    package var memoryByteCount: Int {
        let besides =
            scripts.byteCount + captureOutbox.byteCount + (heir?.machine.memoryByteCount ?? 0)
            - borrowedByteCount(of: .whole(0))
        return heldDatabases.reduce(keyspace.memoryByteCount + besides) {
            $0 + $1.keyspace.memoryByteCount
        }
    }

    /// What was removed and still takes memory.
    package var garbageByteCount: Int {
        heldDatabases.reduce(keyspace.garbageByteCount) { $0 + $1.keyspace.garbageByteCount }
    }

    /// The part of it that counts toward `maxmemory`.
    package var countedGarbageByteCount: Int { max(0, garbageByteCount - excusedGarbageByteCount) }

    /// Keeps the garbage that `body` makes from counting, because it only drops copies: the data has not grown, and writes would be refused.
    package func excuseGarbage(of body: () -> Void) {
        forgetFreedGarbage()
        let before = garbageByteCount
        body()
        excusedGarbageByteCount += max(0, garbageByteCount - before)
    }

    /// The same after a snapshot has replaced the state.
    package func excuseAllGarbage() { excusedGarbageByteCount = garbageByteCount }

    /// Keeps excused garbage that has been freed from excusing later garbage.
    package func forgetFreedGarbage() {
        guard excusedGarbageByteCount > 0 else { return }
        excusedGarbageByteCount = min(excusedGarbageByteCount, garbageByteCount)
    }

    /// Whether a database may have a backlog. It is exact after ``longestQueue()``.
    package var hasBacklog: Bool {
        keyspace.hasBacklog || heldDatabases.contains { $0.keyspace.hasBacklog }
    }

    /// See ``Keyspace/longestQueue()``.
    package func longestQueue() -> (database: DatabaseID, queue: LongQueue)? {
        var longest: (database: DatabaseID, queue: LongQueue)?
        for database in DatabaseID.all {
            withKeyspace(of: database) { keyspace in
                guard keyspace.hasBacklog, let queue = keyspace.longestQueue() else { return }
                if queue.count > longest?.queue.count ?? 0 { longest = (database, queue) }
            }
        }
        return longest
    }

    package var garbageCount: Int {
        numberedDatabases.reduce(keyspace.garbageCount) { $0 + $1.keyspace.garbageCount }
    }

    package func keyCount(of database: DatabaseID) -> Int {
        guard let number = database.number else { return keyspace.keyCount }
        return numberedDatabases[number].keyspace.keyCount
    }

    package func memoryByteCount(of database: DatabaseID) -> Int {
        guard let number = database.number else { return keyspace.memoryByteCount }
        return numberedDatabases[number].keyspace.memoryByteCount - borrowedByteCount(of: database)
    }

    func storedByteCount(of key: Span<UInt8>, in database: DatabaseID) -> Int {
        guard let number = database.number else { return keyspace.storedByteCount(of: key) }
        return numberedDatabases[number].keyspace.storedByteCount(of: key)
    }

    /// No key's deadline is earlier; `nil` when no key has one.
    package var earliestDeadlineBound: Int64? {
        var earliest = keyspace.earliestDeadlineBound
        for database in numberedDatabases {
            guard let bound = database.keyspace.earliestDeadlineBound else { continue }
            earliest = min(earliest ?? bound, bound)
        }
        return earliest
    }

    /// What ``expireStep(now:index:limit:full:)`` has done.
    package struct ExpiryStep {
        /// How much of its limit it took.
        package var doneCount = 0
        /// Keys and fields that were removed.
        package var removedCount = 0
        package var removedFieldCount = 0
        /// How often it came to a key whose deadline had moved later; see ``Keyspace/postponedCount``.
        package var postponedCount = 0
        package var changed = ChangedKeys()
        /// What it took to tell of it, in bytes worked on.
        package var work = 0
    }

    /// Does up to about `limit` things that are due at `now`, database by database; the entry `index` of the log says
    /// so. See ``Keyspace/expireStep(now:limit:isMemoryFull:)``.
    @discardableResult
    package func expireStep(
        now: Int64, index: LogIndex, limit: Int, full: DatabaseMask = DatabaseMask()
    )
        -> ExpiryStep
    {
        mayHaveGarbage = true
        let version = UInt32(truncatingIfNeeded: index.rawValue)
        var step = ExpiryStep()
        func run(_ keyspace: inout Keyspace, _ database: DatabaseID) {
            guard step.doneCount < limit else { return }
            keyspace.version = version
            keyspace.changes.areHeard = isHeard
            keyspace.changes.keepsExpiredElements =
                keyspace.captures.wantsValues && level >= ApplyLevel.capturedElements
            let (postponedCount, expiredCount) = (keyspace.postponedCount, keyspace.expiredCount)
            let fieldCount = keyspace.expiredFieldCount
            step.doneCount += keyspace.expireStep(
                now: now, limit: limit - step.doneCount, isMemoryFull: full.contains(database))
            if fault == .indexMissesExpiry { keyspace.forgetUnindexedKeys() }
            step.postponedCount += keyspace.postponedCount - postponedCount
            step.removedCount += keyspace.expiredCount - expiredCount
            step.removedFieldCount += keyspace.expiredFieldCount - fieldCount
            guard keyspace.changes.areHeard else { return }
            step.changed.append(
                tellOwnChanges(
                    of: &keyspace, in: database, isMemoryFull: full.contains(database), now: now,
                    work: &step.work))
        }
        run(&keyspace, .sharded)
        for (number, database) in numberedDatabases.enumerated() {
            // A borrowed work queue could write to dead letters that are not borrowed.
            if number == 0, ledger.hasOpenLoan { continue }
            run(&database.keyspace, .whole(number))
        }
        if checksOwnership { ledger.arrivals.trim(now: now) }
        return step
    }

    /// Tells who listens of changes that no client has asked for.
    ///
    /// - Returns: Those that requests may wait for.
    func tellOwnChanges(
        of keyspace: inout Keyspace, in database: DatabaseID, isMemoryFull: Bool, now: Int64,
        work: inout Int
    ) -> ChangedKeys {
        if interest.wantsEvents || !keyspace.captures.isEmpty {
            let events = KeyEvents.events(ofExpiry: keyspace.changes)
            if interest.wantsEvents { local?.audience.tell(events, in: database, work: &work) }
            var capture = ChangeCapture(after: keyspace.changes)
            for _ in 0..<(fault == .capturedEventRepeated ? 2 : 1) {
                work += capture.append(events, to: &keyspace, isMemoryFull: isMemoryFull, now: now)
            }
            enqueue(capture.queued, now: now)
        }
        local?.audience.note(keyspace.changes, in: database)
        local?.audience.tellChangedKeys(by: nil, on: self)
        return takeChanges(of: &keyspace, in: database)
    }

    /// See ``Keyspace/forEachListed(from:budget:now:_:)``.
    package func forEachListed(
        in database: DatabaseID, from start: Int, budget: inout Int, now: Int64,
        _ visit: (Span<UInt8>, ListedKey) -> Void
    ) -> Int? {
        guard let number = database.number else {
            return keyspace.forEachListed(from: start, budget: &budget, now: now, visit)
        }
        return numberedDatabases[number].keyspace.forEachListed(
            from: start, budget: &budget, now: now, visit)
    }

    /// Keys in all databases, as clients count them.
    package var shownKeyCount: Int {
        numberedDatabases.reduce(keyspace.shownKeyCount) { $0 + $1.keyspace.shownKeyCount }
    }

    /// Applies a cluster client's flush.
    ///
    /// - Returns: Whether it met sharded streams, whose names stay until the client's node deletes them (``PartitionFlush``).
    package func flush(_ database: DatabaseID, _ context: borrowing ExecutionContext) -> Bool {
        mayHaveGarbage = true
        let (index, now) = (context.index, context.now)
        var hadStreams = false
        withKeyspace(of: database) { keyspace in
            keyspace.changes.areHeard = isHeard
            if level >= ApplyLevel.wholeStreamFlush {
                keyspace.version = UInt32(truncatingIfNeeded: index)
                hadStreams = PartitionFlush.removeAllButNames(from: &keyspace, now: now)
            } else {
                keyspace.removeAll()
            }
            local?.audience.note(keyspace.changes, in: database)
        }
        return hadStreams
    }

    package func withKeyspace(of database: DatabaseID, _ body: (inout Keyspace) -> Void) {
        guard let number = database.number else { return body(&keyspace) }
        body(&numberedDatabases[number].keyspace)
    }

    package var hasGarbage: Bool {
        guard mayHaveGarbage else { return false }
        mayHaveGarbage =
            keyspace.hasGarbage || numberedDatabases.contains { $0.keyspace.hasGarbage }
        return mayHaveGarbage
    }

    /// Requests have run, which leave garbage only in databases that are here.
    package func lookForGarbage() {
        if keyspace.hasGarbage || heldDatabases.contains(where: { $0.keyspace.hasGarbage }) {
            mayHaveGarbage = true
        }
    }

    /// See ``Keyspace/freeSome(limit:)``.
    package func freeSome(limit: Int) {
        if keyspace.hasGarbage { return keyspace.freeSome(limit: limit) }
        numberedDatabases.first { $0.keyspace.hasGarbage }?.keyspace.freeSome(limit: limit)
    }

    // MARK: Snapshots

    /// Says when the snapshot was taken that the keys have come from.
    package func setSnapshotTime(_ time: Int64) {
        keyspace.snapshotTime = time
        for database in numberedDatabases { database.keyspace.snapshotTime = time }
    }

    /// Begins a snapshot of the present state.
    ///
    /// - Returns: The bytes of its first block.
    package func beginSnapshot(missesChangedKeys: Bool = false, missesParts: Bool = false)
        -> [UInt8]
    {
        switch kind {
        case .directory: return directory.encode()
        case .shard:
            local?.changeCountAtSnapshot = changeCount
            local?.replayWork = 0
            beginWalk(missesChangedKeys: missesChangedKeys)
            var bytes: [UInt8] = []
            slots.encode(into: &bytes)
            waiters.encode(into: &bytes)
            bytes.append(littleEndian: lastToken)
            if level >= ApplyLevel.scriptClock {
                bytes.append(littleEndian: UInt64(bitPattern: scriptClock.lastLogged))
            }
            if level >= ApplyLevel.loggedMessages {
                outbox.encode(into: &bytes)
                relayMarks.encode(into: &bytes)
            }
            let parts = missesParts ? RequestInParts() : requestInParts
            let hasCounts = !subscriberCounts.isEmpty
            let hasMore =
                hasCounts || checksOwnership || !captureOutbox.isUnused || scriptClock.leadEnd != 0
            if !parts.isEmpty || !scripts.isEmpty || hasMore { parts.encode(into: &bytes) }
            if !scripts.isEmpty || hasMore { scripts.encode(into: &bytes, isFollowed: hasMore) }
            if checksOwnership {
                bytes.append(ShardHead.spreadRulesMark)
                bytes.append(sized: spreadRules.text)
                (fault == .snapshotMissesLedger ? ledger.withoutLoans : ledger).encode(into: &bytes)
            }
            if scriptClock.leadEnd != 0 {
                bytes.append(ShardHead.clockLeadMark)
                bytes.append(littleEndian: scriptClock.leadEnd)
            }
            if !captureOutbox.isUnused {
                bytes.append(ShardHead.capturesMark)
                captureOutbox.encodeHead(into: &bytes)
            }
            if captureOutbox.byteCount > 0, fault != .snapshotMissesEvents {
                outboxSnapshot.walk = CaptureOutbox.Walk(captureOutbox)
            }
            if hasCounts { subscriberCounts.encode(into: &bytes) }
            return bytes
        }
    }

    /// Begins a walk through all databases that have keys, and the sharded one.
    package func beginWalk(missesChangedKeys: Bool = false) {
        (hasWalkOverflowed, mayBeInSnapshot) = (false, true)
        keyspace.beginSnapshot(missesChangedKeys: missesChangedKeys)
        for database in numberedDatabases where database.keyspace.keyCount > 0 {
            database.keyspace.beginSnapshot(missesChangedKeys: missesChangedKeys)
        }
    }

    package var isSnapshotUnderWay: Bool {
        keyspace.isSnapshotUnderWay || outboxSnapshot.walk != nil
            || numberedDatabases.contains { $0.keyspace.isSnapshotUnderWay }
    }

    /// Writes some more of the snapshot.
    ///
    /// - Returns: Whether all of it is written.
    package func continueSnapshot(byteBudget: Int) -> Bool {
        if keyspace.takeSnapshotOverflow() { hasWalkOverflowed = true }
        for database in numberedDatabases where database.keyspace.takeSnapshotOverflow() {
            hasWalkOverflowed = true
        }
        mayHaveGarbage = true
        if let block = outboxSnapshot.walk?.nextBlock(byteBudget: byteBudget) {
            outboxSnapshot.blocks.append(block)
            return false
        }
        outboxSnapshot.walk = nil
        if keyspace.isSnapshotUnderWay {
            _ = keyspace.continueSnapshot(byteBudget: byteBudget)
        } else {
            let current = numberedDatabases.first { $0.keyspace.isSnapshotUnderWay }
            _ = current?.keyspace.continueSnapshot(byteBudget: byteBudget)
        }
        mayBeInSnapshot = isSnapshotUnderWay
        return !mayBeInSnapshot
    }

    func snapshotOutputByteCount(of database: DatabaseID) -> Int {
        guard let number = database.number else { return keyspace.snapshotOutputByteCount }
        return numberedDatabases[number].keyspace.snapshotOutputByteCount
    }

    package var snapshotOutputByteCount: Int {
        let queued = outboxSnapshot.blocks.reduce(0) { $0 + $1.count }
        return numberedDatabases.reduce(keyspace.snapshotOutputByteCount + queued) {
            $0 + $1.keyspace.snapshotOutputByteCount
        }
    }

    /// Hands out what was written since the last call: blocks, each with the raw value of a database followed
    /// by records of it, or with items of the ``CaptureOutbox``.
    package func takeSnapshotBlocks() -> [[UInt8]] {
        var blocks = exchange(&outboxSnapshot.blocks, with: [])
        func add(_ records: consuming [UInt8], of database: DatabaseID) {
            records.insert(database.rawValue, at: 0)
            blocks.append(records)
        }
        if keyspace.snapshotOutputByteCount > 0 {
            add(keyspace.takeSnapshotOutput(), of: .sharded)
        }
        for (number, database) in numberedDatabases.enumerated()
        where database.keyspace.snapshotOutputByteCount > 0 {
            add(database.keyspace.takeSnapshotOutput(), of: .whole(number))
        }
        return blocks
    }
}

/// One of the databases 0 to 15. One shard holds all of its keys, except those that ``SpreadRules`` match and the partitions of
/// sharded streams.
///
/// A class so that a replica can hold many in an array though a ``Keyspace`` can't be copied.
package final class NumberedDatabase {
    package var keyspace = Keyspace(hashSecret: 0, isWhole: true)

    /// All of them, empty.
    package static var all: [NumberedDatabase] {
        (0..<DatabaseID.wholeCount).map { _ in NumberedDatabase() }
    }

    /// Empties the database; the memory is freed later, in slices.
    package func empty(hashSecret: UInt64) {
        var nothing = Keyspace(hashSecret: hashSecret, isWhole: true)
        keyspace.replaceContents(with: &nothing)
    }
}
