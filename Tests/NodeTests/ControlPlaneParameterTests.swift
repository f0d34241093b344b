import Consensus
import Expectations
import Gossip
import Node
import Primitives
import Testing
import Topology

@Suite("A home whose clients set parameters") struct ControlPlaneParameterTests {
    @Test("doesn't claim that there is no cluster while it starts") func early() throws {
        let world = ControlPlaneWorld(seedCount: 3, seed: 1)
        try world.start(0)
        world.setParameter("timeout", "7", ticket: 1, of: 0)
        expect(world.machines[0].parameterAnswers[1]?.contains("still starting, or"), equals: true)
    }

    @Test("brings changes of parameters to the leader, each once and in order", arguments: 0..<8)
    func parameters(seed: UInt64) throws {
        let world = ControlPlaneWorld(seedCount: 3, extraCount: 1, seed: seed)
        try world.startAll()
        world.run(milliseconds: 10_000)
        for index in 0..<4 {
            for number in 1...3 {
                world.setParameter(
                    "machine\(index)", "\(number)", ticket: UInt64(number), of: index)
            }
        }
        world.run(milliseconds: 4000)
        for index in 0..<4 {
            expect(world.machines[index].parameterAnswers.values, equals: ["OK", "OK", "OK"])
            for other in 0..<4 {
                expect(world.machines[other].metadata.parameters["machine\(index)"], equals: "3")
            }
        }
    }

    @Test("waits for every live node to have the change, but not for long") func spread() throws {
        let world = ControlPlaneWorld(seedCount: 3, extraCount: 1, seed: 3)
        try world.startAll()
        world.run(milliseconds: 10_000)
        for index in 0..<4 {
            for node in (0..<4).filter({ $0 != index }).compactMap(world.node) {
                world.act(on: index) {
                    $0.linkUp(node, featureVersion: FeatureVersion.newest, now: $1, into: &$2)
                }
            }
        }
        world.run(milliseconds: 3000)
        world.setParameter("timeout", "7", ticket: 1, of: 0)
        world.run(milliseconds: 300)
        expect(world.machines[0].parameterAnswers[1], equals: "OK")
        world.setParameter("maxmemory", "0", ticket: 3, of: 0)
        world.run(milliseconds: 190)
        expectNil(world.machines[0].parameterAnswers[3])
        world.run(milliseconds: 400)
        expect(world.machines[0].parameterAnswers[3], equals: "OK")
        world.kill(3)
        world.setParameter("timeout", "8", ticket: 2, of: 0)
        world.run(milliseconds: 300)
        expect(world.machines[0].metadata.parameters["timeout"], equals: "8")
        expectNil(world.machines[0].parameterAnswers[2])
        world.run(milliseconds: 1200)
        expect(world.machines[0].parameterAnswers[2], equals: "OK")
    }

    @Test("says of a change of parameters what is known of it when there is no leader")
    func parametersWithoutLeader() throws {
        let world = ControlPlaneWorld(seedCount: 3, seed: 5)
        try world.startAll()
        world.run(milliseconds: 5000)
        let leader = try require(
            (0..<3).first { world.node($0) == world.groups[.metadata]?.leader?.node })
        let others = (0..<3).filter { $0 != leader }
        world.kill(leader)
        world.kill(others[1])
        world.setParameter("timeout", "7", ticket: 1, of: others[0])
        world.setParameter("bad", "\n", ticket: 2, of: others[0])
        let answers = { world.machines[others[0]].parameterAnswers }
        expect(answers()[2]?.hasPrefix("ERR "), equals: true)
        world.run(milliseconds: 6000)
        // It was sent to the node that led, which may have had it.
        expect(answers()[1]?.hasPrefix("UNCERTAIN "), equals: true)
    }
}
