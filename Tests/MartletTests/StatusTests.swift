import CommandLineSupport
import EventLoop
import Expectations
import Foundation
import Node
import Primitives
import Testing

@testable import Admin
@testable import ControlPlane
@testable import martlet

/// A formed cluster of two nodes with two shards, the second of which has no leader.
func sampleReport() -> StatusReport {
    let first = "aaaaaa0000000001"
    let second = "aaaaaa1000000002"
    func node(_ id: String, port: Int) -> StatusReport.Node {
        StatusReport.Node(
            id: id, state: "alive", role: "voter", disk: "ok", cluster: "127.0.0.1:\(port)",
            peer: "127.0.0.1:\(port + 10000)", admin: "127.0.0.1:\(port + 80)")
    }
    func shard(_ id: UInt32, slots: [[Int]], leader: String?) -> StatusReport.Shard {
        StatusReport.Shard(
            id: id, slots: slots, term: 3, leader: leader, commit: 17, applied: 17, keys: 5,
            replicas: [
                StatusReport.Replica(node: first, replica: 1, role: "voter", match: 17, lag: 0),
                StatusReport.Replica(
                    node: second, replica: 2, role: "learner", match: 10, lag: 7, silent: 2500),
            ])
    }
    return StatusReport(
        node: first,
        cluster: StatusReport.Cluster(
            id: "00000000000000ff", name: "prod", epoch: 9, formed: true, founders: 2, replicas: 2),
        warnings: ["founded by 2 seeds: it survives no failure"],
        nodes: [node(first, port: 7000), node(second, port: 7001)],
        directory: shard(0, slots: [], leader: first),
        shards: [
            shard(1, slots: [[0, 8191], [8193, 8193]], leader: first),
            shard(2, slots: [[8192, 8192], [8194, 16383]], leader: nil),
        ])
}

/// A node that never changes.
struct FixedStatus: StatusSource {
    let fixed: StatusReport
    var fixedVerdict = AdminAccess.Verdict.admitted
    func verdict(on login: AdminLogin, from address: String) -> AdminAccess.Verdict { fixedVerdict }
    func report() -> StatusReport { fixed }
    func history() -> HistoryReport {
        HistoryReport(milliseconds: 2000, nodes: [], slow: [], problems: [])
    }
    func metrics() -> String { "martlet_clients 1\n" }
    func request(_ request: AdminRequest) -> String? {
        request == .forget(NodeID(1)) ? nil : "node 2 can't leave"
    }
}

@Suite("Status")
struct StatusTests {
    @Test("counts one of a kind in the singular")
    func singular() {
        var report = sampleReport()
        report.nodes.removeLast()
        report.shards.removeLast()
        report.cluster.replicas = 1
        expect(StatusTable(report).text.contains(": 1 node, 1 shard × 1 replica, epoch 9"))
    }

    @Test("says that hold-level is on, and marks the replica of a removed node")
    func heldAndRemoved() {
        var report = sampleReport()
        report.cluster.level = 9
        report.cluster.held = true
        report.nodes.removeLast()
        let text = StatusTable(report).text
        expect(text.contains("feature version 9 (held: hold-level is on)"))
        expect(text.contains("non-member aaaaaa1 learner"))
    }

    @Test("is shown as a table that names what is wrong")
    func table() {
        let expected = """
            cluster prod (00000000000000ff): 2 nodes, 2 shards × 2 replicas, epoch 9; answered by aaaaaa0
            CRITICAL: Some requests are delayed: 1 of 2 shards have no leader
                An election normally takes less than a second. If this persists, check for packet loss between the nodes.
            WARNING: founded by 2 seeds: it survives no failure
            RESOLVED: "b" lasted 2 s, ended 98 s ago
            NOT READY: no known leader for shard 2

            NODE     STATE  DISK  METADATA  CLUSTER         PEER             ADMIN           LEADS  REPLICAS  FEATURES
            aaaaaa0  alive  ok    voter     127.0.0.1:7000  127.0.0.1:17000  127.0.0.1:7080  1      2         -
            aaaaaa1  alive  ok    voter     127.0.0.1:7001  127.0.0.1:17001  127.0.0.1:7081  0      2         -

            SHARD     SLOTS            KEYS  TERM  LEADER   COMMIT  FOLLOWERS (LAG)                              FEATURES  DATABASES
            metadata  -                5     3     aaaaaa0  17      aaaaaa1 learner (7, silent 2 s)              -         -
            1         0-8191,8193      5     3     aaaaaa0  17      aaaaaa1 learner (7, silent 2 s)              -         0,1,2,3,4,5,6,7
            2         8192,8194-16383  5     3     none     17      aaaaaa0 (0) aaaaaa1 learner (7, silent 2 s)  -         8,9,10,11,12,13,14,15
            """
        var report = sampleReport()
        report.problems = report.findProblems(
            warnings: report.warnings.map { ClusterWarning(.noFaultTolerance, $0) })
        let history = HistoryReport(
            milliseconds: 2000, nodes: [], slow: [],
            problems: [
                ProblemHistory.Entry(severity: .warning, what: "old", from: 1, until: 2),
                ProblemHistory.Entry(severity: .warning, what: "b", from: 900_000, until: 901_500),
                ProblemHistory.Entry(severity: .warning, what: "new", from: 950_000),
            ])
        expect(StatusTable(report, history, now: 1_000_000).text, equals: expected)
    }

    @Test("shows the streams that are behind, and the locks that somebody waits for")
    func busyKeys() {
        var report = sampleReport()
        report.streams = [
            StatusReport.Stream(
                key: "orders", database: 0, group: "billing", lag: 30, pending: 2, dead: 1),
            StatusReport.Stream(key: "all", group: "g", lag: 0, pending: 1, dead: 0),
        ]
        report.locks = [
            StatusReport.Lock(key: "report", database: 3, holders: 1, waiting: 9, until: 1),
            StatusReport.Lock(key: "calm", holders: 1, waiting: 0, until: 1),
        ]
        let expected = """


            STREAM  DATABASE  GROUP    LAG  PENDING  DEAD LETTERS
            orders  0         billing  30   2        1
            all     -         g        0    1        0

            LOCK    DATABASE  HOLDERS  WAITING
            report  3         1        9
            """
        expect(StatusTable(report).text.hasSuffix(expected))
    }

    @Test("says what keeps a node from being ready")
    func readiness() {
        var report = sampleReport()
        expect(!Readiness(report).ready)
        report.shards[1].leader = report.node
        expect(Readiness(report).ready)
        report.directory?.leader = nil
        expect(Readiness(report).ready, "the shards go on without it")
        report.cluster.formed = false
        expect(Readiness(report).missing.first, equals: "the metadata group has no known leader")
        expect(Readiness(report).missing.last, equals: "the shards don't exist yet")
        report.cluster.id = nil
        expect(Readiness(report).missing.count, equals: 1)
    }

    @Test("says what keeps a node with a cluster from serving clients, and what to do")
    func obstacle() {
        var report = sampleReport()
        report.shards[1].leader = report.node
        report.cluster.obstacle = "cluster.seeds leads to other clusters: b:17000 has 12"
        report.cluster.remedy = "Empty /data."
        expect(
            report.missing,
            equals: ["cluster.seeds leads to other clusters: b:17000 has 12. Empty /data"])
        let problem = report.findProblems()[0]
        expect(problem.severity == .critical && problem.advice == "Empty /data.")
        expect(problem.subject, equals: "This node isn't ready")
        report.cluster.formed = false
        expect(!report.findProblems().contains { $0.what.contains("The shards") })
        report.cluster.id = nil
        expect(report.missing[0].hasSuffix("Empty /data"))
        expect(report.findProblems()[0].advice, equals: "Empty /data.")
    }

    @Test("shows a node by its name, and by its id where the name is ambiguous")
    func names() {
        var report = sampleReport()
        report.nodes[1].name = "db-2"
        report.cluster.database0 = "sharded"
        let text = StatusTable(report).text
        expect(text.contains("epoch 9, database 0 is sharded; answered by aaaaaa0\n"))
        expect(text.contains("\ndb-2     alive") && text.contains(" aaaaaa1000000002\n"))
        expect(text.contains(" db-2 learner"))
        expect(text.contains(" 1,2,3,4,5,6,7\n"), "a sharded database 0 is in no single shard")
        report.nodes[0].name = "db-2"
        expect(StatusTable(report).text.contains(" aaaaaa1/db-2 learner (7, silent 2 s)"))
    }

    @Test("names whose absence keeps a shard from having a leader, and what is behind")
    func reasons() {
        var report = sampleReport()
        report.nodes[1].state = "dead"
        report.nodes[1].name = "db-2"
        expect(
            report.missing,
            equals: [
                "no known leader for shard 2; unreachable nodes: "
                    + "aaaaaa1000000002 (db-2)"
            ])
        report.shards[1].replicas.removeFirst()
        expect(report.missing, equals: [], "a shard that the node doesn't have")
        report.behind = [
            StatusReport.Behind(shard: 0), StatusReport.Behind(shard: 1, entries: 70),
            StatusReport.Behind(shard: 2, entries: 9),
        ]
        expect(
            report.missing,
            equals: [
                "this node is lagging on the metadata group and shards 1, 2, by up to 70 entries"
            ])
        report.stopping = true
        expect(report.missing, equals: ["the node is stopping"])
    }

    @Test(
        "doesn't call a node ready that came back without its data, until it has taken its own old place"
    )
    func vacancies() {
        var report = sampleReport()
        report.shards[1].leader = report.nodes[0].id
        var new = report.nodes[1]
        new.id = "aaaaaa2000000003"
        report.nodes.append(new)
        report.node = new.id
        expect(report.missing, equals: [], "a spare node")
        report.nodes[1].state = "slow"
        expect(report.missing, equals: [], "a spare node beside a slow one")
        report.nodes[1].state = "dead"
        expect(
            report.missing,
            equals: [
                "this node has no data, and aaaaaa1000000002 is unreachable; if it is permanently lost: "
                    + "martlet cluster replace aaaaaa1000000002 aaaaaa2000000003"
            ])
        report.leaving = [
            StatusReport.Departure(node: report.nodes[1].id, successor: new.id, replicas: 1)
        ]
        report.shards[0].replicas[1].node = new.id
        expect(
            report.missing,
            equals: [
                "this node is replacing aaaaaa1000000002, and lacks 1 of its replicas"
            ])
        report.shards[1].replicas[1].node = new.id
        expect(report.missing, equals: [])
    }

    @Test("comes through the admin listener as it was")
    func roundTrip() async throws {
        try await withServer(sampleReport()) { client in
            let report = try await client.report()
            expect(report, equals: sampleReport())
        }
    }

    @Test("is changed by the client's request, or it says why not")
    func departure() async throws {
        try await withServer(sampleReport()) { client in
            try await client.request(DepartureRequest(node: "0000000000000001"))
            do {
                try await client.request(DepartureRequest(node: "0000000000000002"))
                Issue.record("node 2 leaves")
            } catch let failure as CommandFailure where failure.text == "node 2 can't leave" {
            }
        }
    }

    @Test("makes /readyz answer 503 with the reasons, then 200; /livez answers 200 throughout")
    func healthEndpoints() async throws {
        try await withServer(sampleReport()) { client in
            let (status, body) = try await client.get("/readyz")
            expect(status, equals: 503)
            let readiness = try JSONDecoder().decode(Readiness.self, from: body)
            expect(readiness.missing, equals: ["no known leader for shard 2"])
            let live = try await client.get("/livez").status
            expect(live, equals: 200)
            let metrics = try await client.get("/metrics")
            expect(metrics.status, equals: 200)
            expect(String(decoding: metrics.body, as: UTF8.self), equals: "martlet_clients 1\n")
            let nothing = try await client.get("/nothing").status
            expect(nothing, equals: 404)
        }
        var ready = sampleReport()
        ready.shards[1].leader = ready.node
        try await withServer(ready) { client in
            let status = try await client.get("/readyz").status
            expect(status, equals: 200)
        }
    }

    @Test("of a port that nobody listens on is refused with the reason")
    func unreachable() async throws {
        // Port 1 (tcpmux) is reserved, and nothing here may bind it.
        let client = AdminClient(address: Address(host: "127.0.0.1", port: 1))
        let failure = await #expect(throws: CommandFailure.self) {
            _ = try await client.report()
        }
        expect(failure?.status, equals: .unavailable)
        expect(
            failure?.text.hasPrefix("127.0.0.1:1 can't be reached: connection refused"),
            equals: true)
    }

    @Test("is read only when the whole answer came")
    func cutAnswers() {
        let answer = Data("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}".utf8)
        let whole = AdminClient.parse(answer)
        expect(whole?.status, equals: 200)
        expect(whole?.body, equals: Data("{}".utf8))
        for length in 0..<answer.count {
            expectNil(AdminClient.parse(answer.prefix(length)))
        }
        expectNil(AdminClient.parse(Data("-ERR unknown command\r\n\r\n".utf8)))
    }

    @Test("is not served from a port that is taken, and the reason is named at once")
    func takenPort() async throws {
        try await withServer(sampleReport()) { client in
            let error = #expect(throws: SystemError.self) {
                _ = try AdminServer(
                    address: client.address, names: ListenerNames([]),
                    source: { FixedStatus(fixed: sampleReport()) }, log: { _ in })
            }
            expect(error?.isAddressInUse, equals: true)
        }
    }

    private func withServer(
        _ report: StatusReport, _ body: (AdminClient) async throws -> Void
    ) async throws {
        SignalWatcher.ignoreBrokenPipes()
        let server = try AdminServer(
            address: Address(host: "127.0.0.1", port: 0), names: ListenerNames([]),
            source: { FixedStatus(fixed: report) }, log: { _ in })
        defer { server.stop() }
        // The tests beside this one may take all threads for minutes. The listener then closes connections that it can't
        // answer in time: that is no reason to fail.
        let client = AdminClient(address: server.address, timeoutSeconds: 3600)
        for _ in 0..<9 {
            do {
                return try await body(client)
            } catch let failure as CommandFailure
                where failure.text.contains("doesn't answer as an admin listener")
            {
                continue
            }
        }
        try await body(client)
    }
}
