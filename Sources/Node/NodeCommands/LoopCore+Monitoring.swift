import Commands
import NodeProtocol
package import Primitives
import RESP
import ScatterGather
import Sessions
import ShardState
package import Telemetry

/// `SLOWLOG`, `LATENCY`, `MEMORY` and `LOLWUT`: what was measured on this node, or on all nodes.
extension LoopCore {
    mutating func slowlog(
        _ request: borrowing Request, from index: SessionIndex, now: Moment
    ) -> Disposition {
        switch text(request[1]).uppercased() {
        case "LEN": return run(.slowLogCount, for: index, now: now)
        case "RESET": return run(.resetSlowLog, for: index, now: now)
        case "GET":
            guard request.count <= 3 else {
                return services.refuse(
                    Requester(index),
                    UnknownCommand.subcommandSyntaxError(for: request, container: "slowlog"))
            }
            guard let count = request.count == 3 ? integer(request[2]) : 10, count >= -1 else {
                return services.refuse(
                    Requester(index),
                    CommandError("ERR count should be greater than or equal to -1"))
            }
            let query = NodeQuery.slowLog(
                count: min(count < 0 ? .max : Int(count), administration.parameters.slowLogCount),
                isClusterWide: services.connections[index].isStandaloneClient)
            return run(query, for: index, now: now)
        default:
            return services.refuse(
                Requester(index),
                UnknownCommand.subcommandError(for: request, container: "slowlog"))
        }
    }

    mutating func latency(
        _ request: borrowing Request, from index: SessionIndex, now: Moment
    ) -> Disposition {
        var words: [String] = []
        for position in 2..<max(2, request.count) { words.append(text(request[position])) }
        let seconds = now.wallMilliseconds / 1000
        switch text(request[1]).uppercased() {
        case "LATEST": return run(.latency(.latest), for: index, now: now)
        case "HISTORY": return run(.latency(.history(words[0])), for: index, now: now)
        case "GRAPH":
            return run(.latency(.graph(words[0], seconds: seconds)), for: index, now: now)
        case "DOCTOR": return run(.latency(.doctor(seconds: seconds)), for: index, now: now)
        case "RESET": return run(.resetLatency(words), for: index, now: now)
        case "HISTOGRAM":
            let isClusterWide = services.connections[index].isStandaloneClient
            return run(.histograms(words, isClusterWide: isClusterWide), for: index, now: now)
        default:
            return services.refuse(
                Requester(index),
                UnknownCommand.subcommandError(for: request, container: "latency"))
        }
    }

    mutating func memory(
        _ request: borrowing Request, from index: SessionIndex, now: Moment
    ) -> Disposition {
        switch text(request[1]).uppercased() {
        case "STATS": return run(.memoryStatistics, for: index, now: now)
        case "DOCTOR": return run(.memoryFindings, for: index, now: now)
        default:
            // What the client has deleted before is to be given back too.
            guard services.connections[index].hasNoPendingReplies else { return .wait(.replies) }
            services.outbox.releaseFreeMemory()
            let reply = services.connections.beginReply(to: Requester(index))
            services.connections.writer.ok()
            services.endReply(reply)
            return .executed
        }
    }

    /// Sets the counts of `INFO` to 0.
    mutating func resetStatistics() {
        administration.baseline = counters
        administration.resetCount += 1
        administration.errorBaseline = services.connections.writer.errorCount
        services.connections.writer.resetErrorCounts()
        services.executor.calls.reset()
    }

    // MARK: Replies

    /// Writes what all loops together have answered to a query.
    mutating func write(_ result: QueryResult, of query: NodeQuery) {
        switch (query, result) {
        case (.killClients(_, isOldForm: true), .count(let count)):
            if count > 0 {
                services.connections.writer.ok()
            } else {
                services.connections.writer.error("ERR No such client")
            }
        case (.tlsPolicy, .count(0)): services.connections.writer.ok()
        case (.tlsPolicy, _):
            services.connections.writer.error(
                "ERR the TLS parameters apply here, but not everywhere: a node or proxy is unreachable, runs a release before "
                    + "0.4.0, or has logged why it refuses them. Repeat the command later, or use the cluster port for one node"
            )
        case (.slowLogCount, .count(let count)):
            services.connections.writer.integer(min(count, administration.parameters.slowLogCount))
        case (.report(let wish), .report(let report)):
            administration.peakByteCount = max(
                administration.peakByteCount, report.peakByteCount, report.memoryByteCount)
            if let fullest = report.fullestNode { administration.fullestNode = fullest }
            services.connections.writer.verbatim(info(wish, report))
        case (.backgroundSave(_, isQueued: false), _):
            services.connections.writer.simple("Background saving started")
        case (.backgroundSave, _): services.connections.writer.simple("Background saving scheduled")
        case (.fsyncs(let wish), .count(let count)):
            wish.answer(syncedCount: count, into: &services.connections.writer)
        case (.memoryStatistics, .report(let report)):
            let memory = MemoryReport(report, host: services.settings.host)
            memory.writeStatistics(into: &services.connections.writer)
        case (.memoryFindings, _) where services.settings.proxyListener != nil:
            services.connections.writer.verbatim(
                "This is a proxy, which holds no data. Run MEMORY DOCTOR on a node.\n")
        case (.memoryFindings, .report(let report)):
            let memory = MemoryReport(report, host: services.settings.host)
            services.connections.writer.verbatim(memory.findingsText(by: replicas.memory.rules))
        case (.slowLog(let count, isClusterWide: true), .slowEntries(let log)):
            write(log.merged(count: count)[...])
        case (.slowLog(let count, _), .slowEntries(let log)):
            write(log.newest(count: count))
        case (.accessLog(let count, let now), .denials(let log)):
            log.write(newest: count, now: now, into: &services.connections.writer)
        case (.clusterAccessLog(let count, let now), .encoded(let records)):
            var (log, reader) = (AccessLog(), ByteReader(records))
            log.limit = services.executor.accessLog.limit
            // Each peer's records were checked when they arrived.
            if let all = try? AccessLog(reading: &reader, now: now) { log.add(all) }
            log.write(newest: count, now: now, into: &services.connections.writer)
        case (.latency(let question), .latency(let monitor)): write(monitor, as: question)
        case (.histograms(let names, _), .report(let report)):
            writeHistograms(report.calls?.rows ?? [], of: names)
        case (.census(let census), .subscriptions(let counts)):
            services.connections.writer.write(census.reply(to: counts))
        case (_, .names(let names)): services.connections.writer.integer(names.count)
        case (_, .keys(let keys)):
            services.connections.writer.array(keys.count)
            for key in keys { services.connections.writer.bulk(key) }
        case (_, .done), (_, .pause): services.connections.writer.ok()
        case (_, .count(let count)): services.connections.writer.integer(count)
        case (_, .least(let least)):
            services.connections.writer.integer(least == .max ? 0 : least)
        case (_, .clients(let clients)):
            // Several nodes may have relayed the clients of a proxy.
            var lines = SortedMap<UInt64, String>()
            for client in clients.sorted(by: { $0.id < $1.id }) {
                lines[client.id] = client.text + "\n"
            }
            services.connections.writer.verbatim(lines.values.joined())
        default: preconditionFailure("\(query) was answered \(result)")
        }
    }

    private mutating func write(_ entries: ArraySlice<SlowEntry>) {
        services.connections.writer.array(entries.count)
        for var entry in entries {
            if let origin = entry.origin, services.outbox.isOwn(origin.incarnation),
                let client = services.connections.session(origin.connection)
            {
                entry.address = services.connections.address(of: client)
                entry.name = services.connections[client].client?.name ?? []
            }
            services.connections.writer.array(6)
            services.connections.writer.integer(Int64(entry.id))
            services.connections.writer.integer(entry.seconds)
            services.connections.writer.integer(entry.microseconds)
            services.connections.writer.array(entry.arguments.count)
            for argument in entry.arguments { services.connections.writer.bulk(argument) }
            services.connections.writer.bulk(entry.address)
            services.connections.writer.bulk(entry.name)
        }
    }

    mutating func write(_ monitor: LatencyMonitor, as question: LatencyQuestion) {
        switch question {
        case .latest:
            services.connections.writer.array(monitor.seen.count)
            for (event, series) in monitor.seen {
                guard let last = series.samples.last else { continue }
                services.connections.writer.array(4)
                services.connections.writer.bulk(event.rawValue)
                services.connections.writer.integer(last.seconds)
                services.connections.writer.integer(last.milliseconds)
                services.connections.writer.integer(series.highest)
            }
        case .history(let name):
            let samples = monitor[name]?.samples ?? []
            services.connections.writer.array(samples.count)
            for sample in samples {
                services.connections.writer.array(2)
                services.connections.writer.integer(sample.seconds)
                services.connections.writer.integer(sample.milliseconds)
            }
        case .graph(let name, let seconds):
            guard let series = monitor[name] else {
                return services.connections.writer.error(
                    "ERR No samples available for event '\(name)'")
            }
            services.connections.writer.verbatim(LatencyText.graph(name, series, now: seconds))
        case .doctor(let seconds):
            services.connections.writer.verbatim(
                LatencyText.report(
                    monitor, thresholdMilliseconds: administration.parameters.latencyMilliseconds,
                    now: seconds))
        }
    }

    /// For each command, how many calls took no longer than each doubling of a microsecond; those where
    /// no call was added are left out, as Redis does.
    mutating func writeHistograms(_ calls: [CommandCalls.Row], of names: [String]) {
        let wanted = names.map { $0.lowercased() }
        let rows = calls.filter { row in
            row.buckets.contains { $0 > 0 }
                && (wanted.isEmpty
                    || wanted.contains { row.name == $0 || row.name.hasPrefix($0 + "|") })
        }
        services.connections.writer.map(rows.count)
        for row in rows {
            let steps = Self.octaves(row.buckets)
            services.connections.writer.bulk(row.name)
            services.connections.writer.map(2)
            services.connections.writer.bulk("calls")
            services.connections.writer.integer(Int64(steps.last?.sum ?? 0))
            services.connections.writer.bulk("histogram_usec")
            services.connections.writer.map(steps.count)
            for step in steps {
                services.connections.writer.integer(Int64(step.microseconds))
                services.connections.writer.integer(Int64(step.sum))
            }
        }
    }

    private static func octaves(
        _ buckets: ArraySlice<UInt64>
    ) -> [(microseconds: UInt64, sum: UInt64)] {
        var steps: [(microseconds: UInt64, sum: UInt64)] = []
        var sum: UInt64 = 0
        for index in 0..<LatencyBuckets.count {
            sum += buckets[buckets.startIndex + index]
            guard LatencyBuckets.octaves.contains(index), sum > (steps.last?.sum ?? 0) else {
                continue
            }
            steps.append(((LatencyBuckets.end(of: index) + 500) / 1000, sum))
        }
        return steps
    }

    // MARK: LOLWUT

    mutating func lolwut(_ request: borrowing Request) throws(CommandError) {
        if request.count >= 3, text(request[1]).uppercased() == "VERSION" {
            guard integer(request[2]) != nil else { throw .notInteger }
        }
        services.connections.writer.verbatim(
            """
                    __
                 .-'  `-.__            a martlet never lands
            __.-'          `-._ __
            `-.___,-.    __,..-'  `'--
                     `\\_/ `
            Martlet ver. \(services.settings.serverVersion), for clients Redis ver. \(redisVersion)

            """)
    }
}

/// Connects ``PeerQueries`` and ``FsyncWaits`` to the gathers.
extension LoopCore {
    /// Adds the parts of other nodes and proxies to a standalone client's query.
    mutating func askPeers(_ query: NodeQuery, _ number: UInt64, now: Moment) {
        if case .killClients(let filter, _) = query, filter.ids == nil, !filter.isTypeOnly {
            if !replicas.journal.isOpen || !services.cluster.directory.isFormed {
                gathers.setFailure(incompleteKill("this node is still starting"), of: number)
            } else if let node = PeerQueries.skippedNode(services) {
                let cause = "node \(node) is unreachable or runs a release before 0.3.0"
                gathers.setFailure(incompleteKill(cause), of: number)
            }
        }
        guard replicas.journal.isOpen else { return }
        if case .monitor = query { pollForMonitors(for: number, now: now) }
        for part in PeerQuery.parts(of: query, isProxy: services.settings.proxyListener != nil) {
            if let id = part.targetClientID, isLocal(clientID: id) { continue }
            if case .invalidate = part,
                services.cluster.directory.level < ApplyLevel.remoteRedirects
            {
                continue
            }
            let count = peerQueries.scatter(part, for: number, now: now.boot, using: &services)
            gathers.addParts(count, to: number)
        }
    }

    /// Asks all peers for their clients' recent commands. `MONITOR` waits for the first poll, so that it misses none after its reply.
    mutating func pollForMonitors(for number: UInt64, now: Moment) {
        let poller = services.settings.nodeID.rawValue &+ UInt64(services.settings.loopIndex)
        let count = peerQueries.scatter(
            .monitorLines(poller: poller), for: number, now: now.boot, using: &services)
        gathers.addParts(count, to: number)
    }

    private func incompleteKill(_ cause: String) -> String {
        "ERR matching clients may remain, because \(cause). Those of the other nodes were closed: repeat the command later"
    }

    @inline(never)
    mutating func receiveQuery(_ frame: PeerFrame, from peer: NodeID, now: Moment)
        throws(DecodingFailure)
    {
        switch try peerQueries.receive(frame, from: peer, now: now, using: &services) {
        case .asked(let query, let asker):
            if case .pause(let notice) = query,
                let correction = services.connections.clusterPause.correction(of: notice)
            {
                _ = peerQueries.ask(
                    .pause(correction), of: peer, for: 0, now: now.boot, using: &services)
            }
            let number = gathers.begin(
                query.nodeQuery, for: .peer(asker), asksOtherLoops: true, using: &services)
            let count = peerQueries.relay(
                query, of: asker, for: number, now: now.boot, using: &services)
            gathers.addParts(count, to: number)
            askAllLoops(query.nodeQuery, number, now: now)
        case .answered(let outcome): conclude(outcome)
        case nil: break
        }
    }

    mutating func requestBaselines(now: Instant) {
        guard services.settings.loopIndex == 0, replicas.journal.isOpen else { return }
        administration.peerCounters.requestBaselines(
            through: &peerQueries, now: now, using: &services)
    }

    /// Tells a proxy's event loop which nodes have failed; see ``ClusterView/isolatedNodes``.
    package mutating func nodesFailed(absent: [NodeID], isolated: [NodeID], now: Moment) {
        services.cluster.absentNodes = absent
        services.cluster.isolatedNodes = isolated
        requestBaselines(now: now.boot)
    }

    mutating func tickQueries(now: Instant) {
        requestBaselines(now: now)
        administration.peakByteCount = max(administration.peakByteCount, replicas.memory.node.used)
        if peerQueries.isIdle, fsyncWaits.isEmpty { return }
        for outcome in peerQueries.takeExpired(now: now, services) { conclude(outcome) }
        for number in fsyncWaits.timedOut(now: now) { endFsyncWait(number) }
        fsyncWaits.poll(through: &peerQueries, now: now, using: &services)
    }

    private mutating func conclude(_ outcome: PeerQueries.Outcome) {
        if case .logSyncs = outcome.query {
            if fsyncWaits.receive(outcome) { endFsyncWait(outcome.gather) }
        } else if outcome.query.isAboutCounters {
            guard let counts = administration.peerCounters.receive(outcome) else { return }
            finishPart(outcome.gather, counts)
        } else if case .nodeMemory(var memory)? = outcome.result {
            memory.node = outcome.peer
            finishPart(outcome.gather, .nodeMemory(memory))
        } else if case .monitorLines = outcome.query, outcome.role != .relayed {
            if case .encoded(let lines)? = outcome.result {
                subscribers.show(ofPeer: lines, using: &services)
            }
            finishPart(outcome.gather)
        } else if case .invalidate(let notice) = outcome.query {
            guard outcome.gather == 0 else {
                return finishPart(outcome.gather, outcome.result ?? .done)
            }
            guard case .count(let count)? = outcome.result else { return }
            subscribers.noteAnswer(
                to: notice, from: outcome.peer, isFound: count > 0, using: &services)
        } else if outcome.result == nil, let id = outcome.query.targetClientID {
            fail(
                outcome.gather,
                CommandError("ERR client \(id) was not found, but a node or proxy did not answer"))
        } else if outcome.result == nil, case .killClients = outcome.query {
            finishPart(outcome.gather, failure: incompleteKill("a node or proxy did not answer"))
        } else if case .tlsPolicy = outcome.query {
            finishPart(outcome.gather, outcome.result ?? .count(1))
        } else {
            if outcome.role == .fallback { gathers.addParts(1, to: outcome.gather) }
            finishPart(outcome.gather, outcome.result ?? .done)
        }
    }

    /// Runs `WAITAOF` or a polling `WAIT` for a client without pending replies.
    mutating func waitForFsyncs(
        _ wish: FsyncWish, of groups: [GroupID], for index: SessionIndex, now: Moment
    )
        -> Disposition
    {
        let ticket = services.connections.reserveReply(for: Requester(index))
        let number = gathers.begin(
            .fsyncs(wish), for: .client(ticket), asksOtherLoops: false, using: &services)
        if wish.count <= wish.certainCount {
            finishPart(number, .count(wish.certainCount))
        } else {
            services.connections[index].waitNumber = number
            fsyncWaits.begin(wish, number: number, groups: groups, now: now.boot)
            fsyncWaits.poll(through: &peerQueries, now: now.boot, using: &services)
        }
        return dispositionOfQuery(of: index)
    }

    /// Answers the polling wait of this number, if there is one, with what it has confirmed so far.
    mutating func endFsyncWait(_ number: UInt64?) {
        guard let number, let count = fsyncWaits.end(number) else { return }
        finishPart(number, .count(count))
    }
}

extension LoopCore {
    /// Takes note of what the process uses; about once a second.
    package mutating func processMeasured(_ usage: ProcessUsage) {
        administration.processUsage = usage
    }

    /// All that this loop counts, for monitoring.
    package func metrics() -> LoopReport { report(withCalls: true) }

    /// The counters of a report, which need no pass over clients or replicas.
    func countersReport(withCalls: Bool) -> LoopReport {
        var report = LoopReport()
        report.statistics = counters.since(administration.baseline)
        report.statistics.keyspaceHits += services.executor.calls.scriptLookups.hits
        report.statistics.keyspaceMisses += services.executor.calls.scriptLookups.misses
        report.errorCount =
            services.connections.writer.errorCount - administration.errorBaseline
        for (code, count) in services.connections.writer.errorCounts { report.errors[code] = count }
        if withCalls { report.calls = services.executor.calls }
        return report
    }

    /// This loop's part of what `INFO` says.
    func report(withCalls: Bool) -> LoopReport {
        var report = countersReport(withCalls: withCalls)
        report.commandsPerSecond = administration.rates.commandsPerSecond
        report.inputBytesPerSecond = administration.rates.inputBytesPerSecond
        report.outputBytesPerSecond = administration.rates.outputBytesPerSecond
        report.clientLimit = clientLimit
        report.denialCounts = services.executor.denialCounts
        report.peakByteCount = administration.peakByteCount
        report.usage = administration.processUsage
        report.systemByteCount = services.settings.host?.memoryByteCount ?? 0
        report.startupByteCount = services.settings.host?.startupByteCount ?? 0
        for index in services.connections.indices where services.connections[index].isOpen {
            if let reason = services.connections[index].waitReason, reason != .readIndex {
                report.queues.waitingClientCount += 1
            }
            if services.connections[index].hasSocket { addClient(index, to: &report) }
        }
        replicas.add(to: &report)
        report.listeners = ListenerCounts(subscribers)
        if !services.cluster.directory.isFormed { report.isLoading = true }
        return report
    }

    /// Tells the home core what this loop did in the last second.
    mutating func reportActivity() {
        var activity = LoopActivity()
        activity.requestRate = administration.rates.commandsPerSecond
        activity.failureRate = administration.rates.failuresPerSecond
        activity.hitRate = administration.rates.hitsPerSecond
        activity.missRate = administration.rates.missesPerSecond
        activity.evictionRate = administration.rates.evictionsPerSecond
        activity.commitLatency = replicas.commitLatency.since(administration.reportedLatency)
        administration.reportedLatency = replicas.commitLatency
        let limit = NodeActivity.slowCommandLimit
        for entry in services.executor.slowLog.takeNews()
        where activity.slowCommands.count < limit
            || entry.microseconds > activity.slowCommands.last?.microseconds ?? 0
        {
            activity.slowCommands.append(SlowCommand(entry))
            activity.slowCommands.keepSlowest(limit)
        }
        activity.busyKeys = replicas.busyKeySearch.found
        if services.settings.proxyListener != nil {
            let clientCount = services.connections.indices.count {
                services.connections[$0].isOpen && services.connections[$0].hasSocket
            }
            activity.proxy = ProxyActivity(counters, administration.rates, clientCount: clientCount)
        }
        services.outbox.post(.activity(activity), to: .home)
    }

    private func addClient(_ index: SessionIndex, to report: inout LoopReport) {
        let input = services.connections[index].input.count
        let unsent = services.connections[index].unsentByteCount
        report.clientCount += 1
        if services.connections[index].client?.speaksTLS == true { report.tlsClientCount += 1 }
        if isBlocked(index) { report.blockedClientCount += 1 }
        report.clientByteCount +=
            input + services.connections[index].output.count
            + services.connections[index].replies.chunks.byteCount
        report.largestInputByteCount = max(report.largestInputByteCount, input)
        report.largestOutputByteCount = max(report.largestOutputByteCount, unsent)
        report.queues.outputByteCount +=
            unsent + services.connections[index].replies.readyByteCount
    }
}
