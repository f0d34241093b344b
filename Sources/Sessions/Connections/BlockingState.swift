import ShardState

/// A session's blocking request (`BLPOP`, `XREADGROUP … BLOCK`), from its arrival to its reply or its cancellation.
///
/// A cancellation races with the write that would serve the request, and the shard's log decides: the request is either served
/// and answered, or withdrawn without any effect.
package struct BlockingState: Sendable {
    /// The request of a client of this loop, while that client is suspended for it; else empty.
    package private(set) var request: [UInt8] = []
    /// Whether that request is on its way to a shard. If not, it is routed again later.
    package private(set) var isStarted = false
    /// The session's last blocking write to a shard of this loop.
    package private(set) var lastWrite: (shard: ShardIndex, operation: UInt64)?
    /// The reply to a withdrawn request; `nil` if the client gets none.
    package private(set) var denial: String?
    /// Whether a request was withdrawn without a reply. Nothing behind it runs.
    private(set) var isWithdrawn = false
    private var cancelledBefore: UInt64 = 0

    package mutating func begin(_ request: [UInt8], isStarted: Bool) {
        self = BlockingState(request: request, isStarted: isStarted, lastWrite: lastWrite)
    }

    /// The client is no longer suspended for its request.
    package mutating func end() {
        if !request.isEmpty { (request, isStarted) = ([], false) }
    }

    package mutating func noteWrite(_ operation: UInt64, to shard: ShardIndex) {
        lastWrite = (shard, operation)
    }

    /// From now on, no request whose reply has a lower number than `sequence` may block.
    package mutating func cancel(before sequence: UInt64, denial: String?) {
        cancelledBefore = sequence
        self.denial = denial
    }

    package mutating func noteWithdrawn() { isWithdrawn = true }

    /// Whether the last request was cancelled, even if too late.
    package var wasCancelled: Bool { cancelledBefore > 0 }

    package func isCancelled(_ sequence: UInt64) -> Bool { sequence < cancelledBefore }

    /// Whether `sequence` is the reply to the client's blocking request, and that is cancelled. It is always the last one.
    package func isCancelledRequest(_ sequence: UInt64) -> Bool {
        isStarted && sequence + 1 == cancelledBefore
    }
}

/// A cancellation that a shard's leader must put into its log ahead of all later writes.
package enum CancelledWait: Sendable {
    /// The request is in the shard's queue.
    case queued(WaitingPlace)
    /// The request may be in the log and not applied yet, so it has no number in the queue to be ended by.
    case logged(ShardIndex, operation: UInt64)
}
