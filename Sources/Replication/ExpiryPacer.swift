/// Adds expiry steps to a leader's batches in proportion to its writes, while expiry has a backlog.
///
/// The timer logs only ``stepsPerTick``. Clients that create deadlines faster than that would otherwise grow the backlog without bound.
struct ExpiryPacer {
    /// Half of a step, so that the backlog shrinks even if every write creates a deadline.
    private static var writesPerStep: Int { expiryStepCount / 2 }

    /// Whether the last applied step reached its limit.
    private(set) var hasBacklog = false
    private var writeCount = 0

    /// With a backlog, about as much work as one event-loop iteration may apply.
    var stepsPerTick: Int { hasBacklog ? 4 : 1 }

    mutating func noteStep(reachedLimit: Bool) {
        hasBacklog = reachedLimit
        if !reachedLimit { writeCount = 0 }
    }

    /// Returns how many steps to log behind `count` more writes.
    mutating func takeSteps(forWrites count: Int) -> Int {
        guard hasBacklog else { return 0 }
        let total = writeCount + count
        writeCount = total % Self.writesPerStep
        return total / Self.writesPerStep
    }
}
