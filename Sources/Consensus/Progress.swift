import DequeModule
import Primitives

/// What a leader keeps for one other member. The three states and the window of appends are the design of etcd's
/// Raft library.
struct Progress: Sendable {
    private struct Inflight {
        var lastIndex: LogIndex
        var byteCount: Int
    }

    let member: Member
    var match = LogIndex.zero
    /// The next entry to send.
    private(set) var next: LogIndex
    private(set) var state = FollowerState.probe
    var lastHeard: Instant
    /// As the member last reported it.
    var impairment = ReplicaImpairment.none
    var memoryLeft = Int.max
    var applyBacklog = ApplyBacklog()
    /// The member's event loop, if its last response offered to sleep.
    var sleepOffer: UInt8?
    /// The latest heartbeat round that the member answered.
    var answeredRound: UInt64 = 0
    /// Whether its answer was part of the last quorum, so that it gets the next round for reads.
    var isNearest = false
    /// For how long after that round the member refuses to vote.
    var promiseMilliseconds = 0
    /// A probe is under way, sent when this was the latest heartbeat round: the next waits for its
    /// answer, or that of a later heartbeat.
    var probeRound: UInt64?
    /// ``match`` at the heartbeat answered last: appends may be lost if it has not moved since.
    var matchAtHeartbeat = LogIndex.zero
    /// The response at which that was noted.
    var checked = (round: UInt64(0), at: Instant.zero)
    /// Whether its last heartbeat response confirmed less than it has acknowledged.
    var hasRestarted = false
    /// When to ask for a snapshot once more, in the snapshot state.
    var snapshotRetry = Instant.distantFuture
    private(set) var session: UInt32
    private(set) var nonce: UInt64 = 0
    private var inflight: Deque<Inflight> = []
    private(set) var inflightByteCount = 0

    init(member: Member, next: LogIndex, session: UInt32 = 0, now: Instant) {
        self.member = member
        self.session = session
        self.next = next
        lastHeard = now
    }

    func hasRoom(_ settings: RaftSettings) -> Bool {
        inflight.count < settings.maxInflightMessageCount
            && inflightByteCount < settings.maxInflightByteCount
    }

    /// Entries up to and with `lastIndex` are on their way.
    mutating func sent(through lastIndex: LogIndex, byteCount: Int) {
        next = lastIndex.next
        inflight.append(Inflight(lastIndex: lastIndex, byteCount: byteCount))
        inflightByteCount += byteCount
    }

    /// The member has everything up to and with `index`.
    mutating func acknowledged(_ index: LogIndex) {
        match = max(match, index)
        next = max(next, match.next)
        while let first = inflight.first, first.lastIndex <= index {
            inflightByteCount -= first.byteCount
            inflight.removeFirst()
        }
    }

    mutating func becomeReplicating() {
        state = .replicate
        next = match.next
        clearInflight()
    }

    /// Goes back to looking for where the logs agree, from `next` on.
    mutating func becomeProbing(next: LogIndex) {
        state = .probe
        self.next = max(next, match.next)
        probeRound = nil
        clearInflight()
    }

    mutating func becomeSnapshot(retry: Instant) {
        state = .snapshot
        snapshotRetry = retry
        clearInflight()
    }

    /// Whether the member refuses to build on its last acknowledged entry, as after a rollback of its disk. A delayed rejection can
    /// look the same, and then costs a probe.
    func hasLostEntries(rejecting previous: LogIndex) -> Bool {
        guard previous == match, next.previous == match, match > .zero else { return false }
        return state == .probe || state == .replicate && hasRestarted
    }

    /// Forgets everything that the member has acknowledged, because it may have lost it.
    mutating func startSession(nonce: UInt64, next: LogIndex) {
        session += 1
        self.nonce = nonce
        match = .zero
        matchAtHeartbeat = .zero
        becomeProbing(next: next)
    }

    private mutating func clearInflight() {
        inflight.removeAll(keepingCapacity: true)
        inflightByteCount = 0
    }
}

/// How the leader sends to one follower.
package enum FollowerState: Equatable, Sendable {
    /// One append at a time, to find where the logs agree.
    case probe
    /// Appends are pipelined.
    case replicate
    /// It needs entries that are no longer held, and waits for a snapshot.
    case snapshot
}

/// What the leader knows of one other member, for reports and placement.
package struct FollowerProgress: Equatable, Sendable {
    package var member: Member
    /// Everything up to here is durable at the member and equal to the leader's log.
    package var match: LogIndex
    /// The next entry to send.
    package var next: LogIndex
    package var isLearner: Bool
    package var state: FollowerState
    /// When its last message of this term came; the start of the leadership before that; the future while the group sleeps.
    package var lastHeard: Instant
    /// As the member last reported it.
    package var impairment: ReplicaImpairment
    /// Whether it needs long to apply what another replica has applied.
    package var hasApplyBacklog = false
    /// Whether it has acknowledged an entry of the leader's term. Until then it may hold committed entries that the voters have lost in
    /// a power failure. That ends in its quarantine, so it must not get a vote.
    package var hasCurrentTerm: Bool
}
