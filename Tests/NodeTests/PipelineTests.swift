import Expectations
import Node
import Primitives
import Testing

@testable import NodeProtocol

/// The requests of a pipeline are parsed ahead, some of them at a time; the results must be the same as
/// without that.
@Suite("Pipelines") struct PipelineTests {
    private static func rig() throws -> LoopRig {
        let rig = try LoopRig { $0.plainDatabaseZero = .sharded }
        rig.found()
        return rig
    }

    /// A request of one to some dozens of arguments, for one key, for several, or for none.
    private static func request(_ generator: inout SeededGenerator) -> [String] {
        func key() -> String { "k\(generator.below(8))" }
        func fields(_ count: Int) -> [String] {
            (0..<count).flatMap { ["f\($0)", String(repeating: "v", count: generator.below(30))] }
        }
        return switch generator.below(11) {
        case 0: ["PING"]
        case 1: ["GET", key()]
        case 2: ["SET", key(), "\(generator.below(1000))"]
        case 3: ["INCR", key()]
        case 4: ["HSET", "h" + key()] + fields(1 + generator.below(40))
        case 5: ["HGETALL", "h" + key()]
        case 6: ["MGET", key(), key(), key()]
        case 7: ["MSET", key(), "1", key(), "2"]
        case 8: ["DEL", key(), key()]
        case 9: ["SELECT", "\(generator.below(2))"]
        default: ["ECHO", String(repeating: "e", count: generator.below(200))]
        }
    }

    @Test(
        "are answered as their requests are one by one",
        arguments: 1...30 as ClosedRange<UInt64>, [ListenerKind.plain, .cluster])
    func together(seed: UInt64, listener: ListenerKind) throws {
        var generator = SeededGenerator(seed: seed)
        let (rig, other) = (try Self.rig(), try Self.rig())
        let (piped, single) = (rig.connect(listener), other.connect(listener))
        for _ in 0..<10 {
            let requests = (0..<1 + generator.below(60)).map { _ in Self.request(&generator) }
            let one = requests.map { other.run([$0], on: single) }.joined()
            expect(rig.run(requests, on: piped), equals: one)
        }
    }

    @Test(
        "with runs of equal writes are answered and counted as their requests are one by one",
        arguments: 1...10 as ClosedRange<UInt64>, [ListenerKind.plain, .cluster])
    func runs(seed: UInt64, listener: ListenerKind) throws {
        var generator = SeededGenerator(seed: seed)
        let (rig, other) = (try ClusterRig(), try ClusterRig())
        rig.link()
        other.link()
        let (piped, single) = (rig.connect(0, listener), other.connect(0, listener))
        // Names that begin alike or are long, wrong counts, and types that don't fit.
        let forms = [
            ["SET", "1"], ["set", "text"], ["SETNX", "2"], ["SET"], ["INCR"], ["INCR", "1"],
            ["INCRBY", "2"],
            ["INCRBYFLOAT", "1.5"], ["LPUSH", "e"], ["LPUSHX", "e"], ["RPOP"], ["GET"], ["DEL"],
        ]
        for _ in 0..<10 {
            var requests: [[String]] = []
            for _ in 0..<1 + generator.below(6) {
                let form = forms[generator.below(forms.count)]
                for _ in 0..<1 + generator.below(40) {
                    requests.append(
                        [form[0], "{tag\(generator.below(2))}\(generator.below(4))"]
                            + form.dropFirst())
                }
            }
            let one = requests.map { other.run([$0], on: single) }.joined()
            expect(rig.run(requests, on: piped), equals: one)
        }
        func counts(_ reply: String) -> [Substring] {
            reply.split { $0 == "," || $0 == "\r\n" }.filter { $0.contains("calls=") }
        }
        let found = counts(rig.run([["INFO", "commandstats"]], on: piped))
        expect(found, equals: counts(other.run([["INFO", "commandstats"]], on: single)))
        expect(!found.isEmpty)
    }

    @Test("are held to what their connection may send, before and after it authenticates")
    func limits() throws {
        let rig = try LoopRig { $0.password = [UInt8]("secret".utf8) }
        rig.found()
        let long = ["MGET"] + Array(repeating: "{k}" + String(repeating: "x", count: 20), count: 12)
        let refused = "-ERR Protocol error: unauthenticated multibulk length\r\n"
        expect(rig.run([long, long], on: rig.connect()), equals: refused)
        let nothing = "*12\r\n" + String(repeating: "$-1\r\n", count: 12)
        expect(
            rig.run([["AUTH", "secret"], long, ["RESET"], long, long], on: rig.connect()),
            equals: "+OK\r\n" + nothing + "+RESET\r\n" + refused)
    }
}
