import NodeProtocol
import Primitives
import Topology

/// The peers that this node links to, and what it knows of each. Messages are encoded for the receiver's feature version.
///
/// Invariants: the links are ordered by node, never lead to this node, and equal those last handed to the shell.
struct PeerTable: Sendable {
    private let node: NodeID
    private(set) var links: [PeerLink] = []
    /// This node's starts, as the links present them.
    private(set) var shownStarts = StartHistory()
    /// The highest feature version in common with each peer, as of its last link.
    private(set) var featureVersions = SortedMap<NodeID, UInt16>()
    /// What each peer has reported last.
    private(set) var durabilities = SortedMap<NodeID, Durability>()
    /// The peers whose latency this node measures.
    private(set) var probed: [NodeID] = []
    /// The nodes that the event loops know to be unreachable.
    private(set) var absent: [NodeID] = []
    private var loopPorts = SortedMap<NodeID, (ports: [UInt16], at: Instant)>()
    /// When ``links``, ``probed`` and ``absent`` are recomputed; zero after a change of membership.
    private var nextSurveyAt = Instant.zero

    init(node: NodeID) { self.node = node }

    func featureVersion(of peer: NodeID) -> UInt16 { featureVersions[peer] ?? FeatureVersion.first }

    mutating func record(featureVersion: UInt16, of peer: NodeID) {
        featureVersions[peer] = featureVersion
        if featureVersion < FeatureVersion.reportedDurability { durabilities[peer] = nil }
    }

    mutating func record(durability: Durability, of peer: NodeID) {
        durabilities[peer] = durability
    }

    func send(
        _ message: ControlPlaneMessage, to node: NodeID, into effects: inout [ControlPlaneEffect]
    ) {
        let body = message.encode(for: featureVersion(of: node))
        effects.append(.frame(to: node, PeerFrame(type: .controlPlane, body: body)))
    }

    /// Sends a message over every link, and encodes it once per feature version. Peers that understand an `abbreviation` get that.
    func broadcast(
        _ message: ControlPlaneMessage, abbreviation: ControlPlaneMessage? = nil,
        into effects: inout [ControlPlaneEffect]
    ) {
        var frames = SortedMap<UInt16, PeerFrame>()
        for link in links {
            let featureVersion = featureVersion(of: link.node)
            let chosen =
                featureVersion >= FeatureVersion.idleShards ? abbreviation ?? message : message
            let frame =
                frames[featureVersion]
                ?? PeerFrame(type: .controlPlane, body: chosen.encode(for: featureVersion))
            frames[featureVersion] = frame
            effects.append(.frame(to: link.node, frame))
        }
    }

    // MARK: Surveys

    var isSurveyRequested: Bool { nextSurveyAt == .zero }

    mutating func requestSurvey() { nextSurveyAt = .zero }

    /// Returns whether a survey is due: on request, and otherwise after one period for every ten peers.
    mutating func beginSurvey(periodMilliseconds: Int, now: Instant) -> Bool {
        guard now >= nextSurveyAt else { return false }
        nextSurveyAt = now.advanced(milliseconds: periodMilliseconds * max(1, links.count / 10))
        return true
    }

    /// Hands the links to the shell, if they or the starts have changed.
    mutating func update(
        _ wanted: [PeerLink], starts: StartHistory, into effects: inout [ControlPlaneEffect]
    ) {
        guard wanted != links || starts != shownStarts else { return }
        assert(zip(wanted, wanted.dropFirst()).allSatisfy { $0.node < $1.node }, "unordered links")
        assert(wanted.allSatisfy { $0.node != node }, "a link to this node")
        (links, shownStarts) = (wanted, starts)
        effects.append(.links(wanted, starts))
    }

    /// Returns whether the unreachable nodes have changed.
    mutating func update(absent nodes: [NodeID]) -> Bool { exchange(&absent, with: nodes) != nodes }

    /// In a large cluster, only the peers that share a shard with this node are probed, and two on each side by ID.
    mutating func chooseProbed(
        among peers: [NodeID], in metadata: ClusterMetadata, hosting groups: [GroupID]
    ) {
        probed = peers
        guard peers.count > 8, let own = metadata.nodes.index(of: node) else { return }
        let nodes = metadata.nodes.keys
        var isNeighbour = SortedMap<NodeID, Bool>()
        for offset in -2...2 {
            isNeighbour[nodes[(own + offset + 2 * nodes.count) % nodes.count]] = true
        }
        for group in groups {
            guard let shard = metadata.shards[group] else { continue }
            for member in shard.replicas + shard.coming { isNeighbour[member.node] = true }
        }
        probed.removeAll { isNeighbour[$0] == nil }
    }

    // MARK: Ports of event loops

    /// Records a peer's ports, or that it has none, and returns whether they have changed.
    mutating func record(loopPorts ports: [UInt16], of peer: NodeID, now: Instant) -> Bool {
        let former = loopPorts[peer]?.ports ?? []
        loopPorts[peer] = ports.isEmpty ? nil : (ports, now)
        return ports != former
    }

    /// The peers that have not repeated their ports in time.
    func staleLoopPorts(after milliseconds: Int, now: Instant) -> [NodeID] {
        loopPorts.compactMap { now.milliseconds(since: $1.at) >= milliseconds ? $0 : nil }
    }
}
