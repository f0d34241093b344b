import Expectations
import Node
import Primitives
import Testing

@testable import Telemetry

@Suite("A node that has stored its logs but not applied them") struct LaggingNodeTests {
    private func restartedWorld(seed: UInt64) throws -> ControlPlaneWorld {
        let world = ControlPlaneWorld(seedCount: 3, seed: seed)
        try world.startAll()
        world.run(milliseconds: 15_000)
        world.kill(2)
        world.run(milliseconds: 2000)
        world.adjust(2) { $0.unappliedCount = 1000 }
        try world.start(2)
        for node in (0..<2).compactMap(world.node) {
            world.act(on: 2) {
                $0.linkUp(node, featureVersion: FeatureVersion.newest, now: $1, into: &$2)
            }
        }
        world.run(milliseconds: 12_000)
        return world
    }

    @Test("leads nothing, and is a warning on every node, until it has", arguments: 0..<3)
    func balance(seed: UInt64) throws {
        let world = try restartedWorld(seed: seed)
        expect(world.leaderCounts[2], equals: 0)
        expect((0..<3).allSatisfy { world.status($0)?.warnings.map(\.code) == [.nodeCatchingUp] })
        world.adjust(2) { $0.unappliedCount = 0 }
        world.run(milliseconds: 25_000)
        expect(world.leaderCounts[2] >= 5 && world.status(0)?.warnings.isEmpty == true)
    }

    @Test("still lags while it loads a snapshot that covers the whole log") func loading() throws {
        let world = try restartedWorld(seed: 0)
        world.adjust(2) {
            $0.unappliedCount = 0
            $0.snapshotProgress = CatchUpProgress(.loadingSnapshots, done: 1, total: 2)
        }
        world.run(milliseconds: 12_000)
        expect(world.leaderCounts[2] == 0 && world.status(2)?.behind.isEmpty == false)
        expect(world.status(2)?.nodes.compactMap(\.progress?.percent), equals: [50])
    }

    @Test("gets no leadership from the balancer or a stopping node while leaders see its backlog")
    func backlog() throws {
        let world = try restartedWorld(seed: 0)
        world.adjust(2) { ($0.unappliedCount, $0.hasApplyBacklog) = (0, true) }
        world.run(milliseconds: 25_000)
        expect(world.leaderCounts[2], equals: 0)
        world.drain(0)
        world.run(milliseconds: 2000)
        expect(world.leaderCounts[0] == 0 && world.leaderCounts[2] == 0)
    }
}
