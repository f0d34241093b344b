import Primitives

/// The requests with which the home shard borrows and moves spread keys (docs/internals/spread.md). Clients can't send them.
package enum KeyLoanStep: String, CaseIterable, Sendable {
    case begin
    /// Does nothing, but is refused if the shard has no memory for database 0. For a move, it names a slot of the source.
    case room
    case lend
    case read
    case take
    case close
    case `return`
    case forget
    case void
    case hold
    /// A page of the keys that have yet to move.
    case scan
    /// Raises the shard's last fencing token, and returns it. Keys that don't exist change shards without a loan.
    case handover

    package var name: String { "LOAN-\(rawValue.uppercased())" }

    package static let rows: [Command] = allCases.map { step in
        Command(
            "\(step.name) header names values", "", since: "", group: .server, complexity: "O(N)",
            flags: [.read, .hold, .scan].contains(step)
                ? .readonly : step == .room ? [.write, .denyOOM] : .write,
            featureVersion: step == .handover
                ? FeatureVersion.windowHandover : FeatureVersion.spreadRules,
            does: .server(.long), body: .script(.keyLoan(step)))
    }
}
