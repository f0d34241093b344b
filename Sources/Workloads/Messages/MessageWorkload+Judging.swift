import Primitives

/// Puts what the clients saw before the checkers.
extension MessageWorkload {
    private var subscribers: [SubscriberRecord] { records.filter { !$0.isAboutEvents } }
    private var eventSubscribers: [SubscriberRecord] { records.filter(\.isAboutEvents) }

    /// What is wrong: the first thing that each checker finds.
    ///
    /// - Parameters:
    ///   - values: What the lasting keys held in the end. `nil` if the durability mode allowed writes to be lost: then the
    ///     keys don't tell what happened to them, and only the messages are judged.
    ///   - bound: How long nodes may take.
    ///   - settledAt: From when on nothing was under way any more, and all keys with a short life had expired.
    ///   - allowedLosses: When the durability mode allowed writes to be lost.
    /// - Returns: A sentence for each.
    package func judge(
        values: [String]?, bound: DeliveryBound, settledAt: UInt64,
        allowedLosses: [ClosedRange<UInt64>] = []
    ) -> [String] {
        var found = Array(faults.prefix(3))
        if let values {
            let order = values.flatMap { $0.split(separator: ",").compactMap { Int($0) } }
            let events = EventHistory(
                events: events(inOrder: order, settledAt: settledAt), subscribers: eventSubscribers,
                bound: bound)
            found += [noteCommits(order), events.fault, tracking.fault(bound: bound)]
                .compactMap(\.self)
        }
        let messages = MessageHistory(
            publications: publications, subscribers: subscribers, bound: bound, settledAt: settledAt
        ).withoutRelays(in: allowedLosses)
        for delivery in subscribers.flatMap(\.deliveries) {
            guard let number = Int(delivery.text), publications.indices.contains(number),
                publications[number].key != nil
            else { continue }
            marks[publications[number].isAnswered ? .transactionMessage : .unansweredMessage] += 1
        }
        return found + [messages.fault].compactMap(\.self)
    }

    /// Counts the subscriptions that got something of a subject both before and after its shard got another leader.
    package func markLeaderChanges(_ times: (_ subject: String) -> [UInt64]) {
        func outlasts(_ record: SubscriberRecord) -> Bool {
            guard let first = record.deliveries.first, !record.isPartial,
                let last = record.deliveries.last(where: { $0.subject == first.subject })
            else { return false }
            return times(first.subject).contains { first.time < $0 && $0 < last.time }
        }
        marks[.messagesAcrossLeaders] += subscribers.count(where: outlasts)
        marks[.eventsAcrossLeaders] += eventSubscribers.count(where: outlasts)
    }

    /// Settles the fate of the messages of transactions.
    ///
    /// - Parameter order: The numbers of the writes that the keys hold.
    /// - Returns: What is wrong if a key contradicts the reply to a write.
    private func noteCommits(_ order: [Int]) -> String? {
        for (number, write) in writes.enumerated() where write.events[0] == "append" {
            let count = order.count { $0 == number }
            let isAnswered = write.answered != HistoryEntry.openEnd
            guard count >= (isAnswered ? 1 : 0), count <= (write.isRefused ? 0 : 1) else {
                return
                    "write \(number), sent at \(timeText(write.sent)), is in \(write.key) \(count) times"
            }
            for message in write.messages { publications[message].isDone = count == 1 }
            if count == 0, !write.isRefused { marks[.uncommittedMessage] += write.messages.count }
        }
        return nil
    }

    private func events(inOrder order: [Int], settledAt: UInt64)
        -> SortedMap<String, [EventHistory.Event]>
    {
        var events = SortedMap<String, [EventHistory.Event]>()
        for number in order.reversed() where writes.indices.contains(number) {
            let write = writes[number]
            // A write was done before any that follows it in its key.
            let doneBy = min(write.answered, events[write.key]?.first?.doneBy ?? settledAt)
            events[write.key, default: []].insert(
                contentsOf: write.events.map { .init(name: $0, sent: write.sent, doneBy: doneBy) },
                at: 0)
        }
        for write in writes where write.events[0] == "set" && !write.isRefused {
            let end = write.answered == HistoryEntry.openEnd ? write.answered : settledAt
            events[write.key] =
                write.events.map { .init(name: $0, sent: write.sent, doneBy: write.answered) }
            if write.events.last == "del" { continue }
            events[write.key]?.append(.init(name: "expired", sent: write.sent, doneBy: end))
        }
        return events
    }
}
