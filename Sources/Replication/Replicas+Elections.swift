import Primitives
import Sessions

extension Replicas {
    /// Has the replicas of these groups, and no others, campaign late.
    package mutating func deferElections(in groups: [GroupID]) {
        for index in shards.indices { shards[index].raft.defersElections = false }
        for group in groups {
            if let index = shardIndexes[group] { shards[index].raft.defersElections = true }
        }
    }

    /// Prepares early elections in the groups that `node` leads, because it refuses connections.
    package mutating func suspect(_ node: NodeID, now: Moment, using services: inout LoopServices) {
        for alarm in sharedHeartbeats.alarms(for: node) { raise(alarm, now: now, using: &services) }
        var count = 0
        for index in shards.indices where !shards[index].isRetired {
            if shards[index].raft.suspect(node, now: now) { count += 1 }
        }
        guard count > 0 else { return }
        let name = services.cluster.metadata.nodes[node]?.addresses.name ?? ""
        services.outbox.log(
            .info,
            "node \(node.label(named: name)) refuses connections: early election for \(count) of its shards"
        )
    }
}
