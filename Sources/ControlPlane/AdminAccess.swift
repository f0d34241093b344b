import Commands
package import NodeProtocol
package import Primitives
import RESP
package import Telemetry
package import Topology

/// The identity that a request to the admin port claims, and the privilege that it needs.
package struct AdminLogin: Sendable {
    package enum Privilege: String, Sendable {
        case read = "+info"
        case change = "+@admin"
    }

    package let privilege: Privilege
    package let user: UserName
    /// `nil` for a request without credentials.
    package let password: [UInt8]?

    /// An empty `user` is `default`.
    package init(for privilege: Privilege, user: [UInt8] = [], password: [UInt8]? = nil) {
        self.privilege = privilege
        self.user = user.isEmpty ? .standard : UserName(user)
        self.password = password
    }

    /// The entry of `ACL LOG` for a verdict, if it has one.
    package func denial(for verdict: AdminAccess.Verdict) -> AccessLog.Event? {
        guard verdict == .wrongPassword || verdict == .notPermitted else { return nil }
        let object = verdict == .wrongPassword ? "AUTH" : privilege == .read ? "info" : "@admin"
        return AccessLog.Event(
            reason: verdict == .wrongPassword ? .auth : .command, context: .toplevel,
            object: Array(object.utf8), user: UserName(Array(user.bytes.prefix(UserName.byteLimit)))
        )
    }
}

/// Decides which logins the admin port accepts.
///
/// A starting node may have missed changes to its users. Until they are current, the only valid password is `security.password`,
/// and not even that if the node's own log has revoked it.
package struct AdminAccess: Sendable {
    package enum Verdict: Sendable {
        case admitted, needsLogin, wrongPassword, notPermitted
        /// The login can't be checked yet.
        case usersUnknown
    }

    private enum Stage {
        /// The node has not read its users yet.
        case loading
        /// The node holds no cluster's metadata.
        case empty
        case outdated, current
    }

    private let stage: Stage
    private let users: UserTable

    package init(current users: UserTable) { (stage, self.users) = (.current, users) }

    /// For a node that is reading its data directory, or has yet to apply the users that its configuration declares.
    package init(loading settings: NodeSettings, of node: NodeID) {
        (stage, users) = (.loading, UserTable(LoopSettings(nodeID: node, settings, loopCount: 1)))
    }

    /// For a node whose metadata has not caught up since it started.
    package init(lastKnown metadata: ClusterMetadata, _ settings: LoopSettings) {
        var records = SortedMap<UserName, UserRecord>()
        records[.standard] = metadata.users[.standard]
        var users = UserTable(settings)
        _ = users.follow(records)
        (stage, self.users) = (metadata.isCreated ? .outdated : .empty, users)
    }

    package func verdict(on login: AdminLogin) -> Verdict {
        let accepted = users.login(as: login.user, password: login.password)
        let isPermitted = accepted != nil && grants(login.privilege, to: login.user)
        if stage == .current {
            if isPermitted { return .admitted }
            return login.password == nil
                ? .needsLogin : accepted == nil ? .wrongPassword : .notPermitted
        }
        guard let setting = users.setting else {
            // The client ports are open too. But a password may have been set while the node was down.
            let isHarmless = stage == .empty || stage == .outdated && login.privilege == .read
            return isPermitted && isHarmless && !users.standard.user.needsPassword
                ? .admitted : .usersUnknown
        }
        guard login.password != nil else { return .needsLogin }
        if isPermitted, accepted?.proofs.contains(setting) == true { return .admitted }
        return stage == .empty && login.user == .standard ? .wrongPassword : .usersUnknown
    }

    /// Commands that `rename-command` has disabled still count as granted.
    private func grants(_ privilege: AdminLogin.Privilege, to name: UserName) -> Bool {
        guard let user = users.entries[name]?.user else { return false }
        guard let permissions = UserPermissions(of: user, named: name) else { return true }
        // Without arguments, a rule for one first argument, such as `+info|server`, doesn't match.
        var bytes: [UInt8] = []
        var frame = RequestFrame()
        bytes.append(request: [Array("info".utf8)])
        guard
            case .complete? = try? RequestParser(limits: RequestLimits())
                .parse(bytes.span, into: &frame)
        else { preconditionFailure("a request of one word can't be parsed") }
        let request = Request(bytes: bytes.span, frame: frame)
        for row in privilege == .read ? Self.readRows : Self.changeRows
        where !permissions.allows(request, row: row, onKeysBeginning: [], deletes: false) {
            return false
        }
        return true
    }

    private static let readRows = rows { $0.fullName == "info" }
    private static let changeRows = rows { $0.categories.contains(.admin) }

    private static func rows(where isNeeded: (Command) -> Bool) -> [Int] {
        let all = CommandTable.standard.rows
        let rows = all.indices.filter { isNeeded(all[$0]) }
        precondition(!rows.isEmpty, "a privilege without commands would admit every user")
        return rows
    }
}

extension ControlPlaneCore {
    /// The newest metadata that this node has, including entries of its log that are not known to be committed.
    package var newestMetadata: ClusterMetadata {
        formerMetadata.epoch > metadata.epoch ? formerMetadata : metadata
    }
}
