import Primitives

/// What a keyspace has changed while somebody listened: a line for each change, in the order of the changes.
///
/// ``Keyspace`` writes them where it notes the ``Entry/version`` of what changes, by which `WATCH` works: so neither
/// can miss what the other sees.
package struct KeyChanges: Sendable {
    package enum Kind: UInt8, Sendable {
        /// The key is new, or has another value.
        case value
        /// Nothing but the key's deadline is another one.
        case deadline
        /// The key is gone.
        case removal
    }

    /// What has happened to a key without a client's asking: its time had come, or room was needed.
    package enum Due: Sendable {
        case keyEnded
        case keyEvicted
        case fieldEnded
        case memberEnded
        /// Its last field, member or holder has ended.
        case nothingLeft
        case entryEntered
    }

    private struct Change {
        var kind: Kind
        /// Where the key ends in ``keys``.
        var end: Int
    }

    /// Whether somebody listens. If not, a change costs a look at this.
    package var areHeard = false
    /// Whether an expiry step records ``expiredElements``.
    package var keepsExpiredElements = false
    /// Whether all keys went at once, which are not listed.
    package private(set) var haveRemovedAll = false
    /// Why ``Keyspace/expireStep(now:limit:isMemoryFull:)`` or an eviction has made its changes.
    package internal(set) var dues: [(due: Due, key: [UInt8])] = []
    /// The values of the keys among them that a capture rule wants.
    package internal(set) var lastValues: [(key: [UInt8], value: CapturedValue)] = []
    /// Their expired fields and members that a capture rule wants, sorted by key.
    package internal(set) var expiredElements: [(key: [UInt8], elements: ExpiredElements)] = []
    private var changes: [Change] = []
    private var keys: [UInt8] = []

    package init() {}

    package var isEmpty: Bool { changes.isEmpty && !haveRemovedAll }

    /// Takes note of a change. Many in a row of the same kind, as of a hash's fields, are one.
    package mutating func append(_ kind: Kind, of key: Span<UInt8>) {
        let start = changes.count > 1 ? changes[changes.count - 2].end : 0
        if let last = changes.last, last.kind == kind,
            keys.span.extracting(start..<last.end).isSame(as: key)
        {
            return
        }
        keys.append(copying: key)
        changes.append(Change(kind: kind, end: keys.count))
    }

    /// Takes note of changes that came after these.
    package mutating func append(_ later: KeyChanges) {
        later.forEach { append($0, of: $1) }
        if later.haveRemovedAll { haveRemovedAll = true }
    }

    mutating func appendRemovalOfAll() { haveRemovedAll = true }

    /// Calls `body` with each change.
    package func forEach(_ body: (Kind, Span<UInt8>) -> Void) {
        var start = 0
        for change in changes {
            body(change.kind, keys.span.extracting(start..<change.end))
            start = change.end
        }
    }

    /// Nobody listens any more, and the changes are forgotten.
    package mutating func end() {
        areHeard = false
        if !isEmpty { removeAll() }
    }

    /// Forgets the changes; their memory is kept for the next ones, unless it is much.
    package mutating func removeAll() {
        changes.removeAll(keepingCapacity: changes.count < 1 << 10)
        keys.removeAll(keepingCapacity: keys.count < 1 << 16)
        if !dues.isEmpty { (dues, lastValues, expiredElements) = ([], [], []) }
        haveRemovedAll = false
    }
}
