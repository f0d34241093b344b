import Commands
import NodeProtocol
import Primitives
import RESP
import Telemetry

/// Who a Sentinel connection is, and what it may do.
///
/// `default` logs in with `sentinel.password`, and every other user with its ACL password. A failover needs credentials that a data port would
/// accept, because `sentinel.password` is optional and grants only discovery.
struct SentinelAccess {
    private let password: PasswordDigest?
    /// `nil` for `default`.
    private var login: Login?
    /// The password that `default` has given. A failover checks it against the ACL user.
    private var given: [UInt8]?
    private var denials: [AccessLog.Event] = []
    /// `nil` while the node is starting.
    private var users: UserTable?

    init(password: [UInt8]?) { self.password = password.map { PasswordDigest(of: $0) } }

    /// The limits on everything but a failover; `nil`: none. A user may always do what an anonymous client may.
    var permissions: UserPermissions? { password == nil ? nil : login?.permissions }

    /// Whether the connection's ACL user may send `INFO`. A `default` that is disabled can't be the client's user on the data ports.
    var allowsInfoOnDataPorts: Bool {
        guard let entry = users?.entries[login?.user ?? .standard],
            let permissions = entry.permissions, entry.user.words.contains(Array("on".utf8))
        else { return true }
        var (bytes, work) = ([UInt8](), 0)
        var frame = RequestFrame()
        let name = Array("info".utf8)
        bytes.append(request: [name, Array("replication".utf8)])
        guard let row = CommandTable.standard.row(named: name.span),
            case .complete? = try? RequestParser(limits: RequestLimits())
                .parse(bytes.span, into: &frame)
        else { preconditionFailure("INFO is no command") }
        let request = Request(bytes: bytes.span, frame: frame)
        return permissions.denial(of: request, row: row, work: &work) == nil
    }

    /// - Returns: `false` if the connection's user was deleted.
    mutating func follow(_ users: UserTable?) -> Bool {
        self.users = users
        guard let login else { return true }
        guard let entry = users?.entries[login.user], entry.createdEpoch == login.createdEpoch
        else { return false }
        self.login?.permissions = entry.permissions
        return true
    }

    mutating func logIn(as name: [UInt8], _ secret: [UInt8]) throws(CommandError) {
        if name == UserName.standard.bytes {
            // Digests are compared, so that the time taken reveals nothing about the password.
            if password == nil || password == PasswordDigest(of: secret) {
                (login, given) = (nil, secret)
                return
            }
        } else {
            guard let users else { throw .loadingUsers }
            if let found = users.login(as: UserName(name), password: secret) {
                (login, given) = (found, nil)
                return
            }
        }
        note(.auth, Array("AUTH".utf8), user: UserName(Array(name.prefix(UserName.byteLimit))))
        throw CommandError("WRONGPASS invalid username-password pair or user is disabled.")
    }

    mutating func check(_ command: SentinelCommand, _ request: borrowing Request)
        throws(CommandError)
    {
        let name = Array(command.rawValue.utf8)
        var permissions = permissions
        if command == .failover {
            guard let users else { throw .loadingUsers }
            guard let proven = login ?? users.login(as: .standard, password: given) else {
                note(.command, name, user: .standard)
                throw CommandError(
                    "NOPERM SENTINEL FAILOVER needs the password of an ACL user with +sentinel|failover"
                )
            }
            permissions = proven.permissions
        }
        guard let permissions else { return }
        if let row = CommandTable.standard.row(named: name.span) {
            var work = 0
            guard let denial = permissions.denial(of: request, row: row, work: &work) else {
                return
            }
            note(
                AccessLog.Reason(denial),
                denial.object(in: request, row: row), user: permissions.user)
            throw denial.error(for: request, row: row)
        }
        guard !permissions.allows(sentinelCommand: command.rawValue) else { return }
        note(.command, name, user: permissions.user)
        throw CommandError(
            "NOPERM this user has no permissions to run the '\(command.rawValue)' command")
    }

    mutating func takeDenials() -> [AccessLog.Event] {
        defer { denials = [] }
        return denials
    }

    private mutating func note(_ reason: AccessLog.Reason, _ object: [UInt8], user: UserName) {
        denials.append(
            AccessLog.Event(reason: reason, context: .toplevel, object: object, user: user))
    }
}
