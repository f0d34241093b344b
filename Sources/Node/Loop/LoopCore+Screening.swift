import Commands
import Primitives
import RESP
import Sessions
import ShardState

/// Applies ACLs, the replica port and pauses to a request before it is dispatched.
extension LoopCore {
    /// Does a request while clients are paused, or some listen, or some users may not do everything. Otherwise none of this costs anything.
    @inline(never)
    mutating func screen(
        _ request: borrowing Request, _ kind: DispatchTable.Kind, for requester: Requester,
        slot hint: SlotID?, row: inout Int, now: Moment
    ) -> Disposition {
        let (index, found) = (requester.session, row)
        if services.connections.hasSpareClients,
            services.connections[index].client?.isSpare == true,
            !SpareClients.allows(kind)
        {
            SpareClients.turnAway(index, &services)
            return .refused
        }
        if services.connections[index].hasSocket,
            access.awaitsUsers(now: now, subscribers, &services)
        {
            return .wait(.leader(.metadata))
        }
        let permissions = services.connections[index].permissions
        if let permissions, !services.connections[index].transaction.isExecuting,
            let error = Permissions.refusal(
                of: request, row: found, by: permissions, index, now: now, subscribers, &services)
        {
            return services.refuse(requester, error)
        }
        if services.connections.mayActAsReplica,
            let disposition = ReplicaPort.refuseWrite(row: found, for: requester, &services)
                ?? StrandedClients.sendAway(
                    request, row: found, kind, for: requester, now: now.boot, replicas, &services)
        {
            return disposition
        }
        if services.connections.mayBePaused,
            !services.connections[index].transaction.isExecuting,
            let pause = pause(holding: request, row: found, kind, from: index, now: now)
        {
            return .wait(.pause(pause))
        }
        if services.executor.table.rows[found].mayRunScript,
            services.connections[index].isOnReplicaPort,
            let bytes = ReplicaPort.readOnlyForm(
                of: request, at: services.cluster.metadata.featureVersion)
        {
            var frame = RequestFrame()
            guard var readRow = services.executor.parseKept(bytes.span, into: &frame) else {
                preconditionFailure("the read-only form of a script call can't be read")
            }
            return dispatchAmongListeners(
                Request(bytes: bytes.span, frame: frame),
                services.executor.table.rows[readRow].kind, for: requester, slot: hint,
                row: &readRow, now: now)
        }
        return dispatchAmongListeners(
            request, kind, for: requester, slot: hint, row: &row, now: now)
    }

    /// Goes on with a request that is allowed. A script, a search or a capture rule takes its user's permissions along; a queued one at `EXEC`.
    mutating func dispatchAllowed(
        _ request: borrowing Request, _ kind: DispatchTable.Kind, for requester: Requester,
        slot hint: SlotID?, row: inout Int, now: Moment
    ) -> Disposition {
        guard services.executor.table.rows[row].carriesPermissions,
            !services.connections[requester.session].transaction.isOpen,
            let permissions = services.connections[requester.session].permissions,
            services.executor.table.rows[row].needsPermissions(
                request, at: services.cluster.metadata.featureVersion)
        else { return dispatch(request, kind, for: requester, slot: hint, row: &row, now: now) }
        let bytes = ScriptPermissions.adding(permissions, to: request)
        var frame = RequestFrame()
        guard services.executor.parseKept(bytes.span, into: &frame) == row else {
            preconditionFailure("a script with rights can't be read")
        }
        return dispatch(
            Request(bytes: bytes.span, frame: frame), kind, for: requester, slot: hint, row: &row,
            now: now)
    }

    /// The narrowest pause that would hold a request back; `nil` when the present one doesn't.
    func pause(
        holding request: borrowing Request, row: Int, _ kind: DispatchTable.Kind,
        from index: SessionIndex, now: Moment
    )
        -> PauseKind?
    {
        guard services.connections[index].hasSocket else { return nil }
        let command = services.executor.table.commands[row]
        // Restarting a node doesn't end a cluster-wide pause, so a mistaken one must be cancellable, after a library's handshake.
        if command.traits.contains(.passesPause) {
            return services.connections.pause.holdsBack(.all, now: now.boot) ? .all : nil
        }
        let least: PauseKind =
            switch kind {
            case .write: pause(holdingWrite: request, row: row, now: now)
            case .session(.flushall), .session(.flushdb), .session(.backupWrite): .writes
            case .session(.scripts) where command.flags.contains(.write): .writes
            case .session(.exec) where services.connections[index].transaction.isHeldByWritePause:
                .writes
            case .read, .session: .all
            }
        return services.connections.isPaused(least, now: now.boot) ? least : nil
    }

    /// Scripts that declare `no-writes` pass a write pause. Every shard has the loaded scripts and functions, but a follower may lag.
    @inline(never)
    func pause(holdingWrite request: borrowing Request, row: Int, now: Moment) -> PauseKind {
        guard services.connections.mayBePaused,
            services.connections.isPaused(.writes, now: now.boot),
            case .run(let form)? = services.executor.table.rows[row].script,
            ScriptCall.mayOnlyRead(form, request)
        else { return .writes }
        for shard in replicas.shardIndexes.values {
            guard let machine = replicas.shards[shard].machine,
                let call = try? ScriptCall(form, request, in: &machine.scripts)
            else { continue }
            return call.flags.contains(.noWrites) ? .all : .writes
        }
        // A proxy knows no script. In a cluster-wide pause the leader decides.
        guard services.connections.pause.holdsBack(.writes, now: now.boot) else { return .all }
        return form == .text ? .writes : .unknownScript
    }
}
