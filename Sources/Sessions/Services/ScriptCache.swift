import Commands
import Keyspace
import Primitives
import RESP
import ShardState

/// Tells the other loops of a node about a script in the ``ScriptCache``.
package struct ScriptNotice: Sendable {
    package let item: ScriptDelivery.Item
    fileprivate let textHash: UInt64
    /// Whether a delivery has begun; otherwise a client has sent the text.
    fileprivate let isDelivery: Bool
}

/// The scripts that this node's clients have sent with `EVAL`, and the shards that this loop has confirmed to store them.
///
/// A request that names such a script waits for a ``ScriptDelivery`` unless its shard is confirmed, and is then sent unchanged.
/// It waits again if a detour takes it to the home shard.
/// `SCRIPT FLUSH` doesn't reach the cache. A stale confirmation yields the right `NOSCRIPT`, and the next `EVAL` revokes it.
package struct ScriptCache {
    /// A digest of the first 16 digits of a SHA-1. A collision can only cause a needless or a missed delivery.
    package typealias Key = UInt64

    /// A script that a request needs.
    package struct Use: Equatable, Sendable {
        package let key: Key
        /// Whether the same transaction has the text, so that no earlier flush counts.
        package var hasText = false

        package init(key: Key, hasText: Bool = false) {
            self.hasText = hasText
            self.key = key
        }
    }

    package enum Progress {
        case running
        /// The request proceeds, whatever the outcome.
        case finished
    }

    private struct Entry {
        var item: ScriptDelivery.Item
        let textHash: UInt64
        var confirmed = SortedMap<GroupID, Bool>()
        /// Changes when confirmations are revoked.
        var version = 0
        /// Whether any loop may have confirmations.
        var wasDelivered = false
        /// The value of ``insertedWeight`` at its last notice.
        var usedAt = 0
    }

    private struct Delivery {
        let client: SessionReference
        /// The reply number of a resent request; `nil` for the client's next one.
        let sequence: UInt64?
        let versions: [(key: Key, version: Int)]
        let groups: [GroupID]
        var progress = Progress.running
    }

    /// Confirmations expire, since clients of other nodes may evict a script from a shard.
    private static let confirmationMilliseconds = 30_000
    /// A repeated `EVAL` is announced to the other loops at most this often, unless there are confirmations to revoke.
    private static let noticeMilliseconds: Int64 = 1000

    private var entries = SortedMap<Key, Entry>()
    private var keysByTextHash = SortedMap<UInt64, Key>()
    private var deliveries = SortedMap<Int, Delivery>()
    /// In units of ``ScriptStore/weight(ofByteCount:)``: the present entries, and all that were ever inserted.
    private var (weight, insertedWeight) = (0, 0)
    private var lastExpiry = (at: Instant.zero, insertedWeight: 0)

    package init() {}

    // MARK: Hot path

    /// Whether no request has to wait for a delivery, or is doing so.
    package var isEmpty: Bool { entries.isEmpty }

    package static func key(of digits: Span<UInt8>) -> Key {
        guard digits.count == 40 else { return 0 }
        let lowercase: UInt64 = 0x2020_2020_2020_2020
        return (digits.littleEndian(UInt64.self, at: 0) | lowercase) &* 0x9E37_79B9_7F4A_7C15
            &+ (digits.littleEndian(UInt64.self, at: 8) | lowercase)
    }

    package func contains(_ key: Key) -> Bool { entries.index(of: key) != nil }

    package func needsDelivery(_ key: Key, to group: GroupID) -> Bool {
        guard let index = entries.index(of: key) else { return false }
        return entries[valueAt: index].confirmed.index(of: group) == nil
    }

    package var hasDeliveries: Bool { !deliveries.isEmpty }

    /// Records the text of an `EVAL`, and returns its key unless it is too long.
    @discardableResult
    package mutating func noteText(_ text: Span<UInt8>, now: Instant, into outbox: inout Outbox)
        -> Key?
    {
        let (hash, time) = (Keyspace.hash(of: text), now.wholeMilliseconds)
        var known: ScriptDelivery.Item?
        if let key = keysByTextHash[hash], let index = entries.index(of: key) {
            guard
                entries[valueAt: index].wasDelivered
                    || time - entries[valueAt: index].item.sentAt >= Self.noticeMilliseconds
                    || insertedWeight - entries[valueAt: index].usedAt >= ScriptStore.recentWeight
            else { return key }
            entries[valueAt: index].wasDelivered = false
            known = entries[valueAt: index].item
            known?.sentAt = time
        } else {
            known = ScriptDelivery.Item(text, sentAt: time)
        }
        guard let item = known else { return nil }
        announce(ScriptNotice(item: item, textHash: hash, isDelivery: false), into: &outbox)
        return Self.key(of: item.digits.span)
    }

    // MARK: Entries

    private mutating func announce(_ notice: ScriptNotice, into outbox: inout Outbox) {
        receive(notice)
        outbox.postToOtherLoops(.script(notice))
    }

    package mutating func receive(_ notice: ScriptNotice) {
        let key = Self.key(of: notice.item.digits.span)
        if !contains(key) {
            makeRoom(for: ScriptStore.weight(ofByteCount: notice.item.text.count))
            keysByTextHash[notice.textHash] = key
        }
        var entry = entries[key] ?? Entry(item: notice.item, textHash: notice.textHash)
        entry.usedAt = insertedWeight
        entry.item.sentAt = max(entry.item.sentAt, notice.item.sentAt)
        if notice.isDelivery {
            entry.wasDelivered = true
        } else {
            entry.confirmed.removeAll()
            entry.version += 1
        }
        entries[key] = entry
    }

    private mutating func makeRoom(for added: Int) {
        weight += added
        insertedWeight += added
        while weight > ScriptStore.evaluatedWeight,
            let oldest = (0..<entries.count).min(by: {
                entries[valueAt: $0].usedAt < entries[valueAt: $1].usedAt
            })
        {
            let (key, entry) = (entries.keys[oldest], entries[valueAt: oldest])
            weight -= ScriptStore.weight(ofByteCount: entry.item.text.count)
            keysByTextHash[entry.textHash] = nil
            entries[key] = nil
        }
        // The same scripts push older ones out of the shards.
        if insertedWeight - lastExpiry.insertedWeight >= ScriptStore.recentWeight { expire() }
    }

    package mutating func tick(now: Instant, _ connections: borrowing Connections) {
        if hasDeliveries { deliveries.removeAll { connections.session($1.client) == nil } }
        guard now.milliseconds(since: lastExpiry.at) >= Self.confirmationMilliseconds else {
            return
        }
        lastExpiry.at = now
        expire()
    }

    private mutating func expire() {
        lastExpiry.insertedWeight = insertedWeight
        for index in 0..<entries.count { entries[valueAt: index].confirmed.removeAll() }
    }

    // MARK: Deliveries

    /// The state of the delivery for a request, if there is one. A client has one at a time, so it also waits for another request's.
    package func progress(of client: SessionReference, sequence: UInt64?) -> Progress? {
        guard let delivery = deliveries[client.index.rawValue], delivery.client == client,
            delivery.progress == .running || delivery.sequence == sequence
        else { return nil }
        return delivery.progress
    }

    /// Returns the scripts to deliver.
    package mutating func beginDelivery(
        of uses: [Use], to groups: [GroupID], for client: SessionReference, sequence: UInt64?,
        into outbox: inout Outbox
    ) -> [ScriptDelivery.Item] {
        var items = SortedMap<Key, ScriptDelivery.Item>()
        var versions: [(key: Key, version: Int)] = []
        for use in uses {
            guard items.index(of: use.key) == nil, let entry = entries[use.key] else { continue }
            announce(
                ScriptNotice(item: entry.item, textHash: entry.textHash, isDelivery: true),
                into: &outbox)
            versions.append((use.key, entry.version))
            items[use.key] = entry.item
            if use.hasText { items[use.key]?.sentAt = .max }
        }
        deliveries[client.index.rawValue] = Delivery(
            client: client, sequence: sequence, versions: versions, groups: groups)
        return items.values
    }

    package mutating func finishDelivery(for client: SessionReference, isComplete: Bool) {
        guard let delivery = deliveries[client.index.rawValue], delivery.client == client else {
            return
        }
        deliveries[client.index.rawValue]?.progress = .finished
        for (key, version) in delivery.versions where isComplete && entries[key]?.version == version
        {
            for group in delivery.groups { entries[key]?.confirmed[group] = true }
        }
    }

    /// Forgets a client's finished delivery once its request has been used.
    package mutating func note(_ disposition: Disposition, of client: SessionIndex) {
        if case .wait = disposition { return }
        if hasDeliveries, deliveries[client.rawValue]?.progress == .finished {
            deliveries[client.rawValue] = nil
        }
    }
}

extension ReplyTicket {
    /// Stands for a delivery's result, which no client gets.
    package init(deliveryFor client: SessionReference) {
        self.init(session: client, sequence: .max, version: .three)
    }

    package var isOfDelivery: Bool { sequence == .max }
}
