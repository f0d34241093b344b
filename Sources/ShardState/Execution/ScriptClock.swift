import Primitives

/// What `TIME` answers in a shard's scripts from ``FeatureVersion/scriptClock`` on, in microseconds since the epoch.
///
/// Its stamps are corrected to wall time, and it goes back with a ``ClockCorrection`` that does.
///
/// Invariant between corrections: each logged script gets a later time than the one before it, and no earlier one than its entry's stamp. The clock is
/// ahead of the stamps by its lead, and by at most a microsecond per script in flight, which is less than those take to run.
///
/// It gets a lead when keys arrive from a shard whose scripts have seen later times. It keeps running, as rate limiters need, and
/// expiry is unaffected, as leases need.
package struct ScriptClock {
    /// The lead shrinks by one part in this number of the elapsed time: as fast as a lagging shard clock catches up.
    private static var slewDivisor: Int64 { 200 }
    /// For how long after a step back other shards and waiting entries may still bring times from before it, in milliseconds.
    private static var settlingMilliseconds: Int64 { 60_000 }
    /// Such a time is further ahead than this.
    private static var smallestStepMilliseconds: Int64 { 2_000 }

    /// The shard's time at which the lead has shrunk to nothing; 0 if there never was one. Part of the replicated state.
    private(set) var leadEnd: Int64 = 0
    /// The time of the last logged script. Part of the replicated state.
    package private(set) var lastLogged: Int64 = 0
    /// The stamp until which times from before a step back are ignored. Part of the replicated state.
    var settledAt: Int64 = 0
    /// The time of the last script that this replica has run as a read.
    fileprivate var lastRead: Int64 = 0
    /// ``lastRead`` when the latest read within an entry was queued. Scripts that were logged behind that read get later times.
    fileprivate var readFloor: Int64 = 0

    package init(lastLogged: Int64 = 0, leadEnd: Int64 = 0) {
        (self.lastLogged, self.leadEnd) = (lastLogged, leadEnd)
    }

    /// The shard clock at `stamp` (milliseconds), refined by the wall clock where the two agree.
    package static func microseconds(stamp: Int64, now: Moment) -> Int64 {
        now.wallMilliseconds == stamp ? now.wallNanoseconds / 1000 : stamp &* 1000
    }

    /// The body of an ``EntryCommandKind/scriptTime`` command: an `Int64`.
    package static func encode(_ time: Int64) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: UInt64(bitPattern: time))
        return bytes
    }

    /// Applies such a command in an entry with that stamp: the next script gets no earlier time.
    ///
    /// - Returns: Whether it is well-formed.
    package mutating func advance(to bytes: Span<UInt8>, stamp: Int64) -> Bool {
        guard bytes.count == 8 else { return false }
        let time = Int64(bitPattern: bytes.littleEndian(UInt64.self, at: 0))
        if !predatesStep(time, stamp: stamp) { lastLogged = max(lastLogged, time &- 1) }
        return true
    }

    /// The shard has a new ``ClockCorrection``, by which it is `stamp` now.
    mutating func followStep(to stamp: Int64, isBack: Bool) {
        if isBack || hasStrayLead(at: stamp) {
            let time = stamp &* 1000
            (lastLogged, lastRead, readFloor) = (min(lastLogged, time), min(lastRead, time), 0)
            settledAt = stamp + Self.settlingMilliseconds
        }
        leadEnd = 0
        succeed(lastLogged, stamp: stamp)
    }

    /// Whether the lead is more than corrected shards can differ by: it has come from one that was set forward for a short while.
    package func hasStrayLead(at stamp: Int64) -> Bool {
        addingLead(to: stamp &* 1000) / 1000 - stamp > 5 * Self.smallestStepMilliseconds
    }

    private func predatesStep(_ time: Int64, stamp: Int64) -> Bool {
        stamp < settledAt && time / 1000 > stamp + Self.smallestStepMilliseconds
    }

    /// Continues from another shard's ``lastLogged``, in an entry with that stamp.
    mutating func succeed(_ time: Int64, stamp: Int64) {
        guard !predatesStep(time, stamp: stamp) else { return }
        lastLogged = max(lastLogged, time)
        // Rounding the stamp down would let two shards drive each other ahead.
        let present = (stamp + 1) * 1000
        if time > present { leadEnd = max(leadEnd, present + (time - present) * Self.slewDivisor) }
    }

    private func addingLead(to time: Int64) -> Int64 {
        time < leadEnd ? time &+ (leadEnd &- time) / Self.slewDivisor : time
    }

    /// For a script that all replicas start, in an entry with that stamp.
    mutating func nextLogged(stamp: Int64) -> Int64 {
        lastLogged = max(lastLogged &+ 1, addingLead(to: stamp &* 1000))
        return lastLogged
    }

    /// For a read between the commands of an entry. Only some replicas run it, so it can't advance the clock.
    /// `isReplicated`: whether its reply becomes part of the state.
    func current(stamp: Int64, isReplicated: Bool) -> Int64 {
        max(lastLogged, addingLead(to: stamp &* 1000), isReplicated ? 0 : readFloor)
    }

    /// For a read outside the log.
    mutating func nextRead(present: Int64) -> Int64 {
        lastRead = max(max(lastLogged, lastRead) &+ 1, addingLead(to: present))
        return lastRead
    }
}

/// The clock's two local fields. Execution gets them only as the time of a script that can't write and whose reply isn't stored.
extension StateMachine {
    package var lastReadScriptTime: Int64 { scriptClock.lastRead }

    package func setScriptReadFloor(_ time: Int64) { scriptClock.readFloor = time }
}
