import Commands
import NodeProtocol
import Primitives
import Sessions
import Telemetry

private struct InfoSection {
    let name: String
    var fields: [(name: String, value: String)] = []

    mutating func add(_ name: String, _ value: some CustomStringConvertible) {
        fields.append((name, value.description))
    }

    var text: String {
        "# \(name)\r\n" + fields.map { "\($0.name):\($0.value)\r\n" }.joined()
    }
}

/// `INFO` (redis.io/commands/info): those fields of Redis that Martlet can fill, and its own, which begin
/// with `martlet_`. `docs/reference/info.md` lists them, and those of Redis that are left out.
struct InfoReply {
    let options: InfoOptions
    /// The sum over all event loops.
    let report: LoopReport
    let process: ProcessFigures
    let parameters: EffectiveParameters
    /// That of the client's database.
    let evictionRule: EvictionRules.Rule

    private var settings: LoopSettings { parameters.settings }
    private var cluster: ClusterView { parameters.cluster }

    var text: String {
        let sections = [
            serverSection(), clientsSection(), memorySection(), persistenceSection(),
            statsSection(), replicationSection(), processorSection(), moduleSection(),
            commandSection(), errorSection(), latencySection(), clusterSection(), keyspaceSection(),
        ]
        return sections.filter { options.takes($0.name) }.map(\.text).joined(separator: "\r\n")
    }

    private func moduleSection() -> InfoSection {
        var section = InfoSection(name: "Modules")
        guard cluster.metadata.featureVersion >= FeatureVersion.json else { return section }
        for (name, version) in CommandCatalog.linked.modules {
            section.add(
                "module",
                "name=\(name),ver=\(version),api=1,filters=0,usedby=[],using=[],options=[]")
        }
        return section
    }

    private func serverSection() -> InfoSection {
        let now = options.askedAt
        var section = InfoSection(name: "Server")
        let uptime = now.boot.milliseconds(since: process.startedAt) / 1000
        section.add("redis_version", parameters.redisVersion)
        section.add("redis_mode", options.isStandaloneClient ? "standalone" : "cluster")
        section.add("martlet_version", settings.serverVersion)
        section.add("martlet_commit", settings.serverCommit)
        if let host = settings.host {
            section.add("os", host.system)
            section.add("process_id", host.processID)
            section.add("executable", host.executable)
        }
        section.add("arch_bits", Int.bitWidth)
        section.add("multiplexing_api", "libuv")
        section.add("run_id", settings.nodeID.clusterName)
        if let node = cluster.metadata.nodes[settings.nodeID] {
            section.add("martlet_node_name", node.addresses.name)
            section.add(
                "tcp_port",
                options.isStandaloneClient
                    ? options.replicaPort ?? node.plain.port : node.cluster.port)
        }
        if let address = settings.proxyListener { section.add("tcp_port", address.port) }
        section.add("server_time_usec", now.wallMilliseconds * 1000)
        section.add("uptime_in_seconds", uptime)
        section.add("uptime_in_days", uptime / 86400)
        section.add("availability_zone", settings.zone)
        section.add("martlet_loops", settings.loopCount)
        return section
    }

    private func clientsSection() -> InfoSection {
        var section = InfoSection(name: "Clients")
        section.add("connected_clients", report.clientCount)
        section.add("maxclients", report.clientLimit)
        section.add("client_recent_max_input_buffer", report.largestInputByteCount)
        section.add("client_recent_max_output_buffer", report.largestOutputByteCount)
        section.add("blocked_clients", report.blockedClientCount)
        section.add("tracking_clients", report.listeners.trackedClients)
        section.add("martlet_subscribers", report.listeners.subscribers)
        return section
    }

    /// A proxy takes all figures from one node, so that their ratios are true.
    private func memorySection() -> InfoSection {
        let own = self.report
        guard let fullest = process.fullestNode else {
            var report = own
            report.peakByteCount = process.peakByteCount
            return memorySection(report, on: settings.host)
        }
        var (report, host) = (fullest.report, settings.host)
        host?.memoryByteCount = report.systemByteCount
        host?.startupByteCount = report.startupByteCount
        report.peakByteCount = max(report.peakByteCount, report.memoryByteCount)
        // The node may not have applied this client's `CONFIG SET` yet.
        if cluster.metadata.number(ofParameter: "maxmemory") != nil {
            report.memoryLimit = own.memoryLimit
        }
        var section = memorySection(report, on: host)
        let name = cluster.metadata.nodes[fullest.node]?.addresses.name ?? ""
        section.add("martlet_memory_node", name.isEmpty ? fullest.node.description : name)
        if let usage = own.usage { section.add("martlet_proxy_rss", usage.residentByteCount) }
        return section
    }

    private func memorySection(_ report: LoopReport, on host: HostFacts?) -> InfoSection {
        var section = InfoSection(name: "Memory")
        section.add("used_memory", report.memoryByteCount)
        section.add("used_memory_human", Self.human(report.memoryByteCount))
        if let usage = report.usage {
            section.add("used_memory_rss", usage.residentByteCount)
            section.add("used_memory_rss_human", Self.human(usage.residentByteCount))
        }
        let (used, peak) = (report.memoryByteCount, report.peakByteCount)
        section.add("used_memory_peak", peak)
        section.add("used_memory_peak_human", Self.human(peak))
        section.add("used_memory_peak_perc", Self.percent(used, of: peak))
        section.add("used_memory_overhead", used - report.keyspaceByteCount)
        section.add("used_memory_dataset", report.keyspaceByteCount)
        section.add("used_memory_dataset_perc", Self.percent(report.keyspaceByteCount, of: used))
        if let host {
            section.add("total_system_memory", host.memoryByteCount)
            section.add("total_system_memory_human", Self.human(host.memoryByteCount))
        }
        section.add("number_of_cached_scripts", report.scriptCount)
        section.add("number_of_functions", report.functionCount)
        section.add("number_of_libraries", report.libraryCount)
        section.add("maxmemory", report.memoryLimit)
        section.add("maxmemory_human", Self.human(report.memoryLimit))
        section.add("maxmemory_policy", evictionRule.policy.rawValue)
        section.add("martlet_database_quota", evictionRule.quota)
        section.add(
            "martlet_database_memory", report.databaseByteCounts[Int(options.database.rawValue)])
        // Nodes don't send these to proxies.
        if process.fullestNode == nil {
            section.add("martlet_memory_reserve", report.queueReserveByteCount)
            section.add("martlet_backlog_queue", report.backlog?.name ?? "")
            section.add("martlet_backlog_database", report.backlog?.databaseLabel ?? "")
            section.add("martlet_backlog_length", report.backlog?.length ?? 0)
        }
        section.add("mem_not_counted_for_evict", report.garbageByteCount)
        if let fragmentation = MemoryReport(report, host: host).fragmentation {
            section.add("mem_fragmentation_ratio", fragmentation.ratio)
            section.add("mem_fragmentation_bytes", fragmentation.byteCount)
        }
        section.add("mem_clients_normal", report.clientByteCount)
        section.add("lazyfree_pending_objects", report.garbageCount)
        return section
    }

    private func persistenceSection() -> InfoSection {
        var section = InfoSection(name: "Persistence")
        let hasFile = settings.rdbLocation != nil
        section.add("loading", report.isLoading ? 1 : 0)
        section.add("rdb_changes_since_last_save", report.changeCount)
        section.add(
            "rdb_bgsave_in_progress",
            report.saves.isRunning || !hasFile && report.takingSnapshotCount > 0 ? 1 : 0)
        section.add("rdb_last_save_time", report.saves.lastSecond)
        section.add(
            "rdb_last_bgsave_status",
            report.saves.hasFailed || !hasFile && report.isSnapshotRefused ? "err" : "ok")
        section.add("rdb_saves", report.saves.count)
        section.add("martlet_rdb_enabled", hasFile ? 1 : 0)
        section.add("martlet_rdb_last_losses", report.saves.lossCount)
        // The WAL can't be turned off.
        section.add("aof_enabled", 1)
        section.add("aof_rewrite_in_progress", report.compactions.isRunning ? 1 : 0)
        section.add("aof_rewrite_scheduled", 0)
        section.add("aof_last_bgrewrite_status", report.compactions.hasFailed ? "err" : "ok")
        section.add("aof_rewrites", report.compactions.count)
        section.add("aof_last_write_status", report.impairment.diskState == "ok" ? "ok" : "err")
        section.add("martlet_durability", settings.durability == .sync ? "sync" : "periodic")
        section.add(
            "martlet_periodic_databases",
            DurabilityRules.names(of: cluster.periodicDatabases).joined(separator: " "))
        section.add("martlet_disk", report.impairment.diskState)
        section.add("martlet_disk_full_count", report.statistics.fullDisks)
        section.add("martlet_disk_hung_count", report.statistics.hungDisks)
        section.add("martlet_disk_refusals", report.statistics.diskRefusals)
        section.add("martlet_disk_handovers", report.statistics.handovers)
        section.add("martlet_journal_segments", report.segmentCount)
        section.add("martlet_journal_overlapping_writes", report.statistics.overlappingWrites)
        section.add("martlet_snapshots_taken", report.statistics.snapshotsTaken)
        section.add("martlet_snapshots_taking", report.takingSnapshotCount)
        section.add("martlet_snapshots_installed", report.statistics.snapshotsInstalled)
        section.add("martlet_wal_entries_read", report.statistics.entriesReadBack)
        section.add("martlet_snapshots_sending", report.outgoingSnapshotCount)
        section.add("martlet_snapshots_reserve", report.reservedByteCount)
        section.add("martlet_snapshots_reserve_wanted", report.wantedReserveByteCount)
        return section
    }

    private func statsSection() -> InfoSection {
        var section = InfoSection(name: "Stats")
        let statistics = report.statistics
        section.add("total_connections_received", statistics.connections)
        section.add("total_commands_processed", statistics.commands)
        section.add("instantaneous_ops_per_sec", report.commandsPerSecond)
        section.add("total_net_input_bytes", statistics.inputByteCount)
        section.add("total_net_output_bytes", statistics.outputByteCount)
        section.add("instantaneous_input_kbps", Self.kilobytes(report.inputBytesPerSecond))
        section.add("instantaneous_output_kbps", Self.kilobytes(report.outputBytesPerSecond))
        section.add("rejected_connections", statistics.refusedConnections)
        section.add("expired_keys", max(0, statistics.expiredKeys - statistics.expiredFields))
        section.add("expired_subkeys", statistics.expiredFields)
        section.add("evicted_keys", statistics.evictedKeys)
        section.add("evicted_clients", statistics.evictedClients)
        section.add("keyspace_hits", statistics.keyspaceHits)
        section.add("keyspace_misses", statistics.keyspaceMisses)
        section.add("pubsub_channels", report.listeners.channels)
        section.add("pubsub_patterns", report.listeners.patterns)
        section.add("pubsubshard_channels", report.listeners.shardChannels)
        section.add("martlet_messages_received", statistics.receivedMessages)
        section.add("martlet_gap_disconnections", statistics.gapDisconnections)
        section.add("tracking_total_keys", report.listeners.trackedKeys)
        section.add("tracking_total_items", report.listeners.trackedReads)
        section.add("tracking_total_prefixes", report.listeners.prefixes)
        section.add("total_error_replies", report.errorCount)
        for (reason, count) in zip(AccessLog.Reason.allCases, report.denialCounts) {
            section.add("acl_access_denied_\(reason == .command ? "cmd" : reason.rawValue)", count)
        }
        section.add("martlet_busy_shards", statistics.busyShards)
        section.add("martlet_scripts_aborted", statistics.abortedScripts)
        section.add("martlet_entries_applied", statistics.entriesApplied)
        section.add("martlet_elections_won", statistics.elections)
        section.add("martlet_redirections", statistics.redirections)
        section.add("martlet_follower_reads", statistics.followerReads)
        section.add("martlet_read_index_requests", statistics.readIndexRequests)
        section.add("martlet_stale_reads", statistics.staleReads)
        section.add("martlet_delegated_reads", statistics.delegatedReads)
        section.add("martlet_pooled_reads", statistics.pooledReads)
        section.add("martlet_forwards", statistics.forwards)
        section.add("martlet_forwards_resent", statistics.forwardRefusals)
        section.add("martlet_unknown_outcomes", statistics.unknownOutcomes)
        section.add("martlet_stalled_clients", statistics.stalledClients)
        section.add("martlet_abandoned_clients", statistics.abandonedClients)
        section.add("martlet_client_migrations", statistics.clientMigrations)
        section.add("martlet_relayed_frames", statistics.relayedFrames)
        section.add("martlet_longest_turn_usec", statistics.longestTurn)
        section.add("martlet_longest_turn_cpu_usec", statistics.longestProcessorTurn)
        section.add("martlet_turns_over_5ms", statistics.longTurns)
        section.add("martlet_turns_over_5ms_cpu", statistics.longProcessorTurns)
        return section
    }

    private func commandSection() -> InfoSection {
        var section = InfoSection(name: "Commandstats")
        for row in report.calls?.rows ?? [] {
            let count = row.count
            let microseconds = Int(count.nanoseconds / 1000)
            let each = count.calls == 0 ? 0 : Int(count.nanoseconds / 10 / count.calls)
            section.add(
                "cmdstat_\(row.name)",
                "calls=\(count.calls),usec=\(microseconds),"
                    + "usec_per_call=\(Self.hundredths(each, 100)),"
                    + "rejected_calls=\(count.rejected),failed_calls=\(count.failed)")
        }
        return section
    }

    private func errorSection() -> InfoSection {
        var section = InfoSection(name: "Errorstats")
        // Scripts choose their own error codes, which may contain the separators of INFO.
        var counts = SortedMap<String, Int>()
        for (code, count) in report.errors {
            let safe = code.utf8.map {
                $0 < 0x20 || "#:".utf8.contains($0) ? UInt8(ascii: "_") : $0
            }
            counts[String(decoding: safe, as: UTF8.self), default: 0] += count
        }
        for (code, count) in counts { section.add("errorstat_\(code)", "count=\(count)") }
        return section
    }

    private func latencySection() -> InfoSection {
        var section = InfoSection(name: "Latencystats")
        let percents = parameters.value(ofParameter: "latency-tracking-info-percentiles")
            .split(separator: " ")
        for row in report.calls?.rows ?? [] where row.buckets.contains(where: { $0 > 0 }) {
            let values = percents.map { percent in
                let end = LatencyBuckets.percentile(Double(percent) ?? 0, of: row.buckets)
                return "p\(percent)=\(Self.decimal(end, 1000))"
            }
            section.add("latency_percentiles_usec_\(row.name)", values.joined(separator: ","))
        }
        return section
    }

    private func replicationSection() -> InfoSection {
        var section = InfoSection(name: "Replication")
        section.fields = options.role.infoFields
        let isMaster = if case .master = options.role { true } else { false }
        // No `slave0` lines follow: Lettuce would take those nodes for read-only replicas.
        section.add(
            "connected_slaves",
            isMaster && options.isStandaloneClient ? cluster.connectedFollowerCount : 0)
        section.add("martlet_groups_led", report.ledGroupCount)
        section.add("martlet_groups_hosted", report.hostedGroupCount)
        section.add("martlet_groups_halted", report.haltedGroupCount)
        section.add("martlet_groups_idle", report.idleGroupCount)
        section.add("martlet_state_checks", report.statistics.stateChecks)
        section.add("martlet_state_differences", report.statistics.stateDifferences)
        return section
    }

    private func processorSection() -> InfoSection {
        var section = InfoSection(name: "CPU")
        if let usage = process.usage {
            section.add("used_cpu_sys", Self.decimal(usage.systemMicroseconds, 1_000_000))
            section.add("used_cpu_user", Self.decimal(usage.userMicroseconds, 1_000_000))
        }
        return section
    }

    private func clusterSection() -> InfoSection {
        var section = InfoSection(name: "Cluster")
        section.add("cluster_enabled", options.isStandaloneClient ? 0 : 1)
        return section
    }

    private func keyspaceSection() -> InfoSection {
        var section = InfoSection(name: "Keyspace")
        var databases = [report.sharded]
        if options.isStandaloneClient {
            databases = (0..<DatabaseID.wholeCount).map { report.keyspace.total(of: .whole($0)) }
            databases[0] = report.keyspace.total(of: cluster.plainDatabaseZero)
        }
        for (number, counts) in databases.enumerated() where counts.keys > 0 {
            let time = counts.meanMilliseconds(now: options.askedAt.wallMilliseconds)
            section.add(
                "db\(number)",
                "keys=\(counts.keys),expires=\(counts.deadlines),avg_ttl=\(time),subexpiry=\(counts.timedHashes)"
            )
        }
        return section
    }

    // MARK: Numbers as Redis writes them

    /// `1.50M`.
    static func human(_ byteCount: Int) -> String {
        var unit = 1
        for name in ["B", "K", "M", "G", "T"] {
            if byteCount < unit * 1024 || name == "T" {
                return name == "B" ? "\(byteCount)B" : hundredths(byteCount, unit) + name
            }
            unit *= 1024
        }
        return ""
    }

    private static func kilobytes(_ byteCount: Int) -> String { hundredths(byteCount, 1024) }

    private static func percent(_ part: Int, of whole: Int) -> String {
        hundredths(part * 100, max(1, whole)) + "%"
    }

    /// `value / unit` with two digits behind the point.
    static func hundredths(_ value: Int, _ unit: Int) -> String {
        let rest = value % unit * 100 / unit
        return "\(value / unit).\(rest < 10 ? "0" : "")\(rest)"
    }

    /// `value / unit` with all its digits, where `unit` is a power of ten.
    private static func decimal<Value: BinaryInteger>(_ value: Value, _ unit: Value) -> String {
        "\(value / unit).\(String(unit + value % unit).dropFirst())"
    }
}
