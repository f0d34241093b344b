/// What one subscription got, from its confirmation until it ended or its connection did.
struct SubscriberRecord: Sendable {
    struct Delivery: Sendable {
        /// The channel of a message, or the key of an event.
        var subject: String
        /// The message, or the name of the event.
        var text: String
        var time: UInt64
    }

    /// Who subscribed to what, for people.
    var name: String
    var node: Int
    /// It is for the subjects that begin with one of these.
    var prefixes: [String]
    var isAboutEvents = false
    /// Whether it hears only of the shards that its node leads.
    var isPartial = false
    /// Whether keys change shards. It takes effect on each shard separately, so events before its confirmation may have gaps.
    var startsPerShard = false
    var asked: UInt64
    var confirmed: UInt64
    /// When the last `PING` that was answered had been sent. The connection was open then, and all that the node had
    /// written until then has come. So a slow path to the client is never taken for a late node.
    var aliveAt: UInt64
    var deliveries: [Delivery] = []

    func covers(_ subject: String) -> Bool { prefixes.contains { subject.hasPrefix($0) } }

    /// What came though it is for other subjects.
    var strayFault: String? {
        deliveries.first { !covers($0.subject) }.map {
            "\(self) got \($0.text) of \($0.subject) at \(timeText($0.time)), which is not for it"
        }
    }
}

extension SubscriberRecord: CustomStringConvertible {
    var description: String { "\(name) (confirmed at \(timeText(confirmed)))" }
}
