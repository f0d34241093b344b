import DequeModule
import Primitives

/// One replica of a Raft group.
///
/// It follows the Raft paper and Ongaro's dissertation with pre-votes, quorum checks, leases, joint
/// consensus and learners. It takes events, each with the time at which it happened, and appends
/// what the host must do to `effects`, in the order in which it must be done. Disk writes complete
/// later, through ``persisted(through:now:into:)``; messages that promise what they write stay
/// inside until then.
package struct RaftGroup: Sendable {
    /// What was found on disk.
    package struct Recovered: Sendable {
        package var hardState: HardState
        package var snapshot: SnapshotMetadata?
        /// The configuration in force where there is no snapshot and no configuration entry.
        package var initialConfiguration: Configuration
        /// They follow directly on the snapshot.
        package var entries: [LogEntry]
        /// So many of the first ones are ``RaftGroup/unloadedIndexes``. Configurations must have their payloads.
        package var unloadedCount: Int
        package var clock: PersistedClock?
        /// The replica may have lost entries that it acknowledged.
        package var isAmnesiac: Bool
        /// The same for periodic entries alone.
        package var mayLackPeriodicEntries: Bool
        /// The replica is amnesiac until ``RaftGroup/confirmData(awaitsVoters:now:)``.
        package var isUnconfirmed: Bool

        package init(
            hardState: HardState, snapshot: SnapshotMetadata?,
            initialConfiguration: Configuration, entries: [LogEntry], unloadedCount: Int = 0,
            clock: PersistedClock?,
            isAmnesiac: Bool, mayLackPeriodicEntries: Bool = false, isUnconfirmed: Bool = false
        ) {
            self.isUnconfirmed = isUnconfirmed
            self.hardState = hardState
            self.snapshot = snapshot
            self.initialConfiguration = initialConfiguration
            self.entries = entries
            self.unloadedCount = unloadedCount
            self.clock = clock
            self.isAmnesiac = isAmnesiac
            self.mayLackPeriodicEntries = mayLackPeriodicEntries
        }
    }

    private let addressOnly = AddressOnly()
    package let group: GroupID
    package let replica: ReplicaID
    /// This replica, with its node as the configuration or the last message to it named it.
    var member: Member
    package let settings: RaftSettings
    var generator: SeededGenerator

    // State that Raft asks for (paper, figure 2).
    package internal(set) var role = Role.follower
    package internal(set) var term: Term
    var vote: ReplicaID?
    /// ``term`` was entered in the present call and is not on its way to disk yet.
    var isTermUnsaved = false
    /// The leader of ``term``, once known.
    package internal(set) var leader: Member?
    package internal(set) var commitIndex: LogIndex
    var log: RaftLog
    var stored = StoredTerms()
    var configurations: ConfigurationHistory

    // Disk.
    /// The number of the last `persist` effect.
    package internal(set) var persistSequence: UInt64 = 0
    var durability: DurabilityTracker

    // Follower.
    /// The log equals that of the leader of ``term`` up to here.
    var matchedIndex: LogIndex
    var leaderSession: UInt32 = 0
    /// See ``commitPoint(now:)``.
    var lastHeartbeat = (term: Term.zero, commitIndex: LogIndex.zero, clock: Int64(0))
    var electionDeadline: Instant
    /// Votes are refused until then, unless the leader itself asked for the election, or is suspected.
    var refusalDeadline: Instant
    /// A lease may rely on this replica until then, so no suspicion releases its vote sooner.
    var promisedUntil: Instant
    var earlyElection: EarlyElection?
    var amnesia: Amnesia?
    /// See ``confirmData(awaitsVoters:now:)``.
    var votesMarkedUntil: Instant?
    /// Elections that this replica has left to others since it last heard of a leader.
    var postponedElectionCount = 0
    /// Whether another follower would make a better leader, by its zone or its round trips. This replica then campaigns late.
    package var defersElections = false
    /// Until then it asks for the group's first election in each tick; see ``beginLife(parent:leadsParent:now:)``.
    var eagerUntil = Instant.zero

    // Candidate.
    var ballots: [Ballot] = []
    var selfVoteSequence: UInt64 = 0

    // Leader.
    var followers: [Progress] = []
    /// The highest session of a member that was removed in this term. If it returns, it acknowledges nothing under a lower one.
    var removedSession: UInt32 = 0
    /// The index of the leader's first entry of its term: reads need it applied.
    package internal(set) var readFloor = LogIndex.zero
    package internal(set) var uncommittedByteCount = 0
    var reads = ReadRounds()
    /// The length of the lease, from when the newest confirmed round was sent.
    var leaseMilliseconds = 0
    var transfer: Transfer?
    /// TimeoutNow was sent in this term: another may lead at any time, without waiting.
    var isLeaseForfeited = false
    var heartbeatDue = Instant.zero
    var quorumCheckDue = Instant.zero
    /// See ``handOverBacklog(now:into:)``.
    var mayHandOverBacklog = false

    /// Who elects the next leader, if an operator has given up the other members; else empty.
    var survivors: [Member] = []

    // Any role.
    /// What the host says of its disk. A hindered replica leaves elections to others, and tells its
    /// leader.
    package var impairment = ReplicaImpairment.none
    /// Whether the host has much to load or apply, for which this replica's clients would wait if it led. It then campaigns late.
    package var hasBacklog = false
    /// Whether that backlog is on disk and takes so long that the replica also declines leadership transfers.
    package var isLoading = false
    /// The backlog in work, which the size of the log doesn't show. A long one has the effects of ``hasBacklog``.
    var applyBacklog = ApplyBacklog()
    /// The highest applied index that another replica has reported.
    var peerAppliedIndex = LogIndex.zero
    /// How many more bytes the host may keep in memory, as it says; the largest number: it has no limit. A
    /// follower applies what it gets all the same: the leader must refuse writes before.
    package var memoryLeft = Int.max
    /// The host's event loop, while the host allows this replica to sleep.
    package var idleLoop: UInt8?
    package internal(set) var isAsleep = false
    /// While the group sleeps, the heartbeat round that ordered it.
    var sleepRound: UInt64 = 0
    /// Whether the last stamp that this follower saw came with an order to sleep.
    var hasSleptSinceStamp = false
    var clock: ShardClock
    var lastTick: Instant
    /// The last tick came so late that messages may wait unread.
    var wasLate = false
    private var announced: Announcement

    /// - Parameters:
    ///   - group: The group.
    ///   - replica: Which replica of it this is.
    ///   - recovered: What was found on disk.
    ///   - settings: Times and limits.
    ///   - seed: Of the generator that draws election times; different on each replica.
    ///   - bootID: The present boot of the machine.
    ///   - now: The present. Votes are withheld for one election timeout from here.
    package init(
        group: GroupID, replica: ReplicaID, recovered: Recovered, settings: RaftSettings,
        seed: UInt64, bootID: UInt64, now: Moment
    ) {
        self.group = group
        self.replica = replica
        member = Member(replica: replica, node: NodeID(0))
        self.settings = settings
        generator = SeededGenerator(seed: seed)
        let snapshot = recovered.snapshot
        // The first release didn't save the term of a snapshot that came before its leader's messages. A vote in that term
        // would have been saved.
        term = max(recovered.hardState.term, snapshot?.term ?? .zero)
        vote = recovered.hardState.term == term ? recovered.hardState.vote : nil
        let log = RaftLog(
            boundaryIndex: snapshot?.index ?? .zero, term: snapshot?.term ?? .zero,
            stamp: snapshot?.stamp ?? 0, entries: recovered.entries,
            unloadedCount: recovered.unloadedCount)
        self.log = log
        precondition(
            log.lastTerm <= term, "last entry of term \(log.lastTerm), hard state of \(term)")
        commitIndex = log.boundaryIndex
        matchedIndex = log.boundaryIndex
        configurations = ConfigurationHistory(
            snapshot?.configuration ?? recovered.initialConfiguration, at: log.boundaryIndex)
        for entry in recovered.entries where entry.kind == .configuration {
            configurations.append(Self.configuration(of: entry), at: entry.index)
        }
        member = configurations.latest.member(replica) ?? member
        durability = DurabilityTracker(durableIndex: log.lastIndex)
        amnesia = Amnesia(
            recovered,
            periodicDeadline: now.boot.advanced(milliseconds: settings.periodicAmnesiaMilliseconds),
            generator: &generator)
        clock = ShardClock(
            recovered: recovered.clock, lastStamp: log.lastStamp, bootID: bootID, now: now)
        lastTick = now.boot
        electionDeadline = now.boot
        refusalDeadline = now.boot
        promisedUntil = now.boot
        announced = Announcement(term: term, leader: nil, role: .follower)
        if !isSoleVoter {
            refusalDeadline = now.boot.advanced(milliseconds: settings.electionMilliseconds)
            promisedUntil = refusalDeadline
            resetElectionDeadline(now)
        }
    }

    // MARK: Observers

    /// The latest configuration in the log, which is in force whether committed or not.
    package var configuration: Configuration { configurations.latest }
    /// The index that put ``configuration`` in force.
    package var configurationIndex: LogIndex { configurations.latestIndex }
    /// The log is on disk up to here.
    package var durableIndex: LogIndex { durability.durableIndex }
    package var lastIndex: LogIndex { log.lastIndex }
    package var lastTerm: Term { log.lastTerm }
    /// The first entry that is still held in memory.
    package var firstIndex: LogIndex { log.firstIndex }
    package var isTransferring: Bool { transfer != nil }
    package var isAmnesiac: Bool { amnesia != nil }
    package var isUnconfirmed: Bool { amnesia?.isUnconfirmed == true }
    /// Whether its vote counts only if all voters agree.
    package var marksVotes: Bool { amnesia?.marksVotes == true || votesMarkedUntil != nil }
    package var hasCommittedOwnTerm: Bool { role == .leader && commitIndex >= readFloor }
    /// Whether no leader has been heard for an election timeout and `milliseconds` more.
    package func hasMissedLeader(for milliseconds: Int, now: Moment) -> Bool {
        !isAsleep && now.boot >= refusalDeadline.advanced(milliseconds: milliseconds)
    }
    /// Whether a configuration is not committed yet, or joint.
    package var isChangingConfiguration: Bool {
        configuration.isJoint || configurations.latestIndex > commitIndex
    }

    package func entry(at index: LogIndex) -> LogEntry? { log.entry(at: index) }
    package func term(at index: LogIndex) -> Term? { log.term(at: index) }

    /// What the leader knows of the other members; empty on any other replica.
    package var progress: [FollowerProgress] {
        followers.map { follower in
            FollowerProgress(
                member: follower.member, match: follower.match, next: follower.next,
                isLearner: !configuration.hasVote(follower.member.replica), state: follower.state,
                lastHeard: isAsleep ? .distantFuture : follower.lastHeard,
                impairment: follower.impairment,
                hasApplyBacklog: follower.applyBacklog.isLong,
                hasCurrentTerm: follower.match >= readFloor)
        }
    }

    /// What a snapshot of the applied state at `index` stands for; `nil` when that index is not
    /// committed or no longer in memory.
    package func snapshotMetadata(at index: LogIndex) -> SnapshotMetadata? {
        guard index <= commitIndex, let term = log.term(at: index),
            let stamp = log.stamp(at: index)
        else { return nil }
        return SnapshotMetadata(
            index: index, term: term, configuration: configurations.inForce(at: index),
            stamp: stamp)
    }

    /// The shard clock at present, in milliseconds since the epoch; never below the log's stamps.
    package func stamp(now: Moment) -> Int64 { max(clock.stamp(now: now), log.lastStamp) }

    /// See ``ShardClock/wallError``.
    package mutating func setWallError(_ milliseconds: Int64) { clock.wallError = milliseconds }

    /// What to write to disk so that the shard clock outlives a restart.
    package func persistedClock(now: Moment) -> PersistedClock? { clock.persisted(now: now) }

    package func clockReport(now: Moment) -> ClockReport { clock.report(now: now) }

    // MARK: Inputs

    /// Lets time pass: called about every 10 ms, and rarely while the group sleeps.
    package mutating func tick(now: Moment, into effects: inout [RaftEffect]) {
        if isAsleep { return tickAsleep(now: now, into: &effects) }
        let isLate = now.boot.milliseconds(since: lastTick) > settings.electionMilliseconds / 2
        // A host that is always late gets no extra time.
        let hasStalled = isLate && !wasLate
        wasLate = isLate
        lastTick = now.boot
        if role == .leader {
            tickLeader(hasStalled: hasStalled, now: now, into: &effects)
        } else if hasStalled, !isSoleVoter {
            // Messages that arrived meanwhile are not read yet; the leader's may well be among them.
            let grace = now.boot.advanced(milliseconds: 2 * settings.heartbeatMilliseconds)
            electionDeadline = max(electionDeadline, grace)
        } else if now.boot >= electionDeadline {
            earlyElection = nil
            resetElectionDeadline(now)
            if now.boot < eagerUntil, term == log.lastTerm, log.lastIndex == log.boundaryIndex {
                electionDeadline = now.boot
            }
            if !leavesElectionToOthers() { campaign(now: now, into: &effects) }
        } else if earlyElection != nil {
            continueEarlyElection(now: now, into: &effects)
        }
        announce(into: &effects)
    }

    /// Handles a message from another replica.
    package mutating func receive(
        _ message: RaftMessage, now: Moment, into effects: inout [RaftEffect]
    ) {
        guard message.group == group, message.to.replica == replica,
            message.from.replica != replica
        else { return }
        member = message.to
        if isAsleep {
            if predatesSleep(message) { return }
            if role == .leader { wake(heardAt: now.boot, now: now, into: &effects) }
        }
        switch message.body {
        case .preVote(let request):
            receivePreVote(request, from: message, now: now, into: &effects)
        case .vote(let request):
            receiveVote(request, from: message, now: now, into: &effects)
        case .preVoteResponse(let response):
            receivePreVoteResponse(response, from: message, now: now, into: &effects)
        case .append, .heartbeat:
            receiveFromLeader(message, now: now, into: &effects)
        case .voteResponse, .appendAccepted, .appendRejected, .heartbeatResponse, .timeoutNow:
            receiveInTerm(message, now: now, into: &effects)
        case .readIndexResponse(_, let readIndex?)
        where message.term == term && message.from == leader:
            // Otherwise the reads would wait for the next heartbeat.
            if log.term(at: readIndex.index) == readIndex.entryTerm {
                advanceCommit(toward: readIndex.index, into: &effects)
            }
        case .readIndexRequest, .readIndexResponse: break
        }
        announce(into: &effects)
    }

    /// Appends a command to the log.
    ///
    /// - Returns: Its index; `nil` when this replica doesn't lead, is handing over, or has too many
    ///   uncommitted bytes.
    package mutating func propose(
        _ payload: SharedBytes, now: Moment, into effects: inout [RaftEffect]
    ) -> LogIndex? {
        guard role == .leader, transfer == nil,
            uncommittedByteCount == 0
                || uncommittedByteCount + payload.count <= settings.maxUncommittedByteCount
        else { return nil }
        if isAsleep { wake(heardAt: now.boot, now: now, into: &effects) }
        let index = appendOwn(.command, payload, now: now, into: &effects)
        announce(into: &effects)
        return index
    }

    /// What changes while the group works.
    package struct Mark: Equatable, Sendable {
        package var term = Term.zero
        package var role = Role.follower
        package var commitIndex = LogIndex.zero
        package var configurationIndex = LogIndex.zero
        package var durableIndex = LogIndex.zero

        package init() {}
    }

    /// Like ``standing(now:)``, mutating so that the group isn't copied.
    package mutating func mark() -> Mark {
        var mark = Mark()
        mark.term = term
        mark.role = role
        mark.commitIndex = commitIndex
        mark.configurationIndex = configurations.latestIndex
        mark.durableIndex = durability.durableIndex
        return mark
    }

    /// What a node must know of a group to route requests.
    package struct Standing: Sendable {
        package var isLeader: Bool
        package var term: Term
        package var isTransferring: Bool
        package var lacksRoom: Bool
        /// See ``RaftGroup/followersMemoryLeft(now:)``.
        package var followersMemoryLeft: Int
        package var leaseEnd: Instant
        package var readFloor: LogIndex
        package var stamp: Int64
    }

    /// It changes nothing. It is mutating so that the group, which is large, isn't copied for the call
    /// (docs/decisions/0016).
    package mutating func standing(now: Moment) -> Standing {
        Standing(
            isLeader: role == .leader, term: term, isTransferring: isTransferring,
            lacksRoom: lacksRoom(now: now), followersMemoryLeft: followersMemoryLeft(now: now),
            leaseEnd: leaseEnd, readFloor: readFloor, stamp: stamp(now: now))
    }

    // MARK: Used by the extensions

    var isSoleVoter: Bool {
        let configuration = configuration
        return !configuration.isJoint && configuration.voters.count == 1
            && configuration.voters[0].replica == replica
    }

    var quorum: Quorum { Quorum(configuration, fault: settings.fault) }

    mutating func resetElectionDeadline(_ now: Moment) {
        var extra = generator.below(settings.electionMilliseconds)
        if defersElections, role == .follower, leader != nil {
            extra += settings.electionMilliseconds
        }
        electionDeadline = now.boot.advanced(
            milliseconds: settings.electionMilliseconds + extra)
    }

    /// Reports that `sender` has broken a rule of Raft itself.
    ///
    /// - Returns: Whether its message must be ignored. With a planted bug it is used, and what comes of it is left
    ///   to the test's checkers.
    func reject(
        _ sender: Member, _ text: @autoclosure () -> String, into effects: inout [RaftEffect]
    ) -> Bool {
        guard settings.fault == nil else { return false }
        effects.append(
            .contradicted(by: sender, "group \(group), replica \(replica): \(text())"))
        return true
    }

    static func configuration(of entry: LogEntry) -> Configuration {
        var reader = ByteReader(entry.payload.array)
        do throws(DecodingFailure) {
            return try Configuration(reading: &reader)
        } catch {
            preconditionFailure("configuration at \(entry.index): \(error)")
        }
    }

    func message(_ body: RaftMessage.Body, to target: Member, term: Term) -> RaftMessage {
        RaftMessage(
            group: group, from: member, to: target, term: term, body: body)
    }

    /// Tells the host if term, leader or role are not what it was told last.
    mutating func announce(into effects: inout [RaftEffect]) {
        let present = Announcement(term: term, leader: leader, role: role)
        guard present != announced else { return }
        announced = present
        effects.append(.leaderChanged(term, leader))
    }

    private struct Announcement: Equatable {
        var term: Term
        var leader: Member?
        var role: Role
    }
}

/// What a replica is in its group at present. Learners are followers that never campaign.
package enum Role: Equatable, Sendable {
    case follower
    /// It asks whether it could win an election, without having begun one (dissertation §9.6).
    case preCandidate
    case candidate
    case leader
}
