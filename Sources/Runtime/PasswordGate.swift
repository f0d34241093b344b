import Commands
import Node
import NodeProtocol
import Primitives
import Sessions

/// Guards one connection to a port that is open only while every user needs a password.
///
/// It checks each read, because a client may connect first and log in after a password has been removed.
struct PasswordGate {
    private var hasAdmitted = false

    /// `nil` for a listener without that condition.
    init?(_ kind: ListenerKind, _ configuration: NodeConfiguration) {
        guard configuration.clusterPortNeedsPasswords, !kind.isStandalone else { return nil }
    }

    /// `users` is `nil` while they are unknown.
    mutating func admitsInput(users: UserTable?) -> Bool {
        guard let users, !users.entries.values.contains(where: { $0.user.admits([]) }) else {
            return false
        }
        hasAdmitted = true
        return true
    }

    /// `nil` if the client could take it for the reply to an earlier request, which may have been executed.
    var refusal: [UInt8]? {
        let text =
            "-DENIED this node is socket-only, so its cluster port serves clients only while every user needs a password. "
            + "Set the missing password, or start the node with --listen.cluster\r\n"
        return hasAdmitted ? nil : Array(text.utf8)
    }
}
