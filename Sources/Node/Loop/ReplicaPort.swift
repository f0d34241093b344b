import Commands
import Primitives
import RESP
import Sessions
import ShardState

/// Keeps the clients of the replica port from writing. Their reads take the standalone port's path, and so are linearizable.
enum ReplicaPort {
    /// - Returns: `nil` if the request may proceed.
    static func refuseWrite(row: Int, for requester: Requester, _ services: inout LoopServices)
        -> Disposition?
    {
        guard services.connections[requester.session].isOnReplicaPort else { return nil }
        if services.executor.table.rows[row].isPlainRead { return nil }
        let command = services.executor.table.commands[row]
        if command.traits.contains(.clusterWide) {
            let name = command.fullName
            return services.refuse(
                requester,
                CommandError(
                    "ERR '\(name)' acts on the whole cluster: send it to the standalone port"))
        }
        guard command.flags.contains(.write) || command.sessionCommand == .backupWrite
        else { return nil }
        return services.refuse(requester, .readOnlyReplica)
    }

    /// The advertised port, for a client that is connected to it.
    static func port(of index: SessionIndex, _ services: borrowing LoopServices) -> UInt16? {
        guard services.connections[index].isOnReplicaPort else { return nil }
        return services.cluster.metadata.sentinels.replicaPorts[services.settings.nodeID]?.port
    }

    /// The `_RO` variant of a script call; `nil` for other requests. A replica runs a script until its first write.
    ///
    /// The mark makes that write fail with `-READONLY`, on which clients look for the master again.
    static func readOnlyForm(of request: borrowing Request, at featureVersion: UInt16) -> [UInt8]? {
        guard let command = CommandTable.standard.command(named: request[0]),
            case .script(.run) = command.body, !command.flags.contains(.readonly)
        else { return nil }
        var name = Array((command.name.uppercased() + "_RO").utf8)
        if featureVersion >= FeatureVersion.replicaScripts {
            name.append(ScriptPermissions.replicaPortMark)
        }
        var bytes: [UInt8] = []
        bytes.append(request: [name] + (1..<request.count).map { request.copy($0) })
        return bytes
    }
}
