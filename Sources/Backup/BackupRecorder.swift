import Client
import Primitives
import RESP

/// Tells a cluster about its last good backup.
package enum BackupRecorder {
    /// Verifies the whole backup, and that it belongs to this cluster.
    ///
    /// - Returns: The backup's time, in milliseconds since the epoch.
    package static func run(_ input: BackupInput, _ access: ClusterAccess) throws(BackupFailure)
        -> Int64
    {
        var everything = try KeySelection(databases: [], patterns: [])
        let header = try everything.survey(input).header
        let caller = try ClusterCaller(access)
        defer { caller.close() }
        let id = try caller.clusterFacts().id
        guard header.clusterID == id else {
            throw .refused("the backup belongs to another cluster than this one (\(id))")
        }
        let reply = try caller.ask(words("BACKUP.RECORD \(header.time)"), slot: SlotID(0))
        if case .error = reply { throw ClusterCaller.unexpected(reply, to: "BACKUP.RECORD") }
        return header.time
    }
}
