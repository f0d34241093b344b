import Expectations
import NodeProtocol
import Primitives
import Testing
import Topology

@testable import ControlPlane

@Suite("A busy node is not taken for a distant one") struct DistanceWatchTests {
    private struct Rig {
        private let own = ClusterRig.nodeID(0)
        private let peer = ClusterRig.nodeID(1)
        private var watch = DistanceWatch()
        private var now = Instant.zero

        /// Returns the reported distance after these measurements.
        mutating func measure(_ fastest: Int, _ upperQuartile: Int, seconds: Int) -> Int? {
            let trip = DistanceWatch.RoundTrip(
                peer: peer, fastest: fastest, upperQuartile: upperQuartile)
            for _ in 0..<seconds {
                now = now.advanced(milliseconds: 1000)
                _ = watch.measure([trip], on: own, in: ClusterMetadata(), now: now)
            }
            return watch.distances.roundTrip(own, peer)
        }
    }

    @Test("bursts of load change nothing") func bursts() {
        var rig = Rig()
        for _ in 0..<3 {
            expectNil(rig.measure(0, 1, seconds: 1))
            expectNil(rig.measure(30, 35, seconds: 50))
            expectNil(rig.measure(30, 90, seconds: 490))
            expectNil(rig.measure(30, 35, seconds: 50))
        }
    }

    @Test("a longer round trip counts once it has lasted", arguments: [(75, 60), (150, 600)])
    func rise(upperQuartile: Int, seconds: Int) {
        var rig = Rig()
        expectNil(rig.measure(0, 1, seconds: 1))
        expectNil(rig.measure(70, upperQuartile, seconds: seconds))
        expect(rig.measure(70, upperQuartile, seconds: 1), equals: 70)
    }

    @Test("the first round trip and a shorter one count at once") func fall() {
        var rig = Rig()
        expect(rig.measure(70, 150, seconds: 1), equals: 70)
        expect(rig.measure(66, 70, seconds: 1), equals: 70)
        expect(rig.measure(1, 90, seconds: 1), equals: 1)
    }
}
