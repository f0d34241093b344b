import Backup
import Client
import CommandLineSupport
import EventLoop
import Primitives
import RESP

/// Reports a backup that makes no progress, and the disks that cause it.
///
/// A backup retries for minutes, to outlast failovers and long snapshots, and blocks its thread meanwhile. So this has its own.
///
/// Sendable: `progressAt` and `isStopped` are only accessed under the lock.
final class BackupStallWatch: @unchecked Sendable {
    private static let patience = Duration.seconds(5)
    private static let interval = Duration.seconds(15)

    private let access: ClusterAccess
    private let isQuiet: Bool
    private let lock = Lock()
    private var progressAt = ContinuousClock.now
    private var isStopped = false

    private init(_ access: ClusterAccess, isQuiet: Bool) {
        self.access = access
        self.isQuiet = isQuiet
    }

    /// Runs `backup`, which must call its argument whenever it makes progress. With `isQuiet`, only disk faults are reported.
    static func watching<Result>(
        _ access: ClusterAccess, isQuiet: Bool, _ backup: (@escaping () -> Void) throws -> Result
    ) throws -> Result {
        let watch = BackupStallWatch(access, isQuiet: isQuiet)
        let thread = try WorkerThread(name: "stall watch") { watch.run() }
        defer {
            watch.lock.withLock {
                watch.isStopped = true
                watch.lock.signal()
            }
            thread.join()
        }
        return try backup { watch.lock.withLock { watch.progressAt = .now } }
    }

    private func run() {
        var earliest = ContinuousClock.now
        while let stall = waitForStall(notBefore: earliest) {
            let text = "no progress for \(stall.components.seconds) s"
            let faults = diskFaults()
            if !faults.isEmpty {
                Console.error("martlet: warning: \(text): \(faults.joined(separator: "; "))")
            } else if !isQuiet {
                Console.error("\(text); if this persists, check martlet cluster status")
            }
            earliest = .now + Self.interval
        }
    }

    /// Returns how long the stall has lasted, or `nil` once the backup has ended.
    private func waitForStall(notBefore earliest: ContinuousClock.Instant) -> Duration? {
        lock.withLock {
            while !isStopped {
                let rest = max(earliest, progressAt + Self.patience) - .now
                guard rest > .zero else { return .now - progressAt }
                lock.wait(milliseconds: Int(rest / .milliseconds(1)) + 1)
            }
            return nil
        }
    }

    /// Asks the first node and all leaders. Those that don't answer, or refuse `INFO` to this user, are left out.
    private func diskFaults() -> [String] {
        guard let loop = try? Loop() else { return [] }
        var settings = ClusterClient.Settings()
        settings.access = access.server
        let client = ClusterClient(loop: loop, seeds: access.addresses, settings: settings)
        defer {
            client.close()
            loop.close()
        }
        var openCount = 1
        func finish() {
            openCount -= 1
            loop.stop()
        }
        client.refresh { _ in finish() }
        while openCount > 0 { loop.run() }
        var faults: [String] = []
        let request = Array("*2\r\n$4\r\nINFO\r\n$11\r\npersistence\r\n".utf8)
        for address in client.addresses {
            openCount += 1
            // Only a pipeline to one node has a time limit.
            client.send(pipeline: request, count: 1, to: address) { _, reply in
                if let fault = Self.fault(in: reply.text ?? "") {
                    faults.append("the disk of \(address) \(fault)")
                }
            } _: { _ in
                finish()
            }
        }
        while openCount > 0 { loop.run() }
        return faults.sorted()
    }

    private static func fault(in info: String) -> String? {
        let lines = info.split(separator: "\r\n")
        if lines.contains("martlet_disk:full") { return "is full" }
        return lines.contains("martlet_disk:hung") ? "is stalled" : nil
    }
}
