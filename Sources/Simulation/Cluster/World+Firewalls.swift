import Primitives

/// A firewall that resets and refuses a node's peer connections. The node looks dead to its peers, and still serves its clients.
enum Firewall: CaseIterable {
    /// The node's own connections, and so its heartbeats, still pass.
    case inbound
    /// Only datagrams pass.
    case connections
    case everything
}

extension World {
    func raise(_ firewall: Firewall, around node: Int, for time: UInt64) {
        trace.record(.fault, at: now, host: node, text: "firewall rejects \(firewall)")
        for other in nodes.indices where other != node {
            reject(from: other, to: node, until: now + time)
            if firewall != .inbound { reject(from: node, to: other, until: now + time) }
            guard firewall == .everything else { continue }
            nodes[node].datagramsLostUntil[other] = now + time
            nodes[other].datagramsLostUntil[node] = now + time
        }
    }

    func removeFirewalls() {
        for node in nodes.indices {
            nodes[node].refusedUntil = SortedMap()
            nodes[node].datagramsLostUntil = SortedMap()
        }
    }

    /// Whether a connection attempt that reaches the machine `peer` is refused.
    func isRefused(from node: Int, to peer: Int) -> Bool {
        nodes[peer].process == nil || now < nodes[node].refusedUntil[peer] ?? 0
    }

    private func reject(from node: Int, to peer: Int, until end: UInt64) {
        nodes[node].refusedUntil[peer] = end
        guard let process = nodes[node].process, !nodes[peer].isPaused else { return }
        disconnect(process.nodeID, from: life(of: peer))
    }
}
