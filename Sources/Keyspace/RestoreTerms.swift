/// The arguments of `BACKUP.WRITE … MODE`: what to do with an existing key, and how to recognize a repetition.
package struct RestoreTerms: Sendable {
    package enum Mode: String, CaseIterable, Sendable {
        /// An existing key stays as it is.
        case keep = "KEEP"
        /// The same for a key under another name. A stream loses its capture rule, which would duplicate the original's events.
        case copy = "COPY"
        /// The old entries go in front of those of an existing list or stream, and a hash gets the fields that it lacks.
        /// A list's consumers pop from this end.
        case mergeLeft = "LEFT"
        case mergeRight = "RIGHT"

        package var merges: Bool { self == .mergeLeft || self == .mergeRight }
    }

    package var mode: Mode
    /// Identifies this version of the key for its ``RestoreReceipt``; 0 leaves none.
    package var receipt: Int64

    package init(mode: Mode, receipt: Int64) {
        self.mode = mode
        self.receipt = receipt
    }
}
