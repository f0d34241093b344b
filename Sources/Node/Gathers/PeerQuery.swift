import Primitives

/// The part of a ``NodeQuery`` that other nodes and proxies answer, and its wire format.
enum PeerQuery: Sendable {
    case keyspace
    case logSyncs
    case clientList(ClientFilter)
    case killClients(ClientFilter)
    case unblock(id: UInt64, isError: Bool)

    /// What a client of the standalone port needs from peers; `nil` if its own node suffices.
    init?(_ query: NodeQuery) {
        switch query {
        case .report(let wish) where wish.countsAllShards: self = .keyspace
        case .clientList(let filter): self = .clientList(filter)
        case .killClients(let filter, _) where filter.ids != nil: self = .killClients(filter)
        case .unblock(let id, let isError): self = .unblock(id: id, isError: isError)
        default: return nil
        }
    }

    /// What the peer asks of its event loops.
    var nodeQuery: NodeQuery {
        switch self {
        case .keyspace: .keyspace
        case .logSyncs: .logSyncs
        case .clientList(let filter): .clientList(filter)
        case .killClients(let filter): .killClients(filter, isOldForm: false)
        case .unblock(let id, let isError): .unblock(id: id, isError: isError)
        }
    }

    /// The one client that the query acts on.
    var targetClientID: UInt64? {
        switch self {
        case .keyspace, .logSyncs, .clientList: nil
        case .killClients(let filter): filter.ids?.first
        case .unblock(let id, _): id
        }
    }

    var timeoutMilliseconds: Int {
        switch self {
        // Health checks call INFO, commonly with a timeout of one second.
        case .keyspace: 400
        case .logSyncs, .clientList: 1000
        case .killClients, .unblock: 3000
        }
    }

    // MARK: Wire format

    func encode(into bytes: inout [UInt8]) {
        switch self {
        case .keyspace: bytes.append(1)
        case .logSyncs: bytes.append(2)
        case .clientList(let filter):
            bytes.append(3)
            filter.encode(into: &bytes)
        case .killClients(let filter):
            bytes.append(4)
            filter.encode(into: &bytes)
        case .unblock(let id, let isError):
            bytes.append(5)
            bytes.append(littleEndian: id)
            bytes.append(isError ? 1 : 0)
        }
    }

    init(reading reader: inout ByteReader, now: Moment) throws(DecodingFailure) {
        switch try reader.read(UInt8.self, "query") {
        case 1: self = .keyspace
        case 2: self = .logSyncs
        case 3: self = .clientList(try ClientFilter(reading: &reader, now: now))
        case 4: self = .killClients(try ClientFilter(reading: &reader, now: now))
        case 5:
            self = .unblock(
                id: try reader.read(UInt64.self, "client ID"),
                isError: try reader.read(UInt8.self, "unblock reason") != 0)
        default: throw DecodingFailure(what: "query", offset: reader.offset - 1)
        }
    }

    static func encode(_ result: QueryResult, into bytes: inout [UInt8]) {
        switch result {
        case .keyspace(let counts): counts.encode(into: &bytes)
        case .logSyncs(let syncs): for sync in syncs { sync.encode(into: &bytes) }
        case .count(let count): bytes.append(littleEndian: UInt64(count))
        case .clients(let lines):
            for line in lines where bytes.count + line.text.utf8.count < PeerQueries.byteLimit {
                bytes.append(littleEndian: line.id)
                bytes.append(sized: line.text)
            }
        default: preconditionFailure("no peer asks for \(result)")
        }
    }

    /// Reads the rest of a frame as the result of this query.
    func result(reading reader: inout ByteReader) throws(DecodingFailure) -> QueryResult {
        switch self {
        case .keyspace: return .keyspace(try KeyspaceCounts(reading: &reader))
        case .killClients, .unblock: return .count(try reader.readQuantity("client count"))
        case .logSyncs:
            var syncs: [LogSync] = []
            while !reader.isAtEnd { syncs.append(try LogSync(reading: &reader)) }
            return .logSyncs(syncs)
        case .clientList:
            var lines: [ClientLine] = []
            while !reader.isAtEnd {
                let id = try reader.read(UInt64.self, "client ID")
                lines.append(ClientLine(id: id, text: try reader.readText("client")))
            }
            return .clients(lines)
        }
    }
}
