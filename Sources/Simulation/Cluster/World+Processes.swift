import ControlPlane
import Journal
import Node
import NodeProtocol
import Primitives
import Topology

extension World {
    // MARK: Starting

    func scheduleStart(_ node: Int, after delay: UInt64) {
        guard !nodes[node].isStarting, !nodes[node].isGone, nodes[node].process == nil else {
            return
        }
        nodes[node].isStarting = true
        schedule(.start(node: node), after: delay)
    }

    func startProcess(_ node: Int) {
        nodes[node].isStarting = false
        guard nodes[node].process == nil, !nodes[node].isGone else { return }
        nodes[node].life += 1
        let life = life(of: node)
        trace.record(.process, at: now, host: node, UInt64(life.life), 1, text: "start")
        do {
            try boot(node, life)
        } catch let failure as IdentityError {
            violate("node \(node + 1) can't use its identity file: \(failure)")
        } catch let failure as WALError {
            violate("node \(node + 1) can't recover its journal: \(failure)")
        } catch {
            violate("node \(node + 1) can't start: \(error)")
        }
    }

    private func boot(_ node: Int, _ life: NodeLife) throws {
        let moment = moment(node)
        let identityDisk = nodes[node].disks[nodes[node].identityDisk]
        var nodeSettings = controlPlaneSettings(node)
        if nodes[node].featureVersion >= FeatureVersion.livenessReports {
            nodeSettings.liveness = liveness(on: nodes[node].disks)
            let hasPeers = identity(on: nodes[node].disks)?.mayHavePeers == true
            nodeSettings.startDoubt = hasPeers ? .restart : nil
        }
        let controlPlane = ControlPlaneHost(
            try ControlPlaneCore(
                settings: nodeSettings,
                identity: identityDisk.read(SimulatedNode.identityFile),
                newNodeID: NodeID(random.next() | 1), processSeed: random.next(),
                seed: random.next(), cipher: SimulatedCipher(secret: 0x5EC1), now: moment))
        let nodeID = controlPlane.core.nodeID
        nodes[node].lastID = nodeID
        var loops: [LoopHost] = []
        for loop in 0..<plan.loopCount {
            let directory = WALDirectory(disk: nodes[node].disks[loop])
            var settings = loopSettings(node, nodeID, loop)
            settings.startDoubt = nodeSettings.startDoubt
            var recovery = try WriteAheadLog.recover(
                from: directory, settings: settings.wal, deferral: .ofShards,
                bootID: nodes[node].clock.bootID,
                seed: random.next(), now: moment)
            if recovery.report.cut != nil { marks[.tornTails] += 1 }
            if hidesTornWrite(of: node) { recovery.mayLackLastWrite = false }
            if recovery.mayLackLastWrite { nodes[node].hasDroppedWrite = true }
            marks[.amnesiacStarts] += recovery.groups.count(where: \.isAmnesiac)
            checkPromises(of: nodeID, recovery.groups)
            let found = recovery.groups
            let core = try LoopCore(
                settings: settings, recovery: recovery, disk: directory,
                bootID: nodes[node].clock.bootID, seed: random.next(), now: moment)
            let host = LoopHost(core)
            checkQuarantines(of: nodeID, on: node, found, host)
            loops.append(host)
        }
        let used = loops.flatMap { $0.core.inspect() }
        promises.started(nodeID) { group, replica in
            used.contains { $0.group == group && $0.replica == replica }
        }
        nodes[node].process = SimulatedProcess(
            nodeID: nodeID, loops: loops, controlPlane: controlPlane)
        metadataHistory.restart(node: node)
        for loop in loops.indices {
            withLoop(life, loop) { core, moment in core.start(now: moment) }
            schedule(
                .tick(life, loop: loop), after: random.time(in: 0...(.milliseconds(10))))
        }
        withControlPlane(life) { core, moment, effects in core.start(now: moment, into: &effects) }
        schedule(.controlPlaneTick(life), after: random.time(in: 0...(.milliseconds(50))))
    }

    func controlPlaneSettings(_ node: Int) -> ControlPlaneSettings {
        let address = nodes[node].address
        let client = nodes[node].clientAddress
        var settings = ControlPlaneSettings(
            cluster: ClusterSettings(
                name: "simulated", seeds: nodes[..<plan.seedNodeCount].map(\.address)),
            labels: plan.growth?.labels[node] ?? NodeLabels(),
            addresses: AdvertisedAddresses(
                peer: address, cluster: client, plain: Address(host: client.host, port: 6379),
                admin: Address(host: client.host, port: 7080)))
        settings.cluster.shardCount = plan.shardCount
        settings.cluster.replicationFactor = plan.replicationFactor
        settings.cluster.plainDatabaseZero = plan.plainDatabaseZero
        settings.loopCount = plan.loopCount
        settings.minuteMilliseconds = 2_000
        settings.cluster.growth = growthSettings
        settings.firstNodeCount = plan.growth?.firstNodeCount ?? 0
        settings.unreachableMilliseconds = 1_500
        // A drill's clients don't reconnect. Other seeds keep the default, and so reach more disconnections.
        if plan.isDrill, !plan.nodeTimings.isEmpty {
            settings.allowForElections(of: plan.nodeTimings[node].electionMilliseconds)
        }
        settings.featureVersion = nodes[node].featureVersion
        settings.fault = bug?.nodeFault
        return settings
    }

    /// In runs that are not about growth, a node without copies stays a spare.
    private var growthSettings: GrowthSettings {
        var settings = GrowthSettings()
        settings.joinMilliseconds = 3_600_000
        return plan.growth?.settings ?? settings
    }

    private func loopSettings(_ node: Int, _ nodeID: NodeID, _ loop: Int) -> LoopSettings {
        let wal = WALSettings(
            segmentByteCount: plan.segmentByteCount, durability: plan.nodeDurability,
            fault: bug?.walFault)
        var settings = LoopSettings(nodeID: nodeID, wal: wal)
        settings.loopIndex = loop
        settings.loopCount = plan.loopCount
        settings.durability = plan.nodeDurability
        settings.raft = plan.raft
        settings.growth = growthSettings
        settings.limits.entryCacheByteCount = plan.cacheByteCount
        settings.limits.memoryByteCount = plan.memory?.limitByteCounts[node] ?? 0
        settings.partByteCount = plan.partByteCount
        if let work = workers.drawInlineWork() { settings.inlineWork = work }
        settings.scriptAllowance = workers.scriptAllowance
        settings.applyBatchCommandCount = plan.applyBatchCommandCount
        // Rounds of one request, which the few simulated clients can fill.
        if plan.seed >= SimulationPlan.firstMixedSeed, plan.seed % 4 == 2 { settings.roundWork = 0 }
        // Slices of a few elements, and of another size on each node.
        if plan.hasSpreadKeys, plan.seed % 8 == 5 {
            settings.loanSliceWork = 400 + 700 * node...1 << 20
        }
        settings.limits.snapshotLogByteCount = plan.snapshotLogByteCount
        settings.snapshotChunkByteCount = plan.snapshotChunkByteCount
        settings.snapshotSliceByteCount = plan.snapshotSliceByteCount
        // A turn takes 20 ms at most.
        settings.turnWorkByteCount = min(
            settings.turnWorkByteCount, Int(.milliseconds(20) / plan.nanosecondsOfWork))
        settings.parkMilliseconds = plan.parkMilliseconds
        settings.standaloneParkMilliseconds = max(plan.parkMilliseconds, plan.unknownMilliseconds)
        settings.unknownMilliseconds = plan.unknownMilliseconds
        settings.stateCheckMilliseconds = plan.stateCheckMilliseconds
        settings.plainDatabaseZero = plan.plainDatabaseZero
        settings.featureVersion = nodes[node].featureVersion
        if !plan.nodeTimings.isEmpty { plan.nodeTimings[node].apply(to: &settings) }
        settings.tracksHistory = isJudged
        settings.takesFastPath = takesFastPath
        settings.compactsRuns = plan.compactsRuns
        settings.batchingLoad = plan.hasSpreadKeys ? (requestsPerTick: 0, clientCount: 1) : nil
        settings.batchesSingleReads = true
        settings.idleMilliseconds = plan.idleMilliseconds
        settings.applyPauseMilliseconds = plan.applyPauseMilliseconds
        settings.fault = bug?.nodeFault
        return settings
    }

    // MARK: Ending

    /// The process ends at once; what it has written stays in the page cache.
    func crash(_ node: Int) {
        guard endProcess(node, isSilent: false) else { return }
        marks[.crashes] += 1
        trace.record(.process, at: now, host: node, text: "crash")
        for disk in nodes[node].disks.indices { nodes[node].disks[disk].crashProcess(now: now) }
    }

    /// The machine loses power, and boots when it is next started. `known`: what it loses, else that is drawn.
    func cutPower(_ node: Int, losing known: UnsyncedLoss? = nil) {
        allowForgetting(node)
        _ = endProcess(node, isSilent: true)
        marks[.powerCuts] += 1
        let loss = known ?? UnsyncedLoss.draw(from: &random)
        trace.record(.process, at: now, host: node, text: "power cut, of unsynced writes \(loss)")
        let oldest = nodes[node].disks.compactMap(\.oldestUnsyncedTime).min()
        for disk in nodes[node].disks.indices {
            nodes[node].disks[disk].losePower(loss, now: now)
        }
        nodes[node].clock.reboot(
            at: now, offset: random.time(in: .seconds(2)...(.seconds(30))), bootID: random.next())
        if plan.durability == .periodic { forget(node, since: oldest ?? now) }
        noteClockLoss(node)
    }

    /// In periodic mode a disk may forget what the node promised; it then votes as an amnesiac.
    private func allowForgetting(_ node: Int) {
        guard plan.durability == .periodic, let id = nodes[node].lastID else { return }
        promises.allowForgetting(by: id)
    }

    /// Ends the process and its connections.
    ///
    /// - Returns: Whether there was one.
    private func endProcess(_ node: Int, isSilent: Bool) -> Bool {
        nodes[node].isPaused = false
        nodes[node].deferred.removeAll()
        if let stop = nodes[node].stoppedAt {
            nodes[node].clock.goOn(at: now, stoppedAt: stop)
            nodes[node].stoppedAt = nil
        }
        guard let process = nodes[node].process else { return false }
        for host in process.loops { marks.add(host.core.counters) }
        for id in streams.openStreams {
            if streams.host(id, .initiator) == node {
                close(id, from: .initiator, isSilent: isSilent)
            } else if streams.host(id, .acceptor) == node {
                close(id, from: .acceptor, isSilent: isSilent)
            }
        }
        nodes[node].process = nil
        nodes[node].busyUntil = 0
        nodes[node].life += 1
        return true
    }

    /// A core asked for its process to end.
    func stop(_ reason: StopReason, _ life: NodeLife) {
        trace.record(.process, at: now, host: life.node, text: "stop: \(reason)")
        switch reason {
        case .diskFailure:
            marks[.failedSyncs] += 1
            allowForgetting(life.node)
            // An only copy loses what it has acknowledged since its last sync.
            if plan.durability == .periodic, plan.seedNodeCount == 1 {
                forget(life.node, since: now - min(now, .seconds(2)))
            }
            crash(life.node)
            scheduleStart(
                life.node, after: random.time(in: .milliseconds(200)...(.seconds(3))))
        case .unusable where isRemoved(life.node):
            nodes[life.node].isGone = true
            crash(life.node)
        case .unusable(let text) where isStoppedByOldCopy(life.node, reason: text):
            giveUpCopy(life.node)
        case .clonedIdentity(let text), .unusable(let text):
            violate("node \(life.node + 1) stopped: \(text)")
        }
    }

    private func isRemoved(_ node: Int) -> Bool {
        nodes[node].lastID.map { metadata.removedNodes.contains($0) } ?? false
    }

    // MARK: What may be lost

    /// A machine that lost power in periodic mode may have lost what it wrote from `time` on. Once
    /// a majority has, acknowledged writes may be gone, and the checkers must allow for it.
    private func forget(_ node: Int, since time: UInt64) {
        nodes[node].forgotSince = min(time, nodes[node].forgotSince ?? time)
        let forgetful = nodes.filter { $0.forgotSince != nil }
        // Every group has three or more replicas: two that forget may be a majority of one.
        let majority = min(plan.replicationFactor, plan.seedNodeCount) / 2 + 1
        guard forgetful.count >= majority || plan.limitsAmnesia else { return }
        let start = forgetful.compactMap(\.forgotSince).min() ?? time
        allowedLosses.append(min(start, now)...now + .seconds(1))
        marks[.allowedLosses] += 1
        canonical.allowRewrite()
        commits.allowRewrite()
        stamps.allowRewrite()
        guard plan.nodeDurability == .periodic else { return }
        metadataHistory.allowRewrite()
        // The nodes tell again what they have.
        (metadata, isMetadataInDoubt) = (ClusterMetadata(), true)
    }

    /// Takes nodes that have caught up off the list of those that may have forgotten something.
    func noteRecoveries() {
        for node in nodes.indices
        where nodes[node].forgotSince != nil || nodes[node].hasDroppedWrite {
            if case .node(_, node)? = loss { continue }
            guard let process = nodes[node].process else { continue }
            let isWhole = process.loops.allSatisfy { host in
                !host.core.isOnProbation && host.core.inspect().allSatisfy { !$0.isAmnesiac }
            }
            if isWhole { (nodes[node].forgotSince, nodes[node].hasDroppedWrite) = (nil, false) }
        }
    }

    /// After a reboot the shard clock rests on the others' boot clocks; if there are none, on wall
    /// clocks, which may have been stepped.
    private func noteClockLoss(_ node: Int) {
        lastPowerCuts[node] = now
        if wallSteppedAt != nil { clockLosses.append(now) }
    }

    /// The election after a leader's power cut may read the wall clocks, so a step between the two counts as well.
    func noteClockLoss(beforeElectionOf group: GroupID) {
        guard let former = leaders[group], let cut = lastPowerCuts[former.node],
            let step = wallSteppedAt, step >= cut,
            leaderChanges.last(where: { $0.group == group })?.time ?? 0 <= cut
        else { return }
        clockLosses = (clockLosses + [step]).sorted()
    }
}
