/// How often the paths of messages, events and invalidations were reached in a run, or in many.
package struct MessageMarks: Equatable, Sendable {
    package enum Path: String, CaseIterable, Sendable {
        case message = "messages"
        case patternMessage = "messages by pattern"
        case shardedMessage = "sharded messages"
        case transactionMessage = "messages of transactions and scripts"
        case unansweredMessage = "messages of unanswered commits"
        case uncommittedMessage = "messages of writes that were lost"
        case messagesAcrossLeaders = "subscribers that outlasted a leader"
        case disconnection = "subscribers that were disconnected"
        case event = "events"
        case partialEvent = "events on the cluster listener"
        case expiry = "events of expiry"
        case eventsAcrossLeaders = "subscribers of events that outlasted a leader"
        case invalidation = "invalidations"
        case broadcastInvalidation = "invalidations by prefix"
        case fullInvalidation = "invalidations of all keys"
    }

    /// In the order of the paths.
    private var counts = Path.allCases.map { _ in 0 }

    package init() {}

    package subscript(path: Path) -> Int {
        get { counts[Self.index(of: path)] }
        set { counts[Self.index(of: path)] = newValue }
    }

    /// Those that were never reached.
    package var missing: [String] { Path.allCases.filter { self[$0] == 0 }.map(\.rawValue) }

    package static func += (left: inout Self, right: Self) {
        left.counts = zip(left.counts, right.counts).map(+)
    }

    private static func index(of path: Path) -> Int {
        Path.allCases.prefix { $0 != path }.count
    }
}
