import Primitives

/// For each shard, a log index after which any write that is sent now will be logged (``Verdict/Sent/since``).
///
/// That is the last applied index that its leader has reported. A later leader may lack the periodic entries at the end of that log.
struct LeaderPositions {
    private var applied = SortedMap<GroupID, LogIndex>()
    /// The reporting leader's term, and its last entry before periodic ones.
    private var tails = SortedMap<GroupID, (term: Term, syncedIndex: LogIndex)>()

    subscript(group: GroupID) -> LogIndex {
        @inline(__always) get { applied[group] ?? .zero }
    }

    /// Reads `UInt64 applied index`, which `UInt64 term · UInt64 synced index` follow if the log ends with periodic entries.
    mutating func read(_ reader: inout ByteReader, of group: GroupID) throws(DecodingFailure) {
        applied[group] = LogIndex(try reader.read(UInt64.self, "position"))
        guard !reader.isAtEnd else { return tails[group] = nil }
        tails[group] = (
            Term(try reader.read(UInt64.self, "term of a position")),
            LogIndex(try reader.read(UInt64.self, "synced position"))
        )
    }

    /// Must precede writes to the leader of `term`.
    mutating func follow(term: Term, of group: GroupID) {
        guard let tail = tails[group], tail.term < term else { return }
        (applied[group], tails[group]) = (tail.syncedIndex, nil)
    }
}
