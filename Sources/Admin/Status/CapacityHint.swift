import Telemetry

/// Says that database 0 nears what one node can give it, or that a spread rule is costly. Unlike a ``Problem``,
/// it doesn't affect health or exit codes.
package struct CapacityHint: Codable, Equatable, Sendable {
    package var code: String
    package var what: String
    package var advice =
        "Only spread keys use more nodes. To see which prefixes to spread: martlet cluster prefixes"

    private static let memoryPercent = 70
    private static let processorPercent = 80

    /// `memoryLimit` is the smallest among the nodes with a replica.
    static func hints(for load: DatabaseLoad, memoryLimit: Int?, isSpread: Bool = false)
        -> [CapacityHint]
    {
        let part = isSpread ? "'s home shard" : ""
        var hints: [CapacityHint] = []
        if let memoryLimit, load.byteCount * 100 / max(1, memoryLimit) >= memoryPercent {
            hints.append(
                CapacityHint(
                    code: "database-memory",
                    what:
                        "Database 0\(part) takes \(sizeText(load.byteCount)) of a node's \(sizeText(memoryLimit))"
                ))
        }
        if load.processorPercent >= processorPercent {
            hints.append(
                CapacityHint(
                    code: "database-cpu",
                    what:
                        "The event loop that leads database 0\(part) uses \(load.processorPercent) % of a core"
                ))
        }
        return hints
    }
}
