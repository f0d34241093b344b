import Primitives

/// The keys that a shard has of one database, with their values and deadlines.
///
/// A shard of the cluster's keyspace has some of the slots, and a table for each. A database that one
/// shard holds as a whole has a single table.
///
/// Replicas that make the same changes hold the same state, with the same order of a hash's fields, and
/// remove expired keys in the same order. `hashSecret` decides where in its table a key is, and so the order
/// in which keys are walked. The time is an argument of each call, in milliseconds since the epoch.
package struct Keyspace: ~Copyable {
    package static let noDeadline = Entry.noDeadline

    private let addressOnly = AddressOnly()
    private(set) var hashSecret: UInt64
    var tables: SlotTables
    var expiries = KeyDeadlines()
    /// Raised by every change, so that a ``Place`` from before the change is refused.
    var generation: UInt64 = 0
    /// Keys in all slots, expired ones that have not been removed yet included.
    package internal(set) var keyCount = 0
    /// How many of them are missing, and only there because somebody computes their value: see ``CacheMark``.
    var leaseCount = 0
    /// How many keys are of types that are never evicted, and what they have of ``byteCount``.
    var kept = (count: 0, byteCount: 0)
    /// How many keys are those of partitions, which clients don't see.
    package private(set) var partitionCount = 0
    /// How many keys hold a ``StreamSharding``.
    package private(set) var shardedStreamCount = 0
    /// Keys as clients count them: expired ones that have not been removed yet included.
    package var shownKeyCount: Int { keyCount - leaseCount - partitionCount }
    /// Bytes of the blocks that hold keys and short values; hashes that are not compact and
    /// streams count the bytes of what they hold besides. It depends on ``compactLimits``.
    package internal(set) var byteCount = 0
    /// Entries with a deadline of their own, leases included.
    private var timedCount = 0
    /// How many keys have a TTL. It is the same on all replicas.
    package var expiringKeyCount: Int { timedCount - leaseCount }
    /// How many keys have a deadline, or elements whose time will come. A key whose deadline was taken away may
    /// still be counted until that time has come, so replicas may differ.
    package var deadlineCount: Int { max(0, expiries.count - leaseCount) }
    /// About when those expire, on average; `nil` where there are none.
    package var meanDeadline: Double? { expiries.meanDeadline }
    /// Hashes and collections are kept compact up to these; one that exceeds them when it is changed is spread out
    /// then, and stays so.
    package var compactLimits = CompactLimits()

    /// What each key gets that is made or changed: the low 32 bits of the index that the present entry of the log has.
    package var version: UInt32 = 0
    /// The shard's, which gives it to each of its databases.
    package var clockCorrection = ClockCorrection.none
    /// Keys that have come with a snapshot count as used at this time.
    package var snapshotTime: Int64 = 0
    /// How fast the uses of keys are forgotten.
    package var halfLife = HalfLife.standard
    /// What has changed, for whoever listens.
    package var changes = KeyChanges()
    /// The capture rules. They follow from the keys, and from the shard's outbox.
    package internal(set) var captures = CaptureIndex()
    /// `nil` without search indexes and aliases.
    var indexes: IndexCatalog?
    let outlines = OutlineCache()
    var knownQueues = KnownQueues()
    /// Entries of another era have yet to be written by the snapshot under way. Without a snapshot all
    /// entries are of this era.
    var era: UInt32 = 0
    var walk = SnapshotWalk()
    /// The tables that ``removeAll()`` took away while a snapshot still needed them, by slot; else empty.
    var detached: [EntryTable] = []
    private var detachedByteCount = 0
    private var graveyard = Graveyard()
    var defragmenter = Defragmenter()
    /// Keys that may have a sorted set with stale rows (``MemberIndex``).
    var unsweptKeys: [[UInt8]] = []
    /// Memory for the next large string; else empty.
    package var spare = SpareBlock()
    /// See ``restore(_:from:isLast:of:at:)``.
    var partlyRestored: PartlyRestored?
    /// Allocated by the first ``beginUndo()``, and reused.
    var undoLog = Box<UndoLog>()
    /// Set while changes are recorded. Every mutator that a command reaches must record its inverse.
    var undo: UndoRecorder?
    /// A snapshot has it beside the keys.
    package var removed = RemovedKeys(isActive: false)
    /// The stamp of the last flush that this replica has applied. It is not in snapshots, so only reads may depend on it.
    package var flushedAt = Int64.min

    /// An empty keyspace.
    ///
    /// - Parameters:
    ///   - hashSecret: The same on all replicas of a cluster, so that cursors of `SCAN` survive a
    ///     failover.
    ///   - isWhole: Whether it is a whole database, whose keys all have the slot of the database.
    package init(hashSecret: UInt64, isWhole: Bool = false) {
        self.hashSecret = hashSecret
        tables = SlotTables(count: isWhole ? 1 : SlotID.count)
    }

    deinit {
        var rest = graveyard
        for value in walk.values where !value.entry.isHeld { rest.bury(value.entry) }
        rest.bury(detached, byteCount: detachedByteCount)
        rest.freeAll()
        for index in 0..<tables.count { tables[index].forEach { $0.free() } }
    }

    package func keyCount(in slot: SlotID) -> Int { tables[table(of: slot)].count }

    /// Whether all keys are in one table.
    var isWhole: Bool { tables.count == 1 }

    /// Removes every key. Their memory is freed by ``freeSome(limit:)``.
    package mutating func removeAll() {
        dropPartlyRestored()
        removed.noteFlush()
        let flushed = FlushedKeys(
            tables: tables.takeAll(), expiries: expiries,
            counts: (keyCount, leaseCount, partitionCount, shardedStreamCount, byteCount),
            timedCount: timedCount, kept: kept, captures: captures, indexes: indexes.take())
        if let undo { undo.value.didFlush(flushed) } else { release(flushed) }
        expiries.removeAll()
        defragmenter = Defragmenter()
        keyCount = 0
        (leaseCount, timedCount) = (0, 0)
        kept = (0, 0)
        captures.removeStreams()
        outlines.removeAll()
        partitionCount = 0
        shardedStreamCount = 0
        byteCount = 0
        generation += 1
        if changes.areHeard { changes.appendRemovalOfAll() }
    }

    /// Frees flushed keys, or leaves them to the snapshot under way.
    mutating func release(_ keys: FlushedKeys) {
        let byteCount = keys.counts.bytes + Self.tableByteCount * keys.counts.keys
        if let indexes = keys.indexes { bury(indexes.items.compactMap(\.index)) }
        if walk.isActive, detached.isEmpty {
            (detached, detachedByteCount) = (keys.tables, byteCount)
        } else {
            graveyard.bury(keys.tables, byteCount: byteCount)
        }
    }

    /// Reverts ``removeAll()``.
    mutating func reinstate(_ keys: FlushedKeys) {
        precondition(keyCount == 0, "a flush is reverted over \(keyCount) keys")
        for (index, table) in keys.tables.enumerated() { tables[index] = table }
        (expiries, kept, timedCount) = (keys.expiries, keys.kept, keys.timedCount)
        (keyCount, leaseCount, partitionCount, shardedStreamCount, byteCount) = keys.counts
        (captures, indexes) = (keys.captures, keys.indexes)
    }

    // MARK: Hot path

    /// Every change of a key comes by here; only ``removeAll()`` has its own way.
    @inline(__always)
    mutating func note(_ kind: KeyChanges.Kind, of entry: Entry) {
        entry.version = version
        removed.noteChange(version)
        if changes.areHeard { tell(kind, of: entry) }
        if indexes != nil { noteForIndexes(entry) }
        if kind != .deadline, entry.isDocument { forgetOutline(of: entry) }
    }

    @inline(never)
    private mutating func tell(_ kind: KeyChanges.Kind, of entry: Entry) {
        changes.append(kind, of: entry.key)
    }

    /// Looks `key` up.
    ///
    /// - Parameters:
    ///   - key: The key.
    ///   - slot: The key's slot, if it is known already.
    ///   - now: A key or field whose deadline is not later counts as absent.
    /// - Returns: What was found; good until the next change.
    @inline(never)
    package func locate(_ key: Span<UInt8>, slot: SlotID? = nil, now: Int64) -> Place {
        locateInPlace(key, slot: slot, now: now)
    }

    /// The same without a call, for the one look-up that nearly all commands make.
    @inline(__always)
    package func locateInPlace(_ key: Span<UInt8>, slot: SlotID?, now: Int64) -> Place {
        let hash = Entry.hash(of: key, secret: hashSecret)
        let table = isWhole ? 0 : Int((slot ?? SlotID(key: key)).rawValue)
        let entry = tables[table].find(key, hash: hash)
        let end = entry?.end ?? Self.noDeadline
        return Place(
            hash: hash, table: table, now: now, entry: entry, generation: generation,
            type: end > now ? entry?.type : nil, deadline: entry?.deadline ?? Self.noDeadline,
            end: end)
    }

    func table(of slot: SlotID) -> Int { isWhole ? 0 : Int(slot.rawValue) }

    func table(of entry: Entry) -> Int { isWhole ? 0 : Int(SlotID(key: entry.key).rawValue) }

    /// Removes what is at `place`; returns whether there was a key that had not expired.
    @discardableResult
    package mutating func remove(_ place: inout Place) -> Bool {
        check(place)
        let wasPresent = place.isPresent
        if let entry = place.entry {
            unlink(entry, table: place.table, hash: place.hash)
            refresh(&place, entry: nil)
        }
        return wasPresent
    }

    /// Sets or, with ``noDeadline``, takes away the deadline of a key that is present.
    package mutating func setDeadline(_ deadline: Int64, at place: inout Place) {
        let entry = presentEntry(place)
        undo?.value.touch(entry)
        willChange(entry, .deadline)
        assign(deadline, to: entry)
        expiries.update(entry, hash: place.hash)
        refresh(&place, entry: entry)
    }

    // MARK: Expiry

    /// No deadline of a key or field is earlier; `nil` when there is none.
    package var earliestDeadlineBound: Int64? { expiries.earliestDeadline }

    /// How often ``expireStep(now:limit:isMemoryFull:)`` has come to a key whose deadline had moved later. No part of the state: it
    /// depends on what was restored from a snapshot.
    package var postponedCount: Int { expiries.postponedCount }
    /// Whether the next expiry step runs at ``FeatureVersion/deliveryOwners``.
    package var marksLateWorkers = false
    /// How many keys, fields and holders of locks ``expireStep(now:limit:isMemoryFull:)`` has removed. No part of the state either.
    package private(set) var expiredCount = 0
    /// How many of those were hash fields or set members.
    package private(set) var expiredFieldCount = 0

    /// Does what is due at `now`, the earliest first: removes keys, fields and holders of locks whose deadline isn't later, and lets
    /// scheduled entries enter their streams.
    ///
    /// What is done is the same on every replica with the same keys.
    ///
    /// - Parameters:
    ///   - now: The time.
    ///   - limit: About how much may be done.
    ///   - isMemoryFull: Whether recurring stream entries are postponed.
    /// - Returns: How much was done: 1 for each key, field or small entry.
    @discardableResult
    package mutating func expireStep(now: Int64, limit: Int, isMemoryFull: Bool = false) -> Int {
        var done = 0
        var prefetched = (due: Int64.min, untilDone: 0)
        while done < limit, let entry = expiries.firstExpired(now: now) {
            let due = entry.due
            if entry.type == .stream, due != prefetched.due || done >= prefetched.untilDone {
                expiries.prefetchFirstStreams()
                prefetched = (due, done + 48)
            }
            // The key ends, unless the time of an element comes first.
            var isLast = true
            if entry.deadline > due {
                let addedCount = entry.type == .stream ? entry.stream.addedCount : 0
                if changes.keepsExpiredElements { done += keepEarliestElement(of: entry) >> 10 }
                switch takeEarliestElement(of: entry, now: now, isMemoryFull: isMemoryFull) {
                case .removed(let isLastElement):
                    isLast = isLastElement
                    if entry.type == .hash || entry.type == .set {
                        note(entry.type == .hash ? .fieldEnded : .memberEnded, dueOf: entry)
                        expiredFieldCount += 1
                        // A member is removed from three trees.
                        if entry.type == .set { done += 2 }
                    }
                    if isLast { note(.nothingLeft, dueOf: entry) }
                case .entered(let cost):
                    for _ in addedCount..<max(addedCount, entry.stream.addedCount) {
                        note(.entryEntered, dueOf: entry)
                    }
                    done += cost
                    continue
                case .notDue: continue
                }
            } else if !entry.isLease {
                note(.keyEnded, dueOf: entry)
                if !captures.isEmpty { done += keepLastValue(of: entry) >> 10 }
                if partlyRestored != nil { dropPartlyRestored(ifHeldBy: entry) }
            }
            if isLast {
                unlink(entry, table: table(of: entry), hash: entry.hash(secret: hashSecret))
            }
            expiredCount += 1
            done += 1
        }
        if done > 0 { generation += 1 }
        return done
    }

    mutating func note(_ due: KeyChanges.Due, dueOf entry: Entry) {
        if changes.areHeard { changes.dues.append((due, [UInt8](copying: entry.key))) }
    }

    /// Advances the resize of a numbered database's table. Otherwise only insertions and removals do, and lookups probe two
    /// tables for as long as the set of keys stays the same.
    package mutating func continueResize(bucketCount: Int) {
        if isWhole { tables[0].continueResize(bucketCount: bucketCount, secret: hashSecret) }
    }

    // MARK: Entries

    func check(_ place: borrowing Place) {
        precondition(
            place.generation == generation,
            "a place of generation \(place.generation) used in \(generation)")
    }

    func presentEntry(_ place: borrowing Place) -> Entry {
        check(place)
        guard let entry = place.entry, place.isPresent else {
            preconditionFailure("the value of a key that is absent")
        }
        return entry
    }

    @inline(__always)
    mutating func refresh(_ place: inout Place, entry: Entry?) {
        generation += 1
        place.generation = generation
        place.entry = entry
        place.deadline = entry?.deadline ?? Self.noDeadline
        place.end = entry?.end ?? Self.noDeadline
        place.type = place.end > place.now ? entry?.type : nil
    }

    mutating func link(_ entry: Entry, at place: inout Place) {
        undo?.value.didCreate(entry)
        note(.value, of: entry)
        entry.use = place.now == .min ? .unknown : KeyUse(at: place.now)
        tables[place.table].insert(entry, hash: place.hash, secret: hashSecret)
        count(entry, by: 1)
        byteCount += Self.accountedByteCount(entry)
        refresh(&place, entry: entry)
    }

    mutating func unlink(_ entry: Entry, table: Int, hash: UInt64) {
        if let undo { recordRemoval(of: entry, in: undo) }
        removed.add(hash, version: entry.version)
        willChange(entry, .removal)
        tables[table].remove(entry, hash: hash, secret: hashSecret)
        expiries.remove(entry)
        defragmenter.noteRemoval(keyCount: keyCount)
        count(entry, by: -1)
        byteCount -= Self.accountedByteCount(entry)
        release(entry)
    }

    mutating func count(_ entry: Entry, by difference: Int) {
        keyCount += difference
        countIfTimed(entry, by: difference)
        countIfKept(entry, by: difference)
        if entry.type == .sharding { shardedStreamCount += difference }
        if entry.type != .string, difference > 0 { noteIfLongQueue(entry) }
        if PartitionKey.isOne(entry.key) { countHidden(entry, by: difference) }
    }

    @inline(never)
    private mutating func countHidden(_ entry: Entry, by difference: Int) {
        partitionCount += difference
        // A ``RestoreReceipt`` always has a TTL, which clients must not see counted.
        if entry.type == .once { timedCount &-= difference }
    }

    @inline(__always)
    mutating func countIfTimed(_ entry: Entry, by difference: Int) {
        if entry.deadline != Self.noDeadline { timedCount &+= difference }
    }

    /// Changes the deadline of an entry that is in a table.
    @inline(__always)
    mutating func assign(_ deadline: Int64, to entry: Entry) {
        guard entry.deadline != deadline else { return }
        countIfTimed(entry, by: -1)
        entry.deadline = deadline
        countIfTimed(entry, by: 1)
    }

    mutating func countIfKept(_ entry: Entry, by difference: Int) {
        guard !entry.type.mayBeEvicted else { return }
        kept.count += difference
        kept.byteCount += difference * Self.accountedByteCount(entry)
        if entry.type == .stream { indexCapture(of: entry, by: difference) }
        if entry.type == .index { list(definition: entry, by: difference) }
    }

    static func accountedByteCount(_ entry: Entry) -> Int {
        let own = entry.granules * 16 + 16
        return entry.isCompact ? own : own + entry.spreadAccountedByteCount
    }

    // MARK: Freeing

    /// Whether ``freeSome(limit:)`` has something to do.
    package var hasGarbage: Bool { !graveyard.isEmpty || !unsweptKeys.isEmpty }

    /// What was removed and still takes memory.
    package var garbageByteCount: Int { graveyard.byteCount + detachedByteCount }

    /// The same, in large values and tables.
    package var garbageCount: Int { graveyard.count }

    var byteCountWithTables: Int { byteCount + Self.tableByteCount * keyCount }

    /// Frees what was removed and was too much to be freed at once.
    ///
    /// - Parameter limit: About how many keys and fields to free.
    package mutating func freeSome(limit: Int) {
        // To check a row takes about as long as to free four keys.
        if graveyard.isEmpty { sweep(limit: limit / 4 + 1) } else { graveyard.free(limit: limit) }
    }

    /// Whether ``defragment(limit:)`` has work to do.
    package var isDefragmenting: Bool { defragmenter.isActive && undo == nil }

    /// Moves about `limit` keys to new addresses (see ``Defragmenter``), and returns how many. Invalidates every ``Place``.
    @discardableResult
    package mutating func defragment(limit: Int) -> Int {
        precondition(undo == nil, "defragmentation during an undo recording")
        generation += 1
        return defragmenter.step(
            tables: &tables, expiries: &expiries, secret: hashSecret, limit: limit)
    }

    /// Takes over what `other` holds, and its secret. What was here goes the way of ``removeAll()``, and
    /// a snapshot under way ends.
    package mutating func replaceContents(with other: inout Keyspace) {
        precondition(!other.walk.isActive, "a keyspace under a snapshot is taken over")
        for value in walk.values where !value.entry.isHeld {
            graveyard.bury(value.entry)
        }
        buryDetached()
        walk = SnapshotWalk()
        defragmenter = Defragmenter()
        swap(&tables, &other.tables)
        swap(&expiries, &other.expiries)
        hashSecret = other.hashSecret
        era = other.era
        swap(&keyCount, &other.keyCount)
        (leaseCount, timedCount) = (other.leaseCount, other.timedCount)
        (kept, captures, knownQueues) = (other.kept, other.captures, other.knownQueues)
        partitionCount = other.partitionCount
        shardedStreamCount = other.shardedStreamCount
        swap(&byteCount, &other.byteCount)
        swap(&indexes, &other.indexes)
        outlines.removeAll()
        generation += 1
        bury(&other)
    }

    /// Takes everything from `other`, only to free it.
    package mutating func bury(_ other: inout Keyspace) {
        graveyard.bury(other.tables.takeAll(), byteCount: other.byteCountWithTables)
        if let indexes = other.indexes.take() { bury(indexes.items.compactMap(\.index)) }
        other.removeAll()
    }

    /// Frees an entry that was never in a table.
    mutating func bury(_ entry: Entry) { graveyard.bury(entry) }

    mutating func bury(_ indexes: [SearchIndex]) { graveyard.bury(indexes) }

    mutating func freeBuried() { graveyard.freeAll() }

    mutating func buryDetached() {
        graveyard.bury(detached, byteCount: detachedByteCount)
        (detached, detachedByteCount) = ([], 0)
    }

    /// Frees an entry that is in no table any more, or leaves it to the snapshot that is writing it.
    mutating func release(_ entry: Entry) {
        if entry.isHeld {
            // The snapshot frees it.
            entry.isHeld = false
        } else {
            graveyard.bury(entry)
        }
    }
}
