/// The sampled requests that a spread rule would make impossible, by the keys that they reach.
///
/// Invariant: beyond its limit it shortens names, so it may blame more rules but never fewer. The names are never shown.
struct PrefixRefusals {
    private struct Entry: Hashable {
        let request: String
        let name: ArraySlice<UInt8>
        /// Whether it reaches all keys that begin with `name`.
        let isPattern: Bool
    }

    private static let entryLimit = 4096

    private var entries: Set<Entry> = []

    mutating func add(_ request: String, reaching name: [UInt8], isPattern: Bool) {
        entries.insert(
            Entry(request: request, name: KeyPrefix.matchedPart(of: name), isPattern: isPattern))
        guard entries.count > Self.entryLimit else { return }
        var length = entries.map(\.name.count).max() ?? 0
        while entries.count > Self.entryLimit / 2, length > 0 {
            length -= 1
            entries = Set(
                entries.map {
                    $0.name.count > length
                        ? Entry(request: $0.request, name: $0.name.prefix(length), isPattern: true)
                        : $0
                })
        }
    }

    /// The requests that this rule would refuse; for `nil`, those that every rule would.
    func requests(refusedBy rule: String?) -> [String] {
        let refused = entries.filter { entry in
            guard let rule else { return entry.isPattern && entry.name.isEmpty }
            return entry.name.starts(with: rule.utf8)
                || entry.isPattern && rule.utf8.starts(with: entry.name)
        }
        return Set(refused.map(\.request)).sorted()
    }
}
