import NodeProtocol
import Primitives

/// The most up-to-date logs of each group, among the nodes that take part in a forced recovery.
struct SurvivingLogs {
    /// All logs of a group end with the same entry.
    private var latest = SortedMap<GroupID, [(node: NodeID, end: LogEnd)]>()

    mutating func add(_ ends: [LogEnd], of node: NodeID) {
        for end in ends {
            let known = latest[end.group]?.first?.end ?? end
            if (end.term, end.index) > (known.term, known.index) {
                latest[end.group] = [(node, end)]
            } else if (end.term, end.index) == (known.term, known.index) {
                latest[end.group, default: []].append((node, end))
            }
        }
    }

    func hasEntries(of group: GroupID) -> Bool {
        latest[group]?.first.map { $0.end.index > .zero } ?? false
    }

    func isOutdated(_ end: LogEnd) -> Bool {
        latest[end.group]?.first.map { end.isOutdated(by: $0.end) } ?? false
    }

    /// The nodes whose learners have the group's most up-to-date log, unless a voter has it too.
    func learnersAhead(in group: GroupID, unusable: [QuarantinedReplica]) -> [NodeID] {
        guard let logs = latest[group], let configuration = logs.first?.end.configuration else {
            return []
        }
        let members = configuration.members.filter { member in
            logs.contains { $0.node == member.node }
                && !unusable.contains { $0.group == group && $0.replica == member.replica }
        }
        return members.contains { configuration.hasVote($0.replica) } ? [] : members.map(\.node)
    }
}
