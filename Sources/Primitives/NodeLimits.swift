/// What a node takes and keeps at most, as an operator sets it; the settings `limits.…` and `journal.…` say more.
package struct NodeLimits: Equatable, Sendable {
    /// Clients of the whole node, as far as there are file descriptors.
    package var clientCount = 10_000
    /// What the data of the whole node may take in memory; 0: no limit (Redis: `maxmemory`).
    package var memoryByteCount = 0
    /// The name of an ``EvictionPolicy``, and the text of ``EvictionRules`` for single databases.
    package var evictionPolicy = EvictionPolicy.none.rawValue
    package var databaseRules = ""
    package var requests = RequestLimits()
    /// Unparsed bytes that a connection may hold (Redis: `client-query-buffer-limit`).
    package var queryBufferByteCount = 1 << 30
    /// The largest write request.
    package var writeByteCount = 64 << 20
    /// Past this much unsent output, a connection's requests wait.
    package var outputPauseByteCount = 1 << 20
    /// A connection with this much unsent output is closed when none of it has left for
    /// ``outputCloseMilliseconds``.
    package var outputCloseByteCount = 64 << 20
    package var outputCloseMilliseconds = 60_000
    /// Recent log entries kept in memory, for all shards of a loop together.
    package var entryCacheByteCount = 64 << 20
    /// A shard is snapshotted when its log is longer than this and twice its last snapshot.
    package var snapshotLogByteCount = 64 << 20
    /// How many bytes of snapshots are sent in a second, to all peers together.
    package var snapshotTransferByteCount = 64 << 20

    package init() {}
}

/// How long a request may be.
package struct RequestLimits: Equatable, Sendable {
    /// Arguments of one request, the name included.
    package var argumentCount = Int(Int32.max)
    /// Bytes of one argument (Redis: `proto-max-bulk-len`).
    package var bulkByteCount = 512 << 20
    /// Bytes of a line: an inline command or a length.
    package var lineByteCount = 64 << 10

    package init() {}
}

extension RequestLimits {
    /// For requests that were accepted once, whatever the settings say now.
    package static var unlimited: RequestLimits {
        var limits = RequestLimits()
        limits.argumentCount = .max
        limits.bulkByteCount = .max
        return limits
    }
}
