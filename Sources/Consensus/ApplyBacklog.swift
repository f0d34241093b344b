import Primitives

/// Estimates whether a replica needs long to apply the entries that another replica has applied already.
///
/// An entry's size doesn't tell its cost, so the estimate multiplies the missing entries by the replica's recent time per entry. An entry
/// that no replica has finished doesn't count: no other leader would answer sooner.
struct ApplyBacklog: Sendable {
    /// About the duration of a failover.
    private static let limitMilliseconds = 250
    private static let sampleMilliseconds = 50

    /// The replica's applied index; zero while it is unknown.
    private(set) var appliedIndex = LogIndex.zero
    /// The goal of the last estimate above the limit. Cheap entries among long ones thus don't end a backlog.
    private var end = LogIndex.zero
    /// The start of the current measurement, while the replica is behind.
    private var sample: (index: LogIndex, at: Instant)?

    var isLong: Bool { appliedIndex < end }

    /// Records that the replica has applied up to `applied`, and another one up to `goal`.
    mutating func note(applied: LogIndex, goal: LogIndex, now: Instant) {
        appliedIndex = applied
        guard applied > .zero, applied < goal else {
            (end, sample) = (.zero, nil)
            return
        }
        guard let start = sample, start.index <= applied else {
            sample = (applied, now)
            return
        }
        let (elapsed, count) = (now.milliseconds(since: start.at), applied - start.index)
        guard elapsed >= Self.sampleMilliseconds else { return }
        let estimate = Double(goal - applied) * Double(elapsed) / Double(max(1, count))
        if estimate > Double(Self.limitMilliseconds) { end = goal }
        if count > 0 { sample = (applied, now) }
    }
}

extension RaftGroup {
    /// Whether this replica needs long to apply what another one has applied.
    package var hasApplyBacklog: Bool { applyBacklog.isLong }

    /// Tells the group how far the host has applied the log; called before each tick. With zero, the replica takes no part in the comparison.
    package mutating func noteApplied(_ index: LogIndex, now: Moment) {
        applyBacklog.note(applied: index, goal: furthestAppliedIndex, now: now.boot)
    }

    /// Hands over to a voter that could serve at once, if this replica has won an election and still has a long backlog from earlier
    /// terms. It tries once per term, and never after a transfer: the previous leader may be stopping.
    package mutating func handOverBacklog(now: Moment, into effects: inout [RaftEffect]) {
        guard role == .leader, mayHandOverBacklog, applyBacklog.isLong,
            applyBacklog.appliedIndex < readFloor, let successor = successor(now: now),
            let position = followerPosition(successor.replica),
            followers[position].applyBacklog.appliedIndex >= readFloor
        else { return }
        mayHandOverBacklog = !transferLeadership(to: successor.replica, now: now, into: &effects)
    }

    /// Records the applied index in a heartbeat or its response.
    mutating func notePeerApplied(_ message: RaftMessage, now: Moment) {
        peerAppliedIndex = max(peerAppliedIndex, message.appliedIndex)
        guard let position = followerPosition(message.from.replica) else { return }
        let goal = max(furthestAppliedIndex, applyBacklog.appliedIndex)
        followers[position].applyBacklog.note(
            applied: message.appliedIndex, goal: goal, now: now.boot)
    }

    /// A forced recovery can discard entries that a peer had applied, hence the limit.
    private var furthestAppliedIndex: LogIndex { min(peerAppliedIndex, commitIndex) }
}
