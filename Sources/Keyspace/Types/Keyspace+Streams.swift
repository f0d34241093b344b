/// How commands reach streams.
extension Keyspace {
    /// Makes an empty stream of a key that is absent.
    package mutating func addStream(_ key: Span<UInt8>, at place: inout Place) {
        precondition(!place.isPresent, "a stream is made of a key that is present")
        remove(&place)
        link(Entry.allocateStream(key: key, era: era), at: &place)
    }

    /// Where the stream is of a key that is present and has one.
    package func findStream(at place: borrowing Place) -> StreamPlace {
        StreamPlace(entry: presentEntry(place), generation: generation)
    }

    /// A stream, to be read or changed in place.
    package subscript(stream: StreamPlace) -> Stream {
        _read {
            check(stream)
            yield stream.entry.stream
        }
        _modify {
            check(stream)
            let entry = stream.entry
            if let undo, undo.value.touchStream(entry) { entry.stream.undo = undo }
            willChange(entry)
            let (before, due) = (entry.stream.byteCount, entry.stream.due)
            // Whoever changes it may throw.
            defer {
                if undo != nil { entry.stream.undo = nil }
                let growth = entry.stream.byteCount - before
                byteCount += growth
                kept.byteCount += growth
                if entry.stream.due < due
                    || entry.expiryIndex == Entry.notInHeap && entry.isListed
                {
                    expiries.update(entry, hash: entry.hash(secret: hashSecret))
                    noteIfLongQueue(entry)
                } else if (before &+ growth) >> 12 > before >> 12 {
                    noteIfLongQueue(entry)
                }
                if entry.stream.mayHaveLooseParts { buryLooseParts(of: entry) }
            }
            yield &entry.stream
        }
    }

    /// Does a part of what is due in the stream of `entry` at `now`.
    mutating func advanceStream(of entry: Entry, now: Int64, isMemoryFull: Bool) -> DueElement {
        if entry.stream.findDue() { return .notDue }
        let place = StreamPlace(entry: entry, generation: generation)
        var failed: [StreamID] = []
        var group = 0
        // Every group was asked whether it has something to do.
        var cost = entry.stream.groupCount / 8
        let (correction, marksLateWorkers) = (clockCorrection, marksLateWorkers)
        cost += self[place].advance(
            now: now, under: correction, isMemoryFull: isMemoryFull,
            marksLateWorkers: marksLateWorkers, failed: &failed, group: &group)
        guard !failed.isEmpty else { return .entered(cost: cost) }
        var letters: [FailedEntry] = []
        var byteCount = 0
        // The others have their turn in the next step.
        for id in failed where byteCount < Self.movedAtOnce {
            entry.stream.forEachEntry(in: id...id) { _, entry in
                byteCount += entry.byteCount
                return false
            }
            letters.append(
                FailedEntry(
                    id: id,
                    deliveryCount: entry.stream[group: group].pending(id)?.deliveryCount ?? 0,
                    reason: Array("no acknowledgement in time".utf8)))
        }
        cost += byteCount / 1024
        moveToDeadLetters(letters, of: group, in: place, now: now)
        return .entered(cost: cost)
    }

    /// So many bytes of dead letters are enough for a step.
    private static var movedAtOnce: Int { 1 << 20 }

    private func check(_ stream: StreamPlace) {
        precondition(
            stream.generation == generation,
            "a stream's place of generation \(stream.generation) used in \(generation)")
    }

    /// Has freed, a part at a time, what a living stream has removed.
    @inline(never) mutating func buryLooseParts(of entry: Entry) {
        while let part = entry.stream.takeLoosePart() {
            bury(Entry.allocateStream(key: Span(), part, era: era))
        }
    }
}

/// Where a stream is: a ``Place`` that ``Keyspace/subscript(stream:)`` takes. It stays good while streams
/// change, until a key is added, removed or gets another value.
package struct StreamPlace {
    let entry: Entry
    let generation: UInt64
}
