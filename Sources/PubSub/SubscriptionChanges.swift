import Commands
import Keyspace
import Primitives
import Sessions
import ShardState

/// The `SUBSCRIBE`s and `UNSUBSCRIBE`s of an event loop that await shard leaders, in each client's order.
///
/// A change takes effect in each shard's feed separately, when ``Feeds/Feed/position`` reaches its number. It is confirmed once
/// all its shards have answered. Messages that arrive in between are held behind the confirmation.
package struct SubscriptionChanges {
    struct Change {
        let ticket: ReplyTicket
        let kind: TopicKind
        let isAdding: Bool
        let askedAt: Instant
        /// The topics that it adds or removes.
        var names = NameTable<Void>()
        /// Empty for `OK`.
        var confirmation: [UInt8] = []
        var heldMessages: [UInt8] = []
        var groups: [GroupID] = []
        var number: UInt64 = 0
        /// Whether it has waited for a leader, while other nodes' clients may have published.
        fileprivate var isLate = false

        init(ticket: ReplyTicket, kind: TopicKind, isAdding: Bool, askedAt: Instant) {
            (self.ticket, self.kind, self.isAdding, self.askedAt) = (
                ticket, kind, isAdding, askedAt
            )
        }

        fileprivate func concerns(_ kind: TopicKind, _ name: [UInt8]) -> Bool {
            self.kind == kind && names.index(of: name.span) != nil
        }
    }

    /// A client's further requests wait. Each message for the client scans its changes.
    package static let limitPerClient = 256

    /// By session index.
    private var queues: [[Change]] = []
    /// The sessions whose queue is not empty.
    private var clients: [SessionIndex] = []
    /// The change that each waiting publisher follows.
    private var awaited = SortedMap<SessionIndex, UInt64>()

    var isEmpty: Bool { clients.isEmpty }

    package func count(of index: SessionIndex) -> Int { queue(of: index).count }

    mutating func append(_ change: Change) {
        let index = change.ticket.session.index
        if isEmpty { awaited = SortedMap() }
        while queues.count <= index.rawValue { queues.append([]) }
        if queues[index.rawValue].isEmpty { clients.append(index) }
        queues[index.rawValue].append(change)
    }

    mutating func removeAll(of index: SessionIndex) -> [Change] {
        guard count(of: index) > 0 else { return [] }
        clients.removeAll { $0 == index }
        return exchange(&queues[index.rawValue], with: [])
    }

    /// Removes the changes that can be confirmed.
    ///
    /// A change that follows one of the unmatched `marks` must also reach the child, whose feed replays everything since the split.
    mutating func removeAnswered(by feeds: Feeds, marks: [SplitMark]) -> [Change] {
        var answered: [Change] = []
        for index in exchange(&clients, with: []) {
            let start = answered.count
            answered += queues[index.rawValue].prefix { change in
                change.groups.allSatisfy {
                    min(feeds[$0].syncedNumber, feeds[$0].confirmableNumber) >= change.number
                }
                    && !marks.contains {
                        $0.position < change.number && change.groups.contains($0.parent)
                    }
            }
            queues[index.rawValue].removeFirst(answered.count - start)
            if count(of: index) > 0 { clients.append(index) }
        }
        return answered
    }

    func clients(waitingFor milliseconds: Int, now: Instant) -> [SessionIndex] {
        clients.filter { now.milliseconds(since: queue(of: $0)[0].askedAt) >= milliseconds }
    }

    func awaits(_ group: GroupID, upTo number: UInt64 = .max) -> Bool {
        clients.contains {
            queue(of: $0).contains { $0.number <= number && $0.groups.contains(group) }
        }
    }

    /// After a split, the changes that await the parent also await the child.
    mutating func extend(from parent: GroupID, to child: GroupID) {
        update(awaiting: parent) { $0.groups.append(child) }
    }

    // MARK: Messages

    mutating func noteAwaited(_ number: UInt64, by publisher: SessionIndex) {
        awaited[publisher] = number
    }

    mutating func takeAwaited(by publisher: SessionIndex) -> UInt64? {
        awaited.isEmpty ? nil : awaited[publisher].take()
    }

    /// The client's oldest change of a topic.
    func first(of index: SessionIndex, _ kind: TopicKind, _ name: [UInt8]) -> Change? {
        queue(of: index).first { $0.concerns(kind, name) }
    }

    /// Whether a member of a topic is subscribed to it at `position` of a feed.
    func isSubscribed(
        _ index: SessionIndex, _ kind: TopicKind, _ name: [UInt8], at position: UInt64
    ) -> Bool {
        // The changes of one topic alternate.
        var isSubscribed = true
        for change in queue(of: index) where change.concerns(kind, name) {
            guard change.number <= position else { return !change.isAdding }
            isSubscribed = change.isAdding
        }
        return isSubscribed
    }

    /// Holds messages behind the client's last change that precedes them in the group's feed.
    ///
    /// - Returns: The bytes held for the client in all; `nil` if there is no such change.
    mutating func hold(
        _ messages: Span<UInt8>, for index: SessionIndex, at position: UInt64, of group: GroupID
    ) -> Int? {
        guard
            let last = queue(of: index).lastIndex(where: {
                $0.number <= position && $0.groups.contains(group)
            })
        else { return nil }
        queues[index.rawValue][last].heldMessages.append(copying: messages)
        return queue(of: index).reduce(0) { $0 + $1.heldMessages.count }
    }

    // MARK: Failovers

    /// The changes that have yet to take effect in the group's feed, oldest first.
    func waiting(for group: GroupID, after position: UInt64) -> [(number: UInt64, askedAt: Instant)]
    {
        clients.flatMap { queue(of: $0) }
            .filter { $0.number > position && $0.groups.contains(group) }
            .map { (number: $0.number, askedAt: $0.askedAt) }
            .sorted { $0.number < $1.number }
    }

    /// Marks the subscriptions that have waited long for the group's feed to open, and tells whether there are any.
    mutating func markLate(awaiting group: GroupID, now: Instant) -> Bool {
        var hasMarked = false
        update(awaiting: group) { change in
            guard change.isAdding, change.kind != .prefix,
                now.milliseconds(since: change.askedAt) >= FeedTimes.lateChange
            else { return }
            (change.isLate, hasMarked) = (true, true)
        }
        return hasMarked
    }

    /// The clients with such a subscription to a topic that `isMissed`.
    func lateSubscribers(of group: GroupID, where isMissed: (TopicKind, [UInt8]) -> Bool)
        -> [SessionIndex]
    {
        clients.filter { index in
            queue(of: index).contains { change in
                change.isLate && change.groups.contains(group)
                    && change.names.items.contains { isMissed(change.kind, $0.name) }
            }
        }
    }

    private func queue(of index: SessionIndex) -> [Change] {
        index.rawValue < queues.count ? queues[index.rawValue] : []
    }

    private mutating func update(awaiting group: GroupID, _ body: (inout Change) -> Void) {
        for client in clients.map(\.rawValue) {
            for place in queues[client].indices where queues[client][place].groups.contains(group) {
                body(&queues[client][place])
            }
        }
    }
}
