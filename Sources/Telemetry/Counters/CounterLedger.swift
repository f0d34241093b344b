import Primitives

/// Adds up how much the counters of other nodes have risen. Prometheus would read any fall of a plain sum as a restart from 0.
///
/// Invariants:
/// - No counter of ``total`` ever falls.
/// - A node's first samples are its baseline and add nothing, however late they arrive.
package struct CounterLedger: Sendable {
    /// One event loop of a node.
    private struct Source {
        var run: UInt64?
        var previousRun: UInt64?
        /// The highest values of this run.
        var seen = ExecutionCounts()
    }

    private var sources = SortedMap<NodeID, SortedMap<UInt16, Source>>()
    package private(set) var total = ExecutionCounts()

    package init() {}

    package func hasBaseline(of node: NodeID) -> Bool { sources.index(of: node) != nil }

    /// Records one answer of a node. Only one `withCalls`, the counts of each command, can be a baseline.
    package mutating func record(_ samples: [CounterSample], of node: NodeID, withCalls: Bool) {
        let isBaseline = !hasBaseline(of: node)
        guard withCalls || !isBaseline else { return }
        var sum = total
        for sample in samples {
            var source = sources[node]?[sample.loop] ?? Source(run: sample.run)
            if let run = sample.run, run == source.previousRun { continue }
            if sample.run != source.run
                || sample.run == nil && sample.counts.isBelow(source.seen, withCalls: withCalls)
            {
                source = Source(run: sample.run, previousRun: source.run)
            }
            source.seen.raise(to: sample.counts, addingRiseTo: &sum)
            sources[node, default: SortedMap()][sample.loop] = source
        }
        assert(!sum.isBelow(total, withCalls: true), "a counter has fallen by node \(node)")
        if !isBaseline { total = sum }
    }

    /// Frees the state of removed nodes. Their counts stay in the total.
    package mutating func retain(_ members: [NodeID]) {
        sources.removeAll { node, _ in !members.contains(node) }
    }
}
