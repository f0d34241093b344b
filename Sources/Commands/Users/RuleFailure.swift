/// Why a rule of `ACL SETUSER` is refused, in Redis's words where it has some.
enum RuleFailure: String, Error {
    case syntax = "Syntax error"
    case unknownName = "Unknown command or category name in ACL"
    case argumentOfSubcommand = "Allowing first-arg of a subcommand is not supported"
    case keyAfterAll = """
        Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any effect. \
        Try 'resetkeys' to start with an empty list of patterns
        """
    case channelAfterAll = """
        Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not have any effect. \
        Try 'resetchannels' to start with an empty list of channels
        """
    case noSuchPassword = "The password you are trying to remove from the user does not exist"
    case badDigest = """
        The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters
        """
    case databaseRestriction = "Restricting a user to some databases is not supported"
    case costlyPattern = "The pattern has too many '?' and '['"
}

/// Who has written rules.
enum RuleSource {
    /// `allowsChannels`: whether a new user or selector begins with all channels (`acl-pubsub-default`).
    case client(allowsChannels: Bool)
    /// A node, which may know commands that this one doesn't.
    case node

    var isNode: Bool {
        if case .node = self { true } else { false }
    }

    var allowsChannels: Bool {
        if case .client(true) = self { true } else { false }
    }
}

extension [UInt8] {
    /// Whether Redis takes it for one word.
    var isOneWord: Bool { !contains { $0 == 0 || $0 == 0x20 || 9...13 ~= $0 } }

    /// As far as an error repeats it.
    var quoted: String { "'\(String(decoding: prefix(256), as: UTF8.self))'" }
}
