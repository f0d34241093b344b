import Primitives

/// A group whose log goes on from an entry of another group's (docs/decisions/0053). Its replicas get their first state by
/// ``RaftGroup/restore(_:now:into:)``, each when it has applied that entry.
extension RaftGroup {
    /// The replica has just been made: it has confirmed no lease, and may vote at once.
    ///
    /// - Parameters:
    ///   - leadersStamp: The clock of the other group, if this node leads that. The replica then stands for election until
    ///     the others are there.
    ///   - now: The present.
    package mutating func beginLife(leadersStamp: Int64?, now: Moment) {
        refusalDeadline = now.boot
        promisedUntil = now.boot
        guard let leadersStamp else { return }
        clock.observe(stamp: leadersStamp, of: .zero, now: now)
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
