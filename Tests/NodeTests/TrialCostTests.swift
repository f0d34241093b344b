import Expectations
import Testing

@testable import Node

@Suite("The cost of a trial run") struct TrialCostTests {
    @Test("a failed trial is charged for the work before its first write") func failedTrial() throws
    {
        let (short, long) = try (trialWork(iterations: 0), trialWork(iterations: 5000))
        expect(short, atMost: 10_000)
        expect(long, above: short + 5000)
    }

    /// The work of admitting a script that loops and then writes.
    private func trialWork(iterations: Int) throws -> Int {
        let rig = try ClusterRig()
        rig.link()
        let client = rig.connect(0)
        let script = "for i = 1, \(iterations) do end return redis.call('INCR', KEYS[1])"
        let command = ["EVAL", script, "1", "{b}count"]
        // Only a stored script gets a trial.
        expect(rig.run([command], on: client), equals: ":1\r\n")
        rig.advance(milliseconds: 100)
        rig.receive([command], on: client)
        let work = rig.withReplica(on: 0) { core, _ in
            core.endTurn(now: rig.now)
            return core.workOfLastTurn
        }
        rig.settle()
        expect(rig.take(client), equals: ":2\r\n")
        return try require(work)
    }
}
