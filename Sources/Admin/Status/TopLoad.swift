import Primitives
import Telemetry

/// The users, client addresses and keys that cause the most load in the cluster.
package struct TopLoad: Codable, Equatable, Sendable {
    package struct Client: Codable, Equatable, Sendable {
        /// A user's name, or an address without its port.
        package var name: String
        package var connections: Int
        /// In bytes.
        package var buffers: Int
        /// Per second, estimated.
        package var requests: Int
    }

    package struct Key: Codable, Equatable, Sendable {
        /// Masked by ``KeyMask``.
        package var key: String
        /// Absent in the sharded keyspace.
        package var database: Int?
        /// Per second, estimated.
        package var requests: Int
    }

    /// The text omits a table unless one of its rows reaches one of these.
    private static let notableConnectionCount = 1000
    private static let notableBufferByteCount = 16 << 20
    private static let notableRequestRate = 1000

    /// Each list has the most requests first.
    package var users: [Client]
    package var addresses: [Client]
    package var keys: [Key]

    init?(_ sources: LoadSources) {
        guard !sources.isEmpty else { return nil }
        users = Self.ranked(sources.users).map(Self.client)
        addresses = Self.ranked(sources.addresses).map(Self.client)
        keys = Self.ranked(sources.keys).map {
            Key(
                key: KeyMask.label($0.name.bytes, truncatedAt: LoadSources.keyByteLimit),
                database: $0.name.database?.number, requests: $0.requestCount)
        }
    }

    /// The tables for `martlet cluster status`, each after an empty line; none on a quiet cluster.
    var tables: [String] {
        Self.table("TOP USER", users) + Self.table("TOP ADDRESS", addresses) + keyTable
    }

    private var keyTable: [String] {
        guard keys.contains(where: { $0.requests >= Self.notableRequestRate }) else { return [] }
        var table = TextTable(["HOT KEY", "DATABASE", "REQUESTS/S"])
        for key in keys {
            table.add([key.key, key.database.map { "\($0)" } ?? "-", "\(key.requests)"])
        }
        return ["", table.text]
    }

    private static func table(_ title: String, _ clients: [Client]) -> [String] {
        let isNotable = clients.contains {
            $0.connections >= notableConnectionCount || $0.buffers >= notableBufferByteCount
                || $0.requests >= notableRequestRate
        }
        guard isNotable else { return [] }
        var table = TextTable([title, "CONNECTIONS", "BUFFERS", "REQUESTS/S"])
        for client in clients {
            table.add([
                client.name, "\(client.connections)", sizeText(client.buffers),
                "\(client.requests)",
            ])
        }
        return ["", table.text]
    }

    private static func ranked(_ tally: LoadTally) -> [LoadTally.Entry] {
        tally.entries.sorted {
            ($0.requestCount, $0.connectionCount, $0.bufferByteCount)
                > ($1.requestCount, $1.connectionCount, $1.bufferByteCount)
        }
    }

    private static func client(_ entry: LoadTally.Entry) -> Client {
        Client(
            name: KeyMask.decoded(entry.name.bytes), connections: entry.connectionCount,
            buffers: entry.bufferByteCount, requests: entry.requestCount)
    }
}
