import Admin
import Backup
import Client
import CommandLineSupport
import EventLoop
import Glibc
import NodeProtocol
import Primitives
import Runtime
import Settings
import Telemetry

/// A standalone node that no client can reach: it has random ports and a random password.
struct PrivateNode {
    /// Stored values of these could evict keys, or disconnect the node's only client.
    private static let limitParameters = [
        "maxmemory", "maxmemory-policy", "maxmemory-databases", "maxmemory-clients",
        "client-output-buffer-limit", "timeout",
    ]

    let access: ClusterAccess
    private let runtime: NodeRuntime
    private let tasks: TaskThread

    /// Starts the node on the data directory of `settings`, calls `body` once it is ready, and stops it.
    static func run<Result>(
        _ settings: NodeSettings, holdsFeatureVersion: Bool = false,
        log: @escaping CredentialWatch.Log,
        _ body: (PrivateNode) throws -> Result
    ) throws -> Result {
        // The defaults evict nothing, and sync every write.
        var staging = NodeSettings.standard
        staging.dataDirectory = settings.dataDirectory
        staging.loopCount = settings.loopCount
        staging.cluster = settings.cluster
        staging.segmentByteCount = settings.segmentByteCount
        staging.retentionMilliseconds = settings.retentionMilliseconds
        staging.retentionFreeByteCount = settings.retentionFreeByteCount
        staging.plainListen = nil
        staging.clusterListen.port = 0
        staging.peerListen.port = 0
        staging.password = (0..<2).map { _ in String(UInt64.random(in: 0...UInt64.max), radix: 36) }
            .joined()
        staging.unlocksDefaultUser = true
        var configuration = NodeConfiguration(staging) { if $0 == .error { log($0, $1) } }
        configuration.handlesSignals = false
        configuration.holdsFeatureVersion = holdsFeatureVersion
        configuration.declared = nil
        configuration.ignoredParameters = limitParameters
        configuration.ignoresDisabledCommands = true
        let runtime = try NodeRuntime.start(configuration)
        defer {
            runtime.requestStop()
            _ = runtime.run()
        }
        let access = ClusterAccess(
            addresses: [runtime.listeners.cluster],
            server: ServerAccess(password: staging.password), byteCountPerSecond: nil)
        let node = PrivateNode(access: access, runtime: runtime, tasks: try TaskThread())
        try node.awaitReadiness()
        return try body(node)
    }

    /// Calls `body` with a lock on the directory. The node's own lock covers only the time in which it runs.
    static func locking<Result>(_ directory: String, _ body: () throws -> Result) throws -> Result {
        let lock = unsafe open(directory, O_RDONLY | O_CLOEXEC)
        guard lock >= 0 else { throw SystemError.last("open \(directory)") }
        defer { close(lock) }
        guard flock(lock, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK else {
            throw CommandFailure(.directory, "another process is using \(directory)")
        }
        return try body()
    }

    func reports() throws -> [LoopReport] {
        try waitFor(on: tasks) { [runtime, tasks] in
            try await RuntimeStatusSource.answer(on: tasks) {
                (reply: @escaping @Sendable ([LoopReport]) -> Void) in runtime.metrics(reply)
            }
        }
    }

    private func awaitReadiness() throws {
        let deadline = ContinuousClock.now + .seconds(600)
        while true {
            let missing = try? waitFor(on: tasks) { [runtime, tasks] in
                try await RuntimeStatusSource.answer(on: tasks) {
                    (reply: @escaping @Sendable ([String]) -> Void) in
                    runtime.status { reply(StatusReport($0).missing) }
                }
            }
            if missing == [] { return }
            guard .now < deadline else {
                throw CommandFailure(.unavailable, missing?.first ?? "the node doesn't answer")
            }
            usleep(20_000)
        }
    }
}

extension CommandFailure {
    /// Describes a failure of a ``PrivateNode`` or of the work on it.
    init(_ error: any Error, prefix: String) {
        let failure = error as? any ExitFailure
        self.init(
            failure?.status ?? (error as? StartError).map(ProcessStatus.init) ?? .directory,
            "\(prefix): \(failure?.description ?? "\(error)")")
    }
}
