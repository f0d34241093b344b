import Primitives
import Sessions
import Telemetry

/// Sends one round of ``InventoryPoll``s at a time, and keeps the answers until the admin listener collects them.
package struct InventoryPolls: Sendable {
    private var round: UInt64 = 0
    private var pendingCount = 0
    private var answers: InventoryPoll.Answers = []

    package init() {}

    /// Begins a new round unless `polls` is empty. Returns the round's answers once none is pending.
    package mutating func exchange(
        _ polls: [InventoryPoll], through queries: inout PeerQueries, now: Instant,
        using services: inout LoopServices
    ) -> InventoryPoll.Answers? {
        if !polls.isEmpty { (round, pendingCount, answers) = (round + 1, 0, []) }
        for poll in polls {
            let nodes = services.cluster.metadata.nodes
            let proxies = services.outbox.bulkLinks.keys.filter { nodes[$0] == nil }
            for peer in poll.peer.map({ [$0] }) ?? nodes.keys + proxies {
                let isAsked = queries.ask(
                    .inventory(poll.query), of: peer, for: round, now: now, using: &services)
                if isAsked { pendingCount += 1 }
            }
        }
        guard pendingCount == 0 else { return nil }
        defer { answers = [] }
        return answers
    }

    package mutating func receive(_ outcome: PeerQueries.Outcome) {
        guard outcome.gather == round else { return }
        pendingCount -= 1
        if case .encoded(let bytes)? = outcome.result { answers.append((outcome.peer, bytes)) }
    }
}
