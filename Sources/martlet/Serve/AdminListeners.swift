import Admin
import CommandLineSupport
import EventLoop
import Primitives
import Settings

/// A node's admin and metrics listeners. They may open before its event loops run, so their source can be replaced.
final class AdminListeners {
    private let settings: NodeSettings
    private let isRestricted: Bool
    private let credentials: CredentialWatch
    private let log: @Sendable (String) -> Void
    private var source: ReplaceableSource?
    private var taskThread: TaskThread?
    private var servers: [AdminRoutes.Purpose: AdminServer] = [:]

    /// With `isRestricted`, the admin listener has only the paths of the metrics listener.
    init(
        settings: NodeSettings, isRestricted: Bool, credentials: CredentialWatch,
        log: @escaping @Sendable (String) -> Void
    ) {
        self.settings = settings
        self.isRestricted = isRestricted
        self.credentials = credentials
        self.log = log
    }

    /// The thread that computes answers. It starts on first use, because the node must configure the allocator first.
    func tasks() throws -> TaskThread {
        let thread = try taskThread ?? TaskThread()
        taskThread = thread
        return thread
    }

    /// Answers from `next` from now on, and opens the listeners that are not open yet.
    func serve(from next: some StatusSource) throws {
        let source = self.source ?? ReplaceableSource(next)
        self.source = source
        source.replace(with: next)
        try open(.admin, on: settings.adminListen, source)
        if let address = settings.metricsListen { try open(.metrics, on: address, source) }
    }

    /// The admin listener, with the port that was opened.
    var address: Address { servers[.admin]?.address ?? settings.adminListen }

    func close() {
        for server in servers.values { server.stop() }
        servers = [:]
    }

    private func open(
        _ purpose: AdminRoutes.Purpose, on address: Address, _ source: ReplaceableSource
    ) throws {
        guard servers[purpose] == nil else { return }
        let names = ListenerNames([
            settings.sentinelAddress ?? settings.adminAddress,
            settings.adminAddress, settings.clusterAddress, settings.plainAddress,
            settings.peerAddress,
        ])
        do {
            servers[purpose] = try AdminServer(
                address: address, names: names, source: { source.current },
                purpose: isRestricted ? .metrics : purpose, on: tasks(),
                credentials: { [credentials] in credentials.current }, log: log)
        } catch {
            let reason = (error as? SystemError)?.reason ?? "\(error)"
            throw CommandFailure(
                .unavailable, "the \(purpose.rawValue) listener can't use \(address): \(reason)")
        }
    }
}

/// Sendable: `source` is only accessed under the lock.
private final class ReplaceableSource: @unchecked Sendable {
    private let lock = Lock()
    private var source: any StatusSource

    init(_ source: any StatusSource) { self.source = source }

    func replace(with next: any StatusSource) { lock.withLock { source = next } }

    var current: any StatusSource { lock.withLock { source } }
}
