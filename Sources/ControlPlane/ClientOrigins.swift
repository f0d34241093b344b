import Primitives
import Topology

/// Where each shard's requests come from, by node and by zone. The zone decides if no node dominates, or that node has no replica.
struct ClientOrigins: Sendable {
    static var windowMilliseconds: Int { LeaderAffinity<NodeID>.windowMilliseconds }

    private var nodes = LeaderAffinity<NodeID>()
    private var zones = LeaderAffinity<String>()

    mutating func add(roundTripCount: Int, from node: NodeID, in zone: String, to shard: GroupID) {
        nodes.add(roundTripCount: roundTripCount, from: node, to: shard)
        zones.add(roundTripCount: roundTripCount, from: zone, to: shard)
    }

    mutating func add(requestCount: Int, of shard: GroupID) {
        nodes.add(requestCount: requestCount, of: shard)
        zones.add(requestCount: requestCount, of: shard)
    }

    mutating func forget(_ shard: GroupID) {
        nodes.forget(shard)
        zones.forget(shard)
    }

    mutating func endWindow(milliseconds: Int) {
        nodes.endWindow(milliseconds: milliseconds)
        zones.endWindow(milliseconds: milliseconds)
    }

    func apply(to policy: inout LeaderPolicy) {
        (policy.clientNodes, policy.clientZones) = (nodes.preferredLeaders, zones.preferredLeaders)
    }
}
