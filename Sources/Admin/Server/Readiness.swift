import FoundationEssentials

/// What `GET /readyz` answers.
package struct Readiness: Codable, Equatable, Sendable {
    /// The process that answers.
    package var pid = ProcessInfo.processInfo.processIdentifier
    package var ready: Bool
    /// Why it isn't.
    package var missing: [String]
    /// What is wrong with the cluster though this node is ready, such as a node that is slow.
    package var warnings: [String]

    package init(_ report: StatusReport) {
        self.init(missing: report.missing, warnings: report.warnings)
    }

    package init(missing: [String], warnings: [String]) {
        self.missing = missing
        ready = missing.isEmpty
        self.warnings = warnings
    }
}

/// What `GET /livez` answers: that the process does.
struct Liveness: Codable, Equatable, Sendable {
    var pid = ProcessInfo.processInfo.processIdentifier
    var live = true
}
