/// Judges what subscribers got: messages keep their order across channels, and each subscription gets a run of it without a gap.
struct MessageHistory {
    /// A message that a client sent. Its text is its index among all of them.
    struct Publication: Sendable {
        var channel: String
        var connection: Int
        /// The key of the transaction or script that it is a part of.
        var key: String?
        var sent: UInt64
        /// When it was answered without an error.
        var answered = HistoryEntry.openEnd
        /// Whether it took place. `nil`: unknown. Of a transaction, its key tells in the end.
        var isDone: Bool?

        var isAnswered: Bool { answered != HistoryEntry.openEnd }
    }

    var publications: [Publication]
    var subscribers: [SubscriberRecord]
    var bound: DeliveryBound
    /// From when on nothing was under way any more.
    var settledAt: UInt64

    /// Which message came right after which, and to whom.
    private struct Neighbour {
        var message: Int
        var subscriber: Int
    }

    /// The history without the messages of transactions in these times, in which a power failure may have lost acknowledged entries.
    /// A channel's shard can forget such a message while the transaction's shard still has it, and relays it again.
    func withoutRelays(in losses: [ClosedRange<UInt64>]) -> MessageHistory {
        var history = self
        for (message, publication) in publications.enumerated()
        where publication.key != nil
            && losses.contains(where: {
                $0.contains(publication.sent) || $0.contains(publication.answered)
            })
        {
            history.publications[message].isDone = nil
            for index in subscribers.indices {
                history.subscribers[index].deliveries.removeAll { $0.text == "\(message)" }
            }
        }
        return history
    }

    /// The first thing that is wrong.
    var fault: String? {
        var channels: [String] = []
        for publication in publications where !channels.contains(publication.channel) {
            channels.append(publication.channel)
        }
        if let fault = subscribers.lazy.compactMap(unpublishedFault).first { return fault }
        if let fault = subscribers.lazy.compactMap(orderFault).first { return fault }
        return channels.lazy.compactMap(fault(on:)).first
    }

    private func unpublishedFault(of subscriber: SubscriberRecord) -> String? {
        if let fault = subscriber.strayFault { return fault }
        for delivery in subscriber.deliveries {
            guard let message = Int(delivery.text), publications.indices.contains(message),
                publications[message].channel == delivery.subject
            else {
                return
                    "\(subscriber) got \(delivery.text), which nobody sent to \(delivery.subject)"
            }
            if publications[message].isDone == false {
                return "\(subscriber) got \(text(message)), which was refused or never committed"
            }
            // After a split, a sharded channel's feed starts at the split for all of a node's subscribers.
            if takenBy(publications[message]) < bound.earliestStart(of: subscriber),
                !delivery.subject.hasPrefix("{")
            {
                return "\(subscriber) got \(text(message)), which preceded its SUBSCRIBE"
            }
        }
        return nil
    }

    private func fault(on channel: String) -> String? {
        let messages = publications.indices.filter { publications[$0].channel == channel }
        var successors = [Neighbour?](repeating: nil, count: publications.count)
        var predecessors = successors
        for (number, subscriber) in subscribers.enumerated() where subscriber.covers(channel) {
            let run = subscriber.deliveries.filter { $0.subject == channel }
                .compactMap { Int($0.text) }
            if let fault = fault(in: run, of: subscriber, among: messages) { return fault }
            for (first, second) in zip(run, run.dropFirst()) {
                if let other = successors[first], other.message != second {
                    return "after \(text(first)), \(subscriber) got \(text(second)), and "
                        + "\(subscribers[other.subscriber]) got \(text(other.message))"
                }
                if let other = predecessors[second], other.message != first {
                    return "before \(text(second)), \(subscriber) got \(text(first)), and "
                        + "\(subscribers[other.subscriber]) got \(text(other.message))"
                }
                successors[first] = Neighbour(message: second, subscriber: number)
                predecessors[second] = Neighbour(message: first, subscriber: number)
            }
        }
        // Each message has one neighbour on each side at most. What no first message leads to lies on a circle.
        for first in messages where predecessors[first] == nil {
            var message = first
            while let next = successors[message].take() { message = next.message }
        }
        return messages.first { successors[$0] != nil }.map {
            "subscribers got \(text($0)) both before and after others"
        }
    }

    private func orderFault(of subscriber: SubscriberRecord) -> String? {
        let run = subscriber.deliveries.compactMap { Int($0.text) }
        for (place, message) in run.enumerated() {
            for earlier in run[..<place] {
                if earlier == message { return "\(subscriber) got \(text(message)) twice" }
                if precedes(message, earlier) {
                    return "\(subscriber) got \(text(earlier)) before \(text(message))"
                }
            }
        }
        return nil
    }

    private func fault(in run: [Int], of subscriber: SubscriberRecord, among messages: [Int])
        -> String?
    {
        for message in messages
        where publications[message].isDone == true && !run.contains(message) {
            let publication = publications[message]
            guard
                publication.sent > subscriber.confirmed
                    || run.contains(where: { precedes($0, message) })
            else { continue }
            if let later = run.first(where: { precedes(message, $0) }) {
                return "\(subscriber) got \(text(later)), but not \(text(message))"
            }
            let done = min(takenBy(publication), settledAt)
            if bound.forSubscribers.deadline(after: done, on: subscriber.node) < subscriber.aliveAt
            {
                return "\(subscriber) was still connected at \(timeText(subscriber.aliveAt)), "
                    + "without \(text(message))"
            }
        }
        return nil
    }

    /// When its reply showed that the owner had the message, or had disconnected the subscribers.
    private func takenBy(_ publication: Publication) -> UInt64 {
        let isLate = publication.answered - publication.sent >= bound.patienceForOwner
        return publication.key != nil && isLate ? HistoryEntry.openEnd : publication.answered
    }

    /// Whether the clients know that `first` is before `second`.
    private func precedes(_ first: Int, _ second: Int) -> Bool {
        let (one, other) = (publications[first], publications[second])
        guard takenBy(one) != HistoryEntry.openEnd else { return false }
        if one.answered < other.sent { return true }
        // A transaction of a pipeline waits only for what was asked of its own shard before.
        let isSideBySide = other.key != nil && one.key != other.key
        return one.connection == other.connection && first < second && !isSideBySide
    }

    private func text(_ message: Int) -> String {
        let publication = publications[message]
        return "message \(message) of \(publication.channel) (connection \(publication.connection)"
            + (publication.key.map { ", with a write of \($0)" } ?? "")
            + ", sent at \(timeText(publication.sent)), answered at \(timeText(publication.answered)))"
    }
}
