import Admin
import CommandLineSupport
import ControlPlane
import EventLoop
import Primitives
import Runtime
import Synchronization
import Telemetry

/// Asks a running node's control plane, on its own thread, for the admin listener.
struct RuntimeStatusSource: StatusSource {
    let runtime: NodeRuntime
    let credentials: CredentialWatch
    let directory: DirectoryMeter
    let tasks: TaskThread
    /// When the process started.
    let startedAt: Moment
    let problems = ProblemLog()
    private let observer = PrefixObserver()
    private let inventoryObserver = InventoryObserver()
    /// When the event loops started: only since then can the node hear its peers.
    private let runningSince = SystemClock.now().boot

    /// How long to wait for an answer. A node that has ended, or whose thread hangs, gives none.
    private static let limitMilliseconds = 5000

    struct NoAnswer: Error {}

    func verdict(on login: AdminLogin, from address: String) async throws -> AdminAccess.Verdict {
        try await answer { reply in runtime.check(login, from: address, reply) }
    }

    func report() async throws -> StatusReport {
        let status = try await answer { reply in runtime.status { reply($0) } }
        var report = StatusReport(status)
        let age = SystemClock.now().boot.milliseconds(since: runningSince)
        // What is wrong during every start is shown, and not kept in the history.
        if age < Self.startMilliseconds, report.cluster.id == nil {
            report.problems = report.problems?.map { problem in
                var problem = problem
                problem.since = startedAt.wallMilliseconds
                return problem
            }
            return report
        }
        if age < Self.startMilliseconds, !report.missing.isEmpty {
            let start = Problem(
                .starting, severity: .critical,
                what:
                    "This node has just started, and isn't ready yet: "
                    + report.missing.joined(separator: "; "),
                since: startedAt.wallMilliseconds)
            report.problems =
                [start] + report.findProblems(warnings: status.warnings, isStarting: true)
            return report
        }
        let found = problems.note(report.problems ?? [])
        report.problems = found.isEmpty ? nil : found
        return report
    }

    func readiness() async throws -> Readiness {
        let status = try await answer { reply in runtime.status { reply($0) } }
        return Readiness(
            missing: StatusReport(status).missing, warnings: status.warnings.map(\.publicText))
    }

    /// For how long a node may look for the others.
    private static let startMilliseconds = 10_000

    func history() async throws -> HistoryReport {
        let (history, now) = try await answer { reply in runtime.history { reply(($0, $1)) } }
        return HistoryReport(history, now: now, problems: problems.entries)
    }

    func metrics() async throws -> String {
        let reports = try await answer { reply in runtime.metrics { reply($0) } }
        let status = try await answer { reply in runtime.status { reply($0) } }
        guard let process = ProcessMeasures.current(startMilliseconds: startedAt.wallMilliseconds)
        else { throw NoAnswer() }
        let states: [ClusterStatus.Health] = [.alive, .suspect, .dead, .left, .unknown]
        var node = NodeMeasures(
            name: status.nodes.first { $0.isSelf }?.addresses.name ?? "",
            isReady: StatusReport(status).missing.isEmpty,
            peers: states.map { state in
                (state.rawValue, status.nodes.count { !$0.isSelf && $0.health == state })
            }, process: process, directory: directory.latest())
        node.progress = status.nodes.first { $0.isSelf }?.progress
        let proxies = try await answer { reply in runtime.proxyCounts(reply) }
        node.proxies = proxies
        node.recoveryWindow = runtime.recoveryWindow
        node.backupAgeSeconds = status.lastBackupTime.map {
            Int((SystemClock.now().wallMilliseconds - $0) / 1000)
        }
        node.clockSkewSeconds = Int(status.clockSkewMilliseconds / 1000)
        node.droppedHistoryByteCount = runtime.droppedHistoryByteCount
        node.certificateDayCount = credentials.current.certificateDayCount
        node.certificateEnd = credentials.current.context?.expiry
        return MetricsText.page(reports, node, version: Program.version)
    }

    func request(_ request: AdminRequest) async throws -> String? {
        try await answer { reply in runtime.request(request) { reply($0) } }
    }

    func observePrefixes(seconds: Int) async throws -> String? {
        let status = try await answer { reply in runtime.status { reply($0) } }
        guard status.isFormed else { return "this node has not joined a cluster yet" }
        guard !status.plainDatabaseZero.isSharded else {
            return
                "database 0 is already spread over all shards (\(DatabaseID.kindSetting) is \"sharded\")"
        }
        try observer.observe(runtime, seconds: seconds, in: SurveyedCluster(status))
        return nil
    }

    var prefixes: PrefixProgress { observer.progress }

    func inventory() throws -> InventoryReport { try inventoryObserver.report(of: runtime) }

    private func answer<Value: Sendable>(
        _ ask: (@escaping @Sendable (Value) -> Void) -> Void
    ) async throws -> Value {
        try await Self.answer(on: tasks, ask)
    }

    /// The answer to `ask`, if it comes in time.
    static func answer<Value: Sendable>(
        on tasks: TaskThread, _ ask: (@escaping @Sendable (Value) -> Void) -> Void
    ) async throws -> Value {
        let isAnswered = Answered()
        return try await withCheckedThrowingContinuation { continuation in
            tasks.run(afterMilliseconds: Self.limitMilliseconds) {
                if isAnswered.claim() { continuation.resume(throwing: NoAnswer()) }
            }
            ask { value in
                if isAnswered.claim() { continuation.resume(returning: value) }
            }
        }
    }

    /// Lets one of the answer and the time-out resume the continuation.
    private final class Answered: Sendable {
        private let isTaken = Atomic(false)

        func claim() -> Bool {
            isTaken.compareExchange(
                expected: false, desired: true, ordering: .acquiringAndReleasing
            ).exchanged
        }
    }
}

extension NodeRuntime: ClusterSurveyor {}
