import Commands
import Primitives
import Topology

extension ClusterMetadata {
    /// The zones of `cluster-leader-zones`.
    package var leaderZones: [String] {
        (parameters[ParameterTable.leaderZones.name] ?? "").split(separator: " ").map(String.init)
    }

    /// A numeric parameter, clamped to its range and to ``largestQuantity``; `nil` if it isn't set.
    package func number(ofParameter name: String) -> Int? {
        guard let text = parameters[name] else { return nil }
        return ParameterTable.find(name)?.kind.clampedNumber(of: text)
            .map { min($0, largestQuantity) }
    }

    package var durabilityRules: DurabilityRules? {
        try? DurabilityRules(
            parameters[DurabilityRules.parameterName] ?? "", zero: plainDatabaseZero)
    }

    /// The databases that `durability-databases` makes periodic.
    package var periodicDatabases: DatabaseMask { durabilityRules?.periodic ?? DatabaseMask() }
}
