/// Judges what clients saw of a work queue: by what is certain of each entry that a consumer was given.
///
/// A consumer certainly has an entry from its reply on, until its time may be over (``ExpiryBound``), or until somebody
/// tried to acknowledge the entry or to give it back. A reply that was lost proves nothing.
struct QueueHistory {
    /// An entry that a reply has given to a consumer.
    private struct Delivery {
        var entry: QueueEntry
        /// The consumer was given it between these times.
        var earliest: UInt64
        var latest: UInt64

        func isBefore(_ other: Delivery) -> Bool { latest < other.earliest }
    }

    /// An `XACK` or `XNACK` that may have done something.
    private struct Ending {
        var ids: [EntryID]
        /// `nil` for `XACK`.
        var mode: QueueOperation.Mode?
        var earliest: UInt64
        var latest: UInt64
        /// Whether it has certainly done it to all of them.
        var isCertain: Bool

        /// Whether the entries don't come back.
        var isFinal: Bool { mode == nil || mode == .fatal }
    }

    private let history: [HistoryEntry]
    private let bound: ExpiryBound
    /// Whether it limits how often an entry is given out, and how many are.
    private let hasLimits: Bool
    /// Whether it gives out only so many entries in a period.
    private let hasRate: Bool
    /// What somebody tried to add, with the time of the attempt. The ID is 0 where no reply says it.
    private var added: [(entry: QueueEntry, time: UInt64)] = []
    private var deliveries: [Delivery] = []
    private var endings: [Ending] = []
    /// Each entry that is known by its ID.
    private var entries: [QueueEntry] = []

    init(_ history: [HistoryEntry], bound: ExpiryBound, hasLimits: Bool = true) {
        self.history = history.filter { !$0.isRefused }
        self.bound = bound
        self.hasLimits = hasLimits
        hasRate = history.contains { $0.operation == .queue(.set(hasRate: true)) }
        for entry in self.history {
            guard case .queue(.add(let user, let value)) = entry.operation else { continue }
            var id: EntryID?
            if case .bulk(let text)? = entry.reply { id = EntryID(text) }
            let new = QueueEntry(id: id ?? .zero, user: user, value: value)
            added.append((new, entry.invoked))
            if id != nil { entries.append(new) }
        }
        for entry in self.history {
            guard case .queue(let operation) = entry.operation else { continue }
            let reply = entry.reply
            let shown = reply?.queueEntries ?? []
            switch operation {
            case .take:
                for given in shown {
                    deliveries.append(
                        Delivery(
                            entry: given, earliest: max(entry.invoked, time(of: given)),
                            latest: entry.returned))
                }
            case .acknowledge(let ids) where reply != .integer(0):
                endings.append(
                    Ending(
                        ids: ids, earliest: entry.invoked, latest: entry.returned,
                        isCertain: reply == .integer(Int64(ids.count))))
            case .giveBack(let id, let mode) where reply != .integer(0):
                endings.append(
                    Ending(
                        ids: [id], mode: mode, earliest: entry.invoked, latest: entry.returned,
                        isCertain: reply == .integer(1)))
            case .set, .add, .acknowledge, .giveBack, .redrive, .range, .deadLetters: break
            }
            if operation != .deadLetters { entries += shown.filter { !entries.contains($0) } }
        }
    }

    /// The entry wasn't there before.
    private func time(of entry: QueueEntry) -> UInt64 {
        added.first { $0.entry.value == entry.value }?.time ?? 0
    }

    /// What no work queue may do; `nil` if all is well.
    var fault: String? {
        wrongReply ?? early ?? crowd ?? rush ?? outOfOrder ?? doneInVain ?? lost
    }

    // MARK: Checks

    private var wrongReply: String? {
        for entry in history {
            if let reply = entry.reply, reply.isError("") {
                let hadQueue = history.contains {
                    $0.operation == .queue(.set(hasRate: hasRate)) && $0.returned < entry.invoked
                }
                if hadQueue || !reply.isError("NOGROUP") { return "a command failed: \(entry)" }
            }
            for shown in entry.reply?.queueEntries ?? [] {
                let isAdded = added.contains {
                    $0.entry.value == shown.value && $0.entry.user == shown.user
                        && $0.time < entry.returned
                }
                if !isAdded { return "\(shown) was never added so: \(entry)" }
            }
        }
        return nil
    }

    /// An entry is given to the next consumer only after the last one's time, and the wait that follows.
    private var early: String? {
        for (place, one) in deliveries.enumerated() {
            for other in deliveries[(place + 1)...] where other.entry == one.entry {
                if !canFollow(other, one), !canFollow(one, other) {
                    return "\(one.entry) was given out twice, too soon after one another"
                }
            }
        }
        return nil
    }

    private func canFollow(_ later: Delivery, _ earlier: Delivery) -> Bool {
        !later.isBefore(earlier) && later.latest >= earliestReturn(of: earlier)
    }

    /// When an entry may be given out again.
    private func earliestReturn(of delivery: Delivery) -> UInt64 {
        let former = deliveries.count { $0.entry == delivery.entry && $0.isBefore(delivery) }
        let wait = QueueLimits.backoff(returnCount: former + 1)
        var time = bound.earliestEnd(
            setAt: delivery.earliest, milliseconds: QueueLimits.acknowledgementTime + wait)
        for ending in endings(of: delivery) where !ending.isFinal {
            let start = max(ending.earliest, delivery.earliest)
            time = min(time, bound.earliestEnd(setAt: start, milliseconds: wait))
        }
        return time
    }

    /// What may have taken the entry from its consumer.
    private func endings(of delivery: Delivery) -> [Ending] {
        endings.filter { $0.latest >= delivery.earliest && $0.ids.contains(delivery.entry.id) }
    }

    /// Consumers may have only so many entries at a time.
    private var crowd: String? {
        guard hasLimits else { return nil }
        let holdings = deliveries.map { delivery in
            let end = bound.earliestEnd(
                setAt: delivery.earliest, milliseconds: QueueLimits.acknowledgementTime)
            return (
                start: delivery.latest,
                end: endings(of: delivery).reduce(end) { min($0, $1.earliest) }
            )
        }
        for holding in holdings where holding.start < holding.end {
            let count = holdings.count { $0.start <= holding.start && holding.start < $0.end }
            if count > QueueLimits.mostPending {
                return "consumers had \(count) entries at \(holding.start / 1_000)"
            }
        }
        return nil
    }

    /// No period has more deliveries than the queue's rate allows, wherever it begins.
    private var rush: String? {
        guard hasRate else { return nil }
        for first in deliveries {
            let end = bound.earliestEnd(setAt: first.earliest, milliseconds: QueueLimits.period)
            let count = deliveries.count { $0.earliest >= first.earliest && $0.latest < end }
            if count > QueueLimits.mostInPeriod {
                return "\(count) entries were given out within \(QueueLimits.period) ms, from "
                    + "\(first.earliest / 1_000) on"
            }
        }
        return nil
    }

    /// An entry is given out only when all those of its user that were there before are done.
    private var outOfOrder: String? {
        for delivery in deliveries {
            for former in entries
            where former.user == delivery.entry.user && former.id < delivery.entry.id {
                let comesAgain = deliveries.contains {
                    $0.entry == former && delivery.isBefore($0)
                }
                if comesAgain || delivery.latest < earliestEnd(of: former) {
                    return "\(delivery.entry) was given out before \(former) was done"
                }
            }
        }
        return nil
    }

    /// When an entry may have been done, or given up.
    private func earliestEnd(of entry: QueueEntry) -> UInt64 {
        let givenUp =
            hasLimits
            ? bound.earliestEnd(setAt: time(of: entry), milliseconds: QueueLimits.wholeBackoff)
            : HistoryEntry.openEnd
        return endings.reduce(givenUp) { time, ending in
            ending.isFinal && ending.ids.contains(entry.id) ? min(time, ending.earliest) : time
        }
    }

    /// What was acknowledged, or given up, is gone for good.
    private var doneInVain: String? {
        for ending in endings where ending.isCertain && ending.isFinal {
            if let again = deliveries.first(where: {
                ending.latest < $0.earliest && ending.ids.contains($0.entry.id)
            }) {
                return "\(again.entry) was given out though it was done"
            }
            for entry in history
            where entry.operation == .queue(.range) && ending.latest < entry.invoked {
                let kept = entry.reply?.queueEntries.first { ending.ids.contains($0.id) }
                if let kept { return "\(kept) is still there though it was done" }
            }
        }
        return nil
    }

    /// What was added, and nobody acknowledged, is in the stream in the end, or among the dead letters.
    private var lost: String? {
        let place = history.lastIndex { $0.operation == .queue(.deadLetters) && $0.isKnown }
        // What one client sends is done in its order.
        guard let place, case let dead = history[place],
            let range = history[..<place].last(where: {
                $0.operation == .queue(.range) && $0.isKnown && $0.client == dead.client
            }),
            !history.contains(where: {
                $0.operation == .queue(.redrive) && $0.returned >= range.invoked
                    && $0.invoked <= dead.returned
            })
        else { return nil }
        let left = [range, dead].flatMap { $0.reply?.queueEntries ?? [] }
        for entry in history where entry.isKnown && entry.returned < range.invoked {
            guard case .queue(.add(_, let value)) = entry.operation else { continue }
            if !left.contains(where: { $0.value == value }), !mayBeDone(value) {
                return "an entry is lost: \(entry)"
            }
        }
        return nil
    }

    private func mayBeDone(_ value: [UInt8]) -> Bool {
        endings.contains { ending in
            ending.mode == nil
                && ending.ids.contains { id in
                    let named = entries.filter { $0.id == id }
                    // Of some, no reply is left that shows their ID.
                    return named.isEmpty || named.contains { $0.value == value }
                }
        }
    }
}
