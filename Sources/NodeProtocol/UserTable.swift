import Commands
import Primitives
import Topology

/// The users as a loop knows them: those of the metadata, and `default` by the settings while that has none of this name.
package struct UserTable: Sendable {
    package struct Entry: Sendable {
        /// With this node's `security.password` in it.
        package let user: User
        /// `nil`: all.
        package let permissions: UserPermissions?
        /// 0 for `default`, which can't be removed.
        package let createdEpoch: UInt64
    }

    package private(set) var entries = SortedMap<UserName, Entry>()
    /// What ``entries`` were made of.
    private var records = SortedMap<UserName, UserRecord>()
    package private(set) var disabled = DisabledCommands()
    package let setting: PasswordDigest?
    private let isUnlocked: Bool

    package init(_ settings: LoopSettings) {
        setting = settings.password.map { PasswordDigest(of: Self.visible($0)) }
        isUnlocked = settings.unlocksDefaultUser
        entries[.standard] = entry(of: .standard, named: .standard, createdEpoch: 0)
    }

    package var standard: Entry {
        guard let entry = entries[.standard] else {
            preconditionFailure("there is no user default")
        }
        return entry
    }

    /// Whether a user lacks more than the disabled commands.
    package var hasRestrictions: Bool {
        entries.values.contains { $0.permissions?.lacksOnlyDisabled == false }
    }

    /// - Returns: Whether the metadata's users or disabled commands are others than before.
    package mutating func follow(
        _ users: SortedMap<UserName, UserRecord>, disabled: DisabledCommands = DisabledCommands()
    ) -> Bool {
        guard users != records || disabled != self.disabled else { return false }
        // No entry can be reused then.
        if disabled != self.disabled { (self.disabled, records) = (disabled, SortedMap()) }
        var made = SortedMap<UserName, Entry>()
        for (name, record) in users where !isUnlocked || name != .standard {
            made[name] =
                (records[name] == record ? entries[name] : nil)
                ?? entry(
                    of: User(decoding: record.rules), named: name,
                    createdEpoch: name == .standard ? 0 : record.createdEpoch)
        }
        if made[.standard] == nil {
            made[.standard] = entry(of: .standard, named: .standard, createdEpoch: 0)
        }
        (entries, records) = (made, users)
        return true
    }

    private func entry(of user: User, named name: UserName, createdEpoch: UInt64) -> Entry {
        Entry(
            user: user.resolved(setting: setting),
            permissions: UserPermissions(of: user, named: name, disabled: disabled),
            createdEpoch: createdEpoch)
    }

    /// A connection that says it is `name`; `nil` unless it may be.
    ///
    /// - Parameters:
    ///   - name: The user.
    ///   - password: What the client has given; `nil` for a new connection, which is let in if none is needed.
    /// - Returns: Who the connection is from now on.
    package func login(as name: UserName, password: [UInt8]?) -> Login? {
        // A client may have read a byte-order mark from the file that the node has read.
        let forms = password.map { $0 == Self.visible($0) ? [$0] : [$0, Self.visible($0)] } ?? []
        return login(as: name, proofs: forms.map(PasswordDigest.init(of:)))
    }

    package func login(as name: UserName, proofs: [PasswordDigest]) -> Login? {
        guard let entry = entries[name], entry.user.admits(proofs) else { return nil }
        return Login(
            user: name, createdEpoch: entry.createdEpoch, permissions: entry.permissions,
            proofs: proofs)
    }

    private static func visible(_ text: [UInt8]) -> [UInt8] {
        Array(text.dropFirst(ByteOrderMark.byteCount(in: text.span)))
    }
}

/// Who a connection is.
package struct Login: Sendable {
    package var user = UserName.standard
    /// Of the user: one that is removed and made again is another one.
    package var createdEpoch: UInt64 = 0
    /// `nil`: all.
    package var permissions: UserPermissions?
    /// What it has logged in with, to look again once the node knows the newest users.
    package var proofs: [PasswordDigest] = []
}

extension Login {
    package static var initial: Login { Login() }
}

/// How new the users are that a loop knows. One that has just started must not go by passwords that were removed meanwhile.
package enum UserKnowledge: Equatable, Sendable {
    /// It knows no cluster.
    case none
    /// Requests wait for the metadata to catch up, but no longer than this: shards go on without it.
    case awaited(until: Instant)
    case old
    case current
}
