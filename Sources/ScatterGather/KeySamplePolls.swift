import Primitives
import Sessions
import Telemetry

/// Polls all nodes and proxies for ``KeySamples``, and keeps their answers until the admin listener collects them.
///
/// It serves one observer at a time. Each poll also collects, so only the answers to pending polls accumulate.
package struct KeySamplePolls: Sendable {
    private var observer: UInt64 = 0
    private var answers = KeySampleAnswers()

    package init() {}

    package mutating func collect(
        for observer: UInt64, asking poll: KeySampleAnswers.Poll,
        through queries: inout PeerQueries, now: Instant, using services: inout LoopServices
    ) -> KeySampleAnswers {
        if observer != self.observer { (self.observer, answers) = (observer, KeySampleAnswers()) }
        let nodes = services.cluster.metadata.nodes
        let proxies = services.outbox.bulkLinks.keys.filter { nodes[$0] == nil }
        for peer in nodes.keys + proxies where poll != .nothing {
            let query = PeerQuery.keySamples(observer: observer, isLast: poll == .last)
            if queries.ask(query, of: peer, for: 0, now: now, using: &services) {
                answers.pendingCount += 1
            } else {
                answers.parts.append((peer, nil))
            }
        }
        defer { answers.parts = [] }
        return answers
    }

    package mutating func receive(_ outcome: PeerQueries.Outcome) {
        guard case .keySamples(observer, _) = outcome.query else { return }
        assert(answers.pendingCount > 0, "an answer to no poll")
        answers.pendingCount -= 1
        if case .encoded(let bytes)? = outcome.result {
            answers.parts.append((outcome.peer, bytes))
        } else {
            answers.parts.append((outcome.peer, nil))
        }
    }
}
