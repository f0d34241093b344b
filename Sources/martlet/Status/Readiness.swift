import FoundationEssentials

/// What `GET /readyz` answers.
struct Readiness: Codable, Equatable, Sendable {
    /// The process that answers.
    var pid = ProcessInfo.processInfo.processIdentifier
    var ready: Bool
    /// Why it isn't.
    var missing: [String]
    /// What is wrong with the cluster though this node is ready, such as a node that is slow.
    var warnings: [String]

    init(_ report: StatusReport) {
        self.init(missing: report.missing, warnings: report.warnings)
    }

    init(missing: [String], warnings: [String]) {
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
