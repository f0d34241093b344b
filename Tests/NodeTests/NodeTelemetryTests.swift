import Expectations
import Primitives
import Telemetry
import Testing

@testable import ControlPlane

@Suite("The measurements of nodes") struct NodeTelemetryTests {
    private func at(_ milliseconds: Int) -> Instant {
        Instant.zero.advanced(milliseconds: milliseconds)
    }

    @Test("the loops' memory is summed, and expires") func memory() {
        var telemetry = NodeTelemetry(node: NodeID(1), loopCount: 2, staleMilliseconds: 100)
        telemetry.record(diskMilliseconds: 7, memory: MemoryUse(usedByteCount: 10), loop: 0)
        telemetry.record(diskMilliseconds: 3, memory: MemoryUse(usedByteCount: 20), loop: 1)
        expect(telemetry.diskMilliseconds, equals: 7)
        expect(telemetry.measureMemory(now: at(0)).usedByteCount, equals: 30)
        expect(telemetry.memory(of: NodeID(1), now: at(99))?.usedByteCount, equals: 30)
        expectNil(telemetry.memory(of: NodeID(1), now: at(100)))
    }

    @Test("a slow command outlasts its loop's next report, and is published once")
    func slowCommands() {
        var telemetry = NodeTelemetry(node: NodeID(1), loopCount: 2, staleMilliseconds: 100)
        var slow = LoopActivity()
        slow.slowCommands = [
            .init(seconds: 1, microseconds: 50_000, name: "get", key: [], client: "")
        ]
        telemetry.record(slow, loop: 1)
        telemetry.record(LoopActivity(), loop: 1)
        expect(telemetry.takeActivity(directory: nil, now: at(0)).slowCommands.count, equals: 1)
        expect(telemetry.takeActivity(directory: nil, now: at(1)).slowCommands.isEmpty)
    }
}
