import Primitives

/// `RATE.LIMIT`, always with the same two limits.
package struct RateOperation: Codable, Equatable, Sendable {
    package struct Limit: Codable, Equatable, Sendable {
        package var max: Int
        package var milliseconds: Int
    }

    package static let limits = [
        Limit(max: 4, milliseconds: 1_000), Limit(max: 12, milliseconds: 6_000),
    ]

    /// 0 only looks.
    package var cost: Int

    package init(cost: Int) { self.cost = cost }

    static func next(_ generator: inout SeededGenerator) -> Self {
        Self(cost: generator.choice(of: [0, 1, 1, 1, 1, 1, 2, 3]))
    }

    func arguments(names: [[UInt8]]) -> [[UInt8]] {
        let limits = Self.limits.flatMap { ["\($0.max)", "\($0.milliseconds)"] }
        return [.ascii("RATE.LIMIT"), names[0]]
            + (limits + ["COST", "\(cost)"]).map { [UInt8].ascii($0) }
    }
}
