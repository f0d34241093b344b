import Expectations
import Primitives
import Testing
import Topology

@testable import ControlPlane

@Suite("A node's table of peers") struct PeerTableTests {
    private func at(_ milliseconds: Int) -> Instant {
        Instant.zero.advanced(milliseconds: milliseconds)
    }

    @Test("the shell is told of links only when they change") func links() {
        var (peers, effects) = (PeerTable(node: NodeID(1)), [ControlPlaneEffect]())
        let link = PeerLink(node: NodeID(2), address: Address(host: "b", port: 1), name: "")
        for _ in 0..<2 { peers.update([link], starts: StartHistory(), into: &effects) }
        expect(effects.count, equals: 1)
    }

    @Test("a survey is due after a period, or on request") func surveys() {
        var peers = PeerTable(node: NodeID(1))
        expect(peers.beginSurvey(periodMilliseconds: 100, now: at(0)))
        expect(!peers.beginSurvey(periodMilliseconds: 100, now: at(99)))
        expect(peers.beginSurvey(periodMilliseconds: 100, now: at(100)))
        peers.requestSurvey()
        expect(peers.beginSurvey(periodMilliseconds: 100, now: at(101)))
    }

    @Test("loop ports become stale unless they are repeated") func loopPorts() {
        var peers = PeerTable(node: NodeID(1))
        expect(peers.record(loopPorts: [7], of: NodeID(2), now: at(0)))
        expect(!peers.record(loopPorts: [7], of: NodeID(2), now: at(50)))
        expect(peers.staleLoopPorts(after: 100, now: at(149)), equals: [])
        expect(peers.staleLoopPorts(after: 100, now: at(150)), equals: [NodeID(2)])
    }
}
