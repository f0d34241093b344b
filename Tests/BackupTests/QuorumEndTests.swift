import Expectations
import Journal
import Primitives
import Testing

@testable import Backup

@Suite("The end of a majority's logs") struct QuorumEndTests {
    private func witness(
        _ replica: UInt64, term: UInt64 = 1, index: UInt64 = 5, until time: Int64 = 100,
        voters: [UInt64] = [1, 2, 3], outgoing: [UInt64] = []
    ) -> QuorumEnd.Witness {
        func members(_ ids: [UInt64]) -> [Member] {
            ids.map { Member(replica: ReplicaID($0), node: NodeID($0)) }
        }
        let end = StoredLogEnd(
            replica: ReplicaID(replica), term: Term(term), index: LogIndex(index), stamp: 0,
            configuration: Configuration(voters: members(voters), outgoing: members(outgoing)))
        return QuorumEnd.Witness(end: end, ranUntil: time)
    }

    @Test("is that of the latest term, not of the longest log") func bestLog() throws {
        let end = try require(QuorumEnd([witness(1, index: 9), witness(2, term: 2, index: 7)]))
        expect(end.term, equals: Term(2))
        expect(end.index, equals: LogIndex(7))
    }

    @Test("holds until a majority no longer ran") func time() {
        let (early, middle, late) = (
            witness(1, until: 10), witness(2, until: 20), witness(3, until: 30)
        )
        expect(QuorumEnd([early, late])?.time, equals: 10)
        expect(QuorumEnd([early, middle, late])?.time, equals: 20)
    }

    @Test("counts neither copies nor former members") func minority() {
        expect(QuorumEnd([witness(1), witness(1)]) == nil)
        expect(QuorumEnd([witness(1), witness(2, index: 6, voters: [2, 4, 5])]) == nil)
    }

    @Test("needs both majorities of a joint configuration") func joint() {
        let changing = witness(2, index: 6, voters: [2, 3, 4], outgoing: [1, 2, 3])
        expect(QuorumEnd([witness(1), changing]) == nil)
        expect(QuorumEnd([witness(4), changing]) == nil)
        expect(QuorumEnd([witness(3), changing])?.index, equals: LogIndex(6))
    }
}
