import Primitives
import Telemetry

/// Finds job queues through the keys that list them, and follows their lengths.
///
/// Sidekiq's and RQ's index keys have fixed names. Celery has one for each exchange and BullMQ one for each queue, which the scan finds.
/// It also finds streams with work queues or capture rules, which describe themselves.
struct QueueWatch: Sendable {
    typealias Key = InventoryQuery.Key
    typealias Values = [Key: InventoryClient.Value]

    private static let markerLimit = 500
    private static let queueLimit = 1000
    private static let trendMilliseconds = 60_000
    private static let sidekiqIndex = Array("queues".utf8)
    /// A Sidekiq worker creates it.
    private static let sidekiqCounter = Array("stat:processed".utf8)
    private static let rqIndex = Array("rq:queues".utf8)
    private static let celeryIndex = InventoryQuery.celeryBindingPrefix + "celery".utf8

    /// The queues that each index key listed when its leader last answered.
    private var indexes: [Key: [JobQueue]] = [:]
    private var queues: [JobQueue] = []
    /// Of the streams whose leader answered last time.
    private var summaries: [JobQueue: WorkQueueSummary] = [:]
    private var lengths: [JobQueue: [(at: Instant, count: Int)]] = [:]
    /// Any application may have a set named `queues`, so its members stay hidden until other keys show that it is Sidekiq's.
    private var sidekiqDatabases: Set<DatabaseID> = []
    private(set) var isOverLimit = false

    var jobKeys: [Key] { queues.flatMap(\.sources).map(\.key) }

    func indexKeys(in databases: [DatabaseID]) -> [Key] {
        let names = [Self.sidekiqIndex, Self.sidekiqCounter, Self.rqIndex, Self.celeryIndex]
        return Array(
            Set(indexes.keys).union(databases.flatMap { id in names.map { Key($0, in: id) } }))
    }

    mutating func add(marker: Key) {
        // Celery's exchanges for remote control and events carry no jobs.
        let isControl = [".pidbox", ".celeryev"].contains {
            marker.name.reversed().starts(with: $0.utf8.reversed())
        }
        if !isControl, indexes[marker] == nil, indexes.count < Self.markerLimit {
            indexes[marker] = []
        }
    }

    /// Takes the values of ``indexKeys(in:)``.
    mutating func follow(_ values: Values) {
        summaries = [:]
        for (key, value) in values {
            for summary in value.workQueues { summaries[JobQueue(summary, of: key)] = summary }
            let listed = Self.queues(listedBy: key, value)
            indexes[key] = listed.isEmpty ? nil : listed
            if key.name == Self.sidekiqCounter, value.type == "string" {
                sidekiqDatabases.insert(key.database)
            }
        }
        let all = Set(indexes.values.joined())
        sidekiqDatabases.formIntersection(all.filter { $0.library == .sidekiq }.map(\.database))
        lengths = lengths.filter { all.contains($0.key) }
        let ordered = all.sorted {
            ($0.database, $0.library) == ($1.database, $1.library)
                ? (($0.name ?? []) + $0.group).lexicographicallyPrecedes(($1.name ?? []) + $1.group)
                : ($0.database, $0.library.rawValue) < ($1.database, $1.library.rawValue)
        }
        queues = Array(ordered.prefix(Self.queueLimit))
        isOverLimit =
            all.count > Self.queueLimit || indexes.count >= Self.markerLimit
            || values.contains {
                indexes[$0.key] != nil && $0.value.count > InventoryQuery.memberLimit
            }
    }

    /// Takes the values of ``jobKeys``, and returns the queues, the longest first.
    mutating func measure(_ values: Values, now: Instant) -> [InventoryReport.Queue] {
        let waiting = JobQueue.State.waiting.rawValue
        let counts = queues.map {
            (
                queue: $0,
                jobs: $0.library == .martlet ? summaries[$0]?.jobs : Self.jobs(of: $0, values)
            )
        }
        for (queue, jobs) in counts where queue.library == .sidekiq && jobs?[waiting] ?? 0 > 0 {
            sidekiqDatabases.insert(queue.database)
        }
        var rows: [InventoryReport.Queue] = []
        for (queue, jobs) in counts {
            if queue.library == .sidekiq, !sidekiqDatabases.contains(queue.database) { continue }
            if queue.name == nil, jobs?.values.max() ?? 0 == 0 { continue }
            var row = InventoryReport.Queue(
                library: queue.library.rawValue,
                name: queue.name.map {
                    queue.library == .martlet
                        ? KeyMask.streamLabel($0, text: InventoryReport.text(ofName:))
                        : InventoryReport.text(ofName: $0)
                },
                database: queue.database.number, jobs: jobs)
            if let summary = summaries[queue] { row.describe(summary) }
            if let count = jobs?[waiting] {
                var recent = (lengths[queue] ?? []).filter {
                    now.milliseconds(since: $0.at) <= Self.trendMilliseconds
                }
                recent.append((now, count))
                lengths[queue] = recent
                row.trend = Self.trend(of: recent.map(\.count))
                row.change = count - recent[0].count
                row.seconds = now.milliseconds(since: recent[0].at) / 1000
            }
            rows.append(row)
        }
        return rows.sorted { $0.jobs?[waiting] ?? 0 > $1.jobs?[waiting] ?? 0 }
    }

    /// Compares the ranges of the first and last third, so that a fluctuating queue counts as steady.
    private static func trend(of counts: [Int]) -> InventoryReport.Queue.Trend? {
        guard counts.count >= 4 else { return nil }
        let size = max(2, counts.count / 3)
        let (early, late) = (counts.prefix(size).sorted(), counts.suffix(size).sorted())
        return late[0] > early[size - 1]
            ? .growing : late[size - 1] < early[0] ? .shrinking : .steady
    }

    private static func jobs(of queue: JobQueue, _ values: Values) -> [String: Int]? {
        var jobs: [String: Int] = [:]
        for source in queue.sources {
            guard let value = values[source.key] else { return nil }
            jobs[source.state.rawValue, default: 0] += value.type == source.type ? value.count : 0
        }
        return jobs
    }

    private static func queues(listedBy key: Key, _ value: InventoryClient.Value) -> [JobQueue] {
        func named(_ names: [[UInt8]?], _ library: JobQueue.Library) -> [JobQueue] {
            names.map { JobQueue(library: library, database: key.database, name: $0) }
        }
        if value.type == "hash",
            let prefix = InventoryQuery.bullPrefixes.first(where: { key.name.starts(with: $0) })
        {
            let name = key.name.dropFirst(prefix.count).dropLast(InventoryQuery.bullSuffix.count)
            return [
                JobQueue(
                    library: .bullMQ, database: key.database, name: Array(name), prefix: prefix)
            ]
        }
        if value.type == "stream" { return value.workQueues.map { JobQueue($0, of: key) } }
        if key.name == sidekiqCounter {
            return value.type == "string" ? named([nil], .sidekiq) : []
        }
        guard value.type == "set" else { return [] }
        if key.name == sidekiqIndex { return named(value.members + [nil], .sidekiq) }
        if key.name == rqIndex {
            let prefix = "rq:queue:".utf8
            return named(
                value.members.filter { $0.starts(with: prefix) }.map {
                    Array($0.dropFirst(prefix.count))
                }, .rq)
        }
        // A binding is a routing key, a pattern and a queue.
        let bindings = value.members.map {
            $0.split(separator: JobQueue.celerySeparator, omittingEmptySubsequences: false)
        }
        let names: [[UInt8]?] = bindings.filter { $0.count == 3 }.map { Array($0[2]) }
        return named(names + [nil], .celery)
    }
}

extension JobQueue {
    fileprivate init(_ summary: WorkQueueSummary, of stream: InventoryQuery.Key) {
        self.init(
            library: .martlet, database: stream.database, name: stream.name, group: summary.group)
    }
}

extension WorkQueueSummary {
    fileprivate var jobs: [String: Int] {
        let counts: [JobQueue.State: Int] = [
            .waiting: waiting, .active: active, .scheduled: scheduled, .retrying: retrying,
            .failed: failed,
        ]
        return Dictionary(uniqueKeysWithValues: counts.map { ($0.key.rawValue, $0.value) })
    }
}

extension InventoryReport.Queue {
    fileprivate mutating func describe(_ summary: WorkQueueSummary) {
        group = summary.group.isEmpty ? nil : InventoryReport.text(ofName: summary.group)
        fair = summary.fairField.isEmpty ? nil : InventoryReport.text(ofName: summary.fairField)
        captures = summary.capturedPrefix.map(InventoryReport.text(ofName:))
        paused = summary.isPaused ? true : nil
        missed = summary.missed > 0 ? summary.missed : nil
    }
}
