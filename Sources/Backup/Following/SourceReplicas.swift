import Primitives

/// The replicas of one source primary. A failover makes one of them a second primary beside the cluster, so a cutover fences them too.
///
/// Under Sentinel, a promotable replica that can't be fenced fails the cutover. Otherwise it causes a warning.
struct SourceReplicas {
    private struct Replica {
        var server: SourceServer
        var isPromotable: Bool
    }

    private let primary: SourceServer
    private let sentinels: [SourceSentinel]
    private var replicas: [Replica] = []
    private(set) var warnings: [String] = []

    var areMonitored: Bool { !sentinels.isEmpty }

    /// Finds the connected replicas, and those that only the sentinels remember. Changes nothing.
    init(of primary: SourceServer, sentinels: [SourceSentinel], tell: (Follower.Event) -> Void)
        throws(BackupFailure)
    {
        (self.primary, self.sentinels) = (primary, sentinels)
        let info = try primary.info("default")
        var listed: [SourceSentinel.Replica] = []
        for sentinel in sentinels {
            listed += try sentinel.replicas(of: info["run_id"], source: primary.access)
        }
        for address in info.replicas where !listed.contains(where: { $0.address == address }) {
            listed.append(SourceSentinel.Replica(address: address, isPromotable: areMonitored))
        }
        var (addresses, runIDs) = (Set<Address>(), Set<Substring?>())
        for address in listed.map(\.address) where addresses.insert(address).inserted {
            tell(.checkingReplica(address))
            let replica = Replica(
                server: primary.replica(at: address),
                isPromotable: listed.contains { $0.address == address && $0.isPromotable })
            do throws(BackupFailure) {
                if runIDs.insert(try check(replica)["run_id"]).inserted { replicas.append(replica) }
            } catch {
                try tolerate(error, of: replica)
            }
        }
    }

    /// Makes each replica refuse writes after a promotion. The primary must already refuse them.
    mutating func close(with fence: inout WriteFence) throws(BackupFailure) {
        for replica in replicas {
            do throws(BackupFailure) {
                try fence.close(replica.server, isReplica: true, persists: areMonitored)
                // A promotion just before the fence may have let writes in.
                _ = try check(replica)
            } catch {
                try tolerate(error, of: replica)
            }
        }
    }

    /// Behind NAT, a replica's address can lead to an unrelated server, which must not be fenced.
    private func check(_ replica: Replica) throws(BackupFailure) -> SourceInfo {
        let info = try replica.server.info("default")
        guard info["role"] != "master" else { throw .refused("it is a primary") }
        guard try info["master_replid"] == primary.info("replication")["master_replid"] else {
            throw .refused("it is still syncing, or replicates another server")
        }
        return info
    }

    private mutating func tolerate(_ failure: BackupFailure, of replica: Replica)
        throws(BackupFailure)
    {
        let address = replica.server.access.address
        guard replica.isPromotable else {
            return warnings.append(
                "the source's replica \(address) will accept writes if it is promoted: \(failure)")
        }
        throw .sourceLost(
            "Sentinel could make \(address) a second primary, and it can't be made to refuse writes: \(failure). "
                + "Fix that, or stop all sentinels. If that replica was permanently removed, "
                + "send each sentinel SENTINEL RESET \(sentinels[0].masterName)")
    }
}
