import Expectations
import Primitives
import Testing

@testable import Node
@testable import Sessions

@Suite("Datagrams in place of a link") struct RaftDatagramTests {
    private static let node = NodeID(7)

    private static func after(_ milliseconds: Int) -> Instant {
        Instant.zero.advanced(milliseconds: 1_000 + milliseconds)
    }

    @Test(
        "are sent while the link has been silent for a while, and not for long",
        arguments: [(0, false), (149, false), (150, true), (10_149, true), (10_150, false)])
    func silence(milliseconds: Int, isSent: Bool) {
        var datagrams = RaftDatagrams(heartbeatMilliseconds: 50)
        expect(!datagrams.standIn(for: Self.node, now: Self.after(milliseconds)))
        datagrams.heard(Self.node, now: Self.after(0))
        expect(datagrams.standIn(for: Self.node, now: Self.after(milliseconds)), equals: isSent)
    }

    @Test("are sent for a while to a node that has missed shared heartbeats") func unheard() {
        var datagrams = RaftDatagrams(heartbeatMilliseconds: 50)
        datagrams.noteUnheard(by: Self.node, now: Self.after(0))
        for (milliseconds, isSent) in [(0, true), (299, true), (300, false)] {
            datagrams.heard(Self.node, now: Self.after(milliseconds))
            expect(datagrams.standIn(for: Self.node, now: Self.after(milliseconds)), equals: isSent)
        }
    }

    @Test("wait for three heartbeats, however long these are") func slowHeartbeats() {
        var datagrams = RaftDatagrams(heartbeatMilliseconds: 10_000)
        datagrams.heard(Self.node, now: Self.after(0))
        expect(!datagrams.standIn(for: Self.node, now: Self.after(29_999)))
        expect(datagrams.standIn(for: Self.node, now: Self.after(30_000)))
    }

    @Test("hold whole messages, in order, but no large one") func packing() {
        var generator = SeededGenerator(seed: 3)
        for _ in 0..<200 {
            var messages: [UInt8] = []
            var small: [[UInt8]] = []
            for number in 0..<generator.below(40) {
                let count =
                    generator.chance(percent: 10)
                    ? 1_097 + generator.below(9) : generator.below(300)
                let message = [UInt8](repeating: UInt8(number), count: count)
                messages.append(littleEndian: UInt32(count))
                messages += message
                if count + 4 <= 1_100 { small.append(message) }
            }
            let packed = RaftDatagrams.pack(messages)
            expect(packed.allSatisfy { 4...1_100 ~= $0.count })
            expect(packed.flatMap(Self.messages), equals: small)
        }
    }

    private static func messages(in datagram: [UInt8]) -> [[UInt8]] {
        var found: [[UInt8]] = []
        var reader = ByteReader(datagram)
        while let count = try? reader.read(UInt32.self, "length"),
            let message = try? reader.readBytes(Int(count), "message")
        {
            found.append(message)
        }
        return found
    }
}
