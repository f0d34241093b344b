import Expectations
import Primitives
import Testing

@testable import Node
@testable import NodeProtocol
@testable import Replication

@Suite("The window of costly requests in a log") struct WorkWindowTests {
    /// A shard that applies everything at once.
    private struct Log {
        var window = WorkWindow()
        var (last, resolved): (UInt64, UInt64) = (0, 0)
        var now = Instant.zero

        /// Admits requests until one must wait, applies them, and returns how many they were.
        mutating func commit(workOfEach: Int) -> Int {
            window.age(now: now)
            while window.admit(after: last, resolved: resolved, roundWork: 100_000, now: now) {
                last += 1
            }
            let count = Int(last - resolved)
            window.note(work: count * workOfEach, resolved: resolved)
            resolved = last
            return count
        }
    }

    @Test("follows the cost of its requests") func adapts() {
        var log = Log()
        expect(
            (0..<5).map { _ in log.commit(workOfEach: 100) }, equals: [64, 256, 1024, 2000, 2000])
        expect((0..<3).map { _ in log.commit(workOfEach: 20_000) }, equals: [2000, 10, 10])
        expect((0..<3).map { _ in log.commit(workOfEach: 900_000) }, equals: [10, 2, 2])
    }

    @Test("forgets after a pause that requests were cheap") func ages() {
        var log = Log()
        for _ in 0..<5 { _ = log.commit(workOfEach: 1) }
        log.now = log.now.advanced(milliseconds: 60_000)
        expect(log.commit(workOfEach: 1), atMost: 256)
    }

    @Test(
        "lets another client's write pass a pipeline of slow scripts",
        arguments: [0, 1])
    func pipeline(node: Int) throws {
        let rig = try ClusterRig(count: 2) { _, settings in settings.inlineWork = 0 }
        rig.link()
        let (greedy, other) = (rig.connect(node, .plain), rig.connect(node, .plain))
        let script = ["EVAL", "return redis.call('INCR', KEYS[1])", "1", "n"]
        rig.receive(Array(repeating: script, count: 1000), on: greedy)
        rig.receive([["INCRBY", "n", "0"]], on: other)
        rig.advance(milliseconds: 500)
        let seen = try require(Int(rig.take(other).dropFirst().dropLast()))
        expect(seen < 1000)
        expect(rig.take(greedy), equals: (1...1000).map { ":\($0)\r\n" }.joined())
    }
}
