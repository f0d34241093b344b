package import Gossip
package import NodeProtocol
package import Primitives
package import Telemetry
package import Topology

/// The part of a node that exists once, whatever the number of loops: it finds or bootstraps the cluster,
/// gossips, follows the metadata, and, while this node leads group 0, registers nodes, creates the shards
/// and spreads their copies and leaders.
///
/// A pure core: events come with the time in them and append effects. It runs on loop 0's thread, and
/// talks with the loops by ``CoreMessage``.
package struct ControlPlaneCore: ~Copyable {
    let settings: ControlPlaneSettings
    var bootstrap: Bootstrap
    var gossip: GossipCore
    /// Replaced when the cluster's secrets change.
    package var cipher: any PacketCipher
    /// For the cluster's hash secret.
    var generator: SeededGenerator

    /// As loop 0 posted it last; it may lag behind other nodes'.
    package internal(set) var metadata = ClusterMetadata()
    /// What this node's log held when it started: all that is known while no leader says what is committed.
    private(set) var formerMetadata = ClusterMetadata()
    var recovery: ForcedRecovery
    var abandonment: Abandonment
    var outdatedProxies = OutdatedProxies()
    var groups: GroupReports
    var repeatedReports = RepeatedReports()
    var progress: ProgressTracker
    /// The registrations that this node was asked for while it leads group 0.
    var registrations = SortedMap<NodeID, RegistrationRequest>()
    /// When this node, if it leads group 0, last made each kind of proposal.
    var proposals = MetadataProposals()
    var roster = BootstrapRoster()
    /// As the loops know it.
    var standing = Standing.serves
    var hasWarnedOfBootstrap = false
    /// What was wrong with other nodes at the seeds when the node last looked.
    var seedWarnings: [String] = []
    var balance = BalanceWatch()
    var growth: GrowthWatch
    /// Set while this node leaves because its process is to end.
    var ownDeparture: OwnDeparture?
    var slowNodes = SlowNodes()
    var distanceWatch = DistanceWatch()
    var slowLead = SlowLead()
    var masterWatch: MasterWatch
    var isolationWatch: IsolationWatch
    var telemetry: NodeTelemetry
    var laggingNodes = LaggingNodes()
    package internal(set) var history = ActivityHistory()
    package internal(set) var proxyTraffic = ProxyTraffic()
    /// This node's data directory, once the shell has measured it.
    package var directory: DirectoryMeasures?
    /// Set by the shell while it warns that the data directory is a copy which has not caught up.
    package var isOnCopyProbation = false
    var rollbackGuard: RollbackGuard?
    var majorityClock: MajorityClock
    /// The event loops that are still on probation.
    var probationLoopCount: Int
    var nextComparisonAt: Instant
    /// When the shards whose elections this node defers are worked out again.
    var nextDeferralAt = Instant.zero
    /// When a tick next does the duties of the metadata leader, which events do too.
    private var nextLeadAt = Instant.zero
    var peers: PeerTable
    var admission = LinkAdmission()
    var nextMinuteAt: Instant
    private let process: UInt64
    let startedAt: Instant
    var nextReportAt: Instant
    var nextRegistrationAt: Instant
    var drain: Drain?
    var quarantines: QuarantineTracker
    var changes: MetadataChangeQueue
    var areUsersCurrent = false
    /// What this node proves itself with, once the shell has said it.
    package var credentials: Credentials?

    /// Datagrams that did not open: of another secret, or corrupt.
    package private(set) var rejectedDatagramCount = 0
    /// Datagrams and frames whose contents make no sense.
    private var unreadableCount = 0
    package var malformedCount: Int { unreadableCount + gossip.malformedCount }

    /// - Parameters:
    ///   - settings: From the configuration.
    ///   - identity: The contents of the identity file; `nil` for an empty directory.
    ///   - newNodeID: The node's id if the directory is empty; drawn at random.
    ///   - processSeed: Drawn at random at each start.
    ///   - seed: For everything random here; another one at each start.
    ///   - cipher: Encrypts datagrams with the cluster's secret.
    ///   - now: The time.
    /// - Throws: Why the directory can't be used with this configuration.
    package init(
        settings: ControlPlaneSettings, identity: [UInt8]?, newNodeID: NodeID, processSeed: UInt64,
        seed: UInt64, cipher: any PacketCipher, now: Moment
    ) throws(IdentityError) {
        let known =
            if let identity {
                try NodeIdentity(decoding: identity, clusterName: settings.cluster.name)
            } else {
                NodeIdentity(node: newNodeID, clusterName: settings.cluster.name)
            }
        self.settings = settings
        self.cipher = cipher
        generator = SeededGenerator(seed: seed)
        var bootstrapSettings = BootstrapSettings(
            cluster: settings.cluster, addresses: settings.addresses)
        bootstrapSettings.bootstrapsAlone = settings.bootstrapsAlone
        bootstrapSettings.mayHaveLostData = settings.mayHaveLostData
        if let directory = settings.dataDirectory { bootstrapSettings.dataDirectory = directory }
        bootstrap = Bootstrap(
            identity: known, settings: bootstrapSettings,
            seed: generator.next(), now: now.boot)
        gossip = GossipCore(
            self: known.node, addresses: settings.addresses,
            clusterID: bootstrap.membership?.clusterID,
            startIncarnation: UInt64(max(0, now.wallMilliseconds)), seeds: settings.cluster.seeds,
            settings: settings.gossip, seed: generator.next(), processSeed: processSeed,
            now: now.boot)
        rollbackGuard = settings.liveness.map {
            RollbackGuard(record: $0, isInDoubt: settings.startDoubt != nil)
        }
        majorityClock = MajorityClock(now: now)
        probationLoopCount = settings.startDoubt == nil ? 0 : settings.loopCount
        process = processSeed
        startedAt = now.boot
        nextReportAt = now.boot
        nextMinuteAt = now.boot.advanced(milliseconds: settings.minuteMilliseconds)
        nextComparisonAt = now.boot
        growth = GrowthWatch(now: now.boot)
        masterWatch = MasterWatch(downAfterMilliseconds: settings.masterDownMilliseconds)
        isolationWatch = IsolationWatch(
            node: known.node, limitMilliseconds: settings.cutOffMilliseconds)
        nextRegistrationAt = now.boot
        let (node, stale) = (known.node, settings.staleReportMilliseconds)
        peers = PeerTable(node: node)
        groups = GroupReports(node: node, staleMilliseconds: stale)
        progress = ProgressTracker(behindMilliseconds: settings.behindMilliseconds)
        telemetry = NodeTelemetry(
            node: node, loopCount: settings.loopCount, staleMilliseconds: stale)
        changes = MetadataChangeQueue(node: node, process: processSeed, settings: settings)
        recovery = ForcedRecovery(
            node: node, timeoutMilliseconds: settings.registrationMilliseconds)
        abandonment = Abandonment(node: node, peers: settings.abandonedPeers)
        quarantines = QuarantineTracker(
            node: node, loopCount: settings.loopCount,
            periodMilliseconds: settings.quarantineMilliseconds, now: now.boot)
    }

    mutating func noteUnreadable() { unreadableCount += 1 }

    package var nodeID: NodeID { bootstrap.node }
    /// `nil` until the node's membership of a cluster is durable.
    package var clusterID: ClusterID? { bootstrap.membership?.clusterID }

    // MARK: Events

    package mutating func start(now: Moment, into effects: inout [ControlPlaneEffect]) {
        var steps: [BootstrapEffect] = []
        if !settings.loopPorts.isEmpty {
            post(toEachLoop: .loopPorts(settings.loopPorts, of: nodeID), into: &effects)
        }
        bootstrap.start(process: process, now: now.boot, into: &steps)
        carryOut(steps, now: now, into: &effects)
        updateLinks(into: &effects)
    }

    /// Called every 10 to 50 ms.
    package mutating func tick(now: Moment, into effects: inout [ControlPlaneEffect]) {
        var steps: [BootstrapEffect] = []
        bootstrap.tick(now: now.boot, into: &steps)
        carryOut(steps, now: now, into: &effects)
        watchStanding(now: now.boot, into: &effects)
        warnOfBootstrap(into: &effects)
        var news: [GossipEffect] = []
        gossip.tick(now: now.boot, into: &news)
        carryOut(news, into: &effects)
        surveyPeers(now: now.boot, into: &effects)
        sendReports(now: now.boot, into: &effects)
        watchDelays(now: now.boot, into: &effects)
        watchGrowth(now: now.boot, into: &effects)
        registerSelf(now: now.boot, into: &effects)
        reportQuarantines(now: now.boot, into: &effects)
        if now.boot >= nextLeadAt || !metadata.isFormed {
            nextLeadAt = now.boot.advanced(milliseconds: settings.retryMilliseconds / 2)
            leadMetadata(now: now.boot, into: &effects)
        }
        continueParameterChanges(now: now.boot, into: &effects)
        announceCurrentUsers(into: &effects)
        continueDraining(now: now.boot, into: &effects)
        continueLeaving(now: now.boot, into: &effects)
        watchIsolation(now: now.boot, into: &effects)
        watchMaster(now: now.boot, into: &effects)
        stopIfAbandoned(now: now.boot, into: &effects)
        countMinutes(now: now, into: &effects)
        watchClocks(now: now, into: &effects)
        watchLiveness(now: now, into: &effects)
        settleConflict(now: now.boot, into: &effects)
    }

    /// The oldest ``ControlPlaneEffect/persistIdentity(_:)`` is durable.
    package mutating func identityPersisted(now: Moment, into effects: inout [ControlPlaneEffect]) {
        var steps: [BootstrapEffect] = []
        bootstrap.persisted(now: now.boot, into: &steps)
        carryOut(steps, now: now, into: &effects)
        // Most writes only record a peer's progress, and there is one for each peer every minute.
        if !steps.isEmpty || peers.shownStarts != bootstrap.identity.starts {
            updateLinks(into: &effects)
        }
    }

    /// A datagram as it came from the network.
    package mutating func datagramReceived(
        _ bytes: [UInt8], from source: Address, now: Moment,
        into effects: inout [ControlPlaneEffect]
    ) {
        guard let kind = bytes.first.flatMap(DatagramKind.init(rawValue:)) else {
            unreadableCount += 1
            return
        }
        guard let plain = cipher.open(Array(bytes.dropFirst()), context: [kind.rawValue]) else {
            rejectedDatagramCount += 1
            noteOtherSecret(kind, at: source, now: now.boot, into: &effects)
            return
        }
        admission.forgetStranger(at: source)
        switch kind {
        case .gossip:
            var news: [GossipEffect] = []
            gossip.receive(datagram: plain, from: source, now: now.boot, into: &news)
            carryOut(news, into: &effects)
            guard peers.isSurveyRequested else { return }
        case .bootstrap:
            do throws(DecodingFailure) {
                let message = try BootstrapMessage(decoding: plain)
                var steps: [BootstrapEffect] = []
                bootstrap.receive(
                    message, from: source, metadata: metadata, now: now.boot, into: &steps)
                carryOut(steps, now: now, into: &effects)
                watchStanding(now: now.boot, into: &effects)
            } catch {
                unreadableCount += 1
            }
        case .consensus:
            return receive(raftDatagram: plain, now: now.boot, into: &effects)
        }
        updateLinks(into: &effects)
    }

    /// The body of a ``FrameType/controlPlane`` frame.
    package mutating func frameReceived(
        from node: NodeID, body: [UInt8], now: Moment, into effects: inout [ControlPlaneEffect]
    ) {
        let message: ControlPlaneMessage
        do throws(DecodingFailure) {
            message = try ControlPlaneMessage(decoding: body)
        } catch {
            unreadableCount += 1
            return
        }
        isolationWatch.heard(from: node, now: now.boot)
        masterWatch.noteAlive(node)
        rollbackGuard?.notePeerHeard()
        switch message {
        case .gossip(let packet):
            var news: [GossipEffect] = []
            gossip.receive(stream: packet, from: node, now: now.boot, into: &news)
            carryOut(news, into: &effects)
            updateLinks(into: &effects)
        case .register(let requester, let addresses):
            noteRegistration(requester, addresses, now: now.boot)
            leadMetadata(now: now.boot, into: &effects)
        case .transferLeadership(let group, let successor):
            moveLeader(of: group, to: successor, into: &effects)
        case .reports(let reports):
            repeatedReports.note(reports, body: body, from: node)
            receiveReports(reports, from: node, now: now.boot, into: &effects)
        case .sameReports(let checksum):
            guard let reports = repeatedReports.reports(withChecksum: checksum, from: node) else {
                return peers.send(.reportsWanted, to: node, into: &effects)
            }
            receiveReports(reports, from: node, now: now.boot, into: &effects)
        case .reportsWanted: peers.send(.reports(groups.led), to: node, into: &effects)
        case .quarantined(let replicas):
            take(replicas, from: node, now: now.boot, into: &effects)
        case .currentReplica(let group, let replica, let configuration):
            learnReplica(group, replica, configuration, from: node, into: &effects)
        case .propose(let command):
            if groups.ledMetadata != nil { propose(command, into: &effects) }
        case .labels(let labels):
            guard !metadata.isFormed else { return }
            roster.note(labels, of: node)
            leadMetadata(now: now.boot, into: &effects)
        case .durability(let durability): peers.record(durability: durability, of: node)
        case .distances(let roundTrips): distanceWatch.learn(roundTrips, from: node)
        case .removed: stopAsRemoved(into: &effects)
        case .masterHeartbeat: masterWatch.heard(from: node)
        case .running(let start): learnRunning(start, of: node, now: now, into: &effects)
        case .liveness(let report):
            majorityClock.note(wallMilliseconds: report.wallMilliseconds, of: node, now: now)
            receive(report, from: node, now: now.boot, into: &effects)
        case .question(let number): peers.send(.answer(number), to: node, into: &effects)
        case .answer(let number): slowNodes.answered(number, by: node, now: now.boot)
        case .condition(
            let delays, let isSlow, let memory, let isLagging, let progress, let refused, let isCopy
        ):
            laggingNodes.note(node, isCopy: isCopy, now: now.boot)
            admission.noteRefusals(of: refused, by: node, now: now.boot)
            laggingNodes.note(node, isLagging: isLagging, progress: progress, now: now.boot)
            slowNodes.learn(delays, isSlow: isSlow, from: node, now: now.boot)
            telemetry.record(memory: memory, of: node, now: now.boot)
        case .activity(let activity): note(activity, of: node, now: now.boot)
        case .loopPorts(let ports): learn(loopPorts: ports, of: node, now: now.boot, into: &effects)
        case .hasChange(let mark):
            changes.acknowledge(mark, by: node)
            continueParameterChanges(now: now.boot, into: &effects)
        case .goOn(let lost): goOn(without: lost, now: now.boot, into: &effects)
        case .logEnds(let ends):
            recovery.record(ends, of: node, now: now.boot)
            continueRecovery(now: now.boot, into: &effects)
        }
    }

    package mutating func received(
        _ message: CoreMessage, from core: CoreID, now: Moment,
        into effects: inout [ControlPlaneEffect]
    ) {
        switch message {
        case .metadata(let state):
            guard state.replaces(metadata, on: nodeID) else { return }
            let former = metadata
            metadata = state
            acknowledgeChanges(since: former, into: &effects)
            logPeriodicDatabases(since: former, into: &effects)
            (proposals.replicasRestUntil, proposals.leadersRestUntil) = (.zero, .zero)
            repeatedReports.forget(state.removedNodes)
            rollbackGuard?.forget(state.removedNodes)
            peers.requestSurvey()
            followMaster(into: &effects)
            if state.nodes[nodeID] != nil {
                growth.leavesInOrder = state.departures[nodeID]?.isOrderly == true
            }
            if !former.isCreated, let warning = databaseZeroWarning {
                effects.append(.log(.warning, warning))
            }
            watchStanding(now: now.boot, into: &effects)
            gossip.setTopologyEpoch(state.epoch)
            if state.removedNodes.contains(nodeID) { stopAsRemoved(into: &effects) }
            updateLinks(into: &effects)
            registerSelf(now: now.boot, into: &effects)
            continueParameterChanges(now: now.boot, into: &effects)
        case .contradiction(let node, let text): contradicted(by: node, text, into: &effects)
        case .raftDatagram(let node, let body):
            return send(raftMessages: body, to: node, into: &effects)
        case .probationEnded: noteProbationEnded(now: now, into: &effects)
        case .formerPeers(let addresses): gossip.add(seeds: addresses, now: now.boot)
        case .formerMetadata(let state): formerMetadata = state
        case .condition(let diskMilliseconds, let memory):
            guard case .loop(let loop) = core else { return }
            telemetry.record(diskMilliseconds: diskMilliseconds, memory: memory, loop: loop)
            return
        case .activity(let activity):
            guard case .loop(let loop) = core else { return }
            take(activity, loop: loop, now: now.boot, into: &effects)
            return
        case .changeMetadata(let ticket, let request):
            change(request, ticket: ticket, for: core, now: now.boot, into: &effects)
        case .groupStatus(let reports):
            guard case .loop(let loop) = core else { return }
            take(reports, loop: loop, now: now.boot, into: &effects)
            if isCutOff { watchIsolation(now: now.boot, into: &effects) }
            announceCurrentUsers(into: &effects)
        case .quarantines(let replicas):
            guard case .loop(let loop) = core else { return }
            quarantines.update(replicas, loop: loop, now: now.boot)
            groups.drop(quarantined: replicas)
        case .replicaDropped(let group, let replica):
            guard groups.drop(replica, of: group) else { return }
            progress.forget(group)
        case .hostMetadata, .currentReplica, .dropReplica, .proposeMetadata,
            .changeMetadataMembers,
            .transferLeadership, .goOn,
            .leaderHints, .absentNodes, .proximity, .loopPorts, .cluster, .standing,
            .continueApplying,
            .continueInBackground,
            .parametersChanged, .parametersRefused, .isolation, .vouched, .usersAreCurrent,
            .clockError:
            preconditionFailure("a loop posted \(message) to the home")
        }
        leadMetadata(now: now.boot, into: &effects)
    }

    /// A link to `node` is up: it is told at once what this node leads. `featureVersion` is the highest that both know.
    package mutating func linkUp(
        _ node: NodeID, featureVersion: UInt16, now: Moment,
        into effects: inout [ControlPlaneEffect]
    ) {
        peers.record(featureVersion: featureVersion, of: node)
        admission.noteAccepted()
        peers.requestSurvey()
        distanceWatch.reportSoon()
        greetWitness(node, now: now.boot, into: &effects)
        // It may have started again, with other settings.
        learn(loopPorts: [], of: node, now: now.boot, into: &effects)
        tellLoopPorts(to: node, into: &effects)
        if featureVersion >= FeatureVersion.reportedDurability {
            peers.send(.durability(settings.durability), to: node, into: &effects)
        }
        let reports = groups.led
        if !reports.isEmpty { peers.send(.reports(reports), to: node, into: &effects) }
        if node == metadataLeader { registerSelf(now: now.boot, into: &effects) }
    }

    // MARK: Sending

    mutating func send(
        _ kind: DatagramKind, _ plain: [UInt8], to address: Address,
        into effects: inout [ControlPlaneEffect]
    ) {
        let encrypted = cipher.encrypt(plain, context: [kind.rawValue])
        effects.append(.datagram(to: address, [kind.rawValue] + encrypted))
    }

    func post(toEachLoop message: CoreMessage, into effects: inout [ControlPlaneEffect]) {
        for loop in 0..<settings.loopCount { effects.append(.post(message, to: .loop(loop))) }
    }
}
