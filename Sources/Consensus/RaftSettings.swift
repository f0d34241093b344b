import Primitives

/// The times and limits of a Raft group.
package struct RaftSettings: Sendable {
    package var heartbeatMilliseconds: Int
    /// The least time without a leader before an election; the real one is drawn up to twice as long.
    package var electionMilliseconds: Int
    /// The longest lease, counted from when a confirmed round was sent; the followers' promises may shorten it. With 0, the default,
    /// there is no lease: each read is confirmed by a quorum.
    package var leaseMilliseconds: Int
    /// Whether the host serves reads as a follower, instead of forwarding them.
    package var servesFollowerReads: Bool
    /// The longest promise not to vote that the host can keep across a restart with other settings.
    package var promiseLimitMilliseconds = Int.max
    /// Entries sent to one follower and not yet acknowledged.
    package var maxInflightByteCount = 8 << 20
    package var maxInflightMessageCount = 256
    /// Less for entries from disk: all groups may catch up at once, over the link that carries their heartbeats.
    package var maxStoredInflightByteCount: Int { max(1, maxInflightByteCount / 4) }
    /// Entries in one append; a single larger entry is still sent alone.
    package var maxMessageByteCount = 1 << 20
    /// Past this, proposals are refused until entries commit.
    package var maxUncommittedByteCount = 64 << 20
    package var snapshotRetryMilliseconds = 2000
    /// Elections in a row that a replica without room for entries leaves to others.
    package var postponedElectionLimit = 4
    /// How long after its start a replica that may lack periodic entries needs all voters for an election.
    package var periodicAmnesiaMilliseconds = 5000
    /// How long a replica that a peer has vouched for needs all voters for an election: enough for several attempts.
    var vouchedMilliseconds: Int { 8 * electionMilliseconds }
    /// A planted bug, for tests that must find it.
    package var fault: RaftFault?

    /// The shortest election timeout that any release accepts. A follower that states no promise refuses votes at least this long.
    package static let shortestPromiseMilliseconds = 50

    package init(_ node: NodeSettings = .standard) {
        heartbeatMilliseconds = node.heartbeatMilliseconds
        electionMilliseconds = node.electionMilliseconds
        // Nine tenths, because clocks may differ in rate (docs/guarantees.md).
        leaseMilliseconds = node.readsByQuorum ? 0 : node.electionMilliseconds * 9 / 10
        servesFollowerReads = node.servesFollowerReads
    }
}

/// A bug that can be planted in a group, so that tests can show that they would find it.
package enum RaftFault: UInt8, CaseIterable, Sendable {
    /// A vote is sent and counted, but what is made durable is the term alone.
    case voteNotPersisted = 1
    /// A leader goes on to serve lease reads after it has sent TimeoutNow.
    case leaseKeptAfterTransfer = 2
    /// An entry of an older term commits once a majority has it (Raft paper §5.4.2, figure 8).
    case commitOlderTermByCounting = 3
    /// Decisions in a joint configuration need the incoming majority alone.
    case jointCountsOneMajority = 4
    /// Appends are acknowledged, and the leader's own counted, before they are durable.
    case acknowledgeBeforeSync = 5
    /// What is committed here isn't compared with what the leader has.
    case committedNotCompared = 6
    /// A snapshot of a newer term is taken, and that term is not saved.
    case snapshotTermNotSaved = 7
    /// The lease follows the leader's own election timeout, whatever its followers have promised.
    case leaseIgnoresPromises = 8
    /// A follower whose leader refuses connections votes before its promise has ended.
    case promiseWaived = 9
    /// A leader that wakes takes its lease for renewed.
    case wakingRenewsLease = 10
    /// A leader counts its own entries toward a majority before they are durable.
    case leaderCountsUnsyncedLog = 11
}
