/// The commands that `rename-command NAME ""` takes from every user.
///
/// They become the last rules of each of a user's selectors. So a script takes them into the log with its ``ScriptPermissions``, and
/// all replicas run it alike, whatever their own configuration is.
package struct DisabledCommands: Equatable, Sendable {
    /// Why a name can't be disabled.
    package enum Refusal: Error {
        case unknown
        /// Permissions don't apply to it, as to `AUTH`.
        case neededToLogIn
    }

    /// In lower case, sorted and distinct.
    private var names: [String] = []

    package init() {}

    /// Reads ``text``. It keeps the commands of a later release.
    package init(text: String) {
        for name in text.split(separator: " ") { insert(String(name)) }
    }

    package var text: String { names.joined(separator: " ") }
    package var isEmpty: Bool { names.isEmpty }

    /// - Returns: `false` for a command of Redis that Martlet lacks.
    package mutating func add(_ name: String) throws(Refusal) -> Bool {
        let bytes = name.utf8.map(lowercased)
        guard !bytes.contains(UInt8(ascii: "|")), bytes.first != UInt8(ascii: "@") else {
            throw .unknown
        }
        guard let row = CommandTable.standard.row(named: bytes.span) else {
            guard CommandRules.isLeftOut(bytes) else { throw .unknown }
            return false
        }
        guard CommandNeeds.all[row].peculiarity != .free else { throw .neededToLogIn }
        insert(CommandTable.standard.rows[row].fullName)
        return true
    }

    /// Whether the command of a row of ``CommandTable/rows``, or its container, is disabled.
    package func contains(row: Int) -> Bool {
        !names.isEmpty
            && names.contains(
                String(CommandTable.standard.rows[row].fullName.prefix { $0 != "|" }))
    }

    func restrict(_ selector: Selector) -> Selector {
        var selector = selector
        for name in names {
            do throws(RuleFailure) {
                try selector.add(Array("-\(name)".utf8), from: .node)
            } catch {
                preconditionFailure("a node's rule -\(name) was refused")
            }
        }
        return selector
    }

    private mutating func insert(_ name: String) {
        guard !names.contains(name) else { return }
        names.append(name)
        names.sort()
    }
}
