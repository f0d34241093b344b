import Keyspace
import NodeProtocol
import Primitives

/// One replica of a ``ReplicatedState``, with what only that replica knows: its counters, its snapshot in progress and its
/// lifecycle. One thread has it at a time: the event loop, or a worker (``Loan``).
///
/// It inherits the replicated state instead of holding it, so that passing it as a ``ReplicatedState`` hides these members at no cost.
package final class StateMachine: ReplicatedState {
    /// Writes applied since the start.
    package var changeCount = 0
    /// What this replica has served since it was started.
    package var writeCount = 0
    package var writtenByteCount = 0
    /// Whether the present walk has lost output (``Keyspace/takeSnapshotOverflow()``).
    package var hasWalkOverflowed = false
    var sideWalk = SideWalk()
    /// Memory for what the ``requestInParts`` will store.
    var spare = SpareBlock()
    /// Up to which size hashes are kept in one block, in every database.
    package var compactLimits = CompactLimits() {
        didSet {
            keyspace.compactLimits = compactLimits
            for database in numberedDatabases { database.keyspace.compactLimits = compactLimits }
        }
    }
    /// Whether ``keyspace`` has its hash secret and the shard's snapshot, if there was one.
    package var isReady: Bool
    /// While the entry is being applied that splits the shard.
    package var heir: Heir?
    /// Whether the state is empty until a snapshot is loaded from disk.
    package private(set) var isLoading = false

    package override init(kind: Kind, fault: NodeFault? = nil) {
        isReady = kind == .metadata
        super.init(kind: kind, fault: fault)
    }

    // MARK: Starting

    /// Drops the state, to be replaced by ``install(_:)``.
    package func awaitSnapshot() {
        clear()
        (isLoading, isReady) = (true, false)
    }

    /// Makes the shard's keyspace, now that the cluster's hash secret is known, unless a snapshot brings it.
    ///
    /// - Parameters:
    ///   - hashSecret: The metadata's.
    ///   - slots: The slots that the shard served when it was created.
    package func makeReady(hashSecret: UInt64, slots: ServedSlots) {
        guard !isLoading else { return }
        keyspace = Keyspace(hashSecret: hashSecret)
        keyspace.compactLimits = compactLimits
        for database in numberedDatabases { database.empty(hashSecret: hashSecret) }
        self.slots = slots
        isReady = true
    }

    /// Replaces the state by what `reader` has read.
    package func install(_ reader: SnapshotFileReader) {
        dropHeir()
        load(reader)
        sideWalk = SideWalk()
        mayHaveGarbage = true
        (isLoading, isReady) = (false, true)
    }

    /// Drops the whole state; the memory is freed later, in slices.
    package func retire() {
        clear()
        local?.memory = ShardMemory()
        (isLoading, isReady) = (false, true)
    }

    private func clear() {
        dropHeir()
        removeAll()
        sideWalk = SideWalk()
        mayHaveGarbage = true
    }

    // The steps in which ``Replicas`` prefetches a key; see `Keyspace+Prefetch`.

    @inline(__always)
    package func prefetchTable(of key: Span<UInt8>, at location: KeyLocation) -> KeyAhead {
        guard let number = location.database.number else {
            return keyspace.prefetchTable(of: key, slot: location.slot)
        }
        return numberedDatabases[number].keyspace.prefetchTable(of: key, slot: location.slot)
    }

    package func prefetchBucket(of key: KeyHint) {
        guard let number = key.location.database.number else {
            return keyspace.prefetchBucket(slot: key.location.slot, hash: key.hash)
        }
        numberedDatabases[number].keyspace.prefetchBucket(slot: key.location.slot, hash: key.hash)
    }

    package func prefetchEntry(of key: KeyHint) {
        guard let number = key.location.database.number else {
            return keyspace.prefetchEntry(slot: key.location.slot, hash: key.hash)
        }
        numberedDatabases[number].keyspace.prefetchEntry(slot: key.location.slot, hash: key.hash)
    }
}
