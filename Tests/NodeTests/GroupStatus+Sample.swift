import NodeProtocol
import Primitives

extension GroupStatus {
    /// A replica in a group whose leader is replica 1 on node 1.
    static func sample(
        _ group: GroupID = .metadata, replica: UInt64 = 1, term: UInt64 = 1, applied: UInt64 = 0,
        last: UInt64 = 0
    ) -> GroupStatus {
        let leader = Member(replica: ReplicaID(1), node: NodeID(1))
        var status = GroupStatus(
            group: group, replica: ReplicaID(replica), term: Term(term), leader: leader,
            isLeader: replica == 1,
            commitIndex: LogIndex(applied), appliedIndex: LogIndex(applied),
            lastIndex: LogIndex(last), keyCount: 0,
            configuration: Configuration(voters: [leader]), isSettled: true, followers: [])
        status.lastTerm = Term(term)
        return status
    }
}
