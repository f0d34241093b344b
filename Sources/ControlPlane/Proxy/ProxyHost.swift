import Commands
import Gossip
package import NodeProtocol
package import Primitives

/// A node's control plane for its proxies: publishes the metadata and the leaders, and proposes the proxies' changes.
package struct ProxyHost: Sendable {
    /// The home core addresses the outcomes of relayed changes to this loop number, which no event loop has.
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
        _ body: [UInt8], from proxy: NodeID, at host: String, home: inout HomeCore, now: Instant,
        into effects: inout [HomeEffect]
    ) {
        guard let request = try? ProxyRequest(decoding: body, password: password) else {
            return home.noteUnreadable()
        }
        switch request {
        case .poll(let sentAt, let activity):
            if let activity {
                home.proxyTraffic.record(.init(id: proxy, host: host, activity: activity), now: now)
            }
            let isNew = subscribers[proxy] == nil
            if isNew {
                refresh(from: home, now: now, into: &effects)
                effects.append(.frame(to: proxy, ProxyUpdate.settings(inherited).frame))
            }
            subscribers[proxy] = sentAt
            let frame = status(of: home, isNew ? leaders.values : [], polledAt: sentAt, now: now)
            effects.append(.frame(to: proxy, frame))
        case .fetchDirectory:
            effects.append(.frame(to: proxy, ProxyUpdate.directory(home.directory.encode()).frame))
        case .change(let ticket, let wish):
            lastTicket += 1
            changes[lastTicket] = (proxy, ticket)
            home.change(
                wish, ticket: lastTicket, for: .loop(Self.loopNumber), now: now, into: &effects)
        }
    }

    /// Passes on a message that the home core has posted to ``loopNumber``.
    package mutating func relay(_ message: CoreMessage, into effects: inout [HomeEffect]) {
        if case .parametersChanged(let ticket, let epoch, let count) = message {
            finish(ticket, into: &effects) { .changed(ticket: $0, epoch: epoch, count: count) }
        } else if case .parametersRefused(let ticket, let text) = message {
            finish(ticket, into: &effects) { .refused(ticket: $0, text) }
        }
    }

    /// Pushes new leaders and a new metadata epoch to all proxies.
    package mutating func publish(
        from home: borrowing HomeCore, now: Instant, into effects: inout [HomeEffect]
    ) {
        if !subscribers.isEmpty { refresh(from: home, now: now, into: &effects) }
    }

    package mutating func linkLost(to proxy: NodeID, home: inout HomeCore) {
        subscribers[proxy] = nil
        home.proxyTraffic.forget(proxy)
    }

    private mutating func finish(
        _ ticket: UInt64, into effects: inout [HomeEffect], with update: (UInt64) -> ProxyUpdate
    ) {
        guard let change = changes[ticket] else { return }
        changes[ticket] = nil
        effects.append(.frame(to: change.proxy, update(change.ticket).frame))
    }

    private mutating func refresh(
        from home: borrowing HomeCore, now: Instant, into effects: inout [HomeEffect]
    ) {
        var changed: [LeaderHint] = []
        for group in home.directory.shards.keys + home.directory.splits.values.map(\.child) {
            guard let leader = home.leader(of: group) else { continue }
            let hint = LeaderHint(group: group, term: leader.term, leader: leader.node)
            guard leaders[group] != hint else { continue }
            leaders[group] = hint
            changed.append(hint)
        }
        if changed.isEmpty, epoch == home.directory.epoch { return }
        epoch = home.directory.epoch
        for (proxy, polledAt) in subscribers {
            effects.append(
                .frame(to: proxy, status(of: home, changed, polledAt: polledAt, now: now)))
        }
    }

    private func status(
        of home: borrowing HomeCore, _ leaders: [LeaderHint], polledAt: Instant, now: Instant
    ) -> PeerFrame {
        var status = ProxyUpdate.Status(
            polledAt: polledAt, isCurrent: false, epoch: home.directory.epoch, leaders: leaders)
        if home.standing == .serves, home.directory.isFormed,
            let currentAt = home.progress.directoryCurrentAt
        {
            status.isCurrent = now.milliseconds(since: currentAt) < home.settings.behindMilliseconds
        }
        return ProxyUpdate.status(status).frame
    }
}
