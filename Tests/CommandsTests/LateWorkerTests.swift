import Expectations
import Primitives
import Testing

@Suite("Late workers") struct LateWorkerTests {
    private static func runner(
        after commands: [String], featureVersion: UInt16 = FeatureVersion.deliveryOwners
    ) -> CommandRunner {
        var runner = CommandRunner()
        runner.featureVersion = featureVersion
        for command in commands {
            if let milliseconds = Int64(command) {
                runner.pass(milliseconds)
            } else {
                expect(runner.run(command).first, differsFrom: "-", "\(command)")
            }
        }
        return runner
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

    @Test("replicas of feature version 16 stay in step") func earlierVersion() {
        var runner = Self.runner(after: Self.delivery + Self.handovers[0], featureVersion: 16)
        expect(
            runner.run("XACK s g 1 OWNER second").hasPrefix("-ERR Invalid stream ID"))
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
