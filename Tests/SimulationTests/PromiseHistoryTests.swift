import Expectations
import Primitives
import Simulation
import Testing

@testable import Workloads

@Suite struct PromiseHistoryTests {
    private let group = GroupID(2)
    private let voter = Member(replica: ReplicaID(1), node: NodeID(10))
    private let first = ReplicaID(2)
    private let second = ReplicaID(3)

    @Test("a second vote in one term is found, also after a restart")
    func doubleVote() {
        var history = PromiseHistory()
        expectNil(history.votes(group, voter, for: first, term: Term(4)))
        expectNil(history.votes(group, voter, for: first, term: Term(4)))
        expectNil(history.votes(GroupID(3), voter, for: second, term: Term(4)))
        expectNil(
            history.restarted(
                group, voter, term: Term(4), vote: first, lastIndex: .zero))
        expect(history.votes(group, voter, for: second, term: Term(4)) != nil)
        expectNil(history.votes(group, voter, for: second, term: Term(5)))
        expect(history.voteCount, equals: 3)
        expect(history.keptVoteCount, equals: 1)
    }

    @Test("a vote that is not on disk after a restart is found")
    func lostVote() {
        var history = PromiseHistory()
        expectNil(history.speaks(group, voter, term: Term(4)))
        expectNil(history.votes(group, voter, for: first, term: Term(4)))
        expect(history.restarted(group, voter, term: Term(4), vote: nil, lastIndex: .zero) != nil)
        expect(
            history.restarted(
                group, voter, term: Term(4), vote: second, lastIndex: .zero) != nil)
        expectNil(history.restarted(group, voter, term: Term(6), vote: nil, lastIndex: .zero))
    }

    @Test("a term that falls with a restart is found, on disk and in messages")
    func fallenTerm() {
        var history = PromiseHistory()
        expectNil(history.speaks(group, voter, term: Term(4)))
        expectNil(history.speaks(group, voter, term: Term(3)))
        expect(history.restarted(group, voter, term: Term(3), vote: nil, lastIndex: .zero) != nil)
        expect(history.speaks(group, voter, term: Term(3)) != nil)
        expectNil(history.speaks(group, voter, term: Term(4)))
    }

    @Test("an acknowledged entry that is not on disk after a restart is found")
    func lostAcknowledgement() {
        func restarts(_ history: inout PromiseHistory, _ term: UInt64, _ last: UInt64) -> String? {
            history.restarted(
                group, voter, term: Term(term), vote: nil, lastIndex: LogIndex(last))
        }
        var history = PromiseHistory()
        history.acknowledges(group, voter, through: LogIndex(9), term: Term(3))
        history.acknowledges(group, voter, through: LogIndex(7), term: Term(4))
        history.acknowledges(group, voter, through: LogIndex(6), term: Term(4))
        history.acknowledges(group, voter, through: LogIndex(12), term: Term(3))
        expect(restarts(&history, 4, 6) != nil)
        expectNil(restarts(&history, 4, 7))
        expect(history.keptAcknowledgementCount, equals: 1)
        // The leader of a later term may have cut it.
        expectNil(restarts(&history, 5, 3))
        history.allowForgetting(by: voter.node)
        expectNil(restarts(&history, 4, 6))
        expect(history.keptAcknowledgementCount, equals: 1)
    }

    @Test("a replica that promised something, was given up and speaks is found")
    func givenUp() {
        let others = (7...8).map { Member(replica: ReplicaID($0), node: voter.node) }
        var history = PromiseHistory()
        expectNil(history.votes(group, voter, for: first, term: Term(4)))
        history.acknowledges(group, others[0], through: LogIndex(1), term: Term(4))
        expectNil(history.speaks(group, others[1], term: Term(4)))
        history.started(NodeID(11)) { _, _ in false }
        expectNil(history.speaks(group, voter, term: Term(4)))
        history.started(voter.node) { $0 == group && $1 == voter.replica }
        expectNil(history.speaks(group, voter, term: Term(4)))
        expect(history.speaks(group, others[0], term: Term(4)) != nil)
        // One that has promised nothing may begin anew.
        expectNil(history.speaks(group, others[1], term: Term(4)))
    }

    @Test("what a disk may forget binds no more")
    func forgetting() {
        var history = PromiseHistory()
        expectNil(history.speaks(group, voter, term: Term(4)))
        expectNil(history.votes(group, voter, for: first, term: Term(4)))
        history.allowForgetting(by: NodeID(11))
        expect(history.votes(group, voter, for: second, term: Term(4)) != nil)
        history.allowForgetting(by: voter.node)
        expectNil(history.restarted(group, voter, term: Term(3), vote: nil, lastIndex: .zero))
        expectNil(history.votes(group, voter, for: second, term: Term(4)))
    }

    @Test("a leader that commits an older entry before one of its own is found")
    func olderEntry() {
        func leads(_ history: inout PromiseHistory, _ term: UInt64, _ commit: UInt64) -> String? {
            history.leads(group, voter, term: Term(term), commitIndex: LogIndex(commit))
        }
        var history = PromiseHistory()
        history.appends(group, voter, ownIndex: LogIndex(9), term: Term(4))
        expectNil(leads(&history, 4, 5))
        expectNil(leads(&history, 4, 5))
        expect(leads(&history, 4, 8) != nil)
        expectNil(leads(&history, 4, 9))
        expectNil(leads(&history, 4, 12))
        history.appends(group, voter, ownIndex: LogIndex(20), term: Term(6))
        expectNil(leads(&history, 6, 15))
        expect(leads(&history, 6, 19) != nil)
    }
}

@Suite struct StampHistoryTests {
    private func shows(
        _ history: inout StampHistory, _ index: UInt64, _ stamp: Int64, node: Int = 0
    ) -> String? {
        history.shows(group: GroupID(1), index: LogIndex(index), stamp: stamp, node: node)
    }

    @Test("the clock shows the same at the same index, and never less at a later one")
    func order() {
        var history = StampHistory()
        expectNil(shows(&history, 4, 100))
        expectNil(shows(&history, 9, 200))
        expectNil(shows(&history, 4, 100, node: 1))
        expect(history.agreementCount, equals: 1)
        expectNil(shows(&history, 6, 150, node: 1))
        expect(shows(&history, 9, 0, node: 1) != nil)
        expect(shows(&history, 7, 149, node: 1) != nil)
        expect(shows(&history, 7, 201, node: 1) != nil)
        expect(shows(&history, 12, 199) != nil)
        expectNil(history.shows(group: GroupID(2), index: LogIndex(9), stamp: 1, node: 0))
    }

    @Test("an allowed loss may rewrite the clock")
    func rewrite() {
        var history = StampHistory()
        expectNil(shows(&history, 4, 100))
        history.allowRewrite()
        expectNil(shows(&history, 4, 90))
    }
}
