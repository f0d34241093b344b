import Primitives
import Telemetry

/// Scans one database repeatedly for its memory by prefix and its largest keys, in bounded memory.
struct DatabaseScan: Sendable {
    private struct Pass {
        let startedAt: Moment
        /// The database's size at the start.
        let keyCount: Int
        let byteCount: Int
        /// Of the shards that are not finished.
        var cursors: [GroupID: UInt64]
        var visitedCount = 0
        var tree = PrefixTree()
        var largest: [InventoryReport.Key] = []
    }

    /// A pass samples about this many keys by count, and as many by size.
    private static let sampleSize = 4000
    private static let restMilliseconds = 10_000
    /// Larger databases rest longer: 30 s for a million keys.
    private static let keysPerRestMillisecond = 33
    /// A pass that has not advanced for this long, since nobody was looking, begins again.
    private static let staleMilliseconds = 600_000

    private let database: DatabaseID
    private var sizes: [GroupID: (keyCount: Int, byteCount: Int)] = [:]
    private var pass: Pass?
    private var completed: InventoryReport.Database?
    private var steppedAt = Instant.zero

    init(_ database: DatabaseID) { self.database = database }

    var keyCount: Int { sizes.values.reduce(0) { min($0 + $1.keyCount, largestQuantity) } }
    private var byteCount: Int {
        sizes.values.reduce(0) { min($0 + $1.byteCount, largestQuantity) }
    }

    /// The current size, with the lists of the last complete pass or else an estimate from the first.
    var report: InventoryReport.Database? {
        guard var report = completed ?? pass.map(summary) else { return nil }
        (report.keys, report.bytes) = (keyCount, byteCount)
        return report
    }

    var nextSteps: [InventoryQuery.Scan] {
        guard let pass else { return [] }
        return pass.cursors.map { shard, cursor in
            InventoryQuery.Scan(
                InventoryQuery.Part(shard: shard, database: database), cursor: cursor,
                keyStride: pass.keyCount / Self.sampleSize,
                byteStride: pass.byteCount / Self.sampleSize)
        }
    }

    mutating func note(keyCount: Int, byteCount: Int, of shard: GroupID) {
        // The running pass would miss a new shard.
        if sizes[shard] == nil { pass = nil }
        sizes[shard] = (keyCount, byteCount)
    }

    mutating func resetSize(of shard: GroupID) { sizes[shard]? = (0, 0) }

    mutating func beginIfDue(now: Moment) {
        let idle = now.boot.milliseconds(since: steppedAt)
        let rest = max(Self.restMilliseconds, keyCount / Self.keysPerRestMillisecond)
        if keyCount == 0 || idle > rest + Self.staleMilliseconds { (pass, completed) = (nil, nil) }
        guard keyCount > 0, pass == nil, completed == nil || idle >= rest else { return }
        steppedAt = now.boot
        pass = Pass(
            startedAt: now, keyCount: keyCount, byteCount: byteCount,
            cursors: sizes.filter { $0.value.keyCount > 0 }.mapValues { _ in 0 })
    }

    /// Adds the answer to one of ``nextSteps``.
    mutating func add(_ records: [InventoryRecord], of shard: GroupID, now: Instant) {
        guard var pass = pass.take() else { return }
        steppedAt = now
        for record in records {
            switch record {
            case .sample(let name, let type, let byteCount, let weight):
                var tally = PrefixTally(
                    hasCollections: ["list", "set", "zset", "stream"].contains(type),
                    names: [name.hashValue])
                if weight == 1, byteCount > pass.byteCount / 200 {
                    (tally.outlierCount, tally.outlierByteCount) = (1, Double(byteCount))
                } else {
                    (tally.keyCount, tally.byteCount) = (
                        Double(weight), Double(weight) * Double(byteCount)
                    )
                }
                pass.tree.add(tally, at: KeyPrefix.path(of: name))
            case .largeKey(let name, let type, let byteCount):
                let rank = pass.largest.count { $0.bytes >= byteCount }
                guard rank < InventoryQuery.largestKeyCount else { continue }
                pass.largest.insert(
                    InventoryReport.Key(key: Self.label(name), type: type, bytes: byteCount),
                    at: rank)
                pass.largest = Array(pass.largest.prefix(InventoryQuery.largestKeyCount))
            case .scanned(let keyCount, let cursor):
                pass.visitedCount = min(pass.visitedCount + keyCount, largestQuantity)
                pass.cursors[shard] = cursor == 0 ? nil : cursor
            case .loop, .flush, .part, .length, .member, .workQueue, .queueMarker: break
            }
        }
        if pass.cursors.isEmpty { completed = summary(of: pass) } else { self.pass = pass }
    }

    private func summary(of pass: Pass) -> InventoryReport.Database {
        func whole(_ estimate: Double) -> Int {
            Int(min(estimate, Double(largestQuantity)).rounded())
        }
        let isComplete = pass.cursors.isEmpty
        let scale =
            isComplete ? 1 : max(1, Double(pass.keyCount) / Double(max(1, pass.visitedCount)))
        let prefixes = pass.tree.rows.map { path, tally in
            InventoryReport.Prefix(
                prefix: path.label, keys: whole(tally.keyCount * scale + tally.outlierCount),
                bytes: whole(tally.byteCount * scale + tally.outlierByteCount))
        }
        return InventoryReport.Database(
            database: database.number, keys: pass.keyCount, bytes: pass.byteCount,
            percent: isComplete ? 100 : min(99, 100 * pass.visitedCount / pass.keyCount),
            at: pass.startedAt.wallMilliseconds,
            prefixes: prefixes.sorted { ($1.bytes, $0.prefix) < ($0.bytes, $1.prefix) },
            largest: pass.largest)
    }

    private static func label(_ name: [UInt8]) -> String {
        KeyMask.label(
            name, truncatedAt: InventoryQuery.nameByteLimit, text: InventoryReport.text(ofName:))
    }
}
