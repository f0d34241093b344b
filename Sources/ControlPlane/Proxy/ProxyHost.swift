import Commands
import Gossip
package import NodeProtocol
package import Primitives

/// A node's control plane for its proxies: publishes the metadata and the leaders, and proposes the proxies' changes.
package struct ProxyHost: Sendable {
    /// The control plane addresses the outcomes of relayed changes to this loop number, which no event loop has.
    package static let loopNumber = -1
    /// For a proxy whose `security.password` is not this node's.
    package static var passwordWarning: PeerFrame { ProxyUpdate.passwordDiffers.frame }

    private let password: PasswordDigest?
    private let inherited: InheritedSettings
    /// The subscribed proxies, each with the time in its last poll.
    private var subscribers = SortedMap<NodeID, Instant>()
    /// What all subscribers have been told.
    private var leaders = SortedMap<GroupID, LeaderHint>()
    private var epoch: UInt64 = 0
    private var changes = SortedMap<UInt64, (proxy: NodeID, ticket: UInt64)>()
    private var lastTicket: UInt64 = 0

    package init(_ settings: LoopSettings) {
        password = UserTable(settings).setting
        inherited = InheritedSettings(settings)
    }

    /// Handles the body of a proxy's control frame.
    package mutating func receive(
        _ body: [UInt8], from proxy: NodeID, at host: String, controlPlane: inout ControlPlaneCore,
        now: Instant,
        into effects: inout [ControlPlaneEffect]
    ) {
        guard let request = try? ProxyRequest(decoding: body, password: password) else {
            return controlPlane.noteUnreadable()
        }
        switch request {
        case .poll(let sentAt, let activity, let demand):
            if let demand,
                let origin = demand.origin(of: proxy, at: host, in: controlPlane.metadata)
            {
                controlPlane.note(roundTrips: demand.roundTrips, from: origin.node, in: origin.zone)
            }
            if let activity {
                controlPlane.proxyTraffic.record(
                    .init(id: proxy, host: host, activity: activity), now: now)
            }
            let isNew = subscribers[proxy] == nil
            if isNew {
                refresh(from: controlPlane, now: now, into: &effects)
                effects.append(.frame(to: proxy, ProxyUpdate.settings(inherited).frame))
            }
            subscribers[proxy] = sentAt
            let frame = status(
                of: controlPlane, isNew ? leaders.values : [], polledAt: sentAt, now: now)
            effects.append(.frame(to: proxy, frame))
        case .fetchMetadata:
            effects.append(
                .frame(to: proxy, ProxyUpdate.metadata(controlPlane.metadata.encode()).frame))
        case .change(let ticket, let change):
            lastTicket += 1
            changes[lastTicket] = (proxy, ticket)
            controlPlane.change(
                change, ticket: lastTicket, for: .loop(Self.loopNumber), now: now, into: &effects)
        }
    }

    /// Passes on a message that the control plane has posted to ``loopNumber``.
    package mutating func relay(_ message: CoreMessage, into effects: inout [ControlPlaneEffect]) {
        if case .parametersChanged(let ticket, let epoch, let count) = message {
            finish(ticket, into: &effects) { .changed(ticket: $0, epoch: epoch, count: count) }
        } else if case .parametersRefused(let ticket, let text) = message {
            finish(ticket, into: &effects) { .refused(ticket: $0, text) }
        }
    }

    /// Pushes new leaders and a new metadata epoch to all proxies.
    package mutating func publish(
        from controlPlane: borrowing ControlPlaneCore, now: Instant,
        into effects: inout [ControlPlaneEffect]
    ) {
        if !subscribers.isEmpty { refresh(from: controlPlane, now: now, into: &effects) }
    }

    package mutating func linkLost(to proxy: NodeID, controlPlane: inout ControlPlaneCore) {
        subscribers[proxy] = nil
        controlPlane.proxyTraffic.forget(proxy)
    }

    private mutating func finish(
        _ ticket: UInt64, into effects: inout [ControlPlaneEffect],
        with update: (UInt64) -> ProxyUpdate
    ) {
        guard let change = changes[ticket] else { return }
        changes[ticket] = nil
        effects.append(.frame(to: change.proxy, update(change.ticket).frame))
    }

    private mutating func refresh(
        from controlPlane: borrowing ControlPlaneCore, now: Instant,
        into effects: inout [ControlPlaneEffect]
    ) {
        var changed: [LeaderHint] = []
        for group in controlPlane.metadata.shards.keys
            + controlPlane.metadata.splits.values.map(\.child)
        {
            guard let leader = controlPlane.leader(of: group) else { continue }
            let hint = LeaderHint(group: group, term: leader.term, leader: leader.node)
            guard leaders[group] != hint else { continue }
            leaders[group] = hint
            changed.append(hint)
        }
        if changed.isEmpty, epoch == controlPlane.metadata.epoch { return }
        epoch = controlPlane.metadata.epoch
        for (proxy, polledAt) in subscribers {
            effects.append(
                .frame(to: proxy, status(of: controlPlane, changed, polledAt: polledAt, now: now)))
        }
    }

    private func status(
        of controlPlane: borrowing ControlPlaneCore, _ leaders: [LeaderHint], polledAt: Instant,
        now: Instant
    ) -> PeerFrame {
        var status = ProxyUpdate.Status(
            polledAt: polledAt, isCurrent: false, epoch: controlPlane.metadata.epoch,
            leaders: leaders)
        if controlPlane.standing == .serves, controlPlane.metadata.isFormed,
            let currentAt = controlPlane.progress.metadataCurrentAt
        {
            status.isCurrent =
                now.milliseconds(since: currentAt) < controlPlane.settings.behindMilliseconds
        }
        return ProxyUpdate.status(status).frame
    }
}
