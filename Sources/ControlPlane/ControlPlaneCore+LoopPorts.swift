import Primitives

/// The ports that loops have for clients (docs/decisions/0058). Each node tells the others of its own, again and again. While
/// they aren't known, clients are sent to its cluster listener, which serves all its shards too.
extension ControlPlaneCore {
    /// Tells all nodes, and forgets what has not been told again.
    mutating func renewLoopPorts(now: Instant, into effects: inout [ControlPlaneEffect]) {
        for link in peers.links { tellLoopPorts(to: link.node, into: &effects) }
        for node in peers.staleLoopPorts(after: settings.staleReportMilliseconds, now: now) {
            learn(loopPorts: [], of: node, now: now, into: &effects)
        }
    }

    func tellLoopPorts(to node: NodeID, into effects: inout [ControlPlaneEffect]) {
        if !settings.loopPorts.isEmpty {
            peers.send(.loopPorts(settings.loopPorts), to: node, into: &effects)
        }
    }

    mutating func learn(
        loopPorts ports: [UInt16], of node: NodeID, now: Instant,
        into effects: inout [ControlPlaneEffect]
    ) {
        guard peers.record(loopPorts: ports, of: node, now: now) else { return }
        post(toEachLoop: .loopPorts(ports, of: node), into: &effects)
    }
}
