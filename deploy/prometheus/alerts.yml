# Alerts of a Martlet cluster, each with what to do. Check: promtool check rules alerts.yml
# They expect that the job which asks the servers is called martlet, as in prometheus.yml.
groups:
  - name: martlet
    rules:
      - alert: MartletServerDown
        expr: up{job="martlet"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} doesn't answer"
          description: >-
            The others have taken over its keys, but one more loss can stop the cluster. Look at its log, and start it
            again. If its disk is lost, start a new server with an empty folder and let it take the place:
            martlet cluster replace OLD-ID NEW-ID.

      - alert: MartletNotReady
        expr: martlet_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} can't serve all of its shards"
          description: >-
            Ask it why: martlet health, or /readyz. While it is not ready, the cluster may survive one failure less.

      - alert: MartletServerUnheard
        expr: sum by (instance) (martlet_peers{state=~"dead|unknown"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} doesn't hear {{ $value }} of the other servers"
          description: >-
            martlet cluster status names them. Look whether they run, then at the network between them. Replace what is
            lost for good.

      - alert: MartletNoLeader
        expr: sum(rate(martlet_refusals_total[3m])) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Requests are refused: some keys have no leader"
          description: >-
            Most of the servers that hold these keys are down, or don't reach each other. martlet cluster status names
            the shards without a leader and the servers that are not alive. Start these, or mend their network.

      - alert: MartletDiskFull
        expr: martlet_disk_full > 0 or increase(martlet_disk_refusals_total[5m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full"
          description: >-
            Writes are refused with MISCONF when most servers are full; reads go on. Make room on the disk of the data
            folder, or enlarge it. The server goes on by itself. Never delete files in the data folder.

      - alert: MartletDiskFills
        expr: martlet_disk_free_bytes / martlet_disk_size_bytes < 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is {{ $value | humanizePercentage }} free"
          description: >-
            Make room, or enlarge the disk, before writes are refused. docs/operating.md says what the data folder's size
            comes from. Never delete files in it.

      - alert: MartletDiskHangs
        expr: martlet_disk_hung > 0 or increase(martlet_hung_disks_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} didn't answer for a while"
          description: >-
            Other servers lead its keys until the disk works again. Look for errors of the disk in the kernel's log
            (dmesg). If it comes back, replace the disk or the machine.

      - alert: MartletMemoryFull
        expr: >-
          (martlet_used_memory_bytes >= (martlet_max_memory_bytes > 0) unless martlet_obtainable_memory_bytes > 0)
          or increase(martlet_memory_refusals_total[5m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses writes for lack of memory"
          description: >-
            Writes that need more memory are answered with OOM; reads and deletions go on. martlet cluster status names
            the full servers, and the setting that limits them. Delete keys or let them expire, choose a maxmemory-policy
            that evicts keys, or raise the limit if the machine has the memory.

      # A full cache is well while it can evict keys.
      - alert: MartletMemoryFills
        expr: >-
          martlet_used_memory_bytes / (martlet_max_memory_bytes > 0) > 0.9
          unless martlet_obtainable_memory_bytes > martlet_max_memory_bytes / 10
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The data of {{ $labels.instance }} takes {{ $value | humanizePercentage }} of its memory"
          description: >-
            Too little of it can be evicted. When it takes all that maxmemory or limits.max-memory allows, writes are
            refused. Delete keys or let them expire, choose a maxmemory-policy that evicts keys, or raise the limit if the
            machine has the memory.

      - alert: MartletWritesWaitForMemory
        expr: rate(martlet_memory_waits_total[2m]) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Writes on {{ $labels.instance }} have waited for evictions for 15 minutes"
          description: >-
            Keys come faster than others are evicted, so writes take longer. Raise maxmemory if the machine has the memory,
            write less at once, or see whether a server is slow: each eviction waits for the disks of most servers.

      - alert: MartletSlowDisk
        expr: >-
          histogram_quantile(0.99, sum by (instance, le) (rate(martlet_disk_sync_duration_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "1 of 100 writes to the disk of {{ $labels.instance }} takes {{ $value | humanizeDuration }}"
          description: >-
            Each write waits for the disks of most servers. See what else uses this disk (iostat -x 1), and give the
            data folder a disk of its own, best an SSD that keeps its cache when the power fails.

      - alert: MartletReplicaBehind
        expr: max by (instance, node) (martlet_replication_lag_entries) > 10000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Server {{ $labels.node }} is {{ $value }} entries behind"
          description: >-
            It doesn't protect the newest writes. martlet cluster status shows whether it is alive. If it is, its disk,
            its processor or its network is too slow: compare them with those of the others.

      - alert: MartletReplicaHalted
        expr: martlet_groups{state="halted"} > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has stopped {{ $value }} of its shards"
          description: >-
            The same write crashed it twice, so it no longer applies that shard. This is a defect of Martlet: keep the
            server's log and report it. The other servers may have stopped the shard too: martlet cluster status.
            docs/operating.md, Recover, says how to go on.

      - alert: MartletReplicasDiffer
        expr: increase(martlet_state_differences_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "A copy on {{ $labels.instance }} differed from the others"
          description: >-
            It has been deleted and copied again, so clients are not affected. But it must not happen: test the
            machine's memory (memtester) and its disk, and report it if both are sound.

      - alert: MartletLeadersChange
        expr: sum(increase(martlet_elections_won_total[10m])) > 100
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Leaders change again and again"
          description: >-
            Each change costs some keys up to half a second. The servers lose sight of each other: look for machines
            that are overloaded or paused, and for packets that get lost. On slow networks raise raft.election-timeout.

      - alert: MartletCertificateExpires
        expr: martlet_tls_certificate_days < 14
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The TLS certificate of {{ $labels.instance }} expires in {{ $value }} days"
          description: >-
            Then clients refuse to connect. Put a new one into tls.cert-file and tls.key-file: it is used within seconds.
            If you have, martlet cluster status says why it isn't.

      - alert: MartletClientsAtLimit
        expr: martlet_clients > 0.9 * martlet_max_clients
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} clients, and soon refuses more"
          description: >-
            See who they are (CLIENT LIST), and whether programs open connections that they don't close. Raise
            limits.max-clients, and LimitNOFILE of the service, if all are needed.

      - alert: MartletDescriptorsRunOut
        expr: process_open_fds{job="martlet"} > 0.9 * process_max_fds{job="martlet"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has nearly as many files and connections open as it may"
          description: >-
            Soon no new client can connect. Raise LimitNOFILE of the service, or ulimit -n.
