/// The exit status of the process, after BSD's sysexits. Documented in docs/reference/configuration.md.
package enum ProcessStatus: Int32, CaseIterable, Error {
    case success = 0
    case usage = 64
    case badData = 65
    case unavailable = 69
    case internalError = 70
    case directory = 73
    case disk = 74
    case clonedIdentity = 76
    case settings = 78

    /// When it is used.
    package var meaning: String {
        switch self {
        case .success: "success, or a requested shutdown"
        case .usage: "invalid command line"
        case .badData:
            "the data directory is corrupt, has a newer format, or belongs to another cluster"
        case .unavailable:
            "a port is in use, a node is unreachable, or the cluster isn't ready in time"
        case .internalError: "internal error, or a system resource is exhausted"
        case .directory:
            "the data directory can't be created or written, or is locked by another process"
        case .disk: "a disk write failed"
        case .clonedIdentity: "another live node has the same identity"
        case .settings: "invalid configuration"
        }
    }

    /// Lines for `--help`.
    package static var help: String {
        "EXIT STATUS\n"
            + allCases.map { "  \($0.rawValue)  \($0.meaning)" }.joined(separator: "\n")
    }
}

/// Why a command ends early, and with what status; the text goes to standard error.
package struct CommandFailure: Error {
    package var status: ProcessStatus
    package var text: String

    package init(_ status: ProcessStatus, _ text: String) {
        self.status = status
        self.text = text
    }
}

/// An error that ends the program with a message on standard error and a specific exit status.
package protocol ExitFailure: Error {
    var status: ProcessStatus { get }
    var description: String { get }
}

extension CommandFailure: ExitFailure {
    package var description: String { text }
}
