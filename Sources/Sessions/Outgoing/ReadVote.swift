import Primitives

/// Says that a follower was in `term` after all requests of its frame had arrived. It has the value of a heartbeat response, so
/// with three voters the leader can answer those requests at once.
package struct ReadVote: Equatable, Sendable {
    package let group: GroupID
    package let replica: ReplicaID
    package let term: Term

    package init(group: GroupID, replica: ReplicaID, term: Term) {
        (self.group, self.replica, self.term) = (group, replica, term)
    }
}
