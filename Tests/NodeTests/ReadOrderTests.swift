import Consensus
import Expectations
import Primitives
import Testing

@testable import Node

@Suite("The order of a connection's reads") struct ReadOrderTests {
    @Test("a read behind a postponed one doesn't overtake one that waits for its round")
    func postponedRead() throws {
        // Each read needs a round of heartbeats, and then a place in the log.
        let rig = try ClusterRig { $1.inlineWork = 0 }
        rig.link()
        let (reader, writer) = (rig.connect(0, .plain), rig.connect(0, .plain))
        let get = ["GET", "n"]
        expect(rig.run([["INCR", "n"]], on: writer), equals: ":1\r\n")
        rig.advance(milliseconds: 100)
        var held: [RaftMessage] = []
        rig.delivers = { _, to, message in
            guard to == 0, message.group == GroupID(1) else { return true }
            held.append(message)
            return false
        }
        expect(rig.run([get, get], on: reader), equals: "")
        // These confirm only the round of the first two reads.
        for message in exchange(&held, with: []) { rig.deliver(message) }
        expect(rig.run([get], on: reader) == "" && rig.run([["INCR", "n"]], on: writer) == "")
        rig.delivers = { _, _, _ in true }
        for message in held { rig.deliver(message) }
        rig.advance(milliseconds: 500)
        expect(rig.take(reader), equals: "$1\r\n1\r\n$1\r\n1\r\n$1\r\n2\r\n")
    }
}
