import Commands
package import NodeProtocol
package import Primitives
import ScatterGather
import Sessions
import ShardState
package import Telemetry
import Topology

/// Passes changes of parameters, users and TLS on to the components and clients that they affect.
extension LoopCore {
    var parameters: EffectiveParameters {
        EffectiveParameters(tls: administration.tls, access, services)
    }

    /// The shell uses these settings from now on.
    package mutating func adopt(_ tls: TLSSettings) { administration.tls = tls }

    /// Completes a ``LoopEffect/changeTLS(ticket:_:)``; `failure` says why nothing was changed.
    package mutating func tlsChanged(
        ticket: UInt64, _ name: String, failure reason: String?, now: Moment
    ) {
        switch changes.tlsChanged(ticket: ticket, name, failure: reason, &services) {
        case .finishQuery(let number): finishPart(number, .count(reason == nil ? 0 : 1))
        case .askPeers(let policy, let client):
            let number = gathers.begin(
                .tlsPolicy(policy), for: .client(client), asksOtherLoops: false,
                using: &services)
            askPeers(.tlsPolicy(policy), number, now: now)
            let asksAll = allPeersKnowControls && PeerQueries.skippedNode(services) == nil
            finishPart(number, .count(asksAll && replicas.wal.isOpen ? 0 : 1))
        case nil: break
        }
    }

    /// Replaces a proxy's defaults. As on a node, `CONFIG SET` takes precedence.
    package mutating func inherit(_ inherited: InheritedSettings, now: Moment) {
        inherited.apply(to: &services.settings)
        adoptParameters(now: now)
    }

    mutating func adoptParameters(now: Moment) {
        services.cluster.learnNodeNumber()
        updateWriteGate()
        administration.parameters = parameters.apply(now: now, &replicas, &subscribers, &services)
        staleReads.rules =
            (try? StalenessRules(parameters.value(of: ParameterTable.staleUsers)))
            ?? StalenessRules()
        if !staleReads.rules.bounds.isEmpty { services.connections.mayReadStale = true }
        noteClientLimit()
        if services.settings.proxyListener != nil { checkOwnZone() }
        changes.answerApplied(&services)
    }

    /// Warns when a proxy's zone has no node, which is most likely a typo.
    private mutating func checkOwnZone() {
        let (zone, metadata) = (services.settings.zone, services.cluster.metadata)
        let isEmpty =
            !zone.isEmpty && metadata.isFormed
            && !metadata.nodes.values.contains { $0.labels.zone == zone }
        guard !Swift.exchange(&administration.isOwnZoneEmpty, with: isEmpty), isEmpty else {
            return
        }
        services.outbox.log(
            .warning,
            "no node is in this proxy's zone '\(zone)' (node.zone), so it prefers no replica and serves no stale reads"
        )
    }

    package mutating func noteDeclaredUsers() { access.hasDeclaredUsers = true }

    mutating func adoptUsers(now: Moment) {
        if access.followMetadata(&services) {
            for index in services.socketSessions { adoptUser(of: index, now: now) }
        }
        access.startWaiting(now: now, subscribers, &services)
    }

    mutating func adoptUser(of index: SessionIndex, now: Moment) {
        switch access.refreshLogin(of: index, now: now, subscribers, &services) {
        case .user where changes.isAwaited(by: index):
            cancelBlockingRequest(of: index, now: now)
            // A client that has removed its own user is answered first.
            services.connections.close(index, into: &services.outbox)
        case .user, .subscription:
            cancelBlockingRequest(of: index, now: now)
            services.connections.doom(index)
        case .blockedRequest(let error):
            cancelBlockingRequest(of: index, denial: error.text, now: now)
            // A leader of an earlier release doesn't confirm the cancellation.
            if services.cluster.metadata.featureVersion < FeatureVersion.keepalives {
                services.connections.doom(index)
            }
        case nil: break
        }
    }

    /// The users, for the Sentinel and admin ports; `nil` while a starting node may still know revoked passwords.
    package var knownUsers: UserTable? {
        [.current, .old].contains(access.knowledge) && !access.isOverdue ? access.users : nil
    }

    /// Adds a denial on the Sentinel port to `ACL LOG`.
    package mutating func noteDenial(_ event: AccessLog.Event, ofSentinelClient address: Address) {
        services.executor.deny(event, client: "addr=\(address)")
    }

    /// Adds a denial on the admin port to `ACL LOG`.
    package mutating func noteDenial(
        _ event: AccessLog.Event, ofAdminClient address: String, now: Moment
    ) {
        services.executor.present = now
        services.executor.deny(event, client: "addr=\(address) name=admin-port")
    }
}
