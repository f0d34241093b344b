import Commands
import NodeProtocol
import Primitives
import RESP
import Sessions
import ShardState
import Topology

/// `SPREAD.SET`. The metadata accepts only a successor of its rules, which serializes concurrent changes.
enum SpreadCommand {
    static func set(
        _ request: borrowing Request, from index: SessionIndex, _ eviction: EvictionRules,
        _ services: borrowing LoopServices
    ) throws(CommandError) -> ServerAction {
        guard services.connections[index].hasNoPendingReplies else { return .done(.wait(.replies)) }
        guard let rules = SpreadRules(text: request.text(1)) else {
            throw CommandError("ERR malformed rules: use martlet spread to change them")
        }
        if rules.isChanging, rules.prefixes.isEmpty, eviction[SpreadRules.database].quota > 0 {
            throw CommandError(
                "ERR database 0 has a quota in maxmemory-databases, of which keys without a rule would keep only half. "
                    + "Remove the quota, add the rule, and then set a suitable quota")
        }
        return .changeMetadata(.parameters([ParameterValue(SpreadRules.parameter, rules.text)]))
    }
}
