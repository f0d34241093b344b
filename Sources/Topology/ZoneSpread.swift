package import Primitives

/// Chooses the metadata group's voters so that a majority survives the loss of any one zone.
///
/// A node without a zone counts as a zone of its own.
package struct ZoneSpread {
    /// Fewer voters survive no failure.
    private static let leastVoterCount = 3

    private let nodes: [NodeID]
    /// For each node, the index of the first node of its zone.
    private let zones: [Int]

    /// - Parameter labels: The nodes that may vote.
    package init(_ labels: SortedMap<NodeID, NodeLabels>) {
        nodes = labels.keys
        zones = Self.zoneIndexes(of: labels.values)
    }

    /// For each label, the index of the first one in its zone.
    static func zoneIndexes(of labels: [NodeLabels]) -> [Int] {
        labels.indices.map { index in
            labels[..<index].firstIndex { $0.sharesZone(with: labels[index]) } ?? index
        }
    }

    package var zoneCount: Int { zones.indices.count { zones[$0] == $0 } }

    /// The most voters, up to `limit`, that can survive the loss of a zone; `limit` if no number can.
    package func voterCount(atMost limit: Int) -> Int {
        choose(atMost: limit, from: Array(nodes.indices))?.count ?? limit
    }

    /// Voters that survive the loss of a zone, with as many of the current ones as possible.
    ///
    /// - Parameters:
    ///   - voters: The current voters.
    ///   - leader: A current voter that must keep its vote.
    /// - Returns: Sorted; `nil` if the current voters survive it, no choice does, or a voter is unknown.
    package func replacement(of voters: [NodeID], keeping leader: NodeID) -> [NodeID]? {
        let current = voters.compactMap { nodes.firstIndex(of: $0) }
        let largest =
            current.map { voter in current.count { zones[$0] == zones[voter] } }.max() ?? 0
        guard current.count == voters.count, largest > 1, 2 * largest >= voters.count else {
            return nil
        }
        func rank(_ node: Int) -> (Int, Int) {
            (nodes[node] == leader ? 0 : current.contains(node) ? 1 : 2, node)
        }
        let order = nodes.indices.sorted { rank($0) < rank($1) }
        return choose(atMost: max(voters.count, Self.leastVoterCount), from: order)?
            .map { nodes[$0] }.sorted()
    }

    /// The largest set in which every zone has less than half of the votes. Earlier candidates are preferred.
    private func choose(atMost limit: Int, from candidates: [Int]) -> [Int]? {
        for count in stride(from: limit, through: Self.leastVoterCount, by: -1) {
            var votes = [Int](repeating: 0, count: nodes.count)
            var chosen: [Int] = []
            for node in candidates
            where chosen.count < count && votes[zones[node]] < (count - 1) / 2 {
                votes[zones[node]] += 1
                chosen.append(node)
            }
            if chosen.count == count { return chosen }
        }
        return nil
    }
}
