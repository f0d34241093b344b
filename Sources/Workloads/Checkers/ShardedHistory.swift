/// Judges what clients saw of a sharded stream, whose entries stay until it is deleted.
///
/// A reply has all entries from where it begins to its last one, also in the eyes of those who look later: so whoever
/// reads on from there misses nothing.
struct ShardedHistory {
    /// An entry of which some reply says that it is there.
    private struct Known {
        var entry: QueueEntry
        /// It wasn't there before.
        var earliest: UInt64
        /// When the first such reply was there.
        var latest: UInt64
    }

    /// A reply with entries.
    private struct Reading {
        var attempt: HistoryEntry
        /// The entry behind which it begins.
        var start: EntryID
        /// The most entries.
        var limit: Int
        var shown: [QueueEntry]
    }

    private let history: [HistoryEntry]
    private let bound: ExpiryBound
    /// The attempts to add something.
    private let additions: [HistoryEntry]
    /// The attempts to delete the stream.
    private let deletions: [HistoryEntry]
    private var known: [Known] = []
    private var readings: [Reading] = []

    init(_ history: [HistoryEntry], bound: ExpiryBound) {
        self.history = history
        self.bound = bound
        let done = history.filter { !$0.isRefused }
        additions = done.filter { $0.addedEntry != nil }
        deletions = done.filter { $0.operation == .sharded(.delete) }
        for entry in history {
            guard case .sharded(let operation) = entry.operation, let reply = entry.reply else {
                continue
            }
            let shown = reply.queueEntries
            for seen in shown { note(seen, at: entry.returned) }
            switch operation {
            case .queue(.add):
                if let added = entry.addedEntry, added.id > .zero {
                    note(added, at: entry.returned)
                }
            case .queue(.range):
                readings.append(
                    Reading(attempt: entry, start: .zero, limit: .max, shown: shown))
            case .range(let start, let limit), .read(let start, let limit, _):
                readings.append(
                    Reading(attempt: entry, start: start, limit: limit, shown: shown))
            case .queue, .length, .delete: break
            }
        }
    }

    private mutating func note(_ entry: QueueEntry, at time: UInt64) {
        if let index = known.firstIndex(where: { $0.entry == entry }) {
            known[index].latest = min(known[index].latest, time)
        } else {
            let attempt = additions.first { $0.addedEntry?.value == entry.value }
            known.append(Known(entry: entry, earliest: attempt?.invoked ?? 0, latest: time))
        }
    }

    /// What no sharded stream may do; `nil` if all is well.
    var fault: String? {
        wrongReply ?? doubled ?? outOfOrder ?? missed ?? wrongLength ?? faultOfQueue
    }

    /// Whether the stream may have been deleted between two things that took place at some time between these.
    private func isDeleted(
        between one: (earliest: UInt64, latest: UInt64),
        and other: (earliest: UInt64, latest: UInt64)
    ) -> Bool {
        deletions.contains {
            $0.returned > min(one.earliest, other.earliest)
                && $0.invoked < max(one.latest, other.latest)
        }
    }

    private func isDeleted(between one: Known, and other: HistoryEntry) -> Bool {
        isDeleted(
            between: (one.earliest, one.latest), and: (other.invoked, other.returned))
    }

    // MARK: Checks

    private var wrongReply: String? {
        for entry in history {
            guard let reply = entry.reply else { continue }
            let hasStream = history.contains {
                $0.operation == .sharded(.queue(.set(hasRate: false)))
                    && $0.returned < entry.invoked
                    && !isDeleted(
                        between: ($0.invoked, $0.returned), and: (entry.invoked, entry.returned))
            }
            if reply.isError(""), hasStream || !reply.isError("NOGROUP") {
                return "a command failed: \(entry)"
            }
            if hasStream, entry.addedEntry != nil, reply == .null {
                return "the stream is gone: \(entry)"
            }
            for shown in reply.queueEntries {
                let isAdded = additions.contains {
                    $0.addedEntry?.value == shown.value && $0.addedEntry?.user == shown.user
                        && $0.invoked < entry.returned
                }
                if !isAdded { return "\(shown) was never added so: \(entry)" }
            }
        }
        return nil
    }

    private var doubled: String? {
        for (place, one) in known.enumerated() {
            for other in known[(place + 1)...] {
                // Another stream may give the same IDs.
                let hasSameID =
                    one.entry.id == other.entry.id
                    && !isDeleted(
                        between: (one.earliest, one.latest), and: (other.earliest, other.latest))
                if hasSameID || one.entry.value == other.entry.value {
                    return "\(one.entry) and \(other.entry) are the same, or have the same ID"
                }
            }
        }
        return nil
    }

    /// The entries of a user are in the order in which they were added.
    private var outOfOrder: String? {
        for later in additions {
            var former = later.predecessor
            while let index = former {
                if let fault = order(of: history[index], later) { return fault }
                former = history[index].predecessor
            }
            for earlier in additions where earlier.returned < later.invoked {
                if let fault = order(of: earlier, later) { return fault }
            }
        }
        return nil
    }

    private func order(of earlier: HistoryEntry, _ later: HistoryEntry) -> String? {
        guard let old = earlier.addedEntry, let new = later.addedEntry, old.user == new.user,
            new.id > .zero, old.id > new.id,
            !isDeleted(
                between: (earlier.invoked, earlier.returned), and: (later.invoked, later.returned))
        else { return nil }
        return "\(new) was added after \(old): \(earlier), \(later)"
    }

    private var missed: String? {
        for reading in readings {
            let ids = reading.shown.map(\.id)
            if zip([reading.start] + ids, ids).contains(where: { $0 >= $1 }) {
                return "the IDs don't rise: \(reading.attempt)"
            }
            if ids.count > reading.limit { return "too many entries: \(reading.attempt)" }
            let last = ids.last ?? reading.start
            for one in known
            where one.entry.id > reading.start && !ids.contains(one.entry.id)
                && !isDeleted(between: one, and: reading.attempt)
            {
                if one.entry.id < last {
                    return "who reads on misses \(one.entry): \(reading.attempt)"
                }
                if ids.count < reading.limit, one.latest < reading.attempt.invoked {
                    return "\(one.entry) was there before, and isn't shown: \(reading.attempt)"
                }
            }
        }
        return nil
    }

    private var wrongLength: String? {
        for entry in history where entry.operation == .sharded(.length) {
            guard case .integer(let length)? = entry.reply else { continue }
            let least = known.count {
                $0.latest < entry.invoked && !isDeleted(between: $0, and: entry)
            }
            let most = additions.count { $0.invoked < entry.returned }
            if length < least || length > most {
                return "there were \(least) to \(most) entries: \(entry)"
            }
        }
        return nil
    }

    /// What no work queue may do. Only of a stream that was never deleted it is clear what must be done first.
    private var faultOfQueue: String? {
        guard deletions.isEmpty else { return nil }
        let changes = history.map { entry in
            var entry = entry
            // Those that are done are still shown.
            if case .sharded(.queue(let operation)) = entry.operation, operation != .range {
                entry.operation = .queue(operation)
            }
            return entry
        }
        return QueueHistory(changes, bound: bound, hasLimits: false).fault
    }
}

extension HistoryEntry {
    /// What the attempt is to add to a sharded stream; its ID is 0 where no reply says it.
    fileprivate var addedEntry: QueueEntry? {
        guard case .sharded(.queue(.add(let user, let value))) = operation else { return nil }
        var id: EntryID?
        if case .bulk(let text)? = reply { id = EntryID(text) }
        return QueueEntry(id: id ?? .zero, user: user, value: value)
    }
}
