import RESP

/// The commands that a selector allows.
///
/// The rules are kept as they were given, and not only what they come to: `-@dangerous` must hold for the commands of a later
/// release too.
struct CommandRules: Sendable {
    private struct Rule {
        var isAllowing: Bool
        /// What stands behind the sign, in lower case.
        var name: [UInt8]
        var rows: [Int] = []
        /// Of `+select|0`.
        var firstArgument: [UInt8]?

        var isCategory: Bool { name.first == UInt8(ascii: "@") }
    }

    private let beginsWithAll: Bool
    private var rules: [Rule] = []
    /// By ``CommandTable/rows``.
    private var isAllowed: [Bool] = []
    /// Of commands that are not allowed as a whole.
    private var firstArguments: [(row: Int, word: [UInt8])] = []

    init(all: Bool) {
        beginsWithAll = all
        workOut()
    }

    var allowsAll: Bool { beginsWithAll && rules.isEmpty }

    var words: [[UInt8]] {
        [Array((beginsWithAll ? "+@all" : "-@all").utf8)]
            + rules.map { [UInt8(ascii: $0.isAllowing ? "+" : "-")] + $0.name }
    }

    /// Whether a command is allowed whatever its arguments.
    func allows(row: Int) -> Bool { isAllowed[row] }

    func allows(_ request: borrowing Request, row: Int) -> Bool {
        if isAllowed[row] { return true }
        for allowed in firstArguments where allowed.row == row && request.count > 1 {
            if request[1].count == allowed.word.count,
                request.copy(1).map(lowercased) == allowed.word
            {
                return true
            }
        }
        return false
    }

    /// `SENTINEL` has no row in the table. Its subcommands are in the categories that Redis gives them.
    func allows(sentinelCommand name: String) -> Bool {
        let names =
            [name, "sentinel", "@slow"] + (name == "sentinel|help" ? [] : ["@admin", "@dangerous"])
        let last = rules.last { rule in names.contains { $0.utf8.elementsEqual(rule.name) } }
        return last?.isAllowing ?? beginsWithAll
    }

    /// Takes a rule such as `+get` or `-@dangerous`. Earlier ones that it replaces are dropped.
    mutating func add(_ word: [UInt8], from source: RuleSource) throws(RuleFailure) {
        var rule = Rule(
            isAllowing: word[0] == UInt8(ascii: "+"), name: word.dropFirst().map(lowercased))
        guard rule.name != Array("@all".utf8) else {
            return self = CommandRules(all: rule.isAllowing)
        }
        do throws(RuleFailure) {
            try Self.findRows(of: &rule)
        } catch {
            guard source.isNode || Self.isLeftOut(rule.name) else { throw error }
        }
        if !source.isNode {
            let (count, container) = (rules.count, rule.name + [UInt8(ascii: "|")])
            rules.removeAll { $0.name == rule.name || $0.name.starts(with: container) }
            if rules.count < count { workOut() }
            guard changesSomething(rule) else { return }
        }
        rules.append(rule)
        apply(rule)
    }

    private func changesSomething(_ rule: Rule) -> Bool {
        if rules.isEmpty { return rule.isAllowing != beginsWithAll }
        return rule.isCategory || rule.rows.isEmpty
            || rule.rows.contains { row in
                isAllowed[row] != rule.isAllowing || firstArguments.contains { $0.row == row }
            }
    }

    private mutating func workOut() {
        isAllowed = Array(repeating: beginsWithAll, count: CommandTable.standard.rows.count)
        firstArguments = []
        for rule in rules { apply(rule) }
    }

    private mutating func apply(_ rule: Rule) {
        if let word = rule.firstArgument { return firstArguments.append((rule.rows[0], word)) }
        for row in rule.rows { isAllowed[row] = rule.isAllowing }
        firstArguments.removeAll { rule.rows.contains($0.row) }
    }

    private static func findRows(of rule: inout Rule) throws(RuleFailure) {
        let (table, name) = (CommandTable.standard, rule.name)
        if rule.isCategory {
            guard let category = CommandCategories(named: name.span.extracting(1...)) else {
                throw .unknownName
            }
            rule.rows = table.rows.indices.filter { table.rows[$0].categories.contains(category) }
        } else if let row = table.row(named: name.span) {
            rule.rows = [row] + (row < table.count ? table.subcommandRows[row] : 0..<0)
        } else {
            guard rule.isAllowing, let bar = name.lastIndex(of: UInt8(ascii: "|")),
                let row = table.row(named: name.span.extracting(..<bar))
            else { throw .unknownName }
            guard row < table.count else { throw .argumentOfSubcommand }
            let argument = Array(name[(bar + 1)...])
            guard !argument.isEmpty, argument.isOneWord else { throw .syntax }
            guard table.subcommandRows[row].isEmpty else { throw .unknownName }
            (rule.rows, rule.firstArgument) = ([row], argument)
        }
    }

    /// Whether it is a command or category of Redis or its modules that the table lacks: rules that come from there often deny these.
    static func isLeftOut(_ name: [UInt8]) -> Bool {
        leftOut.contains { $0.utf8.elementsEqual(name) }
            || name.isOneWord && modulePrefixes.contains { name.starts(with: $0.utf8) }
    }

    private static let modulePrefixes = ["bf.", "cf.", "cms.", "tdigest.", "topk.", "ts."]

    private static let leftOut = """
        failover migrate move pfdebug pfselftest replicaof restore-asking \
        slaveof swapdb module|load module|loadex module|unload \
        cluster|addslots cluster|addslotsrange cluster|bumpepoch cluster|count-failure-reports cluster|delslots \
        cluster|delslotsrange cluster|failover cluster|flushslots cluster|forget cluster|meet cluster|replicate \
        cluster|reset cluster|saveconfig cluster|set-config-epoch cluster|setslot \
        memory|malloc-stats script|debug \
        @array @bloom @cms @cuckoo @tdigest @timeseries @topk @vectorset \
        sentinel sentinel|ckquorum sentinel|config sentinel|debug sentinel|failover sentinel|flushconfig \
        sentinel|get-master-addr-by-name sentinel|help sentinel|info-cache sentinel|is-master-down-by-addr \
        sentinel|master sentinel|masters sentinel|monitor sentinel|myid sentinel|pending-scripts sentinel|remove \
        sentinel|replicas sentinel|reset sentinel|sentinels sentinel|set sentinel|simulate-failure sentinel|slaves
        """.split(separator: " ")
}

extension CommandCategories {
    init?(named word: Span<UInt8>) {
        for (category, name) in Self.names where word.equalsIgnoringCase(text: name) {
            self = category
            return
        }
        return nil
    }
}
