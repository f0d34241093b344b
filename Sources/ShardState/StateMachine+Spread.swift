import Keyspace
import Primitives
import RESP
import Topology

extension StateMachine {
    /// Applies logged rules, and returns whether they were new.
    package func adopt(_ rules: SpreadRules) -> Bool {
        guard rules.version > spreadRules.version else { return false }
        (spreadRules, lastToken) = (rules, max(lastToken, rules.tokenFloor))
        // A client may have cached the absence of a key that another shard will create.
        if interest.wantsKeys { local?.audience.tellFlush(of: SpreadRules.database) }
        return true
    }

    /// Answers one page of `SPREAD.CHECK`: the shard's rules, the end of the slot's range, the next cursor, the last fencing token, and a
    /// key that `rules` relocate, or null.
    package func search(
        for rules: SpreadRules, at slot: SlotID, from cursor: UInt64, into reply: inout ReplyWriter
    ) {
        let (key, next) = numberedDatabases[0].keyspace.findName(
            from: ScanCursor(rawValue: cursor), limit: 4096
        ) { rules.relocates($0) }
        reply.array(5)
        reply.bulk(spreadRules.text)
        reply.integer(Int((slots.ranges.first { $0.last >= slot }?.last ?? slot).rawValue))
        reply.integer(Int(next?.rawValue ?? 0))
        reply.integer(Int(clamping: lastToken))
        guard let key else { return reply.null() }
        reply.bulk(key)
    }
}
