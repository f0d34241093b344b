import Primitives

/// The absent keys that clients have lately watched on this replica. It is not replicated.
///
/// ``RemovedKeys`` drops old records, after which any absent key may have changed. For these keys the leader still knows, so that a burst of
/// other keys or a move aborts no transaction. It replaces the assumption that a key without a record is unchanged.
///
/// Invariants:
/// - A listed key's dropped records are not later than its ``Watch/floor``.
/// - The last ``generationCount`` keys are listed.
struct WatchedKeys {
    struct Watch {
        let hash: UInt64
        var floor: UInt32?
        /// Whether a loan has told the key's next shard.
        var isHandedOver = false
    }

    private static var generationCount: Int { 4096 }
    private static var keyByteLimit: Int { 1024 }

    private var recent = NameTable<Watch>()
    private var older = NameTable<Watch>()

    subscript(key: Span<UInt8>) -> Watch? {
        recent.index(of: key).map { recent[valueAt: $0] }
            ?? older.index(of: key).map { older[valueAt: $0] }
    }

    /// The keys that have not been handed over.
    var keys: [[UInt8]] {
        (older.items + recent.items).filter { !$0.value.isHandedOver }.map(\.name)
    }

    /// `floor` is that of all keys.
    mutating func add(_ key: Span<UInt8>, hash: UInt64, floor: UInt32?) {
        guard key.count <= Self.keyByteLimit else { return }
        let watch = older.remove(key) ?? Watch(hash: hash, floor: floor)
        if recent.count == Self.generationCount, recent.index(of: key) == nil {
            older = exchange(&recent, with: NameTable())
        }
        recent[valueAt: recent.insert(key, watch).index].isHandedOver = false
        assert(recent.count <= Self.generationCount, "\(recent.count) watched keys")
    }

    /// Returns whether the key has been watched since the last call.
    mutating func handOver(_ key: Span<UInt8>) -> Bool {
        func mark(_ table: inout NameTable<Watch>) -> Bool {
            table.index(of: key).map { !exchange(&table[valueAt: $0].isHandedOver, with: true) }
                ?? false
        }
        return mark(&recent) || mark(&older)
    }

    mutating func raiseFloors(_ floor: (Watch) -> UInt32?) {
        for index in 0..<recent.count {
            recent[valueAt: index].floor = floor(recent[valueAt: index])
        }
        for index in 0..<older.count { older[valueAt: index].floor = floor(older[valueAt: index]) }
    }
}
