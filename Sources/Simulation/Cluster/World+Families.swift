import Workloads

/// What the families of seeds with clients of their own have in common.
extension World {
    var family: (any FamilyWorkload)? {
        if let drillClients { return drillClients }
        if let capture { return capture }
        if let mixed { return mixed }
        return messages ?? cache
    }

    /// The family's clients, if `client` is one of them.
    func family(of client: Int) -> (any FamilyWorkload)? {
        client < baseClientCount ? nil : family
    }

    /// Has `body` tell the clients something, and does what follows from it.
    func tell(_ clients: any FamilyWorkload, _ body: () -> Void) {
        clients.now = now
        body()
        let effects = clients.effects
        clients.effects = []
        for effect in effects { perform(effect) }
    }

    /// Whether all nodes are members at the newest feature version, and no replica is moving.
    var isWhole: Bool {
        isFormed && !isMoving && unraisedFeatureVersion == nil
            && nodes.allSatisfy { node in
                node.isGone || node.process.map { metadata.nodes[$0.nodeID] != nil } ?? false
            }
    }

    /// A registered node refuses `CONFIG SET` until it has received the metadata.
    var acceptsConfiguration: Bool {
        isWhole && nodes.allSatisfy { $0.process?.controlPlane.core.metadata.isCreated != false }
    }

    func wait(until isReached: () -> Bool, _ complaint: @autoclosure () -> String) -> Bool {
        let limit = now + Simulation.movingBound
        while !isReached(), violations.isEmpty {
            if now > limit { violate("after a long calm, \(complaint())") }
            run(until: now + .milliseconds(100))
        }
        return violations.isEmpty
    }
}
