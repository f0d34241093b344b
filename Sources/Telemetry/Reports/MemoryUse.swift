/// What the data of a node takes of the memory that it may take (Redis: `maxmemory`).
package struct MemoryUse: Equatable, Sendable {
    package var usedByteCount: Int
    /// 0: no limit.
    package var limitByteCount: Int
    /// Whether this node has refused writes in the last seconds, because it or a node that has a copy of its shards has
    /// too little memory left.
    package var isRefusing: Bool
    /// What is free on the whole node, or can be freed by evicting keys; 0 without a limit, and from earlier releases.
    package var obtainableByteCount: Int

    package init(
        usedByteCount: Int = 0, limitByteCount: Int = 0, isRefusing: Bool = false,
        obtainableByteCount: Int = 0
    ) {
        self.obtainableByteCount = obtainableByteCount
        self.usedByteCount = usedByteCount
        self.limitByteCount = limitByteCount
        self.isRefusing = isRefusing
    }

    /// How much of the limit is used; 0 without one.
    package var percent: Int {
        limitByteCount > 0 ? Int(Double(usedByteCount) / Double(limitByteCount) * 100) : 0
    }

    /// Whether somebody has to make room soon. A full cache that evicts makes it itself.
    package var isScarce: Bool { percent >= 90 && obtainableByteCount <= limitByteCount / 10 }

    /// Whether at most a twentieth is free, whatever could be evicted.
    package var isAtLimit: Bool { percent >= 95 }

    /// Whether there is no room, and none can be made.
    package var isFull: Bool { percent >= 100 && obtainableByteCount == 0 }

    package mutating func add(_ other: Self) {
        usedByteCount += other.usedByteCount
        limitByteCount = max(limitByteCount, other.limitByteCount)
        obtainableByteCount = max(obtainableByteCount, other.obtainableByteCount)
        isRefusing = isRefusing || other.isRefusing
    }
}
