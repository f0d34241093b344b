import Primitives
import Telemetry

/// Combines the work of a node's lagging replicas into one phase with an estimate.
struct CatchUpTracker: Sendable {
    /// The remaining work of one replica.
    struct Work: Sendable {
        var group: GroupID
        /// Bytes of a snapshot, or the applied and the last log index.
        var progress: CatchUpProgress
        /// Whether the replica can proceed without more input from a leader.
        var isActive: Bool
    }

    private var phase: CatchUpProgress.Phase?
    /// Includes replicas that have finished the phase, so that the totals don't shrink.
    private var ranges = SortedMap<GroupID, (start: Int, position: Int, end: Int)>()
    private var estimator = CompletionEstimator()
    private var wasAdvancing = false

    /// Takes a periodic sample of all lagging replicas.
    ///
    /// - Returns: The node's progress; `nil` if no replica lags.
    mutating func sample(_ work: [Work], now: Instant) -> CatchUpProgress? {
        guard !work.isEmpty else {
            self = Self()
            return nil
        }
        let current = earliestPhase(of: work)
        if current != phase { self = Self() }
        phase = current
        let before = sums
        let members = work.filter { $0.progress.phase == current }
        advance(members)
        let (done, total) = sums
        // Another snapshot adds to the remainder without saying anything about the rate.
        if current != .applyingLog, total != before.total { estimator = CompletionEstimator() }
        estimator.record(remainder: total - done, now: now)
        let isAdvancing = done > before.done || members.contains(where: \.isActive)
        defer { wasAdvancing = isAdvancing }
        // Two samples can see the same report, so one without a change proves nothing.
        if current == .applyingLog, !isAdvancing, !wasAdvancing {
            return CatchUpProgress(.waiting)
        }
        return CatchUpProgress(
            current, done: done, total: total, seconds: estimator.seconds(now: now))
    }

    private func earliestPhase(of work: [Work]) -> CatchUpProgress.Phase {
        let order: [CatchUpProgress.Phase] = [.receivingSnapshot, .loadingSnapshots]
        return order.first { candidate in
            work.contains { $0.progress.phase == candidate && ($0.isActive || candidate == phase) }
        } ?? .applyingLog
    }

    private mutating func advance(_ members: [Work]) {
        for (group, range) in ranges { ranges[group]?.position = range.end }
        for member in members {
            let position = member.progress.done
            let start = phase == .applyingLog ? ranges[member.group]?.start ?? position : 0
            ranges[member.group] = (min(start, position), position, member.progress.total)
        }
    }

    private var sums: (done: Int, total: Int) {
        var (done, total) = (0, 0)
        for range in ranges.values {
            done += min(range.position - range.start, Self.amountLimit)
            total += min(range.end - range.start, Self.amountLimit)
        }
        return (done, total)
    }

    /// Keeps sums from overflowing, whatever index a peer reports.
    private static let amountLimit = 1 << 44
}
