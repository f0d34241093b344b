import Expectations
import Foundation
import Node
import Testing

@testable import Admin
@testable import ControlPlane
@testable import martlet

@Suite("What is wrong") struct ProblemTests {
    /// Three nodes that have all of two shards.
    private func healthy() -> StatusReport {
        var report = sampleReport()
        report.warnings = []
        var third = report.nodes[1]
        third.id = "aaaaaa2000000003"
        third.cluster = "127.0.0.1:7002"
        report.nodes.append(third)
        report.nodes[1].name = "db-2"
        for index in report.shards.indices {
            report.shards[index].leader = report.nodes[0].id
            report.shards[index].replicas = report.nodes.enumerated().map { number, node in
                StatusReport.Replica(
                    node: node.id, replica: UInt64(number + 1), role: "voter", match: 17, lag: 0)
            }
        }
        return report
    }

    private func problems(_ change: (inout StatusReport) -> Void) -> [String] {
        var report = healthy()
        change(&report)
        return report.findProblems().map { "\($0.severity): \($0.what)" }
    }

    @Test("is nothing in a healthy cluster")
    func health() { expect(problems { _ in }, equals: []) }

    @Test("is a node that doesn't answer, and then a shard that most of its nodes are missing of")
    func silence() throws {
        let one = "warning: db-2 is unreachable: one more node failure loses quorum"
        expect(problems { $0.nodes[1].state = "suspect" }, equals: [one])
        var report = healthy()
        report.nodes[1].state = "dead"
        report.nodes[2].state = "left"
        let found = report.findProblems()
        expect(
            found.map(\.what),
            equals: [
                "No key can be read or written: 2 of 2 shards have lost quorum",
                "db-2 is unreachable", "127.0.0.1:7002 is stopped",
            ])
        expect(found.map(\.severity), equals: [.critical, .warning, .warning])
        expect(
            found[0].advice,
            equals:
                "Restart one of these nodes, or restore connectivity to it: db-2, 127.0.0.1:7002."
                + " If they are running, this node is partitioned: check from another node."
                + " Only if they are permanently lost: martlet cluster recover")
        expect(
            found[2].advice?.hasSuffix("martlet cluster replace aaaaaa2000000003 NEW-ID"),
            equals: true)
        report.shards[0].replicas.removeLast(2)
        expect(report.findProblems()[0].subject, equals: "Some keys can't be read or written")
    }

    @Test("is a release that is older than the cluster's level")
    func release() {
        let expected = "warning: db-2 runs an older release than the others, which refuse it"
        for (cluster, node, found) in [(2, 1, [expected]), (2, 2, []), (1, 1, []), (2, nil, [])]
            as [(Int, Int?, [String])]
        {
            let problems = problems {
                $0.cluster.level = cluster
                $0.nodes[1].level = node
            }
            expect(problems, equals: found)
        }
    }

    @Test("is a node that was given up and is back, and two that contradict each other")
    func afterRecovery() {
        var report = healthy()
        report.leaving = [.init(node: report.nodes[1].id, successor: nil, replicas: 2)]
        let problems = report.findProblems(warnings: [ClusterWarning(.logConflict, "text")])
        expect(problems.map(\.severity), equals: [.critical, .warning])
        expect(problems.last?.advice?.hasPrefix("Stop it."), equals: true)
    }

    @Test("never says that a node has no data while the metadata is unknown")
    func unknownReplicas() {
        let found = problems {
            ($0.shards, $0.cluster.formed, $0.nodes[1].state) = ([], false, "dead")
        }
        expect(found.filter { $0.contains("db-2") }, equals: ["warning: db-2 is unreachable"])
    }

    @Test("names a new node for one lost node only")
    func spares() {
        var report = healthy()
        for lost in 1...2 { report.nodes[lost].state = "dead" }
        var new = report.nodes[0]
        (new.id, new.name) = ("bbbbbb0000000004", "db-4")
        report.nodes.append(new)
        let advice = report.findProblems().compactMap(\.advice)
        expect(advice.count { $0.hasSuffix(" db-4") }, equals: 1)
    }

    @Test("comes with a command that is taken, though two nodes have one name")
    func names() {
        var report = healthy()
        report.nodes[1].state = "dead"
        var new = report.nodes[0]
        new.id = "bbbbbb0000000004"
        new.name = "db-4"
        report.nodes.append(new)
        func command() -> String {
            let advice = report.findProblems().first?.advice ?? ""
            return String(
                advice[(advice.firstRange(of: "martlet")?.lowerBound ?? advice.endIndex)...])
        }
        expect(command(), equals: "martlet cluster replace db-2 db-4")
        // An emptied server under its old name.
        report.nodes[3].name = "db-2"
        expect(command(), equals: "martlet cluster replace aaaaaa1000000002 bbbbbb0000000004")
        // Without data, but with a vote that nobody could take.
        for shard in report.shards.indices {
            let gone = report.nodes[1].id
            report.shards[shard].replicas.removeAll { $0.node == gone }
        }
        expect(command(), equals: "martlet cluster forget aaaaaa1000000002")
        report.nodes.removeLast()
        expect(command(), equals: "martlet cluster replace db-2 NEW-ID")
    }

    @Test("is memory, in time and when writes are refused, with the setting that counts")
    func memory() {
        var report = healthy()
        func advice(_ code: ProblemCode) -> String {
            report.findProblems(warnings: [ClusterWarning(code, "text")]).first?.advice ?? ""
        }
        expect(advice(.memoryLow).contains("set limits.max-memory and restart"))
        report.cluster.maxmemory = 1000
        expect(advice(.memoryFull).hasSuffix("currently overrides limits.max-memory."))
    }

    @Test("is a backlog, which needs more workers")
    func backlog() {
        let expected: [(ProblemCode, Problem.Severity)] = [
            (.memoryFull, .critical), (.quotaFull, .critical), (.queueGrowing, .warning),
        ]
        for (code, severity) in expected {
            let warning = ClusterWarning(code, "text", namesQueue: true)
            let problem = healthy().findProblems(warnings: [warning]).first
            expect(problem?.severity, equals: severity)
            expect(problem?.advice?.hasPrefix("Start more workers"), equals: true)
        }
    }

    @Test(
        "takes its severity from its code, whatever the text says",
        arguments: [
            "text", "the memory of node a is full: writes are refused",
            "they contradict each other",
        ])
    func severity(text: String) {
        let expected: [(ProblemCode, Problem.Severity)] = [
            (.memoryLow, .warning), (.memoryFull, .critical), (.certificateExpiring, .warning),
            (.certificateExpired, .critical), (.logConflict, .critical), (.reloadFailed, .warning),
        ]
        for (code, severity) in expected {
            let problem = healthy().findProblems(warnings: [ClusterWarning(code, text)]).first
            expect(problem?.severity == severity && problem?.code == code.rawValue)
        }
    }

    @Test("is decoded from releases that send no code, or an unknown one")
    func otherReleases() throws {
        let json =
            #"[{"severity":"critical","what":"a"},{"code":"new","severity":"note","what":"b"}]"#
        let found = try JSONDecoder().decode([Problem].self, from: Data(json.utf8))
        expect(found.map(\.code), equals: [nil, "new"])
        expect(found.map(\.severity), equals: [.critical, .note])
    }

    @Test("is a removal if the log has its code, or the message of an earlier release")
    func removal() {
        expect(LocalCluster.recordsRemoval("any text [node-removed]\n"))
        expect(
            LocalCluster.recordsRemoval(
                "node 1 was removed from the cluster; remove the data folder to"))
        expect(!LocalCluster.recordsRemoval("a script says: x was removed from the cluster"))
    }

    @Test("is what a node knows of itself, though it has just started and heard of nobody")
    func start() {
        var report = healthy()
        for index in 1...2 { report.nodes[index].state = "unknown" }
        report.halted = [
            StatusReport.Halted(node: report.nodes[0].id, shard: 1, replica: 1, entry: 14)
        ]
        expect(
            report.findProblems(isStarting: true).map(\.what),
            equals: [
                "Shard 1 is halted on 127.0.0.1:7000: entry 14 has crashed the process twice"
            ])
    }

    @Test("is a disk that is full, or soon will be")
    func disks() {
        expect(
            problems { $0.nodes[1].disk = "full" },
            equals: ["warning: The disk of db-2 is full: other nodes have taken over"])
        expect(
            problems {
                $0.nodes[1].disk = "full"
                $0.nodes[0].disk = "hung"
            },
            equals: [
                "critical: The disk of 127.0.0.1:7000 is stalled: writes are refused because no quorum can write",
                "critical: The disk of db-2 is full: writes are refused because no quorum can write",
            ])
        func free(_ bytes: Int) -> [String] {
            problems {
                $0.nodes[1].activity = StatusReport.Activity(
                    requests: 0, failures: 0, typical: 0, long: 0, free: bytes, size: 10 << 30)
            }
        }
        expect(free(1 << 30), equals: [])
        expect(
            free(100 << 20),
            equals: [
                "warning: The disk of db-2 is nearly full: 100 MB of 10240 are free"
            ])
        expect(
            free(4096),
            equals: [
                "warning: The disk of db-2 is full: the node is using its reserved space"
            ])
    }

    @Test("is remembered with its times, and isn't over at once")
    func history() {
        func problem(_ what: String) -> Problem {
            Problem(.nodeDown, severity: .warning, what: what)
        }
        var history = ProblemHistory()
        expect(history.note([problem("a: 1")], now: 1000).map(\.since), equals: [1000])
        expect(
            history.note([problem("a: 2"), problem("b")], now: 2000).map(\.since),
            equals: [1000, 2000])
        expect(history.note([problem("b")], now: 3000).map(\.since), equals: [2000])
        expect(history.entries.map(\.until), equals: [3000, nil])
        expect(
            history.note([problem("a: 3")], now: 7000).map(\.since), equals: [1000],
            "it was never gone")
        expect(history.entries.map(\.until), equals: [nil, 7000])
        expect(history.note([problem("b")], now: 12_000).map(\.since), equals: [12_000])
        expect(history.entries.map(\.what), equals: ["a", "b", "b"])
        for number in 0..<100 { _ = history.note([problem("c\(number)")], now: 20_000) }
        expect(
            history.entries.count == ProblemHistory.limit && history.entries.last?.what == "c99")
    }
}
