import NodeProtocol
import Commands
import Primitives
import RESP
import Sessions
import ShardState
import Topology

/// New routes for refused requests of database 0 (docs/internals/spread.md).
extension Forwarding {
    package func hasDetour(of session: SessionIndex, _ flow: Int) -> Bool {
        clients[session].flows[flow].hasDetour
    }

    /// After a detour, gives all of a flow's refused requests to the home shard, so that they stay in order. A request that
    /// was blocked follows the rules instead, because it can wait only where its keys live.
    ///
    /// - Returns: `false` if the only request has failed.
    mutating func reroute(
        _ refused: [Int], in flow: Int, of session: SessionIndex, now: Moment,
        using services: inout LoopServices
    ) -> Bool {
        let hasDetour = exchange(&clients[session].flows[flow].hasDetour, with: false)
        if hasDetour { clients[session].resendLimit = 2 }
        for index in refused
        where clients[session].requests[index].location.database == SpreadRules.database {
            let record = clients[session].requests[index]
            guard record.waitsSince != nil, refused.count == 1 else {
                guard hasDetour else { continue }
                clients[session].requests.restartWait(at: index, now: now.boot)
                move(index, of: session, to: SpreadRules.homeSlot, using: &services)
                continue
            }
            // This node or the shard has yet to learn the rules.
            if hasDetour {
                clients[session].flows[flow].retryAt = now.boot.advanced(milliseconds: 10)
            }
            let bytes = clients[session].requests.request(record)
            var frame = RequestFrame()
            // Only its former shard knows whether it was served.
            guard record.formerWait == nil || hasDetour,
                let row = services.executor.parseKept(bytes.span, into: &frame)
            else { continue }
            let request = Request(bytes: bytes.span, frame: frame)
            let rules = services.cluster.spreadRules
            guard record.formerWait == nil,
                case .one(let slot) = services.executor.table.rows[row].slot(
                    of: request, by: rules, else: nil)
            else {
                let error =
                    record.formerWait == nil
                    ? services.executor.refusal(ofBlocking: request, row, by: rules) : .unknownFate
                fail(index, of: session, error, using: &services)
                return false
            }
            move(index, of: session, to: slot, using: &services)
        }
        return true
    }

    /// The refused requests to resend now. Each script of a pipeline may take a detour, and resending all the rest every time
    /// would take quadratic time.
    mutating func pace(_ refused: [Int], of session: SessionIndex, now: Moment) -> ArraySlice<Int> {
        let limit = Int(exchange(&clients[session].resendLimit, with: 0))
        guard limit > 0, limit < refused.count else { return refused[...] }
        clients[session].resendLimit = Int32(2 * limit)
        for index in refused[limit...] {
            clients[session].requests.restartWait(at: index, now: now.boot)
        }
        return refused[..<limit]
    }

    private mutating func move(
        _ record: Int, of session: SessionIndex, to slot: SlotID, using services: inout LoopServices
    ) {
        guard clients[session].requests[record].location.slot != slot else { return }
        clients[session].requests.set(slot: slot, at: record)
        services.connections[session].noteDetour()
        hasRerouted = true
        // A verdict assumes that an attempt's requests were sent in the order of their replies.
        guard let group = services.cluster.metadata.shard(of: slot),
            let flow = clients[session].flow(to: group)
        else { return }
        clients[session].flows[flow].isOver = true
    }
}
