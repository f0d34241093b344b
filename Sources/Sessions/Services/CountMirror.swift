import Commands
import Keyspace
import Primitives
import ShardState

/// An event loop's copy of the hub's subscriber counts, and what the shards led here have yet to log of them (``SubscriberCounts``).
///
/// It runs only while scripts or transactions publish, and changes are logged only ahead of such a request. Subscribing therefore
/// costs no log entry of its own.
package struct CountMirror {
    private enum Phase {
        case off
        /// The hub hasn't begun its list.
        case requested(since: Instant)
        case loading(since: Instant)
        case current
    }

    /// What a shard's log lacks.
    private struct Cursor {
        let term: Term
        var usedAt: Instant
        var isNew = true
        /// The rest of the counts as they were when the cursor was made.
        var unlogged: [NameTable<Int>.Item]
        /// Topics that differ from those or from the log, with their former counts.
        var changed = NameTable<Int>()
    }

    /// Without a hub, requests proceed after this long and count no subscribers.
    private static let patienceMilliseconds = 1000
    private static let idleMilliseconds = 60_000
    private static let updateByteCount = 128 << 10

    private var phase = Phase.off
    /// By ``TopicKind`` and name.
    private var counts = NameTable<Int>()
    private var cursors = SortedMap<GroupID, Cursor>()
    private var usedAt = Instant.zero
    /// Whether the hub has yet to learn that ``isOn`` has changed.
    package private(set) var hasSwitched = false

    package var isOn: Bool { if case .off = phase { false } else { true } }

    package mutating func takeSwitch() -> Bool { exchange(&hasSwitched, with: false) }

    package mutating func tick(now: Instant) {
        guard isOn else { return }
        cursors.removeAll { _, cursor in
            now.milliseconds(since: cursor.usedAt) >= Self.idleMilliseconds
        }
        guard now.milliseconds(since: usedAt) >= Self.idleMilliseconds else { return }
        self = Self()
        hasSwitched = true
    }

    // MARK: From the hub

    package mutating func beginList(now: Instant) {
        if isOn { (phase, counts, cursors) = (.loading(since: now), NameTable(), SortedMap()) }
    }

    package mutating func add(_ difference: Int, _ kind: TopicKind, _ name: Span<UInt8>) {
        switch phase {
        case .off, .requested: return
        case .loading, .current: break
        }
        var key = [kind.rawValue]
        key.append(copying: name)
        let place = counts.insert(key.span, 0).index
        let (former, count) = (counts[valueAt: place], max(0, counts[valueAt: place] + difference))
        if count == 0 { counts.remove(at: place) } else { counts[valueAt: place] = count }
        for index in 0..<cursors.count {
            let place = cursors[valueAt: index].changed.insert(key.span, former).index
            if cursors[valueAt: index].changed[valueAt: place] == count {
                cursors[valueAt: index].changed.remove(at: place)
            }
        }
    }

    package mutating func endList() {
        if case .loading = phase { phase = .current }
    }

    // MARK: To the log

    /// Prepares a shard's log for a request that may read counts.
    ///
    /// - Returns: An update that the caller must log, unless it is empty, and whether the request may follow it.
    package mutating func takeUpdate(for group: GroupID, term: Term, now: Instant) -> (
        bytes: [UInt8], isComplete: Bool
    ) {
        usedAt = now
        switch phase {
        case .off:
            (phase, hasSwitched) = (.requested(since: now), true)
            return ([], false)
        case .requested(let since), .loading(let since):
            if now.milliseconds(since: since) < Self.patienceMilliseconds { return ([], false) }
        case .current: break
        }
        if cursors[group]?.term != term {
            cursors[group] = Cursor(term: term, usedAt: now, unlogged: counts.items)
        }
        let index = cursors.position(of: group).index
        cursors[valueAt: index].usedAt = now
        return Self.advance(&cursors[valueAt: index], to: counts)
    }

    /// The shard has dropped updates instead of proposing them.
    package mutating func forget(_ group: GroupID) { cursors[group] = nil }

    private static func advance(_ cursor: inout Cursor, to counts: NameTable<Int>) -> (
        bytes: [UInt8], isComplete: Bool
    ) {
        guard cursor.isNew || !cursor.unlogged.isEmpty || !cursor.changed.isEmpty else {
            return ([], true)
        }
        var bytes = SubscriberCounts.beginUpdate(replacingAll: exchange(&cursor.isNew, with: false))
        while bytes.count < updateByteCount {
            let (key, count): ([UInt8], Int)
            if let item = cursor.unlogged.popLast() {
                (key, count) = (item.name, item.value)
                if cursor.unlogged.isEmpty { cursor.unlogged = [] }
            } else if cursor.changed.isEmpty {
                return (bytes, true)
            } else {
                let name = cursor.changed.remove(at: cursor.changed.count - 1).name
                let place = counts.index(of: name.span)
                (key, count) = (name, place.map { counts[valueAt: $0] } ?? 0)
            }
            SubscriberCounts.append(
                count, TopicKind(rawValue: key[0]) ?? .channel, Array(key[1...]), to: &bytes)
        }
        return (bytes, false)
    }
}
