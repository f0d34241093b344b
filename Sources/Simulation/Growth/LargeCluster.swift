/// A large cluster without clients and faults, which one more node joins: `martlet simulate --nodes`.
package final class LargeCluster {
    /// How much the nodes have of something.
    package struct Spread: Sendable {
        package var least: Int
        package var most: Int
        package var mean: Double

        /// How far the node is from the mean that is furthest from it, in percent.
        package var percent: Double { 100 * max(mean - Double(least), Double(most) - mean) / mean }

        init(_ counts: [Int]) {
            least = counts.min() ?? 0
            most = counts.max() ?? 0
            mean = Double(counts.reduce(0, +)) / Double(counts.count)
        }
    }

    private let world: World

    /// For how long nothing must have moved; leaderships move every two seconds.
    private static let rest: UInt64 = .seconds(6)
    private static let limit: UInt64 = .seconds(3600)

    package init(nodeCount: Int, shardCount: Int) {
        var plan = SimulationPlan(seed: SimulationPlan.firstGrowthSeed, bug: nil)
        plan.adapt(nodeCount: nodeCount, shardCount: shardCount)
        world = World(plan: plan, bug: nil, isJudged: false, traceCapacity: 100)
    }

    /// What has gone wrong.
    package var violations: [String] { world.violations }
    /// Virtual seconds since the first node started.
    package var seconds: Int { Int(world.now / .seconds(1)) }
    package var copies: Spread { Spread(PlacementCheck.replicaCounts(of: world.metadata).values) }
    package var leaderships: Spread {
        let leaders = world.metadata.shards.keys.compactMap { world.leaders[$0]?.node }
        return Spread(
            world.nodes.filter { !$0.isGone }.map { node in leaders.count { $0 == node.index } })
    }
    /// How many copies have been made since the cluster was bootstrapped.
    package var moveCount: Int {
        world.metadata.shards.values.reduce(0) { sum, shard in
            sum + shard.replicas.count { !shard.initialMembers.contains($0) }
        }
    }

    package func bootstrap() {
        for machine in world.nodes.indices.dropLast() {
            world.nodes[machine].isGone = false
            world.scheduleStart(machine, after: .milliseconds(10 * machine))
        }
        awaitRest()
    }

    package func idle(seconds: Int) { world.run(until: world.now + .seconds(seconds)) }

    package func addNode() {
        world.perform(.join(machine: world.nodes.count - 1))
        awaitRest()
    }

    private func awaitRest() {
        var (epoch, since) = (world.metadata.epoch, world.now)
        let limit = world.now + Self.limit
        while world.now < since + Self.rest, world.violations.isEmpty {
            if world.now > limit {
                world.violate("after an hour, the cluster is still not at rest")
            }
            world.run(until: world.now + .milliseconds(200))
            if world.metadata.epoch != epoch || !world.isWhole {
                (epoch, since) = (world.metadata.epoch, world.now)
            }
            since = max(since, world.leaderChanges.last?.time ?? 0)
        }
    }
}
