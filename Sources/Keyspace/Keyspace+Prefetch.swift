import CPrimitives
import Primitives

/// Loads the memory that look-ups will need into the processor's cache.
///
/// A look-up of a random key mostly waits for memory. When a client sends many requests at once, the
/// waits for their keys can overlap. Loading changes nothing, so a key may change or go in between.
extension Keyspace {
    /// First step: loads the address of the key's table.
    @inline(__always)
    package func prefetchTable(of key: Span<UInt8>, slot: SlotID) -> KeyAhead {
        let index = table(of: slot)
        tables.prefetch(index)
        return unsafe KeyAhead(
            table: tables.address(of: index), hash: Entry.hash(of: key, secret: hashSecret))
    }

    /// The same for many keys of one slot.
    package func prefetchTable(of slot: SlotID) -> TableAhead {
        let index = table(of: slot)
        tables.prefetch(index)
        return unsafe TableAhead(table: tables.address(of: index), secret: hashSecret)
    }

    /// Second step: loads the key's bucket in the table.
    package func prefetchBucket(slot: SlotID, hash: UInt64) {
        tables[table(of: slot)].prefetchBucket(hash)
    }

    /// Third step: loads the entry that the bucket points at, if there is one.
    package func prefetchEntry(slot: SlotID, hash: UInt64) {
        tables[table(of: slot)].prefetchEntry(hash)
    }
}

/// A slot's table that is being loaded. Unlike its keyspace, it needs no reference counting; as safe as a ``KeyAhead``.
@safe package struct TableAhead {
    private let table: UnsafePointer<EntryTable>
    private let secret: UInt64

    fileprivate init(table: UnsafePointer<EntryTable>, secret: UInt64) {
        unsafe self.table = table
        self.secret = secret
    }

    @inline(always)
    package func key(_ name: Span<UInt8>) -> KeyAhead {
        unsafe KeyAhead(table: table, hash: Entry.hash(of: name, secret: secret))
    }
}

/// A key whose memory is being loaded: takes the second and third step without the keyspace.
///
/// Safe as long as the keyspace isn't changed; it must not be kept any longer.
@safe package struct KeyAhead {
    private let table: UnsafePointer<EntryTable>?
    package let hash: UInt64

    fileprivate init(table: UnsafePointer<EntryTable>, hash: UInt64) {
        unsafe self.table = table
        self.hash = hash
    }

    /// No key.
    package init() {
        unsafe table = nil
        hash = 0
    }

    /// Second step: loads the key's bucket in the table.
    package func prefetchBucket() -> BucketAhead {
        guard let table = unsafe table, let block = unsafe table.pointee.block else {
            return BucketAhead()
        }
        let home = block.home(hash)
        unsafe martlet_prefetch(block.address(ofBucket: home))
        block.older?.prefetchBucket(hash)
        return BucketAhead(block: block, home: home)
    }

    /// Third step: loads the entry that the bucket points at, if there is one.
    package func prefetchEntry(in bucket: BucketAhead) -> EntryAhead {
        guard let entry = bucket.block?.firstEntry(hash, from: bucket.home) else {
            return EntryAhead()
        }
        entry.prefetchBeginning()
        return EntryAhead(entry: entry)
    }

    /// The entry that the third step has loaded, if it is a stream.
    package var stream: EntryAhead {
        guard let table = unsafe table, let entry = unsafe table.pointee.block?.firstEntry(hash),
            entry.type == .stream
        else { return EntryAhead() }
        return EntryAhead(entry: entry)
    }
}

/// A bucket that is being loaded; as safe as its ``KeyAhead``.
package struct BucketAhead {
    fileprivate var block: TableBlock?
    fileprivate var home = 0

    /// No bucket.
    package init() {}

    fileprivate init(block: TableBlock, home: Int) { (self.block, self.home) = (block, home) }
}

/// An entry that is being loaded; as safe as its ``KeyAhead``.
package struct EntryAhead {
    fileprivate var entry: Entry?

    /// No entry.
    package init() {}

    fileprivate init(entry: Entry) { self.entry = entry }

    /// Fourth step: loads the end of a longer one, where its use is noted and the elements of a collection are counted.
    package func prefetchEnd() { entry?.prefetchEnd() }

    /// Later steps for a ``KeyAhead/stream``, from 0 on: each follows one more pointer.
    ///
    /// - Returns: Whether there is more to load.
    package func prefetchStream(step: Int) -> Bool { entry?.prefetchStream(step: step) ?? false }
}

extension Entry {
    func prefetch() { unsafe martlet_prefetch_two(base) }

    /// All of a usual one: what a look-up reads last of it, its use, is at its end.
    fileprivate func prefetchBeginning() { unsafe martlet_prefetch_128(base) }

    fileprivate func prefetchEnd() {
        if blockByteCount > 128 { unsafe martlet_prefetch_two(base + (blockByteCount &- 65)) }
    }
}

extension SlotTables {
    func prefetch(_ index: Int) { unsafe martlet_prefetch(address(of: index)) }
}

extension EntryTable {
    func prefetchBucket(_ hash: UInt64) {
        block?.prefetchBucket(hash)
        block?.older?.prefetchBucket(hash)
    }

    func prefetchEntry(_ hash: UInt64) { block?.prefetchEntry(hash) }
}

extension TableBlock {
    func prefetchBucket(_ hash: UInt64) {
        unsafe martlet_prefetch(address(ofBucket: home(hash)))
    }

    func prefetchEntry(_ hash: UInt64) { firstEntry(hash)?.prefetchBeginning() }

    /// The entry that ``prefetchEntry(_:)`` loads.
    func firstEntry(_ hash: UInt64) -> Entry? { firstEntry(hash, from: home(hash)) }

    /// The first one with the hash's low bits, as ``find(_:hash:)`` looks for it: in a small table half
    /// of the keys are not in their home buckets.
    @inline(__always)
    fileprivate func firstEntry(_ hash: UInt64, from home: Int) -> Entry? {
        var index = home
        while case let word = self[index], word != 0 {
            if word >> 48 == hash & 0xFFFF {
                return word == Self.tombstone ? nil : Entry(word: word)
            }
            index = (index &+ 1) & (capacity &- 1)
        }
        return older?.firstEntryOutOfLine(hash)
    }

    @inline(never)
    private func firstEntryOutOfLine(_ hash: UInt64) -> Entry? { firstEntry(hash) }

    /// For a walk in hash order: loads the entries of the next group of eight homes, and the buckets of the group after it.
    func prefetchGroups(after hash: UInt64) {
        let next = home(hash &+ 8 &<< shift) & ~7
        for index in next..<next &+ 8 { prefetchEntry(ofBucket: index) }
        unsafe martlet_prefetch_two(address(ofBucket: home(hash &+ 16 &<< shift) & ~7))
    }

    func prefetchEntry(ofBucket index: Int) {
        let word = self[index]
        if word != Self.tombstone { Entry(word: word)?.prefetchBeginning() }
    }
}
