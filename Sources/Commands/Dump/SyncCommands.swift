import Primitives
import RESP

/// The part of Redis's replication protocol that `redis-cli --rdb` uses.
package enum SyncCommands {
    package static let rows: [Command] = [
        Command(
            "SYNC", "Sends all databases as an RDB file, and closes the connection.",
            since: "1.0.0", group: .server, complexity: "O(N) for N bytes of data.",
            flags: [.admin, .noScript], featureVersion: FeatureVersion.rdbTransfers,
            differs: """
                Serves only `redis-cli --rdb` and `--functions-rdb`, on the standalone port. Replicas \
                are refused. Shards are captured at different times.
                """,
            does: .server(.long), body: .session(.replication)),
        Command(
            "PSYNC replicationid offset:integer", "Refuses a Redis replica.",
            since: "2.8.0", group: .server, complexity: "O(1)", flags: [.admin, .noScript],
            arity: -3, featureVersion: FeatureVersion.rdbTransfers,
            differs: "Always returns an error.",
            does: .server(.brief), body: .session(.replication)),
        Command(
            "REPLCONF", "Sets the connection's options for SYNC.",
            since: "3.0.0", group: .server, complexity: "O(1)",
            flags: [.admin, .noScript, .loading, .stale], arity: -1,
            featureVersion: FeatureVersion.rdbTransfers,
            differs: "Accepts only `capa`, `rdb-only` and `rdb-filter-only functions`.",
            does: .server(.brief), body: .session(.replication)),
    ]
}

/// What a client has set with `REPLCONF`.
package struct SyncOptions: Equatable, Sendable {
    private var isRDBOnly = false
    /// Whether the client accepts a file of unknown length that ends with a marker.
    private var acceptsEndMarker = false
    package private(set) var isFunctionsOnly = false

    package init() {}

    /// Applies a `REPLCONF` request.
    package mutating func configure(_ request: borrowing Request) throws(CommandError) {
        guard !request.count.isMultiple(of: 2) else { throw .syntax }
        for position in stride(from: 1, to: request.count, by: 2) {
            let option = request[position]
            let value = request[position + 1]
            if option.equalsIgnoringCase("capa") {
                if value.equalsIgnoringCase("eof") { acceptsEndMarker = true }
            } else if option.equalsIgnoringCase("rdb-only") {
                isRDBOnly = try value.number("rdb-only", in: 0...1) == 1
            } else if option.equalsIgnoringCase("rdb-filter-only") {
                guard value.equalsIgnoringCase("functions") else {
                    throw CommandError("ERR rdb-filter-only supports only 'functions'")
                }
                isFunctionsOnly = true
            } else {
                throw CommandError(
                    "ERR Martlet has no Redis replicas: REPLCONF accepts only capa, rdb-only and rdb-filter-only"
                )
            }
        }
    }

    /// Fails unless a `SYNC` or `PSYNC` request asks for a file and no replication stream.
    package func check(_ request: borrowing Request) throws(CommandError) {
        guard request[0].equalsIgnoringCase("sync"), isRDBOnly, acceptsEndMarker else {
            throw CommandError(
                "ERR Martlet has no Redis replicas. For an RDB file use 'martlet export', or 'redis-cli --rdb', "
                    + "which must be allowed to send REPLCONF capa eof rdb-only 1 before SYNC")
        }
    }
}
