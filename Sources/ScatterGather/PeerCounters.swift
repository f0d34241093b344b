import Primitives
import Sessions
import Telemetry

/// Keeps a ``CounterLedger`` current: what the other nodes have executed since this process started, or was last reset.
///
/// Only the first event loop uses it, so that all connections of a process see the same totals.
package struct PeerCounters: Sendable {
    /// Stands for the requests for baselines, since no gather has this number.
    private static let baselineRound: UInt64 = 0

    private var ledger = CounterLedger()
    /// The nodes whose answers are outstanding, by gather. No list is empty.
    private var rounds = SortedMap<UInt64, (nodes: [NodeID], wantsTotal: Bool)>()

    package init() {}

    /// Asks the nodes that have not answered yet for their baselines.
    package mutating func requestBaselines(
        through queries: inout PeerQueries, now: Instant, using services: inout LoopServices
    ) {
        for node in services.cluster.metadata.nodes.keys
        where !ledger.hasBaseline(of: node)
            && rounds[Self.baselineRound]?.nodes.contains(node) != true
        {
            if ask(node, withCalls: true, for: Self.baselineRound, &queries, now, &services) {
                rounds[Self.baselineRound, default: ([], false)].nodes.append(node)
            }
        }
    }

    /// Begins the peers' part of a query that ``NodeQuery/usesPeerCounters``. A reset waits for new baselines, so that every
    /// command after its reply counts.
    ///
    /// - Returns: The part's result, or `nil` if ``receive(_:)`` will return it.
    package mutating func begin(
        _ query: NodeQuery, for gather: UInt64, through queries: inout PeerQueries, now: Instant,
        using services: inout LoopServices
    ) -> QueryResult? {
        precondition(gather != Self.baselineRound && rounds[gather] == nil, "gather \(gather)")
        var (withCalls, wantsTotal) = (true, true)
        if case .report(let options) = query { withCalls = options.takesCalls }
        if case .resetStatistics = query { (ledger, wantsTotal) = (CounterLedger(), false) }
        let members = services.cluster.metadata.nodes.keys
        ledger.retain(members)
        let asked = members.filter {
            ask($0, withCalls: withCalls, for: gather, &queries, now, &services)
        }
        if asked.isEmpty { return result(wantsTotal: wantsTotal) }
        rounds[gather] = (asked, wantsTotal)
        return nil
    }

    /// Records a node's answer, or that it gave none. Returns the part's result after its last node.
    package mutating func receive(_ outcome: PeerQueries.Outcome) -> QueryResult? {
        switch (outcome.query, outcome.result) {
        case (.counterSamples(let withCalls), .counterSamples(let samples)?):
            ledger.record(samples, of: outcome.peer, withCalls: withCalls)
        case (.executionCounts(let withCalls), .executionCounts(let counts)?):
            let sample = CounterSample(loop: 0, run: nil, counts: counts)
            ledger.record([sample], of: outcome.peer, withCalls: withCalls)
        default: assert(outcome.result == nil, "\(outcome.query) is not about counters")
        }
        rounds[outcome.gather]?.nodes.removeAll { $0 == outcome.peer }
        guard let round = rounds[outcome.gather], round.nodes.isEmpty else { return nil }
        rounds[outcome.gather] = nil
        return result(wantsTotal: round.wantsTotal)
    }

    private func result(wantsTotal: Bool) -> QueryResult {
        wantsTotal ? .executionCounts(ledger.total) : .done
    }

    private func ask(
        _ node: NodeID, withCalls: Bool, for gather: UInt64, _ queries: inout PeerQueries,
        _ now: Instant, _ services: inout LoopServices
    ) -> Bool {
        assert(services.settings.loopIndex == 0, "loop \(services.settings.loopIndex) has a ledger")
        guard node != services.settings.nodeID else { return false }
        var query = PeerQuery.counterSamples(withCalls: withCalls)
        if !services.cluster.knows(query.featureVersion, node) {
            query = .executionCounts(withCalls: withCalls)
        }
        return queries.ask(query, of: node, for: gather, now: now, using: &services)
    }
}
