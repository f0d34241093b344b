/// Which kind of client listener a connection came in on.
package enum ListenerKind: UInt8, Sendable {
    case cluster = 1
    case plain = 2
    /// The cluster listener of one loop, which clients take for a node that leads only its shards (docs/decisions/0058).
    case loop = 3
    /// The standalone port without writes, which Sentinel clients take for a replica.
    case replica = 4

    package var isStandalone: Bool { self == .plain || self == .replica }
}

/// A client's connection, as a loop core names it. Never reused while the process lives.
package struct ConnectionID: Hashable, Comparable, Sendable {
    package var index: UInt32
    package var generation: UInt32

    package init(index: UInt32, generation: UInt32) {
        self.index = index
        self.generation = generation
    }

    package static func < (left: Self, right: Self) -> Bool {
        (left.index, left.generation) < (right.index, right.generation)
    }
}
