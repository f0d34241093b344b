import ControlPlane
import EventLoop
import Glibc
import Journal
import Node
import NodeProtocol
import Primitives
import ShardState
import Topology

/// The life of one loop's thread.
struct LoopThread: Sendable {
    let context: LoopContext
    let index: Int
    /// `nil` on loop 0, which learns it from the identity file.
    let nodeID: NodeID?

    func run(_ startup: Startup) {
        do throws(StartError) {
            let loop = try refusing { () throws(SystemError) in try Loop() }
            defer { loop.close() }
            let shell = try context.dataDirectory == nil ? makeProxyShell(loop) : makeShell(loop)
            let mailbox = try refusing { () throws(SystemError) in
                try Mailbox<ShellMail>(loop: loop) { shell.received($0) }
            }
            startup.report(
                .success(
                    Startup.Ready(
                        nodeID: shell.nodeID, mailbox: mailbox, listeners: shell.listeners?.bound)),
                loop: index)
            guard let mailboxes = startup.awaitDecision() else { return }
            serve(shell, mailboxes)
            // The process is about to exit, and to free ten million keys first takes ten seconds.
            if context.configuration.handlesSignals { _ = unsafe Unmanaged.passRetained(shell) }
        } catch {
            startup.report(.failure(error), loop: index)
        }
    }

    private func serve(_ shell: LoopShell, _ mailboxes: [Mailbox<ShellMail>]) {
        do throws(SystemError) {
            if index == 0 {
                try shell.controlPlane?.startDisk()
                if context.configuration.handlesSignals { try watchSignals(shell.loop, mailboxes) }
            }
            try unsafe context.crashRecorder?.watch(shell.core.applyMark.address)
            defer { context.crashRecorder?.unwatch() }
            try shell.start(mailboxes: mailboxes)
            shell.loop.run()
        } catch {
            context.log(.error, "\(error)")
            context.state.end(.stopped(.unusable("\(error)")))
        }
        // If a loop ends although the node isn't stopping, all others must end too.
        if !shell.isStopping { for mailbox in mailboxes { mailbox.post(.abandon) } }
        shell.finish()
    }

    private func watchSignals(_ loop: Loop, _ mailboxes: [Mailbox<ShellMail>]) throws(SystemError) {
        for signal in [SIGTERM, SIGINT] {
            _ = try SignalWatcher(loop: loop, signal: signal) { [context] signal in
                // A second signal means: don't wait.
                if context.state.exitReason == nil {
                    context.state.end(.signal(signal))
                    let leaves = signal == SIGTERM && context.configuration.settings.leavesOnStop
                    mailboxes[0].post(leaves ? .leave : .drain)
                } else {
                    for mailbox in mailboxes { mailbox.post(.abandon) }
                }
            }
        }
    }

    // MARK: Making the shell

    private func makeShell(_ loop: Loop) throws(StartError) -> LoopShell {
        let now = SystemClock.now()
        let shellReference = ShellReference()
        var listeners: Listeners?
        var controlPlane: ControlPlaneCore?
        var nodeID = nodeID
        if index == 0 {
            let opened = try Listeners(
                loop: loop, configuration: context.configuration, loopCount: context.loopCount,
                fail: { shellReference.shell?.acceptFailed($0) },
                accept: { shellReference.shell?.accepted($0, $1, for: $2) },
                receive: { shellReference.shell?.controlPlane?.received(packet: $0, from: $1) })
            opened.sentinel.owner = shellReference
            let core = try makeControlPlane(opened, now: now)
            nodeID = core.nodeID
            context.recoveryMeter.identify(core.nodeID, cluster: core.clusterID)
            controlPlane = consume core
            listeners = opened
        }
        guard let nodeID else { preconditionFailure("loop \(index) has no node id") }
        let warn: @Sendable (String) -> Void = {
            [log = context.configuration.log, archive = context.archive] in
            log(.warning, $0)
            archive?.noteLoss(through: SystemClock.now().wallMilliseconds)
        }
        let wal = WALDirectory(
            path: context.directory.walPath(index),
            zeros: context.configuration.settings.durability == .periodic ? .setAside : .written,
            shortage: context.shortage,
            archiveFailed: context.configuration.settings.retentionMilliseconds > 0 ? warn : nil)
        let core = try makeCore(nodeID, wal, now: now)
        let shell = LoopShell(
            context: context, index: index, nodeID: nodeID, loop: loop, wal: wal,
            core: core)
        shell.proxyRouter = ProxyRouter(shell: shell)
        shellReference.shell = shell
        shell.reference = shellReference
        shell.listeners = listeners
        if let controlPlane = consume controlPlane {
            shell.cluster = controlPlane.clusterID
            let controlPlaneShell = ControlPlaneShell(shell: shell, core: controlPlane)
            shell.controlPlane = controlPlaneShell
            do throws(SystemError) {
                try controlPlaneShell.start(now: now)
            } catch {
                throw .directoryUnusable(path: context.directory.path, error)
            }
        }
        return shell
    }

    private func makeControlPlane(_ listeners: Listeners, now: Moment) throws(StartError)
        -> ControlPlaneCore
    {
        let configuration = context.configuration
        var settings = ControlPlaneSettings(
            cluster: configuration.settings.cluster, labels: configuration.settings.labels,
            addresses: listeners.advertised(configuration.advertised))
        settings.bootstrapsAlone = configuration.bootstrapsAlone
        settings.mayHaveLostData = configuration.mayHaveLostData
        settings.bootstrapObjection = configuration.bootstrapObjection
        settings.abandonedPeers = context.directory.abandonedPeers
        settings.acceptsProxies = configuration.settings.proxySecret != nil
        settings.holdsFeatureVersion = configuration.holdsFeatureVersion
        settings.dataDirectory = context.directory.path
        settings.liveness = LivenessFile(directory: context.directory.path).read()
        settings.startDoubt = context.directory.startDoubt
        settings.loopCount = context.loopCount
        settings.loopPorts = listeners.advertisedLoopPorts
        settings.sentinelAddress = listeners.advertisedSentinel
        settings.replicaAddress = listeners.advertisedReplica
        settings.durability = configuration.settings.durability
        settings.allowForElections(of: configuration.settings.electionMilliseconds)
        do throws(IdentityError) {
            return try ControlPlaneCore(
                settings: settings, identity: context.directory.identity,
                newNodeID: NodeID(max(SystemRandom.number(), 1)),
                processSeed: context.processID, seed: SystemRandom.number(),
                cipher: GossipCipher(secrets: context.secrets), now: now)
        } catch {
            let path = context.directory.path
            switch error {
            case .corrupt: throw .corrupt(path: path, "\(error)")
            case .newerVersion: throw .newerFormat(path: path, "\(error)")
            case .otherCluster: throw .identity(path: path, "\(error)")
            }
        }
    }

    func makeSettings(_ nodeID: NodeID) -> LoopSettings {
        let configuration = context.configuration
        var settings = LoopSettings(
            nodeID: nodeID, configuration.settings, loopCount: context.loopCount)
        settings.loopIndex = index
        settings.startDoubt = context.dataDirectory?.startDoubt
        settings.raft.promiseLimitMilliseconds = configuration.promiseLimitMilliseconds
        settings.descriptorCount = context.descriptorCount
        settings.userPatienceMilliseconds = 2000
        settings.drawSecret = { SystemRandom.bytes($0) }
        settings.serverVersion = configuration.serverVersion
        settings.serverCommit = configuration.serverCommit
        settings.host = context.host
        settings.rdbLocation = configuration.rdbLocation
        settings.ignoredParameters = configuration.ignoredParameters
        settings.ignoresDisabledCommands = configuration.ignoresDisabledCommands
        settings.preparesScripts = true
        // Much address space is mapped and never used.
        settings.processByteLimit = min(
            AvailableMemory.current().byteCount, Heap.addressSpaceLimit / 2)
        settings.stopwatch = { SystemClock.monotonicNanoseconds() }
        return settings
    }

    private func makeCore(_ nodeID: NodeID, _ wal: WALDirectory, now: Moment)
        throws(StartError) -> LoopCore
    {
        let settings = makeSettings(nodeID)
        let path = context.directory.walPath(index)
        let disk = MeteredDisk(directory: wal, meter: context.recoveryMeter)
        let recovery: WriteAheadLog.Recovery
        do throws(WALError) {
            recovery = try WriteAheadLog.recover(
                from: disk, settings: settings.wal,
                mustHaveHead: context.directory.identity != nil, deferral: .ofShards,
                bootID: context.bootID,
                seed: SystemRandom.number(), now: now)
        } catch {
            switch error {
            case .newerFormat: throw .newerFormat(path: path, "\(error)")
            case .unreadable(let failure):
                throw .directoryUnusable(
                    path: context.directory.path,
                    SystemError(code: failure.code, operation: failure.operation))
            default: throw .corrupt(path: path, "\(error)")
            }
        }
        do throws(LoopStartFailure) {
            return try LoopCore(
                settings: settings, recovery: recovery, disk: disk,
                crashes: context.crashRecorder?.marks ?? [], bootID: context.bootID,
                seed: SystemRandom.number(), now: now)
        } catch {
            switch error {
            case .unreadableSnapshot(let group, let what):
                throw .corrupt(path: path, "the snapshot of group \(group) can't be read: \(what)")
            case .outOfMemory(let operation):
                throw .system(SystemError(code: ENOMEM, operation: operation))
            case .newerSnapshot(let group, let file):
                throw .newerFormat(path: path, "\(file), the snapshot of group \(group)")
            }
        }
    }

    private func refusing<Value>(_ body: () throws(SystemError) -> Value) throws(StartError)
        -> Value
    {
        do throws(SystemError) {
            return try body()
        } catch {
            throw .system(error)
        }
    }
}
