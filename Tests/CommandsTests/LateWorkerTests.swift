import Expectations
import Primitives
import Testing

@Suite("Late workers") struct LateWorkerTests {
    private static func runner(
        after commands: [String], featureVersion: UInt16 = FeatureVersion.deliveryOwners
    ) -> CommandRunner {
        var runner = CommandRunner()
        runner.featureVersion = featureVersion
        perform(commands, &runner)
        return runner
    }

    private static func perform(_ commands: [String], _ runner: inout CommandRunner) {
        for command in commands {
            if let milliseconds = Int64(command) {
                runner.pass(milliseconds)
            } else {
                expect(runner.run(command).first, differsFrom: "-", "\(command)")
            }
        }
    }

    private static let delivery = [
        "STREAM.SET s GROUP g ACKWAIT 100 BACKOFF 0 0 MAXDELIVER 3", "XADD s 1 n 1",
        "XREADGROUP GROUP g slow STREAMS s >",
    ]
    private static let take = "XREADGROUP GROUP g second STREAMS s >"
    /// The ways in which the entry passes from `slow` to `second`. A number lets that many milliseconds pass.
    private static let handovers = [
        ["100", "1", take], ["XCLAIM s g second 0 1"], ["XAUTOCLAIM s g second 0 0"],
        ["10", "XREADGROUP GROUP g second CLAIM 5 STREAMS s >"],
        ["XGROUP DELCONSUMER s g slow", "1", take], ["100", "1", take, "COPY s t", "RENAME t s"],
    ]

    private static func isHeld(by consumer: String, _ runner: inout CommandRunner) -> Bool {
        runner.run("XPENDING s g - + 1 \(consumer)").hasPrefix("*1")
    }

    @Test("a former owner can't end, return or extend the delivery", arguments: handovers)
    func formerOwner(handover: [String]) {
        var runner = Self.runner(after: Self.delivery + handover)
        for (command, reply) in [
            ("XNACK s g FATAL IDS 1 1", ":0"), ("XNACK s g FAIL IDS 1 1", ":0"),
            ("XNACK s g SILENT IDS 1 1", ":0"),
            ("XNACK s g FATAL IDS 1 1 OWNER slow", ":0"), ("XACK s g 1 OWNER slow", ":0"),
            ("XACK s g 1 OWNER unknown", ":0"),
            ("XACKDEL s g IDS 1 1 OWNER slow", "*1\r\n:-1"),
            ("XCLAIM s g slow 0 1 JUSTID OWNER slow", "*0"),
        ] {
            expect(runner.run(command), equals: reply + "\r\n", "\(command)")
            expect(Self.isHeld(by: "second", &runner), "\(command)")
        }
        expect(runner.run("XLEN {s}:dead"), equals: ":0\r\n")
    }

    @Test(
        "the present owner can",
        arguments: [
            ("XACK s g 7 1 OWNER second", ":1", false), ("XACK s g 1", ":1", false),
            ("XACKDEL s g IDS 1 1 OWNER second", "*1\r\n:1", false),
            ("XNACK s g FAIL IDS 1 1 OWNER second", ":1", false),
            ("XCLAIM s g second 0 1 JUSTID OWNER second", "*1\r\n$3\r\n1-0", true),
        ])
    func presentOwner(command: String, reply: String, isHeld: Bool) {
        var runner = Self.runner(after: Self.delivery + Self.handovers[0])
        expect(runner.run(command), equals: reply + "\r\n")
        expect(Self.isHeld(by: "second", &runner), equals: isHeld)
    }

    @Test(
        "a plain XNACK works while only one worker can have sent it",
        arguments: [[], ["XCLAIM s g slow 0 1 JUSTID"], ["XNACK s g FAIL IDS 1 1", "1", take]])
    func noDoubt(steps: [String]) {
        var runner = Self.runner(after: Self.delivery + steps)
        expect(runner.run("XNACK s g FATAL IDS 1 1"), equals: ":1\r\n")
        expect(runner.run("XLEN {s}:dead"), equals: ":1\r\n")
    }

    @Test("a plain XNACK works if no timeout would return the entry") func noTimeout() {
        var runner = Self.runner(
            after: Self.delivery + Self.handovers[0] + ["STREAM.SET s GROUP g ACKWAIT 0"])
        expect(runner.run("XNACK s g FAIL IDS 1 1"), equals: ":1\r\n")
    }

    @Test("a job that is deferred by a plain XNACK never becomes a dead letter") func deferred() {
        var runner = Self.runner(after: Self.delivery + ["100", "1"])
        for _ in 0..<6 {
            expect(runner.run(Self.take).contains("1-0"))
            expect(runner.run("XNACK s g SILENT IDS 1 1"), equals: ":0\r\n")
            runner.pass(100)
            runner.pass(1)
        }
        expect(runner.run("XLEN {s}:dead"), equals: ":0\r\n")
    }

    @Test("OWNER works in a group that is no work queue") func plainGroup() {
        var runner = Self.runner(after: ["XADD s 1 n 1", "XGROUP CREATE s g 0", Self.take])
        expect(runner.run("XNACK s g FAIL IDS 1 1 OWNER slow"), equals: ":0\r\n")
        expect(runner.run("XACK s g 1 OWNER slow"), equals: ":0\r\n")
        expect(runner.run("XACK s g 1 OWNER second"), equals: ":1\r\n")
    }

    private static let takeAgain = "XREADGROUP GROUP g slow WITHDELIVERY STREAMS s >"
    private static let oneEntry = "$3\r\n1-0\r\n*2\r\n$1\r\nn\r\n$1\r\n1\r\n"

    /// The token of the last entry that `command` delivers.
    private static func token(from command: String, _ runner: inout CommandRunner) throws -> Int {
        let reply = runner.run(command)
        try require(reply.contains(oneEntry))
        return try require(reply.split(separator: "\r\n").last.flatMap { Int($0.dropFirst()) })
    }

    @Test(
        "a late thread can't end, return or extend a later delivery to the same consumer",
        arguments: [
            (["100", "1"], takeAgain), (["XNACK s g SILENT IDS 1 1", "1"], takeAgain),
            (["XNACK s g FAIL IDS 1 1 RETRYCOUNT 0", "1"], takeAgain),
            (["XGROUP DELCONSUMER s g slow", "1"], takeAgain),
            (["100", "1", "COPY s t", "RENAME t s"], takeAgain),
            (["10"], "XREADGROUP GROUP g slow CLAIM 5 WITHDELIVERY STREAMS s >"),
            ([], "XREADGROUP GROUP g slow WITHDELIVERY STREAMS s 0"),
        ])
    func formerDelivery(steps: [String], read: String) throws {
        var runner = Self.runner(after: Array(Self.delivery.dropLast()))
        let stale = "OWNER slow DELIVERY \(try Self.token(from: Self.takeAgain, &runner))"
        Self.perform(steps, &runner)
        let present = "OWNER slow DELIVERY \(try Self.token(from: read, &runner))"
        for (command, reply) in [
            ("XACK s g 1", ":0"), ("XACKDEL s g IDS 1 1", "*1\r\n:-1"),
            ("XNACK s g FATAL IDS 1 1", ":0"), ("XNACK s g SILENT IDS 1 1", ":0"),
            ("XCLAIM s g slow 0 1 JUSTID", "*0"),
        ] {
            expect(runner.run("\(command) \(stale)"), equals: reply + "\r\n", "\(command)")
        }
        expect(runner.run("XCLAIM s g slow 0 1 \(present) JUSTID"), equals: "*1\r\n$3\r\n1-0\r\n")
        expect(runner.run("XACK s g 7 1 \(present)"), equals: ":1\r\n")
    }

    @Test(
        "a token survives a late worker's plain XNACK",
        arguments: [
            ("XACK s g 1 TOKEN", ":1"), ("XACKDEL s g TOKEN IDS 1 1", "*1\r\n:1"),
            ("XNACK s g FAIL TOKEN IDS 1 1", ":1"),
        ])
    func uncountedDelivery(command: String, reply: String) throws {
        var runner = Self.runner(after: Self.delivery + ["100", "1"])
        let option = "OWNER slow DELIVERY \(try Self.token(from: Self.takeAgain, &runner))"
        expect(runner.run("XNACK s g SILENT IDS 1 1"), equals: ":0\r\n")
        let words = command.split(separator: " ").map { $0 == "TOKEN" ? option : String($0) }
        expect(runner.run(words.joined(separator: " ")), equals: reply + "\r\n")
    }

    @Test("WITHDELIVERY adds the attempt and the token to each kind of entry") func replies() {
        var runner = Self.runner(after: ["XADD s 1 n 1", "XGROUP CREATE s g 0"])
        let head = "*1\r\n*2\r\n$1\r\ns\r\n*1\r\n"
        expect(runner.run(Self.takeAgain), equals: head + "*4\r\n\(Self.oneEntry):1\r\n:1\r\n")
        runner.pass(10)
        expect(
            runner.run("XREADGROUP GROUP g slow WITHDELIVERY CLAIM 5 STREAMS s >"),
            equals: head + "*6\r\n\(Self.oneEntry):10\r\n:1\r\n:2\r\n:2\r\n")
        _ = runner.run("XDEL s 1")
        expect(
            runner.run("XREADGROUP GROUP g slow WITHDELIVERY STREAMS s 0"),
            equals: head + "*4\r\n$3\r\n1-0\r\n*-1\r\n:2\r\n:2\r\n")
    }

    @Test(
        "a misplaced or malformed token is an error, and changes nothing",
        arguments: [
            "XACK s g 1 DELIVERY 1", "XACK s g 1 2 3 DELIVERY 1", "XACK s g 1 OWNER slow DELIVERY",
            "XACK s g 1 OWNER slow DELIVERY x", "XACKDEL s g IDS 1 1 OWNER slow DELIVERY -1",
            "XNACK s g FAIL IDS 1 1 DELIVERY 1", "XCLAIM s g second 0 1 OWNER slow DELIVERY x",
            "XREADGROUP GROUP g slow NOACK WITHDELIVERY STREAMS s 0",
            "XREAD WITHDELIVERY STREAMS s 0",
        ])
    func malformedToken(command: String) {
        var runner = Self.runner(after: Self.delivery)
        expect(runner.run(command).hasPrefix("-ERR"))
        expect(Self.isHeld(by: "slow", &runner))
    }

    @Test("replicas of feature version 16 stay in step") func earlierVersion() {
        var runner = Self.runner(after: Self.delivery + Self.handovers[0], featureVersion: 16)
        expect(
            runner.run("XACK s g 1 OWNER second").hasPrefix("-ERR Invalid stream ID"))
        expect(runner.run(Self.takeAgain), equals: "-ERR syntax error\r\n")
        expect(runner.run("XCLAIM s g idle 0 9"), equals: "*0\r\n")
        expect(!runner.run("XINFO CONSUMERS s g").contains("$4\r\nname\r\n$4\r\nidle"))
        expect(runner.run("XNACK s g FATAL IDS 1 1"), equals: ":1\r\n")
    }

    @Test(
        "a claim that gets nothing creates its consumer, as in Redis 8.8",
        arguments: ["XCLAIM s g new 0 9", "XAUTOCLAIM s g new 0 0"])
    func emptyClaim(command: String) {
        var runner = Self.runner(after: ["XGROUP CREATE s g 0 MKSTREAM", command])
        expect(runner.run("XGROUP CREATECONSUMER s g new"), equals: ":0\r\n")
    }
}
