/// The result of a look-up: where a key is, or where it would be added. Changes take it, so that the key
/// isn't looked up again.
///
/// It is good until the keyspace changes. A change updates the place that it was given; to use any other
/// place afterwards stops the process.
package struct Place: ~Copyable {
    package let hash: UInt64
    let table: Int
    /// The time of the look-up: what has a deadline up to then counts as absent.
    package let now: Int64
    /// What is in the table, expired or not.
    var entry: Entry?
    var generation: UInt64
    /// What the key holds; `nil` when there is no such key, or it has ended.
    package internal(set) var type: ValueType?
    /// When the key ends, in milliseconds since the epoch; ``Keyspace/noDeadline`` when it doesn't.
    package internal(set) var deadline: Int64
    /// ``deadline``, or when the last field of a hash or member of a set ends, if that is earlier.
    package internal(set) var end: Int64

    package var isPresent: Bool { type != nil }

    /// Whether there was a key whose time is over, and that isn't removed yet.
    package var hasEnded: Bool { type == nil && entry.map { !$0.isLease } ?? false }
}
