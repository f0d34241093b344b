import Primitives

/// Keeps clients away while this node's seeds belong to another cluster (docs/decisions/0038).
extension ControlPlaneCore {
    mutating func watchStanding(now: Instant, into effects: inout [ControlPlaneEffect]) {
        let found = bootstrap.standing(metadata: metadata, now: now)
        let warnings = bootstrap.warnings(found, now: now)
        for text in warnings where !seedWarnings.contains(text) {
            effects.append(.log(.warning, text))
        }
        seedWarnings = warnings
        guard found != standing else { return }
        if found == .yields, let obstacle = bootstrap.obstacle(found, metadata: metadata, now: now)
        {
            effects.append(.log(.error, "clients are refused: \(obstacle.sentence)"))
        } else if standing == .yields {
            effects.append(.log(.info, "clients are served again"))
        }
        standing = found
        post(toEachLoop: .standing(found), into: &effects)
    }
}
