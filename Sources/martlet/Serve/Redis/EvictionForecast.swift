import Admin
import Primitives
import Runtime
import Telemetry

/// Predicts whether a node will evict data that was imported without its memory limits.
enum EvictionForecast {
    /// One warning for each limit that the data exceeds or nearly fills. `reports` has an element for each event loop.
    static func warnings(for reports: [LoopReport], under settings: NodeSettings) -> [String] {
        let limits = settings.limits
        let policy = EvictionPolicy(rawValue: limits.evictionPolicy) ?? .none
        let zero = settings.cluster.plainDatabaseZero
        let rules =
            (try? EvictionRules(policy, except: limits.databaseRules, zero: zero))
            ?? (try? EvictionRules(policy, except: limits.databaseRules)) ?? EvictionRules(policy)
        guard rules.evicts else { return [] }
        let limit =
            limits.maxMemoryByteCount == nil
            ? AvailableMemory.current().dataLimit(limits, loopCount: reports.count)
            : limits.memoryByteCount
        let total = reports.reduce(0) { $0 + $1.memoryByteCount - $1.garbageByteCount }
        var found = [warning("the imported data", takes: total, of: limit, "maxmemory")]
        for database in DatabaseID.all where rules[database].policy != .none {
            let used = reports.reduce(0) { $0 + $1.databaseByteCounts[Int(database.rawValue)] }
            found.append(
                warning(
                    "an imported database", takes: used, of: rules[database].quota,
                    "its quota in maxmemory-databases"))
        }
        return found.compactMap { $0 }
    }

    private static func warning(_ subject: String, takes used: Int, of limit: Int, _ name: String)
        -> String?
    {
        // Eviction begins up to a sixteenth below a limit, and a restart changes the size slightly.
        guard limit > 0, used > limit - limit / 8 else { return nil }
        return
            "\(subject) takes \(sizeText(used)) in Martlet, and \(name) is \(sizeText(limit)), so keys may be evicted at once. "
            + "To keep them all, raise the limit and import the file again"
    }
}
