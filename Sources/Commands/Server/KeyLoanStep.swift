import Primitives

/// The requests with which the home shard borrows and moves spread keys, and ships commands to them (docs/internals/spread.md). Clients can't send them.
package enum KeyLoanStep: String, CaseIterable, Sendable {
    case begin
    /// Does nothing, but is refused if the shard has no memory for database 0, or too few replicas. For a move, it names a slot of the source.
    /// Otherwise its payload lists keys, on which a full shard's refusal has a `ReserveReport`.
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
    /// Freezes keys without returning their values, tries the commands on them, and keeps the writes.
    case prepare
    /// Records on the home shard that all parts of a loan are prepared.
    case open
    /// Executes the prepared writes of committed transactions, and releases the keys.
    case commit
    /// Runs reads without freezing their keys. The client's node sends it, and `validate` too.
    case peek
    case validate
    /// Returns a part of a frozen value that `read` has left out for its size. Without a key, it says that slices are passing.
    case slice
    /// Keeps such a part for the `take` or `return` that follows the last one.
    case stage
    /// Makes the leader hold back clients' writes for a given time, and is answered once the earlier ones are applied. It is never executed.
    case fence

    package var name: String { "LOAN-\(rawValue.uppercased())" }

    /// Whether an owner runs or checks a transaction's commands in it.
    package var isOfPart: Bool { [.prepare, .commit, .peek, .validate].contains(self) }

    /// Whether only the home shard's leader may send it.
    package var isOfLeader: Bool { ![.hold, .peek, .validate, .fence].contains(self) }

    private var featureVersion: UInt16 {
        if self == .fence { return FeatureVersion.writeFences }
        if isOfPart || self == .open { return FeatureVersion.shippedCommands }
        if self == .slice || self == .stage { return FeatureVersion.slicedLoans }
        return self == .handover ? FeatureVersion.windowHandover : FeatureVersion.spreadRules
    }

    package static let rows: [Command] = allCases.map { step in
        Command(
            "\(step.name) header names values", "", since: "", group: .server, complexity: "O(N)",
            flags: [.read, .slice, .hold, .scan, .peek, .validate, .fence].contains(step)
                ? .readonly : step == .room ? [.write, .denyOOM] : .write,
            featureVersion: step.featureVersion,
            does: .server(.long), body: .script(.keyLoan(step)))
    }
}
