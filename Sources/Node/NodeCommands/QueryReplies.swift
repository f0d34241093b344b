import Primitives
import RESP
import Sessions
import ShardState
import Telemetry

/// Writes the reply to a query other than `INFO` from the merged results of its parts.
enum QueryReplies {
    static func write(
        _ result: QueryResult, of query: NodeQuery, _ parameters: LoopParameters,
        _ rules: EvictionRules, _ services: inout LoopServices
    ) {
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
            services.connections.writer.integer(min(count, parameters.slowLogCount))
        case (.backgroundSave(_, isQueued: false), _), (.saveRDB, .count(0)):
            services.connections.writer.simple("Background saving started")
        case (.backgroundSave, _), (.saveRDB, .count):
            services.connections.writer.simple("Background saving scheduled")
        case (.compaction(_, let isQueued), _):
            services.connections.writer.simple(
                "Background append only file rewriting \(isQueued ? "scheduled" : "started")")
        case (.shutdown, _):
            services.connections.writer.error("ERR Errors trying to SHUTDOWN. Check logs.")
        case (.fsyncs(let options), .count(let count)):
            options.answer(syncedCount: count, into: &services.connections.writer)
        case (.memoryStatistics, .report(let report)):
            let memory = MemoryReport(report, host: services.settings.host)
            memory.writeStatistics(into: &services.connections.writer)
        case (.memoryFindings, _) where services.settings.proxyListener != nil:
            services.connections.writer.verbatim(
                "This is a proxy, which holds no data. Run MEMORY DOCTOR on a node.\n")
        case (.memoryFindings, .report(let report)):
            let memory = MemoryReport(report, host: services.settings.host)
            services.connections.writer.verbatim(memory.findingsText(by: rules))
        case (.slowLog(let count, isClusterWide: true), .slowEntries(let log)):
            write(log.merged(count: count)[...], &services)
        case (.slowLog(let count, _), .slowEntries(let log)):
            write(log.newest(count: count), &services)
        case (.accessLog(let count, let now), .denials(let log)):
            log.write(newest: count, now: now, into: &services.connections.writer)
        case (.clusterAccessLog(let count, let now), .encoded(let records)):
            var (log, reader) = (AccessLog(), ByteReader(records))
            log.limit = services.executor.accessLog.limit
            // Each peer's records were checked when they arrived.
            if let all = try? AccessLog(reading: &reader, now: now) { log.add(all) }
            log.write(newest: count, now: now, into: &services.connections.writer)
        case (.latency(let question), .latency(let monitor)):
            write(monitor, as: question, parameters, into: &services.connections.writer)
        case (.histograms(let names, _), .report(let report)):
            writeHistograms(report.calls?.rows ?? [], of: names, into: &services.connections.writer)
        case (.census(let census), .subscriptions(let counts)):
            services.connections.writer.write(census.reply(to: counts))
        case (_, .names(let names)): services.connections.writer.integer(names.count)
        case (_, .keys(let keys)):
            services.connections.writer.array(keys.count)
            for key in keys { services.connections.writer.bulk(key) }
        case (_, .done), (_, .pause): services.connections.writer.ok()
        case (_, .count(let count)): services.connections.writer.integer(count)
        case (_, .least(let least)): services.connections.writer.integer(least == .max ? 0 : least)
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

    private static func write(_ entries: ArraySlice<SlowEntry>, _ services: inout LoopServices) {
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

    private static func write(
        _ monitor: LatencyMonitor, as question: LatencyQuestion, _ parameters: LoopParameters,
        into writer: inout ReplyWriter
    ) {
        switch question {
        case .latest:
            writer.array(monitor.seen.count)
            for (event, series) in monitor.seen {
                guard let last = series.samples.last else { continue }
                writer.array(4)
                writer.bulk(event.rawValue)
                writer.integer(last.seconds)
                writer.integer(last.milliseconds)
                writer.integer(series.highest)
            }
        case .history(let name):
            let samples = monitor[name]?.samples ?? []
            writer.array(samples.count)
            for sample in samples {
                writer.array(2)
                writer.integer(sample.seconds)
                writer.integer(sample.milliseconds)
            }
        case .graph(let name, let seconds):
            guard let series = monitor[name] else {
                return writer.error("ERR No samples available for event '\(name)'")
            }
            writer.verbatim(LatencyText.graph(name, series, now: seconds))
        case .doctor(let seconds):
            writer.verbatim(
                LatencyText.report(
                    monitor, thresholdMilliseconds: parameters.latencyMilliseconds,
                    now: seconds))
        }
    }

    /// For each command, how many calls took no longer than each doubling of a microsecond; those where
    /// no call was added are left out, as Redis does.
    private static func writeHistograms(
        _ calls: [CommandCalls.Row], of names: [String], into writer: inout ReplyWriter
    ) {
        let wanted = names.map { $0.lowercased() }
        let rows = calls.filter { row in
            row.buckets.contains { $0 > 0 }
                && (wanted.isEmpty
                    || wanted.contains { row.name == $0 || row.name.hasPrefix($0 + "|") })
        }
        writer.map(rows.count)
        for row in rows {
            let steps = Self.octaves(row.buckets)
            writer.bulk(row.name)
            writer.map(2)
            writer.pair("calls", steps.last?.sum ?? 0)
            writer.bulk("histogram_usec")
            writer.map(steps.count)
            for step in steps {
                writer.integer(Int64(step.microseconds))
                writer.integer(Int64(step.sum))
            }
        }
    }

    private typealias Step = (microseconds: UInt64, sum: UInt64)

    private static func octaves(_ buckets: ArraySlice<UInt64>) -> [Step] {
        var steps: [Step] = []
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
}
