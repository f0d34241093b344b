import Commands
import Keyspace
import NodeProtocol
import Primitives
import RESP
import Sessions
import ShardState
import Topology

/// The requests of `martlet spread`.
enum SpreadCommand {
    /// Answers with the shard's rules and the end of the slot's range. From the home shard, the count of moved keys, a move's
    /// obstacle, and pairs of an index and a prefix that it covers follow.
    static func check(
        _ machine: StateMachine, at slot: SlotID, _ mover: KeyMover?, term: Term,
        into reply: inout ReplyWriter
    ) {
        reply.array(6)
        reply.bulk(machine.spreadRules.text)
        reply.integer(Int(machine.slots.lastSlot(ofRangeWith: slot).rawValue))
        reply.integer(mover?.movedCount ?? 0)
        reply.bulk(mover?.obstacle ?? "")
        let indexed = machine.numberedDatabases[0].keyspace.indexedPrefixes
        reply.array(2 * indexed.count)
        for (index, prefix) in indexed {
            reply.bulk(index)
            reply.bulk(prefix)
        }
        reply.integer(Int(clamping: term.rawValue))
    }

    /// Answers with the next cursor, the end of the slot's range, and for each of the prefixes, which spaces separate, the bits
    /// of a ``RuleProbe/Finding``.
    static func probe(
        _ request: borrowing Request, _ machine: StateMachine, at slot: SlotID,
        into reply: inout ReplyWriter
    ) {
        guard request.count == 4, let cursor = UInt64(request.text(2)),
            var probe = RuleProbe(request.text(3).split(separator: " ").map(String.init))
        else { return reply.error(CommandError.syntax.text) }
        let next = probe.scan(machine, from: cursor)
        reply.array(2 + probe.findings.count)
        reply.bulk("\(next)")
        reply.integer(Int(machine.slots.lastSlot(ofRangeWith: slot).rawValue))
        for finding in probe.findings {
            let workerBits: Int = (finding.hasWorker ? 2 : 0) | (finding.refusesWorker ? 4 : 0)
            reply.integer(workerBits | (finding.hasKey ? 1 : 0))
        }
    }

    /// The metadata accepts only a successor of its rules, which serializes concurrent changes.
    static func set(
        _ request: borrowing Request, from index: SessionIndex, _ eviction: EvictionRules,
        _ services: borrowing LoopServices
    ) throws(CommandError) -> ServerAction {
        guard services.connections[index].hasNoPendingReplies else { return .done(.wait(.replies)) }
        guard let rules = SpreadRules(text: request.text(1)) else {
            throw CommandError("ERR malformed rules: use martlet spread to change them")
        }
        if rules.isActive, !services.cluster.hasSpreadKeys, eviction[SpreadRules.database].quota > 0
        {
            throw CommandError(
                "ERR database 0 has a quota in maxmemory-databases, of which keys without a rule would keep only half. "
                    + "Remove the quota, add the rule, and then set a suitable quota")
        }
        return .changeMetadata(.parameters([ParameterValue(SpreadRules.parameter, rules.text)]))
    }
}
