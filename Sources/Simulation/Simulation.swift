import Topology
import Workloads

/// Runs a seed: a whole life of a cluster, from empty directories to the end of its troubles.
package enum Simulation {
    /// How long the bootstrap may take.
    static let bootstrapBound: UInt64 = .seconds(40)
    /// How long after the last fault every operation must succeed again, at most.
    static let healingBound: UInt64 = .seconds(8)
    /// How long replicas may take to reach their new nodes.
    static let movingBound: UInt64 = .seconds(40)
    /// How long replicas may differ once nothing is written any more.
    static let convergenceBound: UInt64 = .seconds(8)

    /// Runs one seed.
    ///
    /// - Parameters:
    ///   - seed: Everything random comes from it.
    ///   - bug: Planted in every node.
    ///   - isJudged: Whether the checkers look on. A second run needs none of them: it takes the same course
    ///     exactly when it has the same digest. Without compact frames its nodes take no fast path, which must make no difference.
    ///   - traceLineCount: How many of the last things that happened are reported if it fails.
    ///   - observer: Gets what happens, line by line, while it happens.
    /// - Returns: The result.
    package static func run(
        seed: UInt64, bug: PlantedBug? = nil, isJudged: Bool = true, traceLineCount: Int = 60,
        observer: ((String) -> Void)? = nil
    ) -> SeedReport {
        let plan = SimulationPlan(seed: seed, bug: bug)
        let world = World(
            plan: plan, bug: bug, isJudged: isJudged, traceCapacity: max(4_000, traceLineCount))
        // Compact frames change the timing. So does a lower threshold, with which the two paths hand different requests to workers.
        world.takesFastPath = isJudged || plan.compactsRuns || world.workers.variesThreshold
        if let observer { world.trace.observer = { observer($0.description) } }
        world.trace.record(.fault, at: 0, host: 0, text: "plan: \(plan)")
        var undecidedCount = 0
        live(in: world)
        if isJudged, world.violations.isEmpty, !plan.isAboutMessages, !plan.isDrill {
            undecidedCount = world.checkHistories()
        }
        for node in world.nodes {
            for host in node.process?.loops ?? [] { world.marks.add(host.core.counters) }
        }
        world.checkDifferences()
        world.marks[.votesKept] = world.promises.keptVoteCount
        world.marks[.acknowledgementsKept] = world.promises.keptAcknowledgementCount
        world.marks[.largeClusters] = plan.nodeCount == 7 ? 1 : 0
        world.marks[.equalStamps] = world.stamps.agreementCount
        world.marks[.jointElections] = world.majorities.jointElectionCount
        world.marks[.jointCommits] = world.majorities.jointCommitCount
        var report = SeedReport(seed: seed, plan: plan.description)
        report.counts =
            world.messages?.counts ?? world.drillClients?.counts ?? world.workload.counts
        report.counts += world.cache?.counts ?? OperationCounts()
        if let mixed = world.mixed {
            report.counts += mixed.counts
            report.mixedMarks = mixed.marks
        } else if plan.hasSpreadKeys {
            report.spreadMarks = world.allSpreadMarks
        } else if plan.isAboutSplits {
            report.splitMarks = world.splitMarks
        } else {
            report.evictionMarks = world.cache?.marks
            report.messageMarks = world.messages?.marks
            report.growthMarks = plan.growth == nil ? nil : world.growthMarks
        }
        report.marks = world.marks
        report.digest = world.trace.digest
        report.virtualSeconds = Int(world.now / .seconds(1))
        report.violations = world.violations
        report.undecidedCount = undecidedCount
        report.agreementCount = world.canonical.entryAgreementCount
        report.stateAgreementCount = world.canonical.stateAgreementCount
        if !world.violations.isEmpty {
            report.traceLines = world.trace.last(traceLineCount, where: \.isTelling)
        }
        return report
    }

    private static func live(in world: World) {
        bootstrap(world)
        guard let formedAt = world.formedAt, world.violations.isEmpty else { return }
        if let messages = world.messages { return world.live(with: messages) }
        if let clients = world.drillClients, world.plan.isAboutScripts {
            var drill = ScriptDrill(in: world, clients)
            return drill.run()
        }
        if let clients = world.drillClients, world.plan.isAboutSearch {
            return SearchDrill(in: world, clients).run()
        }
        if let clients = world.drillClients, world.plan.isDurabilityDrill {
            return DurabilityDrill(in: world, clients).run()
        }
        if let clients = world.drillClients {
            var drills = Drills(in: world, clients)
            return drills.run()
        }
        var begun = formedAt
        if let cache = world.cache, let memory = world.plan.memory {
            world.fill(cache, memory)
            begun = world.now
        }
        if let mixed = world.mixed {
            world.prepare(mixed)
            begun = world.now
        }
        world.beginWork()
        if let capture = world.capture { world.tell(capture) { capture.start() } }
        var end = begun + SimulationPlan.duration
        while true {
            world.run(until: end)
            guard world.violations.isEmpty else { return }
            let isLost = world.plan.lossOfMajority != nil
            if isLost || world.workload.counts.total >= SimulationPlan.operationCount { break }
            end += .seconds(2)
            if end > begun + 4 * SimulationPlan.duration {
                return world.violate(
                    "only \(world.workload.counts.total) operations came to an end")
            }
        }
        world.heal()
        if world.plan.lossOfMajority != nil {
            world.workload.pace = .quiet
            world.run(until: world.now + .seconds(4))
            return
        }
        world.run(until: world.now + healingBound)
        if let mixed = world.mixed { world.quiesce(mixed) }
        if world.plan.growth != nil { world.awaitBalance() }
        let limit = world.now + movingBound
        while world.isMoving, world.violations.isEmpty {
            guard world.now < limit else {
                return world.violate(
                    "long after the last fault, replicas are still on their way: "
                        + world.movesText)
            }
            world.run(until: world.now + .milliseconds(100))
        }
        if let cache = world.cache, let memory = world.plan.memory {
            world.lowerLimit(of: cache, memory)
        }
        guard
            world.wait(
                until: { !world.metadata.spreadRules.isChanging },
                "keys are still moving: \(world.metadata.spreadRules.text)")
        else { return }
        if let capture = world.capture { world.judge(capture) }
        if let mixed = world.mixed { world.judge(mixed) }
        finish(world)
    }

    static func bootstrap(_ world: World) {
        world.schedule(.supervise, after: .milliseconds(100))
        world.startAll()
        let bound = bootstrapBound + (world.plan.troublesBootstrap ? .seconds(20) : 0)
        while world.formedAt == nil, world.now < bound, world.violations.isEmpty {
            world.run(until: world.now + .milliseconds(100))
        }
        if world.formedAt == nil, world.violations.isEmpty {
            world.violate("the cluster was not formed within \(bound / .seconds(1)) seconds")
        }
    }

    /// From here on nothing goes wrong any more, and every operation must succeed.
    static func finish(_ world: World) {
        guard world.waitForIdle() else { return }
        world.repeatRevokedStreamSetup()
        world.deleteHalfMadeStreams()
        world.settledAt = world.now
        let before = world.workload.counts
        world.workload.resetLongestAction()
        world.workload.excusesBlocking = true
        world.withWorkload { workload, now, effects in
            workload.pace = .steady(meanPause: .milliseconds(100))
            workload.start(now: now, into: &effects)
        }
        world.run(until: world.now + .seconds(2))
        guard world.waitForIdle() else { return }
        world.marks[.lines] += world.checkLines() + (world.checkLockLine() ? 1 : 0)
        world.drainQueues()
        world.withWorkload { workload, now, effects in
            workload.readPartitions(
                workload.partitions.indices, patience: world.bounds.operation, now: now,
                into: &effects)
        }
        guard world.waitForIdle() else { return }
        let after = world.workload.counts
        // Leaderships may still be rebalanced.
        let refused = after.refused - after.redirected - (before.refused - before.redirected)
        if refused > 0 || after.unknown > before.unknown {
            return world.violate(
                "long after the last fault, \(refused) operations were "
                    + "refused and \(after.unknown - before.unknown) had an unknown outcome")
        }
        if after.done == before.done {
            return world.violate("no operation was done after the last fault")
        }
        // Keys still expire, so that there may always be an entry on its way.
        let limit = world.now + convergenceBound
        while let divergence = world.divergence() ?? world.unraisedFeatureVersion
            ?? world.spreadDivergence,
            world.violations.isEmpty
        {
            if world.now > limit { return world.violate(divergence) }
            world.run(until: world.now + .milliseconds(50))
        }
        world.checkWriteBesideSilentLinks()
    }
}

extension World {
    /// Starts the machines, some later than others; some crash half way while they found the
    /// cluster.
    func startAll() {
        for node in nodes.indices {
            let delay =
                random.chance(percent: 70)
                ? random.time(in: 0...(.milliseconds(300)))
                : random.time(in: 0...(.seconds(4)))
            scheduleStart(node, after: delay)
        }
        guard plan.troublesBootstrap else { return }
        for _ in 0..<random.number(in: 1...5) {
            let node = random.below(nodes.count)
            let time = random.time(in: .milliseconds(50)...(.seconds(3)))
            let isPowerCut = plan.durability == .sync && random.chance(percent: 50)
            let step: FaultStep
            switch random.below(3) {
            case 0: step = .split(for: random.time(in: .milliseconds(200)...(.seconds(2))))
            default: step = isPowerCut ? .powerCut(node: node) : .crash(node: node)
            }
            schedule(.step(step), after: time)
        }
    }

    /// The cluster is formed: the clients begin, and so does the trouble.
    func beginWork() {
        beginTrouble()
        withWorkload { workload, now, effects in
            workload.pace = .steady(meanPause: calmPause)
            workload.start(now: now, into: &effects)
        }
    }

    func beginTrouble() {
        for (number, fault) in plan.faults.enumerated() {
            schedule(.fault(number), after: fault.time)
        }
        scheduleUpgrades()
        scheduleGrowth()
        scheduleSplits()
        scheduleSpreading()
        if plan.periodicDatabase != nil {
            changeDurability()
        } else if family == nil {
            changeScriptWorkLimit()
        }
        for stop in plan.machineStops {
            schedule(.step(.stopMachine(for: stop.length)), after: stop.time)
        }
        schedule(.errand, after: .milliseconds(500))
        if let time = plan.lossOfMajority { schedule(.step(.loseMajority), after: time) }
    }

    /// Ends all trouble: paths are whole, machines run, and clocks and disks are as planned.
    func heal() {
        trace.record(.fault, at: now, host: 0, text: "heal")
        isHealed = true
        workload.areClientsPatient = true
        if areDisksStalled { rebootAll() }
        uncoverCorruption()
        var calmSpeed = plan.diskSpeed
        calmSpeed.stallPercent = 0
        paths.weather = plan.weather
        paths.restoreAll()
        removeFirewalls()
        workload.pace = .steady(meanPause: calmPause)
        for node in nodes.indices {
            for disk in nodes[node].disks.indices {
                nodes[node].disks[disk].speed = calmSpeed
                nodes[node].disks[disk].failsNextSync = false
            }
            mendDisks(of: node)
            resume(node)
            scheduleStart(node, after: .milliseconds(100))
        }
    }

    /// A majority of the machines loses its disks for good. Some come back empty, as new nodes.
    func loseMajority() {
        let lost = random.shuffle(Array(nodes.indices))[...(nodes.count / 2)]
        for node in lost {
            cutPower(node)
            for disk in nodes[node].disks.indices { nodes[node].disks[disk].wipe() }
            nodes[node].forgotSince = nil
            if random.chance(percent: 50) {
                scheduleStart(node, after: random.time(in: .seconds(1)...(.seconds(4))))
            } else {
                nodes[node].isGone = true
            }
        }
        trace.record(
            .fault, at: now, host: 0, text: "nodes \(lost.map { $0 + 1 }) lost their disks")
    }
}
