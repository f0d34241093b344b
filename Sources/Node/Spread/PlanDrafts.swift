import Primitives
import RESP
import Sessions
import ShardState

/// The incomplete plans of large transactions, which get one slice of planning in each turn.
///
/// Invariant: a plan is continued only for the request that it was begun for.
struct PlanDrafts {
    private static let lifetimeMilliseconds = 2000

    private var drafts = SortedMap<
        SessionIndex, (fingerprint: UInt64, seenAt: Instant, plan: TransactionPlan)
    >()

    var isEmpty: Bool { drafts.isEmpty }

    /// Continues the session's plan, or else `new`. Returns it once it is complete.
    mutating func advance(
        _ new: @autoclosure () -> TransactionPlan, through request: borrowing Request,
        of session: SessionIndex, fingerprint: @autoclosure () -> UInt64, now: Instant,
        _ executor: borrowing CommandExecutor
    ) -> TransactionPlan? {
        var known: UInt64?
        var plan: TransactionPlan
        if drafts.index(of: session) != nil { known = fingerprint() }
        if let draft = drafts[session].take(), draft.fingerprint == known {
            plan = draft.plan
        } else {
            plan = new()
        }
        if plan.advance(through: request, executor) { return plan }
        drafts[session] = (known ?? fingerprint(), now, plan)
        return nil
    }

    /// Whether the session's request has had its slice in this turn.
    func hasAdvanced(_ session: SessionIndex, now: Instant) -> Bool {
        drafts.index(of: session).map { drafts[valueAt: $0].seenAt == now } ?? false
    }

    /// Forgets the plans whose requests have timed out or lost their clients.
    mutating func removeOld(now: Instant) {
        drafts.removeAll { now.milliseconds(since: $1.seenAt) >= Self.lifetimeMilliseconds }
    }
}
