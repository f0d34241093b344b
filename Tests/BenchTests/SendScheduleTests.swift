import Expectations
import Primitives
import Testing

@testable import Bench

@Suite("Send schedule")
struct SendScheduleTests {
    @Test("connections take turns, and rounding doesn't accumulate")
    func dueTimes() throws {
        var plan = BenchPlan(addresses: [Address(host: "127.0.0.1", port: 1)])
        expectNil(SendSchedule(plan, connection: 0, start: 0))
        (plan.clientCount, plan.pipeline, plan.requestsPerSecond) = (3, 2, 6000)
        var schedule = try require(SendSchedule(plan, connection: 1, start: 7))
        expect(schedule.nextDue, equals: 333_340)
        for _ in 0..<1000 { schedule.advance() }
        expect(schedule.nextDue, equals: 1_000_333_340)
    }
}
