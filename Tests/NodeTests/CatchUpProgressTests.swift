import Expectations
import Primitives
import Testing

@testable import ControlPlane
@testable import Node
@testable import Telemetry

private func at(_ seconds: Int) -> Instant { Instant.zero.advanced(milliseconds: 1000 * seconds) }

@Suite("Progress of a catch-up") struct CatchUpProgressTests {
    /// Remainders, one per second, and the estimate after the last.
    static let histories: [([Int], Int?)] = [
        ([100, 100, 100, 100], nil),
        ([100, 90], nil),
        ([100, 90, 80], 8),
        ([100, 100, 100, 100, 100, 99, 89, 79], 8),
        ([100, 90, 80, 80, 80, 80, 80], nil),
        ([100, 90, 80, 80, 80, 80, 80, 60, 40], 2),
        ([100, 110, 120, 130], nil),
        ([900, 500, 100, 101, 102, 103], nil),
        ([12, 11, 11, 11, 11, 11, 10, 10, 10, 10, 10], 50),
    ]

    @Test("is estimated from the measured rate, and only while it advances", arguments: histories)
    func estimate(remainders: [Int], seconds: Int?) {
        var estimator = CompletionEstimator()
        for (second, remainder) in remainders.enumerated() {
            estimator.record(remainder: remainder, now: at(second))
        }
        expect(estimator.seconds(now: at(remainders.count - 1)), equals: seconds)
    }

    private func work(
        _ group: UInt32, _ phase: CatchUpProgress.Phase, _ done: Int, of total: Int,
        isActive: Bool = true
    ) -> CatchUpTracker.Work {
        .init(
            group: GroupID(group), progress: CatchUpProgress(phase, done: done, total: total),
            isActive: isActive)
    }

    @Test("keeps counting the replicas that have finished a phase") func totals() {
        var tracker = CatchUpTracker()
        let applying = work(1, .applyingLog, 5000, of: 5400)
        _ = tracker.sample(
            [work(1, .loadingSnapshots, 50, of: 100), work(2, .loadingSnapshots, 0, of: 900)],
            now: at(0))
        _ = tracker.sample([applying, work(2, .loadingSnapshots, 100, of: 900)], now: at(1))
        expect(
            tracker.sample([applying, work(2, .loadingSnapshots, 300, of: 900)], now: at(2)),
            equals: CatchUpProgress(.loadingSnapshots, done: 400, total: 1000, seconds: 3))
        expect(
            tracker.sample([applying], now: at(3)),
            equals: CatchUpProgress(.applyingLog, total: 400))
        expectNil(tracker.sample([], now: at(4)))
    }

    @Test("allows for new writes, and waits when nothing arrives") func log() {
        var tracker = CatchUpTracker()
        let samples = [0, 100, 200, 200, 200].enumerated().map { second, applied in
            tracker.sample(
                [work(1, .applyingLog, applied, of: 1000 + 50 * second, isActive: false)],
                now: at(second))
        }
        expect(
            samples[2], equals: CatchUpProgress(.applyingLog, done: 200, total: 1100, seconds: 18))
        expect(samples.map { $0?.phase == .waiting }, equals: [true, false, false, false, true])
    }

    @Test("is sent only to peers that can read it", arguments: [nil, 3])
    func wire(seconds: Int?) throws {
        let progress = CatchUpProgress(.receivingSnapshot, done: 1, total: 2, seconds: seconds)
        let plain = ControlPlaneMessage.condition([], isSlow: false, memory: nil)
        let message = ControlPlaneMessage.condition(
            [], isSlow: false, memory: nil, progress: progress)
        let amounts: [UInt8] = [2, 3, 1, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0]
        let estimate: [UInt8] = seconds == nil ? [255, 255, 255, 255] : [3, 0, 0, 0]
        expect(message.encode(), equals: plain.encode() + amounts + estimate)
        try expect(ControlPlaneMessage(decoding: message.encode()), equals: message)
        expect(message.encode(for: FeatureVersion.longCommands - 1), equals: plain.encode())
    }

    @Test("reports a copied data directory only to peers that know the flag") func copyFlag() throws
    {
        let plain = ControlPlaneMessage.condition([], isSlow: false, memory: nil)
        let message = ControlPlaneMessage.condition([], isSlow: false, memory: nil, isCopy: true)
        expect(message.encode(), equals: plain.encode() + [8])
        try expect(ControlPlaneMessage(decoding: message.encode()), equals: message)
        expect(message.encode(for: FeatureVersion.failover - 1), equals: plain.encode())
    }
}
