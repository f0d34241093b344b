import Commands
import Primitives
import RESP
import Replication
import ScatterGather
import Sessions
import ShardState
import Topology

/// The part of the home shard's ``KeyGate`` for transactions whose commands may be shipped (docs/internals/spread.md).
///
/// Invariant: a transaction's remainder is admitted only while its loan is open, and behind its predecessors.
struct ShippingGate {
    enum Step {
        /// Nothing can be shipped, so the home shard borrows the keys.
        case borrow
        /// The transaction needs a loan with this plan.
        case request(TransactionPlan)
        /// For the next slice of its plan, or for a predecessor.
        case giveWay
        /// The owners must vote again: a predecessor has not committed, or another transaction may have caused a refusal.
        case requeue(goesAlone: Bool)
        case admit(Admission)
    }

    struct Admission {
        let plan: TransactionPlan
        let decision: TransactionDecision
        let remainder: [UInt8]
        let replyByteCount: Int
        let ownerError: CommandError?
    }

    var drafts = PlanDrafts()

    static func applies(
        to request: borrowing Request, _ row: Int, on machine: StateMachine,
        _ executor: borrowing CommandExecutor
    ) -> Bool {
        executor.table.isTransaction(row) && TransactionRequest.allowsShipping(request)
            && machine.isHome && machine.featureVersion >= FeatureVersion.shippedCommands
    }

    /// Continues the plan of a transaction that has no loan yet.
    mutating func plan(
        _ request: borrowing Request, _ row: Int, of session: SessionIndex, fingerprint: UInt64,
        on machine: StateMachine, now: Instant, _ services: borrowing LoopServices
    ) -> Step {
        let plan = drafts.advance(
            TransactionPlan(
                of: request, isWrite: services.executor.table.rows[row].kind.isWrite,
                version: services.connections[session].version, by: machine.spreadRules,
                services.cluster.metadata.slotTable, home: machine,
                countsCalls: !MultiKeyCommand.isWrapped(in: request, row, of: session, services)),
            through: request, of: session, fingerprint: fingerprint, now: now, services.executor)
        guard let plan else { return .giveWay }
        return plan.parts.isEmpty ? .borrow : .request(plan)
    }

    /// Set if this node could not hold its shards' parts even without any data. Owners would evict all keys before they refused the last part.
    static func sizeError(
        of plan: TransactionPlan, _ replicas: borrowing Replicas, _ services: borrowing LoopServices
    ) -> CommandError? {
        let limit = replicas.memory.limit
        guard limit > 0, plan.byteCount > limit else { return nil }
        var byteCount = 0
        for part in plan.parts {
            guard let group = services.cluster.metadata.shard(of: part.slots.lowerBound),
                services.cluster.metadata.shards[group]?.replica(on: services.settings.nodeID)
                    != nil
            else { continue }
            byteCount += part.storedByteCount
        }
        return byteCount > limit
            ? CommandError("OOM the transaction's writes alone need more than 'maxmemory'") : nil
    }

    /// Decides about a transaction whose loan is open.
    static func step(
        for request: borrowing Request, _ row: Int, _ want: KeyWants.Want, on shard: ShardIndex,
        _ borrower: borrowing KeyBorrower, _ replicas: borrowing Replicas,
        _ services: borrowing LoopServices
    ) -> Step {
        guard let loan = want.loan, let number = want.number, let round = borrower.round(of: loan)
        else { return .borrow }
        let member = round.members[Int(number)]
        if member.votes.isInDoubt { return .requeue(goesAlone: true) }
        if member.votes.isTooLarge { return .borrow }
        let machine = replicas.shards[shard].ownedMachine
        let predecessors =
            services.settings.fault == .predecessorIgnored ? [] : member.votes.predecessors
        var hasFailedPredecessor = false
        for earlier in predecessors
        where machine.ledger.decisions.outcome(of: loan)?.hasCommitted(earlier) != true {
            let other = round.members[Int(earlier)]
            if let operation = other.operation, operation > replicas.shards[shard].resolvedOperation
            {
                // The log checks again, so only a likely failure is worth waiting for.
                if other.plan.mayAbort { return .giveWay }
            } else if borrower.wants.contains(other.session, as: earlier, in: loan) {
                return .giveWay
            } else {
                hasFailedPredecessor = true
            }
        }
        let decision = TransactionDecision(
            loan: loan, number: number, isAborted: member.votes.isAborted,
            hasHomeShare: member.plan.hasHomeShare,
            predecessors: predecessors)
        guard
            let (remainder, replyByteCount) = member.plan.remainder(
                of: request, replies: member.votes.replies, decision,
                keepsHashes: services.executor.beginsWithOnce(row, request))
        else { return .borrow }
        if hasFailedPredecessor, !endsAtHome(remainder, on: shard, replicas, services) {
            return .requeue(goesAlone: false)
        }
        return .admit(
            Admission(
                plan: member.plan, decision: decision, remainder: remainder,
                replyByteCount: replyByteCount,
                ownerError: member.votes.ownerError))
    }

    /// Whether the home shard's own watched keys or `ONCE` answer the transaction. Otherwise a line of clients that watch the same key
    /// would need one loan each to fail.
    private static func endsAtHome(
        _ remainder: [UInt8], on shard: ShardIndex, _ replicas: borrowing Replicas,
        _ services: borrowing LoopServices
    ) -> Bool {
        let machine = replicas.shards[shard].ownedMachine
        let point = replicas.shards[shard].readPoint(in: SpreadRules.database)
        var context = ExecutionContext(
            now: point.stamp, index: point.index.rawValue,
            featureVersion: machine.featureVersion, database: SpreadRules.database)
        var frame = RequestFrame()
        var reply = ReplyWriter(isDiscarding: true)
        guard services.executor.parseKept(remainder.span, into: &frame) != nil else { return false }
        let request = Request(bytes: remainder.span, frame: frame)
        return (try? SpreadWatch.peek(request, on: machine, &context, &reply)) ?? true
    }
}
