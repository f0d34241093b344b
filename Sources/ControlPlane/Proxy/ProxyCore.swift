import Gossip
package import NodeProtocol
package import Primitives
package import Telemetry
import Topology

/// A proxy's control plane, in place of a ``ControlPlaneCore``: follows the metadata and the leaders, and decides whether the proxy may serve.
///
/// It polls every node, so one that hangs delays nothing. Seeds are dialed only while no member answers.
package struct ProxyCore: Sendable {
    /// What the shell must do, in order.
    package enum Effect: Sendable {
        case frame(to: NodeID, PeerFrame)
        /// Keep exactly these links. A seed's id is a placeholder.
        case links(members: [PeerLink], seeds: [PeerLink])
        /// For the proxy's event loop.
        case deliver(CoreMessage)
        case inherit(InheritedSettings)
        /// The members that don't answer, and those that do but are cut off from their peers.
        case nodesFailed(absent: [NodeID], isolated: [NodeID])
        /// The metadata has become stale, so the clients' permissions may have been revoked.
        case disconnectClients
        case log(LogLevel, String)
    }

    private static let pollMilliseconds = 250
    /// After this much silence a node counts as unreachable.
    private static let silenceMilliseconds = 1500
    /// Longer than a node takes to give up on a change.
    private static let changeMilliseconds = 7000

    private let seeds: [PeerLink]
    private let timeoutMilliseconds: Int
    private var metadata = ClusterMetadata()
    private var liveness = NodeLiveness()
    /// What the event loop has been told.
    private var failed: (absent: [NodeID], isolated: [NodeID]) = ([], [])
    private let zone: String
    private var activity = ProxyActivity()
    /// Until the next regular poll has carried it.
    private var demand: ProxyDemand?
    /// The last status of each connected member.
    private var statuses = SortedMap<NodeID, ProxyUpdate.Status>()
    /// Kept while a member is down, so that its failure changes no setting.
    private var settings = SortedMap<NodeID, InheritedSettings>()
    private var refusals = SortedMap<NodeID, NodeRefusal>()
    /// The connected members with another `security.password`.
    private var passwordWarnings = SortedMap<NodeID, String>()
    private var leaders = SortedMap<GroupID, LeaderHint>()
    private var changes = SortedMap<UInt64, (node: NodeID, since: Instant)>()
    private var usesSeeds = false
    private var lastPollAt = Instant.zero
    private var nextFetchAt = Instant.zero
    private var freshUntil = Instant.zero
    private var mayExcuseStall = false
    package private(set) var isServing = false

    /// The proxy serves for `timeoutMilliseconds` after a node has last confirmed its metadata.
    package init(seeds: [Address], zone: String, timeoutMilliseconds: Int) {
        self.seeds = seeds.enumerated().map {
            PeerLink(node: NodeID(UInt64($0.offset + 1)), address: $0.element, name: "")
        }
        self.zone = zone
        self.timeoutMilliseconds = timeoutMilliseconds
    }

    /// Why the proxy does not serve; `nil` if it does.
    package var obstacle: String? {
        if isServing { return nil }
        let refused = (members + seeds).compactMap { refusal(by: $0) }.first
        if statuses.isEmpty, let refused { return refused }
        if !metadata.isFormed { return "the proxy has no cluster metadata yet" }
        if statuses.isEmpty { return "the proxy cannot reach any node's peer address" }
        return "the proxy's metadata is stale: no node with a quorum has confirmed it"
            + (refused.map { "; \($0)" } ?? "")
    }

    package func status(now: Instant) -> ProxyStatus {
        let reachable = metadata.nodes.keys.filter { isReachable($0, now: now) }
        var obstacles = obstacle.map { [$0] } ?? []
        var warnings = passwordWarnings.values
        for member in members where !reachable.contains(member.node) {
            let text =
                refusal(by: member) ?? "node \(member.label) at \(member.address) is unreachable"
            if obstacles.contains(text) { continue }
            // A live node keeps its leaderships, so no failover will bring its shards back.
            if refusals[member.node]?.needsOperator == true {
                obstacles.append(text)
            } else {
                warnings.append(text)
            }
        }
        return ProxyStatus(
            obstacles: obstacles, warnings: warnings, epoch: metadata.epoch,
            reachableCount: reachable.count,
            unreachableCount: metadata.nodes.count - reachable.count,
            leaderlessCount: metadata.shards.keys.count { group in
                !(leaders[group].map { reachable.contains($0.leader) } ?? false)
            })
    }

    package mutating func tick(now: Instant, into effects: inout [Effect]) {
        let elapsed = now.milliseconds(since: lastPollAt)
        guard elapsed >= Self.pollMilliseconds else { return }
        lastPollAt = now
        // A proxy that was itself suspended gets one chance to ask before it drops its clients.
        if elapsed >= Self.silenceMilliseconds, mayExcuseStall, isServing {
            mayExcuseStall = false
            freshUntil = max(freshUntil, now.advanced(milliseconds: Self.silenceMilliseconds))
        }
        liveness.notePoll()
        reportFailures(into: &effects)
        for node in liveness.connected { poll(node, with: demand, now: now, into: &effects) }
        demand = nil
        if isServing, now >= freshUntil {
            isServing = false
            effects.append(.log(.warning, "disconnecting all clients: \(obstacle ?? "")"))
            effects.append(.disconnectClients)
        }
        let needsSeeds = currentNode(now: now) == nil
        if needsSeeds != usesSeeds {
            usesSeeds = needsSeeds
            updateLinks(into: &effects)
        }
        for (ticket, change) in changes
        where now.milliseconds(since: change.since) >= Self.changeMilliseconds {
            giveUp(ticket, into: &effects)
        }
    }

    package mutating func linkChanged(
        _ node: NodeID, isUp: Bool, now: Instant, into effects: inout [Effect]
    ) {
        liveness.linkChanged(node, isUp: isUp)
        reportFailures(into: &effects)
        statuses[node] = nil
        refusals[node] = nil
        passwordWarnings[node] = nil
        for (ticket, change) in changes where change.node == node { giveUp(ticket, into: &effects) }
        guard isUp else { return }
        poll(node, now: now, into: &effects)
    }

    /// Returns whether `refusal` is a new one. It is `nil` if the node did not answer.
    package mutating func linkFailed(_ node: NodeID, refusal: NodeRefusal?) -> Bool {
        defer { refusals[node] = refusal }
        return refusal != nil && refusal != refusals[node]
    }

    /// Handles a message that the event loop has addressed to its control plane.
    package mutating func received(
        _ message: CoreMessage, now: Instant, into effects: inout [Effect]
    ) {
        if case .activity(let report) = message, let own = report.proxy {
            activity = own
            demand = ProxyDemand(zone: zone, roundTrips: report.roundTrips)
        }
        guard case .changeMetadata(let ticket, let change) = message else { return }
        let frame = ProxyRequest.change(ticket: ticket, change).frame
        guard frame.body.count <= changeByteLimit else {
            let text = "ERR the change is larger than \(changeByteLimit) bytes"
            return effects.append(.deliver(.parametersRefused(ticket: ticket, text)))
        }
        guard let node = currentNode(now: now) else {
            let text = "CLUSTERDOWN the proxy cannot reach a node with a quorum"
            return effects.append(.deliver(.parametersRefused(ticket: ticket, text)))
        }
        changes[ticket] = (node, now)
        effects.append(.frame(to: node, frame))
    }

    /// Handles the body of a node's control frame.
    package mutating func frameReceived(
        from node: NodeID, body: [UInt8], now: Instant, into effects: inout [Effect]
    ) throws(DecodingFailure) {
        switch try ProxyUpdate(decoding: body) {
        case .status(let status): take(status, from: node, now: now, into: &effects)
        case .metadata(let bytes):
            follow(try ClusterMetadata(decoding: bytes), into: &effects)
            // Confirms this epoch, or announces one that appeared during the fetch.
            nextFetchAt = now
            poll(node, now: now, into: &effects)
        case .settings(let inherited):
            guard metadata.nodes[node] != nil else { return }
            settings[node] = inherited
            inheritSettings(into: &effects)
        case .passwordDiffers:
            guard let member = metadata.nodes[node] else { return }
            let text = "security.password differs between the proxy and the node at \(member.peer)"
            passwordWarnings[node] = text
            effects.append(.log(.warning, text))
        case .changed(let ticket, let epoch, let count):
            finish(ticket, .parametersChanged(ticket: ticket, epoch: epoch, count: count), &effects)
        case .refused(let ticket, let text):
            finish(ticket, .parametersRefused(ticket: ticket, text), &effects)
        }
    }

    private mutating func take(
        _ status: ProxyUpdate.Status, from node: NodeID, now: Instant, into effects: inout [Effect]
    ) {
        if status.isCurrent, status.epoch > metadata.epoch, now >= nextFetchAt {
            nextFetchAt = now.advanced(milliseconds: Self.pollMilliseconds)
            send(.fetchMetadata, to: node, into: &effects)
        }
        guard metadata.nodes[node] != nil else { return }
        statuses[node] = status
        liveness.noteAnswer(from: node, isCurrent: status.isCurrent)
        reportFailures(into: &effects)
        for hint in status.leaders where hint.term >= leaders[hint.group]?.term ?? .zero {
            leaders[hint.group] = hint
        }
        if !status.leaders.isEmpty { effects.append(.deliver(.leaderHints(status.leaders))) }
        let end = status.polledAt.advanced(milliseconds: timeoutMilliseconds)
        guard status.isCurrent, status.epoch == metadata.epoch, end > now else { return }
        freshUntil = max(freshUntil, end)
        mayExcuseStall = true
        guard !isServing else { return }
        isServing = true
        effects.append(.log(.info, "proxy is ready: cluster \(metadata.name)"))
    }

    private mutating func follow(_ state: ClusterMetadata, into effects: inout [Effect]) {
        let isFirst = !metadata.isCreated
        guard state.epoch > metadata.epoch, isFirst || state.clusterID == metadata.clusterID
        else { return }
        metadata = state
        if isFirst {
            effects.append(.deliver(.cluster(state.clusterID)))
            // Seeds of another cluster are refused when they are dialed again.
            usesSeeds = false
        }
        effects.append(.deliver(isFirst ? .usersAreCurrent(state) : .metadata(state)))
        for node in settings.keys where state.nodes[node] == nil {
            settings[node] = nil
            inheritSettings(into: &effects)
        }
        updateLinks(into: &effects)
    }

    private mutating func reportFailures(into effects: inout [Effect]) {
        let members = metadata.nodes.keys
        let found = (liveness.absent(of: members), liveness.isolated(of: members))
        guard found != failed else { return }
        failed = found
        effects.append(.nodesFailed(absent: failed.absent, isolated: failed.isolated))
    }

    /// A seed knows the proxy under another ID, and would count its activity twice.
    private func poll(
        _ node: NodeID, with demand: ProxyDemand? = nil, now: Instant, into effects: inout [Effect]
    ) {
        let isMember = metadata.nodes[node] != nil
        send(.poll(sentAt: now, isMember ? activity : nil, demand), to: node, into: &effects)
    }

    private func inheritSettings(into effects: inout [Effect]) {
        if let merged = InheritedSettings(merging: settings.values) {
            effects.append(.inherit(merged))
        }
    }

    private func refusal(by peer: PeerLink) -> String? {
        refusals[peer.node].map { "the node at \(peer.address) refuses the proxy: \($0.reason)" }
    }

    private var members: [PeerLink] {
        metadata.nodes.values.map {
            PeerLink(node: $0.id, address: $0.peer, name: $0.addresses.name)
        }
    }

    private mutating func updateLinks(into effects: inout [Effect]) {
        for node in refusals.keys where !usesSeeds && metadata.nodes[node] == nil {
            refusals[node] = nil
        }
        effects.append(.links(members: members, seeds: usesSeeds ? seeds : []))
    }

    private func isReachable(_ node: NodeID, now: Instant) -> Bool {
        guard let status = statuses[node] else { return false }
        return now.milliseconds(since: status.polledAt) < Self.silenceMilliseconds
    }

    /// The member with current metadata that has answered most recently.
    private func currentNode(now: Instant) -> NodeID? {
        let current = statuses.filter { $0.1.isCurrent && isReachable($0.0, now: now) }
        return current.max { $0.1.polledAt < $1.1.polledAt }?.0
    }

    private func send(_ request: ProxyRequest, to node: NodeID, into effects: inout [Effect]) {
        effects.append(.frame(to: node, request.frame))
    }

    private mutating func giveUp(_ ticket: UInt64, into effects: inout [Effect]) {
        let text =
            "UNCERTAIN the change may or may not have been made: the node did not answer. Send it again"
        finish(ticket, .parametersRefused(ticket: ticket, text), &effects)
    }

    private mutating func finish(
        _ ticket: UInt64, _ outcome: CoreMessage, _ effects: inout [Effect]
    ) {
        guard changes[ticket] != nil else { return }
        changes[ticket] = nil
        effects.append(.deliver(outcome))
    }
}

/// More than the metadata can hold, and less than a frame.
private let changeByteLimit = 16 << 20
