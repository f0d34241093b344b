import NodeProtocol
import Primitives
import PubSub
import Replication
import Sessions
import ShardState
import Telemetry
import Topology

/// What `INFO` shows of the process as a whole.
struct ProcessFigures {
    let startedAt: Instant
    var usage: ProcessUsage?
    /// The most memory that this loop has seen the node use.
    var peakByteCount = 0
    /// On a proxy: what `INFO memory` last showed, and shows again if no node answers.
    var fullestNode: NodeMemory?
}

/// Builds an event loop's reports for `INFO`, metrics and the control plane.
struct LoopReporter {
    private let addressOnly = AddressOnly()
    private(set) var process: ProcessFigures
    private(set) var resetCount: UInt64 = 0
    /// The counters at the last `CONFIG RESETSTAT`.
    private var baseline = LoopStatistics()
    private var errorBaseline = 0
    private var rates = ServiceRates()
    private var refusals = RecentRefusals()
    /// The commits that the control plane knows of.
    private var reportedLatency = LatencyHistogram()
    /// This thread's recent CPU usage; `nil` where the shell doesn't measure it.
    var processorPercent: Int?
    var moveWatch = MoveWatch()
    /// Since the last ``LoopActivity``, by the raw value of a ``DatabaseID``.
    private var roundTrips = InlineArray<17, Int>(repeating: 0)

    init(now: Instant) { process = ProcessFigures(startedAt: now) }

    mutating func note(_ usage: ProcessUsage) { process.usage = usage }

    /// A client that has selected the database has sent input.
    mutating func noteRoundTrip(to database: DatabaseID) {
        roundTrips[Int(database.rawValue)] &+= 1
    }

    mutating func note(usedByteCount: Int) {
        process.peakByteCount = max(process.peakByteCount, usedByteCount)
    }

    /// Records the memory figures in the sum of all event loops' reports.
    mutating func note(total: LoopReport) {
        note(usedByteCount: max(total.peakByteCount, total.memoryByteCount))
        if let fullest = total.fullestNode { process.fullestNode = fullest }
    }

    /// Sets the counts of `INFO` to 0.
    mutating func resetStatistics(_ services: inout LoopServices) {
        baseline = services.counters
        resetCount += 1
        errorBaseline = services.connections.writer.errorCount
        services.connections.writer.resetErrorCounts()
        services.executor.calls.reset()
    }

    /// The counters of a report, which need no pass over clients or replicas.
    func countersReport(withCalls: Bool, _ services: borrowing LoopServices) -> LoopReport {
        var report = LoopReport()
        report.statistics = services.counters.since(baseline)
        report.statistics.keyspaceHits += services.executor.calls.scriptLookups.hits
        report.statistics.keyspaceMisses += services.executor.calls.scriptLookups.misses
        report.errorCount =
            services.connections.writer.errorCount - errorBaseline
        for (code, count) in services.connections.writer.errorCounts { report.errors[code] = count }
        if withCalls { report.calls = services.executor.calls }
        return report
    }

    /// This loop's part of what `INFO` says.
    func report(
        withCalls: Bool, _ replicas: borrowing Replicas, _ subscribers: borrowing Subscribers,
        _ services: borrowing LoopServices
    ) -> LoopReport {
        var report = countersReport(withCalls: withCalls, services)
        report.commandsPerSecond = rates.commandsPerSecond
        report.inputBytesPerSecond = rates.inputBytesPerSecond
        report.outputBytesPerSecond = rates.outputBytesPerSecond
        report.clientLimit = services.clientLimit
        report.denialCounts = services.executor.denialCounts
        report.peakByteCount = process.peakByteCount
        report.usage = process.usage
        report.spreadCosts = services.executor.spreadMeter.totals
        report.spreadCosts.stall = moveWatch.stall
        report.systemByteCount = services.settings.host?.memoryByteCount ?? 0
        report.startupByteCount = services.settings.host?.startupByteCount ?? 0
        for index in services.connections.indices where services.connections[index].isOpen {
            if let reason = services.connections[index].waitReason, reason != .readIndex,
                reason != .confirmation
            {
                report.queues.waitingClientCount += 1
            }
            if services.connections[index].hasSocket { addClient(index, to: &report, services) }
        }
        report.clientByteCount -= services.connections.budget.duplicateByteCount
        replicas.add(to: &report)
        report.listeners = ListenerCounts(subscribers)
        if !services.cluster.metadata.isFormed { report.isLoading = true }
        return report
    }

    /// Updates the rates, and once a second tells the control plane what this event loop has done.
    mutating func tick(now: Instant, _ replicas: borrowing Replicas, _ services: inout LoopServices)
    {
        LoadSampling.tick(now: now, &services)
        guard rates.measure(services.counters, now: now) else { return }
        var activity = LoopActivity()
        activity.requestRate = rates.commandsPerSecond
        activity.failureRate = rates.failuresPerSecond
        activity.hitRate = rates.hitsPerSecond
        activity.missRate = rates.missesPerSecond
        activity.evictionRate = rates.evictionsPerSecond
        for number in activity.roundTrips.indices {
            activity.roundTrips[number] = exchange(
                &roundTrips[Int(DatabaseID.whole(number).rawValue)], with: 0)
        }
        activity.commitLatency = replicas.commitLatency.since(reportedLatency)
        reportedLatency = replicas.commitLatency
        let limit = NodeActivity.slowCommandLimit
        for entry in services.executor.slowLog.takeNews()
        where activity.slowCommands.count < limit
            || entry.microseconds > activity.slowCommands.last?.microseconds ?? 0
        {
            activity.slowCommands.append(SlowCommand(entry))
            activity.slowCommands.keepSlowest(limit)
        }
        activity.busyKeys = replicas.busyKeySearch.found
        activity.backlog = replicas.reportedBacklog
        activity.loadSources = services.loadProfiler.sources
        activity.refusesClients = refusals.observe(services.statistics.refusedConnections, now: now)
        if let processorPercent, let machine = replicas.ledMachine(of: .whole(0)),
            machine.keyCount(of: .whole(0)) > 0
        {
            activity.databaseLoad = DatabaseLoad(
                byteCount: machine.memoryByteCount(of: .whole(0)),
                processorPercent: processorPercent)
        }
        if services.cluster.hasHadRules {
            let rules = services.cluster.spreadRules
            services.executor.spreadMeter.tick(rules: rules.prefixes + rules.nextPrefixes, now: now)
            activity.spreadCosts = services.executor.spreadMeter.recent
            activity.spreadCosts.stall = moveWatch.stall
        }
        if services.settings.proxyListener != nil {
            let clientCount = services.connections.indices.count {
                services.connections[$0].isOpen && services.connections[$0].hasSocket
            }
            activity.proxy = ProxyActivity(services.counters, rates, clientCount: clientCount)
            activity.proxy?.spreadCosts = services.executor.spreadMeter.recent
        }
        services.outbox.post(.activity(activity), to: .controlPlane)
    }

    private func addClient(
        _ index: SessionIndex, to report: inout LoopReport, _ services: borrowing LoopServices
    ) {
        let input = services.connections[index].input.count
        let unsent = services.connections[index].unsentByteCount
        report.clientCount += 1
        if services.connections[index].client?.speaksTLS == true { report.tlsClientCount += 1 }
        if services.isBlocked(index) { report.blockedClientCount += 1 }
        report.clientByteCount +=
            input + services.connections[index].output.count
            + services.connections[index].replies.chunks.byteCount
        report.largestInputByteCount = max(report.largestInputByteCount, input)
        report.largestOutputByteCount = max(report.largestOutputByteCount, unsent)
        report.queues.outputByteCount +=
            unsent + services.connections[index].replies.readyByteCount
    }
}
