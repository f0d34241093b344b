import Primitives
import Sessions
import ShardState

/// What a standalone client asks of one shard.
struct OutgoingFlow {
    let group: GroupID
    private(set) var target: ForwardTarget
    /// See ``ForwardFrame``.
    private(set) var attempt: UInt32 = 0
    /// The number of the attempt's next request.
    private(set) var next: UInt32 = 0
    /// Whether another loop or node was sent a write.
    var hasWrittenElsewhere = false
    /// The ``RequeueCredit/takenCount`` that ``target`` knows of.
    var creditedCount: UInt32 = 0
    /// Since when another node than ``target`` is known to lead.
    var deposedSince: Instant?
    /// Since when the end of a blocked request may have been lost with a link of the leader.
    var doubtedSince: Instant?
    /// Whether the attempt is over: what is not answered must be sent in another one.
    var isOver = false
    /// A target that has refused is not tried again before then.
    var retryAt = Instant.zero
    /// Whether it will only refuse because the node is to ask others, of which it has told.
    var goesOnAtOnce = false
    /// Whether the refused requests of database 0 must go to its home shard.
    var hasDetour = false
    /// When the last reply came that has overtaken none, a part of a long one, or word that the shard is busy.
    var lastReplyAt = Instant.zero
    /// All requests to this shard with a lower reply sequence are answered. It only shortens searches.
    var answeredEnd: UInt64 = 0
    /// The chunks of a reply that have come.
    var partialReply: [UInt8] = []
    /// Set with the first request to another node, from ``FeatureVersion/failover`` on.
    var pin: AttemptPin?
    var settlement: Settlement?
    /// When the leader last reconnected. Replies to earlier requests may have been lost with its link.
    var relinkedAt = Instant.zero
    /// Only in a pinned attempt.
    var readsSinceWrite = ReadRun()

    /// Consecutive reads, which become shadow reads if a write follows before they are answered.
    struct ReadRun {
        private(set) var firstSequence: UInt64 = 0
        private var count = 0
        private var byteCount = 0

        var isEmpty: Bool { count == 0 }

        /// Whether it is cheaper to wait for their replies than to execute them on all replicas.
        func isLong(byteLimit: Int) -> Bool { count > 128 || byteCount > byteLimit }

        mutating func add(sequence: UInt64, count: Int = 1, byteCount: Int) {
            if isEmpty { firstSequence = sequence }
            self.count &+= count
            self.byteCount &+= byteCount
        }
    }

    init(group: GroupID, target: ForwardTarget) {
        self.group = group
        self.target = target
    }

    mutating func begin(to target: ForwardTarget) {
        if self.target != target { (self.target, creditedCount) = (target, 0) }
        attempt += 1
        next = 0
        isOver = false
        deposedSince = nil
        (pin, settlement, readsSinceWrite) = (nil, nil, ReadRun())
        partialReply = []
    }

    /// Numbers a run of requests, of which the first gets the reply `sequence`.
    ///
    /// - Returns: `nil`, and nothing is changed, if the run would begin an attempt or need shadow reads.
    mutating func number(_ run: borrowing RequestRun, to target: ForwardTarget, sequence: UInt64)
        -> ForwardNumber?
    {
        guard !isOver, self.target == target, next > 0, !run.isWrite || readsSinceWrite.isEmpty
        else { return nil }
        if run.isWrite {
            hasWrittenElsewhere = true
        } else if pin != nil {
            readsSinceWrite.add(sequence: sequence, count: run.count, byteCount: run.byteCount)
        }
        defer { next += UInt32(run.count - 1) }
        return nextNumber()
    }

    mutating func nextNumber() -> ForwardNumber {
        doubtedSince = nil
        next += 1
        return ForwardNumber(attempt: attempt, number: next - 1)
    }
}
