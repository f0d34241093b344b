import Telemetry

/// The observed requests that a spread rule would make impossible, by the keys that they reach.
///
/// Invariant: beyond its limit it shortens names, so it may blame more rules but never fewer. The names are never shown.
struct PrefixRefusals {
    private static let prefixLimit = 2048

    private var covers: [String: PrefixCover] = [:]

    mutating func add(_ request: String, reaching prefix: [UInt8]) {
        covers[request, default: PrefixCover(limit: Self.prefixLimit)].add(
            Array(KeyPrefix.matchedPart(of: prefix)))
    }

    /// The requests that this rule would refuse; for `nil`, those that every rule would.
    func requests(refusedBy rule: String?) -> [String] {
        covers.filter { _, cover in
            guard let rule else { return cover.prefixes == [[]] }
            return cover.prefixes.contains {
                $0.starts(with: rule.utf8) || rule.utf8.starts(with: $0)
            }
        }.keys.sorted()
    }
}
