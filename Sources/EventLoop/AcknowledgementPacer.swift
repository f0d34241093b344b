package import Primitives

/// Decides when a connection that only receives sends its TCP acknowledgements.
///
/// Without replies to carry them, Linux sends an empty segment for each message. While small messages follow each other quickly,
/// one for every fourth is enough. Leaving it to the kernel's timer would stall a sender with a small congestion window for 40 ms.
///
/// Invariant: while acknowledgements are delayed, fewer than four messages that have been read are unacknowledged.
package struct AcknowledgementPacer: Sendable {
    package enum Action: Sendable {
        /// Acknowledge what has arrived, and delay from now on.
        case delay
        /// Acknowledge what has arrived, and keep delaying.
        case acknowledge
        /// Acknowledge every message again.
        case stopDelaying
    }

    private static var roundMessageCount: Int { 4 }
    /// Larger messages count as several. The kernel acknowledges every second full segment by itself.
    private static var messageByteCount: Int { 512 }
    /// A longer round may have ended only by the kernel's timer.
    private static var roundMilliseconds: Int { 35 }
    /// The kernel stops delaying after a loss, and doesn't say so.
    private static var renewalRoundCount: Int { 8 }
    private static var leastPauseRoundCount: Int { 2 }
    private static var mostPauseRoundCount: Int { 1024 }

    private var messageCount = 0
    private var roundBeganAt = Instant.zero
    /// The rounds in a row with delayed acknowledgements, including the current one.
    private var delayedRoundCount = 0
    /// How many quick rounds must pass before the next attempt, and how many after that attempt if it fails.
    private var waitRoundCount = Self.leastPauseRoundCount
    private var pauseRoundCount = Self.leastPauseRoundCount

    package init() {}

    /// Notes one read from the socket. `now` is called at most once, at the end of a round.
    @inline(__always)
    package mutating func noteRead(messageCount count: Int, byteCount: Int, now: () -> Instant)
        -> Action?
    {
        let weight = max(count, byteCount / Self.messageByteCount, 1)
        messageCount += weight
        guard messageCount >= Self.roundMessageCount else { return nil }
        messageCount = 0
        // One acknowledgement for such a read is as few as the pacer would send.
        let isLarge = weight >= Self.roundMessageCount
        return isLarge && delayedRoundCount == 0 ? nil : endRound(isLarge: isLarge, now: now())
    }

    private mutating func endRound(isLarge: Bool, now: Instant) -> Action? {
        let isSlow = now.milliseconds(since: roundBeganAt) >= Self.roundMilliseconds
        roundBeganAt = now
        if isSlow || isLarge {
            guard exchange(&delayedRoundCount, with: 0) > 0 else { return nil }
            // Packet loss may have shrunk the sender's window, and then each attempt would stall it again.
            waitRoundCount = pauseRoundCount
            pauseRoundCount = min(2 * pauseRoundCount, Self.mostPauseRoundCount)
            return .stopDelaying
        }
        guard waitRoundCount == 0 else {
            waitRoundCount -= 1
            return nil
        }
        // A whole round without an acknowledgement shows that the window is large enough.
        if delayedRoundCount > 0 { pauseRoundCount = Self.leastPauseRoundCount }
        defer { delayedRoundCount += 1 }
        return delayedRoundCount % Self.renewalRoundCount == 0 ? .delay : .acknowledge
    }
}
