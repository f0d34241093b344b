/// How long a node may take to tell a client of something, or else to disconnect it.
package struct DeliveryBound: Sendable {
    /// While nothing is wrong: the time of one message, and of the turns at its ends.
    var inCalm: UInt64
    /// Otherwise: the 2 s after which a silent node is given up, and a second for slow clocks and ticks.
    package var inTrouble: UInt64 = .seconds(3)
    /// How much longer a message or event may take, while its feed tries to resume.
    package var resumption: UInt64 = .seconds(5)
    /// After so long a transaction is answered though the owner of its message hasn't been reached.
    package var patienceForOwner: UInt64 = .seconds(5)
    /// By how much the rates of two nodes' clocks differ. A subscription that has waited for its feed is dated by both.
    package var driftPartsPerMillion: UInt64 = 0
    /// When nothing was wrong. Leaders may have handed over.
    package var calms: [ClosedRange<UInt64>] = []
    /// Whether a transaction's write may be executed only once the shard of its key is available again, long after the reply.
    package var shipsCommands = false
    /// When nodes stood still, oldest first.
    package var pauses: [(node: Int, times: ClosedRange<UInt64>)] = []

    package init(inCalm: UInt64) { self.inCalm = inCalm }

    /// The bound for messages and events. Invalidations don't wait for a feed to resume.
    var forSubscribers: DeliveryBound {
        var bound = self
        bound.inTrouble += resumption
        return bound
    }

    /// The earliest time at which a subscription can take effect.
    func earliestStart(of subscriber: SubscriberRecord) -> UInt64 {
        let waited = subscriber.confirmed - min(subscriber.confirmed, subscriber.asked)
        return subscriber.asked - min(subscriber.asked, waited / 1_000_000 * driftPartsPerMillion)
    }

    /// By when `node` must have told its clients of what was done at `time`.
    func deadline(after time: UInt64, on node: Int) -> UInt64 {
        guard time != HistoryEntry.openEnd else { return time }
        if calms.contains(where: { $0.contains(time) && $0.contains(time + inCalm) }) {
            return time + inCalm
        }
        var deadline = time + inTrouble
        for pause in pauses where pause.node == node && pause.times.overlaps(time...deadline) {
            deadline = pause.times.upperBound + inTrouble
        }
        return deadline
    }
}

/// A virtual time as the trace shows it.
package func timeText(_ time: UInt64) -> String {
    guard time != HistoryEntry.openEnd else { return "no known time" }
    return "\(time / .seconds(1))." + "\(time / 1_000 % 1_000_000 + 1_000_000)".dropFirst()
}
