import Forwarding
import NodeProtocol
import Primitives
import RESP
import Replication
import Sessions
import ShardState

/// Connects the ``RollCall`` to the requests of this event loop's leaders.
extension LoopCore {
    /// A flow's request has blocked. From now on its event loop is asked before a write serves it, if it is a pop.
    mutating func enroll(_ session: SessionIndex, of address: FlowAddress) {
        guard let place = services.connections[session].waitingPlace, !place.isRead,
            services.cluster.knows(FeatureVersion.rollCalls, address.origin.node),
            services.settings.fault != .rollCallSkipped
        else { return }
        if let blocked = replicas.shards[place.shard].machine?.blockedClients[place.number],
            !services.executor.isPop(kept: blocked.request)
        {
            return
        }
        incoming.rollCall.add(
            services.connections.reference(to: session), at: place, of: address,
            services.connections)
    }

    /// Whether a write must wait for a roll call. The shard must have its state.
    @inline(never)
    mutating func awaitsRollCall(
        _ request: borrowing Request, _ row: Int, in database: DatabaseID, on shard: ShardIndex,
        for requester: Requester
    ) -> Bool {
        let session = requester.session
        return services.executor.mayServePop(
            row, request, on: replicas.shards[shard].ownedMachine, in: database)
            && !passesRollCall(
                requester.sequence ?? services.connections[session].replies.next, of: session,
                to: replicas.shards[shard].group)
    }

    /// See ``RollCall/admits(_:of:to:received:_:)``.
    mutating func passesRollCall(_ sequence: UInt64?, of session: SessionIndex, to group: GroupID)
        -> Bool
    {
        let flowEnd = incoming.endSequence(of: session)
        let input = RollCall.Input(
            endSequence: flowEnd ?? services.connections[session].replies.next,
            byteCount: flowEnd == nil ? services.connections[session].receivedByteCount : nil)
        return incoming.rollCall.admits(
            sequence, of: session, to: group, received: input, services.connections)
    }
}
