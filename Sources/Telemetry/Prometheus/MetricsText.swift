/// What the admin listener answers at `/metrics`: Prometheus' text format (prometheus.io: "Exposition
/// formats", version 0.0.4).
package enum MetricsText {
    package static let contentType = "text/plain; version=0.0.4; charset=utf-8"

    /// - Parameters:
    ///   - parts: What each loop of the node counts.
    ///   - node: What concerns the whole node.
    ///   - version: Martlet's.
    /// - Returns: The whole page.
    package static func page(
        _ parts: [LoopReport], _ node: NodeMeasures, version: String
    ) -> String {
        var report = LoopReport()
        for part in parts { report.add(part) }
        var page = MetricsPage(instance: node.name)
        page.metric("build_info", "gauge", "Always 1; labeled with the version.") {
            $0.sample(1, [("version", version)])
        }
        // Before the event loops run, their values are unknown rather than zero.
        if !parts.isEmpty {
            addCommands(report, to: &page)
            addConsensus(report, to: &page)
            addClients(report, to: &page)
            addStorage(report, to: &page)
            addEviction(report, to: &page)
            addBacklog(report, to: &page)
            add(report.spreadCosts, to: &page)
        }
        add(node, to: &page)
        return page.text
    }

    private static func addCommands(_ report: LoopReport, to page: inout MetricsPage) {
        let rows = report.calls?.rows ?? []
        page.metric("commands_total", "counter", "Commands executed for clients.") {
            for row in rows { $0.sample(row.count.calls, [("command", row.name)]) }
        }
        page.metric(
            "commands_rejected_total", "counter", "Commands rejected before execution."
        ) {
            for row in rows { $0.sample(row.count.rejected, [("command", row.name)]) }
        }
        page.metric("commands_failed_total", "counter", "Commands that returned an error.") {
            for row in rows { $0.sample(row.count.failed, [("command", row.name)]) }
        }
        page.metric(
            "command_duration_seconds", "histogram",
            "Command execution time, excluding replication and fsync."
        ) {
            for row in rows where row.count.calls > 0 {
                $0.histogram(
                    row.buckets, nanoseconds: row.bucketNanoseconds, [("command", row.name)])
            }
        }
        page.metric("error_replies_total", "counter", "Error replies by error code.") {
            for (code, count) in report.errors { $0.sample(UInt64(count), [("code", code)]) }
        }
        page.counter(
            "keyspace_hits_total", report.statistics.keyspaceHits, "Successful key lookups.")
        page.counter(
            "keyspace_misses_total", report.statistics.keyspaceMisses,
            "Failed key lookups.")
        page.counter(
            "expired_keys_total", report.statistics.expiredKeys,
            "Keys deleted on expiry.")
    }

    private static func addConsensus(_ report: LoopReport, to page: inout MetricsPage) {
        let statistics = report.statistics
        page.metric(
            "commit_duration_seconds", "histogram",
            "Write batch latency from proposal to apply."
        ) { $0.histogram(report.commitLatency) }
        page.counter("elections_won_total", statistics.elections, "Raft elections won.")
        page.counter(
            "leaderships_lost_total", statistics.leadershipsLost,
            "Leader step-downs with a write batch in flight.")
        page.counter(
            "proposals_lost_total", statistics.proposalsLost,
            "Write batches overwritten by another leader's entries.")
        page.counter(
            "unknown_outcomes_total", statistics.unknownOutcomes,
            "Requests answered UNCERTAIN.")
        page.counter("redirections_total", statistics.redirections, "Requests answered MOVED.")
        page.counter(
            "follower_reads_total", statistics.followerReads,
            "Reads served by followers on this node.")
        page.counter(
            "read_index_requests_total", statistics.readIndexRequests,
            "Read index requests sent to leaders.")
        page.counter(
            "client_migrations_total", statistics.clientMigrations,
            "Connections moved to their database's event loop.")
        page.counter(
            "relayed_frames_total", statistics.relayedFrames,
            "Peer frames passed between event loops.")
        page.counter(
            "forwards_total", statistics.forwards,
            "Standalone-port requests forwarded to another event loop or node.")
        page.counter(
            "forwards_resent_total", statistics.forwardRefusals,
            "Forwarded requests retried because they were not executed.")
        page.counter(
            "forwards_recovered_total", statistics.recoveredReplies,
            "Forwarded requests whose reply was lost with a leader or a link, and recovered.")
        page.counter(
            "refusals_total", statistics.refusals,
            "Requests rejected because the shard had no leader.")
        page.counter("entries_applied_total", statistics.entriesApplied, "Log entries applied.")
        page.metric("groups", "gauge", "Raft groups with a replica on this node.") {
            $0.sample(UInt64(report.hostedGroupCount), [("state", "hosted")])
            $0.sample(UInt64(report.ledGroupCount), [("state", "led")])
            $0.sample(UInt64(report.haltedGroupCount), [("state", "halted")])
            $0.sample(UInt64(report.idleGroupCount), [("state", "idle")])
        }
        page.counter(
            "missed_heartbeats_total", statistics.missedHeartbeats,
            "Times that idle shards were woken because a peer's heartbeat was late.")
        page.metric(
            "replication_lag_entries", "gauge",
            "Follower lag in log entries, for groups led by this node."
        ) {
            for lag in report.lags {
                $0.sample(lag.entryCount, [("shard", "\(lag.shard)"), ("node", "\(lag.node)")])
            }
        }
        page.counter(
            "state_differences_total", statistics.stateDifferences,
            "Replica divergences detected by checksum comparison.")
    }

    static func addClients(_ report: LoopReport, to page: inout MetricsPage) {
        let statistics = report.statistics
        page.gauge("clients", report.clientCount, "Client connections.")
        page.gauge("tls_clients", report.tlsClientCount, "Client connections using TLS.")
        page.gauge("max_clients", report.clientLimit, "Client connection limit.")
        page.gauge("blocked_clients", report.blockedClientCount, "Blocked clients.")
        page.gauge("subscribers", report.listeners.subscribers, "Pub/Sub clients.")
        page.counter(
            "messages_received_total", statistics.receivedMessages,
            "Messages and keyspace notifications received for this node's subscribers.")
        page.counter(
            "message_gap_disconnections_total", statistics.gapDisconnections,
            "Subscribers that were disconnected because they may have missed a message.")
        page.counter("connections_total", statistics.connections, "Connections accepted.")
        page.counter(
            "connections_rejected_total", statistics.refusedConnections,
            "Connections rejected at the client limit.")
        page.counter(
            "tls_failures_total", statistics.tlsFailures,
            "Client connections closed because TLS failed or was required.")
        page.metric(
            "denials_total", "counter", "Authentication failures and ACL denials, as in ACL LOG."
        ) {
            for (reason, count) in zip(AccessLog.Reason.allCases, report.denialCounts) {
                $0.sample(UInt64(count), [("reason", reason.rawValue)])
            }
        }
        page.counter("requests_total", statistics.commands, "Requests received from clients.")
        page.counter(
            "received_bytes_total", statistics.inputByteCount, "Bytes received from clients.")
        page.counter("sent_bytes_total", statistics.outputByteCount, "Bytes sent to clients.")
        page.counter(
            "stalled_clients_total", statistics.stalledClients,
            "Clients disconnected for not reading replies.")
        page.counter(
            "evicted_clients_total", statistics.evictedClients,
            "Clients disconnected because client buffers exceeded maxmemory-clients.")
        page.counter(
            "abandoned_clients_total", statistics.abandonedClients,
            "Clients that left before their reply during an overload.")
        page.metric("queue_bytes", "gauge", "Queued bytes.") {
            $0.sample(UInt64(report.queues.proposalByteCount), [("queue", "proposals")])
            $0.sample(UInt64(report.queues.outputByteCount), [("queue", "replies")])
        }
        page.metric("queue_length", "gauge", "Queued items.") {
            $0.sample(UInt64(report.queues.waitingClientCount), [("queue", "requests")])
            $0.sample(UInt64(report.queues.diskRequestCount), [("queue", "disk")])
        }
        page.counter(
            "turns_over_5ms_total", statistics.longTurns, "Event-loop iterations longer than 5 ms.")
    }

    private static func addEviction(_ report: LoopReport, to page: inout MetricsPage) {
        let statistics = report.statistics
        page.counter(
            "evicted_keys_total", statistics.evictedKeys,
            "Keys evicted from shards led by this node.")
        page.counter("evicted_bytes_total", statistics.evictedByteCount, "Bytes freed by eviction.")
        page.counter(
            "memory_waits_total", statistics.memoryWaits,
            "Writes that had to wait for free memory.")
        page.gauge(
            "obtainable_memory_bytes", report.obtainableByteCount,
            "Free or evictable memory within the limit; 0 without a limit."
        )
        page.gauge(
            "unfreed_memory_bytes", report.garbageByteCount,
            "Memory of deleted keys awaiting lazy freeing.")
        page.gauge(
            "capture_backlog_bytes", report.queuedEventByteCount,
            "Memory of captured events that have yet to reach their streams.")
    }

    private static func addBacklog(_ report: LoopReport, to page: inout MetricsPage) {
        page.gauge(
            "memory_reserve_bytes", report.queueReserveByteCount,
            "Memory above the limit that lets a full queue drain; 0 without a long queue.")
        func gauge(_ name: String, _ value: Int?, _ help: String) {
            page.metric(name, "gauge", help) {
                guard let backlog = report.backlog, let value else { return }
                $0.sample(
                    UInt64(clamping: value),
                    [("database", backlog.databaseLabel), ("queue", backlog.maskedName)])
            }
        }
        gauge(
            "backlog_length", report.backlog?.length,
            "Elements in the longest queue, once half of the memory limit or quota is used.")
        gauge(
            "backlog_quota_bytes", report.backlog?.quota?.limitByteCount,
            "Memory quota of that queue's database on its shard.")
        gauge(
            "backlog_quota_free_bytes", report.backlog?.quota?.freeByteCount,
            "Unused part of that quota.")
    }

    private static func addStorage(_ report: LoopReport, to page: inout MetricsPage) {
        let statistics = report.statistics
        page.metric(
            "disk_sync_duration_seconds", "histogram",
            "WAL fsync latency."
        ) { $0.histogram(report.diskLatency) }
        page.metric("keys", "gauge", "Keys in shards led by this node, by database.") {
            $0.sample(UInt64(report.sharded.keys), [("database", "sharded")])
            for (number, counts) in report.numberedDatabases.enumerated() {
                $0.sample(UInt64(counts.keys), [("database", "\(number)")])
            }
        }
        page.gauge(
            "keyspace_bytes", report.keyspaceByteCount,
            "Size of the keys and values in this node's replicas.")
        page.gauge(
            "used_memory_bytes", report.memoryByteCount,
            "Data memory used by this node's replicas.")
        page.gauge(
            "max_memory_bytes", report.memoryLimit,
            "Data memory limit; 0 means no limit.")
        page.gauge("journal_segments", report.segmentCount, "WAL segment files.")
        page.gauge(
            "busy_shards", statistics.busyShards, "Replicas running a long script or command.")
        page.counter(
            "scripts_aborted_total", statistics.abortedScripts,
            "Scripts stopped by a limit or by SCRIPT KILL.")
        page.counter("snapshots_taken_total", statistics.snapshotsTaken, "Snapshots taken.")
        page.counter(
            "snapshots_installed_total", statistics.snapshotsInstalled, "Snapshots received.")
        page.counter(
            "wal_entries_read_total", statistics.entriesReadBack,
            "Entries read from the WAL for lagging followers.")
        page.counter(
            "shard_splits_total", statistics.splits, "Shard splits applied on this node.")
        page.counter("full_disks_total", statistics.fullDisks, "Disk-full events.")
        page.counter("hung_disks_total", statistics.hungDisks, "Disk stalls.")
        page.counter(
            "disk_refusals_total", statistics.diskRefusals, "Requests answered MISCONF.")
        page.gauge(
            "disk_full", report.impairment == .noRoom ? 1 : 0,
            "1 if the WAL is out of disk space.")
        page.gauge(
            "disk_hung", report.impairment == .stalled ? 1 : 0,
            "1 if disk writes are stalled.")
        page.counter(
            "memory_refusals_total", statistics.memoryRefusals,
            "Writes rejected with OOM because a replica's node is out of memory.")
    }
}
