package import Primitives

/// What a mixed seed can turn on. Each seed draws a subset (swarm testing, Groce et al. 2012).
///
/// Omitting a feature matters as much as including it: frequent loans, for example, hide what a move alone fails to carry.
package enum Feature: String, CaseIterable, Sendable {
    case faults
    case spreadRules = "spread rules"
    case multiKeyRequests = "multi-key requests"
    /// The clients exceed `maxmemory` or a quota, under a drawn policy that may be `noeviction`.
    case fullMemory = "full memory"
    case capture
    case notifications
    case tracking
    case indexes
    case locks
    case scripts
    case sleepingShards = "sleeping shards"
    case staleReads = "stale reads"
    case splits

    package static func draw(_ generator: inout SeededGenerator) -> [Feature] {
        allCases.filter { generator.chance(percent: $0.percent) }
    }

    private var percent: Int {
        switch self {
        case .faults, .spreadRules: 80
        case .multiKeyRequests, .scripts: 65
        case .fullMemory, .capture, .notifications, .tracking, .indexes, .locks, .sleepingShards,
            .staleReads, .splits:
            50
        }
    }
}

/// What the checkers must have seen in a batch of mixed seeds.
package enum MixedPath: String, CaseIterable, Sendable {
    case read = "linearizable reads"
    case staleRead = "reads with a staleness bound"
    case cachedRead = "uses of tracked values"
    case invalidation = "invalidations"
    case notification = "notifications"
    case capturedEvent = "captured events"
    case capturedEviction = "captured evictions"
    case capturedExpiry = "captured expiries"
    case outOfMemory = "writes refused for memory"
    case search = "searches"
    case token = "fencing tokens"
    case time = "script times"
    case script = "scripts"
}

package typealias MixedMarks = PathMarks<MixedPath>
