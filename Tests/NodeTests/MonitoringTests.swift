import Expectations
import Primitives
import Testing

@testable import ControlPlane
@testable import Telemetry

@Suite("Monitoring through failures") struct MonitoringTests {
    private let nodes = [NodeID(1), NodeID(2), NodeID(3)]

    private func sample(_ hits: Int, run: UInt64?, loop: Int = 0) -> CounterSample {
        var report = LoopReport()
        report.statistics.keyspaceHits = hits
        return CounterSample(loop: loop, run: run, counts: ExecutionCounts(report))
    }

    /// The total hits after each answer of one node.
    private func totals(_ answers: [[CounterSample]]) -> [Int] {
        var ledger = CounterLedger()
        return answers.map { samples in
            ledger.record(samples, of: nodes[0], withCalls: true)
            var report = LoopReport()
            ledger.total.add(to: &report)
            return report.statistics.keyspaceHits
        }
    }

    @Test("a restart counts from 0 even above the old value, and late answers add nothing")
    func restart() {
        let answers: [(Int, UInt64)] = [(100, 1), (110, 1), (105, 1), (200, 2), (110, 1), (201, 2)]
        expect(
            totals(answers.map { [sample($0.0, run: $0.1)] }), equals: [0, 10, 10, 210, 210, 211])
    }

    @Test("a reset that has reached only one event loop repeats no counts of the other")
    func partialReset() {
        let other = sample(500, run: 7, loop: 1)
        expect(
            totals([[sample(100, run: 1), other], [sample(2, run: 2), other]]), equals: [0, 2])
    }

    @Test("an older release restarts when its counters fall, or with its upgrade")
    func olderRelease() {
        let answers = [100, 110, 3].map { [sample($0, run: nil)] }
        let upgraded = [sample(4, run: 1), sample(5, run: 2, loop: 1)]
        expect(totals(answers + [upgraded]), equals: [0, 10, 13, 22])
    }

    @Test("the fullest node is the one nearest to its own limit")
    func fullestNode() {
        func memory(_ used: Int, of limit: Int) -> NodeMemory {
            var report = LoopReport()
            (report.memoryByteCount, report.memoryLimit) = (used, limit)
            return NodeMemory(report)
        }
        expect(memory(500, of: 1000).fuller(memory(90, of: 100)).report.memoryLimit, equals: 100)
        expect(memory(950, of: 1000).fuller(memory(90, of: 100)).report.memoryLimit, equals: 1000)
        expect(memory(5, of: 0).fuller(memory(9, of: 0)).report.memoryByteCount, equals: 9)
    }

    @Test("a proxy tells silent nodes from those that are cut off from the quorum")
    func liveness() {
        var liveness = NodeLiveness()
        for node in nodes { liveness.linkChanged(node, isUp: true) }
        for _ in 0..<NodeLiveness.missedPollLimit { liveness.notePoll() }
        expect(liveness.absent(of: nodes).isEmpty)
        liveness.noteAnswer(from: nodes[0], isCurrent: true)
        liveness.noteAnswer(from: nodes[1], isCurrent: false)
        liveness.notePoll()
        expect(liveness.absent(of: nodes), equals: [nodes[2]])
        expect(liveness.isolated(of: nodes), equals: [nodes[1]])
        liveness.linkChanged(nodes[0], isUp: false)
        expect(liveness.absent(of: nodes), equals: [nodes[0], nodes[2]])
        expect(liveness.isolated(of: nodes).isEmpty)
    }

    @Test("a proxy that reconnects repeats no requests, and a silent one has no rate")
    func traffic() {
        var traffic = ProxyTraffic()
        for link in [[100, 130], [130, 135]] {
            traffic.forget(nodes[0])
            for count in link {
                var activity = ProxyActivity()
                (activity.requestCount, activity.requestRate) = (count, 7)
                traffic.record(.init(id: nodes[0], host: "a", activity: activity), now: .zero)
            }
        }
        expect(traffic.total(now: .zero).requestRate, equals: 7)
        let later = traffic.total(now: Instant.zero.advanced(milliseconds: 4000))
        expect(later.requestCount == 35 && later.requestRate == 0)
    }
}
