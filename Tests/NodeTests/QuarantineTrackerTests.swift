import Expectations
import NodeProtocol
import Primitives
import Testing
import Topology

@testable import ControlPlane

@Suite("The reports of quarantined replicas") struct QuarantineTrackerTests {
    private func at(_ milliseconds: Int) -> Instant {
        Instant.zero.advanced(milliseconds: milliseconds)
    }

    private let lost = QuarantinedReplica(
        group: .metadata, replica: ReplicaID(1), reason: "corrupt")

    @Test("a change is reported at once, and then once a period") func schedule() {
        var tracker = QuarantineTracker(
            node: NodeID(1), loopCount: 2, periodMilliseconds: 100, now: at(0))
        expect(tracker.takeDueReport(in: ClusterMetadata(), now: at(0)), equals: [])
        tracker.update([lost], loop: 1, now: at(10))
        expect(tracker.takeDueReport(in: ClusterMetadata(), now: at(10)), equals: [lost])
        tracker.update([lost], loop: 1, now: at(20))
        expect(tracker.takeDueReport(in: ClusterMetadata(), now: at(109)), equals: [])
        expect(tracker.takeDueReport(in: ClusterMetadata(), now: at(110)), equals: [lost])
    }

    @Test("a report expires after three periods, but its replicas stay unusable") func expiry() {
        var tracker = QuarantineTracker(
            node: NodeID(1), loopCount: 1, periodMilliseconds: 100, now: at(0))
        tracker.record([lost], of: NodeID(2), now: at(0))
        expect(tracker.reported(now: at(299)).map(\.node), equals: [NodeID(2)])
        expect(tracker.reported(now: at(300)).isEmpty)
        expect(tracker.all, equals: [lost])
    }
}
