import Commands
import Expectations
import Primitives
import RESP
import Testing

@testable import Node
@testable import NodeProtocol
@testable import ScatterGather
@testable import Sessions
@testable import ShardState
@testable import Telemetry

@Suite("Query frames") struct QueryFrameTests {
    private static let now = ComponentRig.now

    /// Each query with an answer to it, and the asker's own part.
    private func samples() -> [(query: PeerQuery, answer: QueryResult, own: QueryResult)] {
        let filter = ClientFilter(
            ids: [1, 2], kind: .normal, isStandaloneOnly: true, user: .standard, address: "a:1",
            localAddress: "b:2", age: 3, askedAt: Self.now)
        var (keyspace, database) = (KeyspaceCounts(), DatabaseCounts())
        (database.keys, database.deadlines, database.meanDeadline) = (5, 2, 1.8e12)
        keyspace.add(
            .init(appliedIndex: LogIndex(9), isLeader: true, databases: [database, database]),
            of: GroupID(1))
        let sync = LogSync(
            group: GroupID(1), replica: ReplicaID(1),
            configuration: Configuration(voters: [
                Member(replica: ReplicaID(1), node: ComponentRig.node)
            ]), end: .init(), synced: .init())
        var report = LoopReport()
        report.errors["ERR"] = 2
        report.calls = CommandCalls(["get", "set"], stopwatch: { 0 })
        report.calls?.configure(tracksLatency: true, slowMicroseconds: -1, eventMilliseconds: 0)
        report.calls?.executed(1, failed: true, inSubrequests: 5000)
        var slowLog = SlowLog()
        slowLog.add(
            SlowEntry(
                id: 0, wallNanoseconds: 1, microseconds: 2, arguments: [[3], [4]], address: "a:1",
                name: [5],
                origin: .init(incarnation: 6, connection: ConnectionID(index: 7, generation: 8))),
            limit: 9, loop: (0, 1))
        var denials = AccessLog()
        denials.add(
            .init(reason: .key, context: .lua, object: [1], user: .standard), client: "id=1",
            now: Self.now)
        var notice = RedirectNotice(target: 1)
        notice.keys = [[2], [3, 4]]
        let paused = QueryResult.pause(PauseReport(version: 7, drainedShards: [GroupID(1)]))
        let sample = CounterSample(loop: 1, run: 2, counts: ExecutionCounts(report))
        let pairs: [(PeerQuery, QueryResult)] = [
            (.pause(.hold(id: 1, .all)), paused), (.pause(.unpause(version: 2)), paused),
            (.pause(.begin(hold: 1, version: 2, .writes, milliseconds: 3)), paused),
            (.pause(.cancelled(version: 2)), paused), (.resetDenials, .done),
            (.monitorLines(poller: 1), .encoded(Array("+1.0 [0 a:1]\r\n".utf8))),
            (.denials, .encoded(denials.encoded(firstID: 1, now: Self.now.boot))),
            (.invalidate(notice), .count(1)),
            (.loans, .loans([LoanProgress(term: Term(2), lastID: 7, returnedID: 6)])),
            (.keySamples(observer: 1, isLast: true), .encoded(KeySamples().encoded)),
            (.inventory(.members([InventoryQuery.Key([1], in: .sharded)])), .encoded([1])),
            (.counterSamples(withCalls: true), .counterSamples([sample])),
            (.keyspace, .keyspace(keyspace)), (.logSyncs, .logSyncs([sync])),
            (.clientList(filter), .clients([ClientLine(id: 1, text: "id=1")])),
            (.killClients(filter), .count(1)), (.unblock(id: 1, isError: true), .count(1)),
            (.executionCounts(withCalls: true), .report(report)), (.resetStatistics, .done),
            (.slowLog(count: 3), .slowEntries(SlowLogExcerpt(slowLog, count: 3))),
            (.slowLogCount, .count(1)), (.resetSlowLog, .done), (.resetScriptDenials, .done),
        ]
        let encoded = denials.encoded(onlyScripts: true, firstID: 1, now: Self.now.boot)
        let policies: [(PeerQuery, QueryResult)] =
            TLSPolicy([.init("tls-auth-clients", "yes")]).map { [(.tlsPolicy($0), .count(1))] }
            ?? []
        return (pairs + policies).map { ($0, $1, $1) }
            + [
                (.scriptDenials, .encoded(encoded), .denials(denials)),
                (.nodeMemory, .nodeMemory(NodeMemory(report)), .report(report)),
            ]
    }

    /// The header of a loop's first query (kind 1), or of its answer (kind 3).
    private func header(kind: UInt8, _ services: borrowing LoopServices) -> [UInt8] {
        var bytes: [UInt8] = [kind, 0, 0]
        bytes.append(littleEndian: services.outbox.ownAddress.incarnation)
        bytes.append(littleEndian: UInt64(1))
        return bytes
    }

    private func corrupt(_ bytes: [UInt8], _ generator: inout SeededGenerator) -> [UInt8] {
        var bytes = bytes
        for _ in 0...generator.below(3) {
            let place = generator.below(bytes.count)
            switch generator.below(4) {
            case 0: bytes[place] = UInt8(generator.below(256))
            case 1: for index in bytes.indices[place...].prefix(8) { bytes[index] = 0xFF }
            case 2: bytes += bytes[place...]
            default: bytes.removeLast(bytes.count - place - 1)
            }
        }
        return bytes
    }

    /// Receives a frame while `query` is pending, and uses its contents as a node would. Returns whether it was accepted.
    private func receive(
        _ body: [UInt8], awaiting query: PeerQuery, own: QueryResult,
        _ services: inout LoopServices
    ) throws -> Bool {
        var queries = PeerQueries()
        _ = queries.ask(query, of: ComponentRig.node, for: 1, now: Self.now.boot, using: &services)
        _ = services.takeEffects()
        let frame = PeerFrame(type: .query, body: body)
        switch try? queries.receive(frame, from: ComponentRig.node, now: Self.now, using: &services)
        {
        case nil:
            expect(!queries.isIdle, "a rejected frame leaves the query to its timeout")
            return false
        case .asked(let asked, _):
            var (first, second): ([UInt8], [UInt8]) = ([], [])
            asked.encode(into: &first)
            var reader = ByteReader(first)
            try PeerQuery(reading: &reader, now: Self.now).encode(into: &second)
            expect(first, equals: second)
        case .answered(let outcome):
            var sum = own
            for _ in 0..<2 { sum.add(try require(outcome.result)) }
            format(sum, &services)
        }
        return true
    }

    /// Does the arithmetic of the reply, which must not trap.
    private func format(_ result: QueryResult, _ services: inout LoopServices) {
        switch result {
        case .keyspace(let counts):
            expect(
                counts.total(of: .sharded).meanMilliseconds(now: Self.now.wallMilliseconds),
                atLeast: 0)
        case .report(let report):
            for row in report.calls?.rows ?? [] {
                _ = LatencyBuckets.percentile(100, of: row.buckets)
            }
        case .counterSamples(let samples):
            var ledger = CounterLedger()
            for sample in samples {
                ledger.record([sample], of: ComponentRig.node, withCalls: true)
            }
        case .slowEntries(let log):
            let ids = log.merged(count: 9).map(\.id)
            expect(ids.allSatisfy { $0 <= Int64.max })
        case .denials(let log):
            services.connections.writer.begin(version: .three)
            log.write(newest: 9, now: Self.now.boot, into: &services.connections.writer)
            _ = services.connections.takeWritten()
        default: break
        }
    }

    @Test("are accepted when intact, and never trap when damaged", arguments: 0..<4)
    func fuzz(seed: Int) throws {
        var generator = SeededGenerator(seed: UInt64(seed))
        var services = ComponentRig.services()
        var (acceptedCount, rejectedCount) = (0, 0)
        for (query, answer, own) in samples() {
            var frames = [header(kind: 1, services), header(kind: 3, services)]
            query.encode(into: &frames[0])
            PeerQuery.encode(answer, into: &frames[1])
            for frame in frames {
                let isAccepted = try receive(frame, awaiting: query, own: own, &services)
                expect(isAccepted, "\(query)")
                for _ in 0..<5 * frame.count {
                    if try receive(corrupt(frame, &generator), awaiting: query, own: own, &services)
                    {
                        acceptedCount += 1
                    } else {
                        rejectedCount += 1
                    }
                }
            }
        }
        expect(acceptedCount > 100 && rejectedCount > 100)
    }
}
