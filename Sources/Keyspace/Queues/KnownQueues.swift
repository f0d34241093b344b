import Primitives

/// The longest queues that a keyspace has seen grow. Replicas may know different ones, so only admission uses them.
///
/// Invariants: the keys are distinct, and there are at most ``capacity``. The queue that was noted last is among them.
struct KnownQueues {
    private static var capacity: Int { 16 }

    private var queues: [LongQueue] = []

    var isEmpty: Bool { queues.isEmpty }

    mutating func note(_ key: Span<UInt8>, count: Int) {
        var shortest = 0
        for index in queues.indices {
            let known = queues[index].key
            if known.count == key.count, known.span.order(to: key) == 0 {
                return queues[index] = LongQueue(key: known, count: count)
            }
            if queues[index].count < queues[shortest].count { shortest = index }
        }
        if queues.count == Self.capacity { queues.remove(at: shortest) }
        queues.append(LongQueue(key: [UInt8](copying: key), count: count))
        assert(queues.count <= Self.capacity, "\(queues.count) known queues")
    }

    /// Measures all queues, and keeps those that are not empty: their last jobs need the reserve too.
    ///
    /// - Returns: The longest that is still long.
    mutating func update(by measure: ([UInt8]) -> (count: Int, isLong: Bool)) -> LongQueue? {
        var longest: LongQueue?
        for index in queues.indices.reversed() {
            let size = measure(queues[index].key)
            guard size.count > 0 else {
                queues.remove(at: index)
                continue
            }
            queues[index] = LongQueue(key: queues[index].key, count: size.count)
            if size.isLong, size.count > longest?.count ?? 0 { longest = queues[index] }
        }
        return longest
    }
}
