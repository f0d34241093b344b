import Commands
import Keyspace
import Primitives
import Sessions
import ShardState

/// How one client is tracked (Redis: "Client-side caching reference").
package struct Tracker {
    /// Keys that the client must drop; `nil`: all.
    package typealias Invalidation = [[UInt8]]?

    /// Where a client of RESP2 gets invalidations.
    static let channel = Array("__redis__:invalidate".utf8)

    package var options: TrackingOptions
    /// Who gets the invalidations instead.
    var redirect: NodeConnection?
    /// The ID of that client, if it is on another node or proxy.
    var remoteTarget: UInt64? { redirect == nil ? options.redirect : nil }
    package var isRedirectBroken = false
    /// Whether `CLIENT CACHING` holds for the next command.
    package var isCachingTurned = false
    /// The keys that the commands of its open transaction read.
    package var queuedKeys: [[UInt8]] = []
    /// The number of the reply behind that to its last read.
    package var readsEnd: UInt64 = 0
    /// Whether it was told to drop all, and has read nothing since.
    package var hasNothingCached = false
    /// What it is to be told, and again once all replies before `end` have left.
    var unsent: [(end: UInt64, keys: Invalidation, wasSent: Bool)] = []

    /// Hands out what is to be sent now that all replies before `answered` have left.
    mutating func takeInvalidations(answered: UInt64) -> [Invalidation] {
        var due = unsent.prefix { $0.end <= answered }.map(\.keys)
        unsent.removeFirst(due.count)
        for index in (unsent.lastIndex(where: \.wasSent).map { $0 + 1 } ?? 0)..<unsent.count {
            unsent[index].wasSent = true
            due.append(unsent[index].keys)
        }
        // A read that waits to be served may do so for ever.
        if unsent.count > 1000 { unsent = [(readsEnd, nil, true)] }
        return due
    }

    /// As `CLIENT TRACKINGINFO` shows them.
    package var flags: [String] {
        [
            ("on", true), ("bcast", options.isBroadcast), ("optin", options.optsIn),
            ("caching-yes", options.optsIn && isCachingTurned), ("optout", options.optsOut),
            ("caching-no", options.optsOut && isCachingTurned), ("noloop", options.skipsOwn),
            ("broken_redirect", isRedirectBroken),
        ].filter(\.1).map(\.0)
    }

    /// Whether the keys of its next read are tracked.
    package var tracksReads: Bool {
        !options.isBroadcast && (options.optsIn ? isCachingTurned : !isCachingTurned)
    }
}

/// Which clients of a loop have read which keys. The leader of a key's shard only knows that the loop has.
package struct TrackedKeys {
    /// The readers of each key, sorted. They may be gone.
    private var tables = SortedMap<GroupID, NameTable<[SessionReference]>>()
    private(set) var keyCount = 0
    private(set) var readerCount = 0
    /// This loop's share of `tracking-table-max-keys`.
    package var keyLimit = Int.max
    /// Goes round, to choose the keys that make room.
    private var hand = 0
    /// The clients that are tracked, sorted.
    var clients: [SessionIndex] = []
    /// Those with something in ``Tracker/unsent``.
    var owed: [SessionIndex] = []
    /// The keys that have changed in this turn, by the prefixes that clients listen to.
    var broadcasts = NameTable<[(key: [UInt8], database: DatabaseID, writer: UInt64)]>()

    func has(_ group: GroupID) -> Bool { tables[group].map { !$0.isEmpty } ?? false }

    /// - Returns: Whether the key is new.
    mutating func add(_ key: Span<UInt8>, of group: GroupID, reader: SessionReference)
        -> Bool
    {
        let (place, isNew) = tables[group, default: NameTable()].insert(key, [])
        if isNew { keyCount += 1 }
        let table = tables.position(of: group).index
        let position = tables[valueAt: table][valueAt: place].partitionPoint(by: {
            $0.index < reader.index
        })
        if tables[valueAt: table][valueAt: place].dropFirst(position).first?.index == reader.index {
            tables[valueAt: table][valueAt: place][position] = reader
        } else {
            tables[valueAt: table][valueAt: place].insert(reader, at: position)
            readerCount += 1
        }
        return isNew
    }

    func readers(of key: Span<UInt8>, in group: GroupID) -> [SessionReference] {
        guard let table = tables.index(of: group), let place = tables[valueAt: table].index(of: key)
        else { return [] }
        return tables[valueAt: table][valueAt: place]
    }

    /// Forgets one reader of a key, and returns whether it was the last.
    mutating func remove(reader: SessionReference, of key: Span<UInt8>, in group: GroupID) -> Bool {
        guard let table = tables.index(of: group),
            let place = tables[valueAt: table].index(of: key),
            let position = tables[valueAt: table][valueAt: place].firstIndex(where: {
                $0.index == reader.index
            })
        else { return false }
        tables[valueAt: table][valueAt: place].remove(at: position)
        readerCount -= 1
        guard tables[valueAt: table][valueAt: place].isEmpty else { return false }
        _ = remove(key, of: group)
        return true
    }

    /// Forgets a key, and hands out its readers.
    mutating func remove(_ key: Span<UInt8>, of group: GroupID) -> [SessionReference] {
        guard let table = tables.index(of: group), let readers = tables[valueAt: table].remove(key)
        else { return [] }
        keyCount -= 1
        readerCount -= readers.count
        return readers
    }

    /// Forgets the keys of a shard, and hands them out.
    mutating func removeAll(of group: GroupID) -> [NameTable<[SessionReference]>.Item] {
        let items = tables[group]?.items ?? []
        tables[group] = nil
        keyCount -= items.count
        readerCount -= items.reduce(0) { $0 + $1.value.count }
        return items
    }

    /// A key that is to make room; `nil` while there is enough.
    mutating func surplusKey() -> (group: GroupID, key: [UInt8])? {
        guard keyCount > keyLimit else { return nil }
        hand += 1
        var position = hand % keyCount
        for (group, table) in tables {
            if position < table.count { return (group, table.items[position].name) }
            position -= table.count
        }
        return nil
    }
}
