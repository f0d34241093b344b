import Consensus
import Expectations
import Primitives
import Testing

@testable import Node
@testable import Replication

@Suite("A shard's cached view") struct CachedViewTests {
    @Test("is paused by a leadership transfer that starts without a message")
    func silentTransfer() throws {
        let rig = try ClusterRig()
        // Node 2 has been sent every entry, but has not acknowledged the last one.
        var sentCount = 0
        rig.delivers = { _, to, _ in
            sentCount += 1
            return to != 2
        }
        try require(rig.run([["INCR", "{b}"]], on: rig.connect(0)) == ":1\r\n")
        sentCount = 0
        let pauses = rig.withReplica(on: 0) { core, shard in
            let before = core.replicas.view(of: shard, now: rig.now)
            core.replicas.transfer(
                GroupID(1), to: ClusterRig.nodeID(2), now: rig.now, using: &core.services)
            return [before.isPaused, core.replicas.view(of: shard, now: rig.now).isPaused]
        }
        rig.settle()
        try require(sentCount == 0)
        expect(pauses, equals: [false, true])
    }
}
