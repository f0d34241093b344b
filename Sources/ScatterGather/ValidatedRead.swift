import Commands
import Primitives
import RESP
import Sessions
import ShardState
import Topology

/// The rounds of a read-only transaction across shards, which the client's node runs without a log entry (docs/internals/spread.md).
///
/// Invariant: the replies are used only if every key was unchanged from its owner's `peek` until a `validate` that was sent after all
/// peeks were answered. They are then the state at the moment between the two rounds. After a conflict, the home shard freezes the keys.
package struct ValidatedRead {
    private enum Phase {
        case reading
        case validating(reply: [UInt8])
        case freezing
    }

    private let request: [UInt8]
    private let plan: TransactionPlan
    private let version: RESPVersion
    private let rulesVersion: UInt64
    private var phase = Phase.reading

    /// `nil` if the transaction needs the home shard, or is too large to be planned in one turn.
    package init?(
        _ request: borrowing Request, version: RESPVersion, _ services: borrowing LoopServices
    ) {
        var plan = TransactionPlan(
            of: request, isWrite: false, version: version, by: services.cluster.spreadRules,
            services.cluster.metadata.slotTable)
        guard plan.advance(through: request, services.executor), !plan.parts.isEmpty,
            !plan.keepsWords
        else { return nil }
        (self.request, self.plan) = ([UInt8](copying: request.bytes), plan)
        (self.version, rulesVersion) = (version, services.cluster.spreadRules.version)
    }

    package var firstRound: ScatterPlan {
        round { index in
            var peek = KeyLoanRequest(.peek, names: plan.parts[index].keys)
            peek.rulesVersion = rulesVersion
            var payload: [UInt8] = []
            plan.encode(part: index, as: 0, into: &payload)
            return peek.words(payload: payload)
        }
    }

    mutating func step(after replies: SubrequestReplies, _ services: inout LoopServices)
        -> RoundStep
    {
        // The home shard counts a transaction that comes to it.
        if case .freezing = phase { return .answer(.same, replies) }
        let step = nextStep(after: replies, services)
        if case .answer = step, plan.parts.count > 1, case let rules = services.cluster.spreadRules
        {
            services.executor.spreadMeter.noteRequest(shipping: plan, by: rules)
        }
        return step
    }

    private mutating func nextStep(
        after replies: SubrequestReplies, _ services: borrowing LoopServices
    ) -> RoundStep {
        let errors = replies.errors
        if let lasting = errors.first(where: { !$0.hasPrefix("TRYAGAIN") }) {
            return .fail(lasting)
        }
        guard errors.isEmpty else { return freeze() }
        if case .validating(let reply) = phase { return Self.answer(reply) }
        let votes = replies.strings.compactMap { try? PartVotes(decoding: $0) }
        guard votes.count == plan.parts.count, !votes.contains(where: \.isTooLarge),
            replies.output.count <= services.settings.replyByteCount
        else { return freeze() }
        let results = votes.compactMap { $0.replies.first ?? nil }
        guard results.count == votes.count else {
            var writer = ReplyWriter(version: version)
            writer.nullArray()
            return Self.answer(writer.bytes)
        }
        var frame = RequestFrame()
        guard services.executor.parseKept(request.span, into: &frame) != nil else {
            preconditionFailure("a request that was kept can't be read")
        }
        guard
            let reply = plan.reply(to: Request(bytes: request.span, frame: frame), replies: results)
        else { return freeze() }
        guard votes.count > 1 else { return Self.answer(reply) }
        phase = .validating(reply: reply)
        return .ask(round { votes[$0].validation(of: plan.parts[$0].keys).words() })
    }

    private func round(_ words: (_ part: Int) -> [[UInt8]]) -> ScatterPlan {
        var round = ScatterPlan([], .concatenation)
        for (index, part) in plan.parts.enumerated() {
            round.add(
                words(index),
                at: KeyLocation(slot: part.slots.lowerBound, database: SpreadRules.database))
        }
        return round.reusingCarrier()
    }

    private mutating func freeze() -> RoundStep {
        phase = .freezing
        var round = ScatterPlan([], .concatenation)
        round.add(
            encoded: request,
            at: KeyLocation(slot: SpreadRules.homeSlot, database: SpreadRules.database))
        return .ask(round)
    }

    private static func answer(_ reply: [UInt8]) -> RoundStep {
        .answer(.same, SubrequestReplies(reply))
    }
}
