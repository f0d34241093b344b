import Expectations
import Primitives
import Testing

@testable import PubSub

@Suite struct MonitorBuffersTests {
    private let now = ComponentRig.now

    @Test("each poller gets each line once, until it stops polling") func polls() {
        var buffers = MonitorBuffers()
        buffers.add([1])
        expect(buffers.take(for: 7, now: now), equals: [])
        buffers.add([2])
        expect(buffers.take(for: 8, now: now), equals: [])
        buffers.add([3])
        expect(buffers.take(for: 7, now: now), equals: [2, 3])
        expect(buffers.take(for: 7, now: now), equals: [])
        expect(buffers.take(for: 8, now: now), equals: [3])
        buffers.removeIdle(now: now.boot.advanced(milliseconds: 3000))
        expect(buffers.isEmpty)
    }

    @Test("lines beyond the limit are counted") func overflow() {
        var buffers = MonitorBuffers()
        _ = buffers.take(for: 7, now: now)
        buffers.add([UInt8](repeating: 0, count: 5 << 20))
        let text = String(decoding: buffers.take(for: 7, now: now), as: UTF8.self)
        expect(text.hasPrefix("+") && text.hasSuffix("\"(1 commands omitted)\"\r\n"))
    }
}
