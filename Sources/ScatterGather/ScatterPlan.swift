import Commands
import Keyspace
import Primitives
import RESP
import Sessions
import ShardState
import Topology

/// One round of subrequests, and how their replies are merged.
package struct ScatterPlan {
    /// The subrequests as a RESP pipeline, and where each one goes.
    private(set) var requests: [UInt8] = []
    package private(set) var locations: [KeyLocation] = []
    let merger: ReplyMerger
    /// Whether the round may use an idle carrier, and leave its own to a later command.
    private(set) var reusesCarrier = false

    /// The same request for each location.
    package init(_ words: [[UInt8]], at locations: [KeyLocation], _ merger: ReplyMerger) {
        (self.locations, self.merger) = (locations, merger)
        for _ in locations { requests.append(request: words) }
    }

    package init(
        _ parts: [PartitionRequest], in database: DatabaseID = .sharded, _ merger: ReplyMerger
    ) {
        (locations, self.merger) = (
            parts.map { KeyLocation(slot: $0.slot, database: database) }, merger
        )
        for part in parts { requests.append(request: part.words) }
    }

    /// An encoded transaction with spread keys, for the home shard.
    init(atHome transaction: [UInt8]) {
        (requests, merger) = (transaction, .concatenation)
        locations = [KeyLocation(slot: SpreadRules.homeSlot, database: SpreadRules.database)]
    }

    /// A multi-key command as one request for each slot.
    ///
    /// Words after the last key's are repeated in every request. With `rules`, the keys are those of database 0, not of the sharded keyspace.
    package init(bySlot request: borrowing Request, _ row: DispatchTable.Row, rules: SpreadRules?) {
        guard let splitting = row.splitting, let keys = row.keys.indices(in: request) else {
            preconditionFailure("a command that can't be split")
        }
        let wordCount = row.keys.step
        // The position in the command of each key of the pipeline.
        var order: [Int] = []
        order.reserveCapacity(keys.count)
        locations.reserveCapacity(keys.count)
        requests.reserveCapacity(request.bytes.count + 20 * keys.count)
        // Until its request is written, a key has its slot in the upper bits.
        for number in keys.indices {
            let key = request[keys[number]]
            let slot = if let rules { rules.slot(of: key) } else { SlotID(key: key) }
            order.append(Int(slot.rawValue) << 32 | number)
        }
        let database: DatabaseID = if case .some = rules { .whole(0) } else { .sharded }
        order.sort()
        // Such as the path of `JSON.MGET`.
        let sharedWords = min((keys.last ?? 0) + wordCount, request.count)..<request.count
        var start = 0
        while start < order.count {
            let slot = order[start] >> 32
            var end = start + 1
            while end < order.count, order[end] >> 32 == slot { end += 1 }
            locations.append(KeyLocation(slot: SlotID(UInt16(slot)), database: database))
            requests.append(header: "*", Int64(1 + (end - start) * wordCount + sharedWords.count))
            requests.append(bulk: request[0])
            for place in start..<end {
                order[place] &= 0xFFFF_FFFF
                for offset in 0..<wordCount {
                    requests.append(bulk: request[keys[order[place]] + offset])
                }
            }
            for index in sharedWords { requests.append(bulk: request[index]) }
            start = end
        }
        reusesCarrier = true
        switch splitting {
        case .values: merger = .values(order)
        case .sum: merger = row.kind.isWrite ? .changes : .sum
        case .allOK: merger = .allOK
        }
    }

    /// A command without keys on the sharded keyspace, or `FLUSHALL`. Spread keys need a ``SpreadSweep``.
    package init(
        _ command: SessionCommand, _ request: borrowing Request, in database: DatabaseID,
        using services: inout LoopServices
    ) throws(CommandError) {
        let words = (0..<request.count).map { request.copy($0) }
        let zero = command == .flushall ? services.cluster.plainDatabaseZero : database
        let shards =
            command == .scan
            ? [] : services.cluster.shardSlots.map { KeyLocation(slot: $0, database: zero) }
        switch command {
        case .flushall, .flushdb:
            try DatabaseCommands.checkFlushMode(request)
            let flush = [Array("FLUSHDB".utf8)] + words[1...]
            let keepsNames =
                zero.isSharded
                && services.cluster.metadata.featureVersion >= FeatureVersion.wholeStreamFlush
            var whole = command == .flushall ? Self.databases : []
            if zero.isSharded { whole.removeAll { $0.database == zero } }
            self.init(flush, at: whole, .allOK)
            for shard in shards where zero.isSharded || command == .flushdb {
                add(keepsNames ? PartitionFlush.requestKeepingNames : flush, at: shard)
            }
        case .scan:
            let slots = services.cluster.range(of: try ScanRequest(parsing: request).cursor.slot)
            self.init(words, at: [KeyLocation(sharded: slots.upperBound)], .page(slots))
        case .keys: self.init(words, at: shards, .concatenation)
        case .randomkey:
            self = .randomKey(words, at: shards, seed: services.generator.next())
        default: self.init(words, at: shards, .sum)
        }
    }

    static func randomKey(_ words: [[UInt8]], at shards: [KeyLocation], seed: UInt64) -> Self {
        var plan = Self([], .oneOf(SeededGenerator(seed: seed)))
        for shard in shards {
            plan.add([Array("DBSIZE".utf8)], at: shard)
            plan.add(words, at: shard)
        }
        return plan
    }

    mutating func add(_ words: [[UInt8]], at location: KeyLocation) {
        requests.append(request: words)
        locations.append(location)
    }

    mutating func add(encoded request: [UInt8], at location: KeyLocation) {
        requests += request
        locations.append(location)
    }

    /// `WATCH` as one request for each slot, so that no key has to be borrowed for it.
    package static func watch(_ keys: SortedMap<SlotID, [[UInt8]]>, in database: DatabaseID) -> Self
    {
        let groups = keys.map { (keys: $1, location: KeyLocation(slot: $0, database: database)) }
        var plan = Self([], .watch(groups))
        for (keys, location) in groups { plan.add(watching: keys, at: location) }
        return plan
    }

    mutating func add(watching keys: [[UInt8]], at location: KeyLocation) {
        var slot: [UInt8] = []
        slot.append(littleEndian: location.slot.rawValue)
        add([Array(TransactionRequest.Name.watch.rawValue.utf8), slot] + keys, at: location)
    }

    consuming func reusingCarrier() -> Self {
        reusesCarrier = true
        return self
    }

    /// `FLUSHALL` without one database. Database 0 is not sharded.
    package static func flushAll(except database: DatabaseID) -> Self {
        Self([Array("FLUSHDB".utf8)], at: databases.filter { $0.database != database }, .allOK)
    }

    /// Where each of the databases 0 to 15 is.
    private static var databases: [KeyLocation] {
        (0..<DatabaseID.wholeCount).compactMap { number in
            DatabaseID.whole(number).slot.map { KeyLocation(slot: $0, database: .whole(number)) }
        }
    }
}

extension Census {
    /// Asks the owners of the channels that `PUBSUB` concerns.
    package func step(_ services: borrowing LoopServices) -> PartitionStep {
        step(
            slots: services.cluster.shardSlots,
            hub: services.channelOwners.usesHub ? ChannelOwners.hubSlot : nil)
    }
}

extension ClusterView {
    /// The last slot of each shard. A split gives that one away, so a request for it can't be done by a shard that has lost
    /// keys of which this loop knows nothing.
    package var shardSlots: [SlotID] {
        metadata.shards.keys.compactMap { group in
            metadata.slots(of: group).last.map { SlotID($0.upperBound) }
        }
    }

    /// Flushes a numbered database on all shards. Its home shard accepts that at any slot but the database's own.
    package func flush(withPartitions database: DatabaseID) -> PartitionStep {
        guard let own = database.slot, let home = metadata.shard(of: own),
            let slot = metadata.slots(of: home).flatMap({ $0.suffix(2) }).last(where: {
                $0 != own.rawValue
            })
        else {
            return .answer(
                .error(
                    "ERR the database's shard has only one slot: DEL its sharded streams before FLUSHDB"
                ))
        }
        return PartitionFlush.begin(
            home: SlotID(slot), after: shardSlots.filter { metadata.shard(of: $0) != home })
    }

    /// The range of slots around `slot` that its shard has.
    fileprivate func range(of slot: SlotID) -> ClosedRange<SlotID> {
        guard let group = metadata.shard(of: slot),
            let range = metadata.slots(of: group).first(where: { $0.contains(slot.rawValue) })
        else { return slot...slot }
        return SlotID(range.lowerBound)...SlotID(range.upperBound)
    }
}
