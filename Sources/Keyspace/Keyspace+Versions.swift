/// By which entry of the log a key was changed last: so `EXEC` finds out whether it is still as it was watched.
extension Keyspace {
    /// Whether a key that is present may have changed since it was looked at.
    ///
    /// A version says the last 32 bits of an index only. So a key that was not touched for more than 2³² entries may
    /// be taken for a changed one; a change is never missed.
    ///
    /// - Parameters:
    ///   - place: Where the key is.
    ///   - index: All entries up to this one were applied when the key was looked at.
    ///   - last: No entry behind this one has changed anything yet.
    /// - Returns: `false` only if it has certainly not changed.
    package func mayHaveChanged(
        at place: borrowing Place, after index: UInt64, through last: UInt64
    ) -> Bool {
        let entry = presentEntry(place)
        return entry.hasChangedUnseen(now: place.now)
            || Entry.mayHaveChanged(entry.version, after: index, through: last)
    }
}

extension Entry {
    /// What a version says to ``Keyspace/mayHaveChanged(at:after:through:)``.
    static func mayHaveChanged(_ version: UInt32, after index: UInt64, through last: UInt64) -> Bool
    {
        guard last >= index, last - index <= UInt64(UInt32.max) else { return true }
        return UInt64(UInt32(truncatingIfNeeded: last) &- version) < last - index
    }
}
