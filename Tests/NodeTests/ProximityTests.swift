import Consensus
import Expectations
import NodeProtocol
import Primitives
import Testing

@testable import Node

@Suite("Event loops act on the distances between nodes") struct ProximityTests {
    @Test(
        "a deferring follower leaves the election to the other", arguments: [1, 2], [false, true])
    func deferral(node: Int, isCrash: Bool) throws {
        let rig = try ClusterRig()
        rig.link()
        var proximity = Proximity()
        proximity.deferringGroups = [GroupID(1)]
        rig.tell(node, .proximity(proximity))
        rig.advance(milliseconds: 200)
        rig.crash(0)
        if isCrash { rig.refuseConnections(to: 0) }
        rig.advance(milliseconds: isCrash ? 200 : 620)
        expect(rig.leader(of: 1), equals: 3 - node)
    }

    @Test("it campaigns without delay if the other's log is shorter") func longerLog() throws {
        let rig = try ClusterRig()
        rig.link()
        var proximity = Proximity()
        proximity.deferringGroups = [GroupID(1)]
        rig.tell(2, .proximity(proximity))
        rig.delivers = { _, to, _ in to != 1 }
        expect(rig.run([["SET", "k", "v"]], on: rig.connect(0, .plain)), equals: "+OK\r\n")
        rig.delivers = { _, _, _ in true }
        rig.crash(0)
        rig.advance(milliseconds: 620)
        expect(rig.leader(of: 1), equals: 2)
    }

    @Test(
        "a long value has more parts in flight over a long round trip",
        arguments: [(0, 2), (70, 8)])
    func window(roundTrip: Int, partCount: Int) throws {
        let rig = try ClusterRig { $1.partByteCount = 100 }
        rig.link()
        var proximity = Proximity()
        for node in 1...2 where roundTrip > 0 {
            proximity.roundTrips[ClusterRig.nodeID(node)] = roundTrip
        }
        rig.tell(0, .proximity(proximity))
        var sentCount = 0
        rig.delivers = { _, to, message in
            if case .append(let append) = message.body, to == 1, message.group == GroupID(1) {
                sentCount += append.entries.count
            }
            return to != 0
        }
        let client = rig.connect(0, .plain)
        let early = rig.run([["SET", "k", String(repeating: "v", count: 5000)]], on: client)
        expect(sentCount, equals: partCount)
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 250)
        expect(early + rig.take(client), equals: "+OK\r\n")
    }
}
