import Primitives

/// Who may log in by a name, and what that allows (Redis: "ACL").
package struct User: Sendable {
    private var isOn = false
    /// `nopass`.
    private var takesAnyPassword = false
    private var passwords: [PasswordDigest] = []
    /// Whether `security.password` of the node that is asked is one of its passwords. While a node has none, any will do there.
    private var followsSetting = false
    /// `sanitize-payload` or its opposite. It is only shown: `RESTORE` checks every payload.
    private var payloadRule: String?
    /// The first one has the rules that stand in no parentheses.
    private(set) var selectors: [Selector]

    /// The most bytes of a user as it is kept. Each script of the user takes them into the log.
    package static let byteLimit = 32 << 10
    private static let settingWord = "security.password"

    /// `default`, until somebody changes it.
    package static let standard = User(
        words: ["on", settingWord, "~*", "&*", "+@all"].map { Array($0.utf8) })

    /// A new one, who may do nothing.
    package init(allowsChannels: Bool) {
        selectors = [Selector(from: .client(allowsChannels: allowsChannels))]
    }

    /// Reads what ``encode()`` has written. One that can't be read may do nothing.
    package init(decoding bytes: [UInt8]) { self.init(words: bytes.sizedWords ?? []) }

    init(words: some Sequence<[UInt8]>) {
        self.init(allowsChannels: false)
        do throws(RuleFailure) {
            for word in words { try add(word, from: .node, setting: nil) }
        } catch {
            self.init(allowsChannels: false)
        }
    }

    package func encode() -> [UInt8] {
        [UInt8](sizedWords: words + (followsSetting ? [Array(Self.settingWord.utf8)] : []))
    }

    // MARK: Logging in

    /// The user on a node whose `security.password` is `setting`.
    package func resolved(setting: PasswordDigest?) -> User {
        guard followsSetting else { return self }
        var user = self
        user.followsSetting = false
        if let setting {
            user.passwords = [setting] + passwords.filter { $0 != setting }
        } else if passwords.isEmpty {
            user.takesAnyPassword = true
        }
        return user
    }

    package var needsPassword: Bool { !takesAnyPassword }

    /// Whether one of the passwords that a client has given, perhaps none, lets it in.
    package func admits(_ given: [PasswordDigest]) -> Bool {
        isOn && (takesAnyPassword || given.contains(where: passwords.contains))
    }

    // MARK: Changing

    func without(_ disabled: DisabledCommands) -> User {
        var user = self
        user.selectors = selectors.map(disabled.restrict)
        return user
    }

    /// Takes the rules of `ACL SETUSER`.
    ///
    /// - Parameters:
    ///   - rules: A selector may be one word or several.
    ///   - allowsChannels: `acl-pubsub-default`.
    ///   - setting: `security.password` of the node that is asked.
    /// - Throws: The error to answer; the user must not be kept then.
    package mutating func change(
        by rules: [[UInt8]], allowsChannels: Bool, setting: PasswordDigest?
    ) throws(CommandError) {
        guard rules.reduce(0, { $0 + 4 + $1.count }) <= Self.byteLimit else { throw Self.tooLarge }
        for rule in try Self.joiningSelectors(rules) {
            do throws(RuleFailure) {
                try add(rule, from: .client(allowsChannels: allowsChannels), setting: setting)
            } catch {
                throw CommandError(
                    "ERR Error in ACL SETUSER modifier \(rule.quoted): \(error.rawValue)")
            }
        }
        guard encode().count <= Self.byteLimit else { throw Self.tooLarge }
    }

    private static let tooLarge = CommandError(
        "ERR the rules of one user may take \(byteLimit) bytes at most")

    private static func joiningSelectors(_ words: [[UInt8]]) throws(CommandError) -> [[UInt8]] {
        var (rules, start): ([[UInt8]], [UInt8]?) = ([], nil)
        for word in words {
            if start == nil {
                rules.append(word)
                if word.first == UInt8(ascii: "(") { start = word }
            } else {
                rules[rules.count - 1] += [UInt8(ascii: " ")] + word
            }
            if word.last == UInt8(ascii: ")") { start = nil }
        }
        guard let start else { return rules }
        throw CommandError("ERR Unmatched parenthesis in acl selector starting at \(start.quoted).")
    }

    private mutating func add(
        _ rule: [UInt8], from source: RuleSource, setting: PasswordDigest?
    ) throws(RuleFailure) {
        let word = String(decoding: rule.prefix(32).map(lowercased), as: UTF8.self)
        switch word {
        case "": break
        case "on", "off": isOn = word == "on"
        case "sanitize-payload", "skip-sanitize-payload": payloadRule = word
        case "nopass", "resetpass":
            (takesAnyPassword, passwords, followsSetting) = (word == "nopass", [], false)
        case "clearselectors": selectors.removeLast(selectors.count - 1)
        case "reset":
            self = User(allowsChannels: source.allowsChannels)
            payloadRule = "sanitize-payload"
        case Self.settingWord where source.isNode: followsSetting = true
        default:
            switch Unicode.Scalar(rule[0]) {
            case ">", "#": add(try Self.password(of: rule), setting: setting)
            case "<", "!": try remove(try Self.password(of: rule), setting: setting)
            case "(" where rule.count > 1 && rule.last == UInt8(ascii: ")"):
                var selector = Selector(from: source)
                for part in rule.dropFirst().dropLast().split(separator: UInt8(ascii: " ")) {
                    try selector.add(Array(part), from: source)
                }
                selectors.append(selector)
            default: try selectors[0].add(rule, from: source)
            }
        }
    }

    private static func password(of rule: [UInt8]) throws(RuleFailure) -> PasswordDigest {
        if rule[0] == UInt8(ascii: ">") || rule[0] == UInt8(ascii: "<") {
            return PasswordDigest(of: Array(rule.dropFirst()))
        }
        guard let digest = PasswordDigest(digits: rule.dropFirst()) else { throw .badDigest }
        return digest
    }

    private mutating func add(_ password: PasswordDigest, setting: PasswordDigest?) {
        if !passwords.contains(password) { passwords.append(password) }
        takesAnyPassword = false
        // Else it would take any password again when this one is removed.
        if setting == nil { followsSetting = false }
    }

    private mutating func remove(_ password: PasswordDigest, setting: PasswordDigest?)
        throws(RuleFailure)
    {
        let isSetting = followsSetting && password == setting
        guard isSetting || passwords.contains(password) else { throw .noSuchPassword }
        passwords.removeAll { $0 == password }
        if isSetting || setting == nil { followsSetting = false }
    }

    // MARK: Describing

    var flags: [String] {
        [isOn ? "on" : "off", takesAnyPassword ? "nopass" : nil, payloadRule].compactMap { $0 }
    }

    var passwordDigits: [[UInt8]] { passwords.map(\.digits) }

    /// The rules that make a ``resolved(setting:)`` user of a new one, as `ACL LIST` shows them.
    package var words: [[UInt8]] {
        flags.map { Array($0.utf8) } + passwordDigits.map { [UInt8(ascii: "#")] + $0 }
            + selectorWords
    }

    var selectorWords: [[UInt8]] {
        selectors[0].words
            + selectors.dropFirst().map {
                [UInt8(ascii: "(")] + $0.words.line + [UInt8(ascii: ")")]
            }
    }
}

extension [[UInt8]] {
    /// With blanks between them.
    var line: [UInt8] { [UInt8](joined(separator: [UInt8(ascii: " ")])) }
}
