import Commands
import Primitives
import RESP
import Sessions
import ShardState
import Topology

/// The rounds of `DBSIZE`, `KEYS`, `SCAN`, `RANDOMKEY` or a flush while database 0 has rules (docs/internals/spread.md).
///
/// Invariant: the command succeeds only if no key changed shards while its parts ran. The hold makes that likely, and its two
/// tokens prove it.
package struct SpreadSweep {
    private enum Phase {
        case holding
        /// Only for `SCAN`: asks for the shards' sizes.
        case measuring
        case running
        /// Only for a flush: asks for the sharded streams that remain (``PartitionFlush``).
        case listing
        case releasing(ReplyMerger, SubrequestReplies)
    }

    private static let attemptLimit = 5

    private let command: SessionCommand
    private let words: [[UInt8]]
    private let scanCount: Int
    private let holder: UInt64
    /// For how long loans wait if this node fails, or a shard doesn't answer.
    private var holdMilliseconds: Int
    private var phase = Phase.holding
    private var attemptCount = 1
    private var token: [UInt8] = []
    private var heldAt = Instant.zero
    private var shards: [KeyLocation] = []
    private var hasFlushed = false

    package init(_ command: SessionCommand, _ request: borrowing Request, holder: UInt64)
        throws(CommandError)
    {
        let isFlush = command == .flushdb || command == .flushall
        if isFlush { try DatabaseCommands.checkFlushMode(request) }
        scanCount = command == .scan ? try ScanRequest(parsing: request).count : 0
        words = (0..<request.count).map { request.copy($0) }
        (self.command, self.holder) = (command, holder)
        holdMilliseconds =
            isFlush || command == .keys ? KeyLoanRequest.flushHoldMilliseconds : 250
    }

    /// The first round of an attempt.
    package var hold: ScatterPlan { hold(milliseconds: holdMilliseconds) }

    /// Takes the replies to the last round, whose merger is `merger`.
    mutating func step(
        after replies: SubrequestReplies, _ merger: ReplyMerger, now: Instant,
        using services: inout LoopServices
    ) -> RoundStep {
        let error = replies.error(isWrite: false)
        switch phase {
        case .holding:
            if let error { return Self.isTransient(error) ? startAgain() : fail(error) }
            (token, heldAt) = (replies.output, now)
            shards = services.cluster.shardSlots.map {
                KeyLocation(slot: $0, database: SpreadRules.database)
            }
            phase = command == .scan ? .measuring : .running
            return .ask(parts(using: &services).reusingCarrier())
        case .measuring where error == nil:
            phase = .running
            var plan = ScatterPlan(
                [], .spreadPage(hashSecret: services.cluster.metadata.hashSecret))
            let counts = SpreadScan.counts(for: scanCount, sizes: replies.numbers)
            for (shard, count) in zip(shards, counts) {
                // The last `COUNT` is the one in effect.
                plan.add(words + [Array("COUNT".utf8), Array(String(count).utf8)], at: shard)
            }
            return .ask(plan.reusingCarrier())
        case .running where hasFlushed && error == nil:
            phase = .listing
            let listings = shards.map { PartitionFlush.listing(at: $0.slot) }
            return .ask(
                ScatterPlan(listings, in: SpreadRules.database, .concatenation).reusingCarrier())
        case .measuring, .running, .listing:
            phase = .releasing(merger, replies)
            return .ask(hold(milliseconds: 0))
        case .releasing(let merger, let results):
            let errors = results.errors
            if let lasting = errors.first(where: { !Self.isTransient($0) }) {
                if hasFlushed, case .concatenation = merger { return fail(lasting) }
                return attemptCount == 1 ? .answer(merger, results) : fail(lasting)
            }
            if let error { return fail(error) }
            if errors.isEmpty, replies.output == token,
                shards.count == services.cluster.shardSlots.count
            {
                guard hasFlushed else { return .answer(merger, results) }
                return .finish(PartitionFlush.deleteStreams(in: ReplyMerger.decode(results.output)))
            }
            holdMilliseconds = 2 * max(holdMilliseconds, now.milliseconds(since: heldAt))
            return startAgain()
        }
    }

    private mutating func parts(using services: inout LoopServices) -> ScatterPlan {
        switch command {
        case .flushall, .flushdb:
            // Only database 0 is ever flushed again.
            var plan =
                command == .flushall && !hasFlushed
                ? ScatterPlan.flushAll(except: SpreadRules.database) : ScatterPlan([], .allOK)
            for shard in shards { plan.add([Array("FLUSHDB".utf8)], at: shard) }
            hasFlushed = true
            return plan
        case .keys: return ScatterPlan(words, at: shards, .concatenation)
        case .randomkey: return .randomKey(words, at: shards, seed: services.generator.next())
        default: return ScatterPlan([Array("DBSIZE".utf8)], at: shards, .sum)
        }
    }

    private mutating func startAgain() -> RoundStep {
        guard attemptCount < Self.attemptLimit else {
            return fail(CommandError.outOfCustody.text)
        }
        (phase, attemptCount) = (.holding, attemptCount + 1)
        return .ask(hold)
    }

    private func fail(_ error: String) -> RoundStep {
        .fail(hasFlushed ? CommandError.partlyDone.text : error)
    }

    private func hold(milliseconds: Int) -> ScatterPlan {
        let request = KeyLoanRequest(.hold, id: holder, number: UInt64(milliseconds))
        let home = KeyLocation(slot: SpreadRules.homeSlot, database: SpreadRules.database)
        // Unlike `same`, this merger lets the rounds continue after a disconnect, so that the hold is released.
        return ScatterPlan(request.words(), at: [home], .allOK).reusingCarrier()
    }

    /// Whether a shard refused because it had a loan.
    private static func isTransient(_ error: String) -> Bool {
        error == CommandError.outOfCustody.text || error.hasPrefix("TRYAGAIN the shard has a loan")
    }
}
