import CPrimitives
import Primitives

/// Loads the memory that look-ups will need into the processor's cache.
///
/// A look-up of a random key mostly waits for memory. When a client sends many requests at once, the
/// waits for their keys can overlap. Loading changes nothing, so a key may change or go in between.
extension Keyspace {
    /// First step: loads the address of the key's table.
    package func prefetchTable(of key: Span<UInt8>, slot: SlotID) -> KeyAhead {
        let index = table(of: slot)
        tables.prefetch(index)
        return unsafe KeyAhead(
            table: tables.address(of: index), hash: Entry.hash(of: key, secret: hashSecret))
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
    package func prefetchBucket() {
        if let table = unsafe table { unsafe table.pointee.prefetchBucket(hash) }
    }

    /// Third step: loads the entry that the bucket points at, if there is one.
    package func prefetchEntry() {
        if let table = unsafe table { unsafe table.pointee.prefetchEntry(hash) }
    }

    /// Later steps, from 0 on: load more and more of a stream, which lies in many places.
    ///
    /// - Returns: Whether the key has a stream, and there is more of it.
    package func prefetchStream(step: Int) -> Bool {
        guard let table = unsafe table, let entry = unsafe table.pointee.block?.firstEntry(hash),
            entry.type == .stream
        else { return false }
        return entry.prefetchStream(step: step)
    }
}

extension Entry {
    func prefetch() { unsafe martlet_prefetch_two(base) }
}

extension SlotTables {
    func prefetch(_ index: Int) { unsafe martlet_prefetch(address(of: index)) }
}

extension EntryTable {
    func prefetchBucket(_ hash: UInt64) { block?.prefetchBucket(hash) }
    func prefetchEntry(_ hash: UInt64) { block?.prefetchEntry(hash) }
}

extension TableBlock {
    func prefetchBucket(_ hash: UInt64) {
        unsafe martlet_prefetch(address(ofBucket: home(hash)))
    }

    func prefetchEntry(_ hash: UInt64) {
        if let index = firstBucket(hash) { prefetchEntry(ofBucket: index) }
    }

    /// The entry that ``prefetchEntry(_:)`` loads.
    func firstEntry(_ hash: UInt64) -> Entry? {
        guard let index = firstBucket(hash), self[index] != Self.tombstone else { return nil }
        return Entry(word: self[index])
    }

    /// The first one with the hash's low bits, as ``find(_:hash:)`` looks for it: in a small table half
    /// of the keys are not in their home buckets.
    private func firstBucket(_ hash: UInt64) -> Int? {
        let mask = capacity &- 1
        var index = home(hash)
        while self[index] != 0 {
            if self[index] >> 48 == hash & 0xFFFF { return index }
            index = (index &+ 1) & mask
        }
        return nil
    }

    func prefetchEntry(ofBucket index: Int) {
        let word = self[index]
        guard word != 0, word != Self.tombstone else { return }
        // What a look-up reads last of an entry, its use, is at its end.
        unsafe martlet_prefetch_128(
            UnsafeRawPointer(bitPattern: UInt(truncatingIfNeeded: word & 0xFFFF_FFFF_FFFF)))
    }
}
