# Alerts of a Martlet cluster, each with what to do. Check: promtool check rules alerts.yml
# They expect the scrape job to be named martlet, as in prometheus.yml.
groups:
  - name: martlet
    rules:
      - alert: MartletServerDown
        expr: up{job="martlet"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is down"
          description: >-
            Its shards have failed over, but one more failure can lose quorum. Check its log and restart it. If its
            disk is lost, start a node with an empty data directory and run: martlet cluster replace OLD NEW.

      - alert: MartletNotReady
        expr: martlet_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          description: >-
            martlet health or /readyz gives the reason. Fault tolerance may be reduced until the node is ready.

      - alert: MartletProxyNotReady
        expr: martlet_proxy_ready == 0 or martlet_proxy_leaderless_shards > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Proxy {{ $labels.instance }} cannot serve all shards"
          description: >-
            Its /readyz and its log name the nodes that refuse it or that it cannot reach.

      - alert: MartletServerUnheard
        expr: sum by (instance) (martlet_peers{state=~"dead|unknown"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} can't reach {{ $value }} of its peers"
          description: >-
            martlet cluster status names them. Check that they are running, then check the network. Replace nodes that
            are permanently lost.

      - alert: MartletNoLeader
        expr: sum(rate(martlet_refusals_total[3m])) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Requests are refused: some shards have no leader"
          description: >-
            These shards have lost quorum. martlet cluster status lists them and the unreachable nodes. Restart those
            nodes, or restore connectivity.

      - alert: MartletDiskFull
        expr: martlet_disk_full > 0 or increase(martlet_disk_refusals_total[5m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full"
          description: >-
            Writes fail with MISCONF when no quorum has disk space; reads continue. Free disk space or enlarge the
            volume, and the node recovers automatically. Never delete files in the data directory.

      - alert: MartletDiskFills
        expr: martlet_disk_free_bytes / martlet_disk_size_bytes < 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is {{ $value | humanizePercentage }} free"
          description: >-
            Free disk space or enlarge the volume before writes are refused. docs/capacity.md explains disk usage.
            Never delete files in the data directory.

      - alert: MartletDiskHangs
        expr: martlet_disk_hung > 0 or increase(martlet_hung_disks_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} stalled"
          description: >-
            Other nodes lead its shards until the disk recovers. Check the kernel log (dmesg) for I/O errors. If this
            recurs, replace the disk or the host.

      - alert: MartletMemoryFull
        expr: >-
          (martlet_used_memory_bytes >= (martlet_max_memory_bytes > 0) unless martlet_obtainable_memory_bytes > 0)
          or increase(martlet_memory_refusals_total[5m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses writes for lack of memory"
          description: >-
            Writes that need memory fail with OOM; reads and deletes continue. martlet cluster status names the full
            nodes and the limiting setting. Delete or expire keys, enable eviction with maxmemory-policy, or raise the
            limit if the host has free memory.

      # A full cache is healthy while it can evict keys.
      - alert: MartletMemoryFills
        expr: >-
          martlet_used_memory_bytes / (martlet_max_memory_bytes > 0) > 0.9
          unless martlet_obtainable_memory_bytes > martlet_max_memory_bytes / 10
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its memory limit"
          description: >-
            Too little data is evictable. Writes are refused at maxmemory or limits.max-memory. Delete or expire keys,
            enable eviction with maxmemory-policy, or raise the limit if the host has free memory.

      - alert: MartletQueueGrows
        expr: >-
          martlet_backlog_length and delta(martlet_backlog_length[5m]) > 0
          and (
            predict_linear(martlet_backlog_quota_free_bytes[5m], 900) <= 0
            or martlet_backlog_length and ignoring (database, queue)
              (predict_linear(martlet_obtainable_memory_bytes[5m], 900) <= 0 and martlet_max_memory_bytes > 0)
          )
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Queue {{ $labels.queue }} in database {{ $labels.database }} is filling the memory of {{ $labels.instance }}"
          description: >-
            Its length is {{ $value | humanize }}. At the current rate, memory reaches maxmemory or the database's quota
            within 15 minutes, and the queue's producers then get OOM. Start more workers, or slow down the producers.

      - alert: MartletQueueFull
        expr: >-
          martlet_backlog_length and ignoring (database, queue) (
            martlet_used_memory_bytes >= (martlet_max_memory_bytes > 0) unless martlet_obtainable_memory_bytes > 0
            or increase(martlet_memory_refusals_total[5m]) > 0
          )
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses the producers of queue {{ $labels.queue }} in database {{ $labels.database }}"
          description: >-
            Memory is full, and the queue's length is {{ $value | humanize }}. Workers and other writes use the reserve
            (maxmemory-reserve). Start more workers, or raise the limit if the host has free memory.

      # Producers are refused just below the quota, where their next job doesn't fit.
      - alert: MartletQueueQuotaFull
        expr: martlet_backlog_quota_free_bytes <= martlet_backlog_quota_bytes / 50
        labels: {severity: critical}
        annotations:
          summary: "The quota of database {{ $labels.database }} is full, and refuses the producers of queue {{ $labels.queue }}"
          description: >-
            Workers and other writes use the reserve (maxmemory-reserve). Start more workers, or raise the quota in
            maxmemory-databases.

      - alert: MartletWritesWaitForMemory
        expr: rate(martlet_memory_waits_total[2m]) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Eviction has delayed writes on {{ $labels.instance }} for 15 minutes"
          description: >-
            Writes are outpacing eviction. Raise maxmemory if the host has free memory, reduce the write rate, or look
            for a slow node: each eviction is committed by a quorum.

      - alert: MartletSlowDisk
        expr: >-
          histogram_quantile(0.99, sum by (instance, le) (rate(martlet_disk_sync_duration_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "p99 WAL fsync latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          description: >-
            Each write waits for fsync on a quorum. Check for I/O contention (iostat -x 1), and put the data directory
            on a dedicated disk, ideally an SSD with power-loss protection.

      - alert: MartletReplicaBehind
        expr: max by (instance, node) (martlet_replication_lag_entries) > 10000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} is {{ $value }} entries behind"
          description: >-
            Recent writes are under-replicated. Check in martlet cluster status that the node is alive, then compare
            its disk, CPU and network with those of its peers.

      - alert: MartletReplicaHalted
        expr: martlet_groups{state="halted"} > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has halted {{ $value }} of its replicas"
          description: >-
            The same log entry crashed the node twice, so it no longer applies that shard's log. This is a bug in
            Martlet: keep the node's log and report it. martlet cluster status shows whether other replicas have
            halted too. See docs/troubleshooting.md, Recover.

      - alert: MartletReplicasDiffer
        expr: increase(martlet_state_differences_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "A replica on {{ $labels.instance }} diverged from the majority"
          description: >-
            The replica is rebuilt automatically. Divergence indicates corruption or a bug: test the host's memory
            (memtester) and disk, and report it if both are healthy.

      - alert: MartletLeadersChange
        expr: sum(increase(martlet_elections_won_total[10m])) > 100
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Frequent leader elections"
          description: >-
            Each election pauses one shard for up to half a second. Look for overloaded or paused hosts, and for
            packet loss. On high-latency networks, raise raft.election-timeout.

      - alert: MartletClockSkew
        expr: martlet_clock_skew_seconds >= 2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} is {{ $value | humanizeDuration }} off"
          description: >-
            Check NTP on that host. Absolute times such as EXPIREAT follow the clocks on which most nodes agree, so they
            go wrong if more clocks do. martlet cluster status compares all of them.

      - alert: MartletCertificateExpires
        expr: martlet_tls_certificate_days < 14 or martlet_proxy_tls_certificate_days < 14
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The TLS certificate of {{ $labels.instance }} expires in {{ $value }} days"
          description: >-
            Clients reject an expired certificate. Replace tls.cert-file and tls.key-file; they are reloaded within
            seconds. martlet cluster status reports a failed reload.

      # For daily backups. The metric exists from the first recorded backup on.
      - alert: MartletBackupOverdue
        expr: min without (instance, pod) (martlet_last_backup_age_seconds) > 26 * 3600
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The last good backup is {{ $value | humanizeDuration }} old"
          description: >-
            Read the backup job's log (journalctl -u martlet-backup). Earlier backups are kept. If this cluster no
            longer needs backups, send it BACKUP.RECORD 0.

      - alert: MartletRecoveryWindowShrunk
        expr: martlet_recovery_window_seconds and martlet_recovery_window_shrunk == 1
        labels: {severity: warning}
        annotations:
          summary: "The recovery window of {{ $labels.instance }} has shrunk to {{ $value | humanizeDuration }}"
          description: >-
            The node lost history before journal.retention had passed; its log has the cause. Free disk space, and
            take a backup. The alert ends when the window has grown back.

      - alert: MartletClientsAtLimit
        expr: martlet_clients > 0.9 * martlet_max_clients
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} clients, close to its limit"
          description: >-
            Check CLIENT LIST for connection leaks. If all connections are needed, raise limits.max-clients and the
            service's LimitNOFILE.

      - alert: MartletDescriptorsRunOut
        expr: process_open_fds{job="martlet"} > 0.9 * process_max_fds{job="martlet"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is close to its file descriptor limit"
          description: >-
            New connections will soon fail. Raise the service's LimitNOFILE, or ulimit -n.
