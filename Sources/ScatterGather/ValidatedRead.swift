import Commands
import Primitives
import RESP
import Sessions
import ShardState
import Topology

/// The rounds of a read-only transaction across shards, which the client's node runs without a log entry (docs/internals/spread.md).
///
/// Invariant: the replies are used only if every key was unchanged from its owner's `peek` until a `validate` that was sent after all
/// peeks were answered. They are then the state at the moment between the two phases. After a conflict, the home shard freezes the keys.
package struct ValidatedRead {
    private enum Phase {
        case reading
        case validating(nextPart: Int)
        case freezing
    }

    /// How many parts of a large transaction make a round. That bounds the replies in flight.
    private static let windowPartCount = 16

    private let request: [UInt8]
    private let plan: TransactionPlan
    private let version: RESPVersion
    private var phase = Phase.reading
    /// Of the first parts.
    private var votes: [PartVotes] = []
    private var replyByteCount = 0

    package init(_ request: [UInt8], _ plan: TransactionPlan, version: RESPVersion) {
        precondition(!plan.parts.isEmpty && !plan.keepsWords, "the plan needs the home shard")
        (self.request, self.plan, self.version) = (request, plan, version)
    }

    /// The peeks of the next parts.
    package var nextReads: ScatterPlan {
        round(from: votes.count) { index in
            var peek = KeyLoanRequest(.peek)
            peek.rulesVersion = plan.rulesVersion
            var payload: [UInt8] = []
            plan.encode(part: index, as: 0, into: &payload)
            return peek.words(names: plan.parts[index].keys, payload: payload)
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
            services.executor.spreadMeter.noteRequest(shipping: plan.parts.map(\.keys), by: rules)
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
        if case .validating(let nextPart) = phase { return validate(from: nextPart, services) }
        let received = replies.strings.compactMap { try? PartVotes(decoding: $0) }
        replyByteCount += replies.output.count
        guard received.count == replies.count, !received.contains(where: \.isTooLarge),
            replyByteCount <= services.settings.replyByteCount
        else { return freeze() }
        guard received.allSatisfy({ $0.replies[0] != nil }) else {
            var writer = ReplyWriter(version: version)
            writer.nullArray()
            return Self.answer(writer.bytes)
        }
        votes += received
        guard votes.count == plan.parts.count else { return .ask(nextReads) }
        // A single part was read at one moment.
        return validate(from: votes.count > 1 ? 0 : votes.count, services)
    }

    private mutating func validate(from first: Int, _ services: borrowing LoopServices) -> RoundStep
    {
        guard first < votes.count else { return reply(services).map(Self.answer) ?? freeze() }
        let next = round(from: first) { votes[$0].validation.words(names: plan.parts[$0].keys) }
        phase = .validating(nextPart: first + next.locations.count)
        return .ask(next)
    }

    /// `nil` if a share of a split command has failed.
    private func reply(_ services: borrowing LoopServices) -> [UInt8]? {
        var frame = RequestFrame()
        guard services.executor.parseKept(request.span, into: &frame) != nil else {
            preconditionFailure("a request that was kept can't be read")
        }
        let results = votes.map { $0.replies[0] ?? [] }
        return plan.reply(to: Request(bytes: request.span, frame: frame), replies: results)
    }

    private func round(from first: Int, _ words: (_ part: Int) -> [[UInt8]]) -> ScatterPlan {
        var round = ScatterPlan([], .concatenation)
        let count = plan.isLarge ? Self.windowPartCount : plan.parts.count
        for index in plan.parts.indices.dropFirst(first).prefix(count) {
            let slot = plan.parts[index].slots.lowerBound
            round.add(words(index), at: KeyLocation(slot: slot, database: SpreadRules.database))
        }
        return round.reusingCarrier()
    }

    private mutating func freeze() -> RoundStep {
        (phase, votes) = (.freezing, [])
        return .ask(ScatterPlan(atHome: request))
    }

    private static func answer(_ reply: [UInt8]) -> RoundStep {
        .answer(.same, SubrequestReplies(reply))
    }
}
