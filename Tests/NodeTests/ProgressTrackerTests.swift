import Expectations
import NodeProtocol
import Primitives
import Testing
import Topology

@testable import ControlPlane

@Suite("The progress of a node's replicas") struct ProgressTrackerTests {
    private func at(_ milliseconds: Int) -> Instant {
        Instant.zero.advanced(milliseconds: milliseconds)
    }

    @Test("a replica is current once it has applied the log of the round's start") func rounds() {
        var groups = GroupReports(node: NodeID(2), staleMilliseconds: 1000)
        var progress = ProgressTracker(behindMilliseconds: 500)
        func isBehind(replica: UInt64 = 2, applied: UInt64, of last: UInt64, now: Instant) -> Bool {
            _ = groups.record(.sample(last: last), leader: NodeID(1), now: now)
            _ = groups.record(own: .sample(replica: replica, applied: applied), loop: 0)
            progress.update(.metadata, from: groups, now: now)
            return !progress.behind(groups, on: NodeID(2), in: ClusterMetadata(), now: now).isEmpty
        }
        expect(isBehind(applied: 5, of: 10, now: at(100)))
        expect(!isBehind(applied: 10, of: 20, now: at(200)))
        expect(progress.metadataCurrentAt, equals: at(100))
        expect(isBehind(applied: 19, of: 30, now: at(600)))
        // A rebuilt replica starts over.
        expect(isBehind(replica: 3, applied: 20, of: 30, now: at(610)))
        expect(!progress.hasCaughtUpMetadata)
    }
}
