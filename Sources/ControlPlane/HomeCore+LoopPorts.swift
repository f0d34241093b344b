import Primitives

/// The ports that loops have for clients (docs/decisions/0058). Each node tells the others of its own, again and again. While
/// they aren't known, clients are sent to its cluster listener, which serves all its shards too.
extension HomeCore {
    /// Tells all nodes, and forgets what has not been told again.
    mutating func renewLoopPorts(now: Instant, into effects: inout [HomeEffect]) {
        for link in links { tellLoopPorts(to: link.node, into: &effects) }
        for (node, told) in loopPorts
        where now.milliseconds(since: told.at) >= settings.staleReportMilliseconds {
            learn(loopPorts: [], of: node, now: now, into: &effects)
        }
    }

    func tellLoopPorts(to node: NodeID, into effects: inout [HomeEffect]) {
        if !settings.loopPorts.isEmpty {
            send(.loopPorts(settings.loopPorts), to: node, into: &effects)
        }
    }

    mutating func learn(
        loopPorts ports: [UInt16], of node: NodeID, now: Instant, into effects: inout [HomeEffect]
    ) {
        let former = loopPorts[node]?.ports ?? []
        loopPorts[node] = ports.isEmpty ? nil : (ports, now)
        if ports != former { post(toEachLoop: .loopPorts(ports, of: node), into: &effects) }
    }
}
