import Primitives
import RESP
import Sessions
import ShardState
import Topology

/// Shows StackExchange.Redis a change of role as Redis does: the replica port disconnects it, and has the new role when it reconnects.
///
/// That library never forgets an endpoint, and alternates between all that report the role `master`, which reorders its commands. So the
/// sentinels give it one address for each node, the replica port (`StackExchangeDiscovery`), and only the master's accepts its writes.
/// Other clients keep a read-only replica port on every node.
struct PromotedReplicaClients {
    /// The time for the former master to learn of the change and finish its commands, or for one that was cut off to learn of its successor.
    private static let promotionDelayMilliseconds = 250
    /// A connection that is moving between loops misses a single pass.
    private static let repeatMilliseconds = 1_000
    /// A shorter stall can't get the master replaced.
    private static let stallMilliseconds = 400
    private static let holdMilliseconds = 1_000

    private var masterSince: Instant?
    /// The last change of role, while connections are still checked against it.
    private var changedAt: Instant?
    /// `nil` unless clients are promoted.
    private var lastTickAt: Instant?
    private var holdEndsAt: Instant?

    var isHolding: Bool { holdEndsAt != nil }

    /// Called with each tick, and when the metadata has changed.
    ///
    /// `isCaughtUp` is `false` while a restarted node may not know that it was replaced.
    mutating func follow(isCaughtUp: Bool, now: Instant, _ services: inout LoopServices) {
        let isMaster =
            isCaughtUp && services.connections.isolation == nil
            && services.cluster.metadata.sentinels.master == services.settings.nodeID
        masterSince = isMaster ? masterSince ?? now : nil
        let promotes =
            isMaster
            && now.milliseconds(since: masterSince ?? now) >= Self.promotionDelayMilliseconds
        if promotes != services.connections.promotesReplicaClients {
            services.connections.promotesReplicaClients = promotes
            changedAt = now
        }
        // The node learns nothing during a further stall. Each one still uses up part of the hold, so that no client starves.
        if let end = holdEndsAt, let lastTickAt,
            case let gap = now.milliseconds(since: lastTickAt), gap >= Self.stallMilliseconds
        {
            holdEndsAt = end.advanced(milliseconds: gap - Self.stallMilliseconds / 4)
        }
        detectStall(now: now)
        if let end = holdEndsAt, now >= end { holdEndsAt = nil }
        lastTickAt = promotes ? now : nil
        guard let changedAt else { return }
        if now.milliseconds(since: changedAt) >= Self.repeatMilliseconds { self.changedAt = nil }
        for index in services.connections.indices where services.connections[index].takesRequests {
            let isOutdated =
                promotes
                ? Self.awaitsPromotion(index, services)
                : services.connections[index].client?.isPromoted == true
            if isOutdated { services.connections.doom(index) }
        }
    }

    /// Suspends a promoted client after a stall, until the node has had time to learn of a successor.
    ///
    /// The library may have sent later commands to that successor. It would also see two masters, after which its releases 2.8.58 to
    /// 2.9.17 never use the second.
    @discardableResult @inline(always)
    mutating func hold(_ index: SessionIndex, now: Moment, _ services: inout LoopServices) -> Bool {
        guard lastTickAt != nil else { return false }
        detectStall(now: now.boot)
        guard isHolding, services.connections[index].waitReason == nil,
            services.connections[index].client?.isPromoted == true
        else { return false }
        services.connections.suspend(index, until: .masterCheck, now: now)
        return true
    }

    private mutating func detectStall(now: Instant) {
        guard !isHolding, let lastTickAt,
            now.milliseconds(since: lastTickAt) >= Self.stallMilliseconds
        else { return }
        holdEndsAt = now.advanced(milliseconds: Self.holdMilliseconds)
        self.lastTickAt = now
    }

    /// Called for an unknown command. The library's handshake probes for a sentinel, even where it doesn't or may not set its name.
    static func noteUnknownCommand(
        _ request: borrowing Request, _ index: SessionIndex, _ services: inout LoopServices
    ) {
        guard services.connections[index].isOnReplicaPort, request.count == 2,
            request.text(0) == "SENTINEL", request.text(1) == "MASTERS"
        else { return }
        services.connections[index].changeClient { $0.hasProbedForSentinel = true }
        admit(index, &services)
    }

    /// Called when a client may have identified its library, which precedes the `INFO` that tells it the role.
    static func admit(_ index: SessionIndex, _ services: inout LoopServices) {
        guard services.connections.promotesReplicaClients, awaitsPromotion(index, services)
        else { return }
        services.connections.treatAsStandalonePort(index)
    }

    private static func awaitsPromotion(_ index: SessionIndex, _ services: borrowing LoopServices)
        -> Bool
    {
        guard services.connections[index].isOnReplicaPort else { return false }
        return services.connections[index].client?.hasProbedForSentinel == true
            || ClientLibrary(services.connections[index].client) == .stackExchange
    }
}
