import JSON
import Primitives
import Search

/// What a key holds. The numbers are written to snapshots: append only, up to 15.
package enum ValueType: UInt8, CaseIterable, Sendable {
    case string = 1
    case hash = 2
    case stream = 3
    case lock = 4
    case rate = 5
    case once = 6
    /// A ``StreamSharding``.
    case sharding = 7
    case list = 8
    case set = 9
    case sortedSet = 10
    /// A document, as the canonical text of ``JSONScanner``.
    case json = 11
    /// A ``CatalogEntry``, under an ``IndexKey``.
    case index = 12

    /// The numbers have no gaps, which ``Entry/type`` relies on.
    static var last: ValueType { .index }

    /// The word that `TYPE` answers.
    package var name: String {
        switch self {
        case .string: "string"
        case .hash: "hash"
        case .stream: "stream"
        case .lock: "lock"
        case .rate: "rate"
        case .once: "once"
        case .list: "list"
        case .set: "set"
        case .sortedSet: "zset"
        case .json: "ReJSON-RL"
        case .index: "search index"
        // Clients see it as the stream that it stands for.
        case .sharding: "stream"
        }
    }

    /// Whether the value is nothing but bytes, all of them in the key's entry (``Keyspace/bytes(at:)``).
    var isBytes: Bool {
        switch self {
        case .string, .json, .lock, .rate, .once, .sharding, .index: true
        case .hash, .stream, .list, .set, .sortedSet: false
        }
    }

    /// Whether the value is a row of ``Elements``.
    package var isCollection: Bool {
        switch self {
        case .list, .set, .sortedSet: true
        case .string, .json, .hash, .stream, .lock, .rate, .once, .sharding, .index: false
        }
    }

    /// What it takes to copy an element beside its bytes, as so many more of them.
    package var copiedElementByteCount: Int {
        switch self {
        case .string, .json, .lock, .rate, .once, .sharding, .index: 0
        case .hash: 512
        case .stream: 64
        case .list: 128
        case .set: 384
        case .sortedSet: 1536
        }
    }

    /// Whether a snapshot may write the value in parts.
    var mayBeLarge: Bool {
        switch self {
        case .string, .json, .hash, .stream, .list, .set, .sortedSet: true
        case .lock, .rate, .once, .sharding, .index: false
        }
    }

    /// Whether a key may go to make room. What a tool has promised, and what waits in a stream, stays.
    var mayBeEvicted: Bool {
        switch self {
        case .string, .json, .hash, .list, .set, .sortedSet: true
        case .stream, .lock, .rate, .once, .sharding, .index: false
        }
    }

    /// See ``Entry/isListed``.
    var mayBeListed: Bool {
        switch self {
        case .string, .json, .hash, .rate, .once, .index, .list, .set, .sortedSet: false
        case .stream, .lock, .sharding: true
        }
    }

    /// Whether a command could have made a value of these bytes.
    func mayHold(_ value: Span<UInt8>) -> Bool {
        switch self {
        case .string: true
        case .json: value.count <= JSONLimits.byteCount && JSONScanner.isCanonical(value)
        case .hash, .stream, .list, .set, .sortedSet: false
        case .lock: LockValue.isValid(value)
        case .rate: RateValue.isValid(value)
        case .once: value.count >= Self.onceHeaderByteCount
        case .sharding: StreamSharding(value) != nil
        case .index: CatalogEntry(value) != nil
        }
    }

    /// What a `once` begins with: the protocol's version and what stands for the transaction.
    package static let onceHeaderByteCount = 9

    /// The greatest of the tokens that a value of bytes and its mark have from the shard (see
    /// ``ExecutionContext/nextToken()``); 0 for none.
    func greatestToken(in value: Span<UInt8>, _ mark: CacheMark?) -> UInt64 {
        switch self {
        case .string: mark?.token ?? 0
        case .lock: LockValue.greatestToken(in: value)
        case .sharding: StreamSharding(value)?.incarnation ?? 0
        case .json, .hash, .stream, .rate, .once, .index, .list, .set, .sortedSet: 0
        }
    }
}

// All that the keyspace does with a value of whatever type begins here, and each `switch` over the
// types is in this file. A new type takes a case above, for which the compiler then asks in each
// `switch`, and a file beside this one with the functions that they call.
//
// Elements are those of a collection, the fields of a hash, the entries of a stream or the holders of a lock; others have none. For "compact" and "spread" see ``Entry``.

// MARK: Measure

/// How much a value holds.
struct ValueSize {
    var elementCount: Int
    /// Bytes of the elements, with their names; of a string, its bytes.
    var byteCount: Int
}

extension Entry {
    /// - Complexity: O(1), of a compact value O(elements).
    var size: ValueSize {
        guard isCompact || type.isCollection else { return spreadSize }
        switch type {
        case .string, .json, .lock, .rate, .once, .sharding, .index:
            return ValueSize(elementCount: 0, byteCount: valueByteCount)
        case .hash: return HashValue.size(compact: self)
        case .stream: preconditionFailure("a compact stream")
        case .list, .set, .sortedSet:
            let elements = Elements(self)
            return ValueSize(elementCount: elements.count, byteCount: elements.byteCount)
        }
    }

    /// The size of a value that is not compact. That of a collection says what it takes on this replica.
    var spreadSize: ValueSize {
        switch type {
        case .string, .json, .lock, .rate, .once, .sharding, .index:
            ValueSize(elementCount: 0, byteCount: 0)
        case .hash: ValueSize(elementCount: fields.count, byteCount: fields.byteCount)
        case .stream:
            ValueSize(
                elementCount: stream.count + stream.scheduledCount, byteCount: stream.byteCount)
        case .list, .set, .sortedSet:
            ValueSize(
                elementCount: collection.elements.count, byteCount: collection.byteCount(as: type))
        }
    }

    /// What a value that is not compact counts for in ``Keyspace/byteCount``.
    var spreadAccountedByteCount: Int {
        type == .hash ? fields.accountedByteCount : spreadSize.byteCount
    }

    /// How many bytes must be copied to give the value to another key, whatever form it has here: those
    /// of a few small elements are not worth counting, and others stay where they are.
    var renamedByteCount: Int {
        switch type {
        case .string, .json, .lock, .rate, .once, .sharding, .index: valueByteCount
        case .hash, .stream, .list, .set, .sortedSet: 0
        }
    }

    /// About how many bytes of memory a spread value takes beside its entry, by the size of `samples` of
    /// its elements.
    func spreadMemoryByteCount(samples: Int) -> Int {
        switch type {
        case .string, .json, .lock, .rate, .once, .sharding, .index: 0
        case .hash: fields.memoryByteCount(samples: samples)
        case .stream: stream.memoryByteCount
        case .list, .set, .sortedSet: collection.memoryByteCount
        }
    }

    /// Whether a spread value is too large to be written or freed at once.
    var isLargeSpread: Bool {
        let size = spreadSize
        return size.elementCount > SnapshotRecord.smallElementCount
            || size.byteCount > SnapshotRecord.smallSpreadByteCount
    }
}

extension Keyspace {
    /// About how many bytes of memory a key that is present takes, with its value and its place in the
    /// tables. Of a spread value `samples` elements are measured to stand for all.
    package func memoryByteCount(at place: borrowing Place, samples: Int) -> Int {
        let entry = presentEntry(place)
        var byteCount = entry.blockByteCount + MemoryLayout<UInt64>.size
        if entry.expiryIndex != Entry.notInHeap { byteCount += ExpiryHeap.itemByteCount }
        if !entry.isCompact { byteCount += entry.spreadMemoryByteCount(samples: samples) }
        return byteCount
    }

    /// Estimates the memory of a present key from its contents alone, so that all replicas agree.
    ///
    /// The overheads approximate the default encodings. Scripts can store the result: a change needs a new feature version.
    ///
    /// - Complexity: O(1), of a compact value O(elements).
    package func logicalMemoryUsage(at place: borrowing Place) -> (
        byteCount: Int, elementCount: Int
    ) {
        let entry = presentEntry(place)
        let size = entry.size
        let (count, bytes) = (size.elementCount, size.byteCount)
        let value: Int
        switch entry.type {
        case .string, .json, .lock, .rate, .once, .sharding, .index: value = bytes
        case .hash: value = bytes + count * (count <= 512 ? 3 : 66)
        case .list: value = bytes + count * 3
        case .set: value = count <= 128 ? bytes + count * 2 : bytes * 4 / 3 + count * 12
        case .sortedSet: value = count <= 128 ? bytes + count * 6 : bytes * 2 + count * 40
        case .stream:
            // Groups and scheduled entries count at a flat rate.
            let parts = entry.stream.groupCount * 512 + entry.stream.scheduledCount * 64
            value = 256 + entry.stream.entries.totals.payloadByteCount + count * 8 + parts
        }
        let header = entry.deadline == Self.noDeadline ? 48 : 64
        return (header + entry.keyByteCount + value + entry.memberDeadlineByteCount, count)
    }
}

// MARK: Elements whose time comes before their key's end

extension Entry {
    /// When the key ends: at its own deadline, or with the last of its elements.
    var end: Int64 { @inline(__always) get { isCompact ? deadline : endOfSpread } }

    private var endOfSpread: Int64 {
        switch type {
        case .string, .json, .stream, .lock, .rate, .once, .sharding, .index, .list, .sortedSet:
            return deadline
        case .set: return min(deadline, collection.end)
        case .hash: return fields.isTimed ? min(deadline, fields.end) : deadline
        }
    }

    /// When there is something to do: to remove the key or an element, or to let one enter a stream.
    var due: Int64 {
        if isCompact {
            if let mark { return max(deadline, mark.leaseEnd) }
            return type == .lock ? LockValue.earliestEnd(of: value) : deadline
        }
        switch type {
        case .string, .json, .lock, .rate, .once, .sharding, .index, .list, .sortedSet:
            return deadline
        case .set: return min(deadline, collection.earliestDeadline)
        case .hash: return min(deadline, fields.earliestDeadline)
        case .stream: return min(deadline, stream.due)
        }
    }
}

extension Entry {
    /// Whether the key is in the list of those that an operator wants to know about: see ``Keyspace/forEachListed(from:budget:now:_:)``.
    var isListed: Bool {
        switch type {
        case .string, .json, .hash, .rate, .once, .index, .list, .set, .sortedSet: false
        case .stream: stream.groupCount > 0
        case .lock, .sharding: true
        }
    }
}

/// What has become of an element whose time had come.
enum DueElement {
    /// It is gone; `isLast` if it was the last one: the key is then still in its table.
    case removed(isLast: Bool)
    /// A stream has got entries, has some to give out again, or has given some up. The cost is 1 for a small one.
    case entered(cost: Int)
    /// Nothing is due yet.
    case notDue
}

extension Keyspace {
    /// Does what is due with the element of `entry` whose time comes first.
    mutating func takeEarliestElement(of entry: Entry, now: Int64, isMemoryFull: Bool) -> DueElement
    {
        switch entry.type {
        case .string, .json, .rate, .once, .sharding, .index, .list, .sortedSet:
            preconditionFailure("a \(entry.type) has no elements that end")
        case .set: .removed(isLast: removeEarliestMember(of: entry))
        case .hash: .removed(isLast: removeEarliestField(of: entry))
        case .lock: .removed(isLast: removeEarliestHolder(of: entry))
        case .stream: advanceStream(of: entry, now: now, isMemoryFull: isMemoryFull)
        }
    }
}

extension Entry {
    /// Whether the value is another one at `now` than it was, though nothing has been removed or added yet. What comes to a
    /// stream isn't there before it has come.
    func hasChangedUnseen(now: Int64) -> Bool {
        (!isCompact && type == .stream ? deadline : due) <= now
    }
}

// MARK: Hash, copy, free

extension Entry {
    /// Continues `hash` by the value. Its form and what is random in it must not matter.
    func stateHash(from hash: UInt64) -> UInt64 {
        switch type {
        case .string, .json, .lock, .rate, .once, .sharding, .index:
            Entry.hash(of: value, secret: hash)
        case .hash: HashValue.hash(of: self, from: hash)
        case .stream: StreamValue.hash(of: stream, from: hash)
        case .list, .set, .sortedSet: CollectionValue.hash(of: self, from: hash)
        }
    }

    /// An entry of another key with a copy of the value, in the same form.
    func copy(named key: Span<UInt8>, secret: UInt64, era: UInt32) -> Entry {
        if isCompact { return allocateCopy(named: key, era: era) }
        switch type {
        case .string, .json, .lock, .rate, .once, .sharding, .index:
            preconditionFailure("a \(type) that is not compact")
        case .hash: return HashValue.copy(spread: self, named: key, secret: secret, era: era)
        case .stream: return StreamValue.copy(self, named: key, era: era)
        case .list, .set, .sortedSet:
            return CollectionValue.spreadCopy(of: self, named: key, secret: secret, era: era)
        }
    }

    /// Frees the entry, which is in no table any more, and all that belongs to it.
    func free() {
        if isCompact {
            deallocate(hasLinks: false)
        } else {
            _ = freeElements(limit: .max)
        }
    }

    /// Frees up to `limit` elements of a spread value that is in no table any more, and the entry with
    /// the last.
    ///
    /// - Returns: How many were freed; fewer than `limit` when the entry is gone.
    func freeElements(limit: Int) -> Int {
        let freed =
            switch type {
            case .string, .json, .lock, .rate, .once, .sharding, .index: 0
            case .hash: freeFields(limit: limit)
            case .stream: freeStream(limit: limit)
            case .list, .set, .sortedSet: freeCollection(limit: limit)
            }
        if freed < limit { deallocate(hasLinks: false) }
        return freed
    }
}

// MARK: Write and read snapshots

extension SnapshotWalk {
    /// Writes a key with its value.
    ///
    /// - Parameters:
    ///   - entry: The key's.
    ///   - era: The keyspace's, for the elements that are written.
    /// - Returns: What is to be written in parts; then nothing has been yet. `nil` when all is written.
    mutating func write(_ entry: Entry, era: UInt32) -> LargeValue? {
        switch entry.type {
        case .string, .json, .lock, .rate, .once, .sharding, .index:
            StringValue.write(entry, into: &output)
        case .hash: HashValue.write(entry, era: era, into: &output)
        case .stream: StreamValue.write(entry, into: &output)
        case .list, .set, .sortedSet: CollectionValue.write(entry, into: &output)
        }
    }

    /// Writes the next part of a large value.
    ///
    /// - Returns: Whether there may be more.
    mutating func writePart(of value: inout LargeValue, era: UInt32) -> Bool {
        switch value.entry.type {
        case .string, .json, .lock, .rate, .once, .sharding, .index:
            StringValue.writePart(of: &value, into: &output)
        case .hash: HashValue.writePart(of: &value, era: era, into: &output)
        case .stream: StreamValue.writePart(of: &value, into: &output)
        case .list, .set, .sortedSet: CollectionValue.writePart(of: &value, into: &output)
        }
    }
}

extension Keyspace {
    /// Called when all parts are written of a large value that the key still has.
    mutating func didWriteParts(of entry: Entry) {
        switch entry.type {
        case .string, .json, .hash, .lock, .rate, .once, .sharding, .index: break
        case .stream: buryLooseParts(of: entry)
        case .list, .set, .sortedSet:
            buryCutOff(of: entry)
            // Deadlines that were removed meanwhile have been kept for the snapshot too.
            if !entry.collection.deadlines.isEmpty,
                let cut = entry.collection.deadlines.value.takeCutOff()
            {
                bury(cutOff: cut)
            }
        }
    }
}

extension SnapshotDecoder {
    /// Whether a part of bytes may come now for a large value of `type`.
    func takesBytes(for type: ValueType) -> Bool {
        switch type {
        case .string, .json, .lock, .rate, .once, .sharding, .index: true
        case .hash: begunField != nil
        case .stream: begunStream == nil || begunStream?.element != nil
        case .list, .set, .sortedSet: begunCollection.element != nil
        }
    }

    /// Puts the last parts of a large value where they belong.
    mutating func endValue(of key: Key, at offset: Int) throws(DecodingFailure) {
        switch key.type {
        case .string, .json, .lock, .rate, .once, .sharding, .index:
            try endString(of: key, at: offset)
        case .hash: try endHash(at: offset)
        case .stream: try endStream(at: offset)
        case .list, .set, .sortedSet: try endCollection(of: key, at: offset)
        }
    }
}
