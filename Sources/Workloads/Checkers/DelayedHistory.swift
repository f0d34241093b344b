/// Judges what clients saw of a stream some of whose entries come later.
///
/// An entry may come at any time after its delay, so that no model says what a reply must be. But each entry comes once,
/// not too early, behind all that were there before, and none that was acknowledged is ever missing.
package struct DelayedHistory {
    /// An attempt to add an entry that was not refused.
    private struct Added {
        var value: [UInt8]
        /// `nil` while no reply says it.
        var id: EntryID?
        var acknowledged: UInt64
        /// No reader may have it earlier.
        var earliest: UInt64
    }

    private struct Reading {
        var entry: HistoryEntry
        var shown: [(id: EntryID, value: [UInt8])]
    }

    private var added: [Added] = []
    /// What somebody tried to remove.
    private var cancelled: [EntryID] = []
    private var ranges: [Reading] = []
    private var schedules: [Reading] = []
    private var reads: [Reading] = []

    private init(_ history: [HistoryEntry], _ bound: ExpiryBound) {
        for entry in history where !entry.isRefused {
            guard case .delayed(let operation) = entry.operation else { continue }
            let reading = Reading(entry: entry, shown: entry.reply?.shownEntries ?? [])
            switch operation {
            case .add(let value, let milliseconds):
                var id: EntryID?
                if case .bulk(let text)? = entry.reply { id = EntryID(text) }
                added.append(
                    Added(
                        value: value, id: id, acknowledged: entry.returned,
                        earliest: milliseconds.map {
                            bound.earliestEnd(setAt: entry.invoked, milliseconds: $0)
                        } ?? entry.invoked))
            case .every: break
            case .cancel(let id): cancelled.append(id)
            case .range: if entry.isKnown { ranges.append(reading) }
            case .scheduled: if entry.isKnown { schedules.append(reading) }
            case .read: if entry.isKnown { reads.append(reading) }
            }
        }
    }

    /// What is wrong with a partition's history; `nil` if nothing is.
    package static func fault(in history: [HistoryEntry], _ bound: ExpiryBound) -> String? {
        let judged = DelayedHistory(history, bound)
        for entry in history where entry.reply?.isError("") ?? false {
            return "a command failed: \(entry)"
        }
        return judged.faultOfEntries() ?? judged.faultOfOrder() ?? judged.faultOfReaders()
            ?? judged.lostEntry() ?? RecurrenceHistory(history, bound).fault
    }

    private func lasting(_ reading: Reading) -> [EntryID] {
        reading.shown.map(\.id).filter { !cancelled.contains($0) }
    }

    /// What is shown must have been added, and its time must have come.
    private func faultOfEntries() -> String? {
        for reading in ranges + reads + schedules {
            let ids = reading.shown.map(\.id)
            guard zip(ids, ids.dropFirst()).allSatisfy({ $0 < $1 }) else {
                return "entries without order: \(reading.entry)"
            }
        }
        for reading in ranges + reads {
            for shown in reading.shown where RecurrenceHistory.period(of: shown.value) == nil {
                guard let entry = added.first(where: { $0.value == shown.value }),
                    entry.id == nil || entry.id == shown.id
                else { return "\(shown.id) was never added so: \(reading.entry)" }
                guard reading.entry.returned >= entry.earliest else {
                    return "\(shown.id) came too early: \(reading.entry)"
                }
            }
        }
        return nil
    }

    /// The stream only grows, and only at its end.
    private func faultOfOrder() -> String? {
        for (place, one) in ranges.enumerated() {
            for other in ranges[(place + 1)...] {
                var (shorter, longer) = (one, other)
                if lasting(one).count > lasting(other).count { swap(&shorter, &longer) }
                let hasShrunk =
                    lasting(shorter).count < lasting(longer).count
                    && longer.entry.returned < shorter.entry.invoked
                guard !hasShrunk, lasting(longer).starts(with: lasting(shorter)) else {
                    return "an entry came in front of others:\n    \(one.entry)\n    \(other.entry)"
                }
            }
        }
        return nil
    }

    /// Who reads on misses nothing that was there.
    private func faultOfReaders() -> String? {
        for reading in reads {
            guard case .delayed(.read(let last, _)) = reading.entry.operation else { continue }
            let shown = lasting(reading)
            for range in ranges {
                let known = lasting(range).filter { $0 > last }
                let isBefore = range.entry.returned < reading.entry.invoked
                guard shown.starts(with: known) || !isBefore && known.starts(with: shown) else {
                    return "a reader missed entries:\n    \(range.entry)\n    \(reading.entry)"
                }
            }
        }
        return nil
    }

    /// What was acknowledged is in the stream, or will be.
    private func lostEntry() -> String? {
        for schedule in schedules {
            for range in ranges where range.entry.invoked > schedule.entry.returned {
                let ids = range.shown.map(\.id) + schedule.shown.map(\.id)
                for entry in added {
                    guard let id = entry.id, !cancelled.contains(id),
                        entry.acknowledged < schedule.entry.invoked
                    else { continue }
                    guard ids.contains(id) else {
                        return "\(id) is lost:\n    \(schedule.entry)\n    \(range.entry)"
                    }
                }
            }
            for range in ranges where range.entry.returned < schedule.entry.invoked {
                let both = schedule.shown.first { shown in
                    range.shown.contains { $0.id == shown.id }
                }
                if let both {
                    return "\(both.id) is to come again:\n    \(range.entry)\n    \(schedule.entry)"
                }
            }
        }
        return nil
    }
}
