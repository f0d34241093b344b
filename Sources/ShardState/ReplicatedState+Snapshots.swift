import Commands
import Keyspace
import NodeProtocol
import Primitives
import Topology

/// What snapshots and state checksums cover.
extension ReplicatedState {
    /// The first block of a snapshot: all durable state but the keys and the ``CaptureOutbox``'s items, which encode themselves.
    func snapshotHead(missesParts: Bool) -> [UInt8] {
        guard kind == .shard else { return metadata.encode() }
        var bytes: [UInt8] = []
        slots.encode(into: &bytes)
        blockedClients.encode(into: &bytes)
        bytes.append(littleEndian: lastToken)
        if featureVersion >= FeatureVersion.scriptClock {
            bytes.append(littleEndian: UInt64(bitPattern: scriptClock.lastLogged))
        }
        if featureVersion >= FeatureVersion.loggedMessages {
            outbox.encode(into: &bytes)
            relayMarks.encode(into: &bytes)
        }
        let parts = missesParts ? RequestInParts() : requestInParts
        let hasCounts = !subscriberCounts.isEmpty
        let removed = removedKeys
        let hasMore =
            hasCounts || checksOwnership || !captureOutbox.isUnused || scriptClock.leadEnd != 0
            || durability.epoch != 0 || !removed.isEmpty || clockCorrection != .none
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
        if durability.epoch != 0 {
            bytes.append(ShardHead.durabilityMark)
            durability.encode(into: &bytes)
        }
        if !removed.isEmpty {
            bytes.append(ShardHead.removedKeysMark)
            removed.encode(into: &bytes)
        }
        if clockCorrection != .none {
            bytes.append(ShardHead.clockCorrectionMark)
            clockCorrection.encode(into: &bytes)
            bytes.append(littleEndian: scriptClock.settledAt)
        }
        if !captureOutbox.isUnused {
            bytes.append(ShardHead.capturesMark)
            captureOutbox.encodeHead(into: &bytes)
        }
        if hasCounts { subscriberCounts.encode(into: &bytes) }
        return bytes
    }

    /// Replaces the state by what `reader` has read, and rebuilds what is derived from it.
    func load(_ reader: SnapshotFileReader) {
        reader.finish(into: self)
        suspendExpiryOfFrozenKeys()
        ledger.keys(of: nil).forEach(measureCopy)
        indexOutbox()
        (budget, grant) = (EntryBudget(), nil)
    }

    // MARK: Checksums

    package func stateHash() -> UInt64 {
        switch kind {
        case .metadata: metadata.stateHash()
        case .shard: stateHash(ofSharded: keyspace.stateHash()) ^ removedKeys.stateHash
        }
    }

    /// The hash that the state would have without a key of the sharded keyspace, and without what its changes leave in ``RemovedKeys``.
    package func stateHash(without key: [UInt8]) -> UInt64 {
        stateHash(ofSharded: keyspace.stateHash(without: key))
            ^ removedKeys.filter { !$0.isSharded }.stateHash
    }

    /// Of what belongs to a shard's state and is in no database.
    package var stateHashBesideKeys: UInt64 {
        var hash =
            slots.stateHash() ^ blockedClients.stateHash() ^ requestInParts.stateHash
            ^ scripts.stateHash
            ^ subscriberCounts.stateHash
        hash ^= outbox.stateHash ^ relayMarks.stateHash ^ captureOutbox.stateHash
        hash ^=
            durability.stateHash ^ clockCorrection.stateHash
            ^ UInt64(bitPattern: scriptClock.settledAt)
        if checksOwnership { hash ^= SplitMix64.mix(spreadRules.version << 16) ^ ledger.stateHash }
        if featureVersion != FeatureVersion.first {
            hash ^= SplitMix64.mix(~UInt64(featureVersion))
        }
        if scriptClock.lastLogged != 0 {
            hash ^= SplitMix64.mix(~UInt64(bitPattern: scriptClock.lastLogged))
            hash ^= UInt64(bitPattern: scriptClock.leadEnd)
        }
        return lastToken == 0 ? hash : hash ^ SplitMix64.mix(lastToken)
    }

    private func stateHash(ofSharded hash: UInt64) -> UInt64 {
        var hash = hash ^ stateHashBesideKeys
        for (number, database) in numberedDatabases.enumerated()
        where database.keyspace.keyCount > 0 {
            hash ^= SplitMix64.mix(database.keyspace.stateHash() &+ UInt64(number))
        }
        return hash
    }
}
