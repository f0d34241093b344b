import NodeProtocol
import Primitives

/// Measures how fast each shard is copied to its learner, from the reports of its leader.
struct MoveRates: Sendable {
    private var copies = SortedMap<GroupID, (learner: Member, estimator: CompletionEstimator)>()

    mutating func record(_ leader: GroupStatus, now: Instant) {
        guard leader.group != .metadata, let learner = leader.configuration.learners.first else {
            copies[leader.group] = nil
            return
        }
        let remainder = 100 - leader.copiedPercent
        var estimator = CompletionEstimator()
        // A copy that starts over is measured again.
        if let known = copies[leader.group], known.learner == learner,
            remainder <= known.estimator.remainder ?? 100
        {
            estimator = known.estimator
        }
        estimator.record(remainder: remainder, now: now)
        copies[leader.group] = (learner, estimator)
    }

    /// `nil` while the move makes no measurable progress.
    func bytesPerSecond(of move: ClusterStatus.MoveStatus, now: Instant) -> Double? {
        guard let copy = copies[move.shard], copy.learner.node == move.to else { return nil }
        return copy.estimator.rate(now: now).map { max(1, $0 / 100 * Double(move.byteCount)) }
    }
}
