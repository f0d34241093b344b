import Expectations
import Primitives
import RESP
import Testing
import Topology

@testable import Commands
@testable import ScatterGather
@testable import Sessions
@testable import ShardState

/// Stands in for the event loop: it records subrequests instead of routing them, and tests supply the replies.
private final class ScatterRig {
    var services = ComponentRig.services { ($0.loopCount, $0.replyByteCount) = (3, 100) }
    var gathers = ScatterGather()
    var client = SessionIndex(0)
    /// The carriers of the latest round, and their subrequests.
    private(set) var carriers: [SessionIndex] = []
    private(set) var sent: [String] = []
    private(set) var closed: [SessionIndex] = []
    private(set) var openedCount = 0
    private var tickets: [ReplyTicket] = []
    private let now = ComponentRig.now

    init() { client = services.connect(.plain) }

    var reference: SessionReference { services.connections.reference(to: client) }
    var hasRound: Bool { gathers.hasRound(of: reference) }

    func output() -> String { services.takeOutput(of: client) }

    func ticket() -> ReplyTicket { services.connections.reserveReply(for: Requester(client)) }

    func scatter(_ plan: ScatterPlan, retry: FanOut.Retry? = nil) {
        let fanOut = fanOut("GET", retry)
        perform(gathers.scatter(plan, for: fanOut, now: now, using: &services))
    }

    func take(_ step: PartitionStep, command: String = "XLEN", retry: FanOut.Retry? = nil) {
        let fanOut = fanOut(command, retry)
        perform(gathers.take(step, for: fanOut, now: now, using: &services))
    }

    /// Answers a carrier's oldest subrequests within one turn.
    func answer(_ texts: String..., in carrier: SessionIndex? = nil) throws {
        let carrier = carrier ?? carriers[0]
        for text in texts {
            let position = try require(tickets.firstIndex { $0.session.index == carrier })
            let reply = services.connections.beginReply(tickets.remove(at: position))
            services.connections.writer.raw(Array((text + "\r\n").utf8))
            services.endReply(reply)
        }
        guard var replies = gathers.takeReplies(of: carrier, using: &services) else { return }
        perform(.close(replies.spentCarriers))
        while let effect = gathers.advance(&replies, now: now, using: &services) { perform(effect) }
    }

    /// Replaces the client with a new one at the same session index.
    func reconnect() {
        perform(.close(gathers.disconnect(client, services.connections)))
        services.connections.remove(client)
        let next = services.connect(.plain)
        expect(next, equals: client)
    }

    func waitReason(before step: PartitionStep, sequence: UInt64? = nil) -> WaitReason? {
        let requester = Requester(client, sequence: sequence)
        return gathers.waitReason(before: step, of: requester, services.connections)
    }

    func finish(
        _ number: UInt64, _ result: QueryResult = .done, failure: String? = nil,
        mayBeDone: Bool = false
    ) -> FinishedQuery? {
        gathers.finishPart(number, result, failure: failure, mayBeDone: mayBeDone, using: &services)
    }

    private func fanOut(_ command: String, _ retry: FanOut.Retry?) -> FanOut {
        let row = withRequest(command) { services.executor.table.find($0) }
        return FanOut(ticket(), row: row ?? -1, retry: retry)
    }

    private func perform(_ effect: ScatterGather.Effect?) {
        switch effect {
        case .run(let sessions, let areNew):
            (carriers, sent) = (sessions.map(\.index), [])
            if areNew { openedCount += sessions.count }
            for carrier in carriers {
                let input = exchange(&services.connections[carrier].input, with: [])
                sent.append(String(decoding: input, as: UTF8.self))
                for _ in 0..<SubrequestReplies(input).count {
                    tickets.append(services.connections.reserveReply(for: Requester(carrier)))
                }
            }
        case .append(_, let carrier, let isNew):
            carriers = [carrier]
            if isNew { openedCount += 1 }
            tickets.append(services.connections.reserveReply(for: Requester(carrier)))
        case .close(let sessions):
            for session in sessions { services.connections.remove(session.index) }
            tickets.removeAll { sessions.contains($0.session) }
            closed += sessions.map(\.index)
        case .scriptsDelivered, nil: break
        }
    }
}

private func part(_ name: String) -> PartitionRequest {
    PartitionRequest(slot: SlotID(1), words: [Array(name.utf8)])
}

@Suite("Scatter-gather, alone") struct ScatterGatherTests {
    private let rig = ScatterRig()
    /// The slot of `b` is lower than that of `a`.
    private var mget: ScatterPlan {
        withRequest("MGET", "{a}1", "b", "{a}2") { request in
            let row = rig.services.executor.table.find(request) ?? -1
            return ScatterPlan(bySlot: request, rig.services.executor.table.rows[row], rules: nil)
        }
    }
    private let race = PartitionStep.awaitOne(of: [part("A"), part("B")]) { position, _, _ in
        .answer(.integer(Int64(position)))
    }
    private let pass = PartitionStep.pass(Array(resp(["A"]).utf8)) { .end(with: part("B")) }

    // MARK: Rounds

    @Test("MGET asks each slot once, and answers in key order after the last reply")
    func values() throws {
        rig.scatter(mget)
        expect(rig.sent, equals: [resp(["MGET", "b"]) + resp(["MGET", "{a}1", "{a}2"])])
        try rig.answer("*1\r\n:2")
        expect(rig.hasRound && rig.output().isEmpty)
        try rig.answer("*2\r\n:1\r\n:3")
        expect(rig.output(), equals: "*3\r\n:1\r\n:2\r\n:3\r\n")
        expect(!rig.hasRound)
    }

    @Test("a carrier is reused unless it has seen an error", arguments: [false, true])
    func reuse(fails: Bool) throws {
        rig.scatter(mget)
        try rig.answer(fails ? "-TRYAGAIN" : "*1\r\n:2", "*2\r\n:1\r\n:3")
        rig.scatter(mget)
        expect(rig.openedCount, equals: (fails ? 2 : 1))
        expect(rig.closed.count, equals: (fails ? 1 : 0))
    }

    @Test("a partial failure is uncertain only for a write", arguments: [false, true])
    func partialFailure(isWrite: Bool) throws {
        rig.scatter(ScatterPlan([part("A"), part("B")], isWrite ? .changes : .sum))
        try rig.answer(":1", "-OOM")
        expect(rig.output().hasPrefix(isWrite ? "-UNCERTAIN" : "-OOM"))
    }

    @Test("steps get RESP3 replies, and a final request uses the client's protocol")
    func rounds() throws {
        rig.take(
            .ask([part("A"), part("B")]) { replies, _ in .end(with: part("C\(replies.count)")) })
        let first = rig.services.connections[rig.carriers[0]].version
        try rig.answer(":1", "_")
        let second = rig.services.connections[rig.carriers[0]].version
        expect([first, second], equals: [.three, .two])
        expect(rig.sent, equals: [resp(["C2"])])
        try rig.answer("+last")
        expect(rig.output() == "+last\r\n" && rig.closed.count == 2)
    }

    @Test(
        "an oversized round fails, unless it has consumed entries",
        arguments: ["XRANGE", "XREADGROUP"])
    func replyLimit(command: String) throws {
        rig.take(.ask([part("A")]) { _, _ in .answer(.integer(1)) }, command: command)
        try rig.answer("+" + String(repeating: "x", count: 100))
        expect(rig.output().hasPrefix(command == "XRANGE" ? "-" : ":1"))
    }

    @Test("a command on all shards is planned again, once, if their number has changed")
    func shardSplit() throws {
        rig.scatter(
            ScatterPlan([part("DBSIZE")], .sum),
            retry: .afterShardSplit(Array(resp(["DBSIZE"]).utf8), shardCount: 1))
        var state = ClusterMetadata()
        for command in LoopRig.bootstrap(.sharded) + [LoopRig.shards] { _ = state.apply(command) }
        _ = rig.services.cluster.follow(state)
        try rig.answer(":100")
        try rig.answer(":1", ":2")
        expect(rig.output(), equals: ":3\r\n")
    }

    @Test("a command whose stream is no longer sharded is sent unchanged") func ordinaryKey() throws
    {
        let request = resp(["XLEN", "s"])
        rig.take(.startAgain, retry: .asOrdinaryKey(Array(request.utf8), keyIndex: 1, at: .none))
        try rig.answer(":4")
        expect(rig.sent == [request] && rig.output() == ":4\r\n")
    }

    // MARK: Blocking and cancellation

    @Test("the first reply wins a race and closes all its carriers") func raceWinner() throws {
        rig.take(race)
        try rig.answer("+ready", in: rig.carriers[1])
        expect(rig.output() == ":1\r\n" && rig.closed == rig.carriers && !rig.hasRound)
        let late = rig.gathers.takeReplies(of: rig.carriers[0], using: &rig.services)
        expectNil(late)
    }

    @Test(
        "CLIENT UNBLOCK ends a race",
        arguments: [(WaitEnding.timeOut, "*-1"), (.error, "-UNBLOCKED")])
    func unblock(ending: WaitEnding, reply: String) {
        rig.take(race)
        for fanOut in rig.gathers.cancelBlocked(of: rig.reference) {
            fanOut.unblock(ending, using: &rig.services)
        }
        expect(rig.output().hasPrefix(reply) && !rig.hasRound)
    }

    @Test("a disconnect cancels a race") func disconnectWhileBlocked() {
        rig.take(race)
        rig.reconnect()
        expect(rig.closed.count, equals: 2)
    }

    @Test(
        "after a disconnect a write continues and a blocking read stops",
        arguments: ["DEL", "XREADGROUP"])
    func disconnectBetweenRounds(command: String) throws {
        let second = PartitionStep.ask([part("B")]) { _, _ in .answer(.null) }
        rig.take(.ask([part("A")]) { _, _ in second }, command: command)
        rig.reconnect()
        expect(rig.closed.isEmpty && !rig.hasRound)
        try rig.answer(":1")
        expect(rig.sent, equals: [resp([command == "DEL" ? "B" : "A"])])
    }

    // MARK: Pipelines

    @Test("a pipeline shares one carrier, and keeps reply order when a partition is gone")
    func pipeline() throws {
        for _ in 0..<3 { rig.take(pass) }
        expect(rig.openedCount, equals: 1)
        try rig.answer(":1", "-GONE partition", ":3")
        expect(rig.output(), equals: ":1\r\n")
        try rig.answer(":2")
        expect(rig.output() == ":2\r\n:3\r\n" && rig.closed == rig.carriers)
    }

    @Test("a disconnected client's pipeline drains, and the next client gets its own")
    func abandonedPipeline() throws {
        rig.take(pass)
        let old = rig.carriers[0]
        rig.reconnect()
        rig.take(pass)
        expect(rig.closed.isEmpty && rig.openedCount == 2)
        try rig.answer(":1", in: old)
        try rig.answer(":2")
        expect(rig.closed == [old] && rig.output() == ":2\r\n")
        rig.reconnect()
        expect(rig.closed, equals: [old] + rig.carriers)
    }

    @Test("rounds and pipelined requests of one client don't overtake each other") func order()
        throws
    {
        rig.take(pass)
        expectNil(rig.waitReason(before: pass))
        expect(rig.waitReason(before: race), equals: .replies)
        expect(rig.waitReason(before: race, sequence: 1), equals: .turn)
        try rig.answer(":1")
        expectNil(rig.waitReason(before: race, sequence: 1))
        rig.take(race)
        expect(rig.waitReason(before: pass), equals: .replies)
    }

    // MARK: Queries

    @Test("a query is finished when every loop has answered") func sum() {
        let number = rig.gathers.begin(
            .keyCount, for: .client(rig.ticket()), asksOtherLoops: true, using: &rig.services)
        expect(rig.finish(number, .count(1)) == nil && rig.finish(number, .count(2)) == nil)
        guard case .count(6)? = rig.finish(number, .count(3))?.result, rig.gathers.queryCount == 0
        else { return expect(Bool(false), "not finished with the sum") }
    }

    @Test(
        "one failed shard fails the query, which is uncertain after a change",
        arguments: [false, true])
    func failure(hasChanged: Bool) {
        let number = rig.gathers.begin(
            .flush, for: .client(rig.ticket()), asksOtherLoops: false, using: &rig.services)
        rig.gathers.addParts(2, to: number)
        expectNil(rig.finish(number, mayBeDone: hasChanged))
        expectNil(rig.finish(number, failure: "MISCONF"))
        expect(
            rig.finish(number)?.error,
            equals: (hasChanged ? CommandError.partlyDone.text : "MISCONF"))
    }

    @Test("another loop's query is answered to that loop") func otherLoop() {
        let number = rig.gathers.begin(
            .keyCount, for: .loop(1, number: 77), asksOtherLoops: false, using: &rig.services)
        expectNil(rig.finish(number, .count(4)))
        guard case .relay(.answer(77, .count(4), nil, false), 1)? = rig.services.takeEffects().first
        else { return expect(Bool(false), "not answered") }
    }
}
