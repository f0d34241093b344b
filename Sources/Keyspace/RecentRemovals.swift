/// The hashes of the keys that a replica has removed last. A key without an entry has no version, so only this record can prove that
/// it stayed absent between two reads.
///
/// It is not replicated. A mark of another replica, or from before a flush, is out of range because each record starts at a random count.
struct RecentRemovals {
    private static var capacity: Int { 1024 }

    private var hashes = [UInt64](repeating: 0, count: Self.capacity)
    private(set) var mark: UInt64

    init(seed: UInt64) { mark = seed }

    mutating func add(_ hash: UInt64) {
        hashes[Self.position(mark)] = hash
        mark &+= 1
    }

    func mayContain(_ hash: UInt64, since earlier: UInt64) -> Bool {
        let count = mark &- earlier
        return count > Self.capacity
            || (0..<count).contains { hashes[Self.position(earlier &+ $0)] == hash }
    }

    private static func position(_ mark: UInt64) -> Int { Int(mark % UInt64(capacity)) }
}

extension Keyspace {
    /// Starts to record removals if necessary, and returns a mark for ``mayHaveBeenRemoved(_:since:)``.
    package mutating func markRemovals(seed: UInt64) -> UInt64 {
        let mark = recentRemovals?.mark ?? seed
        if recentRemovals == nil { recentRemovals = RecentRemovals(seed: seed) }
        return mark
    }

    /// `false` only if this replica has certainly not removed the key since it returned `mark`.
    package func mayHaveBeenRemoved(_ place: borrowing Place, since mark: UInt64) -> Bool {
        recentRemovals?.mayContain(place.hash, since: mark) ?? true
    }

    @inline(never)
    mutating func noteRemoval(of hash: UInt64) { recentRemovals?.add(hash) }
}
