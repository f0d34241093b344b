import Expectations
import Node
import Primitives
import Testing

@Suite("Slot maps while a leader is unavailable") struct SlotMapHoldTests {
    @Test("a stopping node that still leads is not named, although its links are up")
    func stoppingLeader() throws {
        let rig = try ClusterRig()
        rig.link()
        rig.tell(1, .absentNodes([ClusterRig.nodeID(0)]))
        let (map, redirected) = (rig.connect(1), rig.connect(1))
        expect(rig.run([["CLUSTER", "SLOTS"]], on: map).isEmpty)
        expect(rig.run([["GET", "{b}"]], on: redirected).isEmpty)
        rig.lead(2)
        rig.advance(milliseconds: 20)
        expect(rig.take(redirected), equals: "-MOVED 3300 node2:7000\r\n")
    }

    @Test("an earlier outage in the same term doesn't shorten the wait")
    func secondOutage() throws {
        let rig = try ClusterRig()
        rig.link()
        for _ in 0..<2 {
            rig.unlink(0)
            let client = rig.connect(1)
            expect(rig.run([["CLUSTER", "SLOTS"]], on: client).isEmpty)
            rig.advance(milliseconds: 3500)
            expect(rig.take(client).contains("node0\r\n"))
            rig.link()
        }
    }
}
