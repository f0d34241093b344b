import Commands
import Keyspace
import NodeProtocol
import Primitives
import Topology

/// What a shard may do with a key of database 0.
package enum Custody {
    case own
    /// In an open loan: the home shard may use it.
    case borrowed
    /// Lent, or in a closed loan.
    case frozen
    case foreign
}

extension ReplicatedState {
    package var isHome: Bool { slots.serves(SpreadRules.homeSlot) }

    /// Whether a script in database 0 may come upon a key without custody.
    package var mayLackKeys: Bool {
        checksOwnership && (spreadRules.isActive || !isHome || !ledger.isEmpty)
    }

    package func custody(of key: Span<UInt8>) -> Custody {
        if !ledger.isEmpty, let custody = ledger.custody(of: key), fault != .lentKeyServed || isHome
        {
            return custody
        }
        return owns(spreadRules.placement(of: key)) || PartitionKey.isOne(key) ? .own : .foreign
    }

    /// Whether no other shard can have such a key, except in a loan.
    package func owns(_ placement: SpreadRules.Placement) -> Bool {
        switch placement {
        case .home: isHome
        case .spread(let slot): slots.serves(slot)
        case .moving(let slot, _): isHome && slots.serves(slot)
        }
    }

    /// Applies the rules of the entry `index`, and returns whether they were new.
    package func adopt(_ rules: SpreadRules, index: LogIndex) -> Bool {
        guard rules.version > spreadRules.version else { return false }
        if featureVersion >= FeatureVersion.exactWatches {
            numberedDatabases[0].keyspace.removed.noteRules(
                version: UInt32(truncatingIfNeeded: index.rawValue),
                replacesGoal: spreadRules.version > 0 && rules.goal != spreadRules.goal)
        }
        spreadRules = rules
        // A client may have cached a key, or its absence, that another shard will change.
        invalidateCaches(of: SpreadRules.database)
        return true
    }

    /// Whether the owners' replies to a transaction hold. The home shard's share of a command fails only for a sharded stream's name.
    package func permits(_ decision: TransactionDecision) -> Bool {
        ledger.decisions.permits(decision)
            && (!decision.hasHomeShare || numberedDatabases[0].keyspace.shardedStreamCount == 0)
    }

    /// The commit point of a transaction with shipped commands.
    package func commit(_ decision: TransactionDecision) { ledger.decisions.commit(decision) }

    /// Whether a request has written a borrowed key that is now absent. `last` is the shard's log index.
    func wasWrittenInLoan(
        absent place: borrowing Place, _ record: KeyLedger.Borrowed, last: UInt64
    ) -> Bool {
        let (database, next) = (numberedDatabases[0], UInt32(truncatingIfNeeded: last &+ 1))
        let age = next &- record.version
        if featureVersion >= FeatureVersion.exactWatches,
            database.keyspace.hasForgottenRemovals(
                after: last &+ 1 &- UInt64(age), through: last + 1)
        {
            return true
        }
        return database.keyspace.lastVersion(ofAbsent: place).map { next &- $0 < age } ?? false
    }

    /// A key of database 0 as it is now, and the size of its value if that is a string or a document.
    package func mark(ofSpread key: Span<UInt8>, now: Int64) -> (mark: KeyMark, byteCount: Int) {
        let database = numberedDatabases[0]
        let place = database.keyspace.locate(key, now: now)
        let hasValue = place.type == .string || place.type == .json
        return (
            database.keyspace.mark(at: place),
            hasValue ? database.keyspace.transferredByteCount(at: place) : 0
        )
    }

    /// Whether database 0 has just been flushed here, and perhaps not yet on other shards. Only the home shard knows whether the flush
    /// still has its hold. A snapshot doesn't record a flush, so one may have come just before it.
    package func mayBeInFlush(at time: Int64) -> Bool {
        let database = numberedDatabases[0]
        let flushedAt = max(database.keyspace.flushedAt, database.keyspace.snapshotTime)
        return time < flushedAt + Int64(KeyLoanRequest.flushHoldMilliseconds)
    }

    /// To be called when database 0 was built from a snapshot or a split.
    func suspendExpiryOfFrozenKeys() {
        for key in ledger.frozenKeys { numberedDatabases[0].keyspace.suspendExpiry(of: key.span) }
    }

    /// Updates what a borrowed key takes on behalf of its owner. Growth within an open loan counts for the home shard.
    func measureCopy(of key: [UInt8]) {
        guard let record = ledger.record(of: key.span) else { return }
        let isCopy = record.state == .open ? record.source == .owner : record.state != .stays
        let byteCount = isCopy ? numberedDatabases[0].keyspace.storedByteCount(of: key.span) : 0
        ledger.setCopiedByteCount(byteCount, of: key.span)
    }

    /// The victims that are in no loan. Evicting a frozen value would report a key that lives on, on the other shard.
    package func withoutLoanedKeys(_ prints: [KeyPrint], of database: DatabaseID) -> [KeyPrint] {
        guard database == SpreadRules.database, !ledger.isEmpty, fault != .loanedKeyEvicted else {
            return prints
        }
        return prints.filter { print in
            !numberedDatabases[0].keyspace.hasKey(print) { ledger.custody(of: $0) != nil }
        }
    }
}

extension StateMachine {
    /// Whether this shard owns a key, and has it as the home shard's notice describes.
    package func confirms(_ notice: LoanNotice, of key: Span<UInt8>) -> Bool {
        guard isReady, owns(spreadRules.placement(of: key)) else { return false }
        let database = numberedDatabases[0]
        let version = database.keyspace.storedVersion(at: database.keyspace.locate(key, now: .min))
        return notice == .unchanged(version: version)
    }

    /// What ``Keyspace/memoryByteCount`` includes of other shards' keys. Counting it would let a read evict keys or refuse writes.
    package func borrowedByteCount(of database: DatabaseID) -> Int {
        guard ledger.copiedByteCount > 0, database == SpreadRules.database else { return 0 }
        return min(ledger.copiedByteCount, numberedDatabases[0].keyspace.memoryByteCount)
    }
}

extension ServedSlots {
    package func lastSlot(ofRangeWith slot: SlotID) -> SlotID {
        ranges.first { $0.last >= slot }?.last ?? slot
    }
}
