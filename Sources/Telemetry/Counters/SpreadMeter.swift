import Primitives

/// Counts one event loop's ``SpreadCosts``.
///
/// Invariants: after a tick it has counts only for the present rules, and for at most ``SpreadCosts/recentMinutes`` minutes besides
/// the totals. Without rules it holds nothing.
package struct SpreadMeter: Sendable {
    /// Since each rule was added. Every rule is listed, so that its metrics begin at 0.
    package private(set) var totals = SpreadCosts()
    /// Since the last tick.
    private var latest = SpreadCosts()
    /// The oldest first.
    private var minutes: [(start: Instant, costs: SpreadCosts)] = []

    package init() {}

    package var recent: SpreadCosts { SpreadCosts(summing: minutes.map(\.costs)) }

    package mutating func noteRefusal(by rule: String, objection: String) {
        var counts = SpreadCosts.Counts()
        (counts.refusedCount, counts.objection) = (1, objection)
        latest.add(counts, to: rule)
    }

    /// Counts one rule's part of an atomic request across shards.
    package mutating func noteRequest(under rule: String, keyCount: Int, byteCount: Int) {
        var counts = SpreadCosts.Counts()
        (counts.requestCount, counts.keyCount, counts.byteCount) = (1, keyCount, byteCount)
        counts.costlyCount = SpreadCosts.isCostly(keyCount: keyCount, byteCount: byteCount) ? 1 : 0
        latest.add(counts, to: rule)
    }

    /// Adds what a worker thread has counted. Its meter has no ticks.
    package mutating func add(_ worker: Self) { latest.add(worker.latest) }

    /// Publishes the latest counts, and forgets old minutes and removed rules.
    package mutating func tick(rules: [String], now: Instant) {
        minutes.removeAll {
            now.milliseconds(since: $0.start) >= SpreadCosts.recentMinutes * 60_000
        }
        if !latest.isEmpty {
            if minutes.last.map({ now.milliseconds(since: $0.start) >= 60_000 }) ?? true {
                minutes.append((now, SpreadCosts()))
            }
            minutes[minutes.count - 1].costs.add(latest)
            totals.add(exchange(&latest, with: SpreadCosts()))
        }
        for index in minutes.indices { minutes[index].costs.keep(rules) }
        totals.keep(rules)
        for rule in rules { totals.add(SpreadCosts.Counts(), to: rule) }
        assert(minutes.count <= SpreadCosts.recentMinutes, "\(minutes.count) minutes")
    }
}
