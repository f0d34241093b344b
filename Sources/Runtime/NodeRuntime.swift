package import ControlPlane
package import EventLoop
package import NodeProtocol
package import Primitives
import Sessions
import ShardState
package import Telemetry

/// A running node: its loops' threads, from start to end.
package final class NodeRuntime: Sendable {
    package let nodeID: NodeID
    package let listeners: BoundAddresses

    private let state: RunState
    private let directory: DataDirectory
    private let archive: Archive?
    private let mailboxes: [Mailbox<ShellMail>]
    private let threads: [WorkerThread]

    private init(
        ready: Startup.Ready, listeners: BoundAddresses, state: RunState, directory: DataDirectory,
        archive: Archive?, mailboxes: [Mailbox<ShellMail>], threads: [WorkerThread]
    ) {
        nodeID = ready.nodeID
        self.listeners = listeners
        self.state = state
        self.directory = directory
        self.archive = archive
        self.mailboxes = mailboxes
        self.threads = threads
    }

    /// Opens the data directory and the listeners, recovers the WALs and starts the loops.
    ///
    /// - Parameters:
    ///   - configuration: Of the node.
    ///   - whileRecovering: Called on this thread every 0.4 s while the WALs are read; never in a faster start.
    /// - Returns: The node, which serves until ``run()`` returns.
    /// - Throws: ``StartError``; everything that was opened is closed again.
    package static func start(
        _ configuration: NodeConfiguration, whileRecovering: (RecoveryStatus) -> Void = { _ in }
    ) throws(StartError)
        -> NodeRuntime
    {
        SignalWatcher.ignoreBrokenPipes()
        Heap.keepFreedMemory()
        // If this fails, nothing was created. It is done again below, as an old directory may have more loops.
        _ = try allowDescriptors(configuration, loopCount: configuration.settings.loopCount)
        let directory = try DataDirectory(
            path: configuration.settings.dataDirectory,
            walCount: configuration.settings.loopCount)
        if directory.walCount == 1 || Heap.isAddressSpaceLimited { Heap.shareOneHeap() }
        if directory.walCount != configuration.settings.loopCount {
            configuration.log(
                .warning,
                "the data directory was created with loops = \(directory.walCount), so the node runs as many event "
                    + "loops; loops = \(configuration.settings.loopCount) applies only to new data directories"
            )
        }
        if directory.walCount == 1, configuration.settings.loopPortStep > 0 {
            configuration.log(
                .warning, "listen.loop-step has no effect with one event loop")
        }
        let promise = PromiseFile(directory: directory.path).renew(
            milliseconds: configuration.settings.electionMilliseconds
        ) { [log = configuration.log] in log(.warning, $0) }
        var configuration = configuration
        configuration.promiseLimitMilliseconds = promise
        limitMemory(&configuration, loopCount: directory.walCount)
        let secrets = configuration.credentials.secrets
        let bootID: UInt64
        do throws(SystemError) {
            bootID = try SystemClock.bootID()
        } catch {
            throw .system(error)
        }
        let context = LoopContext(
            configuration: configuration, dataDirectory: directory, state: RunState(),
            secrets: (secrets.isEmpty ? [SystemRandom.bytes(32)] : secrets).map(ClusterSecret.init),
            bootID: bootID,
            processID: SystemRandom.number(),
            crashRecorder: crashRecorder(configuration, directory),
            descriptorCount: try allowDescriptors(configuration, loopCount: directory.walCount),
            shortage: DescriptorShortage(log: configuration.log),
            archive: Archive(configuration, directory))
        return try start(context) {
            if let status = context.recoveryMeter.sample(directory) { whileRecovering(status) }
        }
    }

    /// Works out the limit of memory if none is given, and logs it.
    private static func limitMemory(_ configuration: inout NodeConfiguration, loopCount: Int) {
        var origin = "by limits.max-memory"
        if let available = configuration.availableMemory {
            configuration.settings.limits.memoryByteCount = available.dataLimit(
                configuration.settings.limits, loopCount: loopCount)
            origin =
                "of the \(available.byteCount >> 20) MB that "
                + (available.isOfCgroup ? "the process's cgroup allows" : "the machine has")
                + " (limits.max-memory is \"auto\")"
        }
        configuration.settings.limits.entryCacheByteCount =
            (configuration.availableMemory ?? .current())
            .entryCacheLimit(configuration.settings.limits, loopCount: loopCount)
        let limit = configuration.settings.limits.memoryByteCount
        let size =
            limit == 0
            ? "unlimited" : limit % (1 << 20) == 0 ? "\(limit >> 20) MB" : "\(limit) bytes"
        configuration.log(
            .info,
            "data memory limit: \(size), \(origin), unless overridden by CONFIG SET maxmemory")
    }

    /// Raises the limit of file descriptors to what the node needs, as far as possible.
    ///
    /// - Returns: How many the process can have.
    static func allowDescriptors(
        _ configuration: NodeConfiguration, loopCount: Int
    ) throws(StartError) -> Int {
        let plan = DescriptorPlan(
            count: DescriptorLimit.greatest, loopCount: loopCount,
            nodeCount: max(1, configuration.settings.cluster.seeds.count))
        guard plan.count > plan.reservedCount else {
            throw .tooFewDescriptors(count: plan.count, needed: plan.reservedCount + 1)
        }
        let needed =
            plan.reservedCount + plan.clientCount(of: configuration.settings.limits.clientCount)
        let allowed = DescriptorLimit.raise(to: needed)
        return allowed < needed ? allowed : plan.count
    }

    /// Opens the file of crash marks. A node without it works, but can't recognise an entry that crashes
    /// it.
    private static func crashRecorder(
        _ configuration: NodeConfiguration, _ directory: DataDirectory
    ) -> CrashRecorder? {
        do throws(SystemError) {
            return try CrashRecorder(
                directory.path + "/" + CrashMark.fileName,
                version: crc32c(Array(configuration.serverVersion.utf8).span))
        } catch {
            configuration.log(.warning, "crashes can't be recorded: \(error)")
            return nil
        }
    }

    private static func start(
        _ context: LoopContext, whileWaiting: () -> Void
    ) throws(StartError) -> NodeRuntime {
        let startup = Startup(loopCount: context.loopCount)
        var threads: [WorkerThread] = []
        do throws(StartError) {
            // Loop 0 knows the node's id, which the others need.
            threads.append(try thread(0, nodeID: nil, context, startup))
            let first = try startup.awaitReport(loop: 0, whileWaiting: whileWaiting)
            for index in 1..<max(context.loopCount, 1) {
                threads.append(try thread(index, nodeID: first.nodeID, context, startup))
            }
            var mailboxes: [Mailbox<ShellMail>] = []
            for index in 0..<context.loopCount {
                mailboxes.append(
                    try startup.awaitReport(loop: index, whileWaiting: whileWaiting).mailbox)
            }
            guard let listeners = first.listeners else {
                preconditionFailure("loop 0 has opened no listeners")
            }
            do throws(SystemError) { try context.archive?.start() } catch { throw .system(error) }
            startup.decide(mailboxes)
            return NodeRuntime(
                ready: first, listeners: listeners, state: context.state,
                directory: context.directory,
                archive: context.archive, mailboxes: mailboxes, threads: threads)
        } catch {
            startup.decide(nil)
            for thread in threads { thread.join() }
            throw error
        }
    }

    static func thread(
        _ index: Int, nodeID: NodeID?, _ context: LoopContext, _ startup: Startup
    ) throws(StartError) -> WorkerThread {
        do throws(SystemError) {
            return try WorkerThread(name: "loop-\(index)") {
                LoopThread(context: context, index: index, nodeID: nodeID).run(startup)
            }
        } catch {
            throw .system(error)
        }
    }

    /// How much retained history has given way to a filling disk; `nil` without retention.
    package var droppedHistoryByteCount: Int? { archive?.droppedByteCount }

    /// `nil` without retention.
    package var recoveryWindow: RecoveryWindow? { archive?.window }

    /// Waits until the node has ended. Call it once.
    package func run() -> ExitReason {
        for thread in threads { thread.join() }
        archive?.finish()
        // Each loop has joined its disk threads.
        directory.unlock()
        return state.exitReason ?? .requested
    }

    /// Ends the node cleanly; ``run()`` returns when that is done.
    package func requestStop() {
        state.end(.requested)
        mailboxes[0].post(.drain)
    }

    /// Calls `reply` on one of the node's threads with what this node knows of its cluster; never
    /// when the node has ended.
    package func status(_ reply: @escaping @Sendable (ClusterStatus) -> Void) {
        mailboxes[0].post(.status(reply))
    }

    /// Calls `reply` on one of the node's threads with what all nodes did lately, and with the time; never when the
    /// node has ended.
    package func history(_ reply: @escaping @Sendable (ActivityHistory, Instant) -> Void) {
        mailboxes[0].post(.history(reply))
    }

    /// Polls the cluster for key samples. Calls `reply` on one of the node's threads with the answers to earlier polls; never
    /// when the node has ended.
    package func keySamples(
        for observer: UInt64, asking poll: KeySampleAnswers.Poll,
        _ reply: @escaping @Sendable (KeySampleAnswers) -> Void
    ) {
        mailboxes[0].post(.keySamples(observer: observer, poll, reply))
    }

    /// Sends `polls`, if any. Calls `reply` on one of the node's threads with the answers to the latest ones, or with `nil` while
    /// some are pending; never when the node has ended.
    package func inventory(
        _ polls: [InventoryPoll], _ reply: @escaping @Sendable (InventoryPoll.Answers?) -> Void
    ) {
        mailboxes[0].post(.inventory(polls, reply))
    }

    /// Has the node go by other secrets and certificates.
    package func use(_ credentials: NodeCredentials) {
        for mailbox in mailboxes { mailbox.post(.credentials(credentials)) }
    }

    /// The data directory was measured: the node tells the others how much room it has.
    package func measured(_ directory: DirectoryMeasures) {
        var directory = directory
        directory.recoveryWindow = recoveryWindow
        mailboxes[0].post(.directory(directory))
    }

    /// Calls `reply` on one of the node's threads with what each of its loops counts; never when the node
    /// has ended.
    package func metrics(_ reply: @escaping @Sendable ([LoopReport]) -> Void) {
        let collector = ReportCollector(count: mailboxes.count, reply)
        for mailbox in mailboxes { mailbox.post(.metrics { collector.add($0) }) }
    }

    /// Calls `reply` on one of the node's threads, with `nil` unless it accepts proxies; never when the node has ended.
    package func proxyCounts(_ reply: @escaping @Sendable (ProxyCounts?) -> Void) {
        mailboxes[0].post(.proxyCounts(reply))
    }

    /// Calls `reply` on one of the node's threads with the verdict on a login to the admin port; never when the node has ended.
    package func check(
        _ login: AdminLogin, from address: String,
        _ reply: @escaping @Sendable (AdminAccess.Verdict) -> Void
    ) {
        mailboxes[0].post(.adminLogin(login, address: address, reply))
    }

    /// Sends an operator's request to the leader of the metadata group.
    ///
    /// - Parameters:
    ///   - request: What the cluster should do.
    ///   - reply: Called on one of the node's threads with the reason if the request is refused, or with
    ///     `nil` when it was sent on; never when the node has ended.
    package func request(_ request: AdminRequest, _ reply: @escaping @Sendable (String?) -> Void) {
        mailboxes[0].post(.request(request, reply))
    }
}

/// Where a node's listeners are open, with the ports that they have.
package struct BoundAddresses: Equatable, Sendable {
    package var peer: Address
    package var cluster: Address
    package var plain: Address?
    /// On the cluster listener's host; empty where the loops have none.
    package var loopPorts: [UInt16]
}

/// Why a node that ran has ended.
package enum ExitReason: Equatable, Sendable {
    /// It was asked to by this signal, and left its WALs cleanly closed.
    case signal(Int32)
    /// It was asked to by ``NodeRuntime/requestStop()``, likewise.
    case requested
    /// It was asked to, but the disk didn't finish in time; the next start recovers as after a
    /// crash.
    case stopTimedOut
    case stopped(StopReason)
}

/// Collects the reports of all loops, and then passes them on at once.
///
/// Sendable because all that changes is under the lock.
final class ReportCollector: @unchecked Sendable {
    private let lock = Lock()
    private let count: Int
    private let reply: @Sendable ([LoopReport]) -> Void
    private var reports: [LoopReport] = []

    init(count: Int, _ reply: @escaping @Sendable ([LoopReport]) -> Void) {
        self.count = count
        self.reply = reply
    }

    func add(_ report: LoopReport) {
        let all = lock.withLock {
            reports.append(report)
            return reports.count == count ? reports : nil
        }
        if let all { reply(all) }
    }
}
