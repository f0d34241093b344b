/// Giving keys other names.
extension Keyspace {
    /// Moves the value of a key that is present, with its deadline, to another key.
    ///
    /// A hash that is not compact and a stream move with all that they have as it lies in memory; anything else is
    /// copied, since its bytes lie behind its key's.
    ///
    /// - Parameters:
    ///   - source: Where the key is.
    ///   - key: The other key, which `target` was looked up for.
    ///   - target: Where it is or belongs; what it held is gone afterwards.
    package mutating func rename(
        _ source: consuming Place, to key: Span<UInt8>, at target: inout Place
    ) {
        let entry = presentEntry(source)
        clear(&target, butNot: entry)
        undo?.value.willRename(entry, to: key)
        // That record also stands for the new key.
        let recorder = undo.take()
        defer { undo = recorder }
        removed.add(source.hash, version: entry.version)
        willChange(entry, .removal)
        let deadline = entry.deadline
        tables[source.table].remove(entry, hash: source.hash, secret: hashSecret)
        expiries.remove(entry)
        count(entry, by: -1)
        byteCount -= Self.accountedByteCount(entry)
        let renamed = entry.allocateCopy(named: key, era: era)
        if entry.isCompact {
            release(entry)
        } else {
            if entry.isHeld {
                // The snapshot goes on with the elements where they are now.
                walk.replace(entry, with: renamed)
                renamed.isHeld = true
            }
            entry.deallocate(hasLinks: false)
        }
        link(renamed, deadline: deadline, at: &target)
        sweepLater(renamed)
    }

    /// How many bytes ``rename(_:to:at:)`` copies of a key that is present; those of a small hash are not
    /// worth counting. All replicas come to the same, however they keep a hash.
    package func renamedByteCount(at place: borrowing Place) -> Int {
        presentEntry(place).renamedByteCount
    }

    /// How many bytes ``copy(_:to:at:)`` copies of a key that is present; a field of a hash counts for 512
    /// more, which take as long as making it, and an entry of a stream for 64. All replicas come to the same, however they keep a hash.
    package func copiedByteCount(at place: borrowing Place) -> Int {
        let entry = presentEntry(place)
        let size = entry.size
        // Members' deadlines are kept in two trees, like a sorted set.
        let type = entry.hasMemberDeadlines ? .sortedSet : entry.type
        return size.byteCount + size.elementCount * type.copiedElementByteCount
            + entry.memberDeadlineByteCount
    }

    /// Copies the value of a key that is present, with its deadline, to another key.
    ///
    /// - Parameters:
    ///   - source: Where the key is.
    ///   - key: The other key, which `target` was looked up for.
    ///   - target: Where it is or belongs; what it held is gone afterwards.
    /// - Complexity: O(bytes of the value).
    package mutating func copy(
        _ source: consuming Place, to key: Span<UInt8>, at target: inout Place
    ) {
        let entry = presentEntry(source)
        clear(&target, butNot: entry)
        let copy = entry.copy(named: key, secret: hashSecret, era: era)
        link(copy, deadline: entry.deadline, at: &target)
    }

    /// Removes what is at `place`, expired or not.
    private mutating func clear(_ place: inout Place, butNot entry: Entry) {
        check(place)
        guard let old = place.entry else { return }
        precondition(!old.isSame(as: entry), "a key takes its own place")
        unlink(old, table: place.table, hash: place.hash)
        refresh(&place, entry: nil)
    }

    private mutating func link(_ entry: Entry, deadline: Int64, at place: inout Place) {
        entry.deadline = deadline
        link(entry, at: &place)
        expiries.update(entry, hash: place.hash)
    }
}
