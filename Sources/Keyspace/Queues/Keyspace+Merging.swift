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

    /// Adds the fields that the hash lacks.
    ///
    /// - Complexity: O(fields of `old`).
    mutating func merge(hash old: Entry, into key: Span<UInt8>, at place: inout Place)
        -> RestoreResult
    {
        defer { bury(old) }
        HashValue.forEachField(of: old) { name, value, deadline in
            guard deadline > place.now, fieldDeadline(name, at: place) == nil else { return }
            setField(name, to: value, deadline: deadline, of: key, at: &place)
        }
        return .merged
    }

    /// - Complexity: O(live entries + old entries that a group has read past).
    mutating func merge(stream old: Entry, at place: inout Place, featureVersion: UInt16)
        -> RestoreResult
    {
        let (live, now) = (presentEntry(place), place.now)
        let hasLiveRule = live.stream.isCapturing
        let result = StreamMerge.append(
            live.stream, to: &old.stream, now: now, under: clockCorrection)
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
            // Its relay continues, so no event in flight is lost.
            skipSequence(of: stream, now: now)
            appendGap(to: stream, now: now)
        } else {
            noteRestore(of: stream, now: now, featureVersion: featureVersion)
        }
        return result
    }

    /// Whether the next elements of `live` are the last ones of `old`, as in a queue that was never lost.
    ///
    /// Elements can repeat, so this finds the longest such run with the Knuth-Morris-Pratt algorithm, on their hashes.
    ///
    /// - Complexity: O(elements of the shorter list).
    private static func continues(_ live: Entry, _ old: Entry, poppingLeft: Bool) -> Bool {
        let count = min(Elements(live).count, Elements(old).count)
        /// The hashes of the `count` elements at one end, in the order in which consumers get them.
        func hashes(of list: Entry, atLeft: Bool) -> [UInt64] {
            var hashes: [UInt64] = []
            let elements = Elements(list)
            let all = elements.positions
            elements.forEachOrdered(at: atLeft ? all.prefix(count) : all.suffix(count)) {
                hashes.append(Entry.hash(of: $1, secret: 0))
            }
            if !poppingLeft { hashes.reverse() }
            return hashes
        }
        let head = hashes(of: live, atLeft: poppingLeft)
        // For each prefix of `head`, the length of its longest proper suffix that is also a prefix.
        var borders = [0]
        func extend(_ length: Int, by hash: UInt64) -> Int {
            var length = length
            while length > 0, head[length] != hash { length = borders[length - 1] }
            return head[length] == hash ? length + 1 : 0
        }
        for hash in head.dropFirst() {
            let border = extend(borders[borders.count - 1], by: hash)
            borders.append(border)
        }
        return hashes(of: old, atLeft: !poppingLeft).reduce(0, extend) > 0
    }
}
