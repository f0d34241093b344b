import ControlPlane
import Primitives
import Telemetry

extension StatusReport {
    /// The shortest of the shards' windows, each of which is the longest among its replicas.
    var commonRecovery: Recovery? {
        guard let retention = nodes.compactMap(\.recovery?.retention).max() else { return nil }
        return shards.map { shard -> Recovery in
            nodes.filter { shard.hasVoter($0.id) }.compactMap(\.recovery)
                .max { $0.window < $1.window }
                ?? Recovery(window: 0, retention: retention, shrunk: false)
        }.min { $0.window < $1.window }
    }

    var recoveryProblems: [Problem] {
        nodes.compactMap { node in
            guard let recovery = node.recovery, recovery.shrunk else { return nil }
            return Problem(
                .recoveryWindowShrunk, severity: .warning,
                what: "The recovery window of \(node.shownName) has shrunk: \(recovery.text)",
                advice:
                    "Free disk space on that node, and take a backup. This warning ends when the window has grown "
                    + "back to journal.retention.")
        }
    }

    /// The status line about the last backup and the recovery window; `nil` if there is neither.
    func backupLine(now: Int64) -> String? {
        guard cluster.lastBackup != nil || cluster.recovery != nil else { return nil }
        let backup = cluster.lastBackup.map {
            "\(periodText(seconds: Int(now / 1000 - $0 / 1000))) ago (\(timestampText($0)))"
        }
        return "last backup: \(backup ?? "none recorded"); "
            + "recovery window: \(cluster.recovery?.text ?? "none")"
    }
}

extension StatusReport.Recovery {
    init(_ window: RecoveryWindow) {
        self.init(
            window: window.seconds, retention: window.retentionSeconds, shrunk: window.hasShrunk)
    }

    fileprivate var text: String {
        periodText(seconds: window)
            + (window < retention ? " of \(periodText(seconds: retention))" : "")
    }
}

private func periodText(seconds: Int) -> String {
    switch seconds {
    case ..<120: "\(max(seconds, 0)) s"
    case ..<7200: "\(seconds / 60) min"
    case ..<259_200: "\(seconds / 3600) h"
    default: "\(seconds / 86_400) days"
    }
}
