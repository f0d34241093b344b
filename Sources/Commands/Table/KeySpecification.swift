/// Which arguments are keys, and what is done with them (Redis: "Command key specifications").
package struct KeySpecification: Sendable {
    package let positions: KeyPositions
    /// As `COMMAND INFO` shows them: access (`RO`, `RW`, `OW`, `RM`) and what for. Several when each
    /// key has its own.
    package let flags: [[String]]
    package let notes: String?

    /// - Parameters:
    ///   - positions: Where the keys are.
    ///   - flags: Those of all keys, as in `RW access update`; or of each, with commas between them.
    ///   - notes: What `COMMAND INFO` adds.
    init(_ positions: KeyPositions, flags: String, notes: String?) {
        self.positions = positions
        self.flags = flags.split(separator: ",").map { $0.split(separator: " ").map(String.init) }
        self.notes = notes
    }
}
