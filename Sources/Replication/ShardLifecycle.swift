import Primitives

/// The life cycle of a hosted replica: `active` and `splitting` alternate, and `retired` is final.
///
/// Halts (``Shard/haltIndex``), offloads and draining (``SplitCoordinator``) are not cases, because each can overlap `splitting`.
enum ShardLifecycle: Equatable {
    case active
    /// The log has an unapplied split entry, the first of them at this index. Requests wait until it is applied or truncated.
    case splitting(at: LogIndex)
    /// Quarantined or moved away. The replica keeps its ``ShardIndex``, since other components refer to it.
    case retired

    var splitIndex: LogIndex? { if case .splitting(let index) = self { index } else { nil } }

    mutating func splitAppended(at index: LogIndex) {
        assert(self != .retired, "a retired replica has no log")
        if self == .active { self = .splitting(at: index) }
    }

    mutating func logTruncated(after last: LogIndex) {
        if let splitIndex, splitIndex > last { endSplit() }
    }

    /// Forgets the split entry, which was applied, truncated or replaced by a snapshot.
    mutating func endSplit() {
        if case .splitting = self { self = .active }
    }

    mutating func retire() {
        precondition(self != .retired, "a replica is retired twice")
        self = .retired
    }
}
