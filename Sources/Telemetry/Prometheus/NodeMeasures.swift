/// What the metrics tell of the whole node, beside what each loop counts.
package struct NodeMeasures: Sendable {
    /// `node.name`; empty where it isn't set.
    package var name: String
    package var isReady: Bool
    /// How many other nodes are in each state, as gossip sees them.
    package var peers: [(state: String, count: Int)]
    package var process: ProcessMeasures
    /// `nil` until the directory was measured, and while its disk hangs from the start.
    package var directory: DirectoryMeasures?
    /// See ``Credentials/certificateDayCount(now:)``.
    package var certificateDayCount: Int?
    /// See ``Credentials/certificateEnd``.
    package var certificateEnd: Int64?
    /// `nil` unless the node is starting or catching up.
    package var progress: CatchUpProgress?
    /// `nil` unless the node accepts proxies.
    package var proxies: ProxyCounts?
    /// `nil` without `journal.retention`.
    package var droppedHistoryByteCount: Int?
    package var recoveryWindow: RecoveryWindow?
    /// `nil` unless a backup is recorded.
    package var backupAgeSeconds: Int?
    package var clockSkewSeconds = 0

    package init(
        name: String, isReady: Bool, peers: [(state: String, count: Int)],
        process: ProcessMeasures, directory: DirectoryMeasures?
    ) {
        self.name = name
        self.isReady = isReady
        self.peers = peers
        self.process = process
        self.directory = directory
    }
}

/// What Prometheus' libraries tell of every process.
package struct ProcessMeasures: Equatable, Sendable {
    package var usage: ProcessUsage
    package var virtualByteCount: Int
    package var descriptorCount: Int
    package var descriptorLimit: Int
    /// By the wall clock, since 1970.
    package var startMilliseconds: Int64

    package init(
        usage: ProcessUsage, virtualByteCount: Int, descriptorCount: Int, descriptorLimit: Int,
        startMilliseconds: Int64
    ) {
        self.usage = usage
        self.virtualByteCount = virtualByteCount
        self.descriptorCount = descriptorCount
        self.descriptorLimit = descriptorLimit
        self.startMilliseconds = startMilliseconds
    }
}

/// The data directory, and the file system that it is on.
package struct DirectoryMeasures: Equatable, Sendable {
    /// What the directory takes of the disk.
    package var byteCount: Int
    /// What the node may still take.
    package var freeByteCount: Int
    /// The whole file system.
    package var diskByteCount: Int
    /// `nil` without `journal.retention`.
    package var recoveryWindow: RecoveryWindow?

    package init(byteCount: Int, freeByteCount: Int, diskByteCount: Int) {
        self.byteCount = byteCount
        self.freeByteCount = freeByteCount
        self.diskByteCount = diskByteCount
    }
}

extension MetricsText {
    static func add(certificateEnd: Int64?, to page: inout MetricsPage) {
        guard let certificateEnd else { return }
        page.gauge(
            "tls_certificate_expiry_timestamp_seconds", Int(certificateEnd),
            "Unix time at which the TLS certificate expires.")
    }

    static func add(_ node: NodeMeasures, to page: inout MetricsPage) {
        page.gauge(
            "ready", node.isReady ? 1 : 0,
            "1 if the node is ready (/readyz returns 200).")
        page.metric("peers", "gauge", "Peer nodes by state, as seen by this node.") {
            for peer in node.peers {
                $0.sample(UInt64(peer.count), [("state", peer.state)])
            }
        }
        page.gauge(
            "clock_skew_seconds", node.clockSkewSeconds,
            "Whole seconds between the node's wall clock and the median of its own and its peers'.")
        if let directory = node.directory {
            page.gauge(
                "data_folder_bytes", directory.byteCount,
                "Disk usage of the data directory, including reserved space.")
            page.gauge(
                "disk_free_bytes", directory.freeByteCount,
                "Free space on the data directory's file system.")
            page.gauge(
                "disk_size_bytes", directory.diskByteCount,
                "Size of the data directory's file system."
            )
        }
        if let days = node.certificateDayCount {
            page.gauge(
                "tls_certificate_days", days,
                "Whole days until the node's certificate expires; 0 from its last day on.")
        }
        add(certificateEnd: node.certificateEnd, to: &page)
        if let byteCount = node.droppedHistoryByteCount {
            page.counter(
                "retention_dropped_bytes_total", byteCount,
                "History deleted before its time to free disk space.")
        }
        node.recoveryWindow?.add(to: &page)
        if let seconds = node.backupAgeSeconds {
            page.gauge(
                "last_backup_age_seconds", seconds, "Age of the cluster's last recorded backup.")
        }
        node.proxies?.add(to: &page)
        addCatchUp(node.progress, to: &page)
        add(node.process, to: &page)
    }

    private static func addCatchUp(_ progress: CatchUpProgress?, to page: inout MetricsPage) {
        page.metric("catch_up_phase", "gauge", "1 for the current phase of startup or catch-up.") {
            for phase in CatchUpProgress.Phase.allCases {
                $0.sample(phase == progress?.phase ? 1 : 0, [("phase", phase.name)])
            }
        }
        guard let progress else { return }
        page.gauge("catch_up_percent", progress.percent, "Completed part of the current phase.")
        if let seconds = progress.seconds {
            page.gauge(
                "catch_up_remaining_seconds", seconds,
                "Time left in the current phase at the measured rate.")
        }
    }

    /// By the names that Prometheus' libraries give them ("Writing client libraries", standard metrics).
    static func add(_ process: ProcessMeasures, to page: inout MetricsPage) {
        page.prefix = "process_"
        defer { page.prefix = MetricsPage.ownPrefix }
        page.metric("cpu_seconds_total", "counter", "Process CPU time.") {
            $0.seconds(
                microseconds: process.usage.userMicroseconds + process.usage.systemMicroseconds, [])
        }
        page.gauge(
            "resident_memory_bytes", process.usage.residentByteCount, "Resident memory size.")
        page.gauge(
            "virtual_memory_bytes", process.virtualByteCount, "Virtual memory size.")
        page.gauge("open_fds", process.descriptorCount, "Open file descriptors.")
        page.gauge("max_fds", process.descriptorLimit, "File descriptor limit.")
        page.metric(
            "start_time_seconds", "gauge", "Process start time in seconds since the Unix epoch."
        ) {
            $0.seconds(microseconds: Int(process.startMilliseconds) * 1000, [])
        }
    }
}
