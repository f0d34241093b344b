import Primitives
import Telemetry

/// Turns the ``KeySamples`` of all nodes and proxies into a ``PrefixReport``, in bounded memory.
struct PrefixSurvey {
    private struct Group: Hashable {
        var paths: Set<PrefixTree.Path>
        let via: String
        let isAtomic: Bool
    }

    private static let groupLimit = 2048
    private static let shownGroupLimit = 50

    private let cluster: SurveyedCluster
    private var requested = PrefixTree()
    private var refusals = PrefixRefusals()
    private var idleScripts = IdleScripts()
    private var borrowedValues = BorrowedValues()
    private var groups: [Group: Double] = [:]
    private var hasDroppedGroups = false
    private var (requestCount, sampledCount) = (0.0, 0)
    private var home = ShardScans()
    private var others = ShardScans()
    private var answeredPeers: Set<NodeID> = []
    private var incompletePeers: Set<NodeID> = []

    init(of cluster: SurveyedCluster = SurveyedCluster()) { self.cluster = cluster }

    private var spread: SpreadStatus? { cluster.spread }
    private var rules: [String] { spread?.prefixes ?? [] }

    private var rows: [PrefixTree.Path: PrefixTally] {
        var tree = requested
        for scans in [home, others] { tree.add(scans.tree, scale: scans.scale) }
        return tree.rows
    }

    /// Adds a peer's answer to a poll; `nil` if it gave none.
    mutating func add(_ answer: [UInt8]?, from peer: NodeID) {
        var isComplete = answer != nil
        let isKnown = isComplete && !answeredPeers.insert(peer).inserted
        var reader = ByteReader(answer ?? [])
        while !reader.isAtEnd {
            guard let samples = try? KeySamples(reading: &reader) else {
                isComplete = false
                break
            }
            if samples.hasGaps || samples.isFirst && isKnown { isComplete = false }
            idleScripts.add(samples)
            for stratum in samples.strata { add(stratum) }
            for part in samples.scans { add(part, from: peer) }
        }
        if !isComplete { incompletePeers.insert(peer) }
    }

    func report(seconds: Double) -> PrefixReport {
        var rows = rows
        borrowedValues.weigh(&rows)
        let groups = shownGroups(among: Set(rows.keys))
        var report = PrefixReport(
            seconds: (seconds * 10).rounded() / 10, keys: home.keyCount + others.keyCount,
            bytes: home.byteCount + others.byteCount,
            scannedKeys: home.scannedCount + others.scannedCount,
            requests: Self.whole(requestCount), sampledRequests: sampledCount,
            groups: Array(groups.prefix(Self.shownGroupLimit)),
            incomplete: incompletePeers.sorted().map(\.description))
        let queues = rows.filter { PrefixAdvice.isQueue($0.key.last, $0.value) }.keys
        let unpredictable = idleScripts.unpredictable
        var (prefixes, advised): ([PrefixReport.Prefix], [String]) = ([], [])
        for (path, tally) in rows {
            let (rule, bytes) = (
                path.last?.rule, Self.whole(tally.byteCount + tally.outlierByteCount)
            )
            let refused = requests(refusedBy: rule)
            let queue = rule.flatMap { rule in
                queues.filter { $0.last?.rule?.hasPrefix(rule) == true }.map(\.label).min()
            }
            let advice = PrefixAdvice(
                path.last, tally, refused: refused, queue: queue,
                unpredictable: unpredictable, seconds: seconds,
                memoryShare: Double(bytes) / Double(max(1, report.bytes)),
                requestShare: tally.requestCount / max(1, requestCount))
            if advice.verdict == .spread, let rule { advised.append(rule) }
            prefixes.append(
                PrefixReport.Prefix(
                    prefix: path.label, keys: Self.whole(tally.keyCount + tally.outlierCount),
                    bytes: bytes, requests: Self.whole(tally.requestCount),
                    blocking: tally.blockingCommands.sorted(), refused: refused,
                    atomic: Self.atomic(tally.atomicCost), advice: advice.verdict.rawValue,
                    reason: advice.reason))
        }
        report.advise(advised)
        report.prefixes = prefixes.sorted {
            ($1.bytes, $1.requests, $0.prefix) < ($0.bytes, $0.requests, $1.prefix)
        }
        report.notes = notes(
            on: report, omitsGroups: hasDroppedGroups || groups.count > Self.shownGroupLimit)
        return report
    }

    private func requests(refusedBy rule: String?) -> [String] {
        refusals.requests(refusedBy: rule) + idleScripts.requests(refusedBy: rule)
    }

    private static func atomic(_ cost: AtomicCost) -> PrefixReport.Atomic? {
        guard cost.width > 0 else { return nil }
        return PrefixReport.Atomic(
            requests: whole(cost.requestCount), width: cost.width,
            bytes: whole(cost.borrowedByteCount))
    }

    private mutating func add(_ stratum: KeySamples.Stratum) {
        let usage = stratum.usage
        let via =
            switch usage {
            case .command, .splittable, .blocking, .blocked: stratum.command.uppercased()
            case .transaction, .borrowingTransaction: "transactions"
            case .script: "scripts"
            case .undeclared: "scripts (undeclared keys)"
            case .pattern where stratum.command == "ft.search":
                "FT.SEARCH, because they have an index"
            case .pattern:
                stratum.command.uppercased()
                    + (stratum.command.lowercased().hasPrefix("sort")
                        ? " with a pattern" : " in scripts")
            case .queuedPattern: stratum.command.uppercased() + " in transactions"
            case .blockingAcrossSlots: stratum.command.uppercased() + " on several slots"
            }
        if usage == .pattern || usage == .queuedPattern || usage == .blockingAcrossSlots {
            for start in stratum.requests.joined() {
                refusals.add(via, reaching: start)
            }
            return
        }
        let weight = Double(stratum.count) / Double(max(1, stratum.requests.count))
        for (index, names) in stratum.requests.enumerated() where !names.isEmpty {
            let width = index < stratum.widths.count ? stratum.widths[index] : 0
            add(names, width: max(width, names.count), usage, via: via, weight: weight)
        }
    }

    /// Adds one sampled request, which stands for `weight` requests.
    private mutating func add(
        _ names: [[UInt8]], width: Int, _ usage: KeySamples.Usage, via: String, weight: Double
    ) {
        let paths = names.map(KeyPrefix.path)
        let slots = names.map { SlotID(key: $0.span).rawValue }
        let isScattered = Set(paths).count > 1 || Set(slots).count > 1
        let isTransaction = usage == .transaction || usage == .borrowingTransaction
        let isBlocking = usage == .blocking || usage == .blocked
        let isAtomic = usage == .undeclared || isScattered && usage != .splittable && !isBlocking
        // The commands of a transaction are also sampled one by one.
        let isRequest = !isTransaction && usage != .blocked
        if isRequest { (requestCount, sampledCount) = (requestCount + weight, sampledCount + 1) }
        let shares = Self.keyCounts(of: paths, width: width)
        for (index, name) in names.enumerated() {
            let (path, keyCount) = (paths[index], weight * shares[index])
            var tally = PrefixTally(names: [name.hashValue], slots: [slots[index]])
            tally.requestedNames = tally.names
            tally.hasHomeKeys = !KeyPrefix.isSpread(name, by: rules)
            if isRequest { tally.requestCount = keyCount / Double(width) }
            if isBlocking { tally.blockingCommands = [via] }
            if isBlocking, isScattered {
                refusals.add("\(via) on several slots", reaching: PrefixCover.prefix(ofOnly: name))
            }
            if isAtomic {
                tally.atomicUses = [via]
                tally.atomicRequestCount = isRequest ? tally.requestCount : keyCount
                tally.atomicCost.requestCount = keyCount / Double(width)
                tally.atomicCost.width = Self.whole(
                    paths.indices.reduce(0) { $0 + (paths[$1] == path ? shares[$1] : 0) })
                if usage == .transaction {
                    tally.atomicCost.commandCount = keyCount
                } else {
                    tally.atomicCost.borrowedKeyCount = keyCount
                    borrowedValues.addUse(of: name, at: path, count: weight)
                }
            }
            requested.add(tally, at: path)
        }
        guard names.count > 1 || usage == .undeclared else { return }
        groups[Group(paths: Set(paths), via: via, isAtomic: usage != .splittable), default: 0] +=
            weight
        if groups.count > Self.groupLimit { pruneGroups() }
    }

    /// How many of a request's keys each sampled name stands for. Sampling drops only similar names, so an odd one stands for itself.
    private static func keyCounts(of paths: [PrefixTree.Path], width: Int) -> [Double] {
        var areCommon = paths.map { path in paths.count { $0 == path } > 1 }
        if !areCommon.contains(true) { areCommon = paths.map { _ in true } }
        let extra = Double(width - paths.count) / Double(areCommon.count { $0 })
        return areCommon.map { $0 ? 1 + extra : 1 }
    }

    private mutating func add(_ part: KeySamples.Scan, from peer: NodeID) {
        for key in part.keys { borrowedValues.add(key) }
        if part.slots.lowerBound == 0 {
            home.add(part, from: peer, rules: rules)
        } else if !home.overlaps(part) {
            others.add(part, from: peer, rules: rules)
        }
    }

    /// Merges the groups that differ only in prefixes that aren't shown, and then drops the rarest.
    private mutating func pruneGroups() {
        let merged = groups(among: Set(rows.keys)).sorted { $0.value > $1.value }
        if merged.count > Self.groupLimit / 2 { hasDroppedGroups = true }
        groups = [:]
        for (group, count) in merged.prefix(Self.groupLimit / 2) { groups[group] = count }
    }

    private func groups(among shown: Set<PrefixTree.Path>) -> [Group: Double] {
        var merged: [Group: Double] = [:]
        for (var group, count) in groups {
            group.paths = Set(group.paths.map { $0.longestPrefix(in: shown) })
            merged[group, default: 0] += count
        }
        return merged
    }

    private func shownGroups(among shown: Set<PrefixTree.Path>) -> [PrefixReport.Group] {
        groups(among: shown).map { group, count in
            PrefixReport.Group(
                prefixes: group.paths.map(\.label).sorted(), via: group.via, atomic: group.isAtomic,
                count: Self.whole(count))
        }.sorted {
            ($1.count, $0.via, $0.prefixes.joined()) < ($0.count, $1.via, $1.prefixes.joined())
        }
    }

    private func notes(on report: PrefixReport, omitsGroups: Bool) -> [String] {
        var notes: [String] = []
        if !report.incomplete.isEmpty {
            notes.append(
                "Requests may be missing from these nodes or proxies, which were unreachable or overloaded, or run a "
                    + "release before 0.4.0: \(report.incomplete.joined(separator: ", ")).")
        }
        if home.slotCount == 0 || spread != nil && home.slotCount + others.slotCount < SlotID.count
        {
            notes.append(
                "Keys and memory are incomplete: not every shard of database 0 has reported them.")
        } else if report.scannedKeys < report.keys {
            notes.append(
                "The scan did not finish, so it may have missed large keys. Observe for longer.")
        }
        if let spread { notes.append(spread.text) }
        if spread?.percent != nil {
            notes.append("Keys that are moving may be counted twice, or not at all.")
        }
        if omitsGroups { notes.append("Only the most frequent combinations are listed.") }
        notes.append(
            "Figures by prefix are estimates, from samples of \(counted(report.scannedKeys, "scanned key")) and "
                + "\(counted(report.requests, "request")), so a small prefix may show 0. A key counts under its "
                + "longest listed prefix. Rare requests can be missed, so check the advice against the application."
        )
        let refused = requests(refusedBy: nil)
        if !refused.isEmpty {
            notes.append(
                "Any rule would refuse \(refused.joined(separator: ", ")). Send such commands on their own before spreading keys."
            )
        }
        if !idleScripts.requests(refusedBy: nil).isEmpty || !idleScripts.unpredictable.isEmpty {
            notes.append(
                "A cached script that didn't run may belong to a rare job, another database or an old release. Observe while it "
                    + "runs, for up to --seconds 600. SCRIPT FLUSH removes obsolete scripts."
            )
        }
        if !cluster.reportsCosts || idleScripts.hasGaps {
            notes.append(
                cluster.reportsCosts
                    ? "Too many cached scripts scan or flush keys, so some were not considered."
                    : "Cached scripts and the width of requests are considered only once all nodes run 0.5.0."
            )
        }
        if !report.add.isEmpty, cluster.isFullyReplicated {
            notes.append(
                "Every node has a replica of every shard, so spreading frees no memory until you add nodes."
            )
        }
        if !report.add.isEmpty, report.groups.contains(where: \.atomic) {
            notes.append(
                "An atomic request for spread keys in several hash slots goes through the home shard, and takes several commits instead of one."
            )
        }
        return notes
    }

    private static func whole(_ estimate: Double) -> Int {
        Int(min(estimate, Double(largestQuantity)).rounded())
    }
}
