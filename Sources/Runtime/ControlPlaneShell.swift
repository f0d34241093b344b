import ControlPlane
import EventLoop
import Journal
import NodeProtocol
import Primitives
import Telemetry
import Topology

/// The control plane's shell, on loop 0. Confined to it.
final class ControlPlaneShell {
    private unowned let shell: LoopShell
    private var core: ControlPlaneCore
    private var effects: [ControlPlaneEffect] = []
    private var proxies: ProxyHost
    private let names: NameCache
    private var nameWatch: NameWatch
    /// `nil` once clients are admitted.
    private var reconciler: MetadataReconciler?
    private var copyWatch: CopyWatch?
    private var identityDisk: DiskThread<[UInt8], DiskOutcome>?
    private var livenessDisk: DiskThread<(offset: Int, bytes: [UInt8]), String?>?
    /// The last contents of the identity file that the core wants written.
    private var identity: [UInt8] = []
    /// Writes of it for which there was no room; a later one has all that they had.
    private var skippedWriteCount = 0

    init(shell: LoopShell, core: consuming ControlPlaneCore) {
        self.shell = shell
        self.core = core
        proxies = ProxyHost(shell.core.settings)
        names = NameCache(loop: shell.loop)
        nameWatch = NameWatch(shell.context.configuration)
    }

    func startDisk() throws(SystemError) {
        copyWatch = try CopyWatch(shell.context, loop: shell.loop, now: SystemClock.now().boot)
        let path = shell.context.directory.identityPath
        let shortage = shell.context.shortage
        identityDisk = try DiskThread(
            name: "identity", loop: shell.loop,
            perform: { bytes in
                do throws(SystemError) {
                    try shortage.waiting { () throws(SystemError) in
                        try FileSystem.exchange(path, with: bytes)
                    }
                    return .done
                } catch {
                    return error.isFull
                        ? .full(code: error.code, operation: error.operation)
                        : .failed(code: error.code, operation: error.operation)
                }
            },
            completed: { [unowned self] outcomes in
                for outcome in outcomes { identityWritten(outcome) }
            })
        let liveness = LivenessFile(directory: shell.context.directory.path)
        livenessDisk = try DiskThread(
            name: "liveness", loop: shell.loop,
            perform: { write in
                do throws(SystemError) {
                    try liveness.write(write.bytes, at: write.offset)
                    return nil
                } catch {
                    return error.reason
                }
            },
            completed: { [unowned self] failures in
                for failure in failures { livenessWritten(failure: failure) }
            })
    }

    func finish() {
        identityDisk?.finish()
        livenessDisk?.finish()
        copyWatch?.finish()
    }

    // MARK: Events

    /// Starts the core before anything else runs: what it wants written is on disk when this
    /// returns, so that no WAL is ever begun under an identity that could be lost.
    func start(now: Moment) throws(SystemError) {
        reconciler = try MetadataReconciler(
            shell.context.configuration, directory: shell.context.directory.path)
        if reconciler != nil { shell.listeners?.holdClients() }
        core.start(now: now, into: &effects)
        var later: [ControlPlaneEffect] = []
        while !effects.isEmpty {
            var taken: [ControlPlaneEffect] = []
            swap(&taken, &effects)
            for effect in taken {
                guard case .persistIdentity(let bytes) = effect else {
                    later.append(effect)
                    continue
                }
                try FileSystem.exchange(shell.context.directory.identityPath, with: bytes)
                core.identityPersisted(now: now, into: &effects)
            }
        }
        effects = later
    }

    func tick(now: Moment) {
        copyWatch?.tick(isOnProbation: core.isOnProbation, now: now.boot)
        core.isOnCopyProbation = copyWatch?.warning != nil
        if skippedWriteCount > 0, identityDisk?.outstandingCount == 0 {
            skippedWriteCount -= 1
            identityDisk?.submit(identity)
        }
        core.tick(now: now, into: &effects)
        reconcile(now: now)
        proxies.publish(from: core, now: now.boot, into: &effects)
        shell.listeners?.sentinel.tick()
        guard let socket = shell.listeners?.packets,
            nameWatch.tick(names, now: now.boot, where: socket.canReach)
        else { return }
        for problem in nameWatch.problems {
            shell.linkFailed(problem.subject, problem.reason, now: now.boot)
        }
    }

    private func reconcile(now: Moment) {
        switch reconciler?.next(in: core.metadata, as: shell.nodeID) {
        case .propose(let request):
            received(
                .changeMetadata(ticket: MetadataReconciler.ticket, request), from: .loop(0),
                now: now)
        case .admitClients:
            reconciler = nil
            shell.listeners?.admitClients()
        case .fail(let reason):
            shell.abandon(.stopped(.unusable("the Redis directives can't be applied: \(reason)")))
        case nil: break
        }
    }

    func received(_ message: CoreMessage, from sender: CoreID, now: Moment) {
        core.received(message, from: sender, now: now, into: &effects)
        proxies.publish(from: core, now: now.boot, into: &effects)
    }

    func proxyLinkLost(_ proxy: NodeID) { proxies.linkLost(to: proxy, controlPlane: &core) }

    func proxyTraffic(now: Instant) -> ProxyActivity { core.proxyTraffic.total(now: now) }

    func received(frame body: [UInt8], fromProxy route: ProxyRoute, now: Moment) {
        core.noteProxy(at: route.host, featureVersion: route.featureVersion, now: now.boot)
        // The proxy polls again.
        guard reconciler == nil else { return }
        proxies.receive(
            body, from: route.proxy, at: route.host, controlPlane: &core, now: now.boot,
            into: &effects)
    }

    func received(frame body: [UInt8], from node: NodeID, now: Moment) {
        core.frameReceived(from: node, body: body, now: now, into: &effects)
    }

    func received(packet: Span<UInt8>, from sender: SocketAddress) {
        let address = sender.address
        names.notePacket(from: address)
        core.datagramReceived(
            [UInt8](copying: packet), from: address, now: SystemClock.now(),
            into: &effects)
    }

    func linkUp(_ node: NodeID, featureVersion: UInt16, now: Moment) {
        core.linkUp(node, featureVersion: featureVersion, now: now, into: &effects)
    }

    func admit(_ peer: LinkIdentity, now: Moment) -> Admission {
        let admission = core.admit(
            peer.node, starts: peer.starts, featureVersion: peer.featureVersions.upperBound,
            now: now, into: &effects)
        if admission == .admitted, peer.passwordMark != 0 {
            let own = shell.secrets.map {
                $0.mark(ofPassword: shell.context.configuration.settings.passwordBytes)
            }
            core.compared(
                password: own.contains(peer.passwordMark), with: peer.node, into: &effects)
        }
        return admission
    }

    /// The shell has taken over their secrets.
    func use(_ credentials: NodeCredentials, hasOtherSecrets: Bool) {
        if hasOtherSecrets { core.cipher = GossipCipher(secrets: shell.secrets) }
        var shown = Credentials()
        shown.secretMarks = credentials.secrets.map { ClusterSecret($0).mark }
        shown.tlsMode = credentials.tls.mode
        shown.certificateEnd = credentials.context?.expiry
        shown.problem = credentials.problem
        shown.warnings = credentials.warnings
        shown.isUnlocked = shell.context.configuration.settings.unlocksDefaultUser
        core.credentials = shown
    }

    func linkEnded(from node: NodeID, _ start: ProcessStart) {
        core.linkEnded(from: node, start, now: SystemClock.now().boot)
    }

    func refused(by node: NodeID, now: Moment) {
        core.refused(by: node, now: now, into: &effects)
    }

    func abandoned(by node: NodeID, now: Moment) {
        core.abandoned(by: node, now: now, into: &effects)
    }

    func noteOldRelease(of node: NodeID, featureVersion: UInt16) {
        core.noteOldRelease(of: node, featureVersion: featureVersion)
    }

    func beginDraining(now: Moment) { core.beginDraining(now: now, into: &effects) }

    var isDrained: Bool { core.isDrained }

    func beginLeaving(now: Moment) { core.beginLeaving(now: now, into: &effects) }

    var isLeaving: Bool { core.isLeaving }

    /// A failed write is repeated at the next beat.
    private func livenessWritten(failure: String?) {
        let now = SystemClock.now()
        if let failure { shell.linkFailed("the liveness file", failure, now: now.boot) }
        core.livenessPersisted(isDurable: failure == nil, now: now, into: &effects)
    }

    private func identityWritten(_ outcome: DiskOutcome) {
        switch outcome {
        case .done:
            for _ in 0...skippedWriteCount {
                core.identityPersisted(now: SystemClock.now(), into: &effects)
            }
            skippedWriteCount = 0
        case .full(let code, let operation):
            skippedWriteCount += 1
            shell.linkFailed(
                "the identity file", SystemError(code: code, operation: operation).reason,
                now: SystemClock.now().boot)
        case .failed(let code, let operation):
            let reason = SystemError(code: code, operation: operation)
            shell.abandon(.stopped(.diskFailure("\(reason)")))
        }
    }

    func status(_ reply: @Sendable (ClusterStatus) -> Void, now: Moment) {
        var status = core.status(now: now)
        if status.isFormed, status.obstacle == nil { status.obstacle = reconciler?.obstacle }
        status.warnings += nameWatch.problems.map {
            ClusterWarning(.unresolvedHost, "\($0.subject): \($0.reason)")
        }
        if let warning = copyWatch?.warning { status.warnings.append(warning) }
        if let pause = shell.core.clusterPause(now: now) {
            let text =
                "CLIENT PAUSE holds all \(pause.holdsReads ? "requests" : "writes"): \(pause.milliseconds / 1000) s remain"
            status.warnings.append(ClusterWarning(.clientsPaused, text))
        }
        reply(status)
    }

    func history(_ reply: @Sendable (ActivityHistory, Instant) -> Void, now: Moment) {
        reply(core.history, now.boot)
    }

    func measured(_ directory: DirectoryMeasures) { core.directory = directory }

    var isCutOff: Bool { core.isCutOff }

    func failOver(after epoch: UInt64, now: Instant) {
        core.failOver(after: epoch, now: now, into: &effects)
    }

    func sentinelView(now: Instant) -> SentinelView { core.sentinelView(now: now) }

    var adminAccess: AdminAccess {
        if reconciler == nil, let users = shell.core.knownUsers {
            return AdminAccess(current: users)
        }
        let configuration = shell.context.configuration
        if reconciler != nil, configuration.declared?.users.isEmpty == false {
            return AdminAccess(loading: configuration.settings, of: shell.nodeID)
        }
        return AdminAccess(lastKnown: core.newestMetadata, shell.core.settings)
    }

    /// - Returns: Why the request is refused; `nil` when it was sent on.
    func request(_ request: AdminRequest) -> String? {
        core.request(request, now: SystemClock.now(), into: &effects)
    }

    // MARK: Effects

    /// Whether there was nothing to do.
    func carryOutEffects(now: Moment) -> Bool {
        guard !effects.isEmpty else { return true }
        var taken: [ControlPlaneEffect] = []
        swap(&taken, &effects)
        for effect in taken { carryOut(effect, now: now) }
        return false
    }

    /// A full disk must neither prevent a recovery nor keep an abandoned node running, so a failure is only logged.
    private func recordAbandonment(_ write: (AbandonmentFiles) throws(SystemError) -> Void) {
        do throws(SystemError) {
            try write(AbandonmentFiles(directory: shell.context.directory.path))
        } catch {
            shell.context.log(.error, "the forced recovery can't be recorded: \(error)")
        }
    }

    private func carryOut(_ effect: ControlPlaneEffect, now: Moment) {
        switch effect {
        case .datagram(let address, let bytes):
            guard let socket = shell.listeners?.packets else { return }
            names.find(address, now: now.boot, where: socket.canReach) {
                socket.send(bytes.span, to: $0)
            }
        case .frame(let node, let frame): shell.send(frame, to: node, .consensus)
        case .links(let peers, let starts):
            for mailbox in shell.mailboxes { mailbox.post(.links(peers, starts)) }
        case .disconnect(let node):
            for mailbox in shell.mailboxes { mailbox.post(.disconnect(node)) }
        case .persistIdentity(let bytes):
            identity = bytes
            identityDisk?.submit(bytes)
        case .persistLiveness(let offset, let bytes): livenessDisk?.submit((offset, bytes))
        case .persistAbandonedPeers(let peers):
            recordAbandonment { files throws(SystemError) in try files.record(peers: peers) }
        case .persistAbandonment(let reason):
            recordAbandonment { files throws(SystemError) in try files.record(reason: reason) }
        case .post(let message, .loop(ProxyHost.loopNumber)): proxies.relay(message, into: &effects)
        case .post(.parametersChanged(MetadataReconciler.ticket, _, _), .loop(0)):
            reconciler?.committed()
            reconcile(now: now)
        case .post(.parametersRefused(MetadataReconciler.ticket, let error), .loop(0)):
            reconciler?.refused(error)
        case .post(let message, .loop(let number)):
            if case .usersAreCurrent = message { reconciler?.metadataCaughtUp() }
            if number == shell.index {
                shell.deliver(message, from: .controlPlane, now: now)
            } else if shell.mailboxes.indices.contains(number) {
                shell.mailboxes[number].post(.core(message, from: .controlPlane, to: .loop(number)))
            }
        case .post(let message, .controlPlane):
            core.received(message, from: .controlPlane, now: now, into: &effects)
        case .log(let level, let text): shell.context.log(level, text)
        case .stop(let reason): shell.abandon(.stopped(reason))
        case .end(let text): shell.end(asRemoved: text, now: now)
        }
    }
}
