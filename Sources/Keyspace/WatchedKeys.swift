import Primitives

/// The absent keys that clients have lately watched on this replica. It is not replicated.
///
/// ``RemovedKeys`` drops old records, after which any absent key may have changed. For these keys the leader still knows, so that a burst of
/// other keys or a move aborts no transaction. It replaces the assumption that a key without a record is unchanged.
///
/// Invariants:
/// - No version with which a listed key was removed is later than both its records and its ``Watch/floor``.
/// - The last ``generationCount`` keys are listed.
struct WatchedKeys {
    struct Watch {
        let key: [UInt8]
        let hash: UInt64
        var floor: UInt32?
        /// Whether a loan has told the key's next shard.
        var isHandedOver = false
    }

    private static var generationCount: Int { 4096 }
    private static var keyByteLimit: Int { 1024 }

    /// By the bytes of a key's hash, which is all that ``RemovedKeys`` has.
    private var recent = NameTable<Watch>()
    private var older = NameTable<Watch>()

    var isEmpty: Bool { recent.isEmpty }

    subscript(hash: UInt64) -> Watch? {
        let name = Self.name(of: hash)
        if let index = recent.index(of: name.span) { return recent[valueAt: index] }
        return older.index(of: name.span).map { older[valueAt: $0] }
    }

    /// The keys that have not been handed over.
    var keys: [[UInt8]] {
        (older.items + recent.items).filter { !$0.value.isHandedOver }.map(\.value.key)
    }

    /// `floor` is that of all keys.
    mutating func add(_ key: Span<UInt8>, hash: UInt64, floor: UInt32?) {
        guard key.count <= Self.keyByteLimit else { return }
        let name = Self.name(of: hash)
        if let index = recent.index(of: name.span) {
            return recent[valueAt: index].isHandedOver = false
        }
        let known = older.remove(name.span)
        if recent.count == Self.generationCount { older = exchange(&recent, with: NameTable()) }
        recent.insert(
            name.span,
            Watch(key: [UInt8](copying: key), hash: hash, floor: known.map(\.floor) ?? floor))
        assert(recent.count <= Self.generationCount, "\(recent.count) watched keys")
    }

    /// Changes the watch of a key, if it is listed.
    mutating func update(_ hash: UInt64, _ body: (inout Watch) -> Void) {
        let name = Self.name(of: hash)
        if let index = recent.index(of: name.span) { return body(&recent[valueAt: index]) }
        if let index = older.index(of: name.span) { body(&older[valueAt: index]) }
    }

    mutating func updateAll(_ body: (inout Watch) -> Void) {
        for index in 0..<recent.count { body(&recent[valueAt: index]) }
        for index in 0..<older.count { body(&older[valueAt: index]) }
    }

    private static func name(of hash: UInt64) -> InlineArray<8, UInt8> {
        InlineArray { UInt8(truncatingIfNeeded: hash >> UInt64(8 * $0)) }
    }
}
