import Commands
import Keyspace
import NodeProtocol
import Primitives

/// Access to a database by its ID, expiry and flushes.
extension ReplicatedState {
    package func withKeyspace(of database: DatabaseID, _ body: (inout Keyspace) -> Void) {
        guard let number = database.number else { return body(&keyspace) }
        body(&numberedDatabases[number].keyspace)
    }

    package func storedByteCount(of key: Span<UInt8>, in database: DatabaseID) -> Int {
        guard let number = database.number else { return keyspace.storedByteCount(of: key) }
        return numberedDatabases[number].keyspace.storedByteCount(of: key)
    }

    func snapshotOutputByteCount(of database: DatabaseID) -> Int {
        guard let number = database.number else { return keyspace.snapshotOutputByteCount }
        return numberedDatabases[number].keyspace.snapshotOutputByteCount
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
    /// so. See ``Keyspace/expireStep(now:limit:isMemoryFull:)``. A periodic entry leaves the `sync` databases alone.
    @discardableResult
    package func expireStep(
        now: Int64, index: LogIndex, limit: Int, full: DatabaseMask = DatabaseMask(),
        isPeriodic: Bool = false
    )
        -> ExpiryStep
    {
        garbage.notePossible()
        let version = UInt32(truncatingIfNeeded: index.rawValue)
        var step = ExpiryStep()
        func run(_ keyspace: inout Keyspace, _ database: DatabaseID) {
            guard step.doneCount < limit, !isPeriodic || durability.periodic.contains(database)
            else { return }
            keyspace.version = version
            keyspace.marksLateWorkers = featureVersion >= FeatureVersion.deliveryOwners
            keyspace.changes.areHeard = isHeard
            keyspace.changes.keepsExpiredElements =
                keyspace.captures.wantsValues && featureVersion >= FeatureVersion.capturedElements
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
        if checksOwnership, !isPeriodic || durability.periodic.contains(.whole(0)) {
            ledger.arrivals.trim(now: now)
        }
        return step
    }

    /// Applies a cluster client's flush.
    ///
    /// - Returns: Whether it met sharded streams, whose names stay until the client's node deletes them (``PartitionFlush``).
    package func flush(_ database: DatabaseID, _ context: borrowing ExecutionContext) -> Bool {
        garbage.notePossible()
        let (index, now) = (context.index, context.now)
        var hadStreams = false
        withKeyspace(of: database) { keyspace in
            keyspace.changes.areHeard = isHeard
            if featureVersion >= FeatureVersion.wholeStreamFlush {
                keyspace.version = UInt32(truncatingIfNeeded: index)
                hadStreams = PartitionFlush.removeAllButNames(from: &keyspace, now: now)
            } else {
                keyspace.removeAll()
            }
            noteChanges(keyspace.changes, in: database)
        }
        return hadStreams
    }
}
