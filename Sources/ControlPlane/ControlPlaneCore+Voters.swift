import NodeProtocol
import Primitives
import Topology

/// Who votes on the metadata. A vote is never given up while another node can take it: with two voters
/// left, the next failure would stop the cluster.
extension ControlPlaneCore {
    /// With fewer voters the metadata survives no failure.
    private static let leastVoterCount = 3
    /// So many vote in a cluster that has grown, unless more have bootstrapped it.
    private static let usualVoterCount = 5

    /// Every registered node follows group 0: a node without a vote is a learner. A voter whose node leaves,
    /// or has another replica by now, gives its vote to the one that takes its place, once that one has
    /// caught up; one at a time.
    mutating func adjustMembers(
        _ status: GroupStatus, now: Instant, into effects: inout [ControlPlaneEffect]
    ) {
        guard status.isSettled, isDue(proposals.membersAt, now: now) else { return }
        changeVoters(to: nextVoters(status), status, now: now, into: &effects)
    }

    /// At bootstrap, replaces voters that would lose their quorum with one zone.
    ///
    /// - Returns: Whether the voters can stay as they are.
    mutating func spreadVoters(
        over nodes: SortedMap<NodeID, NodeLabels>, _ status: GroupStatus, now: Instant,
        into effects: inout [ControlPlaneEffect]
    ) -> Bool {
        // A seed that has stopped before it registered has no known zone, and helps no quorum.
        let current = status.configuration.voters.map(\.node).filter { metadata.nodes[$0] != nil }
        guard let chosen = ZoneSpread(nodes).replacement(of: current, keeping: nodeID) else {
            return true
        }
        let voters = chosen.compactMap { metadata.nodes[$0]?.metadataMember }.sorted()
        if status.isSettled, isDue(proposals.membersAt, now: now),
            voters.allSatisfy({ $0.replica == status.replica || isClose($0, status) })
        {
            changeVoters(to: voters, status, now: now, into: &effects)
        }
        return false
    }

    /// Limits a number of voters to what the zones allow: a further voter must not give one zone half of the votes.
    private func voterCount(atMost limit: Int) -> Int {
        var labels = SortedMap<NodeID, NodeLabels>()
        for (node, record) in metadata.nodes where metadata.departures[node] == nil {
            labels[node] = record.labels
        }
        return ZoneSpread(labels).voterCount(atMost: limit)
    }

    private mutating func changeVoters(
        to voters: [Member], _ status: GroupStatus, now: Instant,
        into effects: inout [ControlPlaneEffect]
    ) {
        let configuration = status.configuration
        let members = metadata.nodes.values.map(\.metadataMember) + removedLearners(status)
        let learners = members.filter { !voters.contains($0) }.sorted()
        guard voters != configuration.voters || learners != configuration.learners else { return }
        proposals.membersAt = now
        effects.append(
            .post(.changeMetadataMembers(voters: voters, learners: learners), to: .loop(0)))
    }

    /// Learners on nodes that were removed from the cluster and don't know it yet: they still answer, and a
    /// node that knows it stops.
    private func removedLearners(_ status: GroupStatus) -> [Member] {
        status.configuration.learners.filter { learner in
            metadata.removedNodes.contains(learner.node)
                && status.followers.contains {
                    $0.member == learner
                        && $0.lastHeardMilliseconds < settings.staleReportMilliseconds
                }
        }
    }

    private func nextVoters(_ status: GroupStatus) -> [Member] {
        let voters = status.configuration.voters
        for voter in voters where !isToStay(voter) {
            let others = voters.filter { $0 != voter }
            if let heir = heir(of: voter), !others.contains(heir) {
                if isClose(heir, status) { return (others + [heir]).sorted() }
            } else if let spare = spareVoter(status, beside: others) {
                return (others + [spare]).sorted()
            } else if voters.count != Self.leastVoterCount, hasQuorum(others, status) {
                return others
            }
        }
        // A node has left with its vote when there was nobody to take it.
        if voters.count < metadata.bootstrapVoterCount,
            voters.count < voterCount(atMost: metadata.bootstrapVoterCount),
            let spare = spareVoter(
                status, beside: voters, where: { presence(of: $0, growthSettings) != .lost })
        {
            return (voters + [spare]).sorted()
        }
        return betterVoters(status) ?? voters
    }

    /// One step towards three voters, or five where there are as many nodes, that answer and lie in different zones.
    private func betterVoters(_ status: GroupStatus) -> [Member]? {
        let growthSettings = growthSettings
        guard growthSettings.isBalancing, metadata.featureVersion >= FeatureVersion.growth else {
            return nil
        }
        let voters = status.configuration.voters
        func isFit(_ node: NodeID) -> Bool {
            presence(of: node, growthSettings) == .fit && metadata.departures[node] == nil
        }
        if let lost = voters.first(where: { presence(of: $0.node, growthSettings) == .lost }) {
            let others = voters.filter { $0 != lost }
            if let spare = spareVoter(status, beside: others, where: isFit) {
                return (others + [spare]).sorted()
            }
            // The status may be a second old, and gossip may know of newer failures.
            if others.contains(where: { presence(of: $0.node, growthSettings) == .unreachable }) {
                return nil
            }
            // Three that answer survive a failure. With a fourth that doesn't, they survive none.
            return others.count >= Self.leastVoterCount && hasQuorum(others, status) ? others : nil
        }
        guard voters.allSatisfy({ isFit($0.node) }) else { return nil }
        let fitCount = metadata.nodes.keys.count(where: isFit)
        let wanted = [Self.usualVoterCount, Self.leastVoterCount].first { $0 <= fitCount } ?? 1
        if voters.count < wanted, voters.count < voterCount(atMost: wanted) {
            return spareVoter(status, beside: voters, where: isFit).map { (voters + [$0]).sorted() }
        }
        guard
            let crowded = voters.max(by: {
                neighbourCount(of: $0, among: voters) < neighbourCount(of: $1, among: voters)
            })
        else { return nil }
        let others = voters.filter { $0 != crowded }
        let count = neighbourCount(of: crowded, among: others)
        guard count > 0, let spare = spareVoter(status, beside: others, where: isFit),
            neighbourCount(of: spare, among: others) < count
        else { return nil }
        return (others + [spare]).sorted()
    }

    /// Whether a majority of these voters is up to date. Without one, a change to them could never be committed or undone.
    private func hasQuorum(_ voters: [Member], _ status: GroupStatus) -> Bool {
        voters.count { $0.replica == status.replica || isClose($0, status) } > voters.count / 2
    }

    /// How many of the voters lie in the member's zone.
    private func neighbourCount(of member: Member, among voters: [Member]) -> Int {
        guard let labels = metadata.nodes[member.node]?.labels else { return 0 }
        return voters.count { metadata.nodes[$0.node]?.labels.sharesZone(with: labels) == true }
    }

    private func isToStay(_ voter: Member) -> Bool {
        guard let record = metadata.nodes[voter.node] else {
            // An initial member that has not registered yet.
            return !metadata.removedNodes.contains(voter.node)
        }
        return metadata.departures[voter.node] == nil && record.metadataReplica == voter.replica
    }

    /// The replica that was chosen to vote in the place of `voter`.
    private func heir(of voter: Member) -> Member? {
        guard let departure = metadata.departures[voter.node] else {
            return metadata.nodes[voter.node]?.metadataMember
        }
        return departure.successor.flatMap { metadata.nodes[$0]?.metadataMember }
    }

    /// A replica that could vote, and isn't to take another's place; in a zone with as few of the other voters as can be.
    private func spareVoter(
        _ status: GroupStatus, beside others: [Member],
        where isFit: (NodeID) -> Bool = { _ in true }
    ) -> Member? {
        metadata.nodes.values.filter { record in
            !status.configuration.voters.contains { $0.node == record.id }
                && !metadata.departures.contains {
                    $0.0 == record.id || $0.1.successor == record.id
                }
                && isFit(record.id) && isClose(record.metadataMember, status)
        }.map(\.metadataMember).min {
            neighbourCount(of: $0, among: others) < neighbourCount(of: $1, among: others)
        }
    }

    private func isClose(_ member: Member, _ status: GroupStatus) -> Bool {
        status.followers.contains {
            $0.member == member && $0.hasCurrentTerm && isClose($0, to: status)
        }
    }

    /// Why a node can't leave: the metadata would keep too few votes.
    func voteObjection(toLeaving node: NodeID, for successor: NodeID?) -> String? {
        let report = groups.leaders[.metadata]?.status ?? groups.own[.metadata]?.status
        let voters = report?.configuration.voters.map(\.node) ?? []
        guard voters.contains(node), voters.count >= Self.leastVoterCount else { return nil }
        let rest = metadata.nodes.keys.filter { other in
            other != node && metadata.departures[other] == nil
                && (other == successor || other == nodeID || voters.contains(other)
                    || gossip.member(other)?.status == .alive)
        }
        guard rest.count < Self.leastVoterCount else { return nil }
        return
            "node \(label(node)) is a metadata voter and no node can take over its vote: with \(rest.count) "
            + "voters left, the next failure would lose quorum. Start another node first"
    }
}
