import Expectations
import NodeProtocol
import Primitives
import Testing

@testable import ControlPlane

@Suite("The decision of a forced recovery") struct ForcedRecoveryTests {
    private func at(_ milliseconds: Int) -> Instant {
        Instant.zero.advanced(milliseconds: milliseconds)
    }

    private func decide(_ recovery: inout ForcedRecovery, now: Instant) -> [GroupID]? {
        recovery.decide(
            own: [LogEnd(.sample(last: 5))], survivors: [NodeID(2)], unusable: [], mayPromote: true,
            now: now)?.outdated
    }

    @Test("it waits for every survivor, happens once, and excludes a replaced replica") func once()
    {
        var recovery = ForcedRecovery(node: NodeID(1), timeoutMilliseconds: 100)
        recovery.begin(without: [NodeID(3)], now: at(0))
        expectNil(decide(&recovery, now: at(0)))
        var later = GroupStatus.sample(last: 9)
        later.configuration = Configuration(voters: [Member(replica: ReplicaID(2), node: NodeID(2))]
        )
        recovery.record([LogEnd(later)], of: NodeID(2), now: at(10))
        expect(decide(&recovery, now: at(10)), equals: [.metadata])
        expectNil(decide(&recovery, now: at(10)))
    }

    @Test("a report that precedes the request counts until it expires", arguments: [99, 100])
    func early(milliseconds: Int) {
        var recovery = ForcedRecovery(node: NodeID(1), timeoutMilliseconds: 100)
        recovery.record([], of: NodeID(2), now: at(0))
        recovery.begin(without: [], now: at(milliseconds))
        expect(decide(&recovery, now: at(milliseconds)) != nil, equals: milliseconds < 100)
    }
}
