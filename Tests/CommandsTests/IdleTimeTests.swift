import Expectations
import Primitives
import Testing

@Suite("A pending entry that a faster clock has delivered") struct IdleTimeTests {
    private func runner() -> CommandRunner {
        var runner = CommandRunner()
        runner.featureVersion = FeatureVersion.newest
        for line in ["XADD s 1 a b", "XGROUP CREATE s g 0", "XREADGROUP GROUP g c STREAMS s >"] {
            _ = runner.run(line)
        }
        runner.now -= 20
        return runner
    }

    @Test(
        "counts as idle for 0 ms",
        arguments: [
            "XPENDING s g - + 9", "XPENDING s g IDLE 0 - + 9 c", "XAUTOCLAIM s g d 0 0",
            "XCLAIM s g d 0 1", "XREADGROUP GROUP g c CLAIM 0 STREAMS s >",
        ])
    func zero(line: String) {
        var runner = runner()
        expect(runner.run(line).contains("$3\r\n1-0\r\n"))
    }

    @Test("doesn't count as idle for longer") func longer() {
        var runner = runner()
        expect(runner.run("XPENDING s g IDLE 1 - + 9"), equals: "*0\r\n")
    }
}
