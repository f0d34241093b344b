import Consensus
import NodeProtocol
import Primitives

/// The latest status of each Raft group, from this node's replica and from the group's leader.
///
/// Invariants: a leader's report is never replaced by one of an earlier term. While this node leads the metadata group, the
/// end of its log at the start of that term is known.
struct GroupReports: Sendable {
    struct OwnReport: Sendable {
        let status: GroupStatus
        let loop: Int
    }

    struct LeaderReport: Sendable {
        let status: GroupStatus
        let leader: NodeID
        let at: Instant
    }

    private let node: NodeID
    private let staleMilliseconds: Int
    private(set) var own = SortedMap<GroupID, OwnReport>()
    /// Includes stale reports.
    private(set) var leaders = SortedMap<GroupID, LeaderReport>()
    private(set) var moveRates = MoveRates()
    /// The first report of this node as the metadata leader: that log holds every entry committed in earlier terms.
    private var termStart: (term: Term, lastIndex: LogIndex)?

    init(node: NodeID, staleMilliseconds: Int) {
        (self.node, self.staleMilliseconds) = (node, staleMilliseconds)
    }

    /// Records the status of a local replica, and returns the previous one.
    mutating func record(own status: GroupStatus, loop: Int) -> GroupStatus? {
        if status.group == .metadata, !status.isLeader || termStart?.term != status.term {
            termStart = status.isLeader ? (status.term, status.lastIndex) : nil
        }
        return exchange(&own[status.group], with: OwnReport(status: status, loop: loop))?.status
    }

    /// Records a leader's report, and returns how many requests it has served since its previous one.
    mutating func record(_ status: GroupStatus, leader: NodeID, now: Instant) -> Int {
        assert(status.isLeader, "a follower's report of group \(status.group)")
        let known = leaders[status.group]?.status ?? status
        guard known.term <= status.term else { return 0 }
        moveRates.record(status, now: now)
        leaders[status.group] = LeaderReport(status: status, leader: leader, at: now)
        return known.term == status.term && status.requestCount > known.requestCount
            ? status.requestCount - known.requestCount : 0
    }

    /// Forgets a local replica, and returns whether it was the group's current one.
    mutating func drop(_ replica: ReplicaID, of group: GroupID) -> Bool {
        guard own[group]?.status.replica == replica else { return false }
        own[group] = nil
        return true
    }

    /// Forgets quarantined replicas, which never report that they have stopped leading.
    mutating func drop(quarantined replicas: [QuarantinedReplica]) {
        for lost in replicas { _ = drop(lost.replica, of: lost.group) }
        if own[.metadata] == nil { termStart = nil }
    }

    func isFresh(_ report: LeaderReport, _ now: Instant) -> Bool {
        now.milliseconds(since: report.at) < staleMilliseconds
    }

    /// The report of the group's leader, unless it is stale.
    func fresh(_ group: GroupID, now: Instant) -> LeaderReport? {
        leaders[group].flatMap { isFresh($0, now) ? $0 : nil }
    }

    func hasLeader(_ group: GroupID, now: Instant) -> Bool { fresh(group, now: now) != nil }

    /// The groups that this node leads.
    var led: [GroupStatus] { own.values.map(\.status).filter(\.isLeader) }

    /// The status of the metadata group, while this node leads it.
    var ledMetadata: GroupStatus? {
        guard let status = own[.metadata]?.status, status.isLeader else { return nil }
        return status
    }

    /// Whether this node leads the metadata group and has applied all entries of earlier terms.
    var isMetadataCurrent: Bool {
        guard let status = ledMetadata else { return false }
        assert(termStart?.term == status.term, "the start of term \(status.term) is unknown")
        return termStart.map { status.appliedIndex >= $0.lastIndex } ?? false
    }

    /// The worst disk problem of each node that has one, as reported by the node itself or by its leaders.
    func impairments(now: Instant) -> SortedMap<NodeID, ReplicaImpairment> {
        var worst = SortedMap<NodeID, ReplicaImpairment>()
        func consider(_ impairment: ReplicaImpairment, of holder: NodeID) {
            guard impairment != .none, impairment != .halted else { return }
            if impairment.rawValue > (worst[holder] ?? .none).rawValue {
                worst[holder] = impairment
            }
        }
        for report in leaders.values where isFresh(report, now) {
            consider(report.status.impairment, of: report.leader)
            for follower in report.status.followers {
                consider(follower.impairment, of: follower.member.node)
            }
        }
        worst[node] = nil
        for report in own.values { consider(report.status.impairment, of: node) }
        return worst
    }

    /// Whether the replica of `group` on a node is known to be halted.
    func isHalted(_ group: GroupID, on node: NodeID) -> Bool {
        guard let report = leaders[group] else { return false }
        if report.leader == node { return report.status.impairment == .halted }
        return report.status.followers.contains {
            $0.member.node == node && $0.impairment == .halted
        }
    }
}
