import ControlPlane

/// Decides from successive status reports whether a node may be stopped: the cluster is healthy, and every replica exists and
/// has caught up.
///
/// One report is not enough: its figures can be a second old, and under load every follower lags a little. So each replica
/// must answer its leader after the check began, and store all that was committed then. This works with every release.
package struct ClusterCheck {
    package enum Verdict: Equatable {
        case passed
        case undecided
        case failed([String])
    }

    /// Nodes report once a second.
    private static let reportAgeMilliseconds = 1100
    private static let limitMilliseconds = 5000

    private let commits: [UInt32: UInt64]

    package init(first: StatusReport) {
        commits = Dictionary(first.groups.map { ($0.id, $0.commit) }, uniquingKeysWith: max)
    }

    /// Judges a report that was taken `milliseconds` after the first.
    package func verdict(on report: StatusReport, after milliseconds: Int) -> Verdict {
        let obstacles = Self.obstacles(in: report)
        guard obstacles.isEmpty else { return .failed(obstacles) }
        guard milliseconds >= 2 * Self.reportAgeMilliseconds else { return .undecided }
        let lagging = report.nodes.compactMap { node -> String? in
            let groups = report.groups.filter { group in
                group.replicas.contains {
                    $0.node == node.id && !isCurrent($0, in: group, after: milliseconds)
                }
            }
            return groups.isEmpty
                ? nil : "\(node.shownName) is lagging on \(StatusReport.list(groups.map(\.id)))"
        }
        if lagging.isEmpty { return .passed }
        return milliseconds < Self.limitMilliseconds ? .undecided : .failed(lagging)
    }

    /// The risk of stopping a node that remains after the check has passed, because waiting would not end it.
    package static func caveat(in report: StatusReport) -> String? { FaultTolerance(report).limit }

    private func isCurrent(
        _ replica: StatusReport.Replica, in group: StatusReport.Shard, after milliseconds: Int
    ) -> Bool {
        guard let match = replica.match, match >= commits[group.id] ?? group.commit else {
            return false
        }
        return replica.silent ?? 0 <= milliseconds - Self.reportAgeMilliseconds
    }

    /// The first non-empty class of reasons, because the later ones mostly repeat it.
    private static func obstacles(in report: StatusReport) -> [String] {
        // Clusters of one or two nodes always have the first warning, so ``FaultTolerance`` decides instead. The second
        // outlasts its cause by up to `journal.retention`, and the others depend on clients or clocks, not on replicas. None may block an upgrade.
        let tolerated: [String?] = [
            ProblemCode.noFaultTolerance.rawValue, ProblemCode.recoveryWindowShrunk.rawValue,
            ProblemCode.tooManyClients.rawValue, ProblemCode.spreadRefusals.rawValue,
            ProblemCode.spreadStalled.rawValue, ProblemCode.clockSkew.rawValue,
            // These last until a rolling change is complete.
            ProblemCode.outdatedProxy.rawValue, ProblemCode.mixedDurability.rawValue,
        ]
        let problems = (report.problems ?? []).filter {
            $0.severity != .note && !tolerated.contains($0.code)
        }.map(\.what)
        let emptyNodes = (report.problems ?? []).filter {
            $0.severity == .note && $0.code == ProblemCode.nodeDown.rawValue
        }.map { [$0.what, $0.advice].compactMap(\.self).joined(separator: ". ") }
        let nodes = report.nodes.compactMap { node -> String? in
            guard node.isAlive else { return "\(node.shownName) is unreachable" }
            return node.progress.map { "\(node.shownName) is \($0.text)" }
        }
        let moves = (report.moving?.copies ?? []).map {
            "shard \($0.shard) is being copied to \(report.shownName($0.to))"
        }
        let metadataCodes: [String?] = [
            ProblemCode.staleDataDirectory.rawValue, ProblemCode.copiedDataDirectory.rawValue,
            ProblemCode.unconfirmedDataDirectory.rawValue,
        ]
        let causes = (report.problems ?? []).filter { metadataCodes.contains($0.code) }.map(\.what)
        let voters = FaultTolerance(report).obstacles
        return [causes, report.missing, problems, emptyNodes, nodes, moves, voters].first {
            !$0.isEmpty
        } ?? []
    }
}

extension StatusReport {
    var groups: [Shard] { (directory.map { [$0] } ?? []) + shards }
}
