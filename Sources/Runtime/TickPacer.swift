/// Slows an idle event loop's timer, whose wakeups are most of what the loop costs.
struct TickPacer {
    /// A slow tick stands for this many regular ones.
    static let slowFactor = 5
    /// The regular ticks for which nothing must have happened.
    private static let patience = 50

    private var mark: Int?
    private var idleTickCount = 0
    private(set) var isSlow = false

    /// Takes the core's idle mark after a tick. Slowing begins only with `mayBegin`.
    ///
    /// - Returns: Whether ``isSlow`` has changed.
    mutating func noteTick(mark: Int?, mayBegin: Bool) -> Bool {
        if noteEvent(mark: mark) { return true }
        idleTickCount += 1
        guard !isSlow, mayBegin, idleTickCount > Self.patience else { return false }
        isSlow = true
        return true
    }

    /// Takes the mark after another event; `nil` for one that needs regular ticks.
    ///
    /// - Returns: Whether ``isSlow`` has changed.
    mutating func noteEvent(mark: Int?) -> Bool {
        guard mark == nil || mark != self.mark else { return false }
        (self.mark, idleTickCount) = (mark, 0)
        return exchange(&isSlow, with: false)
    }
}
