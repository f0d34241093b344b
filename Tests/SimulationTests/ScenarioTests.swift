import Expectations
import Primitives
import Testing
import Workloads

@testable import Simulation

@Suite struct ScenarioTests {
    @Test("most seeds of each scenario run compact frames with follower reads", arguments: 0...6)
    func shippedConfiguration(scenario: Int) {
        let plans = (1...32).map {
            SimulationPlan(seed: UInt64(scenario * 1_000_000 + $0), bug: nil)
        }
        expect(plans.count { $0.compactsRuns && $0.raft.servesFollowerReads }, equals: 20)
        let repeated = plans.filter { SimulationPlan.isRepeated($0.seed) }
        expect(repeated.contains { $0.compactsRuns && $0.raft.servesFollowerReads })
        for readsFromFollowers in [false, true] {
            expect(
                repeated.contains {
                    !$0.compactsRuns && $0.raft.servesFollowerReads == readsFromFollowers
                })
        }
    }

    @Test("the mixed seeds of CI combine any three features, with and without each fourth")
    func featureCombinations() throws {
        let all = Feature.allCases
        let masks = try (0..<300).map { (offset: UInt64) in
            let plan = SimulationPlan(seed: SimulationPlan.firstMixedSeed + offset, bug: nil)
            let features = try require(plan.features)
            return all.indices.reduce(0) { $0 | (features.contains(all[$1]) ? 1 << $1 : 0) }
        }
        let everything = 1 << all.count - 1
        for triple in 0...everything where triple.nonzeroBitCount == 3 {
            let having = masks.filter { $0 & triple == triple }
            expect(having.reduce(0, |), equals: everything)
            expect(having.reduce(everything, &), equals: triple)
        }
    }

    @Test("the script drill makes a valid call of every command that scripts may call")
    func scriptCommands() throws {
        let plan = SimulationPlan(seed: SimulationPlan.firstScriptSeed, bug: nil)
        let world = World(plan: plan, bug: nil, isJudged: true, traceCapacity: 100)
        Simulation.bootstrap(world)
        var drill = ScriptDrill(in: world, try require(world.drillClients))
        drill.run()
        expect(world.violations, equals: [])
        expect(drill.untestedCommands, equals: [])
    }

    @Test("in a drill, a node keeps its clients through two slow elections")
    func slowElections() {
        var plan = SimulationPlan(seed: SimulationPlan.firstDrillSeed, bug: nil)
        var generator = SeededGenerator(seed: 1)
        plan.nodeTimings[0] = NodeTiming(among: [2_000], &generator)
        let world = World(plan: plan, bug: nil, isJudged: true, traceCapacity: 100)
        expect(world.controlPlaneSettings(0).cutOffMilliseconds, above: 8_000)
    }

    @Test("a slow disk's recovery brings back no stalls after the faults have ended")
    func healedDisks() throws {
        var plan = SimulationPlan(seed: SimulationPlan.firstScriptSeed, bug: nil)
        plan.diskSpeed.stallPercent = 5
        let world = World(plan: plan, bug: nil, isJudged: true, traceCapacity: 100)
        let recovery = FaultStep.speed(node: 0, plan.diskSpeed)
        world.perform(recovery)
        try require(world.nodes[0].disks[0].speed.stallPercent == 5)
        world.heal()
        world.perform(recovery)
        expect(world.nodes[0].disks.allSatisfy { $0.speed.stallPercent == 0 })
    }

    @Test(
        "a node whose disks were rolled back loses nothing and catches up, also beside a peer that was down",
        arguments: [false, true])
    func rollback(isPeerDownSinceCopy: Bool) throws {
        var plan = SimulationPlan(seed: SimulationPlan.firstScriptSeed, bug: nil)
        (plan.durability, plan.nodeTimings) = (.sync, [])
        let world = World(plan: plan, bug: nil, isJudged: true, traceCapacity: 100)
        Simulation.bootstrap(world)
        try require(world.wait(until: { world.isWhole && world.mayLose }, "no cluster"))
        let id = try require(world.nodes[0].lastID)
        if isPeerDownSinceCopy { world.crash(2) }
        world.run(until: world.now + .seconds(4))
        world.nodes[0].oldDisks = world.nodes[0].disks
        // Nodes 0 and 1 commit entries that the copy lacks.
        for _ in 0..<8 {
            world.writeToMetadata()
            world.run(until: world.now + .seconds(1))
        }
        try require(world.mayLose)
        try require(world.restoreCopy(0, id, cutOff: 1))
        world.scheduleStart(2, after: .milliseconds(200))
        world.run(until: world.now + .seconds(12))
        expect(world.violations, equals: [])
        expect(world.nodes[0].forgotSince == nil && world.nodes[0].lastID == id)
    }
}
