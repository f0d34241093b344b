import Expectations
import Primitives
import Testing
import Workloads

@testable import Simulation

@Suite struct RevokedStreamTests {
    /// A single node whose sharded stream refuses requests, because a power failure kept only a part of its acknowledged creation.
    private func worldWithIncompleteStream() throws -> World? {
        var plan = SimulationPlan(seed: 3_830_051, bug: nil)
        (plan.durability, plan.seedNodeCount, plan.partitionKinds) = (.periodic, 1, [.sharded])
        let world = World(plan: plan, bug: nil, isJudged: true, traceCapacity: 100)
        Simulation.bootstrap(world)
        func send(_ operation: ShardedOperation, to partition: Int) throws -> HistoryEntry {
            let client = world.workload.client(of: partition, 0)
            world.attempt(.sharded(operation), partition: partition, client: client)
            try require(world.waitForIdle())
            return try require(world.workload.partitions[partition].history.last)
        }
        // The length of the lost tail is random, so one power failure may not be enough.
        for partition in world.workload.partitions.indices {
            world.run(until: world.now + .seconds(2))
            let creation = try send(.queue(.set(hasRate: false)), to: partition)
            try require(creation.isKnown)
            world.cutPower(0, losing: .tail)
            world.scheduleStart(0, after: .milliseconds(200))
            world.run(until: world.now + Simulation.healingBound)
            // The first request may only discover that the connection is lost.
            _ = try send(.length, to: partition)
            if try send(.length, to: partition).isRefused { return world }
        }
        return nil
    }

    @Test(
        "a sharded stream's creation is repeated only if a power failure may have undone it",
        arguments: [true, false])
    func partlyUndoneCreation(isLossAllowed: Bool) throws {
        let found = try worldWithIncompleteStream()
        let world = try require(found)
        if !isLossAllowed { world.allowedLosses = [] }
        world.heal()
        Simulation.finish(world)
        if isLossAllowed {
            expect(world.violations, equals: [])
        } else {
            expect(world.violations.contains { "\($0)".contains("operations were refused") })
        }
    }
}
