import Expectations
import Primitives
import Simulation
import Testing

@testable import Workloads

@Suite struct CanonicalHistoryTests {
    private let group = GroupID(3)

    @Test("replicas that applied the same entries agree, in whatever order they are seen")
    func agreement() {
        var history = CanonicalHistory()
        for index in [UInt64(1), 2, 9, 5] {
            expectNil(
                history.applied(group: group, index: LogIndex(index), hash: index * 7, node: 0))
        }
        expectNil(history.applied(group: group, index: LogIndex(9), hash: 63, node: 1))
        expectNil(history.applied(group: group, index: LogIndex(9), hash: 63, node: 0))
        expectNil(history.applied(group: group, index: LogIndex(4), hash: 1, node: 1))
        expect(history.entryAgreementCount, equals: 1)
    }

    @Test("different entries at one index of one group are found")
    func divergence() {
        var history = CanonicalHistory()
        expectNil(history.applied(group: group, index: LogIndex(4), hash: 10, node: 0))
        expectNil(history.applied(group: GroupID(2), index: LogIndex(4), hash: 11, node: 1))
        expect(history.applied(group: group, index: LogIndex(4), hash: 11, node: 1) != nil)
    }

    @Test("a node that applies another entry than before its restart is found")
    func rewriting() {
        var history = CanonicalHistory()
        expectNil(history.applied(group: group, index: LogIndex(4), hash: 10, node: 0))
        expect(history.applied(group: group, index: LogIndex(4), hash: 11, node: 0) != nil)
    }

    @Test("equal entries with different states are found")
    func states() {
        var history = CanonicalHistory()
        expectNil(history.holds(group: group, index: LogIndex(4), hash: 1, node: 0))
        expectNil(history.holds(group: group, index: LogIndex(4), hash: 1, node: 2))
        expect(history.stateAgreementCount, equals: 1)
        expect(history.holds(group: group, index: LogIndex(4), hash: 2, node: 1) != nil)
        expectNil(history.holds(group: group, index: LogIndex(5), hash: 2, node: 1))
    }

    @Test("two leaders of one term are found, those of two terms are none")
    func leaders() {
        func claim(_ history: inout CanonicalHistory, _ replica: UInt64, _ term: UInt64) -> String?
        {
            history.leads(
                group: group, term: Term(term), replica: ReplicaID(replica), node: Int(replica))
        }
        var history = CanonicalHistory()
        expectNil(claim(&history, 1, 5))
        expectNil(claim(&history, 1, 5))
        expectNil(claim(&history, 2, 6))
        expect(history.leaderCount, equals: 2)
        expect(claim(&history, 2, 5) != nil)
    }

    @Test("an allowed loss may rewrite what was applied, but not who led")
    func rewrite() {
        var history = CanonicalHistory()
        expectNil(history.applied(group: group, index: LogIndex(4), hash: 10, node: 0))
        expectNil(history.holds(group: group, index: LogIndex(4), hash: 1, node: 0))
        expectNil(
            history.leads(group: group, term: Term(2), replica: ReplicaID(1), node: 0))
        history.allowRewrite()
        expectNil(history.applied(group: group, index: LogIndex(4), hash: 11, node: 0))
        expectNil(history.holds(group: group, index: LogIndex(4), hash: 2, node: 0))
        expect(
            history.leads(group: group, term: Term(2), replica: ReplicaID(2), node: 1) != nil)
    }
}

@Suite struct MetadataHistoryTests {
    @Test("each epoch has one content, and no node goes back")
    func epochs() {
        var history = MetadataHistory(nodeCount: 2)
        expectNil(history.observe(epoch: 1, hash: 5, node: 0))
        expectNil(history.observe(epoch: 1, hash: 5, node: 1))
        expectNil(history.observe(epoch: 3, hash: 6, node: 1))
        expect(history.agreementCount, equals: 1)
        expect(history.observe(epoch: 2, hash: 9, node: 1) != nil)
        expect(history.observe(epoch: 3, hash: 7, node: 0) != nil)
    }

    @Test("a restarted node begins again from its disk")
    func restart() {
        var history = MetadataHistory(nodeCount: 1)
        expectNil(history.observe(epoch: 4, hash: 5, node: 0))
        history.restart(node: 0)
        expectNil(history.observe(epoch: 2, hash: 6, node: 0))
    }
}
