package import Primitives
import ShardState

/// A `FLUSHALL` or `FLUSHDB`, reassembled from the entries that it left in the shards' logs.
package struct LoggedFlush: Equatable, Sendable {
    /// The flush of one database in one shard.
    struct Part: Equatable, Sendable {
        let group: GroupID
        let database: DatabaseID
        let index: LogIndex
        let time: Int64
        var isSpread = false
    }

    /// The parts of one command can be an election apart.
    private static let spreadMilliseconds: Int64 = 10_000

    /// `nil` for a `FLUSHALL`.
    package let database: DatabaseID?
    private var parts: [Part]

    /// The wall time of the earliest part.
    package var time: Int64 { parts.reduce(.max) { min($0, $1.time) } }

    /// The argument of `--before-flush`.
    package var point: String {
        timestampText(time) + (database.map { $0.number.map { "/db\($0)" } ?? "/sharded" } ?? "")
    }

    package var action: String { database.map { "FLUSHDB of \($0.prose)" } ?? "FLUSHALL" }

    /// Whether database 0 had spread keys.
    var isSpread: Bool { parts.contains(where: \.isSpread) }

    /// The command's first entry in a shard.
    func index(in group: GroupID) -> LogIndex? {
        parts.filter { $0.group == group }.map(\.index).min()
    }

    /// Groups parts into commands, oldest first. The log does not link them, so their times decide.
    ///
    /// `zero` is database 0 of the standalone port. If that is the sharded keyspace, a `FLUSHALL` clears it too.
    static func assemble(_ parts: [Part], zero: DatabaseID) -> [LoggedFlush] {
        var lanes = DatabaseID.all.map { database in
            commands(of: parts.filter { $0.database == database }.sorted { $0.time < $1.time })[...]
        }
        let numbered = (0..<DatabaseID.wholeCount).map { Int(DatabaseID.whole($0).rawValue) }
        // The database with the fewest flushes has the fewest of its own.
        var anchors = numbered.map { lanes[$0] }.min { $0.count < $1.count } ?? []
        var flushes: [LoggedFlush] = []
        while let time = anchors.popFirst()?.time {
            var near: [Int] = []
            for lane in numbered + (zero.isSharded ? [Int(zero.rawValue)] : []) {
                // Pass over FLUSHDBs, but leave a part for each later FLUSHALL.
                while let first = lanes[lane].first?.time,
                    first < time - spreadMilliseconds
                        || lanes[lane].count > anchors.count + 1
                            && abs(lanes[lane][lanes[lane].startIndex + 1].time - time)
                                < abs(first - time)
                {
                    flushes.append(lanes[lane].removeFirst())
                }
                if let first = lanes[lane].first?.time, first <= time + spreadMilliseconds {
                    near.append(lane)
                }
            }
            guard numbered.allSatisfy(near.contains) else { continue }
            flushes.append(
                LoggedFlush(database: nil, parts: near.flatMap { lanes[$0].removeFirst().parts }))
        }
        return (flushes + lanes.joined()).sorted { $0.time < $1.time }
    }

    /// Groups the ascending parts of one database. A flush of the sharded keyspace, or of spread keys, has one in each shard.
    private static func commands(of parts: [Part]) -> [LoggedFlush] {
        var flushes: [LoggedFlush] = []
        for part in parts {
            if let last = flushes.last, part.database.isSharded || part.isSpread && last.isSpread,
                last.index(in: part.group) == nil,
                part.time - last.time <= spreadMilliseconds
            {
                flushes[flushes.count - 1].parts.append(part)
            } else {
                flushes.append(LoggedFlush(database: part.database, parts: [part]))
            }
        }
        return flushes
    }
}
