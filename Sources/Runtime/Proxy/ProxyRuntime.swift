package import EventLoop
import Glibc
import NodeProtocol
package import Primitives
package import Telemetry

/// A running proxy: one event loop without replicas or a data directory.
package final class ProxyRuntime: Sendable {
    /// Random for each start.
    package let id: NodeID
    private let state = RunState()
    private let mailbox: Mailbox<ShellMail>
    private let thread: WorkerThread

    /// Opens the listener and starts dialing the seeds. The configuration must have a proxy secret.
    package init(_ configuration: NodeConfiguration) throws(StartError) {
        SignalWatcher.ignoreBrokenPipes()
        Heap.keepFreedMemory()
        Heap.shareOneHeap()
        let context = LoopContext(
            configuration: configuration, dataDirectory: nil, state: state,
            secrets: configuration.proxySecrets.map(ClusterSecret.init), bootID: 0,
            processID: SystemRandom.number(), crashRecorder: nil,
            descriptorCount: try NodeRuntime.allowDescriptors(configuration, loopCount: 1),
            shortage: DescriptorShortage(log: configuration.log))
        let startup = Startup(loopCount: 1)
        let thread = try NodeRuntime.thread(0, nodeID: nil, context, startup)
        let ready: Startup.Ready
        do throws(StartError) {
            ready = try startup.awaitReport(loop: 0) {}
        } catch {
            thread.join()
            throw error
        }
        startup.decide([ready.mailbox])
        id = ready.nodeID
        mailbox = ready.mailbox
        self.thread = thread
    }

    /// Waits until the proxy has stopped. Call it once.
    package func run() -> ExitReason {
        thread.join()
        return state.exitReason ?? .requested
    }

    package func requestStop() {
        state.end(.requested)
        mailbox.post(.drain)
    }

    package func use(_ credentials: NodeCredentials) { mailbox.post(.credentials(credentials)) }

    /// Calls `reply` on the proxy's thread, unless that has ended.
    package func status(_ reply: @escaping @Sendable (ProxyStatus) -> Void) {
        mailbox.post(.proxyStatus(reply))
    }

    /// Calls `reply` on the proxy's thread, unless that has ended.
    package func metrics(_ reply: @escaping @Sendable (LoopReport) -> Void) {
        mailbox.post(.metrics(reply))
    }
}

extension LoopThread {
    func makeProxyShell(_ loop: Loop) throws(StartError) -> LoopShell {
        let id = NodeID(max(SystemRandom.number(), 1))
        var settings = makeSettings(id)
        settings.proxyListener =
            context.configuration.settings.plainListen
            ?? context.configuration.settings.unixSocketPath.map { Address(host: $0, port: 0) }
        settings.lossyChannels = LossyChannels(context.configuration.settings.proxyLossyPatterns)
        settings.preparesScripts = false
        let shell: LoopShell
        do {
            shell = LoopShell(
                context: context, index: 0, nodeID: id, loop: loop, wal: nil,
                core: try NullDisk.makeCore(
                    settings, now: SystemClock.now(), seed: SystemRandom.number()))
        } catch {
            throw .system(SystemError(code: EINVAL, operation: "start the event loop: \(error)"))
        }
        let proxy = ProxyShell(shell: shell)
        shell.proxy = proxy
        try proxy.listen()
        return shell
    }
}
