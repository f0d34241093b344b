import Primitives

/// What one replica of a group tells another.
package struct RaftMessage: Equatable, Sendable {
    package var group: GroupID
    /// For how long after a heartbeat the follower withholds its vote. The heartbeat states what the leader needs, the response the
    /// most that the follower grants, and the smaller one binds. 0 if the sender doesn't
    /// state it: it follows the body, and only in messages that are sent with their length.
    package var promiseMilliseconds: UInt16 = 0
    /// The sender's event loop, in a heartbeat that orders the follower to sleep and in a response that offers to. It follows the applied index.
    package var idleLoop: UInt8?
    /// In a heartbeat and its response: how far the sender has applied the log. It follows the promise; zero if it isn't stated.
    package var appliedIndex = LogIndex.zero
    package var from: Member
    package var to: Member
    /// The sender's term; in a pre-vote request and its grant the term that the election would have.
    package var term: Term
    package var body: Body

    package init(group: GroupID, from: Member, to: Member, term: Term, body: Body) {
        self.group = group
        self.from = from
        self.to = to
        self.term = term
        self.body = body
    }

    package enum Body: Equatable, Sendable {
        case preVote(VoteRequest)
        case preVoteResponse(VoteResponse)
        case vote(VoteRequest)
        case voteResponse(VoteResponse)
        case append(Append)
        /// The sender's log equals the leader's up to `match`, and is durable that far.
        case appendAccepted(match: LogIndex, session: UInt32)
        case appendRejected(Rejection)
        case heartbeat(Heartbeat)
        /// `matched`: how far the follower knows its log to agree with this leader's. After a restart that
        /// is less than what the leader knows; an append then lets the follower commit again.
        /// `memoryLeft`: see ``RaftGroup/memoryLeft``.
        case heartbeatResponse(
            round: UInt64, matched: LogIndex, impairment: ReplicaImpairment, memoryLeft: Int)
        /// The receiver should begin an election at once (dissertation §3.10).
        case timeoutNow
        /// A follower asks from which state it may serve the reads that it has. The host handles this and the response.
        case readIndexRequest(number: UInt64)
        /// It also answers lower numbers. Without a read index, the reads must go to the leader.
        case readIndexResponse(number: UInt64, ReadIndex?)
    }

    /// The state from which the leader would have served a read at one moment.
    package struct ReadIndex: Equatable, Sendable {
        /// The last applied entry.
        package var index: LogIndex
        package var entryTerm: Term
        /// The shard clock.
        package var clock: Int64

        package init(index: LogIndex, entryTerm: Term, clock: Int64) {
            self.index = index
            self.entryTerm = entryTerm
            self.clock = clock
        }
    }

    package struct VoteRequest: Equatable, Sendable {
        package var lastIndex: LogIndex
        package var lastTerm: Term
        /// The leader asked for this election, so hearing from that leader is no reason to refuse.
        package var isTransfer: Bool

        package init(lastIndex: LogIndex, lastTerm: Term, isTransfer: Bool) {
            self.lastIndex = lastIndex
            self.lastTerm = lastTerm
            self.isTransfer = isTransfer
        }
    }

    package struct VoteResponse: Equatable, Sendable {
        package var isGranted: Bool
        /// The voter may have lost entries that it had acknowledged: its grant counts only if every
        /// voter grants.
        package var isAmnesiac: Bool
        /// The voter may have lost periodic entries, whether or not its grant counts.
        package var mayLackPeriodicEntries: Bool
        package var clock: ClockReport

        package init(
            isGranted: Bool, isAmnesiac: Bool, mayLackPeriodicEntries: Bool = false,
            clock: ClockReport
        ) {
            self.mayLackPeriodicEntries = mayLackPeriodicEntries
            self.isGranted = isGranted
            self.isAmnesiac = isAmnesiac
            self.clock = clock
        }
    }

    package struct Append: Equatable, Sendable {
        package var previousIndex: LogIndex
        package var previousTerm: Term
        package var commitIndex: LogIndex
        /// The shard clock when it was sent.
        package var clock: Int64
        /// Counts how often the leader had to forget what this follower had acknowledged.
        package var session: UInt32
        /// The number by which the follower asked for this session; 0 for the first.
        package var nonce: UInt64
        /// They follow directly on ``previousIndex``.
        package var entries: [LogEntry]

        package init(
            previousIndex: LogIndex, previousTerm: Term, commitIndex: LogIndex, clock: Int64,
            session: UInt32, nonce: UInt64, entries: [LogEntry]
        ) {
            self.previousIndex = previousIndex
            self.previousTerm = previousTerm
            self.commitIndex = commitIndex
            self.clock = clock
            self.session = session
            self.nonce = nonce
            self.entries = entries
        }
    }

    package struct Rejection: Equatable, Sendable {
        /// The `previousIndex` that the follower does not have in the leader's version.
        package var previousIndex: LogIndex
        /// The follower's best guess at the last entry that both have, and its term there.
        package var hintIndex: LogIndex
        package var hintTerm: Term
        package var session: UInt32
        /// Not 0: the follower may have lost what it acknowledged and asks for a new session.
        package var nonce: UInt64

        package init(
            previousIndex: LogIndex, hintIndex: LogIndex, hintTerm: Term, session: UInt32,
            nonce: UInt64
        ) {
            self.previousIndex = previousIndex
            self.hintIndex = hintIndex
            self.hintTerm = hintTerm
            self.session = session
            self.nonce = nonce
        }
    }

    package struct Heartbeat: Equatable, Sendable {
        package var commitIndex: LogIndex
        /// The shard clock when it was sent.
        package var clock: Int64
        /// Never used twice in a term.
        package var round: UInt64

        package init(commitIndex: LogIndex, clock: Int64, round: UInt64) {
            self.commitIndex = commitIndex
            self.clock = clock
            self.round = round
        }
    }
}
