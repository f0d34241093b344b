import Primitives
import Telemetry

/// Turns the ``KeySamples`` of all nodes and proxies into a ``PrefixReport``, in bounded memory. It keeps no key names.
struct PrefixSurvey {
    private struct Group: Hashable {
        var paths: Set<PrefixTree.Path>
        let via: String
        let isAtomic: Bool
    }

    private static let groupLimit = 2048
    private static let shownGroupLimit = 50

    private var tree = PrefixTree()
    private var groups: [Group: Double] = [:]
    private var hasDroppedGroups = false
    private var (requestCount, sampledCount) = (0.0, 0)
    /// The first leader to answer, and its latest part. Another scan would count keys twice.
    private var scan: (node: NodeID, part: KeySamples.Scan)?
    private var visitedCount = 0
    private var answeredPeers: Set<NodeID> = []
    private var incompletePeers: Set<NodeID> = []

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
            for stratum in samples.strata { add(stratum) }
            if let part = samples.scan { add(part, from: peer) }
        }
        if !isComplete { incompletePeers.insert(peer) }
    }

    func report(seconds: Double) -> PrefixReport {
        let size = scan?.part ?? KeySamples.Scan()
        let isScanned = size.isLast && size.offset + size.visitedCount == visitedCount
        let scale = isScanned ? 1 : max(1, Double(size.keyCount) / Double(max(1, visitedCount)))
        let rows = tree.rows
        let groups = shownGroups(among: Set(rows.keys))
        var report = PrefixReport(
            seconds: (seconds * 10).rounded() / 10, keys: size.keyCount, bytes: size.byteCount,
            scannedKeys: isScanned ? size.keyCount : min(visitedCount, size.keyCount),
            requests: Self.whole(requestCount), sampledRequests: sampledCount,
            groups: Array(groups.prefix(Self.shownGroupLimit)),
            incomplete: incompletePeers.sorted().map(\.description))
        let prefixes = rows.map { path, tally in
            let bytes = Self.whole(tally.byteCount * scale + tally.outlierByteCount)
            let partners = groups.filter { $0.atomic && $0.prefixes.contains(path.label) }
            let advice = PrefixAdvice(
                path.last, tally,
                partners: Set(partners.flatMap(\.prefixes)).subtracting([path.label]).sorted(),
                memoryShare: Double(bytes) / Double(max(1, size.byteCount)),
                requestShare: tally.requestCount / max(1, requestCount))
            return PrefixReport.Prefix(
                prefix: path.label, keys: Self.whole(tally.keyCount * scale + tally.outlierCount),
                bytes: bytes, requests: Self.whole(tally.requestCount),
                blocking: tally.blockingCommands.sorted(), advice: advice.verdict.rawValue,
                reason: advice.reason)
        }
        report.prefixes = prefixes.sorted {
            ($1.bytes, $1.requests, $0.prefix) < ($0.bytes, $0.requests, $1.prefix)
        }
        report.notes = notes(
            on: report, omitsGroups: hasDroppedGroups || groups.count > Self.shownGroupLimit)
        return report
    }

    private mutating func add(_ stratum: KeySamples.Stratum) {
        let usage = stratum.usage
        let via =
            switch usage {
            case .command, .splittable, .blocking, .blocked: stratum.command.uppercased()
            case .transaction: "transactions"
            case .script: "scripts"
            case .undeclared: "scripts (undeclared keys)"
            }
        let weight = Double(stratum.count) / Double(max(1, stratum.requests.count))
        let isRequest = usage != .transaction && usage != .blocked
        for names in stratum.requests where !names.isEmpty {
            let paths = names.map(KeyPrefix.path)
            let isGroup = names.count > 1 || usage == .undeclared
            var tally = PrefixTally()
            if isRequest {
                tally.requestCount = weight / Double(names.count)
                requestCount += weight
                sampledCount += 1
            }
            if usage == .blocking || usage == .blocked { tally.blockingCommands = [via] }
            if isGroup, usage != .splittable { tally.atomicUses = [via] }
            for (name, path) in zip(names, paths) {
                tally.names = [name.hashValue]
                tally.requestedNames = tally.names
                tree.add(tally, at: path)
            }
            guard isGroup else { continue }
            groups[
                Group(paths: Set(paths), via: via, isAtomic: usage != .splittable), default: 0] +=
                weight
            if groups.count > Self.groupLimit { pruneGroups() }
        }
    }

    private mutating func add(_ part: KeySamples.Scan, from peer: NodeID) {
        if let (node, last) = scan {
            guard node == peer, !last.isLast, part.offset >= last.offset + last.visitedCount else {
                return
            }
        }
        scan = (peer, part)
        scan?.part.keys = []
        visitedCount = min(visitedCount + part.visitedCount, largestQuantity)
        for key in part.keys {
            var tally = PrefixTally(hasCollections: key.isCollection, names: [key.name.hashValue])
            if key.byteCount > part.byteCount / 200 {
                (tally.outlierCount, tally.outlierByteCount) = (1, Double(key.byteCount))
            } else {
                tally.keyCount = Double(key.weight)
                tally.byteCount = Double(key.weight) * Double(key.byteCount)
            }
            tree.add(tally, at: KeyPrefix.path(of: key.name))
        }
    }

    /// Merges the groups that differ only in prefixes that aren't shown, and then drops the rarest.
    private mutating func pruneGroups() {
        let merged = groups(among: Set(tree.rows.keys)).sorted { $0.value > $1.value }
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
        if scan == nil {
            notes.append("Keys and memory are unknown: no leader of database 0 has reported them.")
        } else if report.scannedKeys < report.keys {
            notes.append(
                "The scan did not finish, so it may have missed large keys. Observe for longer.")
        }
        notes.append("Keys and memory exclude what martlet spread has placed on other shards.")
        if omitsGroups { notes.append("Only the most frequent combinations are listed.") }
        notes.append(
            "Figures by prefix are estimates, from samples of \(counted(report.scannedKeys, "scanned key")) and "
                + "\(counted(report.requests, "request")), so a small prefix may show 0. A key counts under its "
                + "longest listed prefix. Rare requests can be missed, so check the advice against the application."
        )
        let spread = report.prefixes.filter { $0.advice == PrefixAdvice.Verdict.spread.rawValue }
        if !spread.isEmpty {
            notes.append(
                "To relieve database 0, give \(spread.map(\.prefix).joined(separator: ", ")) a rule with martlet spread --add "
                    + "(without the *) unless they have one, "
                    + "or point their clients at the cluster port or another database. Existing keys do not move: "
                    + "see \"Scaling\" in the manual.")
        }
        if report.prefixes.contains(where: { $0.advice == PrefixAdvice.Verdict.keep.rawValue }) {
            notes.append(
                "Prefixes marked \"keep\" belong on one shard. They can move to another database together with those that "
                    + "they are used with.")
        }
        return notes
    }

    private static func whole(_ estimate: Double) -> Int {
        Int(min(estimate, Double(largestQuantity)).rounded())
    }
}
