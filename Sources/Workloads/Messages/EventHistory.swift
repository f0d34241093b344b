import Primitives

/// Judges keyspace events: what a subscription hears of a key is a run of the key's changes, without a gap.
///
/// An event doesn't say which write it is of. So a place is looked for at which the run fits, by names and by times.
struct EventHistory {
    struct Event: Sendable {
        var name: String
        /// When its write was sent.
        var sent: UInt64
        /// When it had certainly happened; ``HistoryEntry/openEnd`` if perhaps never.
        var doneBy: UInt64
        /// For a shipped write, whose owner may lack a leader for long after the reply. Until then a new subscriber may hear of it.
        var executedBy: UInt64?
    }

    /// By key, in the order in which they happened.
    var events: SortedMap<String, [Event]>
    var subscribers: [SubscriberRecord]
    var bound: DeliveryBound

    /// The first thing that is wrong.
    var fault: String? {
        for subscriber in subscribers {
            if let fault = subscriber.strayFault { return fault }
            if let odd = subscriber.deliveries.first(where: { events[$0.subject] == nil }) {
                return "\(subscriber) heard \(odd.text) of \(odd.subject), which nobody wrote"
            }
            for (key, all) in events where subscriber.covers(key) {
                let heard = subscriber.deliveries.filter { $0.subject == key }
                let isRight =
                    subscriber.isPartial
                    ? isSelection(heard, of: all, subscriber)
                    : isRun(heard, of: all, subscriber)
                        || isRunAfterEarlyEvents(heard, of: all, subscriber)
                if !isRight { return text(heard, of: all, key, subscriber) }
            }
        }
        return nil
    }

    private func isRun(
        _ heard: [SubscriberRecord.Delivery], of all: [Event], _ subscriber: SubscriberRecord
    ) -> Bool {
        let firstOwed = all.firstIndex { $0.sent > subscriber.confirmed } ?? all.count
        let lastDue = all.lastIndex { deadline($0, subscriber) < subscriber.aliveAt } ?? -1
        return (0...firstOwed).contains { start in
            let end = start + heard.count
            return end > lastDue && end <= all.count
                && zip(heard, all[start...]).allSatisfy { fits($0, $1, subscriber) }
        } || heard.isEmpty && lastDue < firstOwed
    }

    /// See ``SubscriberRecord/startsPerShard``. The early events must still be in order.
    private func isRunAfterEarlyEvents(
        _ heard: [SubscriberRecord.Delivery], of all: [Event], _ subscriber: SubscriberRecord
    ) -> Bool {
        guard subscriber.startsPerShard, let first = heard.first,
            let place = all.prefix(while: { $0.sent <= subscriber.confirmed }).firstIndex(where: {
                fits(first, $0, subscriber)
            })
        else { return false }
        let (later, rest) = (Array(heard[1...]), Array(all[(place + 1)...]))
        return isRun(later, of: rest, subscriber)
            || isRunAfterEarlyEvents(later, of: rest, subscriber)
    }

    /// Whether `heard` is `all` with some left out.
    private func isSelection(
        _ heard: [SubscriberRecord.Delivery], of all: [Event], _ subscriber: SubscriberRecord
    ) -> Bool {
        var rest = all[...]
        for delivery in heard {
            guard let place = rest.firstIndex(where: { fits(delivery, $0, subscriber) }) else {
                return false
            }
            rest = rest[(place + 1)...]
        }
        return true
    }

    private func fits(
        _ delivery: SubscriberRecord.Delivery, _ event: Event, _ subscriber: SubscriberRecord
    ) -> Bool {
        delivery.text == event.name && delivery.time > event.sent
            && bound.deadline(after: event.executedBy ?? event.doneBy, on: subscriber.node)
                >= subscriber.asked
    }

    private func deadline(_ event: Event, _ subscriber: SubscriberRecord) -> UInt64 {
        bound.forSubscribers.deadline(after: event.doneBy, on: subscriber.node)
    }

    private func text(
        _ heard: [SubscriberRecord.Delivery], of all: [Event], _ key: String,
        _ subscriber: SubscriberRecord
    ) -> String {
        let end = max(subscriber.aliveAt, heard.last?.time ?? 0)
        let near = all.filter { $0.sent < end && deadline($0, subscriber) >= subscriber.asked }
        return
            "\(subscriber), still connected at \(timeText(subscriber.aliveAt)), heard of \(key): "
            + heard.map { "\($0.text) \(timeText($0.time))" }.joined(separator: ", ")
            + "; but its changes were sent as: "
            + near.map { "\($0.name) \(timeText($0.sent))" }.joined(separator: ", ")
    }
}
