import Primitives

extension RaftGroup {
    // MARK: Campaigning

    /// Asks whether an election could be won, and begins it if so (dissertation §9.6).
    ///
    /// A voter campaigns, and so does one that a configuration removes which is not committed yet:
    /// its log may be the only one long enough to win (dissertation §4.2.2). Its own vote doesn't
    /// count then.
    mutating func campaign(now: Moment, into effects: inout [RaftEffect]) {
        let mayWin =
            survivors.isEmpty
            ? configurations.hasVote(replica, after: commitIndex) : electorate.hasVote(replica)
        guard mayWin else { return }
        updateVoteMarks(now: now)
        becomeFollower(term, leader: nil, now: now, into: &effects)
        role = .preCandidate
        ballots = [ownBallot(now)]
        requestVotes(isTransfer: false, now: now, into: &effects)
        decideElection(now: now, into: &effects)
    }

    /// Whether this replica skips an election, because it would make a poor leader and others can win. With
    /// a hung disk it skips all of them, as its own vote couldn't become durable; with a full disk, or
    /// halted, only a few.
    mutating func leavesElectionToOthers() -> Bool {
        // Once is enough to come second. All replicas may have a backlog, and clients are refused if no leader comes soon.
        let yieldsOnce = (hasBacklog || hasApplyBacklog) && postponedElectionCount == 0
        guard impairment != .none || yieldsOnce, !isSoleVoter else { return false }
        if impairment != .stalled, postponedElectionCount >= settings.postponedElectionLimit {
            return false
        }
        postponedElectionCount += 1
        return true
    }

    /// Begins an election in the next term (Raft paper §5.2).
    mutating func startElection(
        isTransfer: Bool, now: Moment, into effects: inout [RaftEffect]
    ) {
        becomeFollower(term.next, leader: nil, now: now, into: &effects)
        role = .candidate
        mayHandOverBacklog = !isTransfer
        vote = replica
        ballots = []
        resetElectionDeadline(now)
        persistHardState(into: &effects)
        selfVoteSequence = persistSequence
        requestVotes(isTransfer: isTransfer, now: now, into: &effects)
    }

    /// Counts the candidate's own vote, which is on disk now.
    mutating func countOwnVote(now: Moment, into effects: inout [RaftEffect]) {
        guard role == .candidate, selfVoteSequence <= durability.sequence,
            !ballots.contains(where: { $0.replica == replica })
        else { return }
        ballots.append(ownBallot(now))
        decideElection(now: now, into: &effects)
    }

    private func ownBallot(_ now: Moment) -> Ballot {
        Ballot(
            replica: replica, isGranted: true, isAmnesiac: marksVotes,
            mayLackPeriodicEntries: amnesia?.mayLackPeriodicEntries == true,
            clock: clock.report(now: now), instant: now.boot)
    }

    /// Asks the voters that have not answered yet.
    mutating func requestVotes(
        isTransfer: Bool, now: Moment, into effects: inout [RaftEffect]
    ) {
        let request = RaftMessage.VoteRequest(
            lastIndex: log.lastIndex, lastTerm: log.lastTerm, isTransfer: isTransfer)
        let configuration = electorate
        for voter in configuration.members
        where voter.replica != replica && configuration.hasVote(voter.replica) {
            if ballots.contains(where: { $0.replica == voter.replica }) { continue }
            if role == .preCandidate {
                effects.append(.send(message(.preVote(request), to: voter, term: term.next)))
            } else {
                durability.send(
                    message(.vote(request), to: voter, term: term), into: &effects)
            }
        }
    }

    private mutating func decideElection(now: Moment, into effects: inout [RaftEffect]) {
        let ballots = ballots
        let quorum = Quorum(electorate, fault: settings.fault)
        func has(_ voter: ReplicaID, _ condition: (Ballot) -> Bool) -> Bool {
            ballots.contains { $0.replica == voter && condition($0) }
        }
        let isWon =
            survivors.isEmpty
            && quorum.isReached { voter in has(voter) { $0.isGranted && !$0.isAmnesiac } }
            || quorum.isUnanimous { voter in has(voter) { $0.isGranted } }
        if isWon {
            if role == .preCandidate {
                startElection(isTransfer: false, now: now, into: &effects)
            } else {
                becomeLeader(now: now, into: &effects)
            }
        } else if quorum.isLost(where: { voter in has(voter) { !$0.isGranted } }) {
            becomeFollower(term, leader: nil, now: now, into: &effects)
        }
    }

    private var electorate: Configuration {
        survivors.isEmpty ? configuration : Configuration(voters: survivors)
    }

    /// An operator has decided that these nodes are gone for good, with all that only they had. If the group has no leader, the
    /// other voters may elect one together, and go on without them, and without replicas that can't be used any more.
    ///
    /// All of them must agree, so the winner has each entry that any of them has. If no voter is left, the learners take their
    /// place. A learner with `isPromoted` joins the voters, because it has entries that they lack.
    package mutating func goOn(
        without lost: [NodeID], unusable: [ReplicaID] = [], isPromoted: Bool = false, now: Moment
    ) {
        guard role != .leader, hasMissedLeader(for: 0, now: now) else { return }
        let configuration = configuration
        let members = configuration.members.filter {
            !lost.contains($0.node) && !unusable.contains($0.replica)
        }
        guard members.count < configuration.members.count else { return }
        let voters = members.filter { configuration.hasVote($0.replica) }
        let promoted = isPromoted ? replica : nil
        survivors = members.filter {
            voters.isEmpty || voters.contains($0) || $0.replica == promoted
        }
    }

    // MARK: Voting

    /// Whether to refuse elections that no leader asked for, as disruptive (dissertation §4.2.3): there is
    /// a leader as far as this replica can tell, or there may be a lease that it helped to confirm before
    /// it restarted.
    private func refusesElections(now: Moment) -> Bool {
        let deadline = earlyElection == nil ? refusalDeadline : promisedUntil
        return role == .leader || isAsleep || (now.boot < deadline && !isSoleVoter)
    }

    private mutating func updateVoteMarks(now: Moment) {
        amnesia?.tick(now: now.boot)
        if let votesMarkedUntil, now.boot >= votesMarkedUntil { self.votesMarkedUntil = nil }
    }

    private func isUpToDate(_ request: RaftMessage.VoteRequest) -> Bool {
        (request.lastTerm, request.lastIndex) >= (log.lastTerm, log.lastIndex)
    }

    private func answer(
        _ request: RaftMessage.VoteRequest, isGranted: Bool, now: Moment
    ) -> RaftMessage.VoteResponse {
        let lacksEntries = (request.lastTerm, request.lastIndex) > (log.lastTerm, log.lastIndex)
        let report =
            if lacksEntries, settings.leaseMilliseconds == 0 {
                // Machines may be paused, so the leader's clock may have stood still before it stamped those entries.
                clock.reportLimit(toLogOf: request.lastTerm, now: now)
            } else if request.lastTerm > log.lastTerm {
                clock.report(toLogOf: request.lastTerm, now: now)
            } else if lacksEntries, hasSleptSinceStamp {
                // This replica's estimate has drifted during its sleep, and the candidate has seen later stamps.
                clock.reportLowerBound(now: now)
            } else {
                clock.report(now: now)
            }
        return RaftMessage.VoteResponse(
            isGranted: isGranted, isAmnesiac: marksVotes,
            mayLackPeriodicEntries: amnesia?.mayLackPeriodicEntries == true, clock: report)
    }

    mutating func receivePreVote(
        _ request: RaftMessage.VoteRequest, from message: RaftMessage, now: Moment,
        into effects: inout [RaftEffect]
    ) {
        if message.term > term, refusesElections(now: now) { return }
        updateVoteMarks(now: now)
        let isGranted = message.term > term && isUpToDate(request)
        let body = RaftMessage.Body.preVoteResponse(answer(request, isGranted: isGranted, now: now))
        durability.send(
            self.message(body, to: message.from, term: isGranted ? message.term : term),
            into: &effects)
        guard message.term > term else { return }
        // The better candidate lacks entries, so waiting for it would only prolong the failover.
        if defersElections, !isGranted, role == .follower, leader != nil, earlyElection == nil {
            electionDeadline = now.boot
        }
        orderEarlyElection(against: message.from.replica, request, now: now, into: &effects)
    }

    mutating func receiveVote(
        _ request: RaftMessage.VoteRequest, from message: RaftMessage, now: Moment,
        into effects: inout [RaftEffect]
    ) {
        // The promise also holds in a term that this replica has learned of from a late response. That would
        // nearly always hide the planted bug of a vote that a restart forgets.
        let isUndecided =
            message.term > term
            || message.term == term && vote == nil && leader == nil
                && settings.fault != .voteNotPersisted
        if isUndecided, refusesElections(now: now), !request.isTransfer { return }
        if message.term > term {
            becomeFollower(message.term, leader: nil, now: now, into: &effects)
        }
        let candidate = message.from.replica
        let isGranted =
            message.term == term && leader == nil && isUpToDate(request)
            && (vote == nil || vote == candidate)
        if isGranted, vote == nil {
            vote = candidate
            persistHardState(into: &effects)
        }
        if isGranted { resetElectionDeadline(now) }
        persistNewTerm(into: &effects)
        let body = RaftMessage.Body.voteResponse(answer(request, isGranted: isGranted, now: now))
        durability.send(self.message(body, to: message.from, term: term), into: &effects)
    }

    mutating func receivePreVoteResponse(
        _ response: RaftMessage.VoteResponse, from message: RaftMessage, now: Moment,
        into effects: inout [RaftEffect]
    ) {
        if !response.isGranted, message.term > term {
            becomeFollower(message.term, leader: nil, now: now, into: &effects)
            persistNewTerm(into: &effects)
        } else if role == .preCandidate, message.term == (response.isGranted ? term.next : term) {
            count(response, from: message.from.replica, now: now, into: &effects)
        }
    }

    mutating func receiveVoteResponse(
        _ response: RaftMessage.VoteResponse, from voter: ReplicaID, now: Moment,
        into effects: inout [RaftEffect]
    ) {
        guard role == .candidate else { return }
        count(response, from: voter, now: now, into: &effects)
    }

    private mutating func count(
        _ response: RaftMessage.VoteResponse, from voter: ReplicaID, now: Moment,
        into effects: inout [RaftEffect]
    ) {
        guard !ballots.contains(where: { $0.replica == voter }) else { return }
        ballots.append(
            Ballot(
                replica: voter, isGranted: response.isGranted, isAmnesiac: response.isAmnesiac,
                mayLackPeriodicEntries: response.mayLackPeriodicEntries,
                clock: response.clock, instant: now.boot))
        decideElection(now: now, into: &effects)
    }

    /// The leader asks this replica to take over (dissertation §3.10).
    mutating func receiveTimeoutNow(now: Moment, into effects: inout [RaftEffect]) {
        guard role != .leader, configuration.hasVote(replica), !isAmnesiac, impairment != .stalled,
            !isLoading
        else { return }
        startElection(isTransfer: true, now: now, into: &effects)
    }

    // MARK: Changing role

    /// Follows, in `newTerm`, which may be the present one. The term is made durable by
    /// ``persistNewTerm(into:)`` or with a vote.
    mutating func becomeFollower(
        _ newTerm: Term, leader newLeader: Member?, now: Moment,
        into effects: inout [RaftEffect]
    ) {
        if isAsleep { endSleep(heardAt: now.boot, now: now, into: &effects) }
        if role == .leader {
            clock.stopLeading(now: now)
            reads.reset()
            effects.append(.readsDropped)
            followers = []
            transfer = nil
            uncommittedByteCount = 0
            resetElectionDeadline(now)
        }
        role = .follower
        leader = newLeader
        ballots = []
        guard newTerm > term else { return }
        term = newTerm
        vote = nil
        isLeaseForfeited = false
        matchedIndex = commitIndex
        leaderSession = 0
        amnesia?.commitIndex = nil
        durability.dropHeld()
        isTermUnsaved = true
    }

    /// Whether the election needed a voter that may have lost periodic entries. See ``LogEntry/followsPowerFailure``.
    private var reliesOnLostEntries: Bool {
        ballots.contains(where: \.mayLackPeriodicEntries)
            && !quorum.isReached { voter in
                ballots.contains {
                    $0.replica == voter && $0.isGranted && !$0.mayLackPeriodicEntries
                }
            }
    }

    private mutating func becomeLeader(now: Moment, into effects: inout [RaftEffect]) {
        role = .leader
        leader = member
        (earlyElection, votesMarkedUntil) = (nil, nil)
        postponedElectionCount = 0
        hasSleptSinceStamp = false
        var reports = ballots.filter(\.isGranted).map { $0.clock(at: now.boot) }
        // See ``LogEntry/beginsForcedTerm``.
        var payload: [UInt8] = []
        if !survivors.isEmpty {
            reports.append(clock.reportWithoutDelay(toLogOf: log.lastTerm, now: now))
            payload.append(littleEndian: UInt64(max(0, now.wallMilliseconds)))
        } else if reliesOnLostEntries {
            payload = [1]
        }
        clock.lead(from: reports, floor: log.lastStamp, now: now)
        ballots = []
        isLeaseForfeited = false
        reads.reset()
        followers = configuration.members.filter { $0.replica != replica }.map {
            Progress(member: $0, next: log.lastIndex.next, now: now.boot)
        }
        (uncommittedByteCount, removedSession) = (0, 0)
        var index = commitIndex.next
        while let entry = log.entry(at: index) {
            uncommittedByteCount += entry.byteCount
            index = index.next
        }
        readFloor = log.lastIndex.next
        quorumCheckDue = now.boot.advanced(milliseconds: settings.electionMilliseconds)
        effects.append(.becameLeader(term))
        _ = appendOwn(.noop, SharedBytes(payload), now: now, into: &effects)
        if !survivors.isEmpty {
            append(Configuration(voters: survivors), now: now, into: &effects)
            survivors = []
        }
        broadcastHeartbeat(now: now, into: &effects)
    }
}

/// One voter's answer in the present election.
struct Ballot: Sendable {
    var replica: ReplicaID
    var isGranted: Bool
    var isAmnesiac: Bool
    var mayLackPeriodicEntries: Bool
    var clock: ClockReport
    /// When the answer came: a running clock has moved on since.
    var instant: Instant

    /// ``clock``, as it stands at `now`.
    func clock(at now: Instant) -> ClockReport {
        guard case .running(let estimate) = clock else { return clock }
        return .running(estimate: estimate + Int64(now.milliseconds(since: instant)))
    }
}
