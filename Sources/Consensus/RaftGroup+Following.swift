import Primitives

extension RaftGroup {
    /// Handles an append or a heartbeat.
    mutating func receiveFromLeader(
        _ message: RaftMessage, now: Moment, into effects: inout [RaftEffect]
    ) {
        guard message.term >= term else {
            // Tells a replaced leader so; it would not learn it from CheckQuorum alone.
            let body = RaftMessage.Body.appendRejected(rejection(of: .zero, through: .zero, .zero))
            durability.send(self.message(body, to: message.from, term: term), into: &effects)
            return
        }
        guard message.term > term || role != .leader else {
            _ = reject(message.from, "it leads term \(term) too", into: &effects)
            return
        }
        if message.term == term, let leader, leader.replica != message.from.replica,
            reject(
                message.from, "it leads term \(term), as node \(leader.node) does", into: &effects)
        {
            return
        }
        if message.term > term || role != .follower || leader != message.from {
            becomeFollower(message.term, leader: message.from, now: now, into: &effects)
            persistNewTerm(into: &effects)
        }
        if isAsleep { endSleep(heardAt: now.boot, now: now, into: &effects) }
        hasSleptSinceStamp = false
        // It was only silent: from now on the usual majority counts again.
        if !survivors.isEmpty { survivors = [] }
        resetElectionDeadline(now)
        postponedElectionCount = 0
        (earlyElection, votesMarkedUntil) = (nil, nil)
        refusalDeadline = max(
            refusalDeadline, now.boot.advanced(milliseconds: settings.electionMilliseconds))
        switch message.body {
        case .append(let append):
            clock.observe(stamp: append.clock, of: term, now: now)
            receiveAppend(append, from: message.from, into: &effects)
        case .heartbeat(let heartbeat):
            let requested =
                message.promiseMilliseconds > 0 ? Int(message.promiseMilliseconds) : .max
            let promise = min(requested, settings.electionMilliseconds)
            promisedUntil = max(promisedUntil, now.boot.advanced(milliseconds: promise))
            clock.observe(stamp: heartbeat.clock, of: term, now: now)
            lastHeartbeat = (term, heartbeat.commitIndex, heartbeat.clock)
            advanceCommit(toward: heartbeat.commitIndex, into: &effects)
            endAmnesiaIfCaughtUp(into: &effects)
            notePeerApplied(message, now: now)
            if sleeps(after: heartbeat, in: message, into: &effects) { return }
            // Even a complete log needs an append, which opens the session.
            let lacksSession = isUnconfirmed && amnesia?.commitIndex == nil
            let body = RaftMessage.Body.heartbeatResponse(
                round: heartbeat.round, matched: lacksSession ? .zero : matchedIndex,
                impairment: impairment,
                memoryLeft: memoryLeft)
            var response = self.message(body, to: message.from, term: term)
            response.promiseMilliseconds = UInt16(
                clamping: min(settings.electionMilliseconds, settings.promiseLimitMilliseconds))
            response.appliedIndex = applyBacklog.appliedIndex
            response.idleLoop = sleepOffer
            durability.send(response, into: &effects)
        case .preVote, .preVoteResponse, .vote, .voteResponse, .appendAccepted, .appendRejected,
            .heartbeatResponse, .timeoutNow, .readIndexRequest, .readIndexResponse:
            preconditionFailure("not from a leader: \(message.body)")
        }
    }

    /// Handles messages that count only in the present term.
    mutating func receiveInTerm(
        _ message: RaftMessage, now: Moment, into effects: inout [RaftEffect]
    ) {
        if message.term > term {
            // The sender isn't known as leader yet: ignored, like a lost message.
            if message.body == .timeoutNow { return }
            becomeFollower(message.term, leader: nil, now: now, into: &effects)
            persistNewTerm(into: &effects)
            return
        }
        guard message.term == term else { return }
        let sender = message.from.replica
        switch message.body {
        case .voteResponse(let response):
            receiveVoteResponse(response, from: sender, now: now, into: &effects)
        case .timeoutNow:
            receiveTimeoutNow(now: now, into: &effects)
        case .appendAccepted(let match, let session):
            receiveAccepted(match, session: session, from: sender, now: now, into: &effects)
        case .appendRejected(let rejection):
            receiveRejection(rejection, from: sender, now: now, into: &effects)
        case .heartbeatResponse(let round, let matched, let impairment, let memoryLeft):
            if let position = followerPosition(sender) {
                followers[position].impairment = impairment
                followers[position].memoryLeft = memoryLeft
                followers[position].sleepOffer = message.idleLoop
                notePeerApplied(message, now: now)
            }
            receiveHeartbeatResponse(
                round, matched: matched, promise: Int(message.promiseMilliseconds), from: sender,
                now: now, into: &effects)
        case .preVote, .preVoteResponse, .vote, .append, .heartbeat, .readIndexRequest,
            .readIndexResponse:
            preconditionFailure("counts in other terms: \(message.body)")
        }
    }

    // MARK: Hot path

    /// Brings the log in line with the leader's (Raft paper §5.3).
    private mutating func receiveAppend(
        _ append: RaftMessage.Append, from sender: Member, into effects: inout [RaftEffect]
    ) {
        if let amnesia, append.nonce != amnesia.nonce {
            var refusal = rejection(of: append.previousIndex, through: log.lastIndex, log.lastTerm)
            refusal.session = append.session
            refusal.nonce = amnesia.nonce
            durability.send(
                message(.appendRejected(refusal), to: sender, term: term), into: &effects)
            return
        }
        leaderSession = max(leaderSession, append.session)
        if let index = replacedIndex(by: append) {
            return effects.append(overruled(at: index, by: sender))
        }
        let last = append.previousIndex + append.entries.count
        if last > commitIndex {
            guard
                append.previousIndex < commitIndex
                    || log.term(at: append.previousIndex) == append.previousTerm
            else {
                var refusal = rejection(
                    of: append.previousIndex, through: append.previousIndex, append.previousTerm)
                refusal.session = append.session
                durability.send(
                    message(.appendRejected(refusal), to: sender, term: term), into: &effects)
                return
            }
            guard takeIn(append.entries, from: sender, into: &effects) else { return }
        }
        matchedIndex = max(matchedIndex, last)
        if let known = amnesia {
            amnesia?.commitIndex = max(known.commitIndex ?? .zero, append.commitIndex)
        }
        advanceCommit(toward: append.commitIndex, into: &effects)
        endAmnesiaIfCaughtUp(into: &effects)
        acknowledge(last, into: &effects)
    }

    /// The first index at which the leader's log differs from what is committed here.
    private func replacedIndex(by append: RaftMessage.Append) -> LogIndex? {
        let previous = append.previousIndex
        guard previous <= commitIndex else { return nil }
        if isCommittedOtherwise(previous, than: append.previousTerm) { return previous }
        return append.entries.prefix { $0.index <= commitIndex }.first { entry in
            isCommittedOtherwise(entry.index, than: entry.term)
        }?.index
    }

    /// Whether the committed entry at `index` can't be of this term. Terms never fall along a log, so that is known of
    /// entries in the snapshot too, if the term is newer than the snapshot's.
    func isCommittedOtherwise(_ index: LogIndex, than term: Term) -> Bool {
        guard settings.fault != .committedNotCompared else { return false }
        if let own = log.term(at: index) { return own != term }
        return log.term(at: log.boundaryIndex).map { $0 < term } ?? false
    }

    func overruled(at index: LogIndex, by leader: Member) -> RaftEffect {
        .overruled(
            by: leader, at: index,
            "group \(group), replica \(replica): committed entry \(index) is another one at \(leader)"
        )
    }

    /// Appends those of `entries` that are missing, after dropping what conflicts with them.
    ///
    /// - Returns: `false` when they contradict what is committed, or what `sender` has sent before.
    private mutating func takeIn(
        _ entries: [LogEntry], from sender: Member, into effects: inout [RaftEffect]
    ) -> Bool {
        guard
            let start = entries.firstIndex(where: {
                $0.index >= log.boundaryIndex && log.term(at: $0.index) != $0.term
            })
        else { return true }
        let first = entries[start]
        if first.index <= log.lastIndex {
            if first.index <= matchedIndex {
                let text = "it replaces entry \(first.index) by one of term \(first.term)"
                guard !reject(sender, text, into: &effects) else { return false }
                matchedIndex = first.index.previous
            }
            guard first.index > commitIndex else { return false }
            persistTruncation(after: first.index.previous, into: &effects)
        }
        let configurationCount = configurations.count
        for position in start..<entries.count {
            log.append(entries[position])
            if entries[position].kind == .configuration {
                configurations.append(
                    Self.configuration(of: entries[position]), at: entries[position].index)
            }
        }
        persist(start == 0 ? entries : Array(entries[start...]), into: &effects)
        if configurations.count > configurationCount {
            effects.append(.configurationChanged(configuration))
        }
        return true
    }

    /// Commits what the leader has committed, as far as the logs are known to be equal.
    mutating func advanceCommit(
        toward leaderCommit: LogIndex, into effects: inout [RaftEffect]
    ) {
        let index = min(leaderCommit, matchedIndex)
        guard index > commitIndex else { return }
        commitIndex = index
        effects.append(.committed(through: index))
    }

    // MARK: Rare cases

    private func rejection(
        of previous: LogIndex, through index: LogIndex, _ term: Term
    ) -> RaftMessage.Rejection {
        let hint = log.lastAgreement(through: index, term: term)
        return RaftMessage.Rejection(
            previousIndex: previous, hintIndex: hint.index, hintTerm: hint.term, session: 0,
            nonce: 0)
    }

    /// A peer has confirmed that the replica was not rolled back by more than a moment.
    ///
    /// That moment may hold acknowledged entries. With `awaitsVoters`, the replica therefore marks its votes until it hears a leader,
    /// or until a running voter with a longer log has had time to win.
    package mutating func confirmData(awaitsVoters: Bool, now: Moment) {
        if awaitsVoters, isUnconfirmed, !isSoleVoter {
            votesMarkedUntil = now.boot.advanced(milliseconds: settings.vouchedMilliseconds)
        }
        if amnesia?.isOnlyUnconfirmed == true { amnesia = nil } else { amnesia?.confirm() }
    }

    /// See ``Amnesia`` for why this is enough.
    mutating func endAmnesiaIfCaughtUp(into effects: inout [RaftEffect]) {
        guard let known = amnesia?.commitIndex, amnesia?.endSequence == nil,
            commitIndex >= known, log.term(at: commitIndex) == term
        else { return }
        endAmnesia(into: &effects)
    }

    mutating func endAmnesia(into effects: inout [RaftEffect]) {
        guard amnesia != nil, amnesia?.endSequence == nil else { return }
        effects.append(.persistCaughtUp)
        let sequence = nextPersistSequence()
        amnesia?.endSequence = sequence
    }
}
