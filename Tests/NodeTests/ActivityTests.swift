import Expectations
import Primitives
import Testing

@testable import ControlPlane
@testable import Node
@testable import Telemetry

@Suite("What nodes do for clients") struct ActivityTests {
    private func activity(
        _ rate: Int, long: Int = 0, failures: Int = 0, slow: [Int64] = []
    ) -> NodeActivity {
        var activity = NodeActivity()
        activity.requestRate = rate
        activity.failureRate = failures
        activity.longMicroseconds = long
        activity.slowCommands = slow.map {
            SlowCommand(
                seconds: 1, microseconds: $0, name: "GET", key: Array("k".utf8), client: "c")
        }
        return activity
    }

    private func time(_ seconds: Int) -> Instant { .zero.advanced(milliseconds: seconds * 1000) }

    @Test("is kept for ten minutes, with gaps where a node said nothing")
    func samples() throws {
        var history = ActivityHistory()
        let (first, second) = (NodeID(1), NodeID(2))
        for second in 0..<700 where !(690..<694).contains(second) {
            history.add(activity(second), of: first, now: time(second))
        }
        history.add(activity(100, long: 7, failures: 1), of: second, now: time(698))
        history.add(activity(200, long: 5), of: second, now: time(699))
        let samples = history.samples(now: time(700))
        expect(samples.map(\.node), equals: [first, second])
        expect(samples.allSatisfy { $0.samples.count == 300 })
        // Each is the mean of two seconds.
        expect(samples[0].samples.first, equals: samples[0].samples[0])
        expect(samples[0].samples[0]?.requestRate, equals: 100)
        expect(
            samples[0].samples.suffix(6).map { $0?.requestRate },
            equals: [688, nil, nil, 694, 696, 698])
        let last = try require(samples[1].samples.last ?? nil)
        expect(last.requestRate == 150 && last.failureRate == 1 && last.longMicroseconds == 7)
        expect(samples[1].samples.dropLast().allSatisfy { $0 == nil })
        expect(history.samples(now: time(2000)).allSatisfy { $0.samples.allSatisfy { $0 == nil } })
        // Who is gone for so long is forgotten.
        history.add(activity(1), of: second, now: time(2000))
        expect(history.samples(now: time(2000)).map(\.node), equals: [second])
    }

    @Test("has the slowest commands of ten minutes")
    func slowCommands() {
        var history = ActivityHistory()
        for second in 0..<30 {
            history.add(activity(1, slow: [Int64(second)]), of: NodeID(1), now: time(second))
        }
        expect(
            history.slowCommands.map(\.command.microseconds),
            equals: (10..<30).reversed().map { $0 })
        history.add(activity(1), of: NodeID(1), now: time(625))
        expect(
            history.slowCommands.map(\.command.microseconds),
            equals: (25..<30).reversed().map { $0 })
    }

    @Test("holds little of a client's name and of a key, however long they are")
    func longNames() throws {
        let watch = FakeStopwatch()
        let rig = try LoopRig { $0.stopwatch = { watch.read() } }
        rig.found()
        let client = rig.connect()
        let long = String(repeating: "a", count: 100_000)
        _ = rig.run([["CLIENT", "SETNAME", long]], on: client)
        watch.takes(microseconds: 20_000)
        _ = rig.run([["GET", long]], on: client)
        rig.advance(milliseconds: 1100)
        let slow = rig.controlPlanePosts.flatMap { message -> [SlowCommand] in
            if case .activity(let activity) = message { activity.slowCommands } else { [] }
        }
        expect(slow.map(\.key.count), equals: [64])
        expect(slow.allSatisfy { $0.client.utf8.count < 200 })
    }

    @Test("is told by each loop once a second, without values")
    func loops() throws {
        let watch = FakeStopwatch()
        let rig = try LoopRig { $0.stopwatch = { watch.read() } }
        rig.found()
        let client = rig.connect()
        rig.advance(milliseconds: 1000)
        watch.takes(microseconds: 20_000)
        _ = rig.run([["SET", "name", "secret"], ["ECHO", "secret"]], on: client)
        watch.takes(microseconds: 1)
        _ = rig.run(Array(repeating: ["PING"], count: 20), on: client)
        rig.advance(milliseconds: 1100)
        let told = rig.controlPlanePosts.compactMap { message -> LoopActivity? in
            if case .activity(let activity) = message { activity } else { nil }
        }
        let slow = told.flatMap(\.slowCommands)
        expect(slow.map(\.name).sorted(), equals: ["ECHO", "SET"])
        expect(slow.map { String(decoding: $0.key, as: UTF8.self) }.sorted(), equals: ["", "name"])
        expect(told.contains { $0.requestRate > 0 })
        rig.advance(milliseconds: 3000)
        let later = rig.controlPlanePosts.compactMap { message -> LoopActivity? in
            if case .activity(let activity) = message { activity } else { nil }
        }
        expect(later.count, atLeast: told.count + 2)
        expect(later.last?.requestRate == 0 && later.last?.slowCommands.isEmpty == true)
    }
}
