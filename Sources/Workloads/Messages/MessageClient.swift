import NodeProtocol

/// A client of ``MessageWorkload``, and its present connection.
package final class MessageClient {
    package enum Role: Sendable {
        /// Publishes, and changes keys.
        case writer
        case subscriber
        case eventSubscriber
        /// Keeps what it has read until it is invalidated.
        case tracker
        /// Turns the events on at the beginning, and reads the keys in the end.
        case inspector
    }

    /// What a request was sent for.
    enum Purpose: Sendable {
        /// Its reply says nothing that the next one doesn't.
        case preparation
        case ping
        /// The last request of a write, with the numbers of the write and of its messages.
        case write(Int?, messages: Range<Int>)
        case subscribe(Topic)
        case unsubscribe(Topic)
        case track
        case read(key: String)
        case inspect
    }

    /// What can be subscribed to.
    struct Topic: Equatable, Sendable {
        /// What stands before `SUBSCRIBE`: nothing, `P` or `S`.
        var letter: String
        var name: String
        /// See ``SubscriberRecord/prefixes``.
        var prefixes: [String]
    }

    struct Subscription: Sendable {
        var topic: Topic
        /// The index of its record, once it is confirmed.
        var record: Int?
        /// Whether the client has asked for its end.
        var isEnding = false
    }

    struct Connection: Sendable {
        var number: Int
        var node: Int
        var listener: ListenerKind
        /// Whether it works on the sharded database; else on whole database 1.
        var isSharded: Bool
        var isOpen = false
        var reader = ReplyReader(acceptsRESP3: true)
        /// The requests that are not answered yet, oldest first.
        var pending: [(purpose: Purpose, sent: UInt64)] = []
        var subscriptions: [Subscription] = []
        /// Whether a `SUBSCRIBE` has timed out, which ends the connection.
        var isSubscriptionRefused = false
        var isTracking = false
        var isBroadcast = false
        /// Indices of ``TrackingHistory/copies``.
        var cache: [Int] = []
        /// Keys for which the cluster listener has named another node.
        var movedKeys: [String] = []
    }

    /// As the world counts its clients.
    let number: Int
    let role: Role
    var connection: Connection?
    /// Raised with each time that is set to wake it, so that only the last one counts.
    var token: UInt64 = 0

    init(number: Int, role: Role) {
        self.number = number
        self.role = role
    }
}
