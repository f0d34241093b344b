import Keyspace

/// Identifies a script by the first argument of its request: its text, its SHA-1 or the name of a function.
struct ScriptKey: Equatable {
    fileprivate let hash: UInt64

    init(_ script: Span<UInt8>) { hash = Keyspace.hash(of: script) }
}

/// A direct-mapped cache with a value per script. Storing one evicts any other script's in the same slot.
struct ScriptCache<Value> {
    private static var slotCount: Int { 512 }

    private var slots = [(key: ScriptKey, value: Value)?](repeating: nil, count: Self.slotCount)

    subscript(key: ScriptKey) -> Value? {
        guard let slot = slots[Self.position(of: key)], slot.key == key else { return nil }
        return slot.value
    }

    mutating func store(_ value: Value, for key: ScriptKey) {
        slots[Self.position(of: key)] = (key, value)
    }

    mutating func remove(_ key: ScriptKey) {
        if self[key] != nil { slots[Self.position(of: key)] = nil }
    }

    private static func position(of key: ScriptKey) -> Int { Int(key.hash % UInt64(slotCount)) }
}
