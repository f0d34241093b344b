import Keyspace
import Primitives
import Testing

/// A copy of a stream is made of what a snapshot has of it. So a replica that was copied must go on like the others.
@Suite("Copies of work queues") struct WorkQueueCopyTests {
    /// Chooses commands; it knows the entries that were added last.
    private struct Script {
        var generator: SeededGenerator
        var ids: [String] = ["1-0"]
        var serial = 0

        init(seed: UInt64) { generator = SeededGenerator(seed: seed) }

        private mutating func choice(of choices: [String]) -> String {
            choices[generator.below(choices.count)]
        }

        private mutating func id() -> String { choice(of: Array(ids.suffix(12))) }

        private mutating func settings() -> String {
            choice(of: [
                "KEEP UNACKED", "KEEP ALL", "MAXLEN 30", "MAXLEN 0", "MAXAGE 700", "MAXAGE 0",
                "GROUP g ACKWAIT 50", "GROUP g ACKWAIT 0", "GROUP g ACKWAIT 100",
                "GROUP g BACKOFF 0 0", "GROUP g BACKOFF 10 40", "GROUP g MAXDELIVER 2",
                "GROUP g MAXDELIVER 0", "GROUP g MAXPENDING 3", "GROUP g MAXPENDING 0",
                "GROUP g RATE 3 100", "GROUP g RATE 0 0", "GROUP g PERKEY user 1",
                "GROUP g PERKEY user 2", "GROUP g PERKEY shop 1", "GROUP g PERKEY user 0",
                "GROUP h PERKEY user 1 ACKWAIT 30", "GROUP g FAIR user", "GROUP g FAIR shop",
                "GROUP g NOFAIR RESUME", "GROUP g PAUSE", "GROUP g RESUME", "GROUP h FAIR user",
            ])
        }

        mutating func next() -> String {
            let consumer = "c\(generator.below(4))"
            let group = generator.chance(percent: 85) ? "g" : "h"
            switch generator.below(40) {
            case 0..<4: return "STREAM.SET s \(settings())"
            case 4..<14:
                serial += 1
                let delay = generator.chance(percent: 10) ? "DELAY 30 " : ""
                return "XADD s \(delay)* user \(generator.below(4)) shop \(generator.below(2)) "
                    + "n \(serial)"
            case 14..<22:
                return "XREADGROUP GROUP \(group) \(consumer) COUNT \(generator.below(4) + 1) "
                    + "STREAMS s >"
            case 22 where generator.chance(percent: 50):
                return "XREADGROUP GROUP \(group) \(consumer) MAXSIZE 200 STREAMS s >"
            case 22: return "XREADGROUP GROUP \(group) \(consumer) STREAMS s 0"
            case 23: return "XREADGROUP GROUP \(group) \(consumer) CLAIM 20 STREAMS s >"
            case 24..<28: return "XACK s \(group) \(id()) \(id())"
            case 28..<31:
                let mode = choice(of: ["SILENT", "FAIL", "FATAL"])
                let delay = generator.chance(percent: 30) ? " DELAY 25" : ""
                let owner = generator.chance(percent: 30) ? " OWNER \(consumer)" : ""
                return "XNACK s \(group) \(mode) IDS 2 \(id()) \(id())\(delay)\(owner)"
            case 31: return "XDEL s \(id())"
            case 32: return "XCLAIM s \(group) \(consumer) 10 \(id()) \(id())"
            case 33: return "XAUTOCLAIM s \(group) \(consumer) 10 0 COUNT 3"
            case 34: return "XGROUP DELCONSUMER s \(group) \(consumer)"
            case 35: return "XGROUP SETID s \(group) \(id())"
            case 36: return "STREAM.REDRIVE s COUNT 2"
            case 37: return "XACKDEL s \(group) ACKED IDS 1 \(id())"
            case 38 where generator.chance(percent: 10): return "XGROUP DESTROY s \(group)"
            case 38: return "XTRIM s MAXLEN 20"
            default: return "XDELEX s DELREF IDS 1 \(id())"
            }
        }
    }

    private static let looks = [
        "XINFO STREAM s FULL COUNT 0", "XPENDING s g - + 1000", "STREAM.GET s GROUP g",
        "XRANGE {s}:dead - +",
    ]

    @Test("whatever was done to a queue, its copy goes on like it", arguments: 0..<20)
    func copies(seed: UInt64) {
        var script = Script(seed: seed)
        var first = CommandRunner()
        var second = CommandRunner()
        first.expiresFirst = seed % 2 == 0
        second.expiresFirst = first.expiresFirst
        // At the first feature version, the options of later ones are refused.
        if seed >= 5 {
            (first.featureVersion, second.featureVersion) = (
                FeatureVersion.newest, FeatureVersion.newest
            )
        }
        for number in 0..<3000 {
            let command = number == 0 ? "STREAM.SET s GROUP g PERKEY user 1" : script.next()
            let reply = first.run(command)
            guard second.run(command) == reply else {
                Issue.record("\(number): \(command) has another reply than \(reply)")
                return
            }
            if command.hasPrefix("XADD"), let id = reply.split(separator: "\r\n").last {
                script.ids.append(String(id))
            }
            if script.generator.chance(percent: 40) {
                let milliseconds = Int64(script.generator.below(30))
                first.pass(milliseconds)
                second.pass(milliseconds)
            }
            if script.generator.chance(percent: 10) {
                // Each write first does what is due.
                _ = first.run("COPY none t")
                _ = second.run("COPY s t")
                _ = second.run("RENAME t s")
            }
            for look in Self.looks where number % 10 == 0 {
                let shown = first.run(look)
                guard second.run(look) == shown else {
                    Issue.record("after \(number), \(command): \(look) shows another one")
                    return
                }
            }
        }
    }
}
