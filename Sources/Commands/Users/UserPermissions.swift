import Keyspace
import Primitives
import RESP

/// What a user may do who may not do everything. Shared by all of its connections.
package final class UserPermissions: Sendable {
    package let user: UserName
    private let selectors: [Selector]
    /// What ``ScriptPermissions`` carries: the user's name and rules, without passwords.
    let bytes: [UInt8]
    /// Only chooses the error for a client. The selectors deny these commands, and ``bytes`` has only those.
    package let disabled: DisabledCommands
    /// Whether the user may do everything else.
    package let lacksOnlyDisabled: Bool

    /// `nil` for a user who may do everything.
    package init?(
        of user: User, named name: UserName, disabled: DisabledCommands = DisabledCommands()
    ) {
        lacksOnlyDisabled = user.selectors.contains(where: \.allowsAll)
        let user = user.without(disabled)
        guard !user.selectors.contains(where: \.allowsAll) else { return nil }
        (self.user, selectors, self.disabled) = (name, user.selectors, disabled)
        bytes = [UInt8](sizedWords: [name.bytes] + user.selectorWords)
    }

    /// Reads ``bytes``. What can't be read allows nothing.
    package init(decoding bytes: [UInt8]) {
        let words = bytes.sizedWords ?? []
        user = UserName(words.first ?? [])
        selectors = User(words: words.dropFirst()).selectors
        self.bytes = bytes
        (disabled, lacksOnlyDisabled) = (DisabledCommands(), false)
    }

    /// Why a request isn't allowed; of several selectors, by the one that came furthest.
    ///
    /// - Parameters:
    ///   - request: It may have too few arguments.
    ///   - row: Its command's, of ``CommandTable/rows``.
    ///   - work: Gets what it took to find out, as ``CommandReport/work`` counts; the same on all nodes.
    /// - Returns: `nil` when it is allowed.
    package func denial(of request: borrowing Request, row: Int, work: inout Int) -> Denial? {
        guard CommandNeeds.all[row].peculiarity != .free else { return nil }
        var furthest = Denial(reason: .command, index: 0)
        for index in selectors.indices {
            work += 4
            guard let denial = selectors[index].denial(of: request, row: row, work: &work) else {
                return nil
            }
            if (denial.reason, denial.index) > (furthest.reason, furthest.index) {
                furthest = denial
            }
        }
        return furthest
    }

    /// Refuses a new or changed capture rule that would copy values which the user may not read.
    package func check(setting rule: CaptureRule?) throws(CommandError) {
        guard let rule, rule.valueByteLimit > 0,
            !allowsValueReads(ofKeysBeginning: rule.prefix)
        else { return }
        throw CommandError(
            "NOPERM a capture rule with VALUES needs permission for GET, HGETALL, LRANGE, SMEMBERS, ZRANGE and JSON.GET on its prefix"
        )
    }

    private func allowsValueReads(ofKeysBeginning prefix: [UInt8]) -> Bool {
        Self.valueReads.allSatisfy { row in
            selectors.contains {
                $0.commands.allows(row: row) && $0.allows(.read, toKeysBeginning: prefix)
            }
        }
    }

    /// The rows of the commands that return what a ``CapturedValue`` has of each type.
    private static let valueReads = rows(
        named: ["get", "hgetall", "lrange", "smembers", "zrange", "json.get"])

    private static func rows(named names: [String]) -> [Int] {
        CommandTable.standard.rows.indices.filter {
            names.contains(CommandTable.standard.rows[$0].fullName)
        }
    }

    /// Whether one selector allows a command that reads, or deletes, any keys with these prefixes.
    package func allows(
        _ request: borrowing Request, row: Int, onKeysBeginning prefixes: [[UInt8]], deletes: Bool
    ) -> Bool {
        for selector in selectors where selector.commands.allows(request, row: row) {
            if prefixes.allSatisfy({
                selector.allows(deletes ? .write : .read, toKeysBeginning: $0)
            }) {
                return true
            }
        }
        return false
    }

    /// Whether a subcommand such as `sentinel|masters` is allowed.
    package func allows(sentinelCommand name: String) -> Bool {
        selectors.contains { $0.commands.allows(sentinelCommand: name) }
    }

    /// Whether a subscription may go on.
    package func allows(channel: [UInt8], isPattern: Bool) -> Bool {
        var work = 0
        return selectors.contains {
            $0.allows(channel: channel.span, isPattern: isPattern, work: &work)
        }
    }
}

/// How a script, an `FT.*` command or a capture rule takes its user's permissions along, to the shard's leader and into the log:
/// replicas learn of a change of permissions at
/// different points of that log, and must all allow the same.
///
/// The request's first word is the command's name, a zero, and the permissions. So all other words stay where they are. No client can
/// send that: it is no command's name.
///
/// From ``FeatureVersion/replicaScripts`` on, a 1 follows the name of a script call that the replica port has made read-only.
package enum ScriptPermissions {
    package static var replicaPortMark: UInt8 { 1 }
    /// `FT.ALIASUPDATE` is the longest.
    private static let nameByteLimit = 14

    /// The request with `permissions` in it.
    package static func adding(_ permissions: UserPermissions, to request: borrowing Request)
        -> [UInt8]
    {
        var bytes: [UInt8] = []
        bytes.append(
            request: [request.copy(0) + [0] + permissions.bytes]
                + (1..<request.count).map { request.copy($0) })
        return bytes
    }

    /// The request as its client sent it; `nil` if it carries no permissions.
    static func removing(from request: borrowing Request) -> [UInt8]? {
        guard let count = nameByteCount(in: request[0]) else { return nil }
        var words = request.words
        words[0].removeSubrange(count...)
        var bytes: [UInt8] = []
        bytes.append(request: words)
        return bytes
    }

    /// How many bytes the command's name has, in a first word that has permissions, the ``replicaPortMark`` or a ``ScriptSeed``.
    package static func nameByteCount(in word: Span<UInt8>) -> Int? {
        // The usual word is a short name alone. Every letter has bit 6 set, and no mark has.
        if (4...8).contains(word.count),
            word.littleEndian(UInt32.self, at: 0)
                & word.littleEndian(UInt32.self, at: word.count - 4)
                & 0x4040_4040 == 0x4040_4040
        {
            return nil
        }
        for index in 0..<min(word.count, nameByteLimit + 1) where word[index] <= ScriptSeed.mark {
            return index
        }
        return nil
    }

    /// Where the rest of a first word begins, behind the name and a ``ScriptSeed``; `nil` if nothing follows those.
    private static func rest(of word: Span<UInt8>) -> Int? {
        guard let count = nameByteCount(in: word) else { return nil }
        let start = word[count] == ScriptSeed.mark ? count + ScriptSeed.byteCount : count
        return start < word.count ? start : nil
    }

    /// Where the permissions begin in a first word that has some.
    package static func start(in word: Span<UInt8>) -> Int? {
        guard let count = rest(of: word) else { return nil }
        guard word[count] == replicaPortMark else { return count + 1 }
        return count + 1 < word.count ? count + 2 : nil
    }

    /// The permissions of a first word, for ``UserPermissions/init(decoding:)``.
    package static func bytes(in word: Span<UInt8>) -> [UInt8]? {
        guard let start = start(in: word) else { return nil }
        return [UInt8](copying: word.extracting(start...))
    }

    /// Whether a first word has the ``replicaPortMark``.
    package static func isOfReplicaPort(_ word: Span<UInt8>) -> Bool {
        guard let count = rest(of: word) else { return false }
        return word[count] == replicaPortMark
    }
}
