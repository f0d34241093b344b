import Admin
import CommandLineSupport
import ControlPlane
import EventLoop
import HTTP
import Runtime
import Telemetry

/// Answers a proxy's metrics listener.
struct ProxyStatusSource: StatusSource {
    let runtime: ProxyRuntime
    let name: String
    let credentials: CredentialWatch
    let tasks: TaskThread
    let startedAt = SystemClock.now()

    /// A failover leaves the proxy ready: its application must not be taken out of service for one.
    func readiness() async throws -> Readiness {
        let status = try await status()
        return Readiness(
            missing: status.obstacles,
            warnings: status.warnings + [credentials.current.expiryWarning].compactMap { $0 })
    }

    func metrics() async throws -> String {
        let report: LoopReport = try await RuntimeStatusSource.answer(on: tasks) {
            runtime.metrics($0)
        }
        guard let process = ProcessMeasures.current(startMilliseconds: startedAt.wallMilliseconds)
        else { throw RuntimeStatusSource.NoAnswer() }
        return MetricsText.page(
            ofProxy: try await status(), report, process, name: name, version: Program.version,
            certificateDayCount: credentials.current.certificateDayCount,
            certificateEnd: credentials.current.context?.expiry)
    }

    func verdict(on login: AdminLogin, from address: String) throws -> AdminAccess.Verdict {
        throw noAdminAPI
    }
    func report() throws -> StatusReport { throw noAdminAPI }
    func history() throws -> HistoryReport { throw noAdminAPI }
    func request(_ request: AdminRequest) throws -> String? { throw noAdminAPI }

    private var noAdminAPI: HTTPRefusal { HTTPRefusal(.notFound, "a proxy has no admin API") }

    private func status() async throws -> ProxyStatus {
        try await RuntimeStatusSource.answer(on: tasks) { runtime.status($0) }
    }
}
