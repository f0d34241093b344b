import Expectations
import Primitives
import Testing

@testable import Runtime

@Suite struct TurnMeterTests {
    @Test func samplesShortTurnsAndMeasuresEveryLongOne() {
        var meter = TurnMeter()
        var (now, processor, readings): (UInt64, UInt64, Int) = (0, 0, 0)
        func turn(wall: UInt64, busy: UInt64) -> UInt64 {
            meter.eventCame(at: Instant(nanoseconds: now))
            now += wall
            processor += busy
            let took = meter.turnEnded(at: Instant(nanoseconds: now)) {
                readings += 1
                return processor
            }
            return took?.processor ?? 0
        }
        let longest = (0..<950).map { _ in turn(wall: 10_000, busy: 10_000) }.max()
        expect(readings == 10 && longest == 10_000)
        let preempted = turn(wall: 50_000_000, busy: 6_000_000)
        expect((6_000_000...7_000_000).contains(preempted))
    }

    @Test func reportsProcessorUsageEveryTenSeconds() {
        var meter = TurnMeter()
        func usage(second: UInt64, busySeconds: UInt64) -> Int? {
            _ = meter.turnEnded(at: Instant(nanoseconds: second * 1_000_000_000)) {
                busySeconds * 1_000_000_000
            }
            return meter.takeUsage()
        }
        expect(usage(second: 1, busySeconds: 1), equals: 0)
        expectNil(usage(second: 10, busySeconds: 9))
        expect(usage(second: 11, busySeconds: 10), equals: 90)
        expect(usage(second: 31, busySeconds: 11), equals: 5)
    }
}
