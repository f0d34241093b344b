import Expectations
import Primitives
import Simulation
import Testing

@testable import Workloads

@Suite struct CommitHistoryTests {
    private let group = GroupID(1)
    private let member = Member(replica: ReplicaID(4), node: NodeID(4))

    @Test("a replica commits an entry in that entry's term, or later")
    func commitInOlderTerm() {
        var history = CommitHistory()
        history.appends(group, ownIndex: LogIndex(5), term: Term(3))
        expectNil(history.commits(group, member, through: LogIndex(4), term: Term(2)))
        expect(history.commits(group, member, through: LogIndex(5), term: Term(2)) != nil)
        expectNil(history.commits(group, member, through: LogIndex(6), term: Term(3)))
    }

    @Test("after a loss, a replica doesn't acknowledge what has replaced its committed entries")
    func acknowledgementAfterLoss() {
        var history = CommitHistory()
        history.allowRewrite()
        history.appends(group, ownIndex: LogIndex(5), term: Term(3))
        expectNil(history.commits(group, member, through: LogIndex(7), term: Term(2)))
        expectNil(history.commits(group, member, through: LogIndex(7), term: Term(3)))
        expectNil(history.acknowledges(group, member, through: LogIndex(4), term: Term(3)))
        expect(history.acknowledges(group, member, through: LogIndex(5), term: Term(3)) != nil)
        // A snapshot of the leader has replaced all.
        expectNil(history.commits(group, member, through: LogIndex(9), term: Term(3)))
        expectNil(history.acknowledges(group, member, through: LogIndex(5), term: Term(3)))
    }

    @Test("a replica holds lost entries only if a later leader has replaced one that it committed")
    func lostEntries() {
        let members = (UInt64(1)...3).map { Member(replica: ReplicaID($0), node: NodeID($0)) }
        let (learner, lagging, leader) = (members[0], members[1], members[2])
        var history = CommitHistory()
        history.appends(.metadata, ownIndex: LogIndex(20), term: Term(2))
        _ = history.commits(.metadata, learner, through: LogIndex(26), term: Term(2))
        _ = history.commits(.metadata, lagging, through: LogIndex(25), term: Term(2))
        history.allowRewrite()
        expect(!history.holdsLostEntries(.metadata, learner))

        // The new leader reaches the learner's commit index with another entry.
        history.appends(.metadata, ownIndex: LogIndex(26), term: Term(3))
        _ = history.commits(.metadata, leader, through: LogIndex(26), term: Term(3))
        expect(members.filter { history.holdsLostEntries(.metadata, $0) }, equals: [learner])
    }
}
