import EventLoop
import Expectations
import Primitives
import Testing

@Suite("TCP acknowledgements of a one-way link") struct AcknowledgementPacerTests {
    private struct Link {
        var pacer = AcknowledgementPacer()
        var now = Instant.zero.advanced(milliseconds: 1000)
        var isDelaying = false
        var unacknowledgedCount = 0
        var segmentCount = 0
        var stallCount = 0

        /// A sender whose window is full waits for the kernel's timer.
        mutating func receive(
            _ count: Int, byteCount: Int = 100, every pause: Int = 1, window: Int = 10
        ) {
            for _ in 0..<count {
                if unacknowledgedCount >= window {
                    now = now.advanced(milliseconds: 40)
                    (isDelaying, unacknowledgedCount) = (false, 0)
                    stallCount += 1
                }
                now = now.advanced(milliseconds: pause)
                let time = now
                let action = pacer.noteRead(messageCount: 1, byteCount: byteCount) { time }
                unacknowledgedCount += 1
                if !isDelaying || action != nil {
                    unacknowledgedCount = 0
                    segmentCount += 1
                }
                if action == .delay || action == .stopDelaying { isDelaying = action == .delay }
            }
        }
    }

    @Test("cover four small messages each") func busy() {
        var link = Link()
        link.receive(4000, window: 4)
        expect(link.segmentCount, atMost: 1020)
        expect(link.stallCount, equals: 0)
    }

    @Test("are not delayed on a quiet link, or for large messages") func undelayed() {
        var link = Link()
        link.receive(100, every: 50)
        link.receive(100, byteCount: 4000)
        expect(link.segmentCount, equals: 200)
        link.receive(100)
        expect(link.isDelaying)
        link.receive(1, byteCount: 4000)
        expect(!link.isDelaying)
    }

    @Test("rarely stall a sender whose window has shrunk") func smallWindow() {
        var link = Link()
        link.receive(5000, window: 2)
        let early = link.stallCount
        expect((1...11).contains(early))
        link.receive(8000, window: 2)
        expect(link.stallCount - early, atMost: 2)
    }

    @Test("are delayed again soon after each pause of the traffic") func bursts() {
        var link = Link()
        for _ in 0..<40 {
            link.receive(99)
            link.receive(1, every: 100)
        }
        expect(link.segmentCount, atMost: 1400)
    }
}
