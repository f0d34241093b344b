import Primitives

/// Who is known to lead which group, and since which term. Only ever a hint for groups that this
/// loop doesn't host.
package struct LeaderTable: Sendable {
    package struct Entry: Equatable, Sendable {
        package var term: Term
        /// `nil` while no leader of ``term`` is known.
        package var leader: NodeID?
        /// The last leader that was known, kept for topology replies.
        package var lastLeader: NodeID?
    }

    private var entries = SortedMap<GroupID, Entry>()
    /// How often a new leader or term was learned.
    package private(set) var changeCount = 0

    package subscript(group: GroupID) -> Entry? { entries[group] }

    /// Takes note of a leader.
    ///
    /// - Parameters:
    ///   - group: The group.
    ///   - term: The term that `leader` leads; an older one than is known changes nothing.
    ///   - leader: `nil` when the term has none yet.
    /// - Returns: Whether anything changed.
    package mutating func learn(_ group: GroupID, term: Term, leader: NodeID?) -> Bool {
        var entry = entries[group] ?? Entry(term: .zero, leader: nil, lastLeader: nil)
        if term < entry.term { return false }
        if term == entry.term, leader == nil || leader == entry.leader { return false }
        entry.term = term
        entry.leader = leader
        if let leader { entry.lastLeader = leader }
        changeCount += 1
        entries[group] = entry
        return true
    }

    /// Until a child has a leader, its parent's is the best guess.
    mutating func inherit(_ child: GroupID, from parent: GroupID) {
        var entry = entries[child] ?? Entry(term: .zero, leader: nil, lastLeader: nil)
        entry.lastLeader = entry.lastLeader ?? entries[parent]?.lastLeader
        entries[child] = entry
    }

    /// Forgets that a leader is known, after it was seen to be gone.
    package mutating func forgetLeader(of group: GroupID, term: Term) {
        if var entry = entries[group], entry.term <= term {
            entry.leader = nil
            entry.term = term
            entries[group] = entry
        }
    }
}
