import Primitives

/// The last versions of a keyspace's removed keys. Without them, a key that was created and deleted again would look unchanged to `WATCH`.
///
/// It is replicated from ``FeatureVersion/removedKeys`` on, and keeps the most recently written keys. So the expiry or eviction of
/// old keys doesn't displace them.
///
/// Invariants:
/// - A removed key's last version is in a record, or is not later than the floor of the last flush or trim.
/// - Replicas remove the same keys in the same order, so they keep the same records.
/// - A rolled-back removal leaves no trace.
package struct RemovedKeys {
    private struct Record {
        let hash: UInt64
        var version: UInt32
        /// The previous record of the same bucket, or -1.
        let previous: Int32
    }

    /// How many records remain when twice as many are trimmed. A change needs a feature version.
    package static var keptCount: Int { 32_768 }
    private static var bucketCount: Int { 1024 }
    /// Stands for the spread rules, whose last version is recorded like a key's.
    private static var rulesHash: UInt64 { 0 }

    package let isActive: Bool
    /// The version of the last change of any key.
    private(set) var lastChange: UInt32 = 0
    /// ``lastChange`` at the last flush.
    private var flushFloor: UInt32?
    /// The latest version of the records that were dropped since.
    private(set) var trimFloor: UInt32?
    private var records: [Record] = []
    /// By bucket: its last record, or -1. Empty without records.
    private var heads: [Int32] = []
    /// During an undo recording: ``lastChange`` at its start, and the floor that its flush will set.
    private var undo: (lastChange: UInt32, flushFloor: UInt32?)?
    /// The keys that it has removed.
    private var uncommitted = SmallArray<(hash: UInt64, version: UInt32)>()

    /// Not part of the state.
    var watched = WatchedKeys()

    package init(isActive: Bool) { self.isActive = isActive }

    package var isUnused: Bool {
        !isActive || lastChange == 0 && flushFloor == nil && trimFloor == nil && records.isEmpty
    }

    // MARK: Changes

    /// A loan stores keys with the version of the previous entry, which must not hide a change of the present one.
    @inline(always)
    mutating func noteChange(_ version: UInt32) {
        if version &+ 1 != lastChange { lastChange = version }
    }

    @inline(always)
    mutating func add(_ hash: UInt64, version: UInt32) {
        guard isActive else { return }
        guard undo == nil else { return uncommitted.append((hash, version)) }
        record(hash, version: version)
    }

    @inline(never)
    private mutating func record(_ hash: UInt64, version: UInt32) {
        if let floor = trimFloor ?? flushFloor, age(of: version) >= age(of: floor) {
            guard !watched.isEmpty, let watch = watched[hash] else { return }
            let raised = later(version, than: watch.floor)
            return watched.update(hash) { $0.floor = raised }
        }
        // A lock that is taken again and again needs only one record.
        if !heads.isEmpty, case let head = Int(heads[Self.bucket(of: hash)]), head >= 0,
            records[head].hash == hash
        {
            return records[head].version = later(version, than: records[head].version)
        }
        append(hash, version: version)
        if records.count == 2 * Self.keptCount { trim() }
    }

    /// All keys were removed at once.
    mutating func noteFlush() {
        guard !isUnused else { return }
        guard undo != nil else { return flush(floor: lastChange) }
        undo?.flushFloor = lastChange
        uncommitted = SmallArray()
    }

    /// The shard has logged other spread rules, at `version`. Once they have another goal, a key can leave and come back without a
    /// trace here, so every absent key counts as removed at the last step toward the former goal.
    package mutating func noteRules(version: UInt32, replacesGoal: Bool) {
        guard isActive else { return }
        noteChange(version)
        if replacesGoal { flushFloor = later(latestVersion(of: Self.rulesHash), or: trimFloor) }
        add(Self.rulesHash, version: version)
    }

    @inline(always)
    mutating func beginUndo() {
        assert(undo == nil && uncommitted.isEmpty, "undo recordings are nested")
        undo = (lastChange, nil)
    }

    @inline(always)
    mutating func commitUndo() {
        if let floor = undo.take()?.flushFloor { flush(floor: floor) }
        guard !uncommitted.isEmpty else { return }
        for index in uncommitted.indices {
            let key = uncommitted[index]
            record(key.hash, version: key.version)
        }
        uncommitted = SmallArray()
    }

    mutating func rollBack() {
        lastChange = undo.take()?.lastChange ?? lastChange
        uncommitted = SmallArray()
    }

    private mutating func flush(floor: UInt32) {
        (flushFloor, trimFloor, records, heads) = (floor, nil, [], [])
    }

    private mutating func append(_ hash: UInt64, version: UInt32) {
        if heads.isEmpty { heads = Array(repeating: -1, count: Self.bucketCount) }
        let previous = exchange(&heads[Self.bucket(of: hash)], with: Int32(records.count))
        records.append(Record(hash: hash, version: version, previous: previous))
    }

    /// Raises ``trimFloor`` until at most ``keptCount`` records are later, and drops the others.
    private mutating func trim() {
        let ages = records.map { age(of: $0.version) }
        var (low, high) = (ages.min() ?? 0, ages.max() ?? 0)
        while low < high {
            let middle = low + (high - low) / 2
            if ages.count(where: { $0 <= middle }) > Self.keptCount {
                high = middle
            } else {
                low = middle + 1
            }
        }
        var keys = exchange(&watched, with: WatchedKeys())
        keys.updateAll { $0.floor = later(latestVersion(of: $0.hash), or: $0.floor) }
        watched = keys
        let all = exchange(&records, with: [])
        (trimFloor, heads) = (later(lastChange &+ 1 &- low, than: trimFloor), [])
        for (record, age) in zip(all, ages) where age < low {
            append(record.hash, version: record.version)
        }
        assert(records.count <= Self.keptCount, "\(records.count) records remain")
    }

    // MARK: Lookups

    /// The latest version with which the key was removed or may have been flushed, unless that was trimmed.
    func latestVersion(of hash: UInt64) -> UInt32? {
        var found = undo?.flushFloor ?? flushFloor
        for key in uncommitted where key.hash == hash {
            found = later(key.version, than: found)
        }
        var index = heads.isEmpty ? -1 : Int(heads[Self.bucket(of: hash)])
        while index >= 0 {
            if records[index].hash == hash { found = later(records[index].version, than: found) }
            index = Int(records[index].previous)
        }
        return found
    }

    /// Versions wrap around. One that is over 2³² entries old may seem recent, which can only abort a transaction.
    private func age(of version: UInt32) -> UInt32 { lastChange &+ 1 &- version }

    private func later(_ version: UInt32, than other: UInt32?) -> UInt32 {
        other.map { age(of: $0) < age(of: version) ? $0 : version } ?? version
    }

    func later(_ version: UInt32?, or other: UInt32?) -> UInt32? {
        version.map { later($0, than: other) } ?? other
    }

    private static func bucket(of hash: UInt64) -> Int { Int(hash % UInt64(bucketCount)) }

    // MARK: Format

    package func encode(into bytes: inout [UInt8]) {
        assert(undo == nil, "a snapshot begins during an undo recording")
        bytes.append(littleEndian: lastChange)
        for floor in [flushFloor, trimFloor] {
            bytes.append(floor == nil ? 0 : 1)
            bytes.append(littleEndian: floor ?? 0)
        }
        bytes.append(littleEndian: UInt32(records.count))
        bytes.append(addingCapacity: 12 * records.count) { output in
            for record in records {
                output.append(littleEndian: record.hash)
                output.append(littleEndian: record.version)
            }
        }
    }

    package init(reading reader: inout ByteReader) throws(DecodingFailure) {
        isActive = true
        lastChange = try reader.read(UInt32.self, "version of the last change")
        (flushFloor, trimFloor) = (try Self.floor(in: &reader), try Self.floor(in: &reader))
        let count = try reader.read(UInt32.self, "count of removed keys")
        guard count < 2 * Self.keptCount else {
            throw DecodingFailure(what: "count of removed keys", offset: reader.offset)
        }
        for _ in 0..<count {
            let hash = try reader.read(UInt64.self, "hash")
            append(hash, version: try reader.read(UInt32.self, "version"))
        }
    }

    private static func floor(in reader: inout ByteReader) throws(DecodingFailure) -> UInt32? {
        let isSet = try reader.read(UInt8.self, "flag") == 1
        let version = try reader.read(UInt32.self, "floor of removed keys")
        return isSet ? version : nil
    }
}
