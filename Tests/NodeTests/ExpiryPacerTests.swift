import Expectations
import Testing

@testable import Replication

@Suite("ExpiryPacer") struct ExpiryPacerTests {
    @Test("grants a step for every 250 writes, only during a backlog") func steps() {
        var pacer = ExpiryPacer()
        var steps = [pacer.takeSteps(forWrites: 1000)]
        pacer.noteStep(reachedLimit: true)
        for count in [200, 200, 700] { steps.append(pacer.takeSteps(forWrites: count)) }
        pacer.noteStep(reachedLimit: false)
        steps.append(pacer.takeSteps(forWrites: 1000))
        expect(steps, equals: [0, 0, 1, 3, 0])
    }
}
