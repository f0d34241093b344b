import Primitives

extension RaftGroup {
    // MARK: Hot path

    /// Appends an entry of this leader's own and sends it on.
    mutating func appendOwn(
        _ kind: EntryKind, _ payload: SharedBytes, now: Moment, into effects: inout [RaftEffect]
    ) -> LogIndex {
        clock.advance(now: now)
        let entry = LogEntry(
            term: term, index: log.lastIndex.next, kind: kind, stamp: stamp(now: now),
            payload: payload)
        log.append(entry)
        uncommittedByteCount += entry.byteCount
        let entries = [entry]
        persist(entries, into: &effects)
        for position in followers.indices {
            sendAppend(to: position, fresh: entries, now: now, into: &effects)
        }
        // A planted bug: the commit doesn't wait for the disk.
        if settings.fault == .acknowledgeBeforeSync { advanceCommit(now: now, into: &effects) }
        return entry.index
    }

    /// Whether flow control allows another append; with `isProbe` also one without entries. Like ``standing(now:)``,
    /// mutating so that the group isn't copied.
    private mutating func sendable(_ position: Int, isProbe: Bool) -> Bool {
        switch followers[position].state {
        case .snapshot: false
        case .probe: followers[position].probeRound == nil
        case .replicate:
            isProbe
                || (followers[position].next <= log.lastIndex
                    && followers[position].hasRoom(settings))
        }
    }

    /// Sends a follower what it lacks, as far as flow control allows.
    ///
    /// - Parameters:
    ///   - position: The follower's place in `followers`.
    ///   - fresh: The log's newest entries, if at hand: saves copying them from the log.
    ///   - isProbe: Whether to send an append even without entries, to find out what was lost.
    ///   - now: The present.
    ///   - effects: Receives the messages.
    mutating func sendAppend(
        to position: Int, fresh: [LogEntry] = [], isProbe: Bool = false, now: Moment,
        into effects: inout [RaftEffect]
    ) {
        var isFirst = true
        while sendable(position, isProbe: isProbe && isFirst) {
            isFirst = false
            let next = followers[position].next
            guard let previousTerm = log.term(at: next.previous), !log.unloaded.contains(next)
            else {
                return sendEvicted(to: position, isProbe: isProbe, now: now, into: &effects)
            }
            var entries: [LogEntry] = []
            if followers[position].state == .probe
                ? !isProbe : followers[position].hasRoom(settings)
            {
                entries =
                    fresh.first?.index == next
                    ? fresh : log.entries(from: next, byteCount: settings.maxMessageByteCount)
            }
            effects.append(append(entries, after: previousTerm, to: position, now: now))
            switch followers[position].state {
            case .probe: followers[position].probeRound = reads.latest
            case .replicate:
                guard let last = entries.last else { return }
                followers[position].sent(
                    through: last.index, byteCount: entries.reduce(0) { $0 + $1.byteCount })
            case .snapshot: return
            }
        }
    }

    /// An append that begins at the follower's next index. Mutating so that the group isn't copied.
    @inline(__always)
    mutating func append(
        _ entries: [LogEntry], after previousTerm: Term, to position: Int, now: Moment
    ) -> RaftEffect {
        let append = RaftMessage.Append(
            previousIndex: followers[position].next.previous, previousTerm: previousTerm,
            commitIndex: commitIndex, clock: stamp(now: now),
            session: followers[position].session, nonce: followers[position].nonce,
            entries: entries)
        return .send(message(.append(append), to: followers[position].member, term: term))
    }

    mutating func receiveAccepted(
        _ match: LogIndex, session: UInt32, from sender: ReplicaID, now: Moment,
        into effects: inout [RaftEffect]
    ) {
        guard role == .leader, let position = followerPosition(sender) else { return }
        followers[position].lastHeard = now.boot
        guard session == followers[position].session else { return }
        guard match <= log.lastIndex else {
            _ = reject(
                followers[position].member,
                "it acknowledges entry \(match), and the last one is \(log.lastIndex)",
                into: &effects)
            return
        }
        let isProgress = match > followers[position].match
        followers[position].acknowledged(match)
        switch followers[position].state {
        case .probe: followers[position].becomeReplicating()
        case .snapshot where followers[position].match.next >= firstAvailableIndex:
            followers[position].becomeReplicating()
        case .snapshot, .replicate: break
        }
        if isProgress { advanceCommit(now: now, into: &effects) }
        // The commit may have ended this leadership or changed the followers.
        guard role == .leader, let position = followerPosition(sender) else { return }
        sendAppend(to: position, now: now, into: &effects)
        continueTransfer(with: position, now: now, into: &effects)
    }

    /// Commits what enough voters have, if it is of this term (Raft paper §5.4.2).
    mutating func advanceCommit(now: Moment, into effects: inout [RaftEffect]) {
        var own = durability.durableIndex
        if let fault = settings.fault,
            fault == .acknowledgeBeforeSync || fault == .leaderCountsUnsyncedLog
        {
            own = log.lastIndex
        }
        let reached = quorum.highestReached(from: LogIndex.zero) { voter in
            if voter == replica { return own }
            return followerPosition(voter).map { followers[$0].match } ?? .zero
        }
        guard reached > commitIndex,
            log.term(at: reached) == term || settings.fault == .commitOlderTermByCounting
        else { return }
        var index = commitIndex
        while index < reached {
            index = index.next
            uncommittedByteCount -= log.byteCount(at: index)
        }
        commitIndex = reached
        effects.append(.committed(through: reached))
        if hasCommittedOwnTerm { endAmnesia(into: &effects) }
        continueConfigurationChange(now: now, into: &effects)
    }

    /// Whether this leader's log is committed, and its followers are enough to commit the next entry without its disk. Mutating so
    /// that the group isn't copied.
    package mutating func hasIdleFollowerQuorum() -> Bool {
        role == .leader && commitIndex == log.lastIndex && configurations.latest.voters.count > 2
    }

    func followerPosition(_ replica: ReplicaID) -> Int? {
        followers.firstIndex { $0.member.replica == replica }
    }

    // MARK: Rare cases

    /// A follower lacks what an append builds on, or has lost what it had.
    mutating func receiveRejection(
        _ rejection: RaftMessage.Rejection, from sender: ReplicaID, now: Moment,
        into effects: inout [RaftEffect]
    ) {
        guard role == .leader, let position = followerPosition(sender) else { return }
        followers[position].lastHeard = now.boot
        guard rejection.session == followers[position].session else { return }
        let (hint, hintTerm) = (rejection.hintIndex, rejection.hintTerm)
        var agreed = log.lastAgreement(through: hint, term: hintTerm).index
        if agreed == log.boundaryIndex {
            agreed = stored.lastAgreement(through: hint, term: hintTerm) ?? agreed
        }
        if rejection.nonce != 0 {
            guard rejection.nonce != followers[position].nonce else { return }
            followers[position].startSession(
                nonce: rejection.nonce, next: min(agreed, log.lastIndex).next)
        } else if followers[position].hasLostEntries(rejecting: rejection.previousIndex) {
            followers[position].startSession(
                nonce: followers[position].nonce, next: min(agreed, log.lastIndex).next)
        } else {
            let rejected = rejection.previousIndex
            switch followers[position].state {
            case .snapshot: return
            case .replicate:
                guard rejected > followers[position].match else { return }
                followers[position].becomeProbing(next: followers[position].match.next)
            case .probe:
                guard rejected == followers[position].next.previous else { return }
                followers[position].becomeProbing(next: min(rejected, agreed.next))
            }
        }
        sendAppend(to: position, now: now, into: &effects)
    }

    mutating func receiveHeartbeatResponse(
        _ round: UInt64, matched: LogIndex, promise: Int, from sender: ReplicaID, now: Moment,
        into effects: inout [RaftEffect]
    ) {
        guard role == .leader, let position = followerPosition(sender) else { return }
        followers[position].lastHeard = now.boot
        if round <= reads.latest, round > followers[position].answeredRound {
            followers[position].answeredRound = round
            followers[position].promiseMilliseconds =
                promise > 0 ? promise : RaftSettings.shortestPromiseMilliseconds
            // A follower with a shorter election timeout than this leader's needs its heartbeats sooner.
            if promise > 0 {
                heartbeatDue = min(heartbeatDue, now.boot.advanced(milliseconds: promise / 3))
            }
            confirmRounds(now: now, into: &effects)
        }
        // Rounds for reads follow each other so closely that any append in flight would look lost.
        let checked = followers[position].checked
        guard
            reads.latestToNearest <= checked.round
                || now.boot.milliseconds(since: checked.at) >= settings.heartbeatMilliseconds
        else { return }
        followers[position].checked = (round, now.boot)
        let isStuck = followers[position].match == followers[position].matchAtHeartbeat
        followers[position].matchAtHeartbeat = followers[position].match
        switch followers[position].state {
        case .snapshot: break
        case .probe:
            guard let sent = followers[position].probeRound, round > sent else { return }
            followers[position].probeRound = nil
            sendAppend(to: position, isProbe: true, now: now, into: &effects)
        case .replicate:
            let hasRestarted = matched < min(followers[position].match, commitIndex)
            followers[position].hasRestarted = hasRestarted
            guard isStuck && followers[position].match < log.lastIndex || hasRestarted else {
                return
            }
            sendAppend(to: position, isProbe: true, now: now, into: &effects)
        }
    }

    mutating func requestSnapshot(
        _ position: Int, now: Moment, into effects: inout [RaftEffect]
    ) {
        followers[position].becomeSnapshot(
            retry: now.boot.advanced(milliseconds: settings.snapshotRetryMilliseconds))
        effects.append(.needsSnapshot(for: followers[position].member))
    }

    /// The host has sent a snapshot, or failed to.
    ///
    /// - Parameters:
    ///   - replica: Whom it was for.
    ///   - index: The snapshot's index.
    ///   - succeeded: Whether the follower has all of it.
    ///   - now: The present.
    ///   - effects: Receives what must be done.
    package mutating func snapshotSent(
        to replica: ReplicaID, index: LogIndex, succeeded: Bool, now: Moment,
        into effects: inout [RaftEffect]
    ) {
        guard role == .leader, let position = followerPosition(replica),
            followers[position].state == .snapshot
        else { return }
        guard succeeded else { return followers[position].snapshotRetry = now.boot }
        followers[position].snapshotRetry = now.boot.advanced(
            milliseconds: settings.snapshotRetryMilliseconds)
        guard index.next >= firstAvailableIndex else { return }
        // A follower that has restarted doesn't know of this session, and what it acknowledges doesn't
        // count. An append tells it.
        followers[position].becomeProbing(next: index.next)
        sendAppend(to: position, now: now, into: &effects)
    }

    mutating func tickLeader(
        hasStalled: Bool, now: Moment, into effects: inout [RaftEffect]
    ) {
        clock.advance(now: now)
        let window = settings.electionMilliseconds
        if hasStalled {
            // Answers that arrived meanwhile are not read yet.
            quorumCheckDue = now.boot.advanced(milliseconds: window)
        } else if now.boot >= quorumCheckDue {
            quorumCheckDue = now.boot.advanced(milliseconds: window)
            let isHeard = quorum.isReached { voter in
                voter == replica
                    || followerPosition(voter).map {
                        followers[$0].lastHeard.advanced(milliseconds: window) >= now.boot
                    } ?? false
            }
            guard isHeard else {
                return becomeFollower(term, leader: nil, now: now, into: &effects)
            }
        }
        if let transfer, now.boot >= transfer.deadline { self.transfer = nil }
        if isLeaseForfeited, transfer == nil, impairment == .none, !isAmnesiac {
            // The heir may still stand for election in this term. The next one has a lease again.
            return startElection(isTransfer: true, now: now, into: &effects)
        }
        if reads.tickFindsStalledRound() || now.boot >= heartbeatDue {
            if maySleep(now: now) { return orderSleep(now: now, into: &effects) }
            broadcastHeartbeat(now: now, into: &effects)
        }
        for position in followers.indices
        where followers[position].state == .snapshot
            && now.boot >= followers[position].snapshotRetry
            && followers[position].lastHeard.advanced(milliseconds: window) >= now.boot
        {
            requestSnapshot(position, now: now, into: &effects)
        }
    }
}
