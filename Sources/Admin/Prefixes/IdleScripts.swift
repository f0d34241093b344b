import Telemetry

/// The cached scripts and function libraries that a spread rule could refuse, and that did not run during the observation.
///
/// One that ran is judged by its run, which shows its database and its keys.
struct IdleScripts {
    private static let limit = 4096
    /// A reason names at most this many.
    private static let shownCount = 3

    private var calls: [KeySamples.CachedCall] = []
    private var ran: Set<[UInt8]> = []
    /// Whether calls were dropped at the limit.
    private(set) var hasGaps = false

    mutating func add(_ samples: KeySamples) {
        for script in samples.ranScripts where ran.count < Self.limit { ran.insert(script) }
        for call in samples.cachedCalls where !calls.contains(call) {
            if calls.count < Self.limit { calls.append(call) } else { hasGaps = true }
        }
    }

    /// The calls that this rule would refuse; for `nil`, those that every rule would.
    func requests(refusedBy rule: String?) -> [String] {
        names { start in
            guard let start = start.map(KeyPrefix.matchedPart) else { return false }
            guard let rule else { return start.isEmpty }
            return start.starts(with: rule.utf8) || rule.utf8.starts(with: start)
        }
    }

    /// The calls whose pattern is computed, so that any rule may refuse them.
    var unpredictable: [String] { names { $0 == nil } }

    private func names(where isIncluded: ([UInt8]?) -> Bool) -> [String] {
        let names = calls.filter { !ran.contains($0.script) && isIncluded($0.start) }.map { call in
            let source =
                call.library.map { "the function library \($0)" }
                ?? "the cached script \(String(decoding: call.script, as: UTF8.self))"
            return "\(call.command.uppercased()) in \(source)"
        }
        return Array(Set(names).sorted().prefix(Self.shownCount))
    }
}
