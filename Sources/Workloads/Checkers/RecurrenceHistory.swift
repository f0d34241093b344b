import Primitives

/// Judges what clients saw of the entries that `STREAM.EVERY` adds to a stream again and again under one name.
///
/// An entry's ID says for which multiple of its period it is, by the shard clock. What that clock shows is known when
/// somebody adds an entry with a delay, whose ID is as much later; from then on it runs only so fast (``ExpiryBound``).
struct RecurrenceHistory {
    /// A `STREAM.EVERY` that may have been done.
    private struct Declaration {
        /// 0 when nothing is to come again any more.
        var period: Int
        var invoked: UInt64
        var returned: UInt64
        /// The entry that comes next, by the reply.
        var next: EntryID?
    }

    /// An entry that comes again.
    private struct Entry {
        var id: EntryID
        var period: Int
        var time: Int { Int(id.milliseconds) }
    }

    private struct Reading {
        var invoked: UInt64
        var returned: UInt64
        var shown: [Entry]
        /// The last entry of any kind.
        var last: EntryID?
        var isWhole: Bool
    }

    /// What is later than this when the one before it comes is left out, in milliseconds.
    private static let latestRecurrence = 1_000

    private let bound: ExpiryBound
    /// At first nothing comes again.
    private var declarations = [Declaration(period: 0, invoked: 0, returned: 0)]
    /// What the shard clock showed at a time or later, in milliseconds.
    private var clocks: [(milliseconds: Int, time: UInt64)] = []
    private var schedules: [Reading] = []
    private var readings: [Reading] = []
    /// When each entry was in the stream for certain.
    private var seen = SortedMap<EntryID, UInt64>()
    /// What is wrong with a reply by itself.
    private var wrongReply: String?

    /// The period of an entry with this value; `nil` if it comes only once.
    static func period(of value: [UInt8]) -> Int? {
        DelayedOperation.periods.first { DelayedOperation.value(ofPeriod: $0) == value }
    }

    init(_ history: [HistoryEntry], _ bound: ExpiryBound) {
        self.bound = bound
        for entry in history where !entry.isRefused {
            guard case .delayed(let operation) = entry.operation else { continue }
            // A request whose reply came after a correction counts as unanswered.
            let isKnown = entry.isKnown && entry.returned < bound.correctedAt
            var id: EntryID?
            if isKnown, case .bulk(let text)? = entry.reply { id = EntryID(text) }
            switch operation {
            case .add(_, let milliseconds?):
                if let id { clocks.append((Int(id.milliseconds) - milliseconds, entry.invoked)) }
            case .every(let period):
                declarations.append(
                    Declaration(
                        period: period, invoked: entry.invoked, returned: entry.returned, next: id))
                let isRight = id.map { Self.isMultiple($0, of: period) } ?? (period == 0)
                if isKnown, !isRight { wrongReply = "an impossible reply: \(entry)" }
            case .scheduled, .range, .read: if isKnown { add(entry, operation) }
            case .add, .cancel: break
            }
        }
    }

    private mutating func add(_ entry: HistoryEntry, _ operation: DelayedOperation) {
        let all = entry.reply?.shownEntries ?? []
        let shown = all.compactMap { shown in
            Self.period(of: shown.value).map { Entry(id: shown.id, period: $0) }
        }
        if !shown.allSatisfy({ Self.isMultiple($0.id, of: $0.period) }) {
            wrongReply = "an entry came at no multiple of its period: \(entry)"
        }
        let reading = Reading(
            invoked: entry.invoked, returned: entry.returned, shown: shown, last: all.last?.id,
            isWhole: operation == .range)
        if operation == .scheduled { return schedules.append(reading) }
        readings.append(reading)
        for one in shown {
            seen[one.id] = min(seen[one.id] ?? HistoryEntry.openEnd, entry.returned)
        }
    }

    private static func isMultiple(_ id: EntryID, of period: Int) -> Bool {
        period > 0
            && (Int(id.milliseconds) - DelayedOperation.offset(ofPeriod: period)) % period == 0
    }

    /// What no entry that comes again may do; `nil` if all is well.
    var fault: String? {
        wrongReply ?? faultOfSchedules ?? faultOfEntries ?? faultOfMultiples ?? lostEntry
    }

    // MARK: Checks

    /// One entry is to come next, if any is to come again.
    private var faultOfSchedules: String? {
        for schedule in schedules {
            let mayBeNext = { (period: Int) in
                mayApply(period, until: schedule.returned) { $0 < schedule.invoked }
            }
            let place = "at \(schedule.returned / 1_000)"
            if !mayBeNext(0), !schedule.shown.contains(where: { mayBeNext($0.period) }) {
                return "nothing comes again any more \(place)"
            }
            // What was due when it was stopped comes once more.
            let next = schedule.shown.filter { isAhead($0.time, at: schedule.returned) }
            if next.count > 1 { return "\(next.count) entries are to come next \(place)" }
            if let next = next.first, !mayBeNext(next.period) {
                return "\(text(next)) is to come though it was stopped \(place)"
            }
        }
        return nil
    }

    /// An entry comes at its time, unless it was stopped before.
    private var faultOfEntries: String? {
        for reading in readings {
            for entry in reading.shown {
                if isAhead(entry.time, at: reading.returned) {
                    return "\(text(entry)) came too early, at \(reading.returned / 1_000)"
                }
                let mayCome = mayApply(entry.period, until: reading.returned) {
                    isAhead(entry.time, at: $0)
                }
                if !mayCome { return "\(text(entry)) came though it was stopped" }
            }
        }
        return nil
    }

    /// No multiple comes twice, and none is left out but after an outage.
    private var faultOfMultiples: String? {
        for reading in readings {
            for (one, next) in zip(reading.shown, reading.shown.dropFirst()) {
                if one.time == next.time { return "\(text(one)) came twice" }
                guard !bound.mayPostponeRecurrences, one.period == next.period,
                    next.time > one.time + one.period,
                    let seenOne = seen[one.id], let seenNext = seen[next.id]
                else { continue }
                // Only if the first one came so late is what lies between them left out.
                let latest = next.time - one.period + Self.latestRecurrence
                let isReplaced = mayBeReplaced(one.period, until: seenNext) {
                    isAhead(one.time, at: $0)
                }
                if isAhead(latest, at: seenOne), !isReplaced {
                    return "nothing came between \(text(one)) and that of \(next.time)"
                }
            }
        }
        return nil
    }

    /// What was answered to come next does so before any later entry.
    private var lostEntry: String? {
        for declaration in declarations where !bound.mayPostponeRecurrences {
            guard let next = declaration.next else { continue }
            for reading in readings where reading.isWhole {
                guard let last = reading.last, last > next,
                    !reading.shown.contains(where: { $0.id == next })
                else { continue }
                let isReplaced = mayBeReplaced(declaration.period, until: reading.returned) {
                    $0 < declaration.invoked
                }
                if !isReplaced { return "the entry \(next.milliseconds) was to come, and is lost" }
            }
        }
        return nil
    }

    private func text(_ entry: Entry) -> String {
        "the entry \(entry.time) that comes every \(entry.period) ms"
    }

    // MARK: What is certain

    /// Whether the shard clock had certainly not come so far at `time`.
    private func isAhead(_ milliseconds: Int, at time: UInt64) -> Bool {
        clocks.contains { clock in
            let rest = milliseconds - clock.milliseconds
            return rest > 0 && time < bound.earliestEnd(setAt: clock.time, milliseconds: rest)
        }
    }

    /// Whether entries may have come again with this period until `end`, and not only until another one that was declared
    /// at a time that is past replaced it. With a period of 0: whether none may have come.
    private func mayApply(_ period: Int, until end: UInt64, isPast: (UInt64) -> Bool) -> Bool {
        declarations.contains { one in
            one.period == period && one.invoked <= end
                && !declarations.contains {
                    $0.period != period && $0.invoked > one.returned && isPast($0.returned)
                }
        }
    }

    /// Whether another period may have been declared until `end`, and not at a time that is past.
    private func mayBeReplaced(
        _ period: Int, until end: UInt64, isPast: (UInt64) -> Bool
    ) -> Bool {
        declarations.dropFirst().contains {
            $0.period != period && $0.invoked <= end && !isPast($0.returned)
        }
    }
}
