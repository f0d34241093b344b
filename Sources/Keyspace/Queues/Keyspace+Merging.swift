import Primitives

/// Puts the entries of a restored list or stream in front of those that its key has now.
///
/// Each function takes over `old`, an entry that is in no table, and changes nothing unless it merges. The key keeps its own TTL.
extension Keyspace {
    /// - Complexity: O(elements of `old`).
    mutating func merge(
        list old: Entry, atLeft: Bool, into key: Span<UInt8>, at place: inout Place
    ) -> RestoreResult {
        defer { bury(old) }
        guard !Self.continues(presentEntry(place), old, poppingLeft: atLeft) else {
            return .overlaps
        }
        var position = atLeft ? 0 : elements(at: place).count
        let restored = Elements(old)
        restored.forEachOrdered(at: restored.positions) { _, element in
            insert(element, at: position, ofList: key, at: &place)
            position += 1
        }
        return .merged
    }

    /// - Complexity: O(live entries + old entries that a group has read past).
    mutating func merge(stream old: Entry, at place: inout Place, featureVersion: UInt16)
        -> RestoreResult
    {
        let (live, now) = (presentEntry(place), place.now)
        let hasLiveRule = live.stream.isCapturing
        let result = StreamMerge.append(live.stream, to: &old.stream, now: now)
        guard result == .merged || result == .mergedIntoQueue else {
            bury(old)
            return result
        }
        old.deadline = live.deadline
        put(old, at: &place)
        let stream = findStream(at: place)
        self[stream].enqueueAdded()
        self[stream].removeTooMany()
        self[stream].lookForDone()
        if hasLiveRule {
            // Its relay goes on, so no event that is on its way is lost.
            skipSequence(of: stream, now: now)
            appendGap(to: stream, now: now)
        } else {
            noteRestore(of: stream, now: now, featureVersion: featureVersion)
        }
        return result
    }

    /// Whether the next elements of `live` are the last ones of `old`, as in a queue that was never lost.
    private static func continues(_ live: Entry, _ old: Entry, poppingLeft: Bool) -> Bool {
        let (newer, older) = (Elements(live), Elements(old))
        var next: [UInt8] = []
        newer.forEach(at: newer.positions, isReversed: !poppingLeft) { element, _ in
            next = [UInt8](copying: element)
            return false
        }
        var sharedCount = older.count
        older.forEach(at: older.positions, isReversed: !poppingLeft) { element, _ in
            if element.isSame(as: next.span) { return false }
            sharedCount -= 1
            return true
        }
        guard sharedCount > 0, sharedCount <= newer.count else { return false }
        func hash(of list: Entry, atLeft: Bool) -> UInt64 {
            var hash: UInt64 = 0
            let elements = Elements(list)
            let all = elements.positions
            elements.forEachOrdered(at: atLeft ? all.prefix(sharedCount) : all.suffix(sharedCount))
            {
                hash = Entry.hash(of: $1, secret: mixed(hash))
            }
            return hash
        }
        return hash(of: live, atLeft: poppingLeft) == hash(of: old, atLeft: !poppingLeft)
    }
}
