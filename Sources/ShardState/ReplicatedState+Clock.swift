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

    /// Applies an ``EntryCommandKind/clockCorrection``.
    ///
    /// - Returns: Whether it is well-formed.
    package func correctClock(by bytes: Span<UInt8>, now: Int64, index: LogIndex) -> Bool {
        var reader = ByteReader([UInt8](copying: bytes))
        guard let new = try? ClockCorrection(reading: &reader), reader.isAtEnd else { return false }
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
