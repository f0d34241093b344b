import Expectations
import Testing

@testable import martlet

@Suite("The log of a node's readiness") struct ReadinessLogTests {
    @Test("says once when it is ready, and why it isn't after a while") func lines() {
        var log = ReadinessLog()
        let start = ContinuousClock.now
        func line(_ seconds: Int, _ missing: [String] = []) -> ReadinessLog.Line? {
            log.line(missing: missing, now: start + .seconds(seconds))
        }
        expectNil(line(0, ["a"]))
        expectNil(line(9, ["a"]))
        expect(line(10, ["b"]), equals: .notReady(["b"]))
        expectNil(line(69, ["b"]))
        expect(line(70, ["b"]), equals: .notReady(["b"]))
        expect(line(71), equals: .ready)
        expectNil(line(72))
        // An election.
        expectNil(line(100, ["a"]))
        expectNil(line(109))
        expectNil(line(110, ["a"]))
        expect(line(120, ["a"]), equals: .notReady(["a"]))
        expect(line(121), equals: .readyAgain)
    }
}
