import Admin
import CommandLineSupport
import EventLoop
import FoundationEssentials
import Glibc
import NodeProtocol
import Primitives
import Runtime
import Settings

/// A cluster of processes on this machine, kept in one directory: `local.json`, `secret`, and
/// `node-1` … `node-N`, each with its `node.toml`, `node.log` and `data`.
struct LocalCluster {
    let directory: String
    private(set) var state: LocalState
    private let lock: DirectoryLock?
    /// Whether this command has generated the secret.
    private var hasNewSecret = false

    /// A new cluster elects the metadata's leader and then the shards'. Each takes up to two election timeouts, and may be repeated.
    private var readySeconds: Int { max(30, 8 * electionMilliseconds / 1000) }
    /// The longest election timeout of the nodes that this command has started.
    private var electionMilliseconds = 0

    private static let stopSeconds: Double = 15

    /// Opens the cluster of `directory`, which must exist; one command at a time holds it, unless it only reads.
    init(existing directory: String, isReadOnly: Bool = false) throws {
        let path = Self.absolute(directory)
        guard let data = FileManager.default.contents(atPath: path + "/local.json") else {
            throw CommandFailure(
                .usage,
                "\(directory) holds no local cluster; make one with: "
                    + "martlet local start --dir \(directory)")
        }
        self.directory = path
        lock = isReadOnly ? nil : try DirectoryLock(path + "/local.lock")
        do {
            state = try JSONDecoder().decode(LocalState.self, from: data)
        } catch {
            throw CommandFailure(.badData, "\(path)/local.json can't be read: \(error)")
        }
        guard state.version == 1 else {
            throw CommandFailure(
                .badData, "\(path)/local.json has version \(state.version), expected 1")
        }
    }

    /// Lays out a new cluster in `directory`: its secret and each node's directory and configuration.
    init(new directory: String, state: LocalState) throws {
        let path = Self.absolute(directory)
        self.directory = path
        self.state = state
        do {
            try FileSystem.makeDirectory(path)
        } catch {
            throw CommandFailure(.directory, "\(path) can't be created: \(error.reason)")
        }
        lock = try DirectoryLock(path + "/local.lock")
        try writeSecret()
        hasNewSecret = true
        for node in state.nodes { try layOut(node.number, seeds: state.nodes) }
        try save()
    }

    /// Makes a node's directory and configuration.
    private func layOut(_ number: Int, seeds: [LocalState.Node]) throws {
        try FileManager.default.createDirectory(
            atPath: nodeDirectory(number), withIntermediateDirectories: true)
        try Data(configuration(of: number, seeds: seeds).utf8)
            .write(to: URL(filePath: configurationPath(number)))
    }

    static func exists(in directory: String) -> Bool {
        FileManager.default.fileExists(atPath: absolute(directory) + "/local.json")
    }

    var report: LocalReport {
        LocalReport(
            nodes: state.nodes.map { node in
                let processState = process(node.number)?.state ?? .gone
                let shown: LocalReport.State =
                    switch processState {
                    case .gone:
                        node.isRemoved == true || wasRemoved(node.number) ? .removed : .stopped
                    case .paused: .paused
                    case .running: .running
                    }
                return LocalReport.Node(
                    number: node.number, id: node.id, pid: processState == .gone ? nil : node.pid,
                    state: shown,
                    peerPort: state.peerPort(node.number),
                    clusterPort: state.clusterPort(node.number),
                    plainPort: state.plainPort(node.number),
                    adminPort: state.adminPort(node.number),
                    sentinelPort: state.sentinelPort(node.number),
                    replicaPort: state.replicaPort(node.number), dir: nodeDirectory(node.number))
            })
    }

    /// ``report``, with the progress of the nodes that are starting or catching up.
    func reportWithProgress() -> LocalReport {
        var report = report
        for index in report.nodes.indices where report.nodes[index].state == .running {
            report.nodes[index].progress = progress(of: report.nodes[index].number)
        }
        return report
    }

    private func progress(of number: Int) -> StatusReport.Progress? {
        let client = adminClient(number)
        return (try? waitFor { try await client.reportEvenIfStarting() })?.ownProgress
    }

    /// Starts every node that doesn't run and waits until all are ready.
    mutating func start() throws {
        for index in state.nodes.indices where state.nodes[index].isRemoved != true {
            let number = state.nodes[index].number
            guard process(number)?.state ?? .gone == .gone else { continue }
            if wasRemoved(number) {
                state.nodes[index].isRemoved = true
            } else {
                try launch(number)
            }
        }
        try waitUntilReady(
            state.nodes.filter { $0.isRemoved != true }.map(\.number), path: "/readyz")
        state.isNew = nil
        try save()
    }

    /// Starts further nodes, and waits until they have joined the cluster. While another node is lost they aren't ready:
    /// they have no data, and may take its place.
    mutating func add(_ count: Int) throws {
        guard state.nodes.count + count <= LocalState.maximumNodeCount else {
            throw CommandFailure(
                .usage,
                "there are \(state.nodes.count) nodes, and there may be \(LocalState.maximumNodeCount)"
            )
        }
        let numbers = state.nodes.count + 1...state.nodes.count + count
        // Any of them lets a node in.
        let seeds = state.nodes.filter { $0.isRemoved != true && !wasRemoved($0.number) }
        guard seeds.contains(where: { process($0.number)?.state ?? .gone != .gone }) else {
            throw CommandFailure(
                .unavailable,
                "no running node to join; first run: martlet local start --dir \(directory)"
            )
        }
        try state.checkPorts(of: Array(numbers), beside: seeds.map(\.number))
        for number in numbers {
            try layOut(number, seeds: seeds)
            state.nodes.append(LocalState.Node(number: number))
            try launch(number, laterNodeCount: numbers.upperBound - number)
        }
        try waitUntilReady(Array(numbers), path: "/livez")
        let deadline = ContinuousClock.now + .seconds(readySeconds)
        for number in numbers {
            while try !hasJoined(number) {
                guard ContinuousClock.now < deadline else {
                    throw CommandFailure(
                        .unavailable,
                        "node \(number) hasn't joined within \(readySeconds) s")
                }
                usleep(100_000)
            }
        }
    }

    private func hasJoined(_ number: Int) throws -> Bool {
        let client = adminClient(number)
        let report = try waitFor { try await client.report() }
        return report.nodes.contains { $0.id == report.node && $0.role != "joining" }
    }

    mutating func kill(_ number: Int) throws {
        let process = try running(number)
        process.signal(SIGKILL)
        guard process.wait(seconds: Self.stopSeconds, until: { $0 == .gone }) else {
            throw CommandFailure(.unavailable, "node \(number) (pid \(process.pid)) did not exit")
        }
    }

    func pause(_ number: Int) throws {
        let process = try running(number)
        process.signal(SIGSTOP)
        guard process.wait(seconds: Self.stopSeconds, until: { $0 != .running }) else {
            throw CommandFailure(.unavailable, "node \(number) (pid \(process.pid)) doesn't stop")
        }
    }

    func resume(_ number: Int) throws {
        let process = try running(number)
        process.signal(SIGCONT)
        guard process.wait(seconds: Self.stopSeconds, until: { $0 != .paused }) else {
            throw CommandFailure(.unavailable, "node \(number) (pid \(process.pid)) stays stopped")
        }
    }

    /// Ends the node if it runs, starts it again, and waits until it answers.
    mutating func restart(_ number: Int) throws {
        try check(number)
        end([number])
        state.nodes[number - 1].isRemoved = nil
        try launch(number)
        try waitUntilReady([number], path: "/livez")
    }

    /// Ends every node.
    mutating func stop() {
        end(state.nodes.map(\.number))
    }

    // MARK: Processes

    private func nodeDirectory(_ number: Int) -> String { "\(directory)/node-\(number)" }
    private func configurationPath(_ number: Int) -> String { nodeDirectory(number) + "/node.toml" }
    private func logPath(_ number: Int) -> String { nodeDirectory(number) + "/node.log" }

    private func process(_ number: Int) -> NodeProcess? {
        state.nodes[number - 1].pid.map {
            NodeProcess(pid: $0, configuration: configurationPath(number))
        }
    }

    private func check(_ number: Int) throws {
        guard (1...state.nodes.count).contains(number) else {
            throw CommandFailure(
                .usage, "there is no node \(number), expected 1 to \(state.nodes.count)")
        }
    }

    private func running(_ number: Int) throws -> NodeProcess {
        try check(number)
        guard let process = process(number), process.state != .gone else {
            throw CommandFailure(.unavailable, "node \(number) is not running")
        }
        return process
    }

    /// Starts a node's process. Unless its settings limit its memory, it gets an equal share with the other nodes, and with
    /// `laterNodeCount` that are about to be added.
    private mutating func launch(_ number: Int, laterNodeCount: Int = 0) throws {
        let path = configurationPath(number)
        let settings: NodeSettings
        do {
            settings = try NodeSettings.load(
                file: path, flags: state.flags, runtimeParameters: runtimeParameterNames())
        } catch {
            throw CommandFailure(.settings, error.description)
        }
        electionMilliseconds = max(electionMilliseconds, settings.electionMilliseconds)
        var flags = state.flags
        if state.isNew == true, settings.literals["cluster.bootstrap"] == nil {
            flags.append("--cluster.bootstrap=auto")
        }
        // Not in node.toml, which older releases must still be able to read.
        if settings.sentinelListen == nil, let port = state.sentinelPort(number) {
            flags.append("--listen.sentinel=127.0.0.1:\(port)")
        }
        if settings.replicaListen == nil, let port = state.replicaPort(number) {
            flags.append("--listen.replica=127.0.0.1:\(port)")
        }
        if settings.limits.maxMemoryByteCount == nil {
            let limit = AvailableMemory.current().dataLimit(
                settings.limits, loopCount: settings.loopCount,
                nodeCount: state.nodes.count { $0.isRemoved != true } + laterNodeCount)
            flags.append("--limits.max-memory=\(byteText(limit))")
        }
        state.nodes[number - 1].pid = try NodeProcess.spawn(
            NodeProcess.thisProgram(),
            ["serve", "--config", path] + (hasNewSecret ? ["--new-secret"] : []) + flags,
            log: logPath(number))
        try save()
    }

    /// SIGTERM to all at once; SIGKILL to what is left after a while.
    private func end(_ numbers: [Int]) {
        let processes = numbers.compactMap(process)
        for process in processes {
            process.signal(SIGTERM)
            process.signal(SIGCONT)
        }
        for process in processes
        where !process.wait(seconds: Self.stopSeconds, until: { $0 == .gone }) {
            process.signal(SIGKILL)
            _ = process.wait(seconds: Self.stopSeconds, until: { $0 == .gone })
        }
    }

    /// Whether a node's process has ended because it was removed, or another one has taken its place.
    private func wasRemoved(_ number: Int) -> Bool {
        // It goes on to tell of each link that closes.
        Self.recordsRemoval(logEnd(number))
    }

    /// Whether a log contains the removal code, or the message that releases before 0.3.0 wrote instead.
    static func recordsRemoval(_ log: String) -> Bool {
        [StopReason.removalCode, "was removed from the cluster; remove the data folder"]
            .contains { log.firstRange(of: $0) != nil }
    }

    // MARK: Readiness

    /// Polls the admin listeners until each answers `path` with 200, and learns the nodes' ids.
    private mutating func waitUntilReady(_ numbers: [Int], path: String) throws {
        var deadline = ContinuousClock.now + .seconds(readySeconds)
        var percents: [Int] = []
        while true {
            var missing: [String] = []
            for number in numbers {
                if state.nodes[number - 1].isRemoved == true { continue }
                if process(number)?.state == .gone, wasRemoved(number) {
                    state.nodes[number - 1].isRemoved = true
                } else if let reason = try readiness(of: number, path: path) {
                    missing.append("node \(number): \(reason)")
                }
            }
            if missing.isEmpty { break }
            if ContinuousClock.now >= deadline {
                // Large data sets take longer, so the wait continues while nodes make progress.
                let latest = numbers.compactMap { progress(of: $0)?.percent }.filter { $0 > 0 }
                if latest != percents { deadline = .now + .seconds(readySeconds) }
                percents = latest
            }
            guard ContinuousClock.now < deadline else {
                throw CommandFailure(
                    .unavailable,
                    "not ready within \(readySeconds) s\n"
                        + missing.joined(separator: "\n"))
            }
            usleep(100_000)
        }
        // A node whose directory was emptied has another id than before.
        for number in numbers where state.nodes[number - 1].isRemoved != true {
            let client = adminClient(number)
            state.nodes[number - 1].id = try waitFor { try await client.report() }.node
        }
        try save()
    }

    /// What keeps a node from being ready; `nil` when it is.
    private func readiness(of number: Int, path: String) throws -> String? {
        guard let process = process(number) else { return "was never started" }
        guard process.state != .gone else {
            let end = process.reap() ?? "cause unknown"
            throw CommandFailure(
                .unavailable,
                "node \(number) ended (\(end)); the end of \(logPath(number)):\n"
                    + logTail(number))
        }
        let client = adminClient(number)
        do {
            let (status, body) = try waitFor { try await client.get(path) }
            guard let answer = try? JSONDecoder().decode(AdminAnswer.self, from: body) else {
                return "\(path) answers \(status), not as a node does"
            }
            guard answer.pid == process.pid else {
                return "its admin port \(state.adminPort(number)) is taken by process \(answer.pid)"
            }
            // A live node may still be reading its WAL, and fail at that.
            if status == 200 { _ = try waitFor { try await client.report() } }
            return status == 200
                ? nil : answer.missing?.joined(separator: "; ") ?? "\(path) answers \(status)"
        } catch let failure as CommandFailure {
            return failure.text
        }
    }

    /// What `/livez` and `/readyz` have in common.
    private struct AdminAnswer: Decodable {
        var pid: Int32
        var missing: [String]?
    }

    private func adminClient(_ number: Int) -> AdminClient {
        AdminClient(
            address: Address(host: "127.0.0.1", port: UInt16(state.adminPort(number))),
            timeoutSeconds: 2)
    }

    private func logEnd(_ number: Int) -> String {
        let data = FileManager.default.contents(atPath: logPath(number)) ?? Data()
        return String(decoding: data.suffix(16384), as: UTF8.self)
    }

    private func logTail(_ number: Int) -> String {
        logEnd(number).split(separator: "\n").suffix(10).map { "  \($0)" }.joined(separator: "\n")
    }

    // MARK: Files

    private func save() throws {
        let text = try jsonText(state)
        do {
            try FileSystem.replace(directory + "/local.json", with: Array(text.utf8))
        } catch {
            throw CommandFailure(
                .directory, "\(directory)/local.json can't be written: \(error.reason)")
        }
    }

    private func writeSecret() throws {
        var generator = SystemRandomNumberGenerator()
        let secret = (0..<4).map { _ in hexadecimal(generator.next(), digitCount: 16) }.joined()
        guard
            FileManager.default.createFile(
                atPath: directory + "/secret", contents: Data((secret + "\n").utf8),
                attributes: [.posixPermissions: 0o600])
        else { throw CommandFailure(.directory, "\(directory)/secret can't be written") }
    }

    private func configuration(of number: Int, seeds: [LocalState.Node]) -> String {
        let seeds = seeds.map { "\"127.0.0.1:\(state.peerPort($0.number))\"" }
        return """
            # Node \(number) of the local cluster in \(directory).
            [node]
            name = "node-\(number)"
            data-dir = "\(nodeDirectory(number))/data"

            [listen]
            cluster = "127.0.0.1:\(state.clusterPort(number))"
            plain = "127.0.0.1:\(state.plainPort(number))"
            peer = "127.0.0.1:\(state.peerPort(number))"
            admin = "127.0.0.1:\(state.adminPort(number))"

            [cluster]
            name = "local"
            secret = "file:\(directory)/secret"
            seeds = [\(seeds.joined(separator: ", "))]

            """
    }

    private static func absolute(_ path: String) -> String {
        URL(filePath: path).standardizedFileURL.path(percentEncoded: false)
            .replacing(/\/+$/, with: "")
    }
}

/// Held by one process at a time, until this value goes away or the process ends.
final class DirectoryLock: Sendable {
    private let descriptor: Int32

    /// Waits until no other process holds it.
    init(_ path: String) throws {
        descriptor = unsafe open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o644)
        guard descriptor >= 0, flock(descriptor, LOCK_EX) == 0 else {
            let reason = unsafe String(cString: strerror(errno))
            throw CommandFailure(.directory, "\(path) can't be locked: \(reason)")
        }
    }

    deinit { close(descriptor) }
}
