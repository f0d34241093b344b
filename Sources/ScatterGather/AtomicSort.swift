import Commands
import Primitives
import RESP
import Sessions
import ShardState
import Topology

/// The rounds of a read-only `SORT` whose patterns may name keys of several shards (docs/internals/spread.md). The client's node runs them.
///
/// The key's shard gets the first try. If it refuses, a ``ScatteredSort`` reads the keys. If one of them changes meanwhile, that is repeated
/// while the leaders hold back writes, as Redis does for any `SORT`.
///
/// Invariant: the client is answered only after the fences of its attempt have been lifted.
package struct AtomicSort {
    private enum Phase {
        case trying
        case fencing
        case reading(ScatteredSort)
        /// The answer; `nil` if another attempt follows.
        case lifting(RoundStep?)
    }

    private static let attemptLimit = 6
    /// For how long writes wait if this node fails.
    private static let leastFenceMilliseconds = 250

    private let request: [UInt8]
    private let sort: PatternSort
    private let version: RESPVersion
    private var phase = Phase.trying
    private var attemptCount = 0
    private var startedAt = Instant.zero
    private var fenceMilliseconds = Self.leastFenceMilliseconds
    /// Set while there may be fences.
    private var holder: UInt64?

    package init(_ request: borrowing Request, _ sort: PatternSort, version: RESPVersion) {
        (self.request, self.sort, self.version) = ([UInt8](copying: request.bytes), sort, version)
    }

    var hasFences: Bool { holder != nil }

    package func firstRound(by rules: SpreadRules) -> ScatterPlan {
        var round = ScatterPlan([], .same)
        round.add(encoded: request, at: ScatteredSort.location(of: sort.key, by: rules))
        return round.reusingCarrier()
    }

    mutating func step(
        after replies: SubrequestReplies, now: Instant, _ services: inout LoopServices
    ) -> RoundStep {
        // With another reference left in `phase`, each round would copy all that the attempt has gathered.
        switch exchange(&phase, with: .trying) {
        case .trying where !replies.errors.contains(where: Self.isRefusal):
            return .answer(.same, replies)
        case .trying, .fencing: return read(now: now, services)
        case .reading(var attempt):
            let step = attempt.step(after: replies, &services)
            if case .ask? = step {
                phase = .reading(attempt)
            } else if hasFences {
                phase = .lifting(step)
                return .ask(fences(milliseconds: 0, services.cluster))
            }
            return step ?? startAgain(now: now, &services)
        case .lifting(let answer):
            holder = nil
            return answer ?? startAgain(now: now, &services)
        }
    }

    private mutating func read(now: Instant, _ services: borrowing LoopServices) -> RoundStep {
        var attempt = ScatteredSort(sort, version: version)
        let round = attempt.firstRound(services.cluster)
        (phase, startedAt) = (.reading(attempt), now)
        attemptCount += 1
        return .ask(round)
    }

    private mutating func startAgain(now: Instant, _ services: inout LoopServices) -> RoundStep {
        guard attemptCount < Self.attemptLimit else {
            return .fail(
                "TRYAGAIN the keys of a SORT across shards changed during each of \(Self.attemptLimit) attempts. "
                    + "Give them one hash tag, or remove their rule with martlet spread")
        }
        guard services.cluster.metadata.featureVersion >= FeatureVersion.writeFences else {
            return read(now: now, services)
        }
        fenceMilliseconds = max(fenceMilliseconds, 3 * now.milliseconds(since: startedAt))
        (phase, holder) = (.fencing, services.generator.next())
        return .ask(fences(milliseconds: fenceMilliseconds, services.cluster))
    }

    private func fences(milliseconds: Int, _ cluster: borrowing ClusterView) -> ScatterPlan {
        let request = KeyLoanRequest(.fence, id: holder ?? 0, number: UInt64(milliseconds))
        let shards = cluster.shardSlots.map {
            KeyLocation(slot: $0, database: SpreadRules.database)
        }
        return ScatterPlan(request.words(), at: shards, .allOK).reusingCarrier()
    }

    private static func isRefusal(_ error: String) -> Bool {
        error.hasPrefix("CROSSSLOT") || error == CommandError.outOfCustody.text
    }
}
