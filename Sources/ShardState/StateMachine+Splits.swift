import Keyspace
import NodeProtocol
import Primitives
import Topology

/// The state of a child, while it is taken from its parent's.
package struct Heir {
    package let machine: StateMachine
    package var cursor: Keyspace.SplitCursor
    /// Set until the child has its spread keys of database 0.
    package var spreadKeys: WholeSplit?
    var partitions = PartitionSplit()
    /// The parent's, from before it gave any database away.
    var removedKeys = RemovedKeysByDatabase()
}

/// Dividing a shard's state (docs/decisions/0053).
extension StateMachine {
    /// Gives up the slots from `slot` on, with their whole databases. No key is served until the split ends.
    package func beginSplit(at slot: SlotID, hashSecret: UInt64) {
        let child = StateMachine(kind: .shard)
        let (lower, upper) = slots.halves(at: slot)
        child.compactLimits = compactLimits
        child.makeReady(hashSecret: hashSecret, slots: upper)
        slots = lower
        let (partitions, removed) = (PartitionSplit(of: self), removedKeys)
        for number in numberedDatabases.indices
        where DatabaseID.whole(number).slot.map(upper.serves) == true {
            swap(&numberedDatabases[number].keyspace, &child.numberedDatabases[number].keyspace)
        }
        // Nothing is evicted or sampled until the counts are right again.
        local?.memory.databases.removeAll()
        heir = Heir(machine: child, cursor: keyspace.beginSplit(at: slot, into: &child.keyspace))
        heir?.partitions = partitions
        heir?.removedKeys = removed
        if spreadRules.isActive || !ledger.isEmpty { heir?.spreadKeys = WholeSplit() }
        (child.spreadRules, child.ledger) = (spreadRules, ledger.split(off: upper))
        if fault == .childMissesLedger { child.ledger = child.ledger.withoutLoans }
    }

    /// Goes on for about so many keys.
    ///
    /// - Returns: Whether the child's keys are complete.
    package func continueSplit(keyCount: Int) -> Bool {
        guard var heir else { return true }
        defer { self.heir = heir }
        guard heir.partitions.isDone else {
            heir.partitions.advance(self, heir.machine, keyCount: keyCount)
            return false
        }
        if let split = heir.spreadKeys {
            let (rules, upper, isHome) = (spreadRules, heir.machine.slots, isHome)
            let isDone = split.advance(
                from: &numberedDatabases[0].keyspace,
                into: &heir.machine.numberedDatabases[0].keyspace, limit: keyCount
            ) {
                upper.serves(
                    !isHome || PartitionKey.isOne($0)
                        ? SlotID(key: $0) : rules.placement(of: $0).destination)
            }
            if isDone { heir.spreadKeys = nil }
            return false
        }
        return keyspace.continueSplit(&heir.cursor, into: &heir.machine.keyspace, limit: keyCount)
    }

    /// Makes the heir the state of `child`, which has none.
    package func endSplit(into child: StateMachine) {
        guard let removed = heir?.removedKeys, let heir = heir.take()?.machine else { return }
        swap(&child.keyspace, &heir.keyspace)
        for (own, given) in zip(child.numberedDatabases, heir.numberedDatabases) {
            swap(&own.keyspace, &given.keyspace)
        }
        child.compactLimits = compactLimits
        (child.slots, child.spreadRules, child.ledger) = (heir.slots, spreadRules, heir.ledger)
        child.suspendExpiryOfFrozenKeys()
        child.blockedClients = blockedClients.heir()
        (child.featureVersion, child.lastToken, child.scripts) = (
            featureVersion, lastToken, scripts
        )
        (child.scriptClock, child.relayMarks) = (scriptClock, relayMarks)
        child.durability = durability
        for half in [self, child] {
            half.setRemovedKeys(removed.inherited(by: half.slots))
            half.restore(clockCorrection)
        }
        child.local?.memory.toldRoundCount = local?.memory.toldRoundCount ?? 0
        (child.isReady, child.mayHaveGarbage) = (true, true)
        child.noteHiddenKeys()
        if fault != .childMissesCaptures { child.captureOutbox = captureOutbox.heir(of: firstSlot) }
        child.indexOutbox()
        indexOutbox()
    }

    /// Drops the heir, if there is one; the memory is freed later, in slices.
    package func dropHeir() {
        if let heir = heir.take()?.machine { bury(heir) }
    }

    /// Takes the keys of a state that is no longer used, to free them in slices.
    package func bury(_ other: StateMachine) {
        keyspace.bury(&other.keyspace)
        for database in other.numberedDatabases { keyspace.bury(&database.keyspace) }
        mayHaveGarbage = true
    }

    /// About what the smaller half would take in memory after a split at `slot`.
    package func lesserByteCount(ofSplitAt slot: SlotID, from generator: inout SeededGenerator)
        -> Int
    {
        func byteCount(of half: ServedSlots) -> Int {
            var sum = 0
            for range in half.ranges {
                sum += keyspace.estimatedByteCount(of: range.slots, from: &generator)
            }
            for (number, database) in numberedDatabases.enumerated() {
                if number == 0, spreadRules.isActive { continue }
                let isHome = DatabaseID.whole(number).slot.map(half.serves) == true
                if database.keyspace.partitionCount > 0 {
                    sum += database.keyspace.estimatedByteCount(from: &generator) {
                        PartitionKey.isOne($0) ? half.serves(SlotID(key: $0)) : isHome
                    }
                } else if isHome {
                    sum += database.keyspace.memoryByteCount
                }
            }
            if spreadRules.isActive {
                sum += numberedDatabases[0].keyspace.estimatedByteCount(from: &generator) {
                    half.serves(PartitionKey.isOne($0) ? SlotID(key: $0) : spreadRules.slot(of: $0))
                }
            }
            return sum
        }
        let (lower, upper) = slots.halves(at: slot)
        return min(byteCount(of: lower), byteCount(of: upper))
    }
}
