import Expectations
import Primitives
import Testing

@testable import Workloads

@Suite struct SpreadRequestTests {
    @Test(
        "a stream that recurring entries may have grown past the work limit is not read by a script",
        arguments: [10, 60])
    func longStream(seconds: Int) {
        let history = [
            HistoryEntry(client: 0, operation: .delayed(.every(period: 800)), invoked: 0)
        ]
        let fitsScript = SpreadRequest.fitsScript(
            .delayed(.range), after: history, now: .seconds(seconds))
        var generator = SeededGenerator(seed: 1)
        let commands = (0..<100).map { _ in
            SpreadRequest(
                .delayed(.range), names: [.ascii("{a1}0")], fitsScript: fitsScript, &generator
            ).arguments[0]
        }
        expect(commands.contains(.ascii("EVAL")), equals: seconds == 10)
    }
}
