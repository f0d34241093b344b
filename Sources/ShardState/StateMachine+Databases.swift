import Commands
import Keyspace
import NodeProtocol
import Primitives

/// A replica's counts of all its databases, and the pacing of its garbage collection and snapshots.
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

    /// No key's deadline is earlier; `nil` when no key has one.
    package var earliestDeadlineBound: Int64? {
        var earliest = keyspace.earliestDeadlineBound
        for database in numberedDatabases {
            guard let bound = database.keyspace.earliestDeadlineBound else { continue }
            earliest = min(earliest ?? bound, bound)
        }
        return earliest
    }

    /// Whether anything may be due at `now` in a database that is not among `databases`.
    package func hasDeadline(dueAt now: Int64, outside databases: DatabaseMask) -> Bool {
        DatabaseID.all.contains { database in
            guard !databases.contains(database) else { return false }
            guard let number = database.number else {
                return keyspace.earliestDeadlineBound ?? .max <= now
            }
            return numberedDatabases[number].keyspace.earliestDeadlineBound ?? .max <= now
        }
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
        if kind == .shard {
            local?.changeCountAtSnapshot = changeCount
            local?.replayWork = 0
            beginWalk(missesChangedKeys: missesChangedKeys)
            if fault != .snapshotMissesEvents { sideWalk.begin(with: captureOutbox) }
            if fault != .snapshotMissesLedger { sideWalk.begin(with: ledger.staged) }
        }
        return snapshotHead(missesParts: missesParts)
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
        keyspace.isSnapshotUnderWay || sideWalk.isUnderWay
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
        if sideWalk.writeBlock(byteBudget: byteBudget) { return false }
        // A removed value doesn't count while the snapshot holds it, so it must not start to when the snapshot releases it.
        excuseGarbage {
            if keyspace.isSnapshotUnderWay {
                _ = keyspace.continueSnapshot(byteBudget: byteBudget)
            } else {
                let current = numberedDatabases.first { $0.keyspace.isSnapshotUnderWay }
                _ = current?.keyspace.continueSnapshot(byteBudget: byteBudget)
            }
        }
        mayBeInSnapshot = isSnapshotUnderWay
        return !mayBeInSnapshot
    }

    package var snapshotOutputByteCount: Int {
        let queued = sideWalk.outputByteCount
        return numberedDatabases.reduce(keyspace.snapshotOutputByteCount + queued) {
            $0 + $1.keyspace.snapshotOutputByteCount
        }
    }

    /// Hands out what was written since the last call: blocks, each with the raw value of a database followed
    /// by records of it, or those of the ``SideWalk``.
    package func takeSnapshotBlocks() -> [[UInt8]] {
        var blocks = sideWalk.takeBlocks()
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
