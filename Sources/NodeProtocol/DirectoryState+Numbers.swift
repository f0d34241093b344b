import Commands
import Primitives
import Topology

extension DirectoryState {
    /// A numeric parameter, clamped to its range and to ``largestQuantity``; `nil` if it isn't set.
    package func number(ofParameter name: String) -> Int? {
        guard let text = parameters[name] else { return nil }
        return ParameterTable.find(name)?.kind.clampedNumber(of: text)
            .map { min($0, largestQuantity) }
    }
}
