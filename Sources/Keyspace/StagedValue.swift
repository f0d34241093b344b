import Primitives

/// The slices of a large value that have arrived so far.
///
/// The slices are the state. Each is also decoded when it arrives, so that completing the value takes little time. That copy is
/// derived: a replica that has loaded a snapshot or split decodes them again.
///
/// Invariant: each slice begins where its predecessor ends, and all have one version.
package struct StagedValue {
    private final class Assembly {
        var decoder: SnapshotDecoder
        var sliceCount = 0

        init(for keyspace: borrowing Keyspace) {
            decoder = SnapshotDecoder(
                hashSecret: keyspace.hashSecret, isWhole: true,
                compactLimits: keyspace.compactLimits)
            decoder.keyspace.era = keyspace.era
        }
    }

    package private(set) var slices: [ValueSlice] = []
    private var assembly: Assembly?

    package init() {}

    package func isComplete(version: UInt32) -> Bool {
        slices.last.map { $0.next == nil && $0.version == version } ?? false
    }

    package func isContinued(by slice: ValueSlice) -> Bool {
        guard let last = slices.last else { return slice.start == .start }
        return last.next == slice.start && last.version == slice.version
    }

    /// Adds a slice without decoding it.
    package mutating func append(_ slice: ValueSlice) {
        precondition(isContinued(by: slice), "a slice is out of order")
        slices.append(slice)
    }

    /// The work of ``decode(for:)``.
    package func undecodedWork(for keyspace: borrowing Keyspace) -> Int {
        slices.dropFirst(assembly(for: keyspace)?.sliceCount ?? 0).reduce(0) { $0 + $1.work }
    }

    /// Decodes the slices that are new to this replica.
    package mutating func decode(for keyspace: borrowing Keyspace) throws(DecodingFailure) {
        let assembly = assembly(for: keyspace) ?? Assembly(for: keyspace)
        self.assembly = nil
        for slice in slices[assembly.sliceCount...] {
            try assembly.decoder.decode(slice.bytes, in: slice.records)
        }
        (assembly.sliceCount, self.assembly) = (slices.count, assembly)
    }

    /// Leaves the decoded elements to `keyspace`, which frees them incrementally.
    package mutating func abandon(to keyspace: inout Keyspace) {
        assembly.take()?.decoder.abandon(to: &keyspace)
    }

    /// Returns the complete value as an entry that is in no table.
    mutating func takeEntry(named key: Span<UInt8>, for keyspace: borrowing Keyspace)
        throws(DecodingFailure) -> Entry
    {
        try decode(for: keyspace)
        guard let assembly = assembly.take(), assembly.decoder.currentLarge == nil,
            let entry = assembly.decoder.keyspace.take(key)
        else { throw DecodingFailure(what: "end of a value", offset: 0) }
        keyspace.adoptEra(of: entry)
        return entry
    }

    /// Tables are laid out by the secret, which a split's child doesn't share.
    private func assembly(for keyspace: borrowing Keyspace) -> Assembly? {
        guard let assembly, assembly.decoder.keyspace.hashSecret == keyspace.hashSecret else {
            return nil
        }
        return assembly
    }
}
