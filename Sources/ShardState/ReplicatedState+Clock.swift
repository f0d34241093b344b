import Keyspace
import Primitives

/// The shard's ``ClockCorrection``.
extension ReplicatedState {
    /// Every database has a copy.
    package var clockCorrection: ClockCorrection { keyspace.clockCorrection }

    func restore(_ correction: ClockCorrection) {
        keyspace.clockCorrection = correction
        for database in numberedDatabases { database.keyspace.clockCorrection = correction }
    }

    /// Wall time is no bound for lost tokens if this shard's were ahead of it, as after its clocks were set back. The survivor can't
    /// tell for how long it has missed them, so they skip a month.
    func skipTokens(beyondWallTime time: UInt64, stamp: Int64) {
        let corrected = clockCorrection.stamp(of: Int64(clamping: time))
        let reached = max(lastToken / 1000, UInt64(max(0, stamp, corrected)))
        if reached > time &+ 2_000 { lastToken = (reached &+ 30 * 86_400_000) &* 1000 }
    }

    /// Whether a correction must wait, because it would miss a stream's recurring entries, or move them a second time.
    package var hasScheduleInLoan: Bool {
        let keys = ledger.lent.items.map(\.name) + ledger.borrowed.items.map(\.name)
        return keys.contains { numberedDatabases[0].keyspace.hasRecurringEntries($0.span) }
    }

    /// Applies an ``EntryCommandKind/clockCorrection``, unless ``hasScheduleInLoan``. The leader then logs another.
    ///
    /// - Returns: Whether it is well-formed.
    package func correctClock(by bytes: Span<UInt8>, now: Int64, index: LogIndex) -> Bool {
        var reader = ByteReader([UInt8](copying: bytes))
        guard let new = try? ClockCorrection(reading: &reader), reader.isAtEnd else { return false }
        if hasScheduleInLoan { return true }
        let wall = new.wallTime(of: now)
        scriptClock.followStep(to: wall, isBack: wall < clockCorrection.wallTime(of: now))
        for database in DatabaseID.all {
            withKeyspace(of: database) {
                $0.version = UInt32(truncatingIfNeeded: index.rawValue)
                $0.correctClock(by: new, now: now)
            }
        }
        return true
    }
}
