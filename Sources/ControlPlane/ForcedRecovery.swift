import NodeProtocol
import Primitives
import Topology

/// Collects the log ends of the surviving nodes after `martlet cluster recover`, and decides which local replicas continue.
///
/// Invariant: a request is decided at most once, and only with a recent report from every surviving peer. Otherwise a
/// replica that was replaced during an outage could take itself for the last one, and lead beside another leader.
struct ForcedRecovery: Sendable {
    private let node: NodeID
    private let timeoutMilliseconds: Int
    /// The nodes that the latest request declared lost.
    private(set) var lostNodes: [NodeID] = []
    /// Set while a request is undecided.
    private var beganAt: Instant?
    /// A peer's report may arrive before the request.
    private var logEnds = SortedMap<NodeID, (ends: [LogEnd], at: Instant)>()

    init(node: NodeID, timeoutMilliseconds: Int) {
        (self.node, self.timeoutMilliseconds) = (node, timeoutMilliseconds)
    }

    mutating func begin(without lost: [NodeID], now: Instant) { (lostNodes, beganAt) = (lost, now) }

    mutating func record(_ ends: [LogEnd], of peer: NodeID, now: Instant) {
        logEnds[peer] = (ends, now)
    }

    /// Returns the groups whose local replica must not lead, and those whose local learner becomes a voter; `nil` unless a
    /// request is undecided and all `survivors` have reported.
    mutating func decide(
        own: [LogEnd], survivors: [NodeID], unusable: [QuarantinedReplica], mayPromote: Bool,
        now: Instant
    ) -> (outdated: [GroupID], promoted: [GroupID], logs: SurvivingLogs)? {
        assert(!survivors.contains(where: lostNodes.contains), "a lost node takes part")
        let limit = timeoutMilliseconds
        logEnds.removeAll { _, report in now.milliseconds(since: report.at) >= limit }
        guard let beganAt, now.milliseconds(since: beganAt) < limit,
            survivors.allSatisfy({ logEnds[$0] != nil })
        else { return nil }
        self.beganAt = nil
        var logs = SurvivingLogs()
        for peer in survivors { logs.add(logEnds[peer]?.ends ?? [], of: peer) }
        logs.add(own, of: node)
        var (outdated, promoted): ([GroupID], [GroupID]) = ([], [])
        for end in own {
            let learners = mayPromote ? logs.learnersAhead(in: end.group, unusable: unusable) : []
            if learners.contains(node) {
                promoted.append(end.group)
            } else if !learners.isEmpty || logs.isOutdated(end) {
                outdated.append(end.group)
            }
        }
        return (outdated, promoted, logs)
    }

    /// The commands that record the lost nodes, once the metadata group has a leader again.
    func commands(for metadata: ClusterMetadata) -> [MetadataCommand] {
        guard metadata.featureVersion >= FeatureVersion.negotiated else { return [] }
        return lostNodes.filter { metadata.nodes[$0] != nil && metadata.departures[$0] == nil }
            .map { .giveUpNode($0) }
    }
}
