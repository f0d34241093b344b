import NodeProtocol
import Primitives
import Sessions

/// Remembers the replicas that this event loop has quarantined or moved away. Older metadata may still name one, which would
/// then be hosted with an empty log, and break its earlier promises.
///
/// Invariants:
/// - A group's record stays until a replica with a higher ID replaces it. While the ID is unknown, none does.
/// - After WAL corruption, new replicas are trusted only once the metadata has caught up and names an ID that was allocated later.
struct RetiredReplicas {
    private struct Record {
        var replica: ReplicaID
        /// The reason for the quarantine; `nil` for a replica that has moved away.
        var quarantine: String?
        /// The metadata leader that has supplied its lost ID since this process started. Its successor is then newer than any corruption of the WAL.
        var learnedFrom: NodeID?
        /// The highest ID that the corrupt WAL can have held, which may be above the learned one.
        var newestLost = ReplicaID.unknown

        /// The replica of the group that this node needs rebuilt, if any.
        func report(of group: GroupID, by cluster: borrowing ClusterView) -> QuarantinedReplica? {
            let node = cluster.nodeID
            let planned = cluster.metadata.shards[group]?.target.first { $0.node == node }?.replica
            // Cancelling a move restores the last confirmed replica, even if an unfinished rebuild has replaced it.
            if replica != .unknown, replica.rawValue < cluster.metadata.nextReplica,
                let planned, planned < replica
            {
                return QuarantinedReplica(
                    group: group, replica: planned, reason: "its rebuild was abandoned")
            }
            var lost = replica
            if let planned, planned <= newestLost { lost = max(replica, planned) }
            return quarantine.map { QuarantinedReplica(group: group, replica: lost, reason: $0) }
        }
    }

    private var records = SortedMap<GroupID, Record>()
    private var hasChanged = false
    /// A replica whose ID was allocated after any corruption of the WAL.
    private var replicaAfterCorruption: ReplicaID?
    /// Until then, the metadata may be a replay of earlier states.
    private var hasMetadataCaughtUp = false

    func contains(_ group: GroupID) -> Bool { records[group] != nil }

    mutating func add(_ replica: ReplicaID, of group: GroupID, quarantine: String?) {
        records[group] = Record(replica: replica, quarantine: quarantine)
        hasChanged = true
    }

    /// Forgets the group's retired replica if `replica` is newer, and returns whether it did.
    mutating func replace(in group: GroupID, by replica: ReplicaID, fault: NodeFault?) -> Bool {
        guard let old = records[group],
            old.replica != .unknown && max(old.replica, old.newestLost) < replica
                || fault == .retiredReplicaVotes
        else { return false }
        if old.learnedFrom != nil { replicaAfterCorruption = replica }
        records[group] = nil
        hasChanged = true
        return true
    }

    /// The replicas that need a rebuild; `nil` unless they have changed, or a full report is due and there are some.
    mutating func takeReport(isFull: Bool, by cluster: borrowing ClusterView)
        -> [QuarantinedReplica]?
    {
        var replicas: [QuarantinedReplica] = []
        for (group, record) in records {
            if let replica = record.report(of: group, by: cluster) { replicas.append(replica) }
        }
        return exchange(&hasChanged, with: false) || isFull && !replicas.isEmpty ? replicas : nil
    }

    // MARK: WAL corruption

    mutating func noteMetadataCaughtUp() { hasMetadataCaughtUp = true }

    /// Takes the ID that the metadata leader names for this node's replica. It may be older than one that a corrupt WAL has lost:
    /// the leader may be deposed, or a move may have superseded a rebuild. `nextReplica` is the metadata's next free ID.
    ///
    /// - Returns: Whether the caller should try to host the replica.
    mutating func learn(
        _ replica: ReplicaID, of group: GroupID, from leader: NodeID, nextReplica: UInt64
    ) -> Bool {
        let isUnknown = records[group]?.replica == .unknown
        if group != .metadata {
            // The leader repeats its answer. Once the metadata has caught up, it has allocated every ID that was ever here.
            guard isUnknown, hasMetadataCaughtUp else { return false }
            records[group]?.newestLost = ReplicaID(nextReplica - 1)
        } else if let old = records[group], let first = old.learnedFrom, first != leader {
            // An ID is only known to be new if the same leader has named an older one since the corruption.
            guard replica >= old.replica else { return false }
        } else if !isUnknown {
            return true
        }
        assert(contains(group), "group \(group) has no retired replica")
        records[group]?.replica = replica
        records[group]?.learnedFrom = leader
        hasChanged = true
        return false
    }

    /// Whether metadata with this next free ID names every replica that the WAL can have lost.
    func coversLostGroups(nextReplica: UInt64) -> Bool {
        guard hasMetadataCaughtUp, let witness = replicaAfterCorruption else { return false }
        return witness.rawValue < nextReplica
    }

    mutating func noteLostGroupsSettled() {
        assert(hasMetadataCaughtUp && replicaAfterCorruption != nil, "the metadata may be stale")
        replicaAfterCorruption = nil
    }
}
