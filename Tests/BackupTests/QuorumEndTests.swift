import Expectations
import Journal
import Primitives
import Testing

@testable import Backup

@Suite("The end of a majority's logs") struct QuorumEndTests {
    private func log(
        _ replica: UInt64, term: UInt64 = 1, index: UInt64 = 5,
        voters: [UInt64] = [1, 2, 3], outgoing: [UInt64] = []
    ) -> StoredLogEnd {
        func members(_ ids: [UInt64]) -> [Member] {
            ids.map { Member(replica: ReplicaID($0), node: NodeID($0)) }
        }
        return StoredLogEnd(
            replica: ReplicaID(replica), term: Term(term), index: LogIndex(index), stamp: 0,
            configuration: Configuration(voters: members(voters), outgoing: members(outgoing)))
    }

    @Test("is that of the latest term, not of the longest log") func bestLog() throws {
        let end = try require(QuorumEnd([log(1, index: 9), log(2, term: 2, index: 7)]))
        expect(end.term, equals: Term(2))
        expect(end.index, equals: LogIndex(7))
    }

    @Test("counts neither copies nor former members") func minority() {
        expect(QuorumEnd([log(1), log(1)]) == nil)
        expect(QuorumEnd([log(1), log(2, index: 6, voters: [2, 4, 5])]) == nil)
    }

    @Test("needs both majorities of a joint configuration") func joint() {
        let changing = log(2, index: 6, voters: [2, 3, 4], outgoing: [1, 2, 3])
        expect(QuorumEnd([log(1), changing]) == nil)
        expect(QuorumEnd([log(4), changing]) == nil)
        expect(QuorumEnd([log(3), changing])?.index, equals: LogIndex(6))
    }
}
