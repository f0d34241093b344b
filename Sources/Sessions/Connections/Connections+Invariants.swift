extension Connections {
    /// The first invariant of a session that does not hold. The simulator asks between turns.
    package var brokenInvariant: String? {
        for index in sessions.indices where sessions[index].takesRequests {
            if let invariant = sessions[index].brokenInvariant { return invariant }
            if sessions[index].isListedAsSuspended {
                if !suspended.contains(index) { return "a listed session is in the suspended list" }
            } else if let reason = sessions[index].waitReason, areRepliesDone(reason, for: index) {
                return "a session is woken when its wait is over"
            }
        }
        return nil
    }
}
