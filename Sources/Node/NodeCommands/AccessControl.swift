import Commands
import NodeProtocol
import Primitives
import PubSub
import RESP
import Sessions
import ShardState
import Telemetry
import Topology

/// The users that an event loop knows, and its clients' logins.
struct AccessControl {
    /// What a change of users has taken from a client.
    enum Revocation {
        case user, subscription
        case blockedRequest(CommandError)
    }

    private let addressOnly = AddressOnly()
    private(set) var users: UserTable
    /// Whether each start of this node resets some users to their Redis directives.
    var hasDeclaredUsers = false
    private(set) var knowledge = UserKnowledge.none
    /// Whether the wait for the current users has timed out. Passwords may have been revoked, so none is accepted.
    private(set) var isOverdue = false
    /// Without a leader, a restarted node can't tell which entries were committed, so its whole log counts.
    private var recovered: ClusterMetadata?

    init(_ settings: LoopSettings) { users = UserTable(settings) }

    /// Makes a connection `default`, which is let in if that needs no password.
    func logOut(_ index: SessionIndex, _ services: inout LoopServices) {
        let login = users.login(as: .standard, password: nil)
        services.connections[index].changeClient { $0.login = login ?? .initial }
        services.connections[index].isAuthenticated = login != nil
    }

    func authenticate(
        _ request: borrowing Request, _ index: SessionIndex, now: Moment,
        _ subscribers: borrowing Subscribers, _ services: inout LoopServices
    ) throws(CommandError) {
        guard request.count <= 3 else { throw .syntax }
        guard request.count == 3 || users.standard.user.needsPassword else {
            throw CommandError(
                "ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?"
            )
        }
        let name = request.count == 3 ? request.copy(1) : UserName.standard.bytes
        enter(
            try login(
                as: name, password: request.copy(request.count - 1), index, now: now, subscribers,
                &services), index, &services)
        services.connections.writer.ok()
    }

    func login(
        as name: [UInt8], password: [UInt8], _ index: SessionIndex, now: Moment,
        _ subscribers: borrowing Subscribers, _ services: inout LoopServices
    ) throws(CommandError) -> Login {
        if isOverdue, !admitsWhileOverdue(UserName(name), services) { throw .outdatedUsers }
        if let login = users.login(as: UserName(name), password: password) {
            return login
        }
        if knowledge == .none, name != UserName.standard.bytes {
            throw .loadingUsers
        }
        let user = UserName(Array(name.prefix(UserName.byteLimit)))
        Permissions.noteDenial(
            AccessLog.Event(
                reason: .auth, context: .toplevel, object: Array("AUTH".utf8), user: user),
            of: index, now: now, subscribers, &services)
        throw CommandError("WRONGPASS invalid username-password pair or user is disabled.")
    }

    func enter(_ login: Login, _ index: SessionIndex, _ services: inout LoopServices) {
        services.connections[index].changeClient { $0.login = login }
        services.connections[index].isAuthenticated = true
    }

    /// Whether a client's request must wait until the node knows the newest users.
    mutating func awaitsUsers(
        now: Moment, _ subscribers: borrowing Subscribers, _ services: inout LoopServices
    ) -> Bool {
        guard case .awaited(let end) = knowledge else { return false }
        // The request is tried again, since its client may have been logged out.
        guard now.boot >= end else { return true }
        goByUsers(.old, subscribers, &services)
        isOverdue = true
        // Their passwords may still be valid, so they must reconnect instead of getting `NOAUTH`.
        for index in services.socketSessions where services.connections[index].isAuthenticated {
            guard let user = services.connections[index].client?.login.user,
                !admitsWhileOverdue(user, services)
            else { continue }
            logOut(index, &services)
            services.connections.doom(index)
        }
        return true
    }

    /// `default` needs no current users if it has no password, or `security.unlock` has reset it.
    private func admitsWhileOverdue(_ user: UserName, _ services: borrowing LoopServices) -> Bool {
        user == .standard
            && (services.settings.unlocksDefaultUser || !users.standard.user.needsPassword)
    }

    /// Serves clients by the users that are known now. Who has logged in until now has done so by older ones.
    mutating func goByUsers(
        _ knowledge: UserKnowledge, _ subscribers: borrowing Subscribers,
        _ services: inout LoopServices
    ) {
        assert(knowledge == .old || knowledge == .current, "the users are still unknown")
        (self.knowledge, isOverdue) = (knowledge, false)
        noteRestrictions(&services)
        for index in services.socketSessions where services.connections[index].isAuthenticated {
            guard let login = services.connections[index].client?.login,
                users.login(as: login.user, proofs: login.proofs) == nil
            else { continue }
            if subscribers.listens(index) {
                services.connections.doom(index)
            } else {
                logOut(index, &services)
            }
        }
    }

    /// Sets the metadata that results from the whole log at startup; `nil` once the node has caught up.
    mutating func noteRecovered(_ state: ClusterMetadata?) {
        recovered = state
    }

    /// Adopts the newest known users, and returns whether logins must be refreshed.
    mutating func followMetadata(_ services: inout LoopServices) -> Bool {
        var newest = services.cluster.metadata
        if let recovered, recovered.epoch > newest.epoch { newest = recovered }
        let disabled =
            services.settings.ignoresDisabledCommands
            ? DisabledCommands() : DisabledCommandsMarker.commands(in: newest)
        if disabled != users.disabled {
            services.executor.excludeFromFastPaths(disabled)
            services.connections.hasDisabledCommands = !disabled.isEmpty
            // A request that is parsed already may have been given a fast path.
            for index in services.socketSessions {
                services.connections[index].firstRequest.forget()
            }
        }
        guard users.follow(newest.users, disabled: disabled) else { return false }
        noteRestrictions(&services)
        return true
    }

    /// Begins to wait for the current users when the node first knows of a cluster.
    mutating func startWaiting(
        now: Moment, _ subscribers: borrowing Subscribers, _ services: inout LoopServices
    ) {
        guard knowledge == .none, services.cluster.metadata.isCreated || recovered != nil else {
            return
        }
        let patience = services.settings.userPatienceMilliseconds
        guard patience > 0 else { return goByUsers(.old, subscribers, &services) }
        knowledge = .awaited(until: now.boot.advanced(milliseconds: patience))
        noteRestrictions(&services)
    }

    /// Gives a client its user's current permissions.
    func refreshLogin(
        of index: SessionIndex, now: Moment, _ subscribers: borrowing Subscribers,
        _ services: inout LoopServices
    ) -> Revocation? {
        guard services.connections[index].isAuthenticated,
            let login = services.connections[index].client?.login
        else {
            logOut(index, &services)
            return nil
        }
        guard let entry = users.entries[login.user], entry.createdEpoch == login.createdEpoch
        else { return .user }
        guard entry.permissions !== login.permissions else { return nil }
        services.connections[index].changeClient { $0.login.permissions = entry.permissions }
        guard let permissions = entry.permissions else { return nil }
        guard subscribers.mayGoOn(index, by: permissions) else { return .subscription }
        if subscribers.listens(index), subscribers.clients[index].isMonitor,
            Permissions.refusal(
                ofKept: monitorRequest, by: permissions, index, now: now, subscribers, &services)
                != nil
        {
            return .subscription
        }
        guard services.connections[index].blocking.isStarted else { return nil }
        let request = services.connections[index].blocking.request
        return Permissions.refusal(
            ofKept: request, by: permissions, index, now: now, subscribers, &services
        ).map(Revocation.blockedRequest)
    }

    func change(_ kind: UserRequest.Kind) -> ServerAction {
        .changeMetadata(.users(UserRequest(kind: kind, setting: users.setting)))
    }

    private func noteRestrictions(_ services: inout LoopServices) {
        var isWaiting = false
        if case .awaited = knowledge { isWaiting = true }
        services.connections.hasRestrictions = isWaiting || users.hasRestrictions
    }
}

extension CommandError {
    fileprivate static let outdatedUsers = CommandError(
        "LOADING the node accepts no password until it has the cluster's current users: martlet health shows why"
    )
}

private let monitorRequest = Array("*1\r\n$7\r\nMONITOR\r\n".utf8)
