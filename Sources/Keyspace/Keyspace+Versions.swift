/// By which entry of the log a key was changed last: so `EXEC` finds out whether it is still as it was watched.
extension Keyspace {
    /// Whether a key may have changed since it was looked at, if it is as present or absent as it was then.
    ///
    /// A version says the last 32 bits of an index only. So a key that was not touched for more than 2³² entries may
    /// be taken for a changed one; a change is never missed.
    ///
    /// - Parameters:
    ///   - place: Where the key is.
    ///   - index: All entries up to this one were applied when the key was looked at.
    ///   - last: No entry behind this one has changed anything yet.
    /// - Returns: `false` only if it has certainly not changed, or if it is absent and ``hasForgottenRemovals(after:through:)``.
    package func mayHaveChanged(
        at place: borrowing Place, after index: UInt64, through last: UInt64
    ) -> Bool {
        guard place.isPresent else {
            guard let version = lastVersion(ofAbsent: place) else { return false }
            return Entry.mayHaveChanged(version, after: index, through: last)
        }
        let entry = presentEntry(place)
        return entry.hasChangedUnseen(now: place.now)
            || Entry.mayHaveChanged(entry.version, after: index, through: last)
    }

    /// Whether keys that were written after `index` have been removed without a record.
    package func hasForgottenRemovals(after index: UInt64, through last: UInt64) -> Bool {
        removed.trimFloor.map { Entry.mayHaveChanged($0, after: index, through: last) } ?? false
    }

    /// The latest version that an absent key is known to have had, or may have had before a flush; `nil` without one.
    package func lastVersion(ofAbsent place: borrowing Place) -> UInt32? {
        guard removed.isActive else { return nil }
        return storedVersion(at: place) ?? removed.latestVersion(of: place.hash)
    }

    /// Whether an absent key may have been written after `index`, although no record says so.
    ///
    /// With `isLogged`, all replicas give the same answer. Otherwise this replica's ``WatchedKeys`` can rule it out.
    package func mayHaveForgotten(
        _ place: borrowing Place, after index: UInt64, through last: UInt64, isLogged: Bool
    ) -> Bool {
        guard hasForgottenRemovals(after: index, through: last) else { return false }
        guard !isLogged, let watch = removed.watched[place.hash] else { return true }
        return watch.floor.map { Entry.mayHaveChanged($0, after: index, through: last) } ?? false
    }

    /// A version that no write of an absent key is later than, as far as this replica knows; 0 without one.
    package func versionBound(ofAbsent place: borrowing Place) -> UInt32 {
        let floor = removed.watched[place.hash].map(\.floor) ?? removed.trimFloor
        return removed.later(lastVersion(ofAbsent: place), or: floor) ?? 0
    }

    /// Records that a client has watched an absent key here.
    package mutating func noteWatch(ofAbsent key: Span<UInt8>, at place: borrowing Place) {
        removed.watched.add(key, hash: place.hash, floor: removed.trimFloor)
    }

    /// Those keys, unless they have been handed over.
    package var watchedKeys: [[UInt8]] { removed.watched.keys }

    /// Whether the key is one of the ``watchedKeys``.
    package func isWatched(_ place: borrowing Place) -> Bool {
        removed.watched[place.hash]?.isHandedOver == false
    }

    /// Takes a key off the ``watchedKeys``, because its next shard has a record of it.
    package mutating func noteHandover(of place: borrowing Place) {
        if !removed.watched.isEmpty {
            removed.watched.update(place.hash) { $0.isHandedOver = true }
        }
    }

    /// What differs after any write, removal or expiry of the key in a later entry.
    package func mark(at place: borrowing Place) -> KeyMark {
        let stored = storedVersion(at: place)
        return KeyMark(
            isPresent: place.isPresent, storedVersion: stored,
            removedVersion: stored == nil ? lastVersion(ofAbsent: place) : nil,
            floor: stored == nil ? removed.trimFloor : nil)
    }

    /// Gives an expired entry its version back, after another shard has returned it unwritten.
    package mutating func restoreVersion(_ version: UInt32, ofAbsent place: borrowing Place) {
        check(place)
        if removed.isActive, !place.isPresent { place.entry?.version = version }
    }

    /// Records that an absent key was written and removed again while another shard had it.
    package mutating func noteWrite(ofAbsent place: borrowing Place) {
        removed.noteChange(version)
        removed.add(place.hash, version: version)
    }
}

/// See ``Keyspace/mark(at:)``.
package struct KeyMark: Equatable {
    fileprivate let isPresent: Bool
    fileprivate let storedVersion: UInt32?
    fileprivate let removedVersion: UInt32?
    fileprivate let floor: UInt32?
}

extension Entry {
    /// What a version says to ``Keyspace/mayHaveChanged(at:after:through:)``.
    static func mayHaveChanged(_ version: UInt32, after index: UInt64, through last: UInt64) -> Bool
    {
        guard last >= index, last - index <= UInt64(UInt32.max) else { return true }
        return UInt64(UInt32(truncatingIfNeeded: last) &- version) < last - index
    }
}
