import Primitives

/// Keeps the node's ``LivenessRecord``, and decides whether a peer vouches for its data directory after a start.
///
/// A peer vouches if it last heard the node at about the mark that the directory holds: the node then stopped there, or lost contact with
/// the peer just then. See docs/internals/membership.md, Stale data directories.
///
/// Invariants: a mark is reported only after its write, so no peer remembers a later one than an intact, writable directory holds. The mark
/// neither rises nor is reported while the directory is in doubt. At most one write is under way.
package struct RollbackGuard: Sendable {
    static let beatMilliseconds = 300
    /// The beats that a peer's record may lack after both have crashed: one in flight, those until its next write, and the node's last.
    package static let slackBeatCount: UInt64 = 4
    /// How long a voucher waits for peers that have not answered, and might object.
    static let graceMilliseconds = 1_000

    package enum Verdict: Sendable {
        case vouches
        /// The node went on after the peer last heard it.
        case abstains
        /// The peer has heard a later mark.
        case objects

        package init(on own: LivenessMark?, remembered: LivenessMark?) {
            guard let remembered else {
                // Both date from a release without marks.
                self = own == nil ? .vouches : .abstains
                return
            }
            guard let own, (own.era, own.count) >= (remembered.era, remembered.count) else {
                self = .objects
                return
            }
            let isClose =
                own.era == remembered.era && own.count - remembered.count <= slackBeatCount
            self = isClose ? .vouches : .abstains
        }
    }

    private struct Doubt {
        var verdicts = SortedMap<NodeID, Verdict>()
        var firstVoucherAt: Instant?
        var highestEra: UInt64 = 0

        var isVouched: Bool {
            verdicts.values.contains(.vouches) && !verdicts.values.contains(.objects)
        }
    }

    private enum Write {
        case idle
        case running(LivenessMark?)
        case failed
    }

    private var record: LivenessRecord
    private var doubt: Doubt?
    private var reported: LivenessMark?
    private var write = Write.idle
    private var isDirty = false
    /// A new era can't wait for the next beat: until it is stored, no peer can vouch for it.
    private var isUrgent = false
    private var hasHeardPeer = false
    private var nextBeatAt = Instant.zero

    init(record: LivenessRecord, isInDoubt: Bool) {
        self.record = record
        doubt = isInDoubt ? Doubt() : nil
    }

    var isInDoubt: Bool { doubt != nil }
    /// How many peers have judged the directory that is in doubt.
    var answerCount: Int { doubt?.verdicts.count ?? 0 }

    func report(for peer: NodeID) -> LivenessReport {
        var report = LivenessReport(own: reported, remembered: record.peers[peer])
        report.isAsking = isInDoubt
        return report
    }

    // MARK: Peers

    mutating func notePeerHeard() { hasHeardPeer = true }

    /// - Returns: `false` if the running process itself has been rolled back, as by a snapshot of a VM with its memory.
    mutating func receive(_ report: LivenessReport, from peer: NodeID, now: Instant) -> Bool {
        if let mark = report.own { remember(mark, of: peer) }
        let verdict = Verdict(on: record.own, remembered: report.remembered)
        guard let highestEra = doubt?.highestEra else { return verdict != .objects }
        doubt?.highestEra = max(highestEra, report.remembered?.era ?? 0)
        note(verdict, of: peer, now: now)
        return true
    }

    mutating func note(_ verdict: Verdict, of peer: NodeID, now: Instant) {
        doubt?.verdicts[peer] = verdict
        if verdict == .vouches, doubt?.firstVoucherAt == nil { doubt?.firstVoucherAt = now }
    }

    private mutating func remember(_ mark: LivenessMark, of peer: NodeID) {
        let known = record.peers[peer]
        if let known, (known.era, known.count) >= (mark.era, mark.count) { return }
        guard known != nil || record.peers.count < LivenessRecord.peerLimit else { return }
        record.peers[peer] = mark
        isDirty = true
        if known?.era != mark.era { isUrgent = true }
    }

    mutating func forget(_ removed: [NodeID]) {
        record.peers.removeAll { node, _ in removed.contains(node) }
    }

    // MARK: Doubt

    /// Ends the doubt if a peer vouches and no other has objected in time, and returns whether it did.
    mutating func acceptVoucher(now: Instant) -> Bool {
        guard let doubt, doubt.isVouched, let since = doubt.firstVoucherAt,
            now.milliseconds(since: since) >= Self.graceMilliseconds
                || record.peers.keys.allSatisfy({ doubt.verdicts[$0] != nil })
        else { return false }
        self.doubt = nil
        return true
    }

    /// All replicas have caught up with their leaders.
    mutating func noteCaughtUp(now: Moment) {
        guard let doubt = doubt.take(), !doubt.isVouched else { return }
        beginEra(above: max(doubt.highestEra, record.own?.era ?? 0), now: now)
    }

    /// The wall clock orders eras that were begun from the same snapshot.
    private mutating func beginEra(above era: UInt64, now: Moment) {
        record.own = LivenessMark(era: max(era + 1, UInt64(max(0, now.wallMilliseconds))), count: 0)
        (isDirty, isUrgent) = (true, true)
    }

    // MARK: Beats

    /// Advances the mark when it is time. A node that hears nobody commits nothing, so the last one to stop can be vouched for.
    ///
    /// - Returns: Whether this was a beat.
    mutating func beat(now: Moment) -> Bool {
        guard now.boot >= nextBeatAt, hasHeardPeer || isDirty || isInDoubt else { return false }
        // On a slow disk, consecutive stored marks would otherwise be too far apart for a peer to vouch.
        if case .running = write, !isInDoubt { return false }
        nextBeatAt = now.boot.advanced(milliseconds: Self.beatMilliseconds)
        if exchange(&hasHeardPeer, with: false), !isInDoubt {
            if record.own == nil { beginEra(above: 0, now: now) }
            record.own?.count += 1
            isDirty = true
        }
        isUrgent = isDirty
        return true
    }

    /// The write to the file that is due, which ``written(isDurable:)`` must follow.
    mutating func takeWrite() -> (offset: Int, bytes: [UInt8])? {
        guard isUrgent else { return nil }
        var isRetry = false
        switch write {
        case .running: return nil
        case .failed: isRetry = true
        case .idle: break
        }
        (write, isDirty, isUrgent) = (.running(isInDoubt ? nil : record.own), false, false)
        return record.nextWrite(isRetry: isRetry)
    }

    /// A mark that could not be stored is reported too. Peers then object after a restart, instead of vouching for every snapshot
    /// that was taken since the last successful write.
    ///
    /// - Returns: Whether there is a new mark to report.
    mutating func written(isDurable: Bool) -> Bool {
        guard case .running(let mark) = write else { preconditionFailure("no write is under way") }
        write = isDurable ? .idle : .failed
        if !isDurable { isDirty = true }
        return exchange(&reported, with: mark) != mark
    }
}
