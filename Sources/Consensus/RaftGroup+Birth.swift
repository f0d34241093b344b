import Primitives

/// A group whose log goes on from an entry of another group's (docs/decisions/0053). Its replicas get their first state by
/// ``RaftGroup/restore(_:now:into:)``, each when it has applied that entry.
extension RaftGroup {
    /// The replica has just been made: it has confirmed no lease, and may vote at once.
    ///
    /// - Parameters:
    ///   - parent: What this node knows of the other group's clock.
    ///   - leadsParent: Whether this node leads that group. The replica then stands for election until the others are there.
    ///   - now: The present.
    package mutating func beginLife(parent: ClockReport, leadsParent: Bool, now: Moment) {
        refusalDeadline = now.boot
        promisedUntil = now.boot
        if case .running(let stamp) = parent { clock.inherit(stamp: stamp, now: now) }
        guard leadsParent else { return }
        eagerUntil = now.boot.advanced(milliseconds: 4 * settings.electionMilliseconds)
        electionDeadline = now.boot
    }

    /// The host knows that the recovered log is committed up to `index`, since it had applied that entry.
    package mutating func recall(committedThrough index: LogIndex) {
        precondition(index <= log.lastIndex, "committed \(index) in a log up to \(log.lastIndex)")
        commitIndex = max(commitIndex, index)
        matchedIndex = max(matchedIndex, index)
    }
}
