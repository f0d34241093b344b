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
    /// So many rounds without a stall show that the sender's window is large enough.
    private static var provenRoundCount: Int { 32 }

    private var messageCount = 0
    private var roundBeganAt = Instant.zero
    /// The quick rounds in a row. Acknowledgements are delayed in those after the first ``pauseRoundCount``.
    private var roundCount = 0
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
        guard !isLarge || isDelaying else {
            roundCount = 0
            return nil
        }
        return endRound(isLarge: isLarge, now: now())
    }

    private var isDelaying: Bool { roundCount > pauseRoundCount }

    private mutating func endRound(isLarge: Bool, now: Instant) -> Action? {
        let isSlow = now.milliseconds(since: roundBeganAt) >= Self.roundMilliseconds
        let delayedCount = roundCount - pauseRoundCount
        roundBeganAt = now
        guard isSlow || isLarge else {
            roundCount += 1
            guard isDelaying else { return nil }
            return delayedCount % Self.renewalRoundCount == 0 ? .delay : .acknowledge
        }
        roundCount = 0
        guard delayedCount > 0 else { return nil }
        if delayedCount >= Self.provenRoundCount {
            pauseRoundCount = Self.leastPauseRoundCount
        } else if isSlow {
            // Packet loss may have shrunk the sender's window, and then each attempt would stall it again.
            pauseRoundCount = min(4 * pauseRoundCount, Self.mostPauseRoundCount)
        }
        return .stopDelaying
    }
}
