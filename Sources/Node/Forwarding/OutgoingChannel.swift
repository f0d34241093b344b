import Primitives

/// What a standalone client asks of one shard.
struct OutgoingChannel {
    let group: GroupID
    private(set) var target: ForwardTarget
    /// See ``ForwardFrame``.
    private(set) var attempt: UInt32 = 0
    /// The number of the attempt's next request.
    private var next: UInt32 = 0
    /// Whether another loop or node was sent a write.
    var hasWrittenElsewhere = false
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
    /// When the last reply came that has overtaken none, a part of a long one, or word that the shard is busy.
    var lastReplyAt = Instant.zero
    /// The chunks of a reply that have come.
    var partialReply: [UInt8] = []

    init(group: GroupID, target: ForwardTarget) {
        self.group = group
        self.target = target
    }

    mutating func begin(to target: ForwardTarget) {
        self.target = target
        attempt += 1
        next = 0
        isOver = false
        deposedSince = nil
        partialReply = []
    }

    mutating func nextNumber() -> ForwardNumber {
        doubtedSince = nil
        next += 1
        return ForwardNumber(attempt: attempt, number: next - 1)
    }
}
