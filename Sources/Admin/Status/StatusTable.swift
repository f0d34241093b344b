import Primitives

/// A status report as a person reads it.
package struct StatusTable {
    private let report: StatusReport
    private let history: HistoryReport?
    private let now: Int64

    /// - Parameters:
    ///   - report: What is shown.
    ///   - history: What was; `nil` when the node doesn't tell.
    ///   - now: Milliseconds since 1970.
    package init(_ report: StatusReport, _ history: HistoryReport? = nil, now: Int64 = 0) {
        self.report = report
        self.history = history
        self.now = now
    }

    package var text: String {
        if report.starting == true {
            return (report.problems ?? []).flatMap(lines).map(\.escapedForTerminal)
                .joined(separator: "\n")
        }
        let durability = report.cluster.periodicDatabases.map {
            "periodic databases (acknowledged before the fsync): "
                + ($0.count == DatabaseID.all.count ? "all" : $0.joined(separator: ", "))
        }
        let heading = [header, durability, report.backupLine(now: now), report.spread?.text]
            .compactMap { $0 }
        let summary: [String] =
            heading + (report.problems ?? []).flatMap(lines) + passed
            + report.missing.map { "NOT READY: \($0)" }
        let tables: [String] = [
            ["", nodes], proxies, catchUp, moves, ["", shards], report.spread?.table ?? [],
            busyKeys, top,
        ]
        .flatMap { $0 }
        let hints = (report.hints ?? []).flatMap { ["HINT: \($0.what)", "    \($0.advice)"] }
        return ((summary + hints).map(\.escapedForTerminal) + tables).joined(separator: "\n")
    }

    private var top: [String] { report.top?.tables ?? [] }

    private static let proxyLimit = 10

    private var proxies: [String] {
        guard let all = report.proxies else { return [] }
        var table = TextTable(["PROXY", "HOST", "CLIENTS", "REQUESTS/S", "FAILURES/S"])
        func add(_ name: String, _ host: String, _ group: ArraySlice<StatusReport.Proxy>) {
            let columns = [group.map(\.clients), group.map(\.requests), group.map(\.failures)]
            table.add([name, host] + columns.map { "\($0.reduce(0, &+))" })
        }
        for proxy in all.prefix(Self.proxyLimit) { add(proxy.id, proxy.host, [proxy]) }
        let rest = all.dropFirst(Self.proxyLimit)
        if !rest.isEmpty { add("\(rest.count) more", "-", rest) }
        return ["", table.text]
    }

    private var catchUp: [String] {
        let rows = report.nodes.compactMap { node in node.progress.map { [name(node.id), $0.text] }
        }
        var table = TextTable(["CATCHING UP", "PROGRESS"])
        for row in rows { table.add(row) }
        return rows.isEmpty ? [] : ["", table.text]
    }

    /// The copies that are on their way.
    private var moves: [String] {
        guard let copies = report.moving?.copies, !copies.isEmpty else { return [] }
        var table = TextTable(["MOVING", "FROM", "TO", "SIZE", "COPIED"])
        for copy in copies {
            table.add([
                "shard \(copy.shard)", copy.from.map(name) ?? "-", name(copy.to),
                sizeText(copy.bytes),
                "\(copy.percent) %",
            ])
        }
        return ["", table.text]
    }

    /// The streams whose consumers have something to do, and the locks that somebody waits for.
    private var busyKeys: [String] {
        var streams = TextTable(["STREAM", "DATABASE", "GROUP", "LAG", "PENDING", "DEAD LETTERS"])
        for stream in report.streams ?? [] {
            streams.add([
                stream.key ?? "?", stream.database.map { "\($0)" } ?? "-", stream.group,
                "\(stream.lag)", "\(stream.pending)", "\(stream.dead)",
            ])
        }
        var locks = TextTable(["LOCK", "DATABASE", "HOLDERS", "WAITING"])
        let awaited = (report.locks ?? []).filter { $0.waiting > 0 }
        for lock in awaited {
            locks.add([
                lock.key, lock.database.map { "\($0)" } ?? "-", "\(lock.holders)",
                "\(lock.waiting)",
            ])
        }
        return (report.streams == nil ? [] : ["", streams.text])
            + (awaited.isEmpty ? [] : ["", locks.text])
    }

    private func lines(_ problem: Problem) -> [String] {
        ["\(problem.severity.rawValue.uppercased()): \(problem.what)"]
            + (problem.advice.map { ["    \($0)"] } ?? [])
    }

    /// The problems of the last ten minutes that are over, the latest of them.
    private var passed: [String] {
        let over = (history?.problems ?? []).compactMap { problem in
            problem.until.map { (problem: problem, until: $0) }
        }.filter { now - $0.until < Self.passedMilliseconds }.sorted { $0.until < $1.until }
        let lines = over.suffix(Self.passedCount).map { problem, until in
            "RESOLVED: \"\(problem.what)\" lasted \((until - problem.from + 999) / 1000) s, ended "
                + "\((now - until) / 1000) s ago"
        }
        let rest = over.count - lines.count
        return rest > 0
            ? ["RESOLVED: \(counted(rest, "more problem")) in the last ten minutes"] + lines : lines
    }

    private static let passedCount = 5

    private static let passedMilliseconds: Int64 = 600_000

    private var header: String {
        let cluster = report.cluster
        let id = cluster.id.map { " (\($0))" } ?? ", not bootstrapped"
        let mayRise =
            !report.shards.isEmpty
            && report.nodes.allSatisfy { $0.level ?? 0 > cluster.level ?? .max }
        let featureVersionNote: String =
            cluster.held == true
            ? " (held: hold-level is on)" : mayRise ? " (advances unless hold-level is on)" : ""
        let layout: String? = cluster.database0 == "whole" ? "unsharded" : cluster.database0
        return "cluster \(cluster.name)\(id): \(counted(report.nodes.count, "node")), "
            + "\(counted(report.shards.count, "shard")) × \(counted(cluster.replicas, "replica")), epoch \(cluster.epoch)"
            + (cluster.level.map { ", feature version \($0)" } ?? "")
            + featureVersionNote
            + (cluster.balance == false ? ", rebalancing is off" : "")
            + (layout.map { ", database 0 is \($0)" } ?? "")
            + "; answered by \(name(report.node))"
    }

    private var nodes: String {
        let optional = optionalColumns
        var table = TextTable(
            [
                "NODE", "STATE", "DISK", "METADATA", "CLUSTER", "PEER", "ADMIN", "LEADS",
                "REPLICAS",
                "FEATURES",
            ] + optional.map(\.title))
        for node in report.nodes {
            let leads = report.shards.count { $0.leader == node.id }
            let replicas = report.shards.count { shard in
                shard.replicas.contains { $0.node == node.id }
            }
            table.add(
                [
                    name(node.id), node.state, node.disk, node.role, node.cluster, node.peer,
                    node.admin,
                    "\(leads)", "\(replicas)", node.level.map { "\($0)" } ?? "-",
                ] + optional.map { $0.cell(node) ?? "-" })
        }
        return table.text
    }

    private typealias Column = (title: String, cell: (StatusReport.Node) -> String?)

    /// Those that would say the same of all nodes are left out.
    private var optionalColumns: [Column] {
        var columns: [Column] = []
        if report.nodes.contains(where: { $0.zone != nil || $0.weight != nil }) {
            columns += [("ZONE", \.zone), ("WEIGHT", { "\($0.weight ?? 1)" })]
        }
        if report.nodes.contains(where: { $0.certificateUntil != nil }) {
            columns += [("TLS", \.tls), ("CERTIFICATE", certificate(of:))]
        }
        let secrets = report.nodes.compactMap(\.secrets)
        if secrets.contains(where: { $0.count > 1 || $0 != secrets[0] }) {
            columns.append(("SECRETS", { $0.secrets?.joined(separator: ",") }))
        }
        if report.nodes.contains(where: { $0.name != nil }) {
            columns.append(("ID", { $0.id }))
        }
        return columns
    }

    private func certificate(of node: StatusReport.Node) -> String? {
        node.certificateUntil.map {
            $0 < now / 1000 ? "expired" : "\(($0 - now / 1000) / 86400) days"
        }
    }

    private var shards: String {
        var table = TextTable([
            "SHARD", "SLOTS", "KEYS", "TERM", "LEADER", "COMMIT", "FOLLOWERS (LAG)",
            "FEATURES", "DATABASES",
        ])
        for shard in (report.directory.map { [$0] } ?? []) + report.shards {
            table.add([
                shard.id == 0 ? "metadata" : "\(shard.id)", slots(shard.slots), "\(shard.keys)",
                "\(shard.term)", shard.leader.map(name) ?? "none", "\(shard.commit)",
                followers(of: shard), shard.level.map { "\($0)" } ?? "-", databases(of: shard),
            ])
        }
        return table.text
    }

    private func databases(of shard: StatusReport.Shard) -> String {
        let numbers = report.databases(of: shard).map { "\($0)" }
        return numbers.isEmpty ? "-" : numbers.joined(separator: ",")
    }

    private func slots(_ ranges: [[Int]]) -> String {
        guard !ranges.isEmpty else { return "-" }
        return ranges.map { range in
            guard let first = range.first, let last = range.last, first != last else {
                return range.first.map { "\($0)" } ?? ""
            }
            return "\(first)-\(last)"
        }.joined(separator: ",")
    }

    private func followers(of shard: StatusReport.Shard) -> String {
        let others = shard.replicas.filter { $0.node != shard.leader }
        guard !others.isEmpty else { return "-" }
        return others.map { replica in
            let role = replica.role == "voter" ? "" : " \(replica.role)"
            let lag = replica.lag.map { "\($0)" } ?? "?"
            let silence = replica.silent.map { $0 >= 1000 ? ", silent \($0 / 1000) s" : "" } ?? ""
            // A removed node's name leaves the metadata before its last replica does.
            let isMember = report.nodes.contains { $0.id == replica.node }
            let node = isMember ? name(replica.node) : "non-member \(digits(replica.node))"
            return "\(node)\(role) (\(lag)\(silence))"
        }.joined(separator: " ")
    }

    /// A node's name. An id prefix replaces a missing name, and precedes an ambiguous one.
    private func name(_ id: String) -> String {
        guard let name = report.nodes.first(where: { $0.id == id })?.name else { return digits(id) }
        return report.nodes.count(where: { $0.name == name }) == 1 ? name : "\(digits(id))/\(name)"
    }

    /// As many digits as it takes to tell the nodes apart, six at least.
    private func digits(_ id: String) -> String {
        var count = 6
        while count < id.count,
            report.nodes.contains(where: { $0.id != id && $0.id.hasPrefix(id.prefix(count)) })
        {
            count += 1
        }
        return String(id.prefix(count))
    }
}
