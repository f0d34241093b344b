/// A node's limits on clients, memory and snapshots.
package struct NodeLimits: Equatable, Sendable {
    /// A constant, because the request path compares with it.
    package static var standardWriteByteCount: Int { 64 << 20 }

    package var clientCount: Int
    /// `nil`: the limit follows from the machine's memory.
    package var maxMemoryByteCount: Explicit<Int?>
    package var evictionPolicy: String
    package var databaseRules: String
    package var requests: RequestLimits
    package var queryBufferByteCount: Int
    package var writeByteCount: Int
    package var outputPauseByteCount: Int
    package var outputCloseByteCount: Int
    package var outputCloseMilliseconds: Int
    package var entryCacheByteCount: Int
    package var snapshotLogByteCount: Int
    package var snapshotTransferByteCount: Int
    /// ``maxMemoryByteCount``, or what the node has chosen at startup; 0: no limit.
    package var memoryByteCount: Int

    package init() { self = NodeSettings.standard.limits }

    init(_ table: inout SettingsTable) {
        clientCount = table.declare(
            "limits.max-clients", .integer(1...Int(UInt32.max)), default: 10_000,
            """
            Maximum connections across all client ports (Redis: maxclients). Lowered, with a warning, to fit \
            the file descriptor limit.
            """)
        maxMemoryByteCount = table.declare(
            "limits.max-memory", .optionalByteCount(0...maximumLimit), default: nil,
            """
            Data memory limit (Redis: maxmemory); 0: no limit. "auto": host or cgroup memory divided by 1.4, leaving at \
            least 256 MB. At the limit, every shard with a replica here evicts keys or \
            refuses writes that need memory. For process overhead, see docs/capacity.md.
            """)
        evictionPolicy = table.declare(
            "limits.eviction-policy", .choice(EvictionPolicy.names),
            default: EvictionPolicy.none.rawValue,
            """
            Eviction policy (Redis: maxmemory-policy); see docs/capacity.md. Must match on all nodes.
            """)
        databaseRules = table.declare(
            "limits.databases", .databaseRules, default: "",
            "Per-database eviction policies and quotas. Must match on all nodes.")
        requests = RequestLimits(&table)
        queryBufferByteCount = table.declare(
            "limits.query-buffer", .byteCount(65536...maximumRequest), default: 1 << 30,
            """
            Unprocessed input above which a client is disconnected (Redis: client-query-buffer-limit).
            """)
        writeByteCount = table.declare(
            "limits.max-write-size", .byteCount(1024...(64 << 20)),
            default: Self.standardWriteByteCount,
            """
            Maximum size of a write command and, on the standalone port, of any command with keys. \
            At the default, a write or transaction may be up to eight times as large if memory allows.
            """)
        outputPauseByteCount = table.declare(
            "limits.client-output-pause", .byteCount(16384...maximumLimit), default: 1 << 20,
            "Unread output at which a client's requests are paused (backpressure).")
        outputCloseByteCount = table.declare(
            "limits.client-output-close", .byteCount(16384...maximumLimit), default: 64 << 20,
            "Unread output at which a stalled client is disconnected.")
        outputCloseMilliseconds = table.declare(
            "limits.client-output-close-after", .milliseconds(1000...86_400_000), default: 60_000,
            "Time without reading after which a client over limits.client-output-close is disconnected."
        )
        entryCacheByteCount = table.declare(
            "limits.entry-cache", .byteCount((1 << 20)...maximumLimit), default: 64 << 20,
            "Cache of recent log entries for followers, per event loop.")
        snapshotLogByteCount = table.declare(
            "journal.snapshot-after", .byteCount((1 << 20)...maximumLimit), default: 64 << 20,
            "Log size per shard that triggers a snapshot; at least the last snapshot's size.")
        snapshotTransferByteCount = table.declare(
            "journal.snapshot-bandwidth", .byteCount((1 << 20)...maximumLimit), default: 64 << 20,
            """
            Total outgoing snapshot bandwidth per second, for followers too far behind to catch up from the log.
            """)
        memoryByteCount = maxMemoryByteCount ?? 0
    }
}

/// How long a request may be.
package struct RequestLimits: Equatable, Sendable {
    /// For requests that were accepted once, whatever the settings say now.
    package static var unlimited: Self { Self(argumentCount: .max, bulkByteCount: .max) }

    package var argumentCount: Int
    package var bulkByteCount: Int
    /// Bytes of a line: an inline command or a length.
    package var lineByteCount = 64 << 10

    package init() { self = NodeSettings.standard.limits.requests }

    package init(argumentCount: Int, bulkByteCount: Int) {
        self.argumentCount = argumentCount
        self.bulkByteCount = bulkByteCount
    }

    init(_ table: inout SettingsTable) {
        argumentCount = table.declare(
            "limits.max-arguments", .integer(16...Int(Int32.max)), default: Int(Int32.max),
            "Maximum arguments per command, including its name.")
        bulkByteCount = table.declare(
            "limits.max-bulk-length", .byteCount(1024...maximumRequest), default: 512 << 20,
            "Maximum size of one argument (Redis: proto-max-bulk-len).")
    }
}

let maximumLimit = 1 << 40
/// Offsets in a request are 32-bit numbers.
private let maximumRequest = 1 << 31
