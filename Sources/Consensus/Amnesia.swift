import Primitives

/// A replica that may have lost entries which it had acknowledged (a power cut in `periodic` mode).
///
/// Its term and vote are sound, since they are always synced. What may be false is every
/// acknowledgement of entries that it ever sent:
///
/// * *Votes.* An entry may be committed on a majority that included this replica, and be gone from here, so
///   its vote proves nothing about the candidate's log, its own candidacy included. It marks its votes, and
///   a candidate that relies on one needs all voters of both majorities to grant: then the winner's log is
///   at least as complete as that of every voter, so it has each committed entry that any voter kept. For
///   the same reason an amnesiac replica may campaign: after a power cut everywhere there is no other kind,
///   and it wins only if all voters agree. It ignores TimeoutNow.
/// * *Acknowledgements.* The leader may still count an old acknowledgement, for an entry that commits only
///   later. So the replica refuses appends until the leader has opened a new session for its nonce. With
///   that the leader forgets all that was acknowledged; an acknowledgement of an earlier session no longer
///   counts, however late it arrives.
///
/// It is over when the replica has everything up to a commit index that the leader sent within that
/// session, and that lies in the leader's own term: all that its lost acknowledgements can have
/// helped to commit is at or before that index, and the leader's log had all that earlier leaders
/// committed.
///
/// A replica of a `sync` node can lack only periodic entries, and those must not keep the shard's other databases unavailable. Its
/// vote is therefore marked only for ``RaftSettings/periodicAmnesiaMilliseconds``, in which the other voters can return.
///
/// An *unconfirmed* replica may have been rolled back, terms and votes included. It is treated alike, unless its host confirms the data.
struct Amnesia: Sendable {
    /// Names this start of the replica to the leader; never 0.
    let nonce: UInt64
    /// The highest commit index that came in a session of this nonce and the present term.
    var commitIndex: LogIndex?
    /// The write that records the end, once it is under way.
    var endSequence: UInt64?
    /// Whether it has acknowledged periodic entries before it lost power.
    var mayLackPeriodicEntries = false
    /// When its vote counts again; `nil` if it may lack any entry.
    private let deadline: Instant?
    private var isSuspect = true
    private(set) var isUnconfirmed = false
    /// Whether the replica has no other reason for its amnesia.
    private(set) var isOnlyUnconfirmed = false

    var marksVotes: Bool { isSuspect || isUnconfirmed }

    /// Fails if the replica has forgotten nothing.
    init?(
        _ recovered: RaftGroup.Recovered, periodicDeadline: Instant,
        generator: inout SeededGenerator
    ) {
        let hasLoss = recovered.isAmnesiac || recovered.mayLackPeriodicEntries
        guard hasLoss || recovered.isUnconfirmed else { return nil }
        nonce = generator.next() | 1
        deadline = recovered.isAmnesiac ? nil : periodicDeadline
        mayLackPeriodicEntries = recovered.mayLackPeriodicEntries
        (isUnconfirmed, isOnlyUnconfirmed) = (recovered.isUnconfirmed, !hasLoss)
    }

    mutating func confirm() { isUnconfirmed = false }

    mutating func tick(now: Instant) {
        if let deadline, now >= deadline { isSuspect = false }
    }
}
