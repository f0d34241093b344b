import Primitives
import RESP
import Telemetry

/// What a node's memory is used for (`MEMORY STATS`), and what is wrong with it (`MEMORY DOCTOR`).
struct MemoryReport {
    private let report: LoopReport
    private let host: HostFacts?

    /// Less is not worth a finding. The allocator keeps as much for reuse.
    private static let notableByteCount = 64 << 20
    private static let notableScriptCount = 1000

    /// - Parameters:
    ///   - report: Of all loops.
    ///   - host: `nil` where there is no process to measure.
    init(_ report: LoopReport, host: HostFacts?) {
        self.report = report
        self.host = host
    }

    /// All that the node knows it keeps: the program, the data, log entries and clients' buffers.
    private var knownByteCount: Int {
        (host?.startupByteCount ?? 0) + report.memoryByteCount + report.entryByteCount
            + report.clientByteCount
    }

    /// The process's resident size, divided by and less ``knownByteCount``; `nil` until it is measured.
    var fragmentation: (ratio: String, byteCount: Int)? {
        guard let resident = report.usage?.residentByteCount else { return nil }
        return (InfoReply.hundredths(resident, max(1, knownByteCount)), resident - knownByteCount)
    }

    func writeStatistics(into writer: inout ReplyWriter) {
        let (total, dataset) = (report.memoryByteCount, report.keyspaceByteCount)
        var counts: [(name: String, value: Int)] = [
            ("total.allocated", total), ("replication.backlog", report.entryByteCount),
            ("clients.normal", report.clientByteCount), ("lua.caches", report.scriptByteCount),
            ("overhead.total", total - dataset), ("keys.count", report.replicaKeyCount),
            ("keys.bytes-per-key", report.replicaKeyCount > 0 ? total / report.replicaKeyCount : 0),
            ("dataset.bytes", dataset), ("martlet.limit", report.memoryLimit),
            ("martlet.obtainable", report.obtainableByteCount),
        ]
        var ratios = [("dataset.percentage", InfoReply.hundredths(dataset * 100, max(1, total)))]
        if let host { counts.append(("startup.allocated", host.startupByteCount)) }
        if let usage = report.usage, let fragmentation {
            counts.append(("martlet.resident", usage.residentByteCount))
            counts.append(("fragmentation.bytes", fragmentation.byteCount))
            ratios.append(("fragmentation", fragmentation.ratio))
        }
        writer.map(counts.count + ratios.count)
        for (name, value) in counts { writer.pair(name, value) }
        for (name, value) in ratios {
            writer.bulk(name)
            writer.double(value)
        }
    }

    func findingsText(by rules: EvictionRules) -> String {
        let limit = report.memoryLimit > 0 ? "of \(size(report.memoryLimit))" : "without a limit"
        let quotas = DatabaseID.all.map { fullness(of: $0, by: rules[$0]) }
        let findings = ([fullness] + quotas + [missingLimit, freeMemory, clientBuffers, scripts])
            .compactMap { $0.map { "* \($0)\n" } }
        return "The data on this node takes \(size(report.memoryByteCount)) \(limit).\n\n"
            + (findings.isEmpty ? "No problem found.\n" : findings.joined(separator: "\n"))
    }

    // MARK: Findings

    private var fullness: String? {
        let use = MemoryUse(
            usedByteCount: report.memoryByteCount, limitByteCount: report.memoryLimit,
            obtainableByteCount: report.obtainableByteCount)
        guard use.isScarce else {
            guard use.percent > 100 else { return nil }
            return
                "The data takes more than maxmemory, and keys have yet to be evicted. If that lasts, see martlet cluster status."
        }
        return "Memory is nearly full, and too little can be evicted. At the limit, writes that "
            + "need more are refused. Delete keys, raise maxmemory, or choose a maxmemory-policy "
            + "that evicts. No policy takes streams, locks, or keys of a database with noeviction; the volatile ones take only "
            + "keys with a time to live."
    }

    private func fullness(of database: DatabaseID, by rule: EvictionRules.Rule) -> String? {
        let used = report.databaseByteCounts[Int(database.rawValue)]
        guard rule.quota > 0, used > rule.quota / 10 * 9,
            rule.policy == .none || rule.policy.needsDeadline
        else { return nil }
        return
            "The keys of \(database.prose) take \(size(used)) of its quota of \(size(rule.quota)). With "
            + "\(rule.policy.rawValue), writes beyond it \(rule.policy == .none ? "are" : "can be") refused. Delete keys, "
            + "or change its rule in maxmemory-databases."
    }

    private var missingLimit: String? {
        guard let host, report.memoryLimit == 0 || report.memoryLimit >= host.memoryByteCount
        else { return nil }
        return "Nothing keeps the data below the machine's \(size(host.memoryByteCount)). The "
            + "system may end the process when memory runs out. Set maxmemory to three quarters "
            + "of that, or less."
    }

    private var freeMemory: String? {
        guard let excess = fragmentation?.byteCount,
            excess > max(Self.notableByteCount, knownByteCount * 2 / 5)
        else { return nil }
        return "The process takes \(size(excess)) more than its data, log entries and clients' "
            + "buffers. That is usual after many keys were deleted, and new keys will use it. To "
            + "give it back to the system, try MEMORY PURGE."
    }

    private var clientBuffers: String? {
        guard report.clientByteCount > Self.notableByteCount else { return nil }
        return "Clients' buffers take \(size(report.clientByteCount)), which maxmemory doesn't "
            + "limit. CLIENT LIST shows who sends much (qbuf) or reads slowly (omem)."
    }

    private var scripts: String? {
        guard report.scriptCount > Self.notableScriptCount else { return nil }
        return "A shard keeps \(report.scriptCount) scripts, and all scripts take "
            + "\(size(report.scriptByteCount)). Pass values to a script as arguments, not in its "
            + "text. SCRIPT FLUSH removes the scripts."
    }

    private func size(_ byteCount: Int) -> String { InfoReply.human(byteCount) }
}
