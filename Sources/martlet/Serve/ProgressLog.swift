import Admin
import Telemetry

/// Decides when the log reports a node's catch-up: at each new phase, periodically within one, and at the end.
struct ProgressLog {
    /// Every start waits for leaders and applies entries for a moment, which is not worth a line.
    private static let routinePhases = [CatchUpProgress.Phase.waiting, .applyingLog].map(\.name)
    private static let patience = Duration.seconds(3)
    private static let interval = Duration.seconds(10)

    private var beganAt: ContinuousClock.Instant?
    private var logged: (progress: StatusReport.Progress, at: ContinuousClock.Instant)?

    /// The text to log after the node's name, if any.
    mutating func line(_ progress: StatusReport.Progress?, now: ContinuousClock.Instant) -> String?
    {
        let start = beganAt ?? now
        guard let progress else {
            defer { self = Self() }
            return logged.map { _ in "caught up in \((now - start).components.seconds) s" }
        }
        beganAt = start
        let pause: Duration =
            progress.phase == logged?.progress.phase
            ? Self.interval : Self.routinePhases.contains(progress.phase) ? Self.patience : .zero
        guard progress != logged?.progress, now - (logged?.at ?? start) >= pause else { return nil }
        logged = (progress, now)
        return "is \(progress.text)"
    }
}
