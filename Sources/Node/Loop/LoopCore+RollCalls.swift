import Forwarding
import Keyspace
import NodeProtocol
import Primitives
import RESP
import Replication
import Sessions
import ShardState

/// Connects the ``RollCall`` to the requests of this event loop's leaders.
extension LoopCore {
    /// A pop has entered the shard's log. If it is a flow's, its event loop is from now on asked before a write can serve it.
    mutating func enroll(
        pop request: borrowing Request, _ row: Int, in database: DatabaseID, on shard: ShardIndex,
        of session: SessionIndex
    ) {
        guard case .flow(let address) = services.connections[session].origin,
            answersRollCalls(address)
        else { return }
        let pop = RollCall.UnappliedPop(
            of: services.connections.reference(to: session), on: shard,
            operation: replicas.shards[shard].lastOperation,
            keys: services.executor.awaitedKeys(of: request, row: row, in: database))
        incoming.rollCall.add(pop, of: address)
    }

    /// A flow's request has blocked. A pop stays enrolled for as long as it waits.
    mutating func enroll(_ session: SessionIndex, of address: FlowAddress) {
        guard let place = services.connections[session].waitingPlace, !place.isRead,
            answersRollCalls(address)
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

    private func answersRollCalls(_ address: FlowAddress) -> Bool {
        services.cluster.knows(FeatureVersion.rollCalls, address.origin.node)
            && services.settings.fault != .rollCallSkipped
    }

    /// Must follow the replicas' events, which enroll the pops that have blocked.
    @inline(never)
    mutating func forgetAppliedPops() { Self.forgetAppliedPops(in: &incoming.rollCall, replicas) }

    private static func forgetAppliedPops(
        in rollCall: inout RollCall, _ replicas: borrowing Replicas
    ) {
        rollCall.removeUnapplied { $0.operation <= replicas.shards[$0.shard].resolvedOperation }
    }

    /// Whether a request with one key must leave the fast path, because it writes a key that a pop waits for.
    @inline(never)
    func isAwaited(
        _ request: borrowing Request, _ row: Int, in database: DatabaseID, on shard: ShardIndex
    ) -> Bool {
        services.executor.table.rows[row].kind.isWrite
            && incoming.rollCall.awaitedKeys(on: replicas.shards[shard].ownedMachine, in: database)
                .contains(request[1])
    }

    /// Whether a write must wait for a roll call. The shard must have its state.
    @inline(never)
    mutating func awaitsRollCall(
        _ request: borrowing Request, _ row: Int, in database: DatabaseID, on shard: ShardIndex,
        for requester: Requester
    ) -> Bool {
        let session = requester.session
        let keys = incoming.rollCall.awaitedKeys(
            on: replicas.shards[shard].ownedMachine, in: database)
        return services.executor.mayServePop(row, request, waitingFor: keys)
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
