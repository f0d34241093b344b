package import Primitives

/// What each replica holds to be committed, beside the entries that leaders have made.
///
/// A leader has all that was committed before its term, and puts its own entries behind that (Raft paper §5.4). So nobody
/// commits at their places while it is in an older term. Where a majority has lost entries, a replica may have done so
/// before; it must not acknowledge the new ones as if it had them.
package struct CommitHistory: Sendable {
    private struct Commit {
        var index: LogIndex
        /// The replica's term when it came so far.
        var term: Term
        /// The group's newest term when a majority may have lost entries, until the replica commits more in a later one.
        var lossTerm: Term?
    }

    private struct Group {
        /// The lowest index at which the leader of each term has sent an entry of its own.
        var ownIndexes = SortedMap<Term, LogIndex>()
        var commits = SortedMap<Member, Commit>()
    }

    private var groups = SortedMap<GroupID, Group>()
    private var mayBeRewritten = false

    package init() {}

    /// A leader sends an entry of its own term.
    package mutating func appends(_ group: GroupID, ownIndex index: LogIndex, term: Term) {
        if let known = groups[group]?.ownIndexes[term], known <= index { return }
        groups[group, default: Group()].ownIndexes[term] = index
    }

    /// A replica in `term` holds all up to `index` to be committed.
    ///
    /// - Returns: What is wrong, or `nil`.
    package mutating func commits(
        _ group: GroupID, _ member: Member, through index: LogIndex, term: Term
    ) -> String? {
        let former = groups[group]?.commits[member]
        guard former?.index != index else { return nil }
        var commit = Commit(index: index, term: term, lossTerm: former?.lossTerm)
        if let former, let loss = former.lossTerm, index > former.index, term > loss {
            commit.lossTerm = nil
        }
        groups[group, default: Group()].commits[member] = commit
        guard !mayBeRewritten, let owns = groups[group]?.ownIndexes else { return nil }
        for (later, own) in owns where later > term && own <= index {
            return "group \(group): replica \(member.replica) is in term \(term), and has "
                + "committed index \(own), which is of term \(later)"
        }
        return nil
    }

    /// A replica tells the leader of `term` that their logs are equal up to `index`.
    ///
    /// - Returns: What is wrong, or `nil`.
    package func acknowledges(
        _ group: GroupID, _ member: Member, through index: LogIndex, term: Term
    ) -> String? {
        guard let commit = groups[group]?.commits[member], commit.term < term,
            index <= commit.index, let own = groups[group]?.ownIndexes[term], own <= index
        else { return nil }
        return "group \(group): replica \(member.replica) acknowledges entry \(index) of term "
            + "\(term), and has committed another one there in term \(commit.term)"
    }

    /// A majority may have lost what was committed, as the durability mode allows.
    package mutating func allowRewrite() {
        mayBeRewritten = true
        for place in groups.values.indices {
            let term = groups.values[place].ownIndexes.keys.last
            for member in groups.values[place].commits.values.indices {
                groups[valueAt: place].commits[valueAt: member].lossTerm = term
            }
        }
    }

    /// Whether a replica may still hold what a majority has lost.
    package func mayHoldLostEntries(_ group: GroupID, _ member: Member) -> Bool {
        mayBeRewritten && groups[group]?.commits[member]?.lossTerm != nil
    }

    /// Whether a replica has committed an entry that a later leader has replaced. It is quarantined once a leader reaches it.
    package func holdsLostEntries(_ group: GroupID, _ member: Member) -> Bool {
        guard mayBeRewritten, let known = groups[group], let commit = known.commits[member] else {
            return false
        }
        return known.ownIndexes.contains { term, own in term > commit.term && own <= commit.index }
    }
}
