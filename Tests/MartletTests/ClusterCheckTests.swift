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

    /// Three nodes that have caught up, of which the first so many vote.
    private func trio(metadataVoters: Int, shardVoters: Int) -> StatusReport {
        var report = self.report(match: 17)
        (report.cluster.replicas, report.cluster.level) = (3, 15)
        report.nodes.append(report.nodes[1])
        report.nodes[2].id = "aaaaaa2000000003"
        func group(_ id: UInt32, voterCount: Int) -> StatusReport.Shard {
            var group = report.shards[0]
            group.id = id
            group.replicas = report.nodes.prefix(voterCount).enumerated().map {
                StatusReport.Replica(node: $1.id, replica: UInt64($0), role: "voter", match: 17)
            }
            return group
        }
        let (metadata, shard) = (
            group(0, voterCount: metadataVoters), group(1, voterCount: shardVoters)
        )
        (report.directory, report.shards) = (metadata, [shard])
        return report
    }

    private func verdict(on report: StatusReport) -> ClusterCheck.Verdict {
        ClusterCheck(first: report).verdict(on: report, after: 2500)
    }

    @Test("fails while a shard or the metadata lacks voters") func voters() {
        expect(verdict(on: trio(metadataVoters: 3, shardVoters: 3)), equals: .passed)
        expect(
            verdict(on: trio(metadataVoters: 3, shardVoters: 1)),
            equals: .failed(["127.0.0.1:7000 has the only voting replica of shard 1"]))
        expect(
            verdict(on: trio(metadataVoters: 2, shardVoters: 3)),
            equals: .failed(["the metadata group would lose quorum if a node stopped"]))
    }

    @Test("doesn't count the voter of a removed node") func removedVoter() {
        var report = trio(metadataVoters: 3, shardVoters: 3)
        report.shards[0].replicas[2].node = "aaaaaa3000000004"
        expect(
            verdict(on: report), equals: .failed(["shard 1 would lose quorum if a node stopped"]))
    }

    @Test("passes with a caveat where waiting would add no voter") func limits() {
        var unreplicated = trio(metadataVoters: 3, shardVoters: 1)
        unreplicated.cluster.replicas = 1
        var outdated = trio(metadataVoters: 3, shardVoters: 1)
        outdated.cluster.level = nil
        let causes = [
            (unreplicated, "cluster.replicas is 1"),
            (outdated, "adding replicas needs feature version 7"),
        ]
        for (report, cause) in causes {
            expect(verdict(on: report), equals: .passed)
            expect(
                ClusterCheck.caveat(in: report),
                equals: "stopping a node can make shard 1 unavailable: \(cause)")
        }
    }
}
