import Keyspace
import Primitives
import ShardState
import Telemetry

/// Finds the ``BusyKeys`` of the shards that this loop leads: once a second it begins to go through the keys that are
/// listed (``Keyspace/forEachListed(from:budget:now:_:)``), some in each tick.
package struct BusyKeySearch {
    /// Those of the last search that came to its end.
    package private(set) var found = BusyKeys()
    private var next = BusyKeys()
    private var partitions = StreamSums()
    /// Where the search goes on: a shard, a database of it, and a place in the list of that.
    private var place: (shard: Int, database: Int, start: Int)?
    private var beganAt = Instant.zero

    /// What may be done in each tick: less than a hundredth of what a core does meanwhile.
    static let budget = 100

    package mutating func tick(_ shards: borrowing TypedArray<ShardIndex, Shard>, now: Moment) {
        if place == nil, now.boot.milliseconds(since: beganAt) >= 1000 {
            beganAt = now.boot
            place = (0, 0, 0)
        }
        guard var (shard, database, start) = place else { return }
        var budget = Self.budget
        while shard < shards.count, budget > 0 {
            let index = ShardIndex(shard)
            guard shards[index].isLeader, shards[index].kind == .shard,
                let id = DatabaseID(rawValue: UInt8(database))
            else {
                (shard, database, start) = (shard + 1, 0, 0)
                continue
            }
            guard let machine = shards[index].machine else { break }
            let end = machine.forEachListed(
                in: id, from: start, budget: &budget, now: shards[index].stamp(now: now)
            ) { key, known in add(key, known, in: id, blockedClients: machine.blockedClients) }
            if let end { start = end } else { (database, start) = (database + 1, 0) }
        }
        place = (shard, database, start)
        guard shard == shards.count else { return }
        for stream in partitions.streams { next.add(stream) }
        found = next
        (place, next, partitions) = (nil, BusyKeys(), StreamSums())
    }

    private mutating func add(
        _ key: Span<UInt8>, _ known: ListedKey, in database: DatabaseID,
        blockedClients: borrowing BlockedClientQueue
    ) {
        switch known {
        case .stream(let load):
            let name =
                load.origin.map { BusyKeys.Name($0, in: database) }
                ?? BusyKeys.Name(key, in: database)
            let groups = load.groups.map { group in
                BusyKeys.Stream(
                    name: name, isSharded: load.origin != nil, group: group.name, lag: group.lag,
                    pendingCount: group.pendingCount, deadLetterCount: load.deadLetterCount)
            }
            if load.origin != nil {
                for group in groups { partitions.add(group) }
            } else if let worst = groups.max(by: { $0.burden < $1.burden }) {
                next.add(worst)
            }
        case .lock(let holderCount, let end):
            let name = BusyKeys.Name(key, in: database)
            next.add(
                BusyKeys.Lock(
                    name: name, holderCount: holderCount,
                    waitingCount: blockedClients.count(waitingFor: name.hash), end: end))
        case .shardedStream(let origin):
            next.add(shardedStream: BusyKeys.Name(origin, in: database, key: key))
        }
    }
}
