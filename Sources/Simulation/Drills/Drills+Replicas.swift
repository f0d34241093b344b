import Node
import Primitives

extension Drills {
    /// Waits until the running replicas have applied what one of them has applied now.
    func awaitFollowers() {
        func indexes() -> [LogIndex] {
            world.nodes.flatMap { $0.process?.loops ?? [] }.flatMap { $0.core.inspect() }
                .filter { $0.group == group }.map(\.appliedIndex)
        }
        guard let goal = indexes().max() else { return }
        let limit = world.now + .seconds(120)
        while world.isFaultless, indexes().contains(where: { $0 < goal }) {
            guard world.now < limit else { return world.violate("a follower lags in \(key)") }
            sleep(.seconds(1))
        }
    }

    /// Waits until all replicas have applied the same entries, and compares their states.
    func compareReplicas() {
        guard let group else { return }
        // Elections may take several of the longest timeouts.
        var limit = world.now + .seconds(30)
        // A slow follower gets that time again whenever it advances through what is logged now.
        var lag: (reached: LogIndex, goal: LogIndex)?
        while world.isFaultless {
            // Virtual time passes only with events, and those are rare while all nodes are down.
            let later: UInt64 = world.now + .milliseconds(25)
            world.run(until: max(later, world.queue.nextTime ?? later))
            var replicas: [(node: Int, host: LoopHost, index: LogIndex)] = []
            for node in world.nodes {
                for host in node.process?.loops ?? [] {
                    for shown in host.core.inspect()
                    where shown.group == group && shown.isReady && !shown.isPartlyApplied {
                        replicas.append((node.index, host, shown.appliedIndex))
                    }
                }
            }
            if replicas.count == world.nodes.count,
                replicas.allSatisfy({ $0.index == replicas[0].index })
            {
                for (node, host, _) in replicas { world.compareState(of: group, host, node) }
                return
            }
            let indexes = replicas.map(\.index)
            if indexes.count == world.nodes.count, let least = indexes.min(),
                let most = indexes.max()
            {
                let (reached, goal) = lag ?? (least, most)
                if least > reached, reached < goal { limit = world.now + .seconds(30) }
                lag = (max(least, reached), goal)
            }
            if world.now > limit { world.violate("the replicas did not converge in \(key)") }
        }
    }
}
