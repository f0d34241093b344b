import Primitives
import Sessions
import Telemetry

/// The part of a ``NodeQuery`` that other nodes and proxies answer, and its wire format.
package enum PeerQuery: Sendable {
    case keyspace
    case logSyncs
    case loans
    case invalidate(RedirectNotice)
    case clientList(ClientFilter)
    case killClients(ClientFilter)
    case unblock(id: UInt64, isError: Bool)
    /// Replaced by ``counterSamples(withCalls:)`` from feature version 15 on.
    case executionCounts(withCalls: Bool)
    case counterSamples(withCalls: Bool)
    case nodeMemory
    case resetStatistics
    case slowLog(count: Int)
    case slowLogCount
    case resetSlowLog
    case scriptDenials
    case resetScriptDenials
    case pause(PauseNotice)
    case monitorLines(poller: UInt64)
    /// The whole `ACL LOG`. Below feature version 15 there are only ``scriptDenials``.
    case denials
    case resetDenials
    case tlsPolicy(TLSPolicy)
    case keySamples(observer: UInt64, isLast: Bool)
    case inventory(InventoryQuery)

    /// What a client of the standalone port needs from peers; empty if its own node suffices. ``PeerCounters`` asks for counters.
    package static func parts(of query: NodeQuery, isProxy: Bool = false) -> [PeerQuery] {
        switch query {
        case .report(let options):
            var parts: [PeerQuery] = options.countsAllShards ? [.keyspace] : []
            if isProxy, options.takes("memory") { parts.append(.nodeMemory) }
            return parts
        case .clientList(let filter): return [.clientList(filter)]
        case .killClients(let filter, _) where !filter.isTypeOnly: return [.killClients(filter)]
        case .clusterPause(let notice): return [.pause(notice)]
        case .unblock(let id, let isError): return [.unblock(id: id, isError: isError)]
        case .redirect(let options):
            return [.invalidate(RedirectNotice(target: options.redirect ?? 0))]
        case .resetStatistics: return [.resetStatistics]
        case .slowLog(let count, _): return [.slowLog(count: count)]
        case .slowLogCount: return [.slowLogCount]
        case .resetSlowLog: return [.resetSlowLog]
        case .accessLog: return [.scriptDenials]
        case .resetAccessLog: return [.resetScriptDenials]
        case .clusterAccessLog: return [.denials]
        case .resetClusterAccessLog: return [.resetDenials]
        case .tlsPolicy(let policy): return [.tlsPolicy(policy)]
        default: return []
        }
    }

    /// Whether it concerns what leaders record. Proxies are then not asked.
    var isAboutStatistics: Bool {
        switch self {
        case .keyspace, .logSyncs, .clientList, .killClients, .unblock, .invalidate, .pause,
            .monitorLines, .denials, .resetDenials, .tlsPolicy, .resetStatistics, .keySamples,
            .inventory, .loans:
            false
        case .executionCounts, .counterSamples, .nodeMemory, .slowLog, .slowLogCount, .resetSlowLog,
            .scriptDenials, .resetScriptDenials:
            true
        }
    }

    /// Whether its answer is for ``PeerCounters``.
    package var isAboutCounters: Bool {
        switch self {
        case .executionCounts, .counterSamples: true
        default: false
        }
    }

    /// The feature version that a peer needs to decode it.
    var featureVersion: UInt16 {
        switch self {
        case .pause, .monitorLines, .denials, .resetDenials, .tlsPolicy, .counterSamples,
            .nodeMemory:
            FeatureVersion.clusterWideControls
        case .executionCounts, .resetStatistics: FeatureVersion.statisticsQueries
        case .keySamples, .inventory: FeatureVersion.keySamples
        case .loans: FeatureVersion.spreadRules
        default: FeatureVersion.peerQueries
        }
    }

    /// How many nodes relay a proxy's query to the other proxies. With two, a hung one hides none, but denials would count twice.
    var relayCount: Int { if case .denials = self { 1 } else { 2 } }

    /// What the peer asks of its event loops.
    package var nodeQuery: NodeQuery {
        switch self {
        case .keyspace: .keyspace
        case .logSyncs: .logSyncs
        case .loans: .loans
        case .invalidate(let notice): .invalidate(notice)
        case .clientList(let filter): .clientList(filter)
        case .killClients(let filter): .killClients(filter, isOldForm: false)
        case .unblock(let id, let isError): .unblock(id: id, isError: isError)
        case .executionCounts(let withCalls): .executionCounts(withCalls: withCalls)
        case .counterSamples(let withCalls): .counterSamples(withCalls: withCalls)
        case .nodeMemory: .nodeMemory
        case .resetStatistics: .resetStatistics
        case .slowLog(let count): .slowLog(count: count, isClusterWide: true)
        case .slowLogCount: .slowLogCount
        case .resetSlowLog: .resetSlowLog
        case .scriptDenials: .scriptDenials
        case .resetScriptDenials: .resetScriptDenials
        case .pause(let notice): .clusterPause(notice)
        case .monitorLines(let poller): .monitorLines(poller: poller)
        case .denials: .clusterAccessLog(count: .max, at: .zero)
        case .resetDenials: .resetClusterAccessLog
        case .tlsPolicy(let policy): .tlsPolicy(policy)
        case .keySamples(let observer, let isLast): .keySamples(observer: observer, isLast: isLast)
        case .inventory(let query): .inventory(query)
        }
    }

    /// The one client that the query acts on.
    package var targetClientID: UInt64? {
        switch self {
        case .killClients(let filter): filter.ids?.first
        case .unblock(let id, _): id
        case .invalidate(let notice): notice.target
        default: nil
        }
    }

    /// Whether it has done its job once any node or proxy has found a client.
    var seeksOneClient: Bool {
        if case .killClients(let filter) = self, filter.address != nil { return true }
        return targetClientID != nil
    }

    var timeoutMilliseconds: Int {
        switch self {
        // Health checks call INFO, commonly with a timeout of one second.
        case .keyspace, .executionCounts, .counterSamples, .nodeMemory: 400
        case .killClients, .unblock, .tlsPolicy: 3000
        case .keySamples: 5000
        default: 1000
        }
    }

    // MARK: Wire format

    func encode(into bytes: inout [UInt8]) {
        switch self {
        case .keyspace: bytes.append(1)
        case .logSyncs: bytes.append(2)
        case .loans: bytes.append(80)
        case .invalidate(let notice):
            bytes.append(32)
            notice.encode(into: &bytes)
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
        case .executionCounts(let withCalls): bytes += [16, withCalls ? 1 : 0]
        case .resetStatistics: bytes.append(17)
        case .slowLog(let count):
            bytes.append(18)
            bytes.append(littleEndian: UInt64(count))
        case .slowLogCount: bytes.append(19)
        case .resetSlowLog: bytes.append(20)
        case .scriptDenials: bytes.append(21)
        case .resetScriptDenials: bytes.append(22)
        case .counterSamples(let withCalls): bytes += [23, withCalls ? 1 : 0]
        case .nodeMemory: bytes.append(24)
        case .pause(let notice):
            bytes.append(48)
            notice.encode(into: &bytes)
        case .monitorLines(let poller):
            bytes.append(49)
            bytes.append(littleEndian: poller)
        case .denials: bytes.append(50)
        case .resetDenials: bytes.append(51)
        case .tlsPolicy(let policy):
            bytes.append(52)
            policy.encode(into: &bytes)
        case .keySamples(let observer, let isLast):
            bytes.append(64)
            bytes.append(littleEndian: observer)
            bytes.append(isLast ? 1 : 0)
        case .inventory(let query):
            bytes.append(65)
            query.encode(into: &bytes)
        }
    }

    package init(reading reader: inout ByteReader, now: Moment) throws(DecodingFailure) {
        switch try reader.read(UInt8.self, "query") {
        case 1: self = .keyspace
        case 2: self = .logSyncs
        case 80: self = .loans
        case 32: self = .invalidate(try RedirectNotice(reading: &reader))
        case 3: self = .clientList(try ClientFilter(reading: &reader, now: now))
        case 4: self = .killClients(try ClientFilter(reading: &reader, now: now))
        case 5:
            self = .unblock(
                id: try reader.read(UInt64.self, "client ID"),
                isError: try reader.read(UInt8.self, "unblock reason") != 0)
        case 16: self = .executionCounts(withCalls: try reader.read(UInt8.self, "sections") != 0)
        case 17: self = .resetStatistics
        case 18: self = .slowLog(count: try reader.readQuantity("entry count"))
        case 19: self = .slowLogCount
        case 20: self = .resetSlowLog
        case 21: self = .scriptDenials
        case 22: self = .resetScriptDenials
        case 23: self = .counterSamples(withCalls: try reader.read(UInt8.self, "sections") != 0)
        case 24: self = .nodeMemory
        case 48: self = .pause(try PauseNotice(reading: &reader))
        case 49: self = .monitorLines(poller: try reader.read(UInt64.self, "poller"))
        case 50: self = .denials
        case 51: self = .resetDenials
        case 52: self = .tlsPolicy(try TLSPolicy(reading: &reader))
        case 64:
            self = .keySamples(
                observer: try reader.read(UInt64.self, "observer"),
                isLast: try reader.read(UInt8.self, "last poll") != 0)
        case 65: self = .inventory(try InventoryQuery(reading: &reader))
        default: throw DecodingFailure(what: "query", offset: reader.offset - 1)
        }
    }

    static func encode(_ result: QueryResult, into bytes: inout [UInt8]) {
        switch result {
        case .keyspace(let counts): counts.encode(into: &bytes)
        case .logSyncs(let syncs): for sync in syncs { sync.encode(into: &bytes) }
        case .loans(let reports): for report in reports { report.encode(into: &bytes) }
        case .count(let count): bytes.append(littleEndian: UInt64(count))
        case .clients(let lines):
            for line in lines where bytes.count + line.text.utf8.count < QueryResult.byteLimit {
                bytes.append(littleEndian: line.id)
                bytes.append(sized: line.text)
            }
        case .report(let report): ExecutionCounts(report).encode(into: &bytes)
        case .counterSamples(let samples): for sample in samples { sample.encode(into: &bytes) }
        case .nodeMemory(let memory): memory.encode(into: &bytes)
        case .slowEntries(let excerpt): excerpt.encode(into: &bytes)
        case .encoded(let records): if records.count < QueryResult.byteLimit { bytes += records }
        case .pause(let report): report.encode(into: &bytes)
        case .done: break
        default: preconditionFailure("no peer asks for \(result)")
        }
    }

    /// Reads the rest of a frame as the result of this query.
    package func result(reading reader: inout ByteReader, now: Instant) throws(DecodingFailure)
        -> QueryResult
    {
        switch self {
        case .resetStatistics, .resetSlowLog, .resetScriptDenials, .resetDenials: return .done
        case .monitorLines:
            return .encoded(try reader.readBytes(reader.remainingByteCount, "lines"))
        case .keySamples, .inventory:
            // The admin listener decodes them, off the event loop.
            return .encoded(try reader.readBytes(reader.remainingByteCount, "samples"))
        case .denials:
            // They stay encoded, because a relay passes them on.
            var copy = reader
            _ = try AccessLog(reading: &copy, now: now)
            return .encoded(try reader.readBytes(reader.remainingByteCount, "denials"))
        case .executionCounts: return .executionCounts(try ExecutionCounts(reading: &reader))
        case .counterSamples:
            var samples: [CounterSample] = []
            while !reader.isAtEnd { samples.append(try CounterSample(reading: &reader)) }
            return .counterSamples(samples)
        case .nodeMemory: return .nodeMemory(try NodeMemory(reading: &reader))
        case .pause: return .pause(try PauseReport(reading: &reader))
        case .slowLog: return .slowEntries(try SlowLogExcerpt(reading: &reader))
        case .tlsPolicy: return .count(try reader.readQuantity("failure count"))
        case .slowLogCount: return .count(try reader.readQuantity("entry count"))
        case .scriptDenials:
            return .denials(try AccessLog(reading: &reader, onlyScripts: true, now: now))
        case .keyspace: return .keyspace(try KeyspaceCounts(reading: &reader))
        case .killClients, .unblock, .invalidate:
            return .count(try reader.readQuantity("client count"))
        case .logSyncs:
            var syncs: [LogSync] = []
            while !reader.isAtEnd { syncs.append(try LogSync(reading: &reader)) }
            return .logSyncs(syncs)
        case .loans:
            var reports: [LoanProgress] = []
            while !reader.isAtEnd { reports.append(try LoanProgress(reading: &reader)) }
            return .loans(reports)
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
