import Consensus
import Expectations
import Keyspace
import Primitives
import Testing

@testable import Node
@testable import NodeProtocol
@testable import Sessions
@testable import ShardState

/// Node 0 leads and is lost. The clients are on node 1.
@Suite("Exactly-once forwarding") struct SettlementTests {
    enum Loss: CaseIterable { case requests, replies }

    private func makeRig(
        loops: Int = 1, adjust: @escaping (Int, inout LoopSettings) -> Void = { _, _ in }
    ) throws -> ClusterRig {
        let rig = try ClusterRig(loops: loops, adjust: adjust)
        rig.link()
        return rig
    }

    private func failOver(_ rig: ClusterRig) {
        rig.crash(0)
        rig.unlink(0)
        rig.advance(milliseconds: 2500)
    }

    private func run(
        _ commands: [[String]], on client: ClusterRig.Client, of rig: ClusterRig, losing loss: Loss
    ) -> String {
        rig.deliversBulk = { from, to in (loss == .replies ? from : to) != 0 }
        let early = rig.run(commands, on: client)
        failOver(rig)
        return early + rig.take(client)
    }

    private func words(_ text: String) -> [[String]] {
        text.split(separator: ";").map { $0.split(separator: " ").map(String.init) }
    }

    @Test(
        "a failover changes neither replies nor data",
        arguments: [
            "INCR n; INCR n; GET n", "GET n; INCR n; GET n; INCR n", "SETNX n 5; DEL n; EXISTS n",
            "LPUSH n x; INCR n",
            "MULTI; GET n; INCR n; GET n; EXEC",
            "EVAL return{redis.call('incr','n'),redis.call('get','n')} 0",
            "EVAL_RO return(redis.call('get','n')) 0; INCR n", "RPUSH q a b; BLPOP q 0; LLEN q",
            "ZINCRBY z 1.5 m; HGETALL h; HSET h f v",
        ], Loss.allCases)
    func unnoticed(program: String, loss: Loss) throws {
        let rig = try makeRig(loops: loss == .replies ? 2 : 1)
        let client = rig.connect(1, .plain)
        let (setup, check) = (
            words("HELLO 3; DEL q z h; SET n 1"), words("GET n; LLEN q; ZSCORE z m")
        )
        _ = rig.run(setup, on: client)
        let expected = rig.run(words(program) + check, on: client)
        _ = rig.run(setup, on: client)
        expect(
            run(words(program), on: client, of: rig, losing: loss) + rig.run(check, on: client),
            equals: expected)
        expect((rig.counters(1).recoveredReplies > 0), equals: (loss == .replies))
    }

    @Test("a request in parts, and one that a worker thread finishes, leave receipts") func long()
        throws
    {
        let rig = try makeRig { $1.inlineWork = 20_000 }
        let commands = [
            ["APPEND", "k", String(repeating: "x", count: 400_000)],
            ["EVAL", "for i=1,50000 do end return redis.call('incr','n')", "0"],
        ]
        expect(
            run(commands, on: rig.connect(1, .plain), of: rig, losing: .replies),
            equals: ":400000\r\n:1\r\n")
        expect(rig.jobCount, above: 0)
    }

    @Test(
        "a worker that has waited for longer than receipts are kept gets its job",
        arguments: [true, false])
    func blocked(isServedBefore: Bool) throws {
        let rig = try makeRig()
        // A push from another node would wait for a roll call, which the loss prevents.
        let (worker, producer) = (rig.connect(1, .plain), rig.connect(1, .plain))
        _ = rig.run(words("BRPOP q 0"), on: worker)
        _ = rig.run(words("SET other 1"), on: producer)
        rig.advance(milliseconds: 33_000)
        expect(
            run(
                words("RPUSH q job"), on: producer, of: rig,
                losing: isServedBefore ? .replies : .requests), equals: ":1\r\n")
        expect(rig.take(worker), equals: "*2\r\n$1\r\nq\r\n$3\r\njob\r\n")
    }

    @Test("a burst of large replies is recovered, whichever node leads next", arguments: [1, 2])
    func burst(node: Int) throws {
        let rig = try makeRig { $1.processByteLimit = 4 << 30 }
        rig.advance(milliseconds: 300)
        let script = "return string.rep(redis.call('incr','n'), 5000000)"
        let replies = run(
            Array(repeating: ["EVAL", script, "0"], count: 4), on: rig.connect(node, .plain),
            of: rig, losing: .replies)
        let isComplete =
            replies
            == (1...4).map {
                "$5000000\r\n" + String(repeating: "\($0)", count: 5_000_000) + "\r\n"
            }.joined()
        expect(isComplete, "\(replies.prefix(60))")
    }

    @Test("large replies displace no small ones, and a burst is released early") func largeReplies()
    {
        var log = ReceiptLog()
        log.large.expire(now: .zero, baseShare: 1000, byteLimit: 2000)
        let replies = [10, 1000, 1000, 1000].map { [UInt8](repeating: 7, count: $0) }
        for (number, reply) in replies.enumerated() {
            log.add(
                reply.span, for: RequestTag(attempt: 5, number: UInt32(number), isRESP3: false),
                at: LogIndex(1))
        }
        let verdict = log.verdicts(for: [
            SettleQuery(pin: AttemptPin(attempt: 5, term: .zero), firstNumber: 0)
        ])[0]
        expect(
            verdict.receipts.values,
            equals: [
                .reply(replies[0]), .executed, .reply(replies[2]), .reply(replies[3]),
            ])
        log.large.expire(
            now: Instant.zero.advanced(milliseconds: LargeReplies.burstMilliseconds),
            baseShare: 1000, byteLimit: 2000)
        expect(log.large.byteCount, equals: 1000)
    }

    @Test("a verdict waits for all parts of a reply from one node") func parts() {
        var settlement = Settlement(isLinkLost: true, now: .zero)
        var verdict = Verdict(attempt: 5, floor: .zero)
        verdict.receipts[0] = .sentAhead
        for (offset, node) in [(0, 1), (1, 2), (2, 1), (1, 1), (2, 1)] {
            let early = settlement.decide(by: verdict)
            expectNil(early)
            settlement.receive(
                ReceiptPart(
                    attempt: 5, number: 0, offset: offset, replyByteCount: 3, bytes: [UInt8(offset)]
                ), from: NodeID(UInt64(node)), now: .zero)
        }
        let whole = settlement.decide(by: verdict)
        expect(whole?.receipts.values, equals: [.reply([0, 1, 2])])
    }

    @Test(
        "during an upgrade, a SUBSCRIBE that waits for a hung leader gets its successor's messages",
        arguments: ["SUBSCRIBE news", "PSUBSCRIBE new?"])
    func lateSubscription(command: String) throws {
        let rig = try ClusterRig()
        rig.link(featureVersion: FeatureVersion.loggedMessages - 1)
        let (early, late, quiet) = (
            rig.connect(1, .plain), rig.connect(1, .plain), rig.connect(1, .plain)
        )
        _ = rig.run(words("SUBSCRIBE early"), on: early)
        rig.crash(0)
        _ = rig.run(words(command), on: late)
        _ = rig.run(words("SUBSCRIBE quiet"), on: quiet)
        rig.advance(milliseconds: 1000)
        expect(rig.run(words("PUBLISH news missed"), on: rig.connect(2, .plain)), equals: ":0\r\n")
        rig.advance(milliseconds: 1500)
        expect(!rig.isClosed(late) && rig.take(late).hasSuffix("missed\r\n"))
        expect(!rig.isClosed(quiet) && rig.take(quiet).hasSuffix("quiet\r\n:1\r\n"))
    }

    @Test("a reply that is too long to keep is uncertain, and its write is not repeated")
    func tooLong() throws {
        let rig = try makeRig()
        let client = rig.connect(1, .plain)
        let script = "redis.call('incr','n') return string.rep('x', \(LargeReplies.baseByteLimit))"
        expect(
            run([["EVAL", script, "0"]], on: client, of: rig, losing: .replies).hasPrefix(
                "-UNCERTAIN"))
        expect(rig.run(words("INCR n"), on: client), equals: ":2\r\n")
    }

    @Test("a PUBLISH that is cut off is delivered once", arguments: Loss.allCases)
    func publish(loss: Loss) throws {
        let rig = try makeRig()
        let subscriber = rig.connect(2, .plain)
        _ = rig.run(words("SUBSCRIBE news"), on: subscriber)
        expect(
            run(words("PUBLISH news x"), on: rig.connect(1, .plain), of: rig, losing: loss)
                .hasPrefix(":"))
        expect(rig.take(subscriber), equals: resp(["message", "news", "x"]))
    }

    @Test(
        "during an upgrade, a PUBLISH that is cut off answers 0, and its subscribers are disconnected"
    )
    func unloggedPublish() throws {
        let rig = try ClusterRig()
        rig.link(featureVersion: FeatureVersion.loggedMessages - 1)
        let (publisher, subscriber) = (rig.connect(1, .plain), rig.connect(0, .plain))
        _ = rig.run(words("SUBSCRIBE news"), on: subscriber)
        rig.deliversBulk = { _, _ in false }
        expect(rig.run(words("PUBLISH news lost"), on: publisher).isEmpty)
        rig.unlink(0)
        rig.deliversBulk = { _, _ in true }
        rig.link(featureVersion: FeatureVersion.loggedMessages - 1)
        expect(rig.take(publisher), equals: ":0\r\n")
        expect(rig.isClosed(subscriber))
    }

    @Test("during an upgrade, a PUBLISH doesn't overtake the message of a recovered transaction")
    func recoveredTransaction() throws {
        let rig = try ClusterRig()
        rig.link(featureVersion: FeatureVersion.loggedMessages - 1)
        // Node 2 has the channel, and node 0 keeps database 9.
        rig.lead(2)
        let (publisher, subscriber) = (rig.connect(1, .plain), rig.connect(2, .plain))
        _ = rig.run(words("SUBSCRIBE news"), on: subscriber)
        _ = rig.run(words("SELECT 9; MULTI; INCR n; PUBLISH news 1; EXEC"), on: publisher)
        try require(rig.take(subscriber) == resp(["message", "news", "1"]))
        rig.deliversBulk = { from, _ in from != 0 }
        _ = rig.run(words("MULTI; INCR n; PUBLISH news 2; EXEC; PUBLISH news 3"), on: publisher)
        failOver(rig)
        try require(rig.take(publisher).hasPrefix("*2\r\n:2\r\n"))
        try require(rig.counters(1).recoveredReplies == 1)
        expect(rig.take(subscriber), equals: "")
        expect(rig.isClosed(subscriber))
    }

    @Test("a transaction with server commands runs once", arguments: Loss.allCases)
    func serverCommands(loss: Loss) throws {
        let rig = try makeRig()
        let commands = words("MULTI; CLIENT SETNAME a; INCR n; CLIENT GETNAME; EXEC; INCR n")
        expect(
            run(commands, on: rig.connect(1, .plain), of: rig, losing: loss).hasSuffix(
                "+QUEUED\r\n*3\r\n+OK\r\n:1\r\n$1\r\na\r\n:2\r\n"))
    }

    @Test("followers count no calls for the replies that they keep") func statistics() throws {
        let rig = try makeRig()
        _ = rig.run(
            words(
                "SET n 1; MULTI; GET n; INCR n; EXEC; GET n; EVAL redis.call('get','n')redis.call('lpop','n') 0"
            ), on: rig.connect(1, .plain))
        rig.advance(milliseconds: 200)
        let info = rig.run(words("INFO commandstats errorstats"), on: rig.connect(2, .cluster))
        expectNil(info.firstRange(of: "stat_"))
        expect(rig.counters(2).keyspaceHits, equals: 0)
    }

    @Test("receipts beyond the limit raise the floor, below which nothing is sent again")
    func floor() {
        var log = ReceiptLog()
        // With its header, a record has 256 bytes. Each entry leaves 1 MiB of them.
        let reply = [UInt8](repeating: 7, count: 240)
        for number in 1...20 {
            for attempt in [UInt64](repeating: 4, count: 4095) + [5] {
                log.add(
                    reply.span,
                    for: RequestTag(attempt: attempt, number: UInt32(number), isRESP3: false),
                    at: LogIndex(UInt64(number)))
            }
        }
        let verdict = log.verdicts(for: [
            SettleQuery(pin: AttemptPin(attempt: 5, term: .zero), firstNumber: 0)
        ])[0]
        expect(verdict.floor, equals: LogIndex(4))
        expect(verdict.receipts.keys, equals: Array(4...20))
        expect(
            verdict.outcomes(of: [.init(number: 3, kind: .write, since: LogIndex(2))]),
            equals: [.unknown]
        )
        expect(
            verdict.outcomes(of: [.init(number: 21, kind: .write, since: LogIndex(5))]),
            equals: [.resend]
        )
    }

    @Test("a waiter's tag is part of a snapshot") func snapshot() throws {
        let tag = RequestTag(attempt: 9, number: 3, isRESP3: true)
        var queue = BlockedClientQueue()
        let number = queue.add(
            .init(database: .whole(15), slot: SlotID(1), request: [1], tag: tag), keys: [7])
        var bytes: [UInt8] = []
        queue.encode(into: &bytes)
        var reader = ByteReader(bytes)
        let blockedClient = try BlockedClientQueue(reading: &reader, of: bytes)[number]
        expect(
            blockedClient,
            equals: .init(database: .whole(15), slot: SlotID(1), request: [1], tag: tag))
    }

    @Test("timeouts are suspended from a stall until shortly after it") func stall() {
        let at = { Instant.zero.advanced(milliseconds: $0) }
        var stalls = StallDetector()
        stalls.tick(now: at(10))
        expect(!stalls.isRecovering(now: at(20)) && stalls.isRecovering(now: at(6000)))
        for time in stride(from: 6000, through: 9000, by: 10) {
            stalls.tick(now: at(time))
            expect(stalls.isRecovering(now: at(time)), equals: (time < 9000))
        }
    }
}
