import Primitives

/// How long a node takes to answer or, as it says of itself, to write to its disk.
package struct NodeDelay: Equatable, Sendable {
    package var node: NodeID
    package var milliseconds: Int

    package init(node: NodeID, milliseconds: Int) {
        self.node = node
        self.milliseconds = milliseconds
    }
}

extension Sequence<Int> {
    /// Three of four are no larger; 0 if there are none.
    package var upperQuartile: Int {
        let sorted = sorted()
        return sorted.isEmpty ? 0 : sorted[sorted.count * 3 / 4]
    }
}
