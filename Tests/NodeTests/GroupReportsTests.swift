import Expectations
import NodeProtocol
import Primitives
import Testing

@testable import ControlPlane

@Suite("The reports of Raft groups") struct GroupReportsTests {
    private func at(_ milliseconds: Int) -> Instant {
        Instant.zero.advanced(milliseconds: milliseconds)
    }

    @Test("a deposed leader's report is ignored, and a report expires") func leaders() {
        var groups = GroupReports(node: NodeID(1), staleMilliseconds: 100)
        _ = groups.record(.sample(term: 2), leader: NodeID(2), now: at(0))
        _ = groups.record(.sample(term: 1), leader: NodeID(3), now: at(50))
        expect(groups.fresh(.metadata, now: at(99))?.leader, equals: NodeID(2))
        expect(!groups.hasLeader(.metadata, now: at(100)))
    }

    @Test("requests are counted only within a term") func requests() {
        var groups = GroupReports(node: NodeID(1), staleMilliseconds: 100)
        func served(_ count: Int, term: UInt64) -> Int {
            var status = GroupStatus.sample(term: term)
            status.requestCount = count
            return groups.record(status, leader: NodeID(2), now: .zero)
        }
        expect([served(10, term: 1), served(15, term: 1), served(40, term: 2)], equals: [0, 5, 0])
    }

    @Test("a metadata leader is current once it has applied the log that it began with")
    func currency() {
        var groups = GroupReports(node: NodeID(1), staleMilliseconds: 100)
        func isCurrent(after status: GroupStatus) -> Bool {
            _ = groups.record(own: status, loop: 0)
            return groups.isMetadataCurrent
        }
        expect(!isCurrent(after: .sample(applied: 3, last: 5)))
        expect(isCurrent(after: .sample(applied: 5, last: 9)))
        expect(!isCurrent(after: .sample(term: 2, applied: 5, last: 9)))
        groups.drop(quarantined: [.init(group: .metadata, replica: ReplicaID(1), reason: "")])
        expectNil(groups.ledMetadata)
    }
}
