import Primitives
import Sessions
import ShardState

/// The one rule for whether a session may run a command now. General routing acts on each verdict; the fast paths take a request only if
/// it is ``Verdict/admitted``.
///
/// It is evaluated for each request, or run of writes, because a cached result would need invalidation in many places.
struct RequestAdmission {
    /// In order of precedence.
    enum Verdict {
        case unauthenticated
        /// The node doesn't know yet whether its cluster is the intended one, or knows that it isn't.
        case notServing
        /// Some node of the cluster may not know the command.
        case awaitsFeatureVersion
        /// ACLs, `CLIENT PAUSE`, monitors or subscriptions may apply, depending on the request.
        case needsScreening
        case inTransaction
        case admitted
    }

    var hasSocket: Bool
    var isAuthenticated: Bool
    var isInTransaction: Bool
    var isServing: Bool
    var needsScreening: Bool
    var clusterFeatureVersion: UInt16

    /// The defaults describe the most restricted command, so a session that is admitted with them may run any command up to `featureVersion`.
    @inline(always)
    func verdict(
        featureVersion: UInt16, needsAuthentication: Bool = true, runsWhileLoading: Bool = false
    )
        -> Verdict
    {
        if needsAuthentication, !isAuthenticated { return .unauthenticated }
        // A forwarded request was admitted by its client's node.
        if !isServing, !runsWhileLoading, hasSocket { return .notServing }
        if featureVersion > clusterFeatureVersion { return .awaitsFeatureVersion }
        if needsScreening { return .needsScreening }
        return isInTransaction ? .inTransaction : .admitted
    }
}

extension RequestAdmission {
    @inline(always)
    init(_ session: SessionIndex, _ services: inout LoopServices) {
        hasSocket = services.connections[session].hasSocket
        isAuthenticated = services.connections[session].isAuthenticated
        isInTransaction = services.connections[session].transaction.isOpen
        isServing = services.cluster.standing == .serves
        needsScreening = services.connections.needsScreening
        clusterFeatureVersion = services.cluster.metadata.featureVersion
    }

    /// Whether the session's simple requests, of commands up to `featureVersion`, may skip general routing.
    @inline(always)
    static func allowsFastPath(
        _ session: SessionIndex, featureVersion: UInt16, _ services: inout LoopServices
    )
        -> Bool
    {
        guard services.settings.takesFastPath,
            case .admitted = RequestAdmission(session, &services).verdict(
                featureVersion: featureVersion)
        else { return false }
        // Only general routing looks for the keys of known sharded streams.
        guard services.connections[session].forwardsToPeers else { return true }
        let database = services.connections[session].database
        return !services.cluster.shardedStreams.hasAny(in: database)
    }

    /// The same for a whole run, whatever its commands.
    @inline(always)
    static func allowsRun(_ session: SessionIndex, _ services: inout LoopServices) -> Bool {
        allowsFastPath(session, featureVersion: FeatureVersion.newestCommand, &services)
            && services.connections[session].muting.isIdle
    }
}
