import Keyspace
import Primitives

/// An entry that a replica applied, as the simulator's checkers compare it.
package struct AppliedEntry: Equatable, Sendable {
    package var group: GroupID
    package var index: LogIndex
    /// A hash of the whole entry.
    package var hash: UInt64
    /// If it has a ``ClockCorrection``: the new wall time at its stamp, in milliseconds.
    package var correctedTime: Int64?

    package init(_ entry: LogEntry, of group: GroupID) {
        self.group = group
        index = entry.index
        let words = [
            entry.term.rawValue, entry.index.rawValue, UInt64(entry.kind.rawValue),
            UInt64(bitPattern: entry.stamp), UInt64(crc32c(entry.payload.span)),
        ]
        hash = words.reduce(0) { SplitMix64.mix($0 ^ $1) }
        guard group != .metadata, entry.kind == .command else { return }
        let payload = entry.payload
        for bytes in EntryPayload.commands(of: .clockCorrection, in: payload.span) {
            var reader = ByteReader(bytes)
            correctedTime = (try? ClockCorrection(reading: &reader))?.wallTime(of: entry.stamp)
        }
    }
}

/// A key that an eviction has named, as the simulator's checkers see it.
package struct AppliedEviction: Equatable, Sendable {
    /// The index since which the leader wants it to be unchanged.
    package var chosenAt: UInt64
    /// The low bits of the index of its last write.
    package var changedAt: UInt32
    package var isRemoved: Bool

    package init(chosenAt: UInt64, changedAt: UInt32, isRemoved: Bool) {
        self.chosenAt = chosenAt
        self.changedAt = changedAt
        self.isRemoved = isRemoved
    }
}
