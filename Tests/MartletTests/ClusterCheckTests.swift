import Expectations
import Node
import Testing

@testable import Admin
@testable import Telemetry
@testable import martlet

@Suite("The check of a whole cluster") struct ClusterCheckTests {
    /// A report without any warning, as from an older release.
    private func report(commit: UInt64 = 17, match: UInt64?, silent: Int = 20) -> StatusReport {
        var report = sampleReport()
        report.directory = nil
        report.shards.removeLast()
        report.shards[0].commit = commit
        report.shards[0].replicas[1].match = match
        report.shards[0].replicas[1].silent = silent
        return report
    }

    @Test("passes under load once followers have what was committed at its start") func load() {
        let check = ClusterCheck(first: report(match: 10))
        expect(check.verdict(on: report(commit: 90, match: 80), after: 250), equals: .undecided)
        expect(check.verdict(on: report(commit: 90, match: 80), after: 2500), equals: .passed)
    }

    @Test("fails for a follower that lacks one entry, is unknown or is silent") func lag() {
        for late in [report(match: 16), report(match: nil), report(match: 17, silent: 4500)] {
            expect(
                ClusterCheck(first: late).verdict(on: late, after: 5000),
                equals: .failed(["127.0.0.1:7001 is lagging on shard 1"]))
        }
    }

    @Test("fails for a node that has stored its log but not applied it") func unapplied() {
        var late = report(match: 17)
        late.nodes[1].progress = .init(CatchUpProgress(.applyingLog, done: 1, total: 4))
        let reason = "127.0.0.1:7001 is applying the log, 1 of 4 entries (25 %), no estimate"
        expect(ClusterCheck(first: late).verdict(on: late, after: 0), equals: .failed([reason]))
    }
}
