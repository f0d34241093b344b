import Primitives

/// Notices that the event loop itself was paused, so that requests don't time out before it has read what arrived meanwhile.
package struct StallDetector: Sendable {
    private var lastTickAt: Instant?
    private var graceEndsAt = Instant.zero

    package mutating func tick(now: Instant) {
        if isStalled(now) { graceEndsAt = now.advanced(milliseconds: graceMilliseconds) }
        lastTickAt = now
    }

    /// Whether timeouts are suspended. Other events may come before the first tick after a stall.
    package func isRecovering(now: Instant) -> Bool { now < graceEndsAt || isStalled(now) }

    private func isStalled(_ now: Instant) -> Bool {
        lastTickAt.map { now.milliseconds(since: $0) >= stallMilliseconds } ?? false
    }
}

private let stallMilliseconds = 1000
/// Enough to reconnect and catch up.
private let graceMilliseconds = 3000
