import Keyspace
import NodeProtocol
import Primitives
import Replication
import Sessions
import ShardState
import Telemetry

/// An event loop's answer to an ``InventoryQuery``.
///
/// It reads the shards that this loop leads, without counting as an access to their keys. A shard that is busy on a worker thread
/// is left out.
struct InventoryAnswer {
    private static let keysPerStep = 250
    /// Of one stream.
    private static let groupLimit = 100
    /// As in `MEMORY USAGE`.
    private static let measuredElementCount = 5

    private(set) var bytes: [UInt8] = []
    private let now: Moment

    init(
        to query: InventoryQuery, now: Moment, _ reporter: borrowing LoopReporter,
        _ replicas: borrowing Replicas, _ services: borrowing LoopServices
    ) {
        self.now = now
        switch query {
        case .overview:
            addProcess(reporter, services)
            addParts(replicas)
        case .lengths(let keys):
            for key in keys { add(key, memberLimit: 0, replicas, services.cluster) }
        case .members(let keys):
            for key in keys {
                add(key, memberLimit: InventoryQuery.memberLimit, replicas, services.cluster)
            }
        case .scan(let scan):
            guard let index = replicas.shardIndexes[scan.part.shard] else { return }
            replicas.shards[index].machine?.withKeyspace(of: scan.part.database) {
                add(scan, of: $0)
            }
        }
    }

    private mutating func add(_ record: InventoryRecord) { record.encode(into: &bytes) }

    private mutating func addProcess(
        _ reporter: borrowing LoopReporter, _ services: borrowing LoopServices
    ) {
        var clientCount = 0
        for index in services.connections.indices where services.connections[index].isOpen {
            if services.connections[index].hasSocket { clientCount += 1 }
        }
        add(
            .loop(
                version: services.settings.serverVersion,
                uptimeSeconds: now.boot.milliseconds(since: reporter.process.startedAt) / 1000,
                processorPercent: reporter.processorPercent ?? 0, clientCount: clientCount))
        for flush in services.recentFlushes {
            add(
                .flush(
                    wallMilliseconds: Int(flush.wallMilliseconds), action: flush.action,
                    client: flush.address ?? "", point: flush.point))
        }
    }

    private mutating func addParts(_ replicas: borrowing Replicas) {
        for (group, index) in replicas.shardIndexes where group != .metadata {
            guard replicas.shards[index].isLeader, let machine = replicas.shards[index].machine
            else { continue }
            for database in DatabaseID.all {
                if let slot = database.slot, replicas.shard(of: slot) != index,
                    machine.keyCount(of: database) == 0
                {
                    continue
                }
                machine.withKeyspace(of: database) {
                    add(
                        .part(
                            InventoryQuery.Part(shard: group, database: database),
                            keyCount: $0.shownKeyCount, byteCount: $0.memoryByteCount))
                }
            }
        }
    }

    private mutating func add(
        _ key: InventoryQuery.Key, memberLimit: Int, _ replicas: borrowing Replicas,
        _ cluster: borrowing ClusterView
    ) {
        let name = key.name
        guard let index = replicas.shard(of: cluster.slot(of: name.span, in: key.database)),
            replicas.shards[index].isLeader
        else { return }
        replicas.shards[index].machine?.withKeyspace(of: key.database) { keyspace in
            let place = keyspace.locate(
                name.span, now: keyspace.clockCorrection.stamp(of: now.wallMilliseconds))
            guard let type = place.type, type.isCollection else {
                add(.length(key, type: place.type?.name ?? "none", count: 0))
                guard place.type == .stream, memberLimit > 0 else { return }
                for queue in workQueues(of: name, at: place, in: keyspace) {
                    add(.workQueue(queue))
                }
                return
            }
            let elements = keyspace.elements(at: place)
            add(.length(key, type: type.name, count: elements.count))
            guard type == .set, memberLimit > 0 else { return }
            elements.forEach(at: elements.positions.prefix(memberLimit)) { member, _ in
                if member.count <= InventoryQuery.nameByteLimit {
                    add(.member([UInt8](copying: member)))
                }
                return true
            }
        }
    }

    private mutating func add(_ scan: InventoryQuery.Scan, of keyspace: borrowing Keyspace) {
        var budget = ScanBudget(keyCount: Self.keysPerStep)
        var keys: [[UInt8]] = []
        let next = keyspace.scan(
            from: ScanCursor(rawValue: scan.cursor), budget: &budget, filter: ScanFilter(),
            now: keyspace.clockCorrection.stamp(of: now.wallMilliseconds), into: &keys)
        var generator = SeededGenerator(seed: scan.cursor)
        var largest: [(name: [UInt8], type: String, byteCount: Int)] = []
        var threshold = InventoryQuery.largeByteCount
        for key in keys {
            let place = keyspace.locate(
                key.span, now: keyspace.clockCorrection.stamp(of: now.wallMilliseconds))
            guard let type = place.type else { continue }
            let byteCount = keyspace.memoryByteCount(at: place, samples: Self.measuredElementCount)
            let weight = max(1, min(scan.keyStride, scan.byteStride / max(1, byteCount)))
            if generator.below(weight) == 0 {
                add(
                    .sample(
                        name: KeySamples.name(of: key.span), type: type.name, byteCount: byteCount,
                        weight: weight))
            }
            if Self.isQueueMarker(key, type)
                || type == .stream && !workQueues(of: key, at: place, in: keyspace).isEmpty
            {
                add(.queueMarker(key))
            }
            guard byteCount >= threshold else { continue }
            largest.append((Array(key.prefix(InventoryQuery.nameByteLimit)), type.name, byteCount))
            if largest.count > InventoryQuery.largestKeyCount {
                largest.sort { $0.byteCount > $1.byteCount }
                threshold = largest.removeLast().byteCount + 1
            }
        }
        for key in largest {
            add(.largeKey(name: key.name, type: key.type, byteCount: key.byteCount))
        }
        add(.scanned(keyCount: keys.count, cursor: next?.rawValue ?? 0))
    }

    private func workQueues(
        of key: [UInt8], at place: borrowing Place, in keyspace: borrowing Keyspace
    )
        -> [WorkQueueSummary]
    {
        guard key.count <= InventoryQuery.nameByteLimit else { return [] }
        let stream = keyspace.findStream(at: place)
        var common = WorkQueueSummary()
        common.capturedPrefix = keyspace[stream].capture?.prefix
        common.scheduled = keyspace[stream].scheduledCount
        if let name = Keyspace.deadLetterKey(of: key.span),
            case let dead = keyspace.locate(
                name.span, now: keyspace.clockCorrection.stamp(of: now.wallMilliseconds)),
            dead.type == .stream
        {
            common.failed = keyspace[keyspace.findStream(at: dead)].count
        }
        var queues: [WorkQueueSummary] = []
        for group in 0..<min(keyspace[stream].groupCount, Self.groupLimit) {
            guard let settings = keyspace[stream][group: group].queueSettings else { continue }
            let first = keyspace[stream][group: group].lastID.next
            let unread =
                first.map { keyspace[stream].count - keyspace[stream].position(of: $0) } ?? 0
            var queue = common
            queue.group = keyspace[stream][group: group].name
            queue.waiting = unread + keyspace[stream][group: group].untakenCount
            queue.active = keyspace[stream][group: group].heldCount
            queue.retrying = keyspace[stream][group: group].waitingCount
            queue.missed = Int(keyspace[stream][group: group].missedCount)
            (queue.isPaused, queue.fairField) = (settings.isPaused, settings.fairField)
            queues.append(queue)
        }
        common.waiting = keyspace[stream].count
        return queues.isEmpty && common.capturedPrefix != nil ? [common] : queues
    }

    private static func isQueueMarker(_ key: [UInt8], _ type: ValueType) -> Bool {
        guard key.count <= InventoryQuery.nameByteLimit else { return false }
        if type == .set { return key.starts(with: InventoryQuery.celeryBindingPrefix) }
        let suffix = InventoryQuery.bullSuffix
        return type == .hash && key.suffix(suffix.count).elementsEqual(suffix)
            && InventoryQuery.bullPrefixes.contains { key.starts(with: $0) }
    }
}
