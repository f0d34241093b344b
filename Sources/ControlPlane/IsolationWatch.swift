import NodeProtocol
import Primitives
import Topology

/// Decides whether this node is cut off: for longer than an election takes, it has heard neither the metadata leader, nor the leader of
/// database 0, nor all of its peers. A cluster that is connected but leaderless has no better node to offer, and so keeps its clients.
///
/// A wrong verdict costs reconnections, never consistency.
struct IsolationWatch: Sendable {
    typealias Reports = SortedMap<GroupID, GroupReports.LeaderReport>

    /// A longer gap between updates is this node's own stall.
    private static let stepMilliseconds = 100

    private let node: NodeID
    private let limitMilliseconds: Int
    private var heardAt = SortedMap<NodeID, Instant>()
    private var contactAt = Instant.zero
    private var updatedAt = Instant.zero
    private var silentMilliseconds = 0
    private(set) var isolation: Isolation?

    init(node: NodeID, limitMilliseconds: Int) {
        precondition(
            limitMilliseconds > Self.stepMilliseconds, "a limit of \(limitMilliseconds) ms")
        self.node = node
        self.limitMilliseconds = limitMilliseconds
    }

    mutating func heard(from peer: NodeID, now: Instant) { heardAt[peer] = now }

    /// - Returns: Whether ``isolation`` has changed.
    mutating func update(_ metadata: ClusterMetadata, _ reports: Reports, now: Instant) -> Bool {
        let contact = metadata.isFormed ? lastContact(metadata, reports, now: now) : now
        let step = min(now.milliseconds(since: updatedAt), Self.stepMilliseconds)
        silentMilliseconds =
            contact > contactAt
            ? min(silentMilliseconds, now.milliseconds(since: contact)) : silentMilliseconds + step
        (contactAt, updatedAt) = (contact, now)
        let former = isolation
        isolation =
            silentMilliseconds < limitMilliseconds
            ? nil
            : Isolation(
                since: former?.since ?? now,
                servingShards: metadata.shards.keys.filter { isRecent(reports[$0]?.at, now: now) })
        return isolation != former
    }

    /// Half the limit, so that the last reports before a partition have expired when it is declared.
    private func isRecent(_ time: Instant?, now: Instant) -> Bool {
        time.map { 2 * now.milliseconds(since: $0) < limitMilliseconds } ?? false
    }

    private func lastContact(_ metadata: ClusterMetadata, _ reports: Reports, now: Instant)
        -> Instant
    {
        let metadataContact = reports[.metadata]?.at ?? .zero
        if isRecent(metadataContact, now: now) { return metadataContact }
        // A sharded database 0 counts as reachable while half of the shards are.
        let shards = metadata.databaseZeroShard.map { [$0] } ?? Array(metadata.shards.keys)
        let times = shards.map { reports[$0]?.at ?? .zero }.sorted()
        let allPeers = metadata.nodes.keys.map { $0 == node ? now : heardAt[$0] ?? .zero }.min()
        return max(metadataContact, times[times.count / 2], allPeers ?? now)
    }
}
